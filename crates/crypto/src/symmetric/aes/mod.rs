//! AES encryption and key wrapping.
//!
//! Sources: PKCS#11 3.2 sections on AES, NIST SP 800-38A (ECB, CBC, CTR, OFB, CFB) and its addendum (CTS), SP 800-38C
//! (CCM), SP 800-38D (GCM), SP 800-38E (XTS), SP 800-38F (KW, KWP), RFC 3394, RFC 5649, RFC 5652 section 6.3 (padding).

mod ccm;
mod cts_xts;
mod feedback;
mod in_place;
mod key_wrap;
mod padding;
mod stream;

#[cfg(test)]
mod tests;

use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::{
    Algorithm, Blob, Error, MechanismSpec, MechanismType, Params, Result, ReturnCode, limits,
};
use subtle::ConstantTimeEq;

use crate::ffi::cipher::{BLOCK, Cipher};
use crate::operations::family::{AlgorithmFamily, Job, Order, no_params};
use crate::operations::stream::{self as streams, Running, StreamKind};
use crate::random;
use cts_xts::CtsXtsStream;
use feedback::Feedback;

pub use stream::AesStream;

/// AES in all its modes.
pub(crate) struct Aes;

impl AlgorithmFamily for Aes {
    fn encrypt(&self, job: &Job<'_>, data: &[u8]) -> Result<Blob> {
        encrypt(&job.secret()?.value, job.spec, job.params, data)
    }

    fn decrypt(&self, job: &Job<'_>, data: &[u8]) -> Result<Blob> {
        decrypt(&job.secret()?.value, job.spec, job.params, data)
    }

    fn encrypt_owned(&self, job: &Job<'_>, data: Blob) -> Result<Blob> {
        in_place::run_owned(Action::Encrypt, job, data)
    }

    fn decrypt_owned(&self, job: &Job<'_>, data: Blob) -> Result<Blob> {
        in_place::run_owned(Action::Decrypt, job, data)
    }

    fn wrap(&self, job: &Job<'_>, plain: &[u8]) -> Result<Blob> {
        wrap(&job.secret()?.value, job.spec, job.params, plain)
    }

    fn unwrap(&self, job: &Job<'_>, wrapped: &[u8], lengths: &[usize]) -> Result<Blob> {
        let key = unwrap(&job.secret()?.value, job.spec, job.params, wrapped)?;
        Ok(without_zeros(job.spec, key, lengths))
    }

    fn generate_secret(&self, order: &Order<'_>, value_len: usize) -> Result<Blob> {
        no_params(order.params)?;
        if order.spec.algorithm == Algorithm::AesXtsKeyGen {
            order.check_len(value_len, matches!(value_len, 32 | 64))?;
            let mut value = random::blob(value_len);
            while !is_xts_key(&value) {
                value = random::blob(value_len);
            }
            return Ok(value);
        }
        order.check_len(value_len, matches!(value_len, 16 | 24 | 32))?;
        Ok(random::blob(value_len))
    }

    fn open(&self, kind: StreamKind, job: &Job<'_>) -> Result<Box<dyn Running>> {
        let (value, spec, params) = (&job.secret()?.value, job.spec, job.params);
        let action = if kind == StreamKind::Encrypt { Action::Encrypt } else { Action::Decrypt };
        Ok(match spec.algorithm {
            Algorithm::AesCts | Algorithm::AesXts => {
                Box::new(CtsXtsStream::start(action, value, spec, params)?)
            }
            Algorithm::AesCfb64 => Box::new(Feedback::start(action, value, params)?),
            Algorithm::AesCcm => {
                check_key(action, value)?;
                ccm::check_params(params)?;
                streams::gathered(kind, job, limits::MAX_DATA + TAG)
            }
            _ => Box::new(AesStream::start(action, value, spec, params)?),
        })
    }
}

/// The longest tag in bytes.
const TAG: usize = 16;

/// Returns whether a value can be a key of XTS: two AES keys that differ (FIPS 140-3 IG C.I).
pub(crate) fn is_xts_key(value: &[u8]) -> bool {
    let (first, second) = value.split_at(value.len() / 2);
    matches!(value.len(), 32 | 64) && !bool::from(first.ct_eq(second))
}

/// Encrypts all data at once. `value` is the key. The tag of GCM follows the ciphertext.
///
/// # Errors
///
/// `KEY_SIZE_RANGE` unless the key has 16, 24 or 32 bytes; `MECHANISM_PARAM_INVALID`; `MECHANISM_INVALID` for a mechanism that
/// doesn't encrypt with AES; `DATA_LEN_RANGE` for data of a length that the mode doesn't accept (ECB and CBC: complete blocks;
/// CTR: as many as the counter allows; KW: at least 16 bytes in steps of 8; KWP: at least 1 byte).
pub fn encrypt(value: &[u8], spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    run(Action::Encrypt, value, spec, params, data)
}

