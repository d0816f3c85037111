//! The cryptographic operations of a session, and the functions behind their entry points.
//!
//! An `Init` function checks the key from the module's cache. The module sends one request to a node when it has all
//! data. It computes hashes itself, and sends long data to one node in parts.

mod asynchronous;
mod authenticated;
mod calls;
mod ciphering;
mod digesting;
mod dual;
mod hasher;
mod hsm_iv;
mod key_calls;
mod keyed;
mod keys;
mod lengths;
mod message_signing;
mod messages;
mod nonces;
mod random;
mod recovering;
mod saved;
mod signing;
mod sizes;
mod stream;
#[cfg(test)]
mod tests;
mod verify_signature;

use std::sync::Arc;

use cryptoki_sys::{CK_FLAGS, CK_MECHANISM, CK_OBJECT_HANDLE};
use strongroom_client::{NodeResponse, Route, SendOptions};
use strongroom_model::{
    Attributes, Blob, Handle, Mechanism, MechanismType, ObjectInfo, Profile, ProfileSettings, Quirk, Result,
    ReturnCode, ck,
};
use strongroom_wire::{Destination, MechanismEntry, Operation, Request, Response};

use crate::abi::{Src, widen};
use crate::cloudhsm::parameters;
use crate::params::{self, ParamOutputs, Parsed};
use crate::session::Session;
use crate::sync::lock;

pub(crate) use asynchronous::*;
pub(crate) use authenticated::WrapParams;
pub(crate) use calls::*;
pub(crate) use dual::*;
pub(crate) use key_calls::*;
pub(crate) use keyed::Purpose;
pub(crate) use lengths::Direction;
pub(crate) use message_signing::Signers;
pub(crate) use messages::Messages;
pub(crate) use random::{RandomBlock, generate_random, seed_random};
pub(crate) use recovering::Recovering;
pub(crate) use saved::*;
pub(crate) use signing::Signing;
pub(crate) use verify_signature::SignatureVerifier;

use ciphering::Ciphering;
use digesting::Digesting;

