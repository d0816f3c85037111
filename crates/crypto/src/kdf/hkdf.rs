//! HKDF (RFC 5869; PKCS#11 3.2 section 6.62).

use strongroom_model::{Blob, Hash, Hkdf, Result, Salt};

use super::{check_fixed_len, missing_len, other_key, validated_len};
use crate::mac::hmac_into;
use crate::operations::family::{DerivationRequest, wrong_params};

/// The maximum number of blocks that HKDF-Expand can produce, because its counter is a single byte.
const MAX_BLOCKS: u8 = 255;

/// Derives a key from the value of the `base` key. The parameters select the extract step, the expand step,
/// or both.
///
/// Without the expand step, the result has the length of the hash. With that step, the result has the
/// requested length, which must not exceed `max_len`.
pub(super) fn derive(
    base: &[u8],
    params: &Hkdf,
    request: &DerivationRequest<'_>,
    max_len: usize,
) -> Result<Blob> {
    let hash = params.hash;
    let prk = if params.extract { Some(extract(base, params, request)?) } else { None };

    if params.expand {
        let max_len = max_len.min(usize::from(MAX_BLOCKS) * hash.len());
        let len = validated_len(request.len.ok_or_else(missing_len)?, max_len)?;
        // Without the extract step, the base key itself is the pseudorandom key.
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

/// Computes HKDF-Expand from the pseudorandom key `prk`. `len` must fit into [`MAX_BLOCKS`] blocks.
fn expand(hash: Hash, prk: &[u8], info: &[u8], len: usize) -> Blob {
    let mut output = Blob::zeroed(len.next_multiple_of(hash.len()));
    for (counter, offset) in (1..=MAX_BLOCKS).zip((0..len).step_by(hash.len())) {
        let (done, block) = output.split_at_mut(offset);
        // Each block depends on the previous block, which is empty in the first iteration.
        let previous = &done[offset.saturating_sub(hash.len())..];
        hmac_into(hash, prk, &[previous, info, &[counter]], &mut block[..hash.len()]);
    }

    output.truncate(len);
    output
}
