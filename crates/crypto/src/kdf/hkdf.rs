//! HKDF (RFC 5869; PKCS#11 3.2 section 6.62).

use strongroom_model::{Blob, Hash, Hkdf, Result, Salt};

use super::{check_fixed_len, check_len, missing_len, other_key};
use crate::mac::hmac_into;
use crate::operations::family::{DerivationRequest, wrong_params};

/// Runs the extract step, the expand step or both, as the parameters select. Without the expand step, the
/// result has the length of the hash. With it, the result has at most `max_len` bytes.
pub(super) fn derive(
    base: &[u8],
    params: &Hkdf,
    request: &DerivationRequest<'_>,
    max_len: usize,
) -> Result<Blob> {
    let hash = params.hash;
    let prk = if params.extract { Some(extract(base, params, request)?) } else { None };

    if params.expand {
        let len = check_len(request.len.ok_or_else(missing_len)?, max_len.min(255 * hash.len()))?;
        return Ok(expand(hash, prk.as_deref().unwrap_or(base), &params.info, len));
    }

    let prk = prk.ok_or_else(|| wrong_params("HKDF without extraction and without expansion"))?;
    check_fixed_len(request.len, hash.len())?;
    Ok(prk)
}

/// Computes HKDF-Extract, and returns the pseudorandom key. The default salt is zeros of the hash's length.
fn extract(base: &[u8], params: &Hkdf, request: &DerivationRequest<'_>) -> Result<Blob> {
    let zeros = vec![0; params.hash.len()];
    let salt = match &params.salt {
        Salt::None => &zeros,
        Salt::Data(salt) => salt.as_slice(),
        Salt::Key(_) => other_key(request, 0)?,
    };

    let mut prk = Blob::zeroed(params.hash.len());
    hmac_into(params.hash, salt, &[base], &mut prk);
    Ok(prk)
}

/// Computes HKDF-Expand. `len` must not exceed 255 blocks.
fn expand(hash: Hash, prk: &[u8], info: &[u8], len: usize) -> Blob {
    let mut output = Blob::zeroed(len.next_multiple_of(hash.len()));
    for (counter, offset) in (1u8..=255).zip((0..len).step_by(hash.len())) {
        let (done, block) = output.split_at_mut(offset);
        let previous = &done[offset.saturating_sub(hash.len())..];
        hmac_into(hash, prk, &[previous, info, &[counter]], &mut block[..hash.len()]);
    }

    output.truncate(len);
    output
}
