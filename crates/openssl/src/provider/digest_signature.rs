//! RSA and ECDSA signatures, which sign a digest. See the manual page `provider-signature(7)`.

use std::ffi::{CStr, c_char, c_int};

use strongroom_model::{self as model, Blob, Hash, MECHANISMS, Mechanism, MechanismType};
use strongroom_reference_pem::{Algorithm, der};

use super::abi::{Dispatch, Params, optional_str};
use super::dispatch::table;
use super::keys::Key;
use super::operation::{self, Operation, uninitialized_error};
use super::software::{Digest, Purpose};
use crate::error::{Reason, Result};
use crate::libcrypto::{check_len, padding, slice_or_empty};

// Special values for the length of a PSS salt (`RSA_PSS_SALTLEN_*`). All other negative values select the
// maximum length.
const SALT_LEN_DIGEST: c_int = -1;
const SALT_LEN_AT_MOST_DIGEST: c_int = -4;

pub(super) const FUNCTIONS: &[Dispatch] = table![
    signature_newctx => operation::create_signature,
    signature_sign_init => sign_init,
    signature_sign => sign,
    signature_verify_init => verify_init,
    signature_verify => operation::verify,
    signature_verify_recover_init => recover_init,
    signature_verify_recover => operation::transform,
    signature_digest_sign_init => digest_sign_init,
    signature_digest_sign_update => update,
    signature_digest_sign_final => digest_sign_final,
    signature_digest_verify_init => digest_verify_init,
    signature_digest_verify_update => update,
    signature_digest_verify_final => digest_verify_final,
    signature_freectx => operation::free,
    signature_dupctx => operation::duplicate,
    signature_get_ctx_params => operation::get_params,
    signature_gettable_ctx_params => operation::gettable_params,
    signature_set_ctx_params => operation::set_params,
    signature_settable_ctx_params => operation::settable_params,
];

fn sign_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.init(key, Purpose::Sign, params, |_| Ok(()))
}

fn verify_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.init(key, Purpose::Verify, params, |_| Ok(()))
}

fn recover_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.init(key, Purpose::Recover, params, |_| Ok(()))
}

/// Starts a signature over data that the provider hashes first.
///
/// # Safety
///
/// `hash` must be null or a C string.
unsafe fn digest_sign_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: the caller guarantees that `hash` is null or a C string.
    let hash = unsafe { optional_str(hash) };
    operation.init(key, Purpose::Sign, params, |operation| start_digest(operation, hash))
}

/// Starts the verification of a signature over data that the provider hashes first.
///
/// # Safety
///
/// `hash` must be null or a C string.
unsafe fn digest_verify_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: the caller guarantees that `hash` is null or a C string.
    let hash = unsafe { optional_str(hash) };
    operation.init(key, Purpose::Verify, params, |operation| start_digest(operation, hash))
}

/// Starts hashing the data with `hash`, which defaults to SHA-256.
fn start_digest(operation: &mut Operation, hash: Option<&CStr>) -> Result<()> {
    let hash = hash.unwrap_or(c"SHA256");
    operation.software_mut()?.set_string_param(c"digest", hash)?;
    operation.digest = Some((hash.to_owned(), Digest::new(operation.provider, hash)?));
    Ok(())
}

/// Adds data to the digest that is being computed.
///
/// # Safety
///
/// `data` must be null or point to `len` bytes.
unsafe fn update(operation: &mut Operation, data: *const u8, len: usize) -> c_int {
    // SAFETY: the caller guarantees that `data` is null or points to `len` bytes.
    let data = unsafe { slice_or_empty(data, len) };

    operation.provider.errors.guard_status(|| {
        let (_, digest) = operation.digest.as_mut().ok_or_else(uninitialized_error)?;
        digest.update(data)
    })
}

/// Returns the digest of all data. Fails if the program has selected a different hash since the digest was
/// started.
fn finish_digest(operation: &mut Operation) -> Result<Vec<u8>> {
    let (initial, digest) = operation.digest.take().ok_or_else(uninitialized_error)?;
    let current = operation.software()?.name_param(c"digest")?.unwrap_or_default();

    // Different names can be aliases of the same hash, so they are resolved before they count as a mismatch.
    if current != initial && operation.provider.hash(&current)? != operation.provider.hash(&initial)? {
        let message = format!("the signature began with the hash {initial:?}, so it can't use {current:?}");
        return Err(Reason::Unsupported.because(message));
    }
    digest.finish()
}

/// Signs a digest that the program has computed. If `signature` is null, only reports the maximum length of a
/// signature.
///
/// # Safety
///
/// `digest` must point to `len` bytes, `signature` must be null or valid for writes of `capacity` bytes, and
/// `signature_len` must be valid for a write.
unsafe fn sign(
    operation: &mut Operation,
    signature: *mut u8,
    signature_len: *mut usize,
    capacity: usize,
    digest: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: the caller guarantees that `digest` has `len` bytes, and that `signature` and `signature_len`
    // are valid as `write_output` requires.
    unsafe {
        operation.write_output(signature, signature_len, capacity, |operation| {
            let digest = slice_or_empty(digest, len);
            check_ecdsa_digest(operation, digest)?;
            sign_digest(operation, digest)
        })
    }
}

