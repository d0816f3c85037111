//! Derivations that concatenate, truncate, hash or encrypt (PKCS#11 3.2 sections 6.17, 6.21, 6.43).

use strongroom_model::{
    Algorithm, Blob, Error, Mechanism, MechanismSpec, MechanismType, Params, Result, ReturnCode, ck, limits,
};

use super::{check_len, leading, no_len, other, wrong_params};
use crate::digest::digest_into;
use crate::ffi::derive as ffi;
use crate::operations::family::{Job, Wanted};

pub(super) fn base_and_key(base: &[u8], wanted: &Wanted<'_>) -> Result<Blob> {
    let other = other(wanted, 0)?;
    let joined = base_and_data(base, other, wanted)?;
    let of_other = joined.len().saturating_sub(base.len());
    // Without bytes of the other key nothing is revealed.
    if of_other > 0 && wanted.protects(1) {
        must_keep(of_other, other.len())?;
    }
    Ok(joined)
}

pub(super) fn base_and_data(base: &[u8], data: &[u8], wanted: &Wanted<'_>) -> Result<Blob> {
    let joined = joined(base, data, wanted.len)?;
    guard(wanted, joined.len().min(base.len()), base.len())?;
    Ok(joined)
}

pub(super) fn data_and_base(base: &[u8], data: &[u8], wanted: &Wanted<'_>) -> Result<Blob> {
    let joined = joined(data, base, wanted.len)?;
    guard(wanted, joined.len().saturating_sub(data.len()), base.len())?;
    Ok(joined)
}

pub(super) fn xor(base: &[u8], data: &[u8], wanted: &Wanted<'_>) -> Result<Blob> {
    let mut key = Blob::from(&base[..base.len().min(data.len())]);
    key.iter_mut().zip(data).for_each(|(byte, other)| *byte ^= other);
    let key = leading(key, wanted.len)?;
    guard(wanted, key.len(), base.len())?;
    Ok(key)
}

/// Extracts bits, beginning with `first`, counted from the most significant bit of the first byte. The first bit follows the last
/// one.
pub(super) fn extract(base: &[u8], first: u64, wanted: &Wanted<'_>) -> Result<Blob> {
    let bits = 8 * base.len() as u64;
    if first >= bits {
        return Err(Error::new(
            ReturnCode::MECHANISM_PARAM_INVALID,
            format!("the key has {bits} bits, so that none can begin at {first}"),
        ));
    }
    let len = check_len(wanted.len.ok_or_else(no_len)?, base.len())?;
    guard(wanted, len, base.len())?;
    let (start, shift) = ((first / 8) as usize, (first % 8) as u32);
    let mut key = Blob::zeroed(len);
    for (at, byte) in key.iter_mut().enumerate() {
        let pair = [base[(start + at) % base.len()], base[(start + at + 1) % base.len()]];
        *byte = (u16::from_be_bytes(pair) >> (8 - shift)) as u8;
    }
    Ok(key)
}

/// Derives a key by encrypting data in ECB or CBC mode. Keeps the leading bytes.
///
/// # Errors
/// `DATA_LEN_RANGE` if the data is shorter than the key (PKCS#11 3.2 section 6.17).
pub(super) fn encrypt(job: &Job<'_>, len: Option<usize>) -> Result<Blob> {
    let (cbc, cipher) = match job.spec.kind.0 {
        ck::CKM_AES_ECB_ENCRYPT_DATA => (false, ck::CKM_AES_ECB),
        ck::CKM_AES_CBC_ENCRYPT_DATA => (true, ck::CKM_AES_CBC),
        ck::CKM_DES_ECB_ENCRYPT_DATA => (false, ck::CKM_DES_ECB),
        ck::CKM_DES_CBC_ENCRYPT_DATA => (true, ck::CKM_DES_CBC),
        ck::CKM_DES3_ECB_ENCRYPT_DATA => (false, ck::CKM_DES3_ECB),
        ck::CKM_DES3_CBC_ENCRYPT_DATA => (true, ck::CKM_DES3_CBC),
        _ => return Err(ReturnCode::MECHANISM_INVALID.into()),
    };
    let (params, data) = match job.params {
        Params::Data(data) if !cbc => (Params::None, data),
        Params::IvAndData { iv, data } if cbc => (Params::Iv(iv.clone()), data),
        _ => return Err(wrong_params(job.spec.name)),
    };
    if data.is_empty() {
        return Err(wrong_params(job.spec.name));
    }
    let mechanism = Mechanism { kind: MechanismType(cipher), params };
    let encrypted = crate::encrypt(job.key, &mechanism, data).map_err(|error| match error.code {
        ReturnCode::DATA_LEN_RANGE => Error { code: ReturnCode::MECHANISM_PARAM_INVALID, ..error },
        _ => error,
    })?;
    if let Some(len) = len.filter(|len| *len > encrypted.len()) {
        return Err(Error::new(
            ReturnCode::DATA_LEN_RANGE,
            format!("a key of {len} bytes needs as much data, not {} bytes", encrypted.len()),
        ));
    }
    leading(encrypted, len)
}

pub(super) fn hash(spec: &MechanismSpec, base: &[u8], len: Option<usize>) -> Result<Blob> {
    let hash = spec.hash.ok_or(ReturnCode::MECHANISM_INVALID)?;
    let mut key = Blob::zeroed(hash.len());
    digest_into(hash, &[base], &mut key);
    leading(key, len)
}

/// Derives a key with SHAKE. Without a length, SHAKE128 returns 32 bytes and SHAKE256 64 (PKCS#11 3.2 table 142).
pub(super) fn shake(spec: &MechanismSpec, base: &[u8], len: Option<usize>) -> Result<Blob> {
    let long = spec.algorithm == Algorithm::Shake256Derive;
    let usual = if long { 64 } else { 32 };
    let mut key = Blob::zeroed(check_len(len.unwrap_or(usual), limits::MAX_SECRET)?);
    ffi::shake(long, base, &mut key)?;
    Ok(key)
}

/// Checks with [`must_keep`] how much a derived key has of the base key, unless anybody may read that.
pub(super) fn guard(wanted: &Wanted<'_>, kept: usize, all: usize) -> Result<()> {
    if wanted.protects(0) { must_keep(kept, all) } else { Ok(()) }
}

/// Checks that a derived key doesn't contain only a few bytes of another one. Guessing them would reveal the other key piece by
/// piece (docs/reference/attacks.md, A13). `kept` and `all` are in bytes.
fn must_keep(kept: usize, all: usize) -> Result<()> {
    let least = limits::MIN_CUT_KEY.min(all);
    if kept >= least {
        return Ok(());
    }
    Err(Error::new(
        ReturnCode::KEY_SIZE_RANGE,
        format!(
            "the new key would have {kept} of {all} bytes that depend on the base key, so they could be found by \
             brute force: at least {least} are needed"
        ),
    ))
}

fn joined(first: &[u8], second: &[u8], len: Option<usize>) -> Result<Blob> {
    let mut all = Blob::from(first);
    all.extend(second);
    leading(all, len)
}
