//! Asks a device about its token, its list of mechanisms, its sessions and its functions.

use cryptoki_sys::{
    CK_MECHANISM_INFO, CK_TOKEN_INFO, CKF_DUAL_CRYPTO_OPERATIONS, CKF_HW_SLOT,
    CKF_PROTECTED_AUTHENTICATION_PATH, CKF_REMOVABLE_DEVICE, CKF_RNG, CKF_RW_SESSION, CKF_SERIAL_SESSION,
};
use strongroom_crypto::random;
use strongroom_model::{AttributeType as A, Attributes, Function, KeyType, ObjectClass, ReturnCode};
use strongroom_twin::{Answer, Keyword, Kind, MechanismInfo, Origin, Question, Storage, Subject};

use crate::ffi::{
    Callback, CkResult, FunctionCall, NEEDING_AN_OBJECT, NEEDING_AN_OPERATION, OPTIONAL, Token, widen,
    widen_value,
};
use crate::prober::Prober;

const NOT_SUPPORTED: ReturnCode = ReturnCode::FUNCTION_NOT_SUPPORTED;

const START_DIGEST: FunctionCall = (Function::C_DigestInit, |session| session.start_digest());
const START_SEARCH: FunctionCall = (Function::C_FindObjectsInit, |session| {
    session.start_search(&Attributes::new().with(A::LABEL, &b"strongroom-probe"[..]))
});
const GET_STATE: FunctionCall = (Function::C_GetOperationState, |session| session.get_operation_state());
const LOG_OUT: FunctionCall = (Function::C_Logout, |session| session.logout());
const GENERATE_RANDOM: FunctionCall = (Function::C_GenerateRandom, |session| session.generate_random());
/// The seed is random and secret, so that it can't weaken a device whose generator relies on it.
const SEED_RANDOM: FunctionCall =
    (Function::C_SeedRandom, |session| session.seed_random(&mut random::blob(32)));

/// Asks the questions that need no object.
pub(super) fn ask(prober: &mut Prober<'_>) {
    ask_properties(prober);
    ask_mechanisms(prober);
    ask_supported_functions(prober);
    ask_overlapping_operations(prober);
    ask_session_flags(prober);
}

/// Logs out, and asks which calls work without a login.
pub(super) fn ask_logged_out(prober: &mut Prober<'_>) {
    // If another application has logged the user in, a logout would end that application's login, too.
    if !prober.owns_login {
        return;
    }

    // Finding a recipe (the smallest accepted templates) needs the login, so that comes before the logout.
    let aes = Kind::key(KeyType::Aes);
    let candidates = [
        (Origin::Generate, aes),
        (Origin::Create, aes),
        (Origin::Create, Kind::new(ObjectClass::PublicKey, Some(KeyType::Ec))),
        (Origin::Create, Kind::new(ObjectClass::PublicKey, Some(KeyType::Rsa))),
        (Origin::Create, Kind::DATA),
    ];
    let mut recipes: Vec<_> =
        candidates.into_iter().filter_map(|(origin, kind)| prober.recipe(origin, kind)).collect();
    // Stored objects are excluded, because the probe might be unable to delete them without a login.
    recipes.retain(|recipe| !prober.is_stored(recipe.template()));

    let subject = Subject::Function(Function::C_Logout);
    let logged_out = prober.run_question(subject, Question::PLAIN, |prober| prober.log_out().ok());
    if logged_out.is_none() {
        return;
    }

    ask_call(prober, LOG_OUT, Keyword::Twice);
    for call in [START_DIGEST, GENERATE_RANDOM, START_SEARCH] {
        ask_call(prober, call, Keyword::LoggedOut);
    }
    for recipe in recipes {
        prober.ask(recipe.subject(Storage::Any), Keyword::LoggedOut, |prober| {
            prober.try_recipe(&recipe.with(A::PRIVATE, false))
        });
    }
}