/// Checks the length of an ECDSA digest, if the program has named a hash. The node can't check the length,
/// because `CKM_ECDSA` doesn't include the hash.
fn check_ecdsa_digest(operation: &Operation, digest: &[u8]) -> Result<()> {
    if operation.key()?.algorithm != Algorithm::Ec {
        return Ok(());
    }

    match usize::try_from(operation.software()?.integer_param(c"digest-size")?) {
        Ok(expected @ 1..) => check_len(digest, expected, "a digest of this hash"),
        _ => Ok(()),
    }
}

/// Finishes the digest, and signs it. If `signature` is null, only reports the maximum length of a signature.
///
/// # Safety
///
/// `signature` must be null or valid for writes of `capacity` bytes, and `signature_len` must be valid for a
/// write.
unsafe fn digest_sign_final(
    operation: &mut Operation,
    signature: *mut u8,
    signature_len: *mut usize,
    capacity: usize,
) -> c_int {
    // SAFETY: the caller guarantees that `signature` and `signature_len` are valid as `write_output`
    // requires.
    unsafe {
        operation.write_output(signature, signature_len, capacity, |operation| {
            let digest = finish_digest(operation)?;
            sign_digest(operation, &digest)
        })
    }
}

/// Finishes the digest, and verifies a signature over it in software.
///
/// # Safety
///
/// `signature` must be null or point to `len` bytes.
unsafe fn digest_verify_final(operation: &mut Operation, signature: *const u8, len: usize) -> c_int {
    // SAFETY: the caller guarantees that `signature` is null or points to `len` bytes.
    let signature = unsafe { slice_or_empty(signature, len) };

    operation.provider.errors.guard(0, || {
        let digest = finish_digest(operation)?;
        Ok(operation.software_mut()?.verify(signature, &digest).into())
    })
}

/// Signs a digest in the cluster, and returns the signature in OpenSSL's format.
fn sign_digest(operation: &Operation, digest: &[u8]) -> Result<Blob> {
    let private = operation.private()?;

    if operation.key()?.algorithm == Algorithm::Rsa {
        return private.sign_digest(&rsa_mechanism(operation, digest)?, digest);
    }

    // PKCS#11 returns `r` and `s` concatenated, but OpenSSL expects them in a DER SEQUENCE.
    let signature = private.sign(&Mechanism::plain(MechanismType::ECDSA), digest)?;
    let (r, s) = signature.split_at(signature.len() / 2);
    Ok(der::sequence(&[&der::unsigned(r), &der::unsigned(s)]).into())
}

/// Translates an operation's padding mode and hash to a PKCS#11 mechanism.
///
/// Also checks the input's length for MD5-SHA1 and for raw RSA. Their mechanisms name no hash, so the node
/// can't derive the expected length.
fn rsa_mechanism(operation: &Operation, input: &[u8]) -> Result<Mechanism> {
    let software = operation.software()?;

    let hash = match software.name_param(c"digest")? {
        // TLS before version 1.2 signs an MD5 and a SHA-1 digest together, without a `DigestInfo`. That takes
        // the mechanism without a hash.
        Some(name) if name.as_bytes().eq_ignore_ascii_case(b"MD5-SHA1") => {
            check_len(input, Hash::Md5.len() + Hash::Sha1.len(), "a digest of MD5-SHA1")?;
            None
        }
        Some(name) => Some(operation.provider.hash(&name)?),
        None => None,
    };

    match software.integer_param(c"pad-mode")? {
        padding::NONE if hash.is_none() => {
            check_len(input, operation.public()?.max_output_len(), "input without padding")?;
            Ok(Mechanism::plain(MechanismType::RSA_X_509))
        }
        padding::PKCS1 => pkcs1_mechanism(hash),
        padding::PSS if let Some(hash) = hash => {
            let mgf = software.hash_param(c"mgf1-digest")?.unwrap_or(hash);
            let salt = salt_len(software.integer_param(c"saltlen")?, hash, operation.public()?.bits());
            Ok(Mechanism {
                kind: MechanismType::RSA_PKCS_PSS,
                params: model::Params::Pss { hash, mgf, salt },
            })
        }
        mode => Err(padding::unsupported(mode)),
    }
}

fn pkcs1_mechanism(hash: Option<Hash>) -> Result<Mechanism> {
    let spec = MECHANISMS
        .iter()
        .find(|spec| spec.algorithm == model::Algorithm::RsaPkcs && spec.hash == hash)
        .ok_or_else(|| {
            Reason::Unsupported.because("a key in a cluster can't use this hash with PKCS#1: use SHA-256")
        })?;
    Ok(Mechanism::plain(spec.kind))
}

/// Resolves OpenSSL's parameter `saltlen` to the length of the PSS salt in bytes (RFC 8017, section 9.1.1).
fn salt_len(requested: c_int, hash: Hash, key_bits: usize) -> u32 {
    let encoded_len = key_bits.saturating_sub(1).div_ceil(8);
    let max_len = encoded_len.saturating_sub(hash.len() + 2);

    let len = match requested {
        SALT_LEN_DIGEST => hash.len(),
        SALT_LEN_AT_MOST_DIGEST => hash.len().min(max_len),
        _ => usize::try_from(requested).unwrap_or(max_len),
    };
    u32::try_from(len).unwrap_or(u32::MAX)
}