/// Decrypts all data at once.
///
/// # Errors
///
/// As [`encrypt`], with `ENCRYPTED_DATA_LEN_RANGE` for lengths, and `ENCRYPTED_DATA_INVALID` for a wrong tag, padding or
/// integrity check. The error doesn't reveal which of them is wrong.
pub fn decrypt(value: &[u8], spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    run(Action::Decrypt, value, spec, params, data)
}

/// Wraps the bytes of a key: KW, KWP, CBC, CBC-PAD, CCM or GCM. KW and CBC append zeros, to fill a block.
///
/// # Errors
///
/// As [`encrypt`], with `WRAPPING_KEY_SIZE_RANGE` for the wrapping key and `KEY_SIZE_RANGE` for the
/// length of the wrapped one.
pub fn wrap(value: &[u8], spec: &MechanismSpec, params: &Params, key: &[u8]) -> Result<Blob> {
    run(Action::Wrap, value, wraps(spec)?, params, key)
}

/// Unwraps the bytes of a key, with the zeros after them.
///
/// # Errors
///
/// As [`decrypt`], with `UNWRAPPING_KEY_SIZE_RANGE` for the unwrapping key, `WRAPPED_KEY_LEN_RANGE` for
/// lengths and `WRAPPED_KEY_INVALID` where a check fails.
pub fn unwrap(value: &[u8], spec: &MechanismSpec, params: &Params, wrapped: &[u8]) -> Result<Blob> {
    run(Action::Unwrap, value, wraps(spec)?, params, wrapped)
}

fn run(action: Action, value: &[u8], spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    if is_vendors_wrap(spec.kind) {
        key_wrap::must_be_usual(params)?;
    }
    match spec.algorithm {
        Algorithm::AesKw if action == Action::Wrap && !is_vendors_wrap(spec.kind) => {
            key_wrap::kw_zeros(value, params, data)
        }
        Algorithm::AesKw => key_wrap::kw(action, value, params, data),
        Algorithm::AesCbc | Algorithm::DesCbc if action == Action::Wrap => {
            let padded = padding::with_zeros(data, filled_block(spec).unwrap_or(1));
            AesStream::start(action, value, spec, params)?.run(&padded)
        }
        Algorithm::AesKwPkcs7 => key_wrap::kw_pkcs7(action, value, params, data),
        Algorithm::AesKwp => key_wrap::kwp(action, value, params, data),
        Algorithm::AesCcm => ccm::ccm(action, value, params, data),
        Algorithm::AesCts | Algorithm::AesXts => CtsXtsStream::start(action, value, spec, params)?.run(data),
        Algorithm::AesCfb64 => Ok(Feedback::start(action, value, params)?.apply(data)),
        Algorithm::AesGcm => match with_made_iv(action, spec, params, data)? {
            Some((params, data)) if action.encrypts() => {
                let Params::Gcm { iv, .. } = &params else { return Err(bad_params("AES-GCM takes an IV")) };
                let mut out = iv.clone();
                out.extend(&AesStream::start(action, value, spec, &params)?.run(data)?);
                Ok(out)
            }
            Some((params, data)) => open_gcm(action, value, &params, data.into()),
            None if action.encrypts() => AesStream::start(action, value, spec, params)?.run(data),
            None => open_gcm(action, value, params, data.into()),
        },
        _ => AesStream::start(action, value, spec, params)?.run(data),
    }
}

/// Returns the block that zeros fill after a wrapped key, for mechanisms without padding of their own (PKCS#11 3.2 sections 6.10 and
/// 6.16).
const fn filled_block(spec: &MechanismSpec) -> Option<usize> {
    match spec.algorithm {
        Algorithm::AesCbc => Some(BLOCK),
        Algorithm::AesKw | Algorithm::DesCbc => Some(BLOCK / 2),
        _ => None,
    }
}

/// Removes zeros after an unwrapped key that should have one of these lengths.
pub(crate) fn without_zeros(spec: &MechanismSpec, mut key: Blob, lengths: &[usize]) -> Blob {
    let Some(block) = filled_block(spec).filter(|_| !lengths.contains(&key.len())) else { return key };
    let fits = |len: &&usize| {
        key.len().checked_sub(**len).is_some_and(|zeros| zeros < block)
            && key[**len..].iter().all(|byte| *byte == 0)
    };
    if let Some(len) = lengths.iter().find(fits) {
        key.truncate(*len);
    }
    key
}

