//! The cryptographic operations of a session, and the PKCS#11 functions that generate, wrap and derive keys.
//!
//! The keys are on the cluster's nodes. An `Init` function checks its key against the module's cache, without
//! a request. The module computes hashes itself, and sends a single request to a node once it has all data.
//! Long data is instead sent to one node in several requests, which form a *stream*.
//!
//! This file defines what all operations share: [`Operations`], which holds a session's active operations,
//! and the rules for when an operation ends. Each kind of operation has its own file.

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
    Attributes, Error, Function, Handle, MechanismType, ObjectInfo, Profile, Result, ReturnCode,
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

/// Defines [`Operations`] from a table with a row for each kind of operation: its field, its type, its flag
/// in `C_SessionCancel`, and its `Init` function.
macro_rules! operations {
    ($($kind:ident: $type:ty = $flag:ident, $init:ident;)*) => {
        /// The active operations of a session, with at most one operation of each kind.
        #[derive(Default)]
        pub(crate) struct Operations {
            $($kind: Option<$type>,)*
        }

        impl Operations {
            $(
            /// Returns the field for this kind of operation. Entry points pass this method as a [`Selector`].
            pub(crate) fn $kind(&mut self) -> &mut Option<$type> {
                &mut self.$kind
            }
            )*

            /// Drops the operations that a forked child can't continue.
            pub(crate) fn for_forked_child(mut self: Box<Self>) -> Box<Self> {
                $(
                if !self.$kind.as_ref().is_none_or(ActiveOperation::survives_fork) {
                    self.$kind = None;
                }
                )*
                self
            }

            /// Returns a key that an active operation uses, and that needs a `CKU_CONTEXT_SPECIFIC` login for
            /// each use. If there are several, returns the first in the order of the table.
            pub(crate) fn key_needing_login(&self) -> Option<Handle> {
                let keys = [$(self.$kind.as_ref().and_then(ActiveOperation::key_needing_login),)*];
                keys.into_iter().flatten().next()
            }

            /// Describes the operation that the function `init` has started, if that operation is active.
            pub(crate) fn started_by(&self, init: Function) -> Option<OperationInfo> {
                match init {
                    $(Function::$init => self.$kind.as_ref().map(ActiveOperation::info),)*
                    _ => None,
                }
            }

            /// Handles an error of `function` for the operation that `init` has started, which normally
            /// terminates the operation. See [`fail_operation`].
            pub(crate) fn fail(&mut self, nodes: &dyn Nodes, init: Function, function: Function) {
                match init {
                    $(Function::$init => fail_operation(&mut self.$kind, nodes, function),)*
                    _ => {}
                }
            }

            /// Returns whether any operation other than a digest is active.
            fn uses_a_key(&self) -> bool {
                $((Function::$init.uses_key() && self.$kind.is_some()))||*
            }

            /// Cancels the operations whose flags, such as `CKF_SIGN`, are set in `flags`.
            fn cancel(&mut self, nodes: &dyn Nodes, flags: CK_FLAGS) {
                $(
                if flags & cryptoki_sys::$flag != 0 && let Some(mut operation) = self.$kind.take() {
                    operation.abandon(nodes);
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

/// A function that selects one kind of operation in a session, such as [`Operations::sign`].
type Selector<T> = fn(&mut Operations) -> &mut Option<T>;

impl Operations {
    fn cancel_all(&mut self, nodes: &dyn Nodes) {
        self.cancel(nodes, CK_FLAGS::MAX);
    }
}

/// What an operation needs from the cluster. [`Session`] implements this trait, and tests have a substitute.
pub(crate) trait Nodes {
    /// Returns whether an operation stays active after an error with this code, although the standard says
    /// that the error terminates the operation. `has_key` is false for a digest.
    fn keeps_operation_after_error(&self, _code: ReturnCode, _has_key: bool) -> bool {
        false
    }

    /// Converts the application's `CK_OBJECT_HANDLE` to a 64-bit handle.
    fn resolve_handle(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        Handle(widen(handle))
    }

    /// Returns a key's information, from the cache if possible.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_HANDLE_INVALID` if the key doesn't exist, or if the user can't see it.
    fn key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>>;

    /// Requests a key's information from a node, bypassing the cache.
    fn fetch_key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>>;

    /// Returns whether the cluster's profile is known to exclude a mechanism for `purpose`, a flag such as
    /// `CKF_SIGN`. An `Init` function must check this itself, because it sends no request.
    fn rejects_mechanism(&self, _mechanism: MechanismType, _purpose: u64) -> bool {
        false
    }

    /// Returns whether the user has authenticated for the next use of a key (`CKU_CONTEXT_SPECIFIC`).
    fn is_authenticated_for(&self, key: Handle) -> bool;

    /// Sends a request that creates objects from `templates`. The request goes to a node that has all
    /// `used_keys`.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_READ_ONLY` for a token object in a read-only session, and the node's errors.
    fn create_objects(
        &self,
        templates: &[&Attributes],
        used_keys: &[Handle],
        request: &Request,
    ) -> Result<Response>;

    /// Sends a request to a node. Data that is too long to copy into the request is passed as `long_data`
    /// ([`stream::split_data`]). The client may write the response's data directly to `destination`.
    fn send(
        &self,
        route: Route,
        request: &Request,
        long_data: &[u8],
        destination: Option<&Destination<'_>>,
    ) -> Result<NodeResponse>;

    /// Like [`Self::send`], but without long data or a destination. Returns only the response, not the node.
    fn call(&self, route: Route, request: &Request) -> Result<Response> {
        self.send(route, request, &[], None).map(|reply| reply.response)
    }
}

/// Whether an operation stays active after a successful call.
pub(crate) enum Progress {
    Continues,
    Finished,
}

/// The behavior that all kinds of active operations have.
pub(crate) trait ActiveOperation {
    /// Returns whether a forked child can continue its copy of the operation. It can't if the operation has a
    /// stream on a node, because that stream belongs to the parent.
    fn survives_fork(&self) -> bool {
        true
    }

    /// Cancels the operation's stream on a node, if it has one.
    fn abandon(&mut self, _nodes: &dyn Nodes) {}

    /// Returns the operation's key if the key needs a `CKU_CONTEXT_SPECIFIC` login for each use.
    fn key_needing_login(&self) -> Option<Handle> {
        None
    }

    /// Returns the operation's mechanism and key.
    fn info(&self) -> OperationInfo;
}

/// A summary of an active operation, for imitating devices and for injecting faults.
#[derive(Clone, Copy)]
pub(crate) struct OperationInfo {
    pub(crate) mechanism: MechanismType,
    pub(crate) key: Option<Handle>,
    /// Whether the operation signs or verifies its data without hashing the data first.
    pub(crate) signs_unhashed: bool,
}

/// Terminates the operation that a call would have continued. Call this if an imitated device or a fault plan
/// has failed the call, because the function's body then doesn't run.
pub(crate) fn end_after_failure(session: &Session, call: &Call<'_>) {
    let function = call.function();
    let init = match function.continues() {
        [init, ..] => *init,
        // An `Init` function with a NULL mechanism would have canceled its own operation, so end that one.
        [] if call.mechanism().is_none() => function,
        [] => return,
    };
    lock(&session.operations).fail(session, init, function);
}

/// Terminates an operation after an error of `function` (PKCS#11 3.2, section 5.2).
///
/// A message-based operation survives an error in one of its messages, and loses only the multi-part message
/// that is in progress (section 5.9).
fn fail_operation<T: ActiveOperation>(active: &mut Option<T>, nodes: &dyn Nodes, function: Function) {
    if !function.is_for_messages() || matches!(function.stage(), Stage::Init | Stage::Final) {
        terminate(active, nodes);
    } else if function.stage() == Stage::Update
        && let Some(operation) = active
    {
        operation.abandon(nodes);
    }
}

/// Runs an `Init` function, which stores the result of `new` in `active`. A NULL mechanism cancels the active
/// operation instead (PKCS#11 3.2, section 5.8.1).
fn init_operation<T: ActiveOperation>(
    active: &mut Option<T>,
    nodes: &dyn Nodes,
    mechanism: Option<RawMechanism<'_>>,
    new: impl FnOnce(RawMechanism<'_>) -> Result<T>,
) -> Result<()> {
    let Some(mechanism) = mechanism else {
        if active.is_none() {
            return Err(ReturnCode::ARGUMENTS_BAD.into());
        }
        terminate(active, nodes);
        return Ok(());
    };

    if active.is_some() {
        return Err(ReturnCode::OPERATION_ACTIVE.into());
    }
    *active = Some(new(mechanism)?);
    Ok(())
}

/// Runs one call of an active operation, and terminates the operation if the call finishes it or fails.
/// `CKR_BUFFER_TOO_SMALL` leaves the operation active (PKCS#11 3.2, section 5.2).
fn step_operation<T: ActiveOperation>(
    active: &mut Option<T>,
    nodes: &dyn Nodes,
    call: impl FnOnce(&mut T) -> Result<Progress>,
) -> Result<()> {
    let operation = active.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    match call(operation) {
        Ok(Progress::Continues) => Ok(()),
        Err(error) if error.code == ReturnCode::BUFFER_TOO_SMALL => Err(error),
        Err(error) if nodes.keeps_operation_after_error(error.code, operation.info().key.is_some()) => {
            Err(error)
        }
        result => {
            terminate(active, nodes);
            result.map(drop)
        }
    }
}

/// Drops the current multi-part message if `result` finishes it, or is an error other than
/// `CKR_BUFFER_TOO_SMALL`. Passes `result` through.
fn end_message_if_done<T: ActiveOperation>(
    current: &mut Option<T>,
    nodes: &dyn Nodes,
    result: Result<Progress>,
) -> Result<Progress> {
    let continues = match &result {
        Ok(Progress::Continues) => true,
        Ok(Progress::Finished) => false,
        Err(error) => error.code == ReturnCode::BUFFER_TOO_SMALL,
    };
    if !continues {
        terminate(current, nodes);
    }
    result
}

/// Cancels an operation's stream on its node, and drops the operation.
fn terminate<T: ActiveOperation>(active: &mut Option<T>, nodes: &dyn Nodes) {
    if let Some(operation) = active {
        operation.abandon(nodes);
    }
    *active = None;
}

/// Fails while a multi-part message is in progress. The application must finish that message before it starts
/// another one or ends the operation.
fn check_no_current_message<T>(current: Option<&T>) -> Result<()> {
    if current.is_some() {
        let message = "another message is incomplete; send its last part first";
        return Err(Error::new(ReturnCode::OPERATION_ACTIVE, message));
    }
    Ok(())
}

impl Nodes for Session {
    fn keeps_operation_after_error(&self, code: ReturnCode, has_key: bool) -> bool {
        self.device().keeps_operation_after_error(code, has_key)
    }

    fn resolve_handle(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        self.slot().resolve_handle(handle)
    }

    fn key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        self.slot().key_info(handle)
    }

    fn fetch_key_info(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        self.slot().fetch_key_info(handle)
    }

    fn rejects_mechanism(&self, mechanism: MechanismType, purpose: u64) -> bool {
        // The `standard` profile has all mechanisms of this module, so its list needn't be requested.
        if self.slot().profile_settings().profile == Profile::Standard {
            return false;
        }

        // If the list can't be fetched, nothing is known to be excluded. The node checks the mechanism later.
        let Ok(node_mechanisms) = self.slot().mechanisms() else { return false };
        self.device().rejects_mechanism(&node_mechanisms, mechanism, purpose)
    }

    fn is_authenticated_for(&self, key: Handle) -> bool {
        Session::is_authenticated_for(self, key)
    }

    fn create_objects(
        &self,
        templates: &[&Attributes],
        used_keys: &[Handle],
        request: &Request,
    ) -> Result<Response> {
        for template in templates {
            self.check_can_create(template)?;
        }
        Session::call(self, Route::of_all(used_keys), request)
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
