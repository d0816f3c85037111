//! AES key wrap (KW, RFC 3394) and key wrap with padding (KWP, RFC 5649), which NIST SP 800-38F also
//! specifies.
//!
//! Both modes work on semiblocks, which are half an AES block, or 8 bytes. Wrapping prepends an initial value
//! to the plaintext. Unwrapping verifies that value, so it's also called the integrity check value (ICV).
//!
//! This module builds both modes on AWS-LC's plain block cipher, because PKCS#11 lets the caller choose the
//! initial value, and AWS-LC's own KWP has no parameter for it.

use strongroom_model::algorithm_sizes::SEMIBLOCK;
use strongroom_model::{Blob, Params, Result};
use subtle::{Choice, ConstantTimeEq, ConstantTimeGreater};
use zeroize::Zeroizing;

use super::{Action, check_key_len, library_error, padding};
use crate::ffi::cipher::{BLOCK_LEN, BlockCipher};
use crate::operations::family::bad_params;

/// The default initial value of KW (RFC 3394 section 2.2.3.1).
const KW_ICV: [u8; 8] = [0xa6; 8];

/// The default first half of KWP's initial value (RFC 5649 section 3). The second half is the data's length.
const KWP_ICV: [u8; 4] = [0xa6, 0x59, 0x59, 0xa6];

/// The number of times that the wrapping function passes over all semiblocks.
const ROUNDS: usize = 6;

/// Wraps or unwraps with KW. The plaintext has at least two semiblocks, and the ciphertext has one more.
pub(super) fn kw(action: Action, key: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    let cipher = block_cipher(action, key)?;
    let icv = initial_value(params, KW_ICV)?;

    let min_len = if action.encrypts() { 2 * SEMIBLOCK } else { 3 * SEMIBLOCK };
    if data.len() < min_len || !data.len().is_multiple_of(SEMIBLOCK) {
        return Err(action.length_error(format!(
            "AES key wrap takes {min_len} bytes or more, in steps of 8, not {}",
            data.len()
        )));
    }

    if action.encrypts() {
        let mut out = Blob::zeroed(SEMIBLOCK + data.len());
        out[..SEMIBLOCK].copy_from_slice(&icv);
        out[SEMIBLOCK..].copy_from_slice(data);
        wrap_semiblocks(&cipher, &mut out);
        return Ok(out);
    }

    let mut semiblocks = Blob::from(data);
    let recovered_icv = unwrap_semiblocks(&cipher, &mut semiblocks);
    if !bool::from(recovered_icv.ct_eq(&icv)) {
        return Err(action.integrity_error());
    }
    Ok(Blob::from(&semiblocks[SEMIBLOCK..]))
}

/// Pads `plain` with zeros to whole semiblocks, and wraps the result with KW (PKCS#11 3.2 section 6.16).
/// `plain` must have at least 9 bytes, because KW needs two semiblocks.
pub(super) fn kw_zero_padded(key: &[u8], params: &Params, plain: &[u8]) -> Result<Blob> {
    if plain.len() <= SEMIBLOCK {
        let message = format!("AES key wrap takes keys of 9 bytes or more, not {}", plain.len());
        return Err(Action::Wrap.length_error(message));
    }
    kw(Action::Wrap, key, params, &padding::with_zeros(plain, SEMIBLOCK))
}

/// Wraps or unwraps with KW and PKCS#7 padding to whole semiblocks (PKCS#11 3.2, `CKM_AES_KEY_WRAP_PKCS7`).
/// The plaintext must have at least 8 bytes, so that the padding extends it to the two semiblocks that KW
/// needs.
pub(super) fn kw_pkcs7(action: Action, key: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    if action.encrypts() {
        if data.len() < SEMIBLOCK {
            return Err(
                action.length_error(format!("AES key wrap takes 8 bytes or more, not {}", data.len()))
            );
        }
        let (padding, padding_len) = padding::pad(data.len(), SEMIBLOCK);
        let mut padded = Blob::from(data);
        padded.extend(&padding[..padding_len]);
        return kw(action, key, params, &padded);
    }

    let mut padded = kw(action, key, params, data)?;
    let last_start = padded.len() - SEMIBLOCK;
    let last_len = padding::unpad(&padded[last_start..]).ok_or_else(|| action.integrity_error())?;
    padded.truncate(last_start + last_len);
    Ok(padded)
}