/// Returns the properties that identify a type of device. The label and the serial number identify an
/// individual token, so they are never recorded.
pub(crate) fn identity(info: &CK_TOKEN_INFO) -> [(Keyword, Answer); 3] {
    [
        (Keyword::Manufacturer, Answer::text(&info.manufacturerID)),
        (Keyword::Model, Answer::text(&info.model)),
        (Keyword::Firmware, Answer::Version(info.firmwareVersion.major, info.firmwareVersion.minor)),
    ]
}

/// Returns the answers that follow from a `CK_TOKEN_INFO`.
pub(crate) fn token_properties(info: &CK_TOKEN_INFO) -> Vec<(Keyword, Answer)> {
    let mut properties = Vec::from(identity(info));
    properties.extend([
        (Keyword::MaxSessions, Answer::Number(widen_value(info.ulMaxSessionCount))),
        (Keyword::Rng, Answer::Bool(info.flags & CKF_RNG != 0)),
        (Keyword::DualOperations, Answer::Bool(info.flags & CKF_DUAL_CRYPTO_OPERATIONS != 0)),
    ]);

    // The next two properties are recorded only if they differ from their defaults, because they raise the
    // output file's format to 3, which older versions of Strongroom can't read.
    if info.ulMaxRwSessionCount != info.ulMaxSessionCount {
        properties.push((Keyword::MaxRwSessions, Answer::Number(widen_value(info.ulMaxRwSessionCount))));
    }
    if info.flags & CKF_PROTECTED_AUTHENTICATION_PATH != 0 {
        properties.push((Keyword::PinPad, Answer::Bool(true)));
    }
    properties
}

/// Returns the answers that follow from `C_GetSlotInfo` and `C_GetInfo`. A call that fails contributes
/// nothing.
pub(crate) fn module_properties(token: Token<'_>) -> Vec<(Keyword, Answer)> {
    let mut properties = Vec::new();
    if let Ok(slot) = token.slot_info() {
        properties.push((Keyword::Hardware, Answer::Bool(slot.flags & CKF_HW_SLOT != 0)));

        // `removable` is recorded only if it's true, because it raises the output file's format to 3, which
        // older versions of Strongroom can't read.
        if slot.flags & CKF_REMOVABLE_DEVICE != 0 {
            properties.push((Keyword::Removable, Answer::Bool(true)));
        }
    }

    if let Ok(module) = token.module().info() {
        let version = module.cryptokiVersion;
        properties.push((Keyword::Cryptoki, Answer::Version(version.major, version.minor)));
    }
    properties
}

/// Returns the answer for a listed mechanism. If `C_GetMechanismInfo` failed, the answer only says that the
/// mechanism is listed.
pub(crate) fn mechanism_answer(info: CkResult<CK_MECHANISM_INFO>) -> Answer {
    let Ok(info) = info else { return Answer::Ok };

    Answer::Mechanism(Box::new(MechanismInfo {
        min_key: widen_value(info.ulMinKeySize),
        max_key: widen_value(info.ulMaxKeySize),
        flags: widen(info.flags),
    }))
}

fn ask_properties(prober: &mut Prober<'_>) {
    let token = prober.token;
    let from_token = prober.call(|_| token.info()).map(|info| token_properties(&info));
    let from_module =
        prober.run_question(Subject::Token, Keyword::Cryptoki.into(), |_| Some(module_properties(token)));

    let properties = [from_token.unwrap_or_default(), from_module.unwrap_or_default()];
    for (keyword, answer) in properties.into_iter().flatten() {
        prober.ask(Subject::Token, keyword, |_| Some(answer));
    }
}

fn ask_mechanisms(prober: &mut Prober<'_>) {
    let token = prober.token;

    // The answer to `others` says that all unlisted mechanisms are invalid. The list is read inside this
    // question, so that the answer is recorded only once the list is complete.
    prober.ask(Subject::Mechanisms, Keyword::Others, |prober| {
        for mechanism in prober.call(|_| token.mechanisms()).ok()? {
            prober.ask(Subject::Mechanisms, Question::Mechanism(mechanism), |prober| {
                Some(mechanism_answer(prober.call(|_| token.mechanism_info(mechanism))))
            });
        }
        Some(Answer::Rejected(ReturnCode::MECHANISM_INVALID))
    });
}

