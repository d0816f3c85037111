//! Checks a call's function, mechanism and data before its body runs.

use cryptoki_sys::CKF_RW_SESSION;
use strongroom_model::function::Stage;
use strongroom_model::{Function, Mechanism, MechanismType, Result};
use strongroom_twin::{Operation, Question, Refusal, Subject, Word};

use super::TwinDevice;
use crate::abi::params::message::{Generator, MessageParams};
use crate::abi::{Call, RawMechanism};
use crate::device::{Body, Target, is_required_by_version_3};
use crate::operations::end_after_failure;
use crate::session::Session;
use crate::sync::lock;

/// The refusals that `Init` functions have left to the next call of their operation.
pub(crate) type DeferredRejections = Vec<(Function, Refusal)>;

/// An application's call that the twin checks.
pub(super) struct CheckedCall<'a> {
    pub(super) device: &'a TwinDevice,
    pub(super) call: &'a Call<'a>,
    pub(super) target: Target<'a>,
}

impl CheckedCall<'_> {
    /// Runs the body of an entry point, unless the twin refuses the call.
    pub(super) fn run(&self, body: Body<'_>) -> Result<()> {
        let function = self.call.function();
        if is_required_by_version_3(function) && self.device.has_version_2() {
            return body();
        }
        self.enforce(self.device.twin.check_function(function, |word| self.is_in(word)))?;

        let body = &mut || body().map_err(|error| self.device.recode(Subject::Function(function), error));
        match (self.target.session, function.operation(), self.call.mechanism()) {
            (Some(session), Some(operation), Some(mechanism)) => {
                self.begin(session, operation, mechanism, body)
            }
            (Some(session), Some(_), None) => self.go_on(session, body),
            _ if function == Function::C_OpenSession => self.open_session(body),
            _ => body(),
        }
    }

    /// Runs `C_OpenSession`, if the device has a place for another session.
    fn open_session(&self, body: Body<'_>) -> Result<()> {
        let _opening = lock(&self.device.opening);
        let is_read_write = self.call.flags() & CKF_RW_SESSION != 0;
        let (read_only, read_write) = self.target.slot.login_state.sessions();

        self.device.enforce(self.device.twin.check_new_session(is_read_write, read_only, read_write))?;
        body()
    }

    /// Runs a function that names its mechanism.
    fn begin(
        &self,
        session: &Session,
        operation: Operation,
        mechanism: RawMechanism<'_>,
        body: Body<'_>,
    ) -> Result<()> {
        let (twin, slot, function) = (&self.device.twin, self.target.slot, self.call.function());
        let subject = Subject::Use(operation, mechanism.kind());

        let mut refusals = Vec::from_iter(twin.check_mechanism(operation, mechanism.kind()));
        refusals.extend(self.check_parameters(operation, mechanism));
        refusals.extend(twin.check_key(subject, || {
            slot.key_info(slot.resolve_handle(self.call.object()?)).ok().as_deref().cloned()
        }));
        if function.stage() == Stage::Init && operation.uses_key() && self.is_in(Word::DuringSearch) {
            // A digest needs no key, so the probe asks about it on behalf of all operations.
            refusals.extend(twin.refusal(Subject::Function(Function::C_DigestInit), Word::DuringSearch));
        }

        // An operation for messages outlives an error, so a refusal of only its first message wouldn't hold.
        let can_defer = function.stage() == Stage::Init && !function.is_for_messages();
        let (later, now): (Vec<_>, Vec<_>) =
            refusals.into_iter().partition(|refusal| refusal.is_later && can_defer);
        self.device.enforce(now)?;
        if let Err(error) = body() {
            self.device.enforce(later)?;
            return Err(self.device.recode(subject, error));
        }

        let mut deferred = lock(&session.deferred);
        deferred.retain(|(init, _)| *init != function);
        deferred.extend(later.into_iter().map(|refusal| (function, refusal)));
        Ok(())
    }

    /// Runs a function that continues one or two operations.
    fn go_on(&self, session: &Session, body: Body<'_>) -> Result<()> {
        let (twin, function) = (&self.device.twin, self.call.function());

        let mut refusals = Vec::new();
        let mut first_subject = None;
        for &init in function.continues() {
            let running = lock(&session.operations).started_by(init);
            let (Some(running), Some(operation)) = (running, init.operation()) else { return body() };
            let subject = Subject::Use(operation, running.mechanism);
            first_subject.get_or_insert(subject);

            refusals.extend(
                lock(&session.deferred).extract_if(.., |(of, _)| *of == init).map(|(_, refusal)| refusal),
            );
            if function.stage() == Stage::Update {
                refusals.extend(twin.refusal(subject, Word::MultiPart));
            } else if let Some(message) = self.call.message_params(running.mechanism) {
                refusals.extend(self.check_message(
                    operation,
                    running.mechanism,
                    message,
                    self.call.has_aad(),
                ));
            }
            if let Some(length) = self.call.data_len() {
                refusals.extend(twin.check_length(subject, length));
            }
        }
        self.enforce(refusals)?;

        match (body(), first_subject) {
            (Err(error), Some(subject)) => Err(self.device.recode(subject, error)),
            (result, _) => result,
        }
    }

    /// Checks valid parameters. The body reports invalid ones.
    fn check_parameters(&self, operation: Operation, mechanism: RawMechanism<'_>) -> Vec<Refusal> {
        let (twin, kind) = (&self.device.twin, mechanism.kind());
        if !mechanism.has_parameter() {
            return Vec::new();
        }
        if let Ok(message) = mechanism.message_params() {
            return self.check_message(operation, kind, message, self.call.has_aad());
        }
        if let Ok(Some((message, aad))) = mechanism.wrap_params() {
            return self.check_message(operation, kind, message, !aad.is_empty());
        }

        let mut refusals = Vec::new();
        if let Ok(parsed) = mechanism.parse() {
            refusals.extend(twin.check_parameters(operation, &parsed.mechanism));
        }
        if mechanism.oaep().is_some_and(|oaep| oaep.source == 0) {
            refusals.extend(twin.refusal(Subject::Use(operation, kind), Word::NoSource));
        }
        refusals
    }

    /// Checks the parameters of one message or wrapped key, as if they were the mechanism's usual ones.
    fn check_message(
        &self,
        operation: Operation,
        kind: MechanismType,
        message: MessageParams,
        has_aad: bool,
    ) -> Vec<Refusal> {
        let params =
            message.to_params(message.nonce().unwrap_or_default(), if has_aad { b"any" } else { b"" }, 0);
        let mut refusals: Vec<_> =
            self.device.twin.check_parameters(operation, &Mechanism { kind, params }).collect();

        // The buffer's content is no IV if the token generates that.
        if message.generator != Generator::Application
            && matches!(operation, Operation::Encrypt | Operation::Wrap)
        {
            refusals
                .retain(|refusal| !matches!(refusal.question, Question::Word(Word::OwnIv | Word::ZeroIv)));
        }
        refusals
    }

    /// As [`TwinDevice::enforce`]. Like any error, a refusal ends the operation that the function continues.
    fn enforce(&self, refusals: Vec<Refusal>) -> Result<()> {
        self.device.enforce(refusals).inspect_err(|_| {
            if let Some(session) = self.target.session {
                end_after_failure(session, self.call);
            }
        })
    }

    fn is_in(&self, situation: Word) -> bool {
        match (situation, self.target.session) {
            (Word::LoggedOut, _) => self.target.slot.role().is_none(),
            (Word::ReadOnly, Some(session)) => !session.is_read_write(),
            (Word::ReadOnly, None) => {
                self.call.function() == Function::C_OpenSession && self.call.flags() & CKF_RW_SESSION == 0
            }
            (Word::Callback, _) => self.call.has_callback(),
            (Word::DuringSearch, Some(session)) => lock(&session.search).is_some(),
            (Word::DuringDigest, Some(session)) => {
                lock(&session.operations).started_by(Function::C_DigestInit).is_some()
            }
            _ => false,
        }
    }
}
