//! Checks that the sizes of a key, its mechanism's parameters and the data fit together.
//!
//! A node makes the same checks, but only once it receives the data. That is too late for an `Init` function
//! or a length query, which must report these errors without a request.

use strongroom_model::algorithm_sizes::{MIN_RSA_BITS, MU, X931_STEP};
use strongroom_model::{
    Algorithm, Error, Hash, MechanismSpec, ObjectClass, ObjectInfo, Params, Result, ResultLength, ReturnCode,
    SignContext, leniency,
};

use super::checked_key::Purpose;
use super::lengths::key_len;

/// Checks that a mechanism with these parameters can use a key of this size.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID` for a PSS salt that is too long for the key, and otherwise
/// `CKR_KEY_SIZE_RANGE`.
pub(super) fn check_key(
    purpose: Purpose,
    spec: &MechanismSpec,
    params: &Params,
    key: &ObjectInfo,
) -> Result<()> {
    let message = match (spec.algorithm, params) {
        (Algorithm::RsaPss, Params::Pss { hash, salt, .. }) => return check_pss_salt(key, *hash, *salt),
        (Algorithm::RsaOaep, Params::Oaep { hash, .. }) if key_len(key) < 2 * hash.len() + 2 => {
            format!("a {}-bit key is too small for OAEP with {hash:?}", key.size)
        }
        (Algorithm::RsaX931, _) if !key.size.is_multiple_of(X931_STEP) => {
            format!("ANSI X9.31 takes moduli in steps of {X931_STEP} bits, not {}", key.size)
        }
        (Algorithm::RsaPkcs | Algorithm::RsaX509 | Algorithm::RsaOaep, _)
            if purpose == Purpose::Encrypt && key.size < leniency::min_rsa_bits() =>
        {
            format!("a {}-bit key can only verify: encryption needs {MIN_RSA_BITS}", key.size)
        }
        _ if is_secret_key_out_of_range(spec, key) => {
            format!("{} can't use keys of {} bytes", spec.name, key.size)
        }
        _ => return Ok(()),
    };
    Err(Error::new(ReturnCode::KEY_SIZE_RANGE, message))
}

/// Checks the length of data that a mechanism signs without hashing it.
///
/// # Errors
///
/// `CKR_DATA_LEN_RANGE` if the data is too long for the key, or isn't as long as the expected digest.
pub(super) fn check_unhashed_data(
    algorithm: Algorithm,
    params: &Params,
    key: &ObjectInfo,
    len: usize,
) -> Result<()> {
    let fits = match algorithm.result_length() {
        Some(ResultLength::RsaBlock { overhead }) => len + overhead <= key_len(key),
        _ => required_data_len(algorithm, params).is_none_or(|required| len == required),
    };

    if !fits {
        let message =
            format!("the mechanism can't sign {len} bytes of data with this key and these parameters");
        return Err(Error::new(ReturnCode::DATA_LEN_RANGE, message));
    }
    Ok(())
}

/// Returns the exact length of the data for a mechanism that signs a digest, or that signs ML-DSA's message
/// representative, mu.
fn required_data_len(algorithm: Algorithm, params: &Params) -> Option<usize> {
    match (algorithm, params) {
        (Algorithm::RsaPss, Params::Pss { hash, .. }) => Some(hash.len()),
        (Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest, Params::Context(SignContext { hash, .. })) => {
            hash.map(Hash::len)
        }
        (Algorithm::MlDsaMu, _) => Some(MU),
        _ => None,
    }
}

fn check_pss_salt(key: &ObjectInfo, hash: Hash, salt_len: u32) -> Result<()> {
    // The encoded message has one bit less than the modulus (RFC 8017, section 9.1.1).
    let encoded_len = (key.size as usize).saturating_sub(1).div_ceil(8);
    let max_salt_len = encoded_len.checked_sub(hash.len() + 2);
    if max_salt_len.is_some_and(|max_len| salt_len as usize <= max_len) {
        return Ok(());
    }

    let message = format!(
        "a {}-bit key with {hash:?} has room for a salt of {} bytes, not {salt_len}",
        key.size,
        max_salt_len.unwrap_or(0)
    );
    Err(Error::new(ReturnCode::MECHANISM_PARAM_INVALID, message))
}

fn is_secret_key_out_of_range(spec: &MechanismSpec, key: &ObjectInfo) -> bool {
    // With the `cloudhsm` profile, some keys report no length. Their size is 0, so the check is left to the
    // node.
    key.class == ObjectClass::SecretKey
        && key.size > 0
        && !(spec.min_key..=spec.max_key).contains(&u64::from(key.size))
}
