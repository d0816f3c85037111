//! RSA encryption and decryption: RSAES-PKCS1-v1_5, RSAES-OAEP and raw RSA.

use strongroom_model::algorithm_sizes::{MIN_RSA_BITS, PKCS1_OVERHEAD};
use strongroom_model::{Algorithm, Blob, Error, MechanismSpec, Params, Result, ReturnCode, leniency};

use super::{RsaPrivate, RsaPublic, pkcs1};
use crate::ffi::rsa::Oaep;
use crate::operations::family::bad_params;

pub(crate) fn encrypt(key: &RsaPublic, spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    let scheme = Scheme::new(spec, params)?;
    // Parsing accepts smaller public keys, but only so that they can verify old signatures.
    if key.bits() < leniency::min_rsa_bits() {
        return Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("a {}-bit key can only verify: encryption needs {MIN_RSA_BITS} bits", key.bits()),
        ));
    }

    let max_len = match scheme {
        Scheme::Pkcs1 => key.modulus_len() - PKCS1_OVERHEAD,
        Scheme::Oaep(oaep) => max_oaep_len(key, oaep)?,
        Scheme::Raw => key.modulus_len(),
    };
    if data.len() > max_len {
        return Err(Error::new(
            ReturnCode::DATA_LEN_RANGE,
            format!("{} with this key encrypts up to {max_len} bytes, not {}", spec.name, data.len()),
        ));
    }

    Ok(match scheme {
        Scheme::Pkcs1 => key.key.encrypt_pkcs1(data)?,
        Scheme::Oaep(oaep) => key.key.encrypt_oaep(data, oaep)?,
        Scheme::Raw => key.key.public_operation(&key.pad_raw(data)?)?,
    })
}

/// Decrypts a ciphertext. `allowed_lens` lists the plaintext lengths that the caller accepts, and is empty if
/// any length is acceptable. Only PKCS #1 v1.5 uses that list.
pub(crate) fn decrypt(
    key: &RsaPrivate,
    spec: &MechanismSpec,
    params: &Params,
    data: &[u8],
    allowed_lens: &[usize],
) -> Result<Blob> {
    let scheme = Scheme::new(spec, params)?;
    let public = key.public();

    if data.len() != public.modulus_len() {
        return Err(Error::new(
            ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
            format!("the key's ciphertexts have {} bytes, not {}", public.modulus_len(), data.len()),
        ));
    }
    // Both numbers are big-endian and have the same length, so comparing the bytes compares the numbers.
    if *data >= *public.modulus() {
        return Err(Error::new(
            ReturnCode::ENCRYPTED_DATA_INVALID,
            "the ciphertext isn't less than the modulus",
        ));
    }

    match scheme {
        Scheme::Pkcs1 => decrypt_pkcs1(key, data, allowed_lens),
        Scheme::Oaep(oaep) => decrypt_oaep(key, data, oaep),
        Scheme::Raw => key.private_operation(data),
    }
}

/// Decrypts with PKCS #1 v1.5 and implicit rejection. Invalid padding yields a pseudorandom message instead
/// of an error, so the results can't serve as a padding oracle against other ciphertexts.
fn decrypt_pkcs1(key: &RsaPrivate, ciphertext: &[u8], allowed_lens: &[usize]) -> Result<Blob> {
    // Keep only the allowed plaintext lengths that fit into an RSA block. If none fits, return an error. That
    // error reveals nothing about the padding, because it doesn't depend on the ciphertext.
    let max_len = key.public().modulus_len() - PKCS1_OVERHEAD;
    let fitting_lens: Vec<u32> =
        allowed_lens.iter().filter(|len| **len <= max_len).map(|len| *len as u32).collect();
    if fitting_lens.is_empty() && !allowed_lens.is_empty() {
        return Err(Error::new(
            ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
            format!("the ciphertext has room for only {max_len} bytes, fewer than were requested"),
        ));
    }

    let mut block = key.private_operation(ciphertext)?;
    let len = pkcs1::unpad_type_2(&mut block, ciphertext, &key.rejection_key, &fitting_lens);
    Ok(Blob::from(&block[block.len() - len..]))
}

fn decrypt_oaep(key: &RsaPrivate, ciphertext: &[u8], oaep: Oaep<'_>) -> Result<Blob> {
    // The length is discarded. The call serves only to reject a key that is too small for the hash.
    max_oaep_len(key.public(), oaep)?;

    // Every decryption failure returns the same error, because distinguishable errors enable Manger's attack
    // (RFC 8017 section 7.1.2). The AWS-LC key inside `key.public()` also holds the private components.
    key.public().key.decrypt_oaep(ciphertext, oaep).map_err(|_| {
        Error::new(ReturnCode::ENCRYPTED_DATA_INVALID, "the ciphertext isn't for this key, hash and label")
    })
}

/// Validates the parameters of a multi-part encryption or decryption, before any data arrives.
pub(crate) fn check_encryption(spec: &MechanismSpec, params: &Params) -> Result<()> {
    Scheme::new(spec, params).map(|_| ())
}

/// The padding scheme that a mechanism and its parameters select.
#[derive(Clone, Copy)]
enum Scheme<'a> {
    Pkcs1,
    Oaep(Oaep<'a>),
    Raw,
}

impl<'a> Scheme<'a> {
    fn new(spec: &MechanismSpec, params: &'a Params) -> Result<Self> {
        match (spec.algorithm, spec.hash, params) {
            (Algorithm::RsaPkcs, None, Params::None) => Ok(Self::Pkcs1),
            (Algorithm::RsaX509, None, Params::None) => Ok(Self::Raw),
            (Algorithm::RsaOaep, _, Params::Oaep { hash, mgf, label }) => {
                Ok(Self::Oaep(Oaep { hash: *hash, mgf: *mgf, label }))
            }
            (Algorithm::RsaPkcs | Algorithm::RsaX509, None, _) | (Algorithm::RsaOaep, ..) => {
                Err(bad_params(format!("{} doesn't take such parameters", spec.name)))
            }
            _ => Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("{} doesn't encrypt with RSA", spec.name),
            )),
        }
    }
}

/// Returns the maximum length of an OAEP message in bytes (RFC 8017 section 7.1.1). Fails if the key is too
/// small for the hash.
fn max_oaep_len(key: &RsaPublic, oaep: Oaep<'_>) -> Result<usize> {
    key.modulus_len().checked_sub(2 * oaep.hash.len() + 2).ok_or_else(|| {
        Error::new(ReturnCode::KEY_SIZE_RANGE, format!("the key is too small for OAEP with {:?}", oaep.hash))
    })
}
