//! Key derivation from secret keys, passwords and the shared secrets of key agreements. This file dispatches
//! to a submodule for each kind of KDF, and contains the helpers that the submodules share.

mod agreement;
mod hkdf;
mod ike;
mod kbkdf;
mod password;
mod prf;
mod simple;
mod tls;

use strongroom_model::{Algorithm, Blob, Error, Params, Result, ReturnCode, limits};

pub use agreement::x963;
pub(crate) use agreement::{from_shared_secret, truncate_shared_secret};

use crate::operations::family::{
    AlgorithmFamily, DerivationRequest, Derived, KeyGeneration, Operation, check_no_params, wrong_params,
};
use crate::operations::one_shot::Input;
use crate::operations::stream::{self, Multipart, StreamKind};
use crate::symmetric::secret::SecretKey;
use crate::{Key, mac, random};

/// The algorithm family that derives secret keys from secret keys or passwords. It also implements the MACs
/// of SSL and TLS, because they're built on the same primitives as those protocols' derivations.
pub(crate) struct Kdf;

impl AlgorithmFamily for Kdf {
    fn derive_all(&self, op: &Operation<'_>, request: &DerivationRequest<'_>) -> Result<Derived> {
        let base = base_key(op)?;
        let value = &base.value;

        let key = match (op.spec.algorithm, op.params) {
            (
                Algorithm::KbkdfCounter | Algorithm::KbkdfFeedback | Algorithm::KbkdfDoublePipeline,
                Params::Kbkdf(params),
            ) => {
                return kbkdf::derive(op.spec.algorithm, base, params, request);
            }
            (Algorithm::HkdfDerive, Params::Hkdf(params)) => {
                hkdf::derive(value, params, request, limits::MAX_SECRET)?
            }
            (Algorithm::HkdfData, Params::Hkdf(params)) => {
                // This mechanism creates a data object, whose value may be longer than a secret key.
                hkdf::derive(value, params, request, limits::MAX_ATTRIBUTE)?
            }
            (Algorithm::ConcatenateKey, Params::Key(_)) => simple::base_and_key(value, request)?,
            (Algorithm::ConcatenateData, Params::Data(data)) => simple::base_and_data(value, data, request)?,
            (Algorithm::ConcatenateToData, Params::Data(data)) => {
                simple::data_and_base(value, data, request)?
            }
            (Algorithm::XorData, Params::Data(data)) => simple::xor(value, data, request)?,
            (Algorithm::ExtractBits, Params::Position(bit)) => simple::extract(value, *bit, request)?,
            (Algorithm::EncryptData, _) => simple::encrypt(op, request.len)?,
            (Algorithm::HashDerive, Params::None) => simple::hash(op.spec, value, request.len)?,
            (Algorithm::Shake128Derive | Algorithm::Shake256Derive, Params::None) => {
                simple::shake(op.spec, value, request.len)?
            }
            (_, Params::Tls(params)) => return tls::derive(op.spec, value, params, request),
            (_, Params::Ike(params)) => ike::derive(op.spec, base, params, request)?,
            _ => return Err(wrong_params(op.spec.name)),
        };
        Ok(Derived::from_key(key))
    }

    fn generate_all(&self, keygen: &KeyGeneration<'_>, len: Option<usize>) -> Result<Derived> {
        match (keygen.spec.algorithm, keygen.params) {
            (Algorithm::HkdfKeyGen, params) => {
                check_no_params(params)?;
                let len = required_secret_len(keygen, len)?;
                Ok(Derived::from_key(random::blob(len)))
            }
            (Algorithm::Pbkdf2, Params::PasswordBased(params)) => {
                let len = required_secret_len(keygen, len)?;
                Ok(Derived::from_key(password::pbkdf2(params, len)?))
            }
            (Algorithm::Pkcs12Pbe, Params::PasswordBased(params)) => password::pkcs12(keygen, params, len),
            (Algorithm::TlsPreMasterGen, Params::Tls(params)) => tls::pre_master(keygen, params, len),
            _ => Err(wrong_params(keygen.spec.name)),
        }
    }

    fn sign(&self, op: &Operation<'_>, input: Input<'_>) -> Result<Blob> {
        let key = op.secret()?;
        tls::mac(op.spec, &key.value, op.params, input.mac_message()?)
    }

