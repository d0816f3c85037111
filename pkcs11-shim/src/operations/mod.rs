//! The cryptographic operations of a session, and the functions behind their entry points.
//!
//! An `Init` function checks the key from the module's cache. The module sends one request to a node when it has all
//! data. It computes hashes itself, and sends long data to one node in parts.

mod asynchronous;
mod authenticated_wrap;
mod calls;
mod checked_key;
mod cipher;
mod digest;
mod dual;
mod generated_iv;
mod hasher;
mod key_calls;
mod keys;
mod lengths;
mod message_cipher;
mod message_signature;
mod nonces;
mod random;
mod recovery;
mod saved_state;
mod signature;
mod size_checks;
mod stream;
#[cfg(test)]
mod tests;
mod verify_signature;

use std::sync::Arc;

use cryptoki_sys::{CK_FLAGS, CK_OBJECT_HANDLE};
use strongroom_client::{NodeResponse, Route};
use strongroom_model::function::Stage;
use strongroom_model::{
    Attributes, Function, Handle, MechanismType, ObjectInfo, Profile, Result, ReturnCode,
};
use strongroom_wire::{Destination, Request, Response};

use crate::abi::{Call, RawMechanism, widen};
use crate::session::Session;
use crate::sync::lock;

pub(crate) use asynchronous::*;
pub(crate) use calls::*;
pub(crate) use checked_key::{Purpose, check_key_usage};
pub(crate) use cipher::CipherOperation;
pub(crate) use dual::*;
pub(crate) use generated_iv::take_iv_if_generated;
pub(crate) use key_calls::*;
pub(crate) use lengths::Direction;
pub(crate) use message_cipher::MessageCipher;
pub(crate) use message_signature::MessageSigner;
pub(crate) use random::{RandomBlock, generate_random, seed_random};
pub(crate) use recovery::RecoveryOperation;
pub(crate) use saved_state::*;
pub(crate) use signature::SignatureOperation;
pub(crate) use verify_signature::SignatureVerifier;

use digest::DigestOperation;

/// Defines [`Operations`] from each kind of operation, its flag in `C_SessionCancel`, and its `Init`
/// function.
macro_rules! operations {
    ($($kind:ident: $type:ty = $flag:ident, $init:ident;)*) => {
        /// The active operations of a session: at most one of each kind.
        #[derive(Default)]
        pub(crate) struct Operations {
            $($kind: Option<$type>,)*
        }

        impl Operations {
            $(
            /// Returns the place of this kind of operation. Entry points pass the function as a [`Selector`].
            pub(crate) fn $kind(&mut self) -> &mut Option<$type> {
                &mut self.$kind
            }
            )*

            /// Returns the operations that a forked child can continue.
            pub(crate) fn for_forked_child(mut self: Box<Self>) -> Box<Self> {
                $(
                if !self.$kind.as_ref().is_none_or(ActiveOperation::survives_fork) {
                    self.$kind = None;
                }
                )*
                self
            }

            /// Returns the first key in use that needs an authentication for each use.
            pub(crate) fn key_needing_login(&self) -> Option<Handle> {
                [$(self.$kind.as_ref().and_then(ActiveOperation::key_needing_login),)*].into_iter().flatten().next()
            }

            /// Describes the active operation that an `Init` function has begun.
            pub(crate) fn started_by(&self, init: Function) -> Option<OperationInfo> {
                match init {
                    $(Function::$init => self.$kind.as_ref().map(ActiveOperation::info),)*
                    _ => None,
                }
            }

            /// Ends what an error of `function` ends of the operation that `init` has begun.
            pub(crate) fn fail(&mut self, nodes: &dyn Nodes, init: Function, function: Function) {
                match init {
                    $(Function::$init => fail(&mut self.$kind, nodes, function),)*
                    _ => {}
                }
            }

            /// Reports whether any operation except a digest is active.
            fn uses_a_key(&self) -> bool {
                $((Function::$init.uses_key() && self.$kind.is_some()))||*
            }

            /// Cancels the operations in `flags`.
            fn cancel(&mut self, nodes: &dyn Nodes, flags: CK_FLAGS) {
                $(
                if flags & cryptoki_sys::$flag != 0 && let Some(mut running) = self.$kind.take() {
                    running.abandon(nodes);
                }
                )*
            }
        }
    };
}

