//! AES encryption and key wrapping. The functions of this module also accept the DES mechanisms for ECB and
//! CBC mode, which differ only in the block cipher.
//!
//! The modes follow the AES sections of PKCS#11 3.2, and these standards:
//!
//! - ECB, CBC, CTR, OFB and CFB: NIST SP 800-38A, with the padding of RFC 5652 section 6.3
//! - CTS: the addendum to SP 800-38A
//! - CCM, GCM and XTS: SP 800-38C, SP 800-38D and SP 800-38E
//! - KW and KWP: SP 800-38F, RFC 3394 and RFC 5649

mod ccm;
mod cts_xts;
mod feedback;
mod gcm;
mod in_place;
mod key_wrap;
mod padding;
mod stream;

#[cfg(test)]
mod tests;

use strongroom_model::{
    Algorithm, Blob, Error, MechanismSpec, MechanismType, Params, Result, ReturnCode, limits,
};
use subtle::ConstantTimeEq;

use crate::ffi::AwsLcError;
use crate::ffi::cipher::BLOCK_LEN;
use crate::operations::family::{AlgorithmFamily, KeyGeneration, Operation, check_no_params};
use crate::operations::stream::{Multipart, StreamKind, buffered};
use crate::random;
use ccm::CcmParams;
use cts_xts::CtsXtsStream;
use feedback::Cfb64;

pub use crate::ffi::cipher::Direction;
pub use stream::AesStream;

/// The maximum length of a GCM tag or a CCM MAC in bytes.
const MAX_TAG_LEN: usize = 16;

/// The family of AES encryption, key wrapping and key generation.
pub(crate) struct Aes;

impl AlgorithmFamily for Aes {
    fn encrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        encrypt(&op.secret()?.value, op.spec, op.params, data)
    }

    fn decrypt(&self, op: &Operation<'_>, data: &[u8]) -> Result<Blob> {
        decrypt(&op.secret()?.value, op.spec, op.params, data)
    }

    fn encrypt_owned(&self, op: &Operation<'_>, data: Blob) -> Result<Blob> {
        in_place::run_owned(Action::Encrypt, op, data)
    }

    fn decrypt_owned(&self, op: &Operation<'_>, data: Blob) -> Result<Blob> {
        in_place::run_owned(Action::Decrypt, op, data)
    }

    fn wrap(&self, op: &Operation<'_>, plain: &[u8]) -> Result<Blob> {
        wrap(&op.secret()?.value, op.spec, op.params, plain)
    }

    fn unwrap(&self, op: &Operation<'_>, wrapped: &[u8], allowed_lens: &[usize]) -> Result<Blob> {
        let key = unwrap(&op.secret()?.value, op.spec, op.params, wrapped)?;
        Ok(strip_zero_padding(op.spec, key, allowed_lens))
    }

    fn generate_secret(&self, keygen: &KeyGeneration<'_>, value_len: usize) -> Result<Blob> {
        check_no_params(keygen.params)?;

        if keygen.spec.algorithm == Algorithm::AesXtsKeyGen {
            keygen.check_len(value_len, matches!(value_len, 32 | 64))?;
            let mut key = random::blob(value_len);
            while !is_xts_key(&key) {
                key = random::blob(value_len);
            }
            return Ok(key);
        }

        keygen.check_len(value_len, matches!(value_len, 16 | 24 | 32))?;
        Ok(random::blob(value_len))
    }

    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        let key = &op.secret()?.value;
        let action = if kind == StreamKind::Encrypt { Action::Encrypt } else { Action::Decrypt };

        Ok(match op.spec.algorithm {
            Algorithm::AesCts | Algorithm::AesXts => {
                Box::new(CtsXtsStream::start(action, key, op.spec, op.params)?)
            }
            Algorithm::AesCfb64 => Box::new(Cfb64::start(action, key, op.params)?),
            Algorithm::AesCcm => {
                // CCM needs all data at once, so the key and the parameters are only validated here.
                check_key_len(action, key)?;
                CcmParams::new(op.params)?;
                buffered(kind, op, limits::MAX_DATA + MAX_TAG_LEN)
            }
            _ => Box::new(AesStream::start(action, key, op.spec, op.params)?),
        })
    }
}

