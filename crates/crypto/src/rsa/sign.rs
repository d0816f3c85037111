//! Creates and verifies RSA signatures: RSASSA-PKCS1-v1_5, RSASSA-PSS, ANSI X9.31 and raw RSA.

use std::borrow::Cow;

use strongroom_model::algorithm_sizes::PKCS1_OVERHEAD;
use strongroom_model::{Algorithm, Blob, Error, Hash, MechanismSpec, Params, Result, ReturnCode};

use super::{RsaPrivate, RsaPublic, pkcs1, x931};
use crate::operations::family::{bad_params, check_no_params};
use crate::operations::one_shot::Input;

pub(crate) fn sign(
    key: &RsaPrivate,
    spec: &MechanismSpec,
    params: &Params,
    input: Input<'_>,
) -> Result<Blob> {
    // The AWS-LC key in `public.key` also holds the private components, so it can sign.
    let public = key.public();
    match spec.algorithm {
        Algorithm::RsaPkcs => Ok(public.key.sign_pkcs1(&pkcs1_payload(public, spec, params, input)?)?),
        Algorithm::RsaPss => {
            let pss = Pss::new(public, spec, params)?;
            let digest = pss.digest(spec, input)?;
            Ok(public.key.sign_pss(&digest, pss.hash, pss.mgf, pss.salt_len)?)
        }
        Algorithm::RsaX931 => x931::sign(key, spec, params, input),
        Algorithm::RsaX509 => key.private_operation(&raw_block(public, params, input)?),
        _ => Err(Error::new(ReturnCode::MECHANISM_INVALID, format!("{} doesn't sign with RSA", spec.name))),
    }
}

pub(crate) fn verify(
    key: &RsaPublic,
    spec: &MechanismSpec,
    params: &Params,
    input: Input<'_>,
    signature: &[u8],
) -> Result<()> {
    key.check_signature_len(signature)?;

    let is_valid = match spec.algorithm {
        Algorithm::RsaPkcs => {
            // Rebuilding the padded block and comparing it avoids parsing the signature's content.
            let block = pkcs1::pad_type_1(&pkcs1_payload(key, spec, params, input)?, key.modulus_len());
            key.is_signature_of_block(signature, &block)
        }
        Algorithm::RsaPss => {
            let pss = Pss::new(key, spec, params)?;
            let digest = pss.digest(spec, input)?;
            key.key.verify_pss(&digest, pss.hash, pss.mgf, pss.salt_len, signature)
        }
        Algorithm::RsaX931 => x931::verify(key, spec, params, input, signature)?,
        Algorithm::RsaX509 => key.is_signature_of_block(signature, &raw_block(key, params, input)?),
        _ => {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("{} doesn't verify with RSA", spec.name),
            ));
        }
    };
    if is_valid { Ok(()) } else { Err(ReturnCode::SIGNATURE_INVALID.into()) }
}

/// Validates the parameters of a multi-part signature or verification, before any data arrives.
pub(crate) fn check_signing(key: &RsaPublic, spec: &MechanismSpec, params: &Params) -> Result<()> {
    match spec.algorithm {
        Algorithm::RsaPss => Pss::new(key, spec, params).map(|_| ()),
        Algorithm::RsaX931 => x931::check_key_and_params(key, params),
        _ => check_no_params(params),
    }
}

/// Returns the data that PKCS #1 v1.5 pads: a DigestInfo if the mechanism has a hash, and otherwise the
/// caller's input.
fn pkcs1_payload<'a>(
    key: &RsaPublic,
    spec: &MechanismSpec,
    params: &Params,
    input: Input<'a>,
) -> Result<Cow<'a, [u8]>> {
    check_no_params(params)?;
    let payload = match spec.hash {
        Some(hash) => pkcs1::digest_info(hash, &input.to_digest(hash)?).into(),
        None => Cow::from(input.bytes()),
    };

    let max_len = key.modulus_len() - PKCS1_OVERHEAD;
    if payload.len() > max_len {
        return Err(Error::new(
            ReturnCode::DATA_LEN_RANGE,
            format!("the key signs up to {max_len} bytes, not {}", payload.len()),
        ));
    }
    Ok(payload)
}

/// Returns the block that raw RSA signs: the caller's input, padded with leading zeros.
fn raw_block(key: &RsaPublic, params: &Params, input: Input<'_>) -> Result<Blob> {
    check_no_params(params)?;
    key.pad_raw(input.bytes())
}

/// The validated parameters of RSASSA-PSS.
struct Pss {
    hash: Hash,
    /// The hash of the mask generation function MGF1.
    mgf: Hash,
    /// The length of the salt in bytes.
    salt_len: u32,
}

impl Pss {
    fn new(key: &RsaPublic, spec: &MechanismSpec, params: &Params) -> Result<Self> {
        let Params::Pss { hash, mgf, salt: salt_len } = *params else {
            return Err(bad_params("PSS needs CK_RSA_PKCS_PSS_PARAMS"));
        };
        if spec.hash.is_some_and(|mechanism_hash| mechanism_hash != hash) {
            return Err(bad_params(format!("{} hashes with its own hash, not with {hash:?}", spec.name)));
        }

        // The encoded message has one bit less than the modulus, and must hold the salt, the digest and two
        // more bytes (RFC 8017 section 9.1.1).
        let encoded_len = (key.bits() as usize - 1).div_ceil(8);
        let overhead = hash.len() + 2;
        let max_salt_len = encoded_len.saturating_sub(overhead);
        if salt_len as usize > max_salt_len || encoded_len < overhead {
            return Err(bad_params(format!(
                "a {}-bit key with {hash:?} has room for a salt of {max_salt_len} bytes, not {salt_len}",
                key.bits()
            )));
        }

        Ok(Self { hash, mgf, salt_len })
    }

    /// Returns the digest to sign. A mechanism without its own hash treats the input as a digest of the hash
    /// that the parameters name.
    fn digest<'a>(&self, spec: &MechanismSpec, input: Input<'a>) -> Result<Cow<'a, [u8]>> {
        match spec.hash {
            Some(hash) => input.to_digest(hash),
            None => Input::Digest(input.bytes()).to_digest(self.hash),
        }
    }
}
