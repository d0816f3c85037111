//! Checks a call's function, mechanism and data against the slot's twin, before the function's body runs.
//!
//! A *twin* imitates a real device. It holds the device's *answers*: the results that `strongroom probe` got
//! when it tried each case on the device. A [`Rejection`] is an answer that makes a call fail.

use cryptoki_sys::CKF_RW_SESSION;
use strongroom_model::function::Stage;
use strongroom_model::{Function, Mechanism, MechanismType, ObjectInfo, Result};
use strongroom_twin::{Keyword, Operation, Question, Rejection, Subject};

use super::TwinDevice;
use crate::abi::params::message::{Generator, MessageParams, UNDECLARED_LEN};
use crate::abi::{Call, RawMechanism};
use crate::device::{Body, Target, is_required_by_version_3};
use crate::operations::end_after_failure;
use crate::session::Session;
use crate::sync::lock;

/// The rejections that a device reports not in an `Init` function, but in the operation's next call. Each is
/// paired with the `Init` function that started the operation.
pub(crate) type DeferredRejections = Vec<(Function, Rejection)>;

/// A call from the application that a twin is checking.
pub(super) struct CheckedCall<'a> {
    pub(super) device: &'a TwinDevice,
    pub(super) call: &'a Call<'a>,
    pub(super) target: Target<'a>,
}

