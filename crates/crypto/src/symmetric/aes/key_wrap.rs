//! Key wrap (KW, RFC 3394) and key wrap with padding (KWP, RFC 5649); both are in NIST SP 800-38F.
//!
//! They use AWS-LC's block cipher. AWS-LC's own KWP accepts no initial value from the caller, which PKCS#11 allows.

use strongroom_model::algorithm_sizes::SEMIBLOCK;
use strongroom_model::{Blob, Params, Result};
use subtle::{Choice, ConstantTimeEq, ConstantTimeGreater};
use zeroize::Zeroizing;

use super::{Action, bad_params, check_key, library_failed, padding};
use crate::ffi::cipher::{BLOCK, BlockCipher};

/// The initial value of KW unless the caller has one (RFC 3394 section 2.2.3.1).
const KW_ICV: [u8; 8] = [0xa6; 8];

/// The first half of KWP's initial value unless the caller has one (RFC 5649 section 3).
const KWP_ICV: [u8; 4] = [0xa6, 0x59, 0x59, 0xa6];

/// Wraps or unwraps with KW. The data has at least 16 bytes, in steps of 8. The wrapped data has 8 more.
pub(super) fn kw(action: Action, value: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    let cipher = cipher(action, value)?;
    let icv = initial_value(params, KW_ICV)?;
    let smallest = if action.encrypts() { 2 * SEMIBLOCK } else { 3 * SEMIBLOCK };
    if data.len() < smallest || !data.len().is_multiple_of(SEMIBLOCK) {
        return Err(action.bad_length(format!(
            "AES key wrap takes {smallest} bytes or more, in steps of 8, not {}",
            data.len()
        )));
    }
    if action.encrypts() {
        let mut out = Blob::zeroed(SEMIBLOCK + data.len());
        out[..SEMIBLOCK].copy_from_slice(&icv);
        out[SEMIBLOCK..].copy_from_slice(data);
        forward(&cipher, &mut out);
        Ok(out)
    } else {
        let mut halves = Blob::from(data);
        let found = backward(&cipher, &mut halves);
        if !bool::from(found.ct_eq(&icv)) {
            return Err(action.corrupt());
        }
        Ok(Blob::from(&halves[SEMIBLOCK..]))
    }
}

/// Wraps a key with KW after zeros up to complete half blocks (PKCS#11 3.2 section 6.16). The key has at least 9 bytes, because KW
/// needs two half blocks.
pub(super) fn kw_zeros(value: &[u8], params: &Params, key: &[u8]) -> Result<Blob> {
    if key.len() <= SEMIBLOCK {
        let message = format!("AES key wrap takes keys of 9 bytes or more, not {}", key.len());
        return Err(Action::Wrap.bad_length(message));
    }
    kw(Action::Wrap, value, params, &padding::with_zeros(key, SEMIBLOCK))
}

/// Wraps or unwraps with KW after PKCS#7 padding to half blocks (PKCS#11 3.2, `CKM_AES_KEY_WRAP_PKCS7`). The data has at least 8
/// bytes, because KW needs two half blocks.
pub(super) fn kw_pkcs7(action: Action, value: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    if action.encrypts() {
        if data.len() < SEMIBLOCK {
            return Err(action.bad_length(format!("AES key wrap takes 8 bytes or more, not {}", data.len())));
        }
        let (padding, count) = padding::pad(data.len(), SEMIBLOCK);
        let mut padded = Blob::from(data);
        padded.extend(&padding[..count]);
        return kw(action, value, params, &padded);
    }
    let mut padded = kw(action, value, params, data)?;
    let last = padded.len() - SEMIBLOCK;
    let len = padding::unpad(&padded[last..]).ok_or_else(|| action.corrupt())?;
    padded.truncate(last + len);
    Ok(padded)
}

/// Checks that the initial value is missing or the standard's, as CloudHSM's mechanisms require (AWS CloudHSM User Guide, "AES key
/// wrapping in AWS CloudHSM": <https://docs.aws.amazon.com/cloudhsm/latest/userguide/manage-aes-key-wrapping.html>).
pub(super) fn must_be_usual(params: &Params) -> Result<()> {
    match params {
        Params::Iv(iv) if iv.as_slice() != KW_ICV => {
            Err(bad_params("the mechanism takes no initial value, or eight times A6"))
        }
        _ => Ok(()),
    }
}

