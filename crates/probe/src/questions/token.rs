//! Questions about the token, its list of mechanisms, its sessions and its functions.

use cryptoki_sys::{
    CK_MECHANISM_INFO, CK_TOKEN_INFO, CKF_DUAL_CRYPTO_OPERATIONS, CKF_HW_SLOT,
    CKF_PROTECTED_AUTHENTICATION_PATH, CKF_REMOVABLE_DEVICE, CKF_RNG, CKF_RW_SESSION, CKF_SERIAL_SESSION,
};
use strongroom_crypto::random;
use strongroom_model::{AttributeType as A, Attributes, Function, KeyType, ReturnCode};
use strongroom_twin::{Answer, Kind, MechanismInfo, Origin, Question, Storage, Subject, Word};

use crate::ffi::{
    FunctionCall, NEEDING_AN_OBJECT, NEEDING_AN_OPERATION, OPTIONAL, Rv, Session, Token, widen, widen_value,
};
use crate::prober::Prober;

const MISSING: ReturnCode = ReturnCode::FUNCTION_NOT_SUPPORTED;
const DIGEST: FunctionCall = (Function::C_DigestInit, |session| session.begin_digest());
const RANDOM: FunctionCall = (Function::C_GenerateRandom, |session| session.generate_random());
const SEARCH: FunctionCall = (Function::C_FindObjectsInit, |session| {
    session.begin_search(&Attributes::new().with(A::LABEL, &b"strongroom-probe"[..]))
});

/// Returns the facts that tell kinds of devices apart. The label and the serial number stay out of the file.
pub(crate) fn identity(info: &CK_TOKEN_INFO) -> [(Word, Answer); 3] {
    [
        (Word::Manufacturer, Answer::text(&info.manufacturerID)),
        (Word::Model, Answer::text(&info.model)),
        (Word::Firmware, Answer::Version(info.firmwareVersion.major, info.firmwareVersion.minor)),
    ]
}

pub(super) fn ask(prober: &mut Prober<'_>) {
    ask_facts(prober);
    ask_mechanisms(prober);
    ask_functions(prober);
    let token = prober.token;
    for (word, flags) in [
        (Word::ReadOnly, CKF_SERIAL_SESSION),
        (Word::NotSerial, CKF_RW_SESSION),
        (Word::Callback, CKF_SERIAL_SESSION | CKF_RW_SESSION),
    ] {
        prober.ask(Subject::Function(Function::C_OpenSession), word, |prober| {
            Some(Answer::from_result(&prober.call(|_| token.open_with(flags, word == Word::Callback))))
        });
    }
}

pub(super) fn ask_logged_out(prober: &mut Prober<'_>) {
    if !prober.owns_login {
        return;
    }
    let [aes, ec, rsa] =
        [KeyType::Aes, KeyType::Ec, KeyType::Rsa].map(|key_type| Kind::key(key_type).generated()[0]);
    let wanted = [
        (Origin::Generate, aes),
        (Origin::Create, aes),
        (Origin::Create, ec),
        (Origin::Create, rsa),
        (Origin::Create, Kind::DATA),
    ];
    let mut recipes: Vec<_> =
        wanted.into_iter().filter_map(|(origin, kind)| prober.recipe(origin, kind)).collect();
    // Without a login, the probe might be unable to delete a stored object.
    recipes.retain(|recipe| !prober.is_stored(recipe.template()));
    if prober
        .during(Subject::Function(Function::C_Logout), Question::PLAIN, |prober| prober.log_out().ok())
        .is_none()
    {
        return;
    }
    ask_call(prober, (Function::C_Logout, |session| session.logout()), Word::Twice, |_| Ok(()));
    for call in [DIGEST, RANDOM, SEARCH] {
        ask_call(prober, call, Word::LoggedOut, |_| Ok(()));
    }
    for recipe in recipes {
        prober.ask(Subject::Template(Storage::Any, recipe.origin, recipe.kind), Word::LoggedOut, |prober| {
            prober.try_recipe(&recipe.with(A::PRIVATE, false))
        });
    }
}

/// Returns all that `CK_TOKEN_INFO` contributes to the file.
pub(crate) fn token_facts(info: &CK_TOKEN_INFO) -> Vec<(Word, Answer)> {
    let flag = |flag| Answer::Bool(info.flags & flag != 0);
    let stated = [
        (Word::MaxSessions, Answer::Number(widen_value(info.ulMaxSessionCount))),
        (Word::Rng, flag(CKF_RNG)),
        (Word::DualOperations, flag(CKF_DUAL_CRYPTO_OPERATIONS)),
    ];
    let mut facts: Vec<_> = identity(info).into_iter().chain(stated).collect();

    // These facts need format 3, which older modules can't read, so they're left out if they add nothing.
    if info.ulMaxRwSessionCount != info.ulMaxSessionCount {
        facts.push((Word::MaxRwSessions, Answer::Number(widen_value(info.ulMaxRwSessionCount))));
    }
    if info.flags & CKF_PROTECTED_AUTHENTICATION_PATH != 0 {
        facts.push((Word::PinPad, Answer::Bool(true)));
    }
    facts
}