impl CheckedCall<'_> {
    /// Runs the body of an entry point, unless the twin rejects the call.
    pub(super) fn run(&self, body: Body<'_>) -> Result<()> {
        let function = self.call.function();
        // The imitated device is of PKCS#11 2.x and lacks this function. But an application that has received
        // a version 3 interface may depend on it, so run it without checks.
        if is_required_by_version_3(function) && self.device.has_version_2() {
            return body();
        }
        self.enforce(self.device.twin.check_function(function, |situation| self.is_in_situation(situation)))?;

        let body =
            &mut || body().map_err(|error| self.device.translate_error(Subject::Function(function), error));
        if let Some(session) = self.target.session
            && let Some(operation) = function.operation()
        {
            return match self.call.mechanism() {
                Some(mechanism) => self.start_operation(session, operation, mechanism, body),
                None => self.continue_operation(session, body),
            };
        }

        if function == Function::C_OpenSession { self.open_session(body) } else { body() }
    }

    /// Runs `C_OpenSession`, unless the device's session limit has been reached.
    fn open_session(&self, body: Body<'_>) -> Result<()> {
        let _open_session_guard = lock(&self.device.open_session_lock);
        let is_read_write = self.call.flags() & CKF_RW_SESSION != 0;
        let open = self.target.slot.login_state.sessions();

        self.device.enforce(self.device.twin.check_new_session(
            is_read_write,
            open.read_only,
            open.read_write,
        ))?;
        body()
    }

    /// Runs a function that takes a mechanism, such as `C_SignInit` or `C_WrapKey`.
    fn start_operation(
        &self,
        session: &Session,
        operation: Operation,
        mechanism: RawMechanism<'_>,
        body: Body<'_>,
    ) -> Result<()> {
        let function = self.call.function();
        let subject = Subject::Use(operation, mechanism.kind());
        let rejections = self.check_start(operation, mechanism);

        // Some devices accept the `Init` call and fail only the next one, so such a rejection is deferred.
        // But a message-based operation stays active after an error: only its first message would fail, and
        // all later ones would pass. Its rejections therefore apply at once.
        let can_defer = function.stage() == Stage::Init && !function.is_for_messages();
        let (deferred, immediate): (Vec<_>, Vec<_>) =
            rejections.into_iter().partition(|rejection| rejection.is_after_init && can_defer);
        self.device.enforce(immediate)?;

        if let Err(error) = body() {
            // The operation hasn't started and has no next call, so the deferred rejections apply now.
            self.device.enforce(deferred)?;
            return Err(self.device.translate_error(subject, error));
        }

        // Replace any rejections that an earlier operation of the same kind has left.
        let mut pending = lock(&session.deferred_rejections);
        pending.retain(|(init, _)| *init != function);
        pending.extend(deferred.into_iter().map(|rejection| (function, rejection)));
        Ok(())
    }

    /// Returns the twin's rejections of the mechanism, its parameters and the key.
    fn check_start(&self, operation: Operation, mechanism: RawMechanism<'_>) -> Vec<Rejection> {
        let twin = &self.device.twin;
        let mut rejections = Vec::from_iter(twin.check_mechanism(operation, mechanism.kind()));
        rejections.extend(self.check_parameters(operation, mechanism));
        rejections.extend(twin.check_key(Subject::Use(operation, mechanism.kind()), || self.key_info()));

        let is_init = self.call.function().stage() == Stage::Init;
        if is_init && operation.uses_key() && self.is_in_situation(Keyword::DuringSearch) {
            // To learn whether the real device starts operations during a search, `strongroom probe` tries
            // only a digest, which needs no key. The result for `C_DigestInit` therefore stands for all
            // operations.
            rejections
                .extend(twin.rejection(Subject::Function(Function::C_DigestInit), Keyword::DuringSearch));
        }
        rejections
    }

    /// Runs a function that continues an active operation, or two operations if it's a dual function.
    fn continue_operation(&self, session: &Session, body: Body<'_>) -> Result<()> {
        let mut rejections = Vec::new();
        let mut first_subject = None;
        for &init in self.call.function().continues() {
            // If the operation isn't active, skip the twin, and let the body report the error.
            let Some(active) = lock(&session.operations).started_by(init) else { return body() };
            let Some(operation) = init.operation() else { return body() };
            first_subject.get_or_insert(Subject::Use(operation, active.mechanism));

            rejections.extend(take_deferred(session, init));
            rejections.extend(self.check_data(operation, active.mechanism));
        }
        self.enforce(rejections)?;

        body().map_err(|error| match first_subject {
            Some(subject) => self.device.translate_error(subject, error),
            None => error,
        })
    }

    /// Returns the twin's rejections of the data that the call passes to an active operation.
    fn check_data(&self, operation: Operation, kind: MechanismType) -> Vec<Rejection> {
        let twin = &self.device.twin;
        let subject = Subject::Use(operation, kind);

        let mut rejections = Vec::new();
        if self.call.function().stage() == Stage::Update {
            rejections.extend(twin.rejection(subject, Keyword::MultiPart));
        } else if let Some(message) = self.call.message_params(kind) {
            rejections = self.check_message(operation, kind, message, self.call.has_aad());
        }

        if let Some(len) = self.call.data_len() {
            rejections.extend(twin.check_length(subject, len));
        }
        rejections
    }

    /// Returns the twin's rejections of a mechanism's parameters. Parameters that can't be parsed yield none,
    /// because the function's body reports them.
    fn check_parameters(&self, operation: Operation, mechanism: RawMechanism<'_>) -> Vec<Rejection> {
        if !mechanism.has_parameter() {
            return Vec::new();
        }

        let kind = mechanism.kind();
        if let Ok(message) = mechanism.message_params() {
            return self.check_message(operation, kind, message, self.call.has_aad());
        }
        if let Ok(Some((message, aad))) = mechanism.wrap_params() {
            return self.check_message(operation, kind, message, !aad.is_empty());
        }

        let twin = &self.device.twin;
        let mut rejections = Vec::new();
        if let Ok(parsed) = mechanism.parse() {
            rejections.extend(twin.check_parameters(operation, &parsed.mechanism));
        }
        // Some devices reject OAEP parameters whose `source` field is 0. The parsed parameters don't keep
        // that field, so read it from the application's structure.
        if mechanism.oaep_params().is_some_and(|oaep| oaep.source == 0) {
            rejections.extend(twin.rejection(Subject::Use(operation, kind), Keyword::NoSource));
        }
        rejections
    }

    /// Checks the parameters of one message or wrapped key. The twin has answers only for the mechanism's
    /// regular parameters, such as `CK_GCM_PARAMS`, so the parameters are converted first.
    fn check_message(
        &self,
        operation: Operation,
        kind: MechanismType,
        message: MessageParams,
        has_aad: bool,
    ) -> Vec<Rejection> {
        // The twin only needs to know whether there is associated data, not its content.
        let placeholder_aad: &[u8] = if has_aad { b"any" } else { b"" };
        let nonce = message.nonce().unwrap_or_default();
        let params = message.to_regular_params(nonce, placeholder_aad, UNDECLARED_LEN);
        let mut rejections: Vec<_> =
            self.device.twin.check_parameters(operation, &Mechanism { kind, params }).collect();

        // If the token generates the IV, the buffer's content isn't an IV, so the rules about IVs don't
        // apply.
        let is_iv_generated = message.generator != Generator::Application
            && matches!(operation, Operation::Encrypt | Operation::Wrap);
        if is_iv_generated {
            rejections.retain(|rejection| {
                !matches!(rejection.question, Question::Keyword(Keyword::OwnIv | Keyword::ZeroIv))
            });
        }
        rejections
    }

    /// Like [`TwinDevice::enforce`], but a rejection also terminates the operation that the call continues,
    /// as any error does.
    fn enforce(&self, rejections: Vec<Rejection>) -> Result<()> {
        let result = self.device.enforce(rejections);
        if result.is_err()
            && let Some(session) = self.target.session
        {
            end_after_failure(session, self.call);
        }
        result
    }

    /// Returns the information about the call's key, or `None` if the call has no valid key.
    fn key_info(&self) -> Option<ObjectInfo> {
        let slot = self.target.slot;
        let key = slot.key_info(slot.resolve_handle(self.call.object()?)).ok()?;
        Some(ObjectInfo::clone(&key))
    }

    /// Returns whether the call is made in a situation for which a twin has separate answers, such as without
    /// a login or during a search.
    fn is_in_situation(&self, situation: Keyword) -> bool {
        let session = self.target.session;
        match situation {
            Keyword::LoggedOut => self.target.slot.role().is_none(),
            Keyword::ReadOnly => match session {
                Some(session) => !session.is_read_write(),
                None => {
                    self.call.function() == Function::C_OpenSession && self.call.flags() & CKF_RW_SESSION == 0
                }
            },
            Keyword::Callback => self.call.has_callback(),
            Keyword::DuringSearch => session.is_some_and(|session| lock(&session.search).is_some()),
            Keyword::DuringDigest => session.is_some_and(|session| {
                lock(&session.operations).started_by(Function::C_DigestInit).is_some()
            }),
            _ => false,
        }
    }
}

/// Removes and returns the rejections that `init` has deferred to the next call of its operation.
fn take_deferred(session: &Session, init: Function) -> Vec<Rejection> {
    let mut deferred = lock(&session.deferred_rejections);
    deferred.extract_if(.., |(function, _)| *function == init).map(|(_, rejection)| rejection).collect()
}