/// Wraps or unwraps with KWP. The data has at least 1 byte. The wrapped data is padded to a multiple of 8 and has 8 more.
pub(super) fn kwp(action: Action, value: &[u8], params: &Params, data: &[u8]) -> Result<Blob> {
    let cipher = cipher(action, value)?;
    let icv = initial_value(params, KWP_ICV)?;
    if action.encrypts() {
        let len = u32::try_from(data.len()).ok().filter(|len| *len > 0).ok_or_else(|| {
            action
                .bad_length(format!("AES key wrap with padding takes 1 to 2^32-1 bytes, not {}", data.len()))
        })?;
        let mut out = Blob::zeroed(SEMIBLOCK + data.len().next_multiple_of(SEMIBLOCK));
        out[..4].copy_from_slice(&icv);
        out[4..SEMIBLOCK].copy_from_slice(&len.to_be_bytes());
        out[SEMIBLOCK..SEMIBLOCK + data.len()].copy_from_slice(data);
        forward(&cipher, &mut out);
        return Ok(out);
    }
    if data.len() < BLOCK || !data.len().is_multiple_of(SEMIBLOCK) {
        return Err(action.bad_length(format!(
            "AES key wrap with padding yields 16 bytes or more, in steps of 8, not {}",
            data.len()
        )));
    }
    let mut halves = Blob::from(data);
    let found = backward(&cipher, &mut halves);
    let padded = &halves[SEMIBLOCK..];
    let len = kwp_len(&found, icv, padded).ok_or_else(|| action.corrupt())?;
    Ok(Blob::from(&padded[..len]))
}

/// Returns the data's length, if the initial value, the length and the padding are right. Neither the result nor the time reveals
/// which of them is wrong (RFC 5649 section 3).
fn kwp_len(found: &[u8; SEMIBLOCK], icv: [u8; 4], padded: &[u8]) -> Option<usize> {
    let mut len = [0; 4];
    len.copy_from_slice(&found[4..]);
    let len = u32::from_be_bytes(len);
    let most = u32::try_from(padded.len()).ok()?;
    // `padded` has at least 8 bytes. The last half block has 1 to 8 bytes of data.
    let least = most - SEMIBLOCK as u32 + 1;
    let mut good: Choice = found[..4].ct_eq(&icv) & !len.ct_gt(&most) & !least.ct_gt(&len);
    for (place, byte) in (least..most).zip(&padded[padded.len() - SEMIBLOCK + 1..]) {
        let is_data = len.ct_gt(&place);
        good &= is_data | byte.ct_eq(&0);
    }
    bool::from(good).then_some(len as usize)
}

fn cipher(action: Action, value: &[u8]) -> Result<BlockCipher> {
    check_key(action, value)?;
    BlockCipher::new(action.encrypts(), value).map_err(|_| library_failed())
}

fn initial_value<const N: usize>(params: &Params, default: [u8; N]) -> Result<[u8; N]> {
    match params {
        Params::None => Ok(default),
        Params::Iv(iv) => iv.as_slice().try_into().map_err(|_| {
            bad_params(format!("the initial value has {N} bytes or isn't given, not {}", iv.len()))
        }),
        _ => Err(bad_params("AES key wrap takes an initial value or nothing")),
    }
}

/// Applies the wrapping function W of SP 800-38F to half blocks, the first of which is the initial value. With two half blocks
/// that's the block cipher itself (RFC 5649 section 4.1).
fn forward(cipher: &BlockCipher, halves: &mut [u8]) {
    let mut block = Zeroizing::new([0; BLOCK]);
    if halves.len() == BLOCK {
        block.copy_from_slice(halves);
        cipher.apply(&mut block);
        halves.copy_from_slice(&*block);
        return;
    }
    let (first, rest) = halves.split_at_mut(SEMIBLOCK);
    block[..SEMIBLOCK].copy_from_slice(first);
    let mut step: u64 = 0;
    for _ in 0..6 {
        for half in rest.as_chunks_mut::<SEMIBLOCK>().0 {
            step += 1;
            block[SEMIBLOCK..].copy_from_slice(half);
            cipher.apply(&mut block);
            count(&mut block, step);
            half.copy_from_slice(&block[SEMIBLOCK..]);
        }
    }
    first.copy_from_slice(&block[..SEMIBLOCK]);
}

/// Applies the inverse of [`forward`]. Returns the first half block, which the caller must check.
fn backward(cipher: &BlockCipher, halves: &mut [u8]) -> Zeroizing<[u8; SEMIBLOCK]> {
    let mut found = Zeroizing::new([0; SEMIBLOCK]);
    let mut block = Zeroizing::new([0; BLOCK]);
    let (first, rest) = halves.split_at_mut(SEMIBLOCK);
    block[..SEMIBLOCK].copy_from_slice(first);
    if rest.len() == SEMIBLOCK {
        block[SEMIBLOCK..].copy_from_slice(rest);
        cipher.apply(&mut block);
        rest.copy_from_slice(&block[SEMIBLOCK..]);
    } else {
        let mut step = (rest.len() / SEMIBLOCK * 6) as u64;
        for _ in 0..6 {
            for half in rest.as_chunks_mut::<SEMIBLOCK>().0.iter_mut().rev() {
                count(&mut block, step);
                block[SEMIBLOCK..].copy_from_slice(half);
                cipher.apply(&mut block);
                half.copy_from_slice(&block[SEMIBLOCK..]);
                step -= 1;
            }
        }
    }
    found.copy_from_slice(&block[..SEMIBLOCK]);
    found
}

/// XORs the number of the step into the first half of the block.
fn count(block: &mut [u8; BLOCK], step: u64) {
    for (byte, count) in block.iter_mut().zip(step.to_be_bytes()) {
        *byte ^= count;
    }
}
