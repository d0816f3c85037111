//! `CKM_RSA_AES_KEY_WRAP` (PKCS#11 3.2 section 6.1), which can wrap keys that are longer than the RSA
//! modulus.
//!
//! The mechanism generates an ephemeral AES key for each key that it wraps. The result has two parts: the AES
//! key encrypted with RSAES-OAEP, and then the target key wrapped with the AES key.

use strongroom_model::{Blob, MechanismSpec, MechanismType, Params, Result, ReturnCode};

use super::{RsaPrivate, RsaPublic, decrypt, encrypt};
use crate::operations::family::{ANY_LEN, bad_params};
use crate::random;
use crate::symmetric::hybrid_wrap;

pub(super) fn wrap(key: &RsaPublic, params: &Params, plain: &[u8]) -> Result<Blob> {
    let (aes_key_len, oaep_params) = parse_params(params)?;
    let aes_key = random::blob(aes_key_len);

    let mut wrapped = encrypt(key, oaep_spec()?, &oaep_params, &aes_key)?;
    wrapped.extend(&hybrid_wrap::wrap(&aes_key, plain)?);
    Ok(wrapped)
}

pub(super) fn unwrap(key: &RsaPrivate, params: &Params, wrapped: &[u8]) -> Result<Blob> {
    let (aes_key_len, oaep_params) = parse_params(params)?;
    let (encrypted_aes_key, aes_wrapped) = hybrid_wrap::split(wrapped, &[key.public().modulus_len()])?;

    // Failures of OAEP and of AES key wrap return the same error, so a caller can't tell which step failed.
    let aes_key = decrypt(key, oaep_spec()?, &oaep_params, encrypted_aes_key, ANY_LEN).map_err(|error| {
        if error.code == ReturnCode::ENCRYPTED_DATA_INVALID {
            hybrid_wrap::invalid_wrapped_key()
        } else {
            error
        }
    })?;
    if aes_key.len() != aes_key_len {
        return Err(hybrid_wrap::invalid_wrapped_key());
    }

    hybrid_wrap::unwrap(&aes_key, aes_wrapped)
}

/// Returns the length of the AES key in bytes, and the parameters for the OAEP step.
fn parse_params(params: &Params) -> Result<(usize, Params)> {
    match params {
        Params::RsaAesWrap { key_len: len @ (16 | 24 | 32), hash, mgf, label } => {
            Ok((usize::from(*len), Params::Oaep { hash: *hash, mgf: *mgf, label: label.clone() }))
        }
        _ => {
            Err(bad_params("CKM_RSA_AES_KEY_WRAP takes CK_RSA_AES_KEY_WRAP_PARAMS with 128, 192 or 256 bits"))
        }
    }
}

fn oaep_spec() -> Result<&'static MechanismSpec> {
    MechanismType::RSA_PKCS_OAEP.spec().ok_or_else(|| ReturnCode::MECHANISM_INVALID.into())
}
