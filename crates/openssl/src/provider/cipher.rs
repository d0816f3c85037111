//! RSA decryption in the cluster, and encryption in software. See the manual page `provider-asym_cipher(7)`.

use std::ffi::c_int;

use rustix::rand::{GetRandomFlags, getrandom};
use strongroom_model::{self as model, Blob, Hash, Mechanism, MechanismType};
use subtle::{Choice, ConditionallySelectable, ConstantTimeEq};

use super::abi::{Dispatch, Params};
use super::dispatch::table;
use super::keys::Key;
use super::operation::{self, Operation};
use super::software::{Purpose, SoftwareOperation};
use crate::error::{Reason, Result};
use crate::libcrypto::{padding, slice_or_empty};

/// The length of a TLS premaster secret in bytes.
const SECRET_LEN: usize = 48;
/// The minimum offset of the zero byte that ends PKCS#1 v1.5 padding: two header bytes and eight random
/// bytes.
const MIN_SEPARATOR_OFFSET: usize = 10;

pub(super) const FUNCTIONS: &[Dispatch] = table![
    asym_cipher_newctx => operation::create,
    asym_cipher_encrypt_init => encrypt_init,
    asym_cipher_encrypt => operation::transform,
    asym_cipher_decrypt_init => decrypt_init,
    asym_cipher_decrypt => decrypt,
    asym_cipher_freectx => operation::free,
    asym_cipher_dupctx => operation::duplicate,
    asym_cipher_get_ctx_params => operation::get_params,
    asym_cipher_gettable_ctx_params => operation::gettable_params,
    asym_cipher_set_ctx_params => operation::set_params,
    asym_cipher_settable_ctx_params => operation::settable_params,
];

fn encrypt_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.init(key, Purpose::Encrypt, params, |_| Ok(()))
}

fn decrypt_init(operation: &mut Operation, key: Option<&Key>, params: Params<'_>) -> c_int {
    operation.init(key, Purpose::Decrypt, params, |_| Ok(()))
}

/// Decrypts `input` in the cluster. If `output` is null, only reports the maximum length of the plaintext.
///
/// # Safety
///
/// `input` must point to `len` bytes, `output` must be null or valid for writes of `capacity` bytes, and
/// `output_len` must be valid for a write.
unsafe fn decrypt(
    operation: &mut Operation,
    output: *mut u8,
    output_len: *mut usize,
    capacity: usize,
    input: *const u8,
    len: usize,
) -> c_int {
    // SAFETY: the caller guarantees that `input` has `len` bytes, and that `output` and `output_len` are
    // valid as `write_output` requires.
    unsafe {
        operation.write_output(output, output_len, capacity, |operation| {
            decrypt_in_cluster(operation, slice_or_empty(input, len))
        })
    }
}

fn decrypt_in_cluster(operation: &Operation, ciphertext: &[u8]) -> Result<Blob> {
    let private = operation.private()?;
    let software = operation.software()?;
    let raw_rsa = Mechanism::plain(MechanismType::RSA_X_509);

    match software.integer_param(c"pad-mode")? {
        padding::NONE => private.decrypt(&raw_rsa, ciphertext),
        padding::PKCS1 => private.decrypt(&Mechanism::plain(MechanismType::RSA_PKCS), ciphertext),
        padding::OAEP => private.decrypt(&oaep_mechanism(software)?, ciphertext),
        padding::PKCS1_WITH_TLS => {
            // The node decrypts without checking the padding. An error for invalid padding would give the TLS
            // client a padding oracle.
            let versions = accepted_tls_versions(software)?;
            let random = random_premaster_secret()?;
            let block = private.decrypt(&raw_rsa, ciphertext)?;
            Ok(premaster_secret(&block, &versions, random))
        }
        unknown => Err(padding::unsupported(unknown)),
    }
}

fn oaep_mechanism(software: &SoftwareOperation) -> Result<Mechanism> {
    let hash = software.hash_param(c"digest")?.unwrap_or(Hash::Sha1);
    let mgf = software.hash_param(c"mgf1-digest")?.unwrap_or(hash);
    let label = software.bytes_param(c"oaep-label")?.into();
    Ok(Mechanism { kind: MechanismType::RSA_PKCS_OAEP, params: model::Params::Oaep { hash, mgf, label } })
}

/// Returns the protocol versions with which a premaster secret may start.
fn accepted_tls_versions(software: &SoftwareOperation) -> Result<Vec<u16>> {
    let client = software.integer_param(c"tls-client-version")?;
    let negotiated = software.integer_param(c"tls-negotiated-version")?;

    // An unset parameter reads as 0, and is left out.
    let versions = [client, negotiated].into_iter().filter_map(|version| u16::try_from(version).ok());
    Ok(versions.filter(|version| *version != 0).collect())
}

fn random_premaster_secret() -> Result<Blob> {
    let mut random = Blob::zeroed(SECRET_LEN);
    let filled = rustix::io::retry_on_intr(|| getrandom(&mut *random, GetRandomFlags::empty()));
    if filled != Ok(SECRET_LEN) {
        return Err(Reason::Internal.because("the operating system provides no random bytes (getrandom)"));
    }
    Ok(random)
}

/// Returns the premaster secret in a decrypted block, or `random` if the block's padding or version is wrong.
///
/// The running time doesn't depend on whether the block is valid, so a TLS client learns nothing about the
/// plaintext (RFC 5246, section 7.4.7.1).
fn premaster_secret(block: &[u8], versions: &[u16], mut random: Blob) -> Blob {
    // The block's length is public, so this branch reveals nothing.
    if block.len() < MIN_SEPARATOR_OFFSET + 1 + SECRET_LEN {
        return random;
    }
    let separator = block.len() - SECRET_LEN - 1;
    let secret = &block[separator + 1..];

    // A valid block is `00 02`, nonzero padding bytes, `00`, and the secret, which starts with the version.
    let has_frame = block[..2].ct_eq(&[0, 2]) & block[separator].ct_eq(&0);
    let is_padded = block[2..separator].iter().fold(has_frame, |all, byte| all & !byte.ct_eq(&0));
    let has_version =
        versions.iter().fold(Choice::from(0), |any, version| any | secret[..2].ct_eq(&version.to_be_bytes()));

    for (result, byte) in random.iter_mut().zip(secret) {
        result.conditional_assign(byte, is_padded & has_version);
    }
    random
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_mistake_in_a_premaster_secret_gives_the_random_one() {
        let secret = [&[3, 3][..], &[7; 46]].concat();
        let block = [&[0, 2][..], &[9; 205], &[0], &secret].concat();
        let result = |block: &[u8], versions: &[u16]| {
            premaster_secret(block, versions, [1; SECRET_LEN].into()).to_vec()
        };
        assert_eq!(result(&block, &[0x0304, 0x0303]), secret);
        assert_eq!(result(&block, &[0x0302]), [1; SECRET_LEN]);
        assert_eq!(result(&block[..40], &[0x0303]), [1; SECRET_LEN]);
        for (at, wrong) in [(0, 1), (1, 1), (2, 0), (206, 0), (207, 9), (208, 2), (209, 1)] {
            let mut changed = block.clone();
            changed[at] = wrong;
            assert_eq!(result(&changed, &[0x0303]), [1; SECRET_LEN], "byte {at}");
        }
    }
}