/// Defines [`Operations`] from each kind of operation, its flag in `C_SessionCancel`, and the functions that continue it.
macro_rules! operations {
    ($($kind:ident: $type:ty = $flag:ident, $($function:ident)*;)*) => {
        /// The active operations of a session: at most one of each kind.
        #[derive(Default)]
        pub(crate) struct Operations {
            $($kind: Option<$type>,)*
        }

        impl Operations {
            $(
            /// Returns the place of this kind of operation. Entry points pass the function as a [`Field`].
            pub(crate) fn $kind(&mut self) -> &mut Option<$type> {
                &mut self.$kind
            }
            )*

            /// Returns the operations that a forked child can continue.
            pub(crate) fn in_child(mut self: Box<Self>) -> Box<Self> {
                $(
                if !self.$kind.as_ref().is_none_or(Running::survives_fork) {
                    self.$kind = None;
                }
                )*
                self
            }

            /// Returns the first key in use that needs an authentication for each use.
            pub(crate) fn wants_login(&self) -> Option<Handle> {
                [$(self.$kind.as_ref().and_then(Running::wants_login),)*].into_iter().flatten().next()
            }

            /// Returns the mechanism and the key of the operation that a function continues.
            pub(crate) fn used_by(&self, function: &str) -> Option<(MechanismType, Option<Handle>)> {
                match function {
                    $($(stringify!($function))|* => self.$kind.as_ref().map(Running::uses),)*
                    _ => None,
                }
            }

            /// Ends what an error of a function ends.
            fn fail(&mut self, nodes: &dyn Nodes, function: &str) {
                match function {
                    $($(stringify!($function))|* => fail(&mut self.$kind, nodes, function),)*
                    _ => {}
                }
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

// A function for two operations counts with the cipher, which it runs first.
operations! {
    encrypt: Ciphering = CKF_ENCRYPT, C_Encrypt C_EncryptUpdate C_EncryptFinal C_DigestEncryptUpdate C_SignEncryptUpdate;
    decrypt: Ciphering = CKF_DECRYPT, C_Decrypt C_DecryptUpdate C_DecryptFinal C_DecryptDigestUpdate C_DecryptVerifyUpdate;
    digest: Digesting = CKF_DIGEST, C_Digest C_DigestUpdate C_DigestKey C_DigestFinal;
    sign: Signing = CKF_SIGN, C_Sign C_SignUpdate C_SignFinal;
    sign_recover: Recovering = CKF_SIGN_RECOVER, C_SignRecover;
    verify: Signing = CKF_VERIFY, C_Verify C_VerifyUpdate C_VerifyFinal;
    verify_recover: Recovering = CKF_VERIFY_RECOVER, C_VerifyRecover;
    verify_signature: SignatureVerifier = CKF_VERIFY, C_VerifySignature C_VerifySignatureUpdate C_VerifySignatureFinal;
    message_encrypt: Messages = CKF_MESSAGE_ENCRYPT,
        C_EncryptMessage C_EncryptMessageBegin C_EncryptMessageNext C_MessageEncryptFinal;
    message_decrypt: Messages = CKF_MESSAGE_DECRYPT,
        C_DecryptMessage C_DecryptMessageBegin C_DecryptMessageNext C_MessageDecryptFinal;
    message_sign: Signers = CKF_MESSAGE_SIGN, C_SignMessage C_SignMessageBegin C_SignMessageNext C_MessageSignFinal;
    message_verify: Signers = CKF_MESSAGE_VERIFY,
        C_VerifyMessage C_VerifyMessageBegin C_VerifyMessageNext C_MessageVerifyFinal;
}

/// A function that selects one operation of a session, such as [`Operations::sign`].
type Field<T> = fn(&mut Operations) -> &mut Option<T>;

impl Operations {
    /// Cancels all operations.
    fn abandon(&mut self, nodes: &dyn Nodes) {
        self.cancel(nodes, CK_FLAGS::MAX);
    }

    /// Reports whether any operation except a digest is active.
    fn uses_a_key(&self) -> bool {
        let Self { digest: _, encrypt, decrypt, sign, sign_recover, verify, verify_recover, .. } = self;
        let Self { verify_signature, message_encrypt, message_decrypt, message_sign, message_verify, .. } =
            self;
        encrypt.is_some()
            || decrypt.is_some()
            || sign.is_some()
            || sign_recover.is_some()
            || verify.is_some()
            || verify_recover.is_some()
            || verify_signature.is_some()
            || message_encrypt.is_some()
            || message_decrypt.is_some()
            || message_sign.is_some()
            || message_verify.is_some()
    }
}

/// The cluster, as operations use it. [`Session`] implements this, at the end of the file; tests have a substitute.
pub(crate) trait Nodes {
    /// Returns the object that the application means by a handle.
    fn object(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        Handle(widen(handle))
    }

    /// Returns a key's information, from the cache if it's there.
    ///
    /// # Errors
    ///
    /// `CKR_KEY_HANDLE_INVALID` if the key doesn't exist or the user can't see it.
    fn key(&self, handle: Handle) -> Result<Arc<ObjectInfo>>;

    /// Asks a node for a key's information.
    fn key_anew(&self, handle: Handle) -> Result<Arc<ObjectInfo>>;

    /// Reports whether the cluster's profile is known to exclude a mechanism for this purpose. A node would reject it
    /// only when it's used.
    fn lacks(&self, _mechanism: MechanismType, _purpose: u64) -> bool {
        false
    }

    /// Checks a mechanism by the rules of AWS's library, where they apply.
    ///
    /// # Errors
    ///
    /// Those of [`parameters::check`].
    fn check_mechanism(&self, _mechanism: CK_MECHANISM) -> Result<()> {
        Ok(())
    }

    /// Checks that a token key is on enough nodes, if the profile does that when an operation begins.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED`.
    fn validate_key(&self, _purpose: Purpose, _key: &ObjectInfo, _mechanism: MechanismType) -> Result<()> {
        Ok(())
    }

    /// Reports whether mechanisms that sign digests accept them in one part only.
    fn wants_one_part(&self) -> bool {
        false
    }

    /// Reports whether the user has authenticated for the next use of a key (`CKU_CONTEXT_SPECIFIC`).
    fn is_authenticated_for(&self, key: Handle) -> bool;

    /// Creates objects with these templates. `uses` are the objects that the request needs.
    ///
    /// # Errors
    ///
    /// `CKR_SESSION_READ_ONLY` for a token object in a read-only session; the node's errors.
    fn make(&self, templates: &[&Attributes], uses: &[Handle], request: &Request) -> Result<Response>;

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
pub(crate) enum After {
    GoesOn,
    Over,
}

/// An active operation.
pub(crate) trait Running {
    /// Reports whether a forked child can continue a copy. An operation that a node has begun stays with the parent.
    fn survives_fork(&self) -> bool {
        true
    }

    /// Cancels what a node has begun.
    fn abandon(&mut self, _nodes: &dyn Nodes) {}

    /// Returns the key if it needs an authentication for each use.
    fn wants_login(&self) -> Option<Handle> {
        None
    }

    /// Returns the mechanism, and the key if there is one.
    fn uses(&self) -> (MechanismType, Option<Handle>);
}

/// Ends the operation that a function continues, since the function failed before it began.
pub(crate) fn end_after_failure(session: &Session, function: &str) {
    lock(&session.ops).fail(session, function);
}

/// Ends an operation after an error (PKCS#11 3.2, section 5.2). One for messages goes on, and loses only the message that comes in
/// parts (section 5.9).
fn fail<T: Running>(slot: &mut Option<T>, nodes: &dyn Nodes, function: &str) {
    let Some(running) = slot else { return };
    if !function.contains("Message") || function.ends_with("Final") {
        running.abandon(nodes);
        *slot = None;
    } else if function.ends_with("Next") {
        running.abandon(nodes);
    }
}

/// Runs an `Init` function. Without a mechanism it cancels the active operation (PKCS#11 3.2, section 5.8.1).
fn begin<T: Running>(
    slot: &mut Option<T>,
    nodes: &dyn Nodes,
    mechanism: Src<CK_MECHANISM>,
    new: impl FnOnce(Parsed) -> Result<T>,
) -> Result<()> {
    begin_unparsed(slot, nodes, mechanism, |mechanism| new(parsed(mechanism)?))
}

/// Runs an `Init` function that reads the mechanism's parameters itself, or ignores them.
fn begin_unparsed<T: Running>(
    slot: &mut Option<T>,
    nodes: &dyn Nodes,
    mechanism: Src<CK_MECHANISM>,
    new: impl FnOnce(CK_MECHANISM) -> Result<T>,
) -> Result<()> {
    match (mechanism.get(), slot.as_mut()) {
        (Some(mechanism), None) => {
            nodes.check_mechanism(mechanism)?;
            *slot = Some(new(mechanism)?);
        }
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
fn step<T: Running>(
    slot: &mut Option<T>,
    nodes: &dyn Nodes,
    call: impl FnOnce(&mut T) -> Result<After>,
) -> Result<()> {
    let running = slot.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
    match call(running) {
        Ok(After::GoesOn) => Ok(()),
        Err(error) if error.code == ReturnCode::BUFFER_TOO_SMALL => Err(error),
        over => {
            running.abandon(nodes);
            *slot = None;
            over.map(|_| ())
        }
    }
}

/// Ends a message in parts after its last part, and after any error except a small buffer.
fn end_message<T: Running>(
    current: &mut Option<T>,
    nodes: &dyn Nodes,
    result: Result<After>,
) -> Result<After> {
    let goes_on = match &result {
        Ok(After::GoesOn) => true,
        Ok(After::Over) => false,
        Err(error) => error.code == ReturnCode::BUFFER_TOO_SMALL,
    };
    if !goes_on && let Some(mut ended) = current.take() {
        ended.abandon(nodes);
    }
    result
}

/// Reads a mechanism with its parameters.
fn parsed(mechanism: CK_MECHANISM) -> Result<Parsed> {
    // SAFETY: by the contract of the entry points, the application has filled it in as the standard says.
    unsafe { params::parse(mechanism) }
}

/// As [`parsed`], to verify signatures.
pub(crate) fn parsed_to_verify(mechanism: CK_MECHANISM) -> Result<Parsed> {
    // SAFETY: as above.
    unsafe { params::parse_to_verify(mechanism) }
}

/// Reads a mechanism with its parameters and the outputs in them.
fn parsed_with_outputs(mechanism: CK_MECHANISM) -> Result<(Parsed, ParamOutputs)> {
    let known = parsed(mechanism)?;
    // SAFETY: as above.
    let outputs = unsafe { ParamOutputs::of(mechanism, &known)? };
    Ok((known, outputs))
}

impl Nodes for Session {
    fn object(&self, handle: CK_OBJECT_HANDLE) -> Handle {
        self.slot().object(handle)
    }

    fn key(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        self.slot().key_info(handle)
    }

    fn key_anew(&self, handle: Handle) -> Result<Arc<ObjectInfo>> {
        self.slot().key_info_anew(handle)
    }

    fn lacks(&self, mechanism: MechanismType, purpose: u64) -> bool {
        // `standard` has all mechanisms of this module, so there's no need to ask.
        let profile_settings = self.slot().profile_settings();
        if profile_settings.profile == Profile::Standard {
            return false;
        }
        // In FIPS mode, CloudHSM refuses this only in `C_Decrypt`.
        if (mechanism, purpose) == (MechanismType::RSA_PKCS, ck::CKF_DECRYPT)
            && profile_settings.has_vendor_codes()
        {
            return false;
        }
        let has = |entry: &MechanismEntry| entry.kind == mechanism.0 && entry.flags & purpose != 0;
        self.slot().mechanisms().is_ok_and(|known| !known.iter().any(has))
    }

    fn check_mechanism(&self, mechanism: CK_MECHANISM) -> Result<()> {
        parameters::check(self.slot().profile_settings(), mechanism)?;
        self.note_cloudhsm(|| {
            parameters::check(ProfileSettings::of(Profile::CloudHsm), mechanism).err().map(|error| error.code)
        });
        Ok(())
    }

    fn validate_key(&self, purpose: Purpose, key: &ObjectInfo, mechanism: MechanismType) -> Result<()> {
        let applies = key.token && self.slot().profile_settings().has(Quirk::ValidateKeyAtInit);
        let Some(kind) = purpose.stream_kind().filter(|_| applies) else { return Ok(()) };
        let operation =
            Operation { key: key.handle, mechanism: Mechanism::plain(mechanism), data: Blob::new() };
        let options =
            SendOptions { route: Route::Of(key.handle), session: self.handle(), ..SendOptions::default() };
        let refusal = self.client().refusal_of(&Request::Open { kind, operation }, options);
        // Nodes don't list a rehearsal among their failed calls, so the module must report this one.
        strongroom_client::take_request_failure();
        // The operation itself reports any other refusal.
        refusal.filter(|error| error.code == ReturnCode::FUNCTION_FAILED).map_or(Ok(()), Err)
    }

    fn wants_one_part(&self) -> bool {
        self.slot().profile_settings().has(Quirk::OnePart)
    }

    fn is_authenticated_for(&self, key: Handle) -> bool {
        Session::is_authenticated_for(self, key)
    }

    fn make(&self, templates: &[&Attributes], uses: &[Handle], request: &Request) -> Result<Response> {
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
