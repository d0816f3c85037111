//! Signatures of a digest: RSA and ECDSA (the manual page `provider-signature(7)`).

use std::ffi::{CStr, c_char, c_int};

use strongroom_model::{self as model, Blob, Hash, MECHANISMS, Mechanism, MechanismType};
use strongroom_reference_pem::{Algorithm, der};

use super::abi::{Dispatch, Params, optional};
use super::dispatch::table;
use super::keys::Key;
use super::operation::{self, Operation, not_begun};
use super::software::{Digest, Purpose};
use crate::error::{Reason, Result};
use crate::libcrypto::{bytes, check_len, padding};

/// The lengths of a salt that depend on the key or the hash (`RSA_PSS_SALTLEN_*`). The other negative ones
/// mean the longest salt.
const SALT_AS_DIGEST: c_int = -1;
const SALT_AT_MOST_DIGEST: c_int = -4;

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
    operation.begin(key, Purpose::Sign, params, |_| Ok(()))
}

fn verify_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.begin(key, Purpose::Verify, params, |_| Ok(()))
}

fn recover_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.begin(key, Purpose::Recover, params, |_| Ok(()))
}

unsafe fn digest_sign_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: OpenSSL passes the digest's name as a C string, or a null pointer.
    operation
        .begin(key, Purpose::Sign, params, |operation| begin_digest(operation, unsafe { optional(hash) }))
}

unsafe fn digest_verify_init(
    operation: &mut Operation,
    hash: *const c_char,
    key: Option<&Key>,
    params: Params<'_>,
) -> c_int {
    // SAFETY: OpenSSL passes the digest's name as a C string, or a null pointer.
    operation
        .begin(key, Purpose::Verify, params, |operation| begin_digest(operation, unsafe { optional(hash) }))
}

fn begin_digest(operation: &mut Operation, hash: Option<&CStr>) -> Result<()> {
    let hash = hash.unwrap_or(c"SHA256");
    operation.software_mut()?.set_text(c"digest", hash)?;
    operation.digest = Some((hash.to_owned(), Digest::begin(operation.provider, hash)?));
    Ok(())
}

unsafe fn update(operation: &mut Operation, data: *const u8, len: usize) -> c_int {
    // SAFETY: OpenSSL passes the data with its length.
    let data = unsafe { bytes(data, len) };
    operation.provider.errors.status(|| operation.digest.as_mut().ok_or_else(not_begun)?.1.update(data))
}

fn finish_digest(operation: &mut Operation) -> Result<Vec<u8>> {
    let (hash, digest) = operation.digest.take().ok_or_else(not_begun)?;
    let named = operation.software()?.name(c"digest")?.unwrap_or_default();
    if named != hash && operation.provider.hash(&named)? != operation.provider.hash(&hash)? {
        return Err(Reason::Unsupported
            .because(format!("the signature began with the hash {hash:?}, so it can't use {named:?}")));
    }
    digest.finish()
}

unsafe fn sign(
    operation: &mut Operation,
    signature: *mut u8,
    signature_len: *mut usize,
    room: usize,
    digest: *const u8,
    len: usize,
) -> c_int {
    let compute = |operation: &mut Operation| {
        // SAFETY: OpenSSL passes the digest with its length.
        let digest = unsafe { bytes(digest, len) };
        check_ecdsa_digest(operation, digest)?;
        sign_digest(operation, digest)
    };
    // SAFETY: OpenSSL passes the buffer with its length.
    unsafe { operation.answer(signature, signature_len, room, compute) }
}

/// Checks that a digest fits the hash, if the program has named one. The node doesn't learn that hash.
fn check_ecdsa_digest(operation: &Operation, digest: &[u8]) -> Result<()> {
    if operation.key()?.algorithm != Algorithm::Ec {
        return Ok(());
    }
    match usize::try_from(operation.software()?.integer(c"digest-size")?) {
        Ok(expected @ 1..) => check_len(digest, expected, "a digest of this hash"),
        _ => Ok(()),
    }
}