/// Asks which functions the module implements, and which codes they return for common mistakes.
fn ask_supported_functions(prober: &mut Prober<'_>) {
    for (calls, mistake) in [(NEEDING_AN_OPERATION, Keyword::Idle), (NEEDING_AN_OBJECT, Keyword::NoObject)] {
        for &call in calls {
            if ask_is_supported(prober, call) {
                ask_call(prober, call, mistake);
            }
        }
    }
    for &call in OPTIONAL {
        ask_is_supported(prober, call);
    }

    // `C_LoginUser` is never called, because the call could count as a failed login. The question therefore
    // has an answer only if the function is missing from the function list.
    prober.ask(Subject::Function(Function::C_LoginUser), Keyword::Plain, |prober| {
        if prober.token.module().has_login_user() { None } else { Some(Answer::Rejected(NOT_SUPPORTED)) }
    });

    ask_call(prober, GENERATE_RANDOM, Keyword::Plain);
    ask_call(prober, SEED_RANDOM, Keyword::Plain);
    ask_call_after(prober, Some(START_DIGEST), GET_STATE, Keyword::Plain);
}

/// Asks whether a session can start a digest or a search while another is active.
fn ask_overlapping_operations(prober: &mut Prober<'_>) {
    ask_call_after(prober, Some(START_DIGEST), START_DIGEST, Keyword::Twice);
    ask_call_after(prober, Some(START_SEARCH), START_DIGEST, Keyword::DuringSearch);
    ask_call_after(prober, Some(START_SEARCH), START_SEARCH, Keyword::Twice);
    ask_call_after(prober, Some(START_DIGEST), START_SEARCH, Keyword::DuringDigest);
}

/// Asks which variants of `C_OpenSession` the device accepts.
fn ask_session_flags(prober: &mut Prober<'_>) {
    let token = prober.token;
    let variants = [
        (Keyword::ReadOnly, CKF_SERIAL_SESSION, Callback::None),
        (Keyword::NotSerial, CKF_RW_SESSION, Callback::None),
        (Keyword::Callback, CKF_SERIAL_SESSION | CKF_RW_SESSION, Callback::NoOp),
    ];

    for (keyword, flags, callback) in variants {
        prober.ask(Subject::Function(Function::C_OpenSession), keyword, |prober| {
            let session = prober.call(|_| token.open_with(flags, callback));
            Some(Answer::from_result(&session))
        });
    }
}

/// Asks whether the module implements a function. Any result other than `CKR_FUNCTION_NOT_SUPPORTED` shows
/// that it does.
fn ask_is_supported(prober: &mut Prober<'_>, (function, call): FunctionCall) -> bool {
    prober.ask(Subject::Function(function), Keyword::Plain, |prober| match prober.call_in_new_session(call) {
        Err(NOT_SUPPORTED) => Some(Answer::Rejected(NOT_SUPPORTED)),
        _ => Some(Answer::Ok),
    })
}

/// Makes a call in a new session, and records its result as the answer to `keyword`.
fn ask_call(prober: &mut Prober<'_>, call: FunctionCall, keyword: Keyword) {
    ask_call_after(prober, None, call, keyword);
}

/// Like [`ask_call`], but first makes the call `setup` in the same session. If that fails, the question gets
/// no answer.
fn ask_call_after(
    prober: &mut Prober<'_>,
    setup: Option<FunctionCall>,
    (function, call): FunctionCall,
    keyword: Keyword,
) {
    prober.ask(Subject::Function(function), keyword, |prober| {
        let result = prober.call_in_new_session(|session| {
            if let Some((_, setup)) = setup
                && setup(session).is_err()
            {
                return Ok(None);
            }

            call(session)?;
            Ok(Some(Answer::Ok))
        });

        result.unwrap_or_else(|code| Some(Answer::Rejected(code)))
    });
}
