//! Checks that depend on the sizes of key, parameters and data. A node would refuse them only with the data, which is too late for an
//! `Init` function and for a query of a length.

use strongroom_model::algorithm_sizes::{MIN_RSA_BITS, MU, X931_STEP};
use strongroom_model::{
    Algorithm, Error, MechanismSpec, ObjectClass, ObjectInfo, Params, Result, ResultLength, ReturnCode,
    SignContext, leniency,
};

use super::checked_key::Purpose;

/// Checks that a mechanism with these parameters can use a key of this size.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID`, `CKR_KEY_SIZE_RANGE`.
pub(super) fn check_key(
    purpose: Purpose,
    spec: &MechanismSpec,
    params: &Params,
    key: &ObjectInfo,
) -> Result<()> {
    let too = |what: String| Err(Error::new(ReturnCode::KEY_SIZE_RANGE, what));
    match (spec.algorithm, params) {
        (Algorithm::RsaPss, Params::Pss { hash, salt, .. }) => {
            // RFC 8017, section 9.1.1: the block has one bit less than the modulus.
            let block = (key.size as usize).saturating_sub(1).div_ceil(8);
            match block.checked_sub(hash.len() + 2) {
                Some(room) if *salt as usize <= room => Ok(()),
                room => Err(Error::new(
                    ReturnCode::MECHANISM_PARAM_INVALID,
                    format!(
                        "a {}-bit key with {hash:?} has room for a salt of {} bytes, not {salt}",
                        key.size,
                        room.unwrap_or(0)
                    ),
                )),
            }
        }
        (Algorithm::RsaOaep, Params::Oaep { hash, .. }) if rsa_len(key) < 2 * hash.len() + 2 => {
            too(format!("a {}-bit key is too small for OAEP with {hash:?}", key.size))
        }
        (Algorithm::RsaX931, _) if !key.size.is_multiple_of(X931_STEP) => {
            too(format!("ANSI X9.31 takes moduli in steps of {X931_STEP} bits, not {}", key.size))
        }
        (Algorithm::RsaPkcs | Algorithm::RsaX509 | Algorithm::RsaOaep, _)
            if purpose == Purpose::Encrypt && key.size < leniency::min_rsa_bits() =>
        {
            too(format!("a {}-bit key can only verify: encryption needs {MIN_RSA_BITS}", key.size))
        }
        // Under `cloudhsm` some keys have no length.
        _ if key.class == ObjectClass::SecretKey
            && key.size > 0
            && !(spec.min_key..=spec.max_key).contains(&u64::from(key.size)) =>
        {
            too(format!("{} can't use keys of {} bytes", spec.name, key.size))
        }
        _ => Ok(()),
    }
}

/// Checks the length of data that a mechanism signs as it is.
///
/// # Errors
///
/// `CKR_DATA_LEN_RANGE`.
pub(super) fn check_signed(
    algorithm: Algorithm,
    params: &Params,
    key: &ObjectInfo,
    len: usize,
) -> Result<()> {
    let fits = match (algorithm.result_length(), algorithm, params) {
        (Some(ResultLength::RsaBlock { overhead }), ..) => len + overhead <= rsa_len(key),
        (_, Algorithm::RsaPss, Params::Pss { hash, .. }) => len == hash.len(),
        (
            _,
            Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest,
            Params::Context(SignContext { hash: Some(hash), .. }),
        ) => len == hash.len(),
        (_, Algorithm::MlDsaMu, _) => len == MU,
        _ => true,
    };
    if fits {
        return Ok(());
    }
    Err(Error::new(
        ReturnCode::DATA_LEN_RANGE,
        format!("the mechanism can't sign {len} bytes of data with this key and these parameters"),
    ))
}

/// Returns the length of an RSA key's modulus in bytes.
fn rsa_len(key: &ObjectInfo) -> usize {
    (key.size as usize).div_ceil(8)
}