const fn is_vendors_wrap(kind: MechanismType) -> bool {
    matches!(
        kind,
        MechanismType::CLOUDHSM_AES_KEY_WRAP_NO_PAD
            | MechanismType::CLOUDHSM_AES_KEY_WRAP_PKCS5_PAD
            | MechanismType::CLOUDHSM_AES_KEY_WRAP_ZERO_PAD
    )
}

/// Generates the IV of AES-GCM if the caller gives none, or reads it from the start of the ciphertext. `CKM_CLOUDHSM_AES_GCM` always
/// works this way. Returns the parameters with the IV, and the data without it.
fn with_made_iv<'a>(
    action: Action,
    spec: &MechanismSpec,
    params: &Params,
    data: &'a [u8],
) -> Result<Option<(Params, &'a [u8])>> {
    let Params::Gcm { iv, aad, tag_bits } = params else {
        return Err(bad_params("AES-GCM takes an IV, additional data and a tag's length"));
    };
    if !iv.is_empty() {
        if spec.kind == MechanismType::CLOUDHSM_AES_GCM {
            return Err(bad_params(format!("{} generates the IV itself: don't pass one", spec.name)));
        }
        return Ok(None);
    }
    let (iv, data) = if action.encrypts() {
        (random::blob(GENERATED_IV), data)
    } else {
        let parts = data.split_at_checked(GENERATED_IV);
        let (iv, rest) = parts.ok_or_else(|| action.bad_length("the data is shorter than an IV"))?;
        (Blob::from(iv), rest)
    };
    Ok(Some((Params::Gcm { iv, aad: aad.clone(), tag_bits: *tag_bits }, data)))
}

/// Decrypts with GCM.
fn open_gcm(action: Action, value: &[u8], params: &Params, data: Blob) -> Result<Blob> {
    check_key(action, value)?;
    let gcm = stream::Gcm::from_params(params)?;
    let cipher = gcm.cipher(action, value)?;
    finish_gcm(action, cipher, gcm.tag_len, data)
}

/// Decrypts `data`, which ends with the tag. The cipher has processed the additional data. Returns the plaintext only if the tag
/// is right.
fn finish_gcm(action: Action, mut cipher: Cipher, tag_len: usize, mut data: Blob) -> Result<Blob> {
    let Some(len) = data.len().checked_sub(tag_len) else {
        return Err(action.bad_length(format!("{} bytes are too few for a GCM tag of {tag_len}", data.len())));
    };
    let (ciphertext, tag) = data.split_at_mut(len);
    cipher.update_in_place(ciphertext).map_err(|_| action.bad_length("too much data for GCM"))?;
    cipher.check_tag(tag).map_err(|_| action.corrupt())?;
    data.truncate(len);
    Ok(data)
}

/// What the cipher does with the data. It determines the return codes.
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

    fn bad_length(self, message: impl Into<String>) -> Error {
        let code = match self {
            Self::Encrypt => ReturnCode::DATA_LEN_RANGE,
            Self::Decrypt => ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
            Self::Wrap => ReturnCode::KEY_SIZE_RANGE,
            Self::Unwrap => ReturnCode::WRAPPED_KEY_LEN_RANGE,
        };
        Error::new(code, message)
    }

    /// Returns the error for each failed check: tag, padding or integrity. It's always the same, because differences would enable
    /// padding oracles.
    fn corrupt(self) -> Error {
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

fn check_key(action: Action, value: &[u8]) -> Result<()> {
    if matches!(value.len(), 16 | 24 | 32) {
        return Ok(());
    }
    let code = match action {
        Action::Encrypt | Action::Decrypt => ReturnCode::KEY_SIZE_RANGE,
        Action::Wrap => ReturnCode::WRAPPING_KEY_SIZE_RANGE,
        Action::Unwrap => ReturnCode::UNWRAPPING_KEY_SIZE_RANGE,
    };
    Err(Error::new(code, format!("an AES key has 16, 24 or 32 bytes, not {}", value.len())))
}

/// Checks that a mechanism can wrap keys.
fn wraps(spec: &MechanismSpec) -> Result<&MechanismSpec> {
    match spec.algorithm {
        Algorithm::AesKw
        | Algorithm::AesKwPkcs7
        | Algorithm::AesKwp
        | Algorithm::AesCbc
        | Algorithm::AesCbcPad
        | Algorithm::AesCcm
        | Algorithm::AesGcm
        | Algorithm::DesCbc
        | Algorithm::DesCbcPad => Ok(spec),
        _ => Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't wrap keys", spec.name))),
    }
}

fn bad_params(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::MECHANISM_PARAM_INVALID, message)
}

/// Returns the error for failures of AWS-LC that no input can cause.
fn library_failed() -> Error {
    Error::new(
        ReturnCode::FUNCTION_FAILED,
        "AWS-LC failed to encrypt or decrypt: check whether the system is out of memory",
    )
}