operations! {
    encrypt: CipherOperation = CKF_ENCRYPT, C_EncryptInit;
    decrypt: CipherOperation = CKF_DECRYPT, C_DecryptInit;
    digest: DigestOperation = CKF_DIGEST, C_DigestInit;
    sign: SignatureOperation = CKF_SIGN, C_SignInit;
    sign_recover: RecoveryOperation = CKF_SIGN_RECOVER, C_SignRecoverInit;
    verify: SignatureOperation = CKF_VERIFY, C_VerifyInit;
    verify_recover: RecoveryOperation = CKF_VERIFY_RECOVER, C_VerifyRecoverInit;
    verify_signature: SignatureVerifier = CKF_VERIFY, C_VerifySignatureInit;
    message_encrypt: MessageCipher = CKF_MESSAGE_ENCRYPT, C_MessageEncryptInit;
    message_decrypt: MessageCipher = CKF_MESSAGE_DECRYPT, C_MessageDecryptInit;
    message_sign: MessageSigner = CKF_MESSAGE_SIGN, C_MessageSignInit;
    message_verify: MessageSigner = CKF_MESSAGE_VERIFY, C_MessageVerifyInit;
}

/// A function that selects one operation of a session, such as [`Operations::sign`].
type Selector<T> = fn(&mut Operations) -> &mut Option<T>;

impl Operations {
    /// Cancels all operations.
    fn abandon(&mut self, nodes: &dyn Nodes) {
        self.cancel(nodes, CK_FLAGS::MAX);
    }
}

/// The cluster, as operations use it. [`Session`] implements this, at the end of the file; tests have a substitute.
pub(crate) trait Nodes {
    /// Reports whether an operation goes on after an error that ends it by the standard.
    fn keeps_operation(&self, _code: ReturnCode, _has_key: bool) -> bool {
        false
    }

    /// Returns the object that the application means by a handle.
    fn resolve_handle(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        Handle(widen(handle))
    }

    /// Returns a key's information, from the cache if it's there.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_HANDLE_INVALID` if the key doesn't exist or the user can't see it.
    fn key(&self, handle: Handle) -> Result<Arc<ObjectInfo>>;

    /// Asks a node for a key's information.
    fn fetch_key(&self, handle: Handle) -> Result<Arc<ObjectInfo>>;

    /// Reports whether the cluster's profile is known to exclude a mechanism for this purpose. A node would reject it
    /// only when it's used.
    fn rejects_mechanism(&self, _mechanism: MechanismType, _purpose: u64) -> bool {
        false
    }

    /// Reports whether the user has authenticated for the next use of a key (`CKU_CONTEXT_SPECIFIC`).
    fn is_authenticated_for(&self, key: Handle) -> bool;

    /// Creates objects with these templates. `uses` are the objects that the request needs.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_READ_ONLY` for a token object in a read-only session; the node's errors.
    fn create_objects(
        &self,
        templates: &[&Attributes],
        uses: &[Handle],
        request: &Request,
    ) -> Result<Response>;

    /// Sends a request to a node. `long_data` is its data if the request has none itself ([`stream::split`]).
    /// The data of the response may go to `destination` instead.
    fn send(
        &self,
        route: Route,
        request: &Request,
        long_data: &[u8],
        destination: Option<&Destination<'_>>,
    ) -> Result<NodeResponse>;

    /// Sends a request to a node, for callers that don't need to know which one.
    fn call(&self, route: Route, request: &Request) -> Result<Response> {
        self.send(route, request, &[], None).map(|answer| answer.response)
    }
}

/// The state of an operation after a successful call.
pub(crate) enum Progress {
    Continues,
    Finished,
}

/// An active operation.
pub(crate) trait ActiveOperation {
    /// Reports whether a forked child can continue a copy. An operation that a node has begun stays with the parent.
    fn survives_fork(&self) -> bool {
        true
    }

    /// Cancels what a node has begun.
    fn abandon(&mut self, _nodes: &dyn Nodes) {}

    /// Returns the key if it needs an authentication for each use.
    fn key_needing_login(&self) -> Option<Handle> {
        None
    }

    /// Returns what it works with.
    fn info(&self) -> OperationInfo;
}

/// What an active operation works with.
#[derive(Clone, Copy)]
pub(crate) struct OperationInfo {
    pub(crate) mechanism: MechanismType,
    pub(crate) key: Option<Handle>,
    /// True if it signs or verifies its data without hashing that first.
    pub(crate) signs_unhashed: bool,
}

