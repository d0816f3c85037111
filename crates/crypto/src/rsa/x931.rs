//! RSA signatures of ANSI X9.31 (PKCS#11 3.2, "ANSI X9.31 RSA"), for legacy applications.
//!
//! If the private-key operation yields s, the signature is the smaller of s and n - s. The public-key
//! operation therefore recovers either the signed block or n minus the block.

use strongroom_model::algorithm_sizes::X931_STEP;
use strongroom_model::{Blob, Error, Hash, MechanismSpec, Params, Result, ReturnCode};

use super::{RsaPrivate, RsaPublic};
use crate::ffi::bignum::Number;
use crate::operations::family::check_no_params;
use crate::operations::one_shot::Input;

/// The last byte of every signed block. The block is even and n is odd, so n minus the block never ends in
/// the same four bits.
const TRAILER_END: u8 = 0xcc;
/// The minimum length of a block's header in bytes.
const MIN_HEADER_LEN: usize = 2;

pub(super) fn sign(
    key: &RsaPrivate,
    spec: &MechanismSpec,
    params: &Params,
    input: Input<'_>,
) -> Result<Blob> {
    let public = key.public();
    let block = encode_block(public, spec, params, input)?;

    let s = Number::from_bytes(&key.private_operation(&block)?)?;
    let complement = Number::from_bytes(public.modulus())?.sub(&s)?;
    Ok(s.min(complement).to_padded(public.modulus_len())?)
}

/// Returns whether a signature is valid. Of the two candidates s and n - s, the larger is rejected, because
/// a signer always chooses the smaller.
pub(super) fn verify(
    key: &RsaPublic,
    spec: &MechanismSpec,
    params: &Params,
    input: Input<'_>,
    signature: &[u8],
) -> Result<bool> {
    let expected = encode_block(key, spec, params, input)?;

    let n = Number::from_bytes(key.modulus())?;
    let s = Number::from_bytes(signature)?;
    if s >= n || s > n.sub(&s)? {
        return Ok(false);
    }

    // The low four bits show whether the operation has recovered the block itself, or n minus the block.
    let Ok(recovered) = key.key.public_operation(signature) else { return Ok(false) };
    if recovered.last().is_some_and(|last| last & 0x0f == TRAILER_END & 0x0f) {
        return Ok(recovered[..] == expected[..]);
    }

    let complement = n.sub(&Number::from_bytes(&recovered)?)?;
    Ok(complement.to_padded(key.modulus_len())?[..] == expected[..])
}

/// Checks that there are no parameters, and that X9.31 allows the size of the key's modulus.
pub(super) fn check_key_and_params(key: &RsaPublic, params: &Params) -> Result<()> {
    check_no_params(params)?;
    if key.bits().is_multiple_of(X931_STEP) {
        return Ok(());
    }

    Err(Error::new(
        ReturnCode::KEY_SIZE_RANGE,
        format!("ANSI X9.31 takes moduli of 1,024 bits and more in steps of {X931_STEP}, not {}", key.bits()),
    ))
}

/// Builds the block to sign: the header `6B BB ... BB BA`, the digest, the hash's identifier, and `CC`. The
/// last two bytes are the trailer. If the mechanism has no hash, the application must pass the digest and the
/// trailer itself.
fn encode_block(key: &RsaPublic, spec: &MechanismSpec, params: &Params, input: Input<'_>) -> Result<Blob> {
    check_key_and_params(key, params)?;
    let payload = match spec.hash {
        Some(hash) => [&input.to_digest(hash)?[..], &[hash_identifier(hash)?, TRAILER_END]].concat(),
        None => input.bytes().to_vec(),
    };

    let max_len = key.modulus_len() - MIN_HEADER_LEN;
    if payload.len() > max_len {
        return Err(Error::new(
            ReturnCode::DATA_LEN_RANGE,
            format!("the key signs up to {max_len} bytes, not {}", payload.len()),
        ));
    }
    if payload.last() != Some(&TRAILER_END) {
        return Err(Error::new(
            ReturnCode::DATA_INVALID,
            "the data for ANSI X9.31 must end in a trailer that the application adds: the hash's number, \
             then the byte CC",
        ));
    }

    let header_len = key.modulus_len() - payload.len();
    let mut block = Blob::from(vec![0xbb; key.modulus_len()]);
    block[0] = 0x6b;
    block[header_len - 1] = 0xba;
    block[header_len..].copy_from_slice(&payload);
    Ok(block)
}

/// Returns the byte that identifies a hash in the trailer (ISO/IEC 10118).
fn hash_identifier(hash: Hash) -> Result<u8> {
    match hash {
        Hash::Sha1 => Ok(0x33),
        Hash::Sha256 => Ok(0x34),
        Hash::Sha512 => Ok(0x35),
        Hash::Sha384 => Ok(0x36),
        _ => Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("ANSI X9.31 has no number for {hash:?}"))),
    }
}
