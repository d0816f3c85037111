//! Derives keys from passwords with PBKDF2 (RFC 8018) or with the KDF of PKCS #12 (RFC 7292 appendix B).

use strongroom_model::algorithm_sizes::DES_BLOCK;
use strongroom_model::{Blob, Hash, KeyType, PasswordBased, Result, limits};

use crate::digest::digest_into;
use crate::ffi::derive as ffi;
use crate::operations::family::{Derived, KeyGeneration, bad_params};

/// The ID byte of the PKCS #12 KDF, which separates the outputs for different uses (RFC 7292 appendix B.3).
#[derive(Clone, Copy, Debug)]
enum Purpose {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

pub(super) fn pbkdf2(params: &PasswordBased, len: usize) -> Result<Blob> {
    check_iterations(params, len)?;
    let mut key = Blob::zeroed(len);
    ffi::pbkdf2(params.hash, &params.password, &params.salt, params.iterations, &mut key)?;
    Ok(key)
}

/// Derives a DES key with its initialization vector, or a MAC key, with the KDF of PKCS #12 (PKCS#11 3.2
/// section 6.38).
pub(super) fn pkcs12(
    keygen: &KeyGeneration<'_>,
    params: &PasswordBased,
    len: Option<usize>,
) -> Result<Derived> {
    let (purpose, key_len) = match keygen.spec.key_type {
        Some(KeyType::Des3) => (Purpose::Key, 24),
        Some(KeyType::Des2) => (Purpose::Key, 16),
        _ => (Purpose::Mac, params.hash.len()),
    };
    // The mechanism determines the key's length, so the template may only omit or repeat that length.
    keygen.check_len(len.unwrap_or(key_len), len.is_none_or(|len| len == key_len))?;
    check_iterations(params, key_len)?;

    let iv = match purpose {
        Purpose::Key => pkcs12_kdf(params, Purpose::Iv, DES_BLOCK),
        _ => Blob::new(),
    };
    Ok(Derived { keys: vec![pkcs12_kdf(params, purpose, key_len)], output: iv })
}

/// Rejects an iteration count of 0, and a count that would make deriving `len` bytes take too long. Each
/// block of output takes the full number of iterations, so the limit applies to the total over all blocks.
fn check_iterations(params: &PasswordBased, len: usize) -> Result<()> {
    let blocks = len.div_ceil(params.hash.len()) as u64;
    let max_total = u64::from(limits::MAX_PBE_ITERATIONS);
    if params.iterations > 0 && u64::from(params.iterations) * blocks <= max_total {
        return Ok(());
    }

    Err(bad_params(format!(
        "{} iterations for each of {blocks} blocks: there must be at least one, and at most {max_total} over all blocks",
        params.iterations
    )))
}

/// Derives `len` bytes as RFC 7292 appendix B.2 specifies. The password is used unchanged, so the application
/// must itself convert it to a null-terminated BMPString if it needs that encoding.
fn pkcs12_kdf(params: &PasswordBased, purpose: Purpose, len: usize) -> Blob {
    let hash = params.hash;
    // This is the hash's internal block length, which the RFC calls v: 128 bytes for SHA-384 and SHA-512, and
    // 64 bytes for SHA-1 and SHA-256.
    let block_len = if hash.len() > Hash::Sha256.len() { 128 } else { 64 };
    let diversifier = vec![purpose as u8; block_len];
    let mut input = repeat_to_blocks(&params.salt, block_len);
    input.extend(&repeat_to_blocks(&params.password, block_len));

    let mut output = Blob::zeroed(len.next_multiple_of(hash.len()));
    for chunk in output.chunks_exact_mut(hash.len()) {
        digest_into(hash, &[&diversifier, &input], chunk);
        for _ in 1..params.iterations {
            let previous = Blob::from(&*chunk);
            digest_into(hash, &[&previous], chunk);
        }

        // Change the input for the next chunk: add this chunk plus 1 to each of its blocks (RFC 7292 appendix
        // B.2, step 6).
        let addend = repeat_to_blocks(chunk, block_len);
        for block in input.chunks_exact_mut(block_len) {
            add_plus_one(block, &addend);
        }
    }

    output.truncate(len);
    output
}

/// Repeats `bytes` until the result ends at a block boundary.
fn repeat_to_blocks(bytes: &[u8], block_len: usize) -> Blob {
    let len = bytes.len().next_multiple_of(block_len);
    Blob::from(bytes.iter().copied().cycle().take(len).collect::<Vec<_>>())
}

/// Adds `addend + 1` to `number`, and discards the final carry. Both numbers are big-endian.
fn add_plus_one(number: &mut [u8], addend: &[u8]) {
    let mut carry = 1;
    for (byte, addend_byte) in number.iter_mut().zip(addend).rev() {
        let sum = u16::from(*byte) + u16::from(*addend_byte) + carry;
        *byte = sum as u8;
        carry = sum >> 8;
    }
}