/// Checks that the caller passes either no initial value or the default one, as CloudHSM's vendor-defined
/// mechanisms require (AWS CloudHSM User Guide, "AES key wrapping in AWS CloudHSM":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-aes-key-wrapping.html>).
pub(super) fn check_default_icv(params: &Params) -> Result<()> {
    match params {
        Params::Iv(iv) if iv.as_slice() != KW_ICV => {
            Err(bad_params("the mechanism takes either no initial value or eight bytes of 0xA6"))
        }
        _ => Ok(()),
    }
}

/// Wraps or unwraps with KWP. The plaintext has at least 1 byte. The ciphertext is as long as the plaintext
/// padded to whole semiblocks, plus one semiblock.
pub(super) fn kwp(action: Action, key: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    let cipher = block_cipher(action, key)?;
    let icv = initial_value(params, KWP_ICV)?;

    if action.encrypts() {
        kwp_wrap(action, &cipher, icv, data)
    } else {
        kwp_unwrap(action, &cipher, icv, data)
    }
}

fn kwp_wrap(action: Action, cipher: &BlockCipher, icv: [u8; 4], plain: &[u8]) -> Result<Blob> {
    let Ok(len @ 1..) = u32::try_from(plain.len()) else {
        let message = format!("AES key wrap with padding takes 1 to 2^32-1 bytes, not {}", plain.len());
        return Err(action.length_error(message));
    };

    let mut out = Blob::zeroed(SEMIBLOCK + plain.len().next_multiple_of(SEMIBLOCK));
    out[..4].copy_from_slice(&icv);
    out[4..SEMIBLOCK].copy_from_slice(&len.to_be_bytes());
    out[SEMIBLOCK..SEMIBLOCK + plain.len()].copy_from_slice(plain);

    wrap_semiblocks(cipher, &mut out);
    Ok(out)
}

fn kwp_unwrap(action: Action, cipher: &BlockCipher, icv: [u8; 4], wrapped: &[u8]) -> Result<Blob> {
    if wrapped.len() < BLOCK_LEN || !wrapped.len().is_multiple_of(SEMIBLOCK) {
        return Err(action.length_error(format!(
            "AES key wrap with padding yields 16 bytes or more, in steps of 8, not {}",
            wrapped.len()
        )));
    }

    let mut semiblocks = Blob::from(wrapped);
    let header = unwrap_semiblocks(cipher, &mut semiblocks);

    let padded = &semiblocks[SEMIBLOCK..];
    let len = kwp_plaintext_len(&header, icv, padded).ok_or_else(|| action.integrity_error())?;
    Ok(Blob::from(&padded[..len]))
}

/// Validates an unwrapped KWP message, and returns the length of its plaintext (RFC 5649 section 3).
///
/// `header` must consist of `icv` and a length that fits `padded`, and the padding must be zeros. Neither the
/// result nor the timing reveals which of these checks has failed.
fn kwp_plaintext_len(header: &[u8; SEMIBLOCK], icv: [u8; 4], padded: &[u8]) -> Option<usize> {
    let mut len = [0; 4];
    len.copy_from_slice(&header[4..]);
    let len = u32::from_be_bytes(len);

    // The padding has at most 7 bytes, so the plaintext must end within the last semiblock of `padded`.
    let max_len = u32::try_from(padded.len()).ok()?;
    let min_len = max_len - SEMIBLOCK as u32 + 1;
    let mut is_valid: Choice = header[..4].ct_eq(&icv) & !len.ct_gt(&max_len) & !min_len.ct_gt(&len);

    // Each of the last 7 bytes must be either plaintext or zero.
    for (index, byte) in (min_len..max_len).zip(&padded[padded.len() - SEMIBLOCK + 1..]) {
        let is_plaintext = len.ct_gt(&index);
        is_valid &= is_plaintext | byte.ct_eq(&0);
    }
    bool::from(is_valid).then_some(len as usize)
}