    fn verify(&self, op: &Operation<'_>, input: Input<'_>, signature: &[u8]) -> Result<()> {
        mac::compare(&self.sign(op, input)?, signature)
    }

    fn check_stream(&self, _kind: StreamKind, op: &Operation<'_>) -> Result<()> {
        // Both results are discarded, because the calls serve only to validate the key and the parameters.
        op.secret()?;
        tls::mac_params(op.spec, op.params).map(|_| ())
    }

    /// Starts a MAC that buffers all data. The default implementation would hash the parts and keep only the
    /// digest, from which the MACs of SSL and TLS can't be computed.
    fn open_stream(&self, kind: StreamKind, op: &Operation<'_>) -> Result<Box<dyn Multipart>> {
        self.check_stream(kind, op)?;
        Ok(stream::buffered(kind, op, self.max_buffered_len(op.spec)))
    }
}

/// Returns the key from which an operation derives, if the mechanism accepts the key's type.
fn base_key<'a>(op: &Operation<'a>) -> Result<&'a SecretKey> {
    match op.key {
        Key::Secret(key) if op.spec.takes(key.key_type) => Ok(key),
        _ => Err(op.wrong_key()),
    }
}

/// Returns the value of a key that the mechanism's parameters refer to by handle. `index` is the key's
/// position in `request.other_keys`, which doesn't include the base key.
fn other_key<'a>(request: &DerivationRequest<'a>, index: usize) -> Result<&'a [u8]> {
    match request.other_keys.get(index).map(|key| &**key) {
        Some(Key::Secret(key)) => Ok(&key.value),
        Some(key) => Err(Error::new(
            ReturnCode::KEY_TYPE_INCONSISTENT,
            format!("{key:?} has no value that a derivation can use"),
        )),
        None => {
            Err(Error::new(ReturnCode::KEY_HANDLE_INVALID, "a key that the parameters refer to is missing"))
        }
    }
}

/// Returns the template's length for a generated secret, and fails if that length is missing or out of range.
fn required_secret_len(keygen: &KeyGeneration<'_>, len: Option<usize>) -> Result<usize> {
    let len = len.ok_or_else(missing_len)?;
    keygen.check_len(len, (1..=limits::MAX_SECRET).contains(&len))?;
    Ok(len)
}

/// Builds a key of `len` bytes from blocks of `block_len` bytes. `fill` computes each block from its number,
/// which starts at 1.
fn counter_blocks(block_len: usize, len: usize, mut fill: impl FnMut(u32, &mut [u8])) -> Blob {
    let mut key = Blob::zeroed(len.next_multiple_of(block_len));
    for (counter, block) in (1u32..).zip(key.chunks_exact_mut(block_len)) {
        fill(counter, block);
    }

    key.truncate(len);
    key
}

/// Returns `len` if it's in the range 1 to `max_len`, and fails with `KEY_SIZE_RANGE` otherwise.
fn validated_len(len: usize, max_len: usize) -> Result<usize> {
    if !(1..=max_len).contains(&len) {
        let message = format!("this derivation yields 1 to {max_len} bytes, not {len}");
        return Err(Error::new(ReturnCode::KEY_SIZE_RANGE, message));
    }
    Ok(len)
}

/// Checks that the requested length, if there is one, equals the length of a fixed-size output.
fn check_fixed_len(requested_len: Option<usize>, output_len: usize) -> Result<()> {
    if let Some(len) = requested_len
        && len != output_len
    {
        let message = format!("this derivation yields {output_len} bytes, not {len}");
        return Err(Error::new(ReturnCode::KEY_SIZE_RANGE, message));
    }
    Ok(())
}

/// Keeps the first `len` bytes of a derived value, or all bytes if `len` is `None`. Fails if the value is too
/// short, or if the result would be empty or too long for a secret key.
fn truncate_to(mut value: Blob, len: Option<usize>) -> Result<Blob> {
    let len = validated_len(len.unwrap_or(value.len()), value.len().min(limits::MAX_SECRET))?;
    value.truncate(len);
    Ok(value)
}

fn missing_len() -> Error {
    Error::new(
        ReturnCode::TEMPLATE_INCOMPLETE,
        "the new key's length must be given, by its type or by CKA_VALUE_LEN",
    )
}

#[cfg(test)]
mod tests;
