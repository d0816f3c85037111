//! Checks a call's function, mechanism and data before its body runs.

use cryptoki_sys::{CK_MECHANISM, CK_RSA_PKCS_OAEP_PARAMS, CKF_RW_SESSION};
use strongroom_model::{MechanismType, Result};
use strongroom_twin::{Operation, Refusal, Subject, Word};

use super::SlotTwin;
use crate::abi::{Block, widen};
use crate::module::Module;
use crate::operations::{WrapParams, end_after_failure, parsed_to_verify};
use crate::session::Session;
use crate::slot::Slot;
use crate::sync::lock;
use crate::watched::{Arguments, RawArgument, mechanism, number};

/// The refusals that `Init` functions have left to the next call of their operation.
pub(crate) type Deferred = Vec<(Operation, Refusal)>;

/// A function's part in an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Init,
    /// It names the mechanism, and no later call is checked.
    Only,
    Whole,
    Update,
    Final,
}

/// An application's call that the twin checks before the function's body runs.
struct CheckedCall<'a> {
    function: &'static str,
    arguments: &'a Arguments,
    twin: &'a SlotTwin,
    slot: &'a Slot,
    session: Option<&'a Session>,
}

/// Runs the body of an entry point, unless the twin of its slot refuses the call.
#[inline(never)]
pub(crate) fn around(
    module: &Module,
    function: &'static str,
    arguments: &Arguments,
    body: &mut dyn FnMut() -> Result<()>,
) -> Result<()> {
    let session = number(arguments, "session").and_then(|handle| module.session(handle).ok());
    let slot = match (&session, number(arguments, "slot"), module.slots()) {
        (Some(session), ..) => Some(session.slot()),
        (None, Some(id), _) => module.slot(id).ok(),
        (None, None, [only]) if function == "C_WaitForSlotEvent" => Some(only),
        _ => None,
    };
    let Some((slot, twin)) = slot.and_then(|slot| Some((slot, slot.twin()?))) else { return body() };
    let call = CheckedCall { function, arguments, twin, slot, session: session.as_deref() };
    call.enforce(twin.twin.check_function(function, |word| call.is_in(word)))?;
    let mut body = || body().map_err(|error| twin.recode(Subject::Function(function), error));
    match (call.session, part_of(function)) {
        (Some(session), Some((operation, stage @ (Stage::Init | Stage::Only)))) => {
            call.begin(session, operation, stage, body)
        }
        (Some(session), Some((operation, stage))) => call.go_on(session, operation, stage, body),
        _ => body(),
    }
}