fn block_cipher(action: Action, key: &[u8]) -> Result<BlockCipher> {
    check_key_len(action, key)?;
    BlockCipher::new(action.direction(), key).map_err(library_error)
}

/// Returns the caller's initial value, or `default` if there are no parameters.
fn initial_value<const N: usize>(params: &Params, default: [u8; N]) -> Result<[u8; N]> {
    match params {
        Params::None => Ok(default),
        Params::Iv(iv) => iv.as_slice().try_into().map_err(|_| {
            bad_params(format!("the initial value has {N} bytes or isn't given, not {}", iv.len()))
        }),
        _ => Err(bad_params("AES key wrap takes an initial value or nothing")),
    }
}

/// Applies the wrapping function W of NIST SP 800-38F in place. The first semiblock is the initial value.
fn wrap_semiblocks(cipher: &BlockCipher, semiblocks: &mut [u8]) {
    let mut block = Zeroizing::new([0; BLOCK_LEN]);

    // With only one semiblock of data, KWP skips the rounds, and encrypts the initial value and the data as
    // one AES block (RFC 5649 section 4.1). KW never has so little data.
    if semiblocks.len() == BLOCK_LEN {
        block.copy_from_slice(semiblocks);
        cipher.apply(&mut block);
        semiblocks.copy_from_slice(&*block);
        return;
    }

    // Throughout the rounds, the first half of `block` holds the integrity register (A in RFC 3394), and the
    // second half holds the current semiblock.
    let (first, rest) = semiblocks.split_at_mut(SEMIBLOCK);
    block[..SEMIBLOCK].copy_from_slice(first);
    let mut step: u64 = 0;
    for _ in 0..ROUNDS {
        for semiblock in rest.as_chunks_mut::<SEMIBLOCK>().0 {
            step += 1;
            block[SEMIBLOCK..].copy_from_slice(semiblock);
            cipher.apply(&mut block);
            xor_step(&mut block, step);
            semiblock.copy_from_slice(&block[SEMIBLOCK..]);
        }
    }

    first.copy_from_slice(&block[..SEMIBLOCK]);
}

/// Applies the inverse of [`wrap_semiblocks`], which leaves the plaintext after the first semiblock. Returns
/// the recovered initial value, which the caller must check.
fn unwrap_semiblocks(cipher: &BlockCipher, semiblocks: &mut [u8]) -> Zeroizing<[u8; SEMIBLOCK]> {
    let mut block = Zeroizing::new([0; BLOCK_LEN]);
    let (first, rest) = semiblocks.split_at_mut(SEMIBLOCK);
    block[..SEMIBLOCK].copy_from_slice(first);

    // As in wrapping, KWP handles a single semiblock of data as one AES block, without the rounds.
    if rest.len() == SEMIBLOCK {
        block[SEMIBLOCK..].copy_from_slice(rest);
        cipher.apply(&mut block);
        rest.copy_from_slice(&block[SEMIBLOCK..]);
    } else {
        let mut step = (rest.len() / SEMIBLOCK * ROUNDS) as u64;
        for _ in 0..ROUNDS {
            for semiblock in rest.as_chunks_mut::<SEMIBLOCK>().0.iter_mut().rev() {
                xor_step(&mut block, step);
                block[SEMIBLOCK..].copy_from_slice(semiblock);
                cipher.apply(&mut block);
                semiblock.copy_from_slice(&block[SEMIBLOCK..]);
                step -= 1;
            }
        }
    }

    let mut initial_value = Zeroizing::new([0; SEMIBLOCK]);
    initial_value.copy_from_slice(&block[..SEMIBLOCK]);
    initial_value
}

/// XORs the big-endian step counter into the first half of the block.
fn xor_step(block: &mut [u8; BLOCK_LEN], step: u64) {
    for (byte, step_byte) in block.iter_mut().zip(step.to_be_bytes()) {
        *byte ^= step_byte;
    }
}