/// Returns whether `key` is a valid XTS key: two different AES-128 or AES-256 keys (FIPS 140-3 IG C.I).
pub(crate) fn is_xts_key(key: &[u8]) -> bool {
    let (first, second) = key.split_at(key.len() / 2);
    matches!(key.len(), 32 | 64) && !bool::from(first.ct_eq(second))
}

/// Encrypts all data in a single part. With GCM, the tag follows the ciphertext.
///
/// # Errors
///
/// - `KEY_SIZE_RANGE` unless the key has 16, 24 or 32 bytes
/// - `MECHANISM_INVALID` if the mechanism doesn't encrypt with AES, or `MECHANISM_PARAM_INVALID`
/// - `DATA_LEN_RANGE` if the mode doesn't accept the data's length. ECB and CBC need whole blocks, CTR
///   accepts as much as its counter allows, KW needs at least 16 bytes in steps of 8, and KWP needs at least
///   1 byte.
pub fn encrypt(key: &[u8], spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    run(Action::Encrypt, key, spec, params, data)
}

/// Decrypts all data in a single part.
///
/// # Errors
///
/// The errors of [`encrypt`], but with `ENCRYPTED_DATA_LEN_RANGE` for an invalid length. A wrong tag, invalid
/// padding and a failed integrity check all return the same `ENCRYPTED_DATA_INVALID`.
pub fn decrypt(key: &[u8], spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    run(Action::Decrypt, key, spec, params, data)
}

/// Wraps the key material `plain` under `key`, with KW, KWP, CBC, CBC-PAD, CCM or GCM. KW and CBC pad the
/// last block with zeros.
///
/// # Errors
///
/// The errors of [`encrypt`], but with `WRAPPING_KEY_SIZE_RANGE` for the length of `key`, and
/// `KEY_SIZE_RANGE` for the length of `plain`.
pub fn wrap(key: &[u8], spec: &MechanismSpec, params: &Params, plain: &[u8]) -> Result<Blob> {
    check_can_wrap(spec)?;
    run(Action::Wrap, key, spec, params, plain)
}

/// Unwraps key material. The result includes any zeros with which [`wrap`] has padded it.
///
/// # Errors
///
/// The errors of [`decrypt`], but with `UNWRAPPING_KEY_SIZE_RANGE` for the length of `key`,
/// `WRAPPED_KEY_LEN_RANGE` for the length of `wrapped`, and `WRAPPED_KEY_INVALID` for a failed check.
pub fn unwrap(key: &[u8], spec: &MechanismSpec, params: &Params, wrapped: &[u8]) -> Result<Blob> {
    check_can_wrap(spec)?;
    run(Action::Unwrap, key, spec, params, wrapped)
}

/// Dispatches a single-part operation to the implementation of its mode.
fn run(action: Action, key: &[u8], spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    if is_cloudhsm_wrap(spec.kind) {
        key_wrap::check_default_icv(params)?;
    }

    match spec.algorithm {
        // The standard KW mechanism pads a key with zeros to whole semiblocks. CloudHSM's variant doesn't.
        Algorithm::AesKw if action == Action::Wrap && !is_cloudhsm_wrap(spec.kind) => {
            key_wrap::kw_zero_padded(key, params, data)
        }
        Algorithm::AesKw => key_wrap::kw(action, key, params, data),
        Algorithm::AesCbc | Algorithm::DesCbc if action == Action::Wrap => {
            let padded = padding::with_zeros(data, zero_padding_block_len(spec).unwrap_or(1));
            AesStream::start(action, key, spec, params)?.run(&padded)
        }
        Algorithm::AesKwPkcs7 => key_wrap::kw_pkcs7(action, key, params, data),
        Algorithm::AesKwp => key_wrap::kwp(action, key, params, data),
        Algorithm::AesCcm => ccm::run(action, key, params, data),
        Algorithm::AesGcm => gcm::run(action, key, spec, params, data),
        Algorithm::AesCts | Algorithm::AesXts => CtsXtsStream::start(action, key, spec, params)?.run(data),
        Algorithm::AesCfb64 => Ok(Cfb64::start(action, key, params)?.apply(data)),
        _ => AesStream::start(action, key, spec, params)?.run(data),
    }
}

