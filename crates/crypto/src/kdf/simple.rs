//! The simple derivations, which concatenate, XOR, extract, encrypt or hash (PKCS#11 3.2 sections 6.17, 6.21
//! and 6.43). `base` is the value of the key from which the new key is derived.
//!
//! Concatenation, XOR and extraction copy or mask bytes of an input key. With a short result, an attacker
//! could guess those bytes, so these derivations require a minimum number of them (see [`check_kept_bytes`]).

use strongroom_model::{
    Algorithm, Blob, Error, Mechanism, MechanismSpec, MechanismType, Params, Result, ReturnCode, ck, limits,
};

use super::{missing_len, other_key, truncate_to, validated_len};
use crate::digest::digest_into;
use crate::ffi::shake::Shake;
use crate::operations::family::{DerivationRequest, Operation, bad_params, wrong_params};

/// Implements `CKM_CONCATENATE_BASE_AND_KEY`.
pub(super) fn base_and_key(base: &[u8], request: &DerivationRequest<'_>) -> Result<Blob> {
    let second_key = other_key(request, 0)?;
    let key = base_and_data(base, second_key, request)?;

    // If the result contained only a few bytes of a protected second key, an attacker could guess that key
    // piece by piece. A result that ends before the second key starts reveals nothing about it.
    let kept = key.len().saturating_sub(base.len());
    if kept > 0 && request.protects_other_key(0) {
        check_kept_bytes(kept, second_key.len())?;
    }
    Ok(key)
}

/// Implements `CKM_CONCATENATE_BASE_AND_DATA`.
pub(super) fn base_and_data(base: &[u8], data: &[u8], request: &DerivationRequest<'_>) -> Result<Blob> {
    let key = concat(base, data, request.len)?;
    check_base_key_bytes(request, key.len().min(base.len()), base.len())?;
    Ok(key)
}

/// Implements `CKM_CONCATENATE_DATA_AND_BASE`.
pub(super) fn data_and_base(base: &[u8], data: &[u8], request: &DerivationRequest<'_>) -> Result<Blob> {
    let key = concat(data, base, request.len)?;
    check_base_key_bytes(request, key.len().saturating_sub(data.len()), base.len())?;
    Ok(key)
}

/// Implements `CKM_XOR_BASE_AND_DATA`. The result is at most as long as the shorter input.
pub(super) fn xor(base: &[u8], data: &[u8], request: &DerivationRequest<'_>) -> Result<Blob> {
    let mut key = Blob::from(&base[..base.len().min(data.len())]);
    for (byte, mask) in key.iter_mut().zip(data) {
        *byte ^= mask;
    }

    let key = truncate_to(key, request.len)?;
    check_base_key_bytes(request, key.len(), base.len())?;
    Ok(key)
}

/// Implements `CKM_EXTRACT_KEY_FROM_KEY`. Bit 0 is the most significant bit of the first byte, and the
/// extraction wraps around at the end of the base key.
pub(super) fn extract(base: &[u8], first_bit: u64, request: &DerivationRequest<'_>) -> Result<Blob> {
    let bits = 8 * base.len() as u64;
    if first_bit >= bits {
        return Err(bad_params(format!(
            "the key has {bits} bits, so a new key can't begin at bit {first_bit}"
        )));
    }
    let len = validated_len(request.len.ok_or_else(missing_len)?, base.len())?;
    check_base_key_bytes(request, len, base.len())?;

    let start = (first_bit / 8) as usize;
    let shift = (first_bit % 8) as u32;
    let mut key = Blob::zeroed(len);
    for (index, byte) in key.iter_mut().enumerate() {
        // Unless `shift` is 0, each byte of the result straddles two bytes of the base key.
        let pair = [base[(start + index) % base.len()], base[(start + index + 1) % base.len()]];
        *byte = (u16::from_be_bytes(pair) >> (8 - shift)) as u8;
    }
    Ok(key)
}

/// Encrypts the caller's data with the base key in ECB or CBC mode, and returns the start of the ciphertext
/// as the new key.
///
/// # Errors
/// `DATA_LEN_RANGE` if the data is shorter than the new key (PKCS#11 3.2 section 6.17).
pub(super) fn encrypt(op: &Operation<'_>, len: Option<usize>) -> Result<Blob> {
    let (mechanism, data) = encryption_inputs(op)?;

    // The data comes from the mechanism's parameters, so a length that the cipher rejects is reported as an
    // invalid parameter.
    let encrypted = crate::encrypt(op.key, &mechanism, data).map_err(|error| match error.code {
        ReturnCode::DATA_LEN_RANGE => Error { code: ReturnCode::MECHANISM_PARAM_INVALID, ..error },
        _ => error,
    })?;

    if let Some(len) = len
        && len > encrypted.len()
    {
        return Err(Error::new(
            ReturnCode::DATA_LEN_RANGE,
            format!("a key of {len} bytes needs as much data, not {} bytes", encrypted.len()),
        ));
    }
    truncate_to(encrypted, len)
}