impl CheckedCall<'_> {
    fn begin(
        &self,
        session: &Session,
        operation: Operation,
        stage: Stage,
        body: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let Some(mechanism) = mechanism(self.arguments) else { return body() };
        let twin = &self.twin.twin;
        let kind = MechanismType(widen(mechanism.mechanism));
        let subject = Subject::Use(operation, kind);
        let mut refusals = Vec::from_iter(twin.check_mechanism(operation, kind));
        // The functions of PKCS#11 3.x for messages have other structures.
        let has_usual_parameters =
            !self.function.starts_with("C_Message") && !self.function.ends_with("Authenticated");
        if has_usual_parameters && !mechanism.pParameter.is_null() && !is_wrap_parameter(operation, mechanism)
        {
            // The body reports invalid parameters.
            if let Ok(parsed) = parsed_to_verify(mechanism) {
                refusals.extend(twin.check_parameters(operation, &parsed.mechanism));
            }
            refusals.extend(twin.refusal(subject, Word::NoSource).filter(|_| omits_source(mechanism)));
        }
        refusals.extend(twin.check_key(subject, || {
            Some((*self.slot.key_info(self.slot.object(number(self.arguments, "key")?)).ok()?).clone())
        }));
        if stage == Stage::Init && operation != Operation::Digest && self.is_in(Word::DuringSearch) {
            // A digest needs no key, so the probe asks about it on behalf of all operations.
            refusals.extend(twin.refusal(Subject::Function("C_DigestInit"), Word::DuringSearch));
        }
        let (later, now): (Vec<_>, Vec<_>) =
            refusals.into_iter().partition(|refusal| refusal.is_later && stage == Stage::Init);
        self.twin.enforce(now)?;
        if let Err(error) = body() {
            self.twin.enforce(later)?;
            return Err(self.twin.recode(subject, error));
        }
        if stage == Stage::Init {
            let mut deferred = lock(&session.deferred);
            deferred.retain(|(of, _)| *of != operation);
            deferred.extend(later.into_iter().map(|refusal| (operation, refusal)));
        }
        Ok(())
    }

    fn go_on(
        &self,
        session: &Session,
        operation: Operation,
        stage: Stage,
        body: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let running = lock(&session.ops).used_by(self.function);
        let Some((mechanism, _)) = running else { return body() };
        let twin = &self.twin.twin;
        let subject = Subject::Use(operation, mechanism);
        let mut refusals: Vec<_> = lock(&session.deferred)
            .extract_if(.., |(of, _)| *of == operation)
            .map(|(_, refusal)| refusal)
            .collect();
        refusals.extend(match stage {
            Stage::Whole => number(self.arguments, "data_len")
                .and_then(|length| twin.check_length(subject, widen(length))),
            Stage::Update => twin.refusal(subject, Word::MultiPart),
            _ => None,
        });
        self.enforce(refusals)?;
        body().map_err(|error| self.twin.recode(subject, error))
    }

    /// As [`SlotTwin::enforce`]. Like any error, a refusal ends the operation that the function continues.
    fn enforce(&self, refusals: Vec<Refusal>) -> Result<()> {
        self.twin.enforce(refusals).inspect_err(|_| {
            if let Some(session) = self.session {
                end_after_failure(session, self.function);
            }
        })
    }

    fn is_in(&self, situation: Word) -> bool {
        match (situation, self.session) {
            (Word::LoggedOut, _) => self.slot.role().is_none(),
            (Word::ReadOnly, Some(session)) => !session.is_read_write(),
            (Word::ReadOnly, None) => {
                number(self.arguments, "flags").is_some_and(|flags| flags & CKF_RW_SESSION == 0)
            }
            (Word::Callback, _) => self
                .arguments
                .iter()
                .any(|argument| matches!(argument, ("notify", RawArgument::Pointer { is_null: false }))),
            (Word::DuringSearch, Some(session)) => lock(&session.search).is_some(),
            (Word::DuringDigest, Some(session)) => lock(&session.ops).used_by("C_Digest").is_some(),
            _ => false,
        }
    }
}

fn part_of(function: &str) -> Option<(Operation, Stage)> {
    let name = function.strip_prefix("C_")?;
    let stages = [("Init", Stage::Init), ("Update", Stage::Update), ("Final", Stage::Final)];
    let (name, stage) = stages
        .into_iter()
        .find_map(|(suffix, stage)| Some((name.strip_suffix(suffix)?, stage)))
        .unwrap_or((name, Stage::Whole));
    let (name, stage) = match name.strip_prefix("Message") {
        Some(name) if stage == Stage::Init => (name, Stage::Only),
        _ => (name, stage),
    };
    Some(match name {
        "Digest" => (Operation::Digest, stage),
        "Sign" => (Operation::Sign, stage),
        "Verify" | "VerifySignature" => (Operation::Verify, stage),
        "SignRecover" => (Operation::SignRecover, stage),
        "VerifyRecover" => (Operation::VerifyRecover, stage),
        "Encrypt" => (Operation::Encrypt, stage),
        "Decrypt" => (Operation::Decrypt, stage),
        "GenerateKey" => (Operation::Generate, Stage::Only),
        "GenerateKeyPair" => (Operation::GeneratePair, Stage::Only),
        "WrapKey" | "WrapKeyAuthenticated" => (Operation::Wrap, Stage::Only),
        "UnwrapKey" | "UnwrapKeyAuthenticated" => (Operation::Unwrap, Stage::Only),
        "DeriveKey" => (Operation::Derive, Stage::Only),
        "EncapsulateKey" => (Operation::Encapsulate, Stage::Only),
        "DecapsulateKey" => (Operation::Decapsulate, Stage::Only),
        _ => return None,
    })
}

/// Reports whether a mechanism has one of the structures that PKCS#11 3.2 has added for wrapping.
fn is_wrap_parameter(operation: Operation, mechanism: CK_MECHANISM) -> bool {
    matches!(operation, Operation::Wrap | Operation::Unwrap)
        && !matches!(WrapParams::of(&mechanism), Ok(None))
}

fn omits_source(mechanism: CK_MECHANISM) -> bool {
    // SAFETY: the application guarantees the parameter's bytes, and any bytes are a valid structure.
    let parameters = || unsafe {
        Block::new(mechanism.pParameter, mechanism.ulParameterLen).structure::<CK_RSA_PKCS_OAEP_PARAMS>()
    };
    widen(mechanism.mechanism) == MechanismType::RSA_PKCS_OAEP.0
        && parameters().is_some_and(|parameters| parameters.source == 0)
}
