//! The key derivations of IKEv1 and IKEv2 (RFC 2409 and RFC 7296; PKCS#11 3.2 section 6.64).
//!
//! The parameters refer to additional keys by handle, such as `gxy`, the Diffie-Hellman secret g^xy. This
//! module only tests whether a handle is present. The caller has resolved the handles, and `other_key`
//! returns the keys' values by position.

use strongroom_model::{Algorithm, Blob, Error, Ike, MechanismSpec, Prf, Result, ReturnCode, limits};

use super::simple::check_base_key_bytes;
use super::{check_fixed_len, missing_len, other_key, prf, truncate_to, validated_len};
use crate::operations::family::{DerivationRequest, wrong_params};
use crate::symmetric::secret::SecretKey;

/// The maximum number of PRF blocks in one derivation, because the block counter is a single byte.
const MAX_BLOCKS: u8 = 255;

pub(super) fn derive(
    spec: &MechanismSpec,
    base: &SecretKey,
    params: &Ike,
    request: &DerivationRequest<'_>,
) -> Result<Blob> {
    match (spec.algorithm, params) {
        (Algorithm::Ike2PrfPlus, Ike::PrfPlus { prf, seed_key, seed }) => {
            prf::check_key(*prf, base)?;
            let seed_key = if seed_key.is_some() { other_key(request, 0)? } else { &[] };
            let len = requested_len(*prf, request.len)?;
            expand(*prf, &base.value, len, |previous, counter| {
                concat(&[previous, seed_key, seed, &[counter]])
            })
        }
        (Algorithm::IkePrf, Ike::Prf { prf, data_as_key: nonces_are_key, new_key, nonces }) => {
            let is_rekey = new_key.is_some();
            ike_prf(*prf, base, *nonces_are_key, is_rekey, nonces, request)
        }
        (Algorithm::Ike1Prf, Ike::Ike1Prf { prf, previous, cookies, number, .. }) => {
            prf::check_key(*prf, base)?;
            // The request's other keys are the optional previous key, and then the Diffie-Hellman secret
            // g^xy.
            let (previous_key, gxy) = match previous {
                Some(_) => (other_key(request, 0)?, other_key(request, 1)?),
                None => (&[][..], other_key(request, 0)?),
            };
            truncate_to(prf_block(*prf, &base.value, &[previous_key, gxy, cookies, &[*number]])?, request.len)
        }
        (Algorithm::Ike1Extended, Ike::Ike1Extended { prf, gxy, extra }) => {
            ike1_extended(*prf, base, gxy.is_some(), extra, request)
        }
        _ => Err(wrong_params(spec.name)),
    }
}

/// Implements `CKM_IKE_PRF_DERIVE`, which applies the PRF once.
///
/// If `nonces_are_key`, the PRF is keyed with the nonces and applied to the base key. Otherwise it's keyed
/// with the base key and applied to the nonces. When rekeying, the new shared secret precedes the nonces.
fn ike_prf(
    prf: Prf,
    base: &SecretKey,
    nonces_are_key: bool,
    is_rekey: bool,
    nonces: &[u8],
    request: &DerivationRequest<'_>,
) -> Result<Blob> {
    if nonces_are_key && is_rekey {
        return Err(Error::new(
            ReturnCode::ARGUMENTS_BAD,
            "nonces can't be the PRF's key when keys are renewed",
        ));
    }

    let output = if nonces_are_key {
        prf_block(prf, nonces, &[&base.value])?
    } else {
        prf::check_key(prf, base)?;
        let new_key = if is_rekey { other_key(request, 0)? } else { &[] };
        prf_block(prf, &base.value, &[new_key, nonces])?
    };

    check_fixed_len(request.len, prf.len())?;
    Ok(output)
}

/// Implements `CKM_IKE1_EXTENDED_DERIVE`, which stretches the base key to any length. `has_gxy` is whether
/// the parameters refer to a key with the Diffie-Hellman secret g^xy.
fn ike1_extended(
    prf: Prf,
    base: &SecretKey,
    has_gxy: bool,
    extra: &[u8],
    request: &DerivationRequest<'_>,
) -> Result<Blob> {
    prf::check_key(prf, base)?;
    let len = requested_len(prf, request.len)?;
    let key = &base.value;

    // A short key needs no stretching, so the result is the start of the base key (RFC 2409 appendix B). The
    // result must keep enough of the base key's bytes to resist guessing.
    if len <= prf.len() && !has_gxy {
        check_base_key_bytes(request, len.min(key.len()), key.len())?;
        return truncate_to(key.clone(), Some(len));
    }

    // Each block is the PRF of the previous block, g^xy and the extra data. If all three are empty, which can
    // happen for the first block, the input is a single zero byte instead.
    let gxy = if has_gxy { other_key(request, 0)? } else { &[] };
    let has_no_input = gxy.is_empty() && extra.is_empty();
    expand(prf, key, len, |previous, counter| {
        if has_no_input && counter == 1 { Blob::from(&[0][..]) } else { concat(&[previous, gxy, extra]) }
    })
}

/// Returns the requested length. Fails if it's missing or 0, or if it exceeds either the maximum length of a
/// secret key or [`MAX_BLOCKS`] blocks of the PRF.
fn requested_len(prf: Prf, len: Option<usize>) -> Result<usize> {
    validated_len(len.ok_or_else(missing_len)?, (usize::from(MAX_BLOCKS) * prf.len()).min(limits::MAX_SECRET))
}

/// Applies the PRF once, to the concatenated parts.
fn prf_block(prf: Prf, key: &[u8], parts: &[&[u8]]) -> Result<Blob> {
    let mut block = Blob::zeroed(prf.len());
    prf::apply(prf, key, parts, &mut block)?;
    Ok(block)
}

/// Derives `len` bytes as a chain of PRF blocks. `input` builds the PRF's input from the previous block and a
/// counter. For the first block, the previous block is empty and the counter is 1.
fn expand(prf: Prf, key: &[u8], len: usize, input: impl Fn(&[u8], u8) -> Blob) -> Result<Blob> {
    let mut output = Blob::zeroed(len.next_multiple_of(prf.len()));
    for (counter, offset) in (1..=MAX_BLOCKS).zip((0..len).step_by(prf.len())) {
        let (done, block) = output.split_at_mut(offset);
        let previous = &done[offset.saturating_sub(prf.len())..];
        prf::apply(prf, key, &[&input(previous, counter)], &mut block[..prf.len()])?;
    }

    output.truncate(len);
    Ok(output)
}

/// Concatenates secret parts into a buffer that is wiped on drop.
fn concat(parts: &[&[u8]]) -> Blob {
    let mut joined = Blob::new();
    for part in parts {
        joined.extend(part);
    }
    joined
}
