//! Ed25519 and ML-DSA signatures, which sign a whole message. See the manual page `provider-signature(7)`.

use std::ffi::{CStr, c_char, c_int};

use strongroom_model::{self as model, Blob, Hedge, Mechanism, MechanismType, SignContext};
use strongroom_reference_pem::Algorithm;

use super::abi::{Dispatch, Param, Params, optional_str};
use super::dispatch::table;
use super::keys::Key;
use super::operation::{self, Operation};
use super::software::Purpose;
use crate::error::{Error, Reason, Result};
use crate::libcrypto::slice_or_empty;

pub(super) const FUNCTIONS: &[Dispatch] = table![
    signature_newctx => operation::create_signature,
    signature_digest_sign_init => sign_init,
    signature_digest_sign => sign,
    signature_digest_verify_init => verify_init,
    signature_digest_verify => operation::verify,
    signature_freectx => operation::free,
    signature_dupctx => operation::duplicate,
    signature_get_ctx_params => operation::get_params,
    signature_gettable_ctx_params => operation::gettable_params,
    signature_set_ctx_params => operation::set_params,
    signature_settable_ctx_params => operation::settable_params,
];

/// The signature parameters that this provider must record itself. OpenSSL's own providers accept them, but
/// don't let them be read back.
#[derive(Clone, Default)]
pub(super) struct MessageOptions {
    context: Blob,
    is_deterministic: bool,
    /// Whether the parameter `instance`, which selects a variant of EdDSA, is Ed25519ph.
    prehashes: bool,
    /// Whether the parameter `instance` is Ed25519ctx.
    needs_context: bool,
}

impl MessageOptions {
    /// Records a parameter that the program sets on any operation. Rejects a parameter that a node would
    /// ignore, because the signature would then differ from the one that the program requested.
    pub(super) fn record(&mut self, param: &Param<'_>) -> Result<()> {
        let value = param.value();
        let is_nonzero = value.iter().any(|byte| *byte != 0);

        match param.name().to_bytes() {
            b"context-string" => self.context = value.into(),
            b"deterministic" => self.is_deterministic = is_nonzero,
            b"instance" => {
                self.prehashes = value.eq_ignore_ascii_case(b"Ed25519ph");
                self.needs_context = value.eq_ignore_ascii_case(b"Ed25519ctx");
            }
            b"nonce-type" | b"mu" | b"test-entropy" if is_nonzero => return Err(unsupported_param(param)),
            b"message-encoding" if !is_nonzero => return Err(unsupported_param(param)),
            _ => {}
        }
        Ok(())
    }

    fn mechanism(&self, algorithm: Algorithm) -> Result<Mechanism> {
        if algorithm == Algorithm::Ed25519 { self.eddsa_mechanism() } else { Ok(self.ml_dsa_mechanism()) }
    }

    fn eddsa_mechanism(&self) -> Result<Mechanism> {
        let has_context = !self.context.is_empty();

        // PKCS#11 distinguishes Ed25519 from Ed25519ctx only by the presence of a context. If that
        // contradicts the requested instance, fail, because the node would sign with the other instance.
        if !self.prehashes && self.needs_context != has_context {
            return Err(Reason::InvalidData.because(
                "can't sign: the instance Ed25519ctx needs a context-string, and Ed25519 takes none",
            ));
        }

        if !self.prehashes && !has_context {
            return Ok(Mechanism::plain(MechanismType::EDDSA));
        }
        let params = model::Params::Eddsa { prehash: self.prehashes, context: self.context.clone() };
        Ok(Mechanism { kind: MechanismType::EDDSA, params })
    }

    fn ml_dsa_mechanism(&self) -> Mechanism {
        let hedge = if self.is_deterministic { Hedge::Deterministic } else { Hedge::Preferred };
        let context = SignContext { hedge, context: self.context.clone(), hash: None };
        Mechanism { kind: MechanismType::ML_DSA, params: model::Params::Context(context) }
    }
}

fn unsupported_param(param: &Param<'_>) -> Error {
    let name = param.name();
    Reason::Unsupported
        .because(format!("a key in a cluster can't sign with this value of the parameter {name:?}"))
}

/// Starts a signature over a whole message.
///
/// # Safety
///
/// `hash` must be null or a C string.
unsafe fn sign_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: the caller guarantees that `hash` is null or a C string.
    let hash = unsafe { optional_str(hash) };
    operation.init(key, Purpose::SignMessage, params, |_| reject_hash(hash))
}

/// Starts the verification of a signature over a whole message.
///
/// # Safety
///
/// `hash` must be null or a C string.
unsafe fn verify_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: the caller guarantees that `hash` is null or a C string.
    let hash = unsafe { optional_str(hash) };
    operation.init(key, Purpose::VerifyMessage, params, |_| reject_hash(hash))
}

fn reject_hash(hash: Option<&CStr>) -> Result<()> {
    let Some(hash) = hash else { return Ok(()) };

    // OpenSSL tries out hashes to learn that the key takes none. That isn't the user's mistake, so the reason
    // is `InvalidData`, which `Error::log` doesn't print.
    Err(Reason::InvalidData
        .because(format!("Ed25519 and ML-DSA sign a message without a hash, not with {hash:?}")))
}

/// Signs a message in the cluster. If `signature` is null, only reports the maximum length of a signature.
///
/// # Safety
///
/// `message` must point to `len` bytes, `signature` must be null or valid for writes of `capacity` bytes, and
/// `signature_len` must be valid for a write.
unsafe fn sign(
    operation: &mut Operation,
    signature: *mut u8,
    signature_len: *mut usize,
    capacity: usize,
    message: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: the caller guarantees that `message` has `len` bytes, and that `signature` and `signature_len`
    // are valid as `write_output` requires.
    unsafe {
        operation.write_output(signature, signature_len, capacity, |operation| {
            let private = operation.private()?;
            let mechanism = operation.options.mechanism(operation.key()?.algorithm)?;
            private.sign(&mechanism, slice_or_empty(message, len))
        })
    }
}