/// Returns what the slot and the module say, as far as they answer.
pub(crate) fn module_facts(token: Token<'_>) -> Vec<(Word, Answer)> {
    let mut facts = Vec::new();
    if let Ok(slot) = token.slot_info() {
        facts.push((Word::Hardware, Answer::Bool(slot.flags & CKF_HW_SLOT != 0)));

        // This fact needs format 3, which older modules can't read, so it's left out if it's false.
        if slot.flags & CKF_REMOVABLE_DEVICE != 0 {
            facts.push((Word::Removable, Answer::Bool(true)));
        }
    }

    if let Ok(module) = token.module().info() {
        let version = module.cryptokiVersion;
        facts.push((Word::Cryptoki, Answer::Version(version.major, version.minor)));
    }
    facts
}

/// Returns the answer for a listed mechanism.
pub(crate) fn mechanism_answer(info: Rv<CK_MECHANISM_INFO>) -> Answer {
    let Ok(info) = info else { return Answer::Ok };
    Answer::Mechanism(Box::new(MechanismInfo {
        min_key: widen_value(info.ulMinKeySize),
        max_key: widen_value(info.ulMaxKeySize),
        flags: widen(info.flags),
    }))
}

fn ask_facts(prober: &mut Prober<'_>) {
    let token = prober.token;
    let of_token = prober.call(|_| token.info()).map(|info| token_facts(&info)).unwrap_or_default();
    let of_module = prober.during(Subject::Token, Word::Cryptoki.into(), |_| Some(module_facts(token)));
    for (word, fact) in of_token.into_iter().chain(of_module.into_iter().flatten()) {
        prober.ask(Subject::Token, word, |_| Some(fact));
    }
}

fn ask_mechanisms(prober: &mut Prober<'_>) {
    let token = prober.token;
    prober.ask(Subject::Mechanisms, Word::Others, |prober| {
        for mechanism in prober.call(|_| token.mechanisms()).ok()? {
            prober.ask(Subject::Mechanisms, Question::Mechanism(mechanism), |prober| {
                Some(mechanism_answer(prober.call(|_| token.mechanism_info(mechanism))))
            });
        }
        Some(Answer::Refused(ReturnCode::MECHANISM_INVALID))
    });
}

fn ask_functions(prober: &mut Prober<'_>) {
    for (calls, mistake) in [
        (NEEDING_AN_OPERATION, Some(Word::Idle)),
        (NEEDING_AN_OBJECT, Some(Word::NoObject)),
        (OPTIONAL, None),
    ] {
        for &(name, call) in calls {
            let exists = prober.ask(Subject::Function(name), Word::Plain, |prober| {
                Some(if prober.call_in_new_session(call) == Err(MISSING) {
                    Answer::Refused(MISSING)
                } else {
                    Answer::Ok
                })
            });
            if let Some(mistake) = mistake.filter(|_| exists) {
                ask_call(prober, (name, call), mistake, |_| Ok(()));
            }
        }
    }
    // A call could count as a failed login.
    prober.ask(Subject::Function(Function::C_LoginUser), Word::Plain, |prober| {
        (!prober.token.module().has_login_user()).then_some(Answer::Refused(MISSING))
    });
    ask_call(prober, RANDOM, Word::Plain, |_| Ok(()));
    // The seed is secret, in case a device relies on it.
    ask_call(
        prober,
        (Function::C_SeedRandom, |session| session.seed_random(&mut random::blob(32))),
        Word::Plain,
        |_| Ok(()),
    );
    ask_call(
        prober,
        (Function::C_GetOperationState, |session| session.operation_state()),
        Word::Plain,
        DIGEST.1,
    );
    ask_call(prober, DIGEST, Word::Twice, DIGEST.1);
    ask_call(prober, DIGEST, Word::DuringSearch, SEARCH.1);
    ask_call(prober, SEARCH, Word::Twice, SEARCH.1);
    ask_call(prober, SEARCH, Word::DuringDigest, DIGEST.1);
}

/// Asks about a call in a new session, after `prepare` has succeeded there.
fn ask_call(
    prober: &mut Prober<'_>,
    (name, call): FunctionCall,
    word: Word,
    prepare: fn(&Session<'_>) -> Rv<()>,
) {
    prober.ask(Subject::Function(name), word, |prober| {
        let result =
            prober.call_in_new_session(|session| prepare(session).ok().map(|()| call(session)).transpose());
        result.transpose().as_ref().map(Answer::from_result)
    });
}