/// Returns the encryption mechanism that a `CKM_*_ENCRYPT_DATA` derivation uses, and the data to encrypt.
fn encryption_inputs<'a>(op: &Operation<'a>) -> Result<(Mechanism, &'a [u8])> {
    let (is_cbc, cipher) = match op.spec.kind.0 {
        ck::CKM_AES_ECB_ENCRYPT_DATA => (false, ck::CKM_AES_ECB),
        ck::CKM_AES_CBC_ENCRYPT_DATA => (true, ck::CKM_AES_CBC),
        ck::CKM_DES_ECB_ENCRYPT_DATA => (false, ck::CKM_DES_ECB),
        ck::CKM_DES_CBC_ENCRYPT_DATA => (true, ck::CKM_DES_CBC),
        ck::CKM_DES3_ECB_ENCRYPT_DATA => (false, ck::CKM_DES3_ECB),
        ck::CKM_DES3_CBC_ENCRYPT_DATA => (true, ck::CKM_DES3_CBC),
        _ => return Err(ReturnCode::MECHANISM_INVALID.into()),
    };

    let (params, data) = match op.params {
        Params::Data(data) if !is_cbc => (Params::None, data),
        Params::IvAndData { iv, data } if is_cbc => (Params::Iv(iv.clone()), data),
        _ => return Err(wrong_params(op.spec.name)),
    };
    if data.is_empty() {
        return Err(wrong_params(op.spec.name));
    }
    Ok((Mechanism { kind: MechanismType(cipher), params }, data))
}

/// Derives a key from the leading bytes of the base key's digest.
pub(super) fn hash(spec: &MechanismSpec, base: &[u8], len: Option<usize>) -> Result<Blob> {
    let hash = spec.hash.ok_or(ReturnCode::MECHANISM_INVALID)?;
    let mut key = Blob::zeroed(hash.len());
    digest_into(hash, &[base], &mut key);
    truncate_to(key, len)
}

/// Derives a key by hashing the base key with SHAKE. The default length is 32 bytes for SHAKE128, and 64
/// bytes for SHAKE256 (PKCS#11 3.2 table 142).
pub(super) fn shake(spec: &MechanismSpec, base: &[u8], len: Option<usize>) -> Result<Blob> {
    let (shake, default_len) = match spec.algorithm {
        Algorithm::Shake256Derive => (Shake::Shake256, 64),
        _ => (Shake::Shake128, 32),
    };

    let mut key = Blob::zeroed(validated_len(len.unwrap_or(default_len), limits::MAX_SECRET)?);
    shake.hash_into(&[base], &mut key)?;
    Ok(key)
}

/// Applies [`check_kept_bytes`] to the base key. Skips the check if the caller may read the base key anyway.
pub(super) fn check_base_key_bytes(request: &DerivationRequest<'_>, kept: usize, total: usize) -> Result<()> {
    if request.protects_base_key() { check_kept_bytes(kept, total) } else { Ok(()) }
}

/// Rejects a derived key that keeps too few of an input key's bytes: `kept` out of `total`. An attacker could
/// find a few bytes by brute force, and so recover the input key piece by piece (docs/reference/attacks.md,
/// A13).
fn check_kept_bytes(kept: usize, total: usize) -> Result<()> {
    let min_kept = limits::MIN_EXTRACTED_KEY_LEN.min(total);
    if kept >= min_kept {
        return Ok(());
    }

    Err(Error::new(
        ReturnCode::KEY_SIZE_RANGE,
        format!(
            "the new key would have {kept} of {total} bytes that depend on the base key, so they could be found by \
             brute force: at least {min_kept} are needed"
        ),
    ))
}

/// Concatenates two values, and keeps the first `len` bytes of the result.
fn concat(first: &[u8], second: &[u8], len: Option<usize>) -> Result<Blob> {
    let mut joined = Blob::from(first);
    joined.extend(second);
    truncate_to(joined, len)
}