unsafe fn digest_sign_final(
    operation: &mut Operation,
    signature: *mut u8,
    len: *mut usize,
    room: usize,
) -> c_int {
    let compute = |operation: &mut Operation| {
        finish_digest(operation).and_then(|digest| sign_digest(operation, &digest))
    };
    // SAFETY: OpenSSL passes the buffer with its length.
    unsafe { operation.answer(signature, len, room, compute) }
}

unsafe fn digest_verify_final(operation: &mut Operation, signature: *const u8, len: usize) -> c_int {
    operation.provider.errors.guard(0, || {
        let digest = finish_digest(operation)?;
        // SAFETY: OpenSSL passes the signature with its length.
        Ok(operation.software_mut()?.verifies(unsafe { bytes(signature, len) }, &digest).into())
    })
}

fn sign_digest(operation: &Operation, digest: &[u8]) -> Result<Blob> {
    let private = operation.private()?;
    if operation.key()?.algorithm == Algorithm::Rsa {
        let mechanism = rsa_mechanism(operation, digest)?;
        return private.sign(
            &mechanism,
            digest,
            mechanism.kind.spec().is_some_and(|spec| spec.hash.is_some()),
        );
    }
    let numbers = private.sign(&Mechanism::plain(MechanismType::ECDSA), digest, false)?;
    let (r, s) = numbers.split_at(numbers.len() / 2);
    Ok(der::sequence(&[&der::unsigned(r), &der::unsigned(s)]).into())
}

/// Chooses the mechanism. It also checks the input's length where the mechanism has no hash that fixes it.
fn rsa_mechanism(operation: &Operation, input: &[u8]) -> Result<Mechanism> {
    let (provider, software) = (operation.provider, operation.software()?);
    let mut hash = software.name(c"digest")?;
    // TLS before 1.2 signs its two digests without a DigestInfo.
    if hash.take_if(|name| name.as_bytes().eq_ignore_ascii_case(b"MD5-SHA1")).is_some() {
        check_len(input, Hash::Md5.len() + Hash::Sha1.len(), "a digest of MD5-SHA1")?;
    }
    let hash = hash.map(|name| provider.hash(&name)).transpose()?;
    match (software.integer(c"pad-mode")?, hash) {
        (padding::NONE, None) => {
            check_len(input, operation.public()?.max_result(), "input without padding")?;
            Ok(Mechanism::plain(MechanismType::RSA_X_509))
        }
        (padding::PKCS1, hash) => {
            let spec = MECHANISMS
                .iter()
                .find(|spec| spec.algorithm == model::Algorithm::RsaPkcs && spec.hash == hash);
            let missing = || {
                Reason::Unsupported.because("a key in a cluster can't use this hash with PKCS#1: use SHA-256")
            };
            Ok(Mechanism::plain(spec.ok_or_else(missing)?.kind))
        }
        (padding::PSS, Some(hash)) => {
            let mgf = software.name(c"mgf1-digest")?.map_or(Ok(hash), |name| provider.hash(&name))?;
            let salt = salt_len(software.integer(c"saltlen")?, hash, operation.public()?.bits());
            Ok(Mechanism {
                kind: MechanismType::RSA_PKCS_PSS,
                params: model::Params::Pss { hash, mgf, salt },
            })
        }
        (other, _) => Err(padding::unsupported(other)),
    }
}

/// Returns the bytes of the salt for OpenSSL's parameter (RFC 8017, section 9.1.1).
fn salt_len(wanted: c_int, hash: Hash, key_bits: usize) -> u32 {
    let longest = key_bits.saturating_sub(1).div_ceil(8).saturating_sub(hash.len() + 2);
    let len = match wanted {
        SALT_AS_DIGEST => hash.len(),
        SALT_AT_MOST_DIGEST => hash.len().min(longest),
        _ => usize::try_from(wanted).unwrap_or(longest),
    };
    u32::try_from(len).unwrap_or(u32::MAX)
}
