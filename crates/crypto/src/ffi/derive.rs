//! The key derivation functions that AWS-LC provides: PBKDF2 and the PRFs of TLS.

use aws_lc_sys as c;
use strongroom_model::Hash;

use super::{AwsLcError, check, evp_md};

/// Fills `out` with PBKDF2, using the HMAC of `hash` as the PRF.
pub(crate) fn pbkdf2(
    hash: Hash,
    password: &[u8],
    salt: &[u8],
    iterations: u32,
    out: &mut [u8],
) -> Result<(), AwsLcError> {
    // SAFETY: Each pointer is passed with the length of its slice, and `evp_md` returns a static descriptor.
    check(unsafe {
        c::PKCS5_PBKDF2_HMAC(
            password.as_ptr().cast(),
            password.len(),
            salt.as_ptr(),
            salt.len(),
            iterations,
            evp_md(hash),
            out.len(),
            out.as_mut_ptr(),
        )
    })
}

/// Fills `out` with the PRF of TLS 1.2, or with the PRF of TLS 1.0 and 1.1 if `hash` is `None`. The PRF's
/// seed is `seed1` followed by `seed2`.
pub(crate) fn tls_prf(
    hash: Option<Hash>,
    secret: &[u8],
    label: &[u8],
    seed1: &[u8],
    seed2: &[u8],
    out: &mut [u8],
) -> Result<(), AwsLcError> {
    // SAFETY: `EVP_md5_sha1` has no preconditions, and returns a pointer to static data.
    let digest = hash.map_or_else(|| unsafe { c::EVP_md5_sha1() }, evp_md);

    // SAFETY: Each pointer is passed with the length of its slice, and `digest` is a static descriptor.
    check(unsafe {
        c::CRYPTO_tls1_prf(
            digest,
            out.as_mut_ptr(),
            out.len(),
            secret.as_ptr(),
            secret.len(),
            label.as_ptr().cast(),
            label.len(),
            seed1.as_ptr(),
            seed1.len(),
            seed2.as_ptr(),
            seed2.len(),
        )
    })
}
