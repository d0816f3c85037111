//! Signatures of a whole message: Ed25519 and ML-DSA (the manual page `provider-signature(7)`).

use std::ffi::{c_char, c_int};

use strongroom_model::{self as model, Blob, Hedge, Mechanism, MechanismType, SignContext};
use strongroom_reference_pem::Algorithm;

use super::abi::{Dispatch, Param, Params, optional};
use super::dispatch::table;
use super::keys::Key;
use super::operation::{self, Operation};
use super::software::Purpose;
use crate::error::{Reason, Result};
use crate::libcrypto::bytes;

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

/// The parameters that OpenSSL accepts but doesn't tell again.
#[derive(Clone, Default)]
pub(super) struct MessageOptions {
    context: Blob,
    is_deterministic: bool,
    /// True for Ed25519ph.
    prehashes: bool,
    /// True for Ed25519ctx.
    needs_context: bool,
}

impl MessageOptions {
    /// Notes a parameter of any operation. Refuses one that a node would ignore, so that the signature would
    /// be another than the program wants.
    pub(super) fn note(&mut self, param: &Param<'_>) -> Result<()> {
        let value = param.value();
        let is_on = value.iter().any(|byte| *byte != 0);
        let is_refused = match param.name().to_bytes() {
            b"context-string" => {
                self.context = value.into();
                false
            }
            b"deterministic" => {
                self.is_deterministic = is_on;
                false
            }
            b"instance" => {
                self.prehashes = value.eq_ignore_ascii_case(b"Ed25519ph");
                self.needs_context = value.eq_ignore_ascii_case(b"Ed25519ctx");
                false
            }
            b"nonce-type" | b"mu" | b"test-entropy" => is_on,
            b"message-encoding" => !is_on,
            _ => false,
        };
        if is_refused {
            return Err(Reason::Unsupported.because(format!(
                "a key in a cluster can't sign with this value of the parameter {:?}",
                param.name()
            )));
        }
        Ok(())
    }

    fn mechanism(&self, algorithm: Algorithm) -> Result<Mechanism> {
        let context = self.context.clone();
        Ok(match algorithm {
            // PKCS#11 tells the two instances apart only by the context, so a node would use the other.
            Algorithm::Ed25519 if !self.prehashes && self.needs_context == context.is_empty() => {
                return Err(Reason::WrongData.because(
                    "can't sign: the instance Ed25519ctx needs a context-string, and Ed25519 takes none",
                ));
            }
            Algorithm::Ed25519 if context.is_empty() && !self.prehashes => {
                Mechanism::plain(MechanismType::EDDSA)
            }
            Algorithm::Ed25519 => Mechanism {
                kind: MechanismType::EDDSA,
                params: model::Params::Eddsa { prehash: self.prehashes, context },
            },
            _ => {
                let hedge = if self.is_deterministic { Hedge::Deterministic } else { Hedge::Preferred };
                Mechanism {
                    kind: MechanismType::ML_DSA,
                    params: model::Params::Context(SignContext { hedge, context, hash: None }),
                }
            }
        })
    }
}

unsafe fn sign_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: OpenSSL passes the digest's name as a C string, or a null pointer.
    operation.begin(key, Purpose::SignMessage, params, |_| unsafe { refuse_hash(hash) })
}

unsafe fn verify_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: OpenSSL passes the digest's name as a C string, or a null pointer.
    operation.begin(key, Purpose::VerifyMessage, params, |_| unsafe { refuse_hash(hash) })
}

/// # Safety
///
/// `hash` is null or a C string.
unsafe fn refuse_hash(hash: *const c_char) -> Result<()> {
    // SAFETY: the caller guarantees what this function's section on safety requires.
    match unsafe { optional(hash) } {
        // OpenSSL asks with hashes to learn that a key takes none, so this is no mistake of the user.
        Some(hash) => Err(Reason::WrongData
            .because(format!("Ed25519 and ML-DSA sign a message without a hash, not with {hash:?}"))),
        None => Ok(()),
    }
}

unsafe fn sign(
    operation: &mut Operation,
    signature: *mut u8,
    signature_len: *mut usize,
    room: usize,
    message: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: OpenSSL passes both buffers with their lengths.
    unsafe {
        operation.answer(signature, signature_len, room, |operation| {
            operation.private()?.sign(
                &operation.options.mechanism(operation.key()?.algorithm)?,
                bytes(message, len),
                false,
            )
        })
    }
}