/// Returns the block length to which a wrapped key is padded with zeros, or `None` if the mechanism needs no
/// zero padding (PKCS#11 3.2 sections 6.10 and 6.16).
const fn zero_padding_block_len(spec: &MechanismSpec) -> Option<usize> {
    match spec.algorithm {
        Algorithm::AesCbc => Some(BLOCK_LEN),
        Algorithm::AesKw | Algorithm::DesCbc => Some(BLOCK_LEN / 2),
        _ => None,
    }
}

/// Removes the zero padding from an unwrapped key.
///
/// Zero padding doesn't encode its own length, so the key's length is inferred from `allowed_lens`. The
/// function picks the first allowed length that cuts off only zeros, and less than a whole block. The key is
/// returned unchanged if it already has an allowed length, or if no length fits.
pub(crate) fn strip_zero_padding(spec: &MechanismSpec, mut key: Blob, allowed_lens: &[usize]) -> Blob {
    let Some(block_len) = zero_padding_block_len(spec) else { return key };
    if allowed_lens.contains(&key.len()) {
        return key;
    }

    for &len in allowed_lens {
        if let Some(padding) = key.get(len..)
            && padding.len() < block_len
            && padding.iter().all(|byte| *byte == 0)
        {
            key.truncate(len);
            break;
        }
    }
    key
}

/// Returns whether a mechanism is one of CloudHSM's vendor-defined variants of AES key wrap.
const fn is_cloudhsm_wrap(kind: MechanismType) -> bool {
    matches!(
        kind,
        MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD
            | MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD
            | MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD
    )
}

/// The PKCS#11 operation that a cipher performs. It determines the cipher's direction and the return codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Encrypt,
    Decrypt,
    Wrap,
    Unwrap,
}

impl Action {
    const fn encrypts(self) -> bool {
        matches!(self, Self::Encrypt | Self::Wrap)
    }

    const fn direction(self) -> Direction {
        if self.encrypts() { Direction::Encrypt } else { Direction::Decrypt }
    }

    /// Returns the error for input whose length the mode doesn't accept.
    fn length_error(self, message: impl Into<String>) -> Error {
        let code = match self {
            Self::Encrypt => ReturnCode::DATA_LEN_RANGE,
            Self::Decrypt => ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
            Self::Wrap => ReturnCode::KEY_SIZE_RANGE,
            Self::Unwrap => ReturnCode::WRAPPED_KEY_LEN_RANGE,
        };
        Error::new(code, message)
    }

    /// Returns the error for a wrong tag, invalid padding or a failed integrity check. All three cases share
    /// one error, because distinguishable errors would enable padding-oracle attacks.
    fn integrity_error(self) -> Error {
        match self {
            Self::Wrap | Self::Unwrap => Error::new(
                ReturnCode::WRAPPED_KEY_INVALID,
                "the wrapped key was changed, or was wrapped with another key or other parameters",
            ),
            Self::Encrypt | Self::Decrypt => Error::new(
                ReturnCode::ENCRYPTED_DATA_INVALID,
                "the data was changed, or encrypted with another key or other parameters",
            ),
        }
    }
}

fn check_key_len(action: Action, key: &[u8]) -> Result<()> {
    if matches!(key.len(), 16 | 24 | 32) {
        return Ok(());
    }

    let code = match action {
        Action::Encrypt | Action::Decrypt => ReturnCode::KEY_SIZE_RANGE,
        Action::Wrap => ReturnCode::WRAPPING_KEY_SIZE_RANGE,
        Action::Unwrap => ReturnCode::UNWRAPPING_KEY_SIZE_RANGE,
    };
    Err(Error::new(code, format!("an AES key has 16, 24 or 32 bytes, not {}", key.len())))
}

fn check_can_wrap(spec: &MechanismSpec) -> Result<()> {
    match spec.algorithm {
        Algorithm::AesKw
        | Algorithm::AesKwPkcs7
        | Algorithm::AesKwp
        | Algorithm::AesCbc
        | Algorithm::AesCbcPad
        | Algorithm::AesCcm
        | Algorithm::AesGcm
        | Algorithm::DesCbc
        | Algorithm::DesCbcPad => Ok(()),
        _ => Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't wrap keys", spec.name))),
    }
}

/// Converts a failure of AWS-LC that no input can cause.
fn library_error(_: AwsLcError) -> Error {
    Error::new(
        ReturnCode::FUNCTION_FAILED,
        "AWS-LC failed to encrypt or decrypt: check whether the system is out of memory",
    )
}
