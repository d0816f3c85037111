//! Encryption: RSAES-PKCS1-v1_5, RSAES-OAEP and raw RSA.

use strongroom_model::algorithm_sizes::{MIN_RSA_BITS, PKCS1_OVERHEAD};
use strongroom_model::{Algorithm, Blob, Error, MechanismSpec, Params, Result, ReturnCode, leniency};

use super::{RsaPrivate, RsaPublic, pkcs1};
use crate::ffi::rsa::Oaep;

pub(crate) fn encrypt(key: &RsaPublic, spec: &MechanismSpec, params: &Params, data: &[u8]) -> Result<Blob> {
    let scheme = Scheme::new(spec, params)?;
    if key.bits() < leniency::min_rsa_bits() {
        return Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("a {}-bit key can only verify: encryption needs {MIN_RSA_BITS} bits", key.bits()),
        ));
    }
    let longest = match scheme {
        Scheme::Pkcs1 => key.len() - PKCS1_OVERHEAD,
        Scheme::Oaep(oaep) => longest_in_oaep(key, oaep)?,
        Scheme::Raw => key.len(),
    };
    if data.len() > longest {
        return Err(Error::new(
            ReturnCode::DATA_LEN_RANGE,
            format!("{} with this key encrypts up to {longest} bytes, not {}", spec.name, data.len()),
        ));
    }
    Ok(match scheme {
        Scheme::Pkcs1 => key.key.encrypt_pkcs1(data)?,
        Scheme::Oaep(oaep) => key.key.encrypt_oaep(data, oaep)?,
        Scheme::Raw => key.key.public(&key.pad_raw(data)?)?,
    })
}

/// Decrypts. With PKCS #1 v1.5, wrong padding isn't reported but gives a pseudo-random message, so that the answers reveal
/// nothing about other ciphertexts (implicit rejection). `lengths` has the lengths that the caller accepts; if it's empty, it
/// accepts all.
pub(crate) fn decrypt(
    key: &RsaPrivate,
    spec: &MechanismSpec,
    params: &Params,
    data: &[u8],
    lengths: &[usize],
) -> Result<Blob> {
    let scheme = Scheme::new(spec, params)?;
    let public = key.public();
    if data.len() != public.len() {
        return Err(Error::new(
            ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
            format!("the key's ciphertexts have {} bytes, not {}", public.len(), data.len()),
        ));
    }
    if *data >= *public.modulus() {
        return Err(Error::new(
            ReturnCode::ENCRYPTED_DATA_INVALID,
            "the ciphertext isn't less than the modulus",
        ));
    }
    match scheme {
        Scheme::Raw => key.private(data),
        Scheme::Oaep(oaep) => {
            longest_in_oaep(public, oaep)?;
            // All failures give the same error (RFC 8017 section 7.1.2, Manger's attack).
            public.key.decrypt_oaep(data, oaep).map_err(|_| {
                Error::new(
                    ReturnCode::ENCRYPTED_DATA_INVALID,
                    "the ciphertext isn't for this key, hash and label",
                )
            })
        }
        Scheme::Pkcs1 => {
            let longest = public.len() - PKCS1_OVERHEAD;
            let possible: Vec<u32> =
                lengths.iter().filter(|len| **len <= longest).map(|len| *len as u32).collect();
            if possible.is_empty() && !lengths.is_empty() {
                return Err(Error::new(
                    ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
                    format!("the ciphertext has room for {longest} bytes, less than are wanted"),
                ));
            }
            let mut block = key.private(data)?;
            let len = pkcs1::unpad_type_2(&mut block, data, &key.rejection, &possible);
            Ok(Blob::from(&block[block.len() - len..]))
        }
    }
}

/// Checks the parameters of an encryption before there's data.
pub(crate) fn check_encryption(spec: &MechanismSpec, params: &Params) -> Result<()> {
    Scheme::new(spec, params).map(|_| ())
}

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
            (Algorithm::RsaPkcs | Algorithm::RsaX509, None, _) | (Algorithm::RsaOaep, ..) => Err(Error::new(
                ReturnCode::MECHANISM_PARAM_INVALID,
                format!("{} doesn't take such parameters", spec.name),
            )),
            _ => Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("{} doesn't encrypt with RSA", spec.name),
            )),
        }
    }
}

/// Returns the longest message for OAEP (RFC 8017 section 7.1.1).
fn longest_in_oaep(key: &RsaPublic, oaep: Oaep<'_>) -> Result<usize> {
    key.len().checked_sub(2 * oaep.hash.len() + 2).ok_or_else(|| {
        Error::new(ReturnCode::KEY_SIZE_RANGE, format!("the key is too small for OAEP with {:?}", oaep.hash))
    })
}