/// Ends the operation that a call continues, since the call failed before its body began.
pub(crate) fn end_after_failure(session: &Session, call: &Call<'_>) {
    let function = call.function();
    let init = match function.continues() {
        [init, ..] => *init,
        // Without a mechanism, an `Init` function cancels its operation.
        [] if call.mechanism().is_none() => function,
        [] => return,
    };
    lock(&session.operations).fail(session, init, function);
}

/// Ends an operation after an error (PKCS#11 3.2, section 5.2). One for messages goes on, and loses only the message that comes in
/// parts (section 5.9).
fn fail<T: ActiveOperation>(slot: &mut Option<T>, nodes: &dyn Nodes, function: Function) {
    let Some(running) = slot else { return };
    if !function.is_for_messages() || matches!(function.stage(), Stage::Init | Stage::Final) {
        running.abandon(nodes);
        *slot = None;
    } else if function.stage() == Stage::Update {
        running.abandon(nodes);
    }
}

/// Runs an `Init` function. Without a mechanism it cancels the active operation (PKCS#11 3.2, section 5.8.1).
fn init_operation<T: ActiveOperation>(
    slot: &mut Option<T>,
    nodes: &dyn Nodes,
    mechanism: Option<RawMechanism<'_>>,
    new: impl FnOnce(RawMechanism<'_>) -> Result<T>,
) -> Result<()> {
    match (mechanism, slot.as_mut()) {
        (Some(mechanism), None) => *slot = Some(new(mechanism)?),
        (Some(_), Some(_)) => return Err(ReturnCode::OPERATION_ACTIVE.into()),
        (None, Some(running)) => {
            running.abandon(nodes);
            *slot = None;
        }
        (None, None) => return Err(ReturnCode::ARGUMENTS_BAD.into()),
    }
    Ok(())
}

/// Runs a step of an active operation. Any error except a small buffer ends the operation (PKCS#11 3.2, section 5.2).
fn step<T: ActiveOperation>(
    slot: &mut Option<T>,
    nodes: &dyn Nodes,
    call: impl FnOnce(&mut T) -> Result<Progress>,
) -> Result<()> {
    let running = slot.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    match call(running) {
        Ok(Progress::Continues) => Ok(()),
        Err(error) if error.code == ReturnCode::BUFFER_TOO_SMALL => Err(error),
        Err(error) if nodes.keeps_operation(error.code, running.info().key.is_some()) => Err(error),
        over => {
            running.abandon(nodes);
            *slot = None;
            over.map(|_| ())
        }
    }
}

/// Ends a message in parts after its last part, and after any error except a small buffer.
fn end_message<T: ActiveOperation>(
    current: &mut Option<T>,
    nodes: &dyn Nodes,
    result: Result<Progress>,
) -> Result<Progress> {
    let goes_on = match &result {
        Ok(Progress::Continues) => true,
        Ok(Progress::Finished) => false,
        Err(error) => error.code == ReturnCode::BUFFER_TOO_SMALL,
    };
    if !goes_on && let Some(mut ended) = current.take() {
        ended.abandon(nodes);
    }
    result
}

impl Nodes for Session {
    fn keeps_operation(&self, code: ReturnCode, has_key: bool) -> bool {
        self.device().keeps_operation(code, has_key)
    }

    fn resolve_handle(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        self.slot().resolve_handle(handle)
    }

    fn key(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        self.slot().key_info(handle)
    }

    fn fetch_key(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        self.slot().fetch_key_info(handle)
    }

    fn rejects_mechanism(&self, mechanism: MechanismType, purpose: u64) -> bool {
        // `standard` has all mechanisms of this module, so there's no need to ask.
        self.slot().profile_settings().profile != Profile::Standard
            && self
                .slot()
                .mechanisms()
                .is_ok_and(|known| self.device().rejects_mechanism(&known, mechanism, purpose))
    }

    fn is_authenticated_for(&self, key: Handle) -> bool {
        Session::is_authenticated_for(self, key)
    }

    fn create_objects(
        &self,
        templates: &[&Attributes],
        uses: &[Handle],
        request: &Request,
    ) -> Result<Response> {
        templates.iter().try_for_each(|template| self.check_can_create(template))?;
        Session::call(self, Route::of_all(uses), request)
    }

    fn send(
        &self,
        route: Route,
        request: &Request,
        long_data: &[u8],
        destination: Option<&Destination<'_>>,
    ) -> Result<NodeResponse> {
        Session::send(self, route, request, long_data, destination)
    }
}
