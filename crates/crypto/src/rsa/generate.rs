//! Generates RSA key pairs.

use strongroom_model::algorithm_sizes::MIN_RSA_BITS;
use strongroom_model::{AttributeType, Attributes, Error, Result, ReturnCode, without_leading_zeros};

use super::{MAX_BITS, RsaPrivate, public_attributes};
use crate::ffi::bignum::Number;
use crate::ffi::{Failed, dh};
use crate::{Key, KeyPair};

/// The default public exponent (PKCS#11 3.2 section 6.1.4).
const USUAL_EXPONENT: [u8; 3] = [1, 0, 1];
/// The steps of the modulus in bits for which AWS-LC generates whole keys.
const STEP_BITS: u32 = 128;
/// The primes differ in one of so many leading bits (FIPS 186-5 appendix A.1.3).
const DIFFERENT_BITS: u32 = 100;
/// The longest public exponent of generated keys in bytes, which is AWS-LC's limit.
const MAX_EXPONENT: usize = 4;

pub(super) fn pair(template: &Attributes) -> Result<KeyPair> {
    let bits = template.ulong(AttributeType::MODULUS_BITS).ok_or_else(|| {
        Error::new(
            ReturnCode::TEMPLATE_INCOMPLETE,
            "an RSA key pair needs CKA_MODULUS_BITS in the public template",
        )
    })?;
    let bits = u32::try_from(bits)
        .ok()
        .filter(|bits| (MIN_RSA_BITS..=MAX_BITS).contains(bits) && bits % 2 == 0)
        .ok_or_else(|| {
            Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                format!("an RSA modulus has an even number of {MIN_RSA_BITS} to {MAX_BITS} bits, not {bits}"),
            )
        })?;
    let exponent = template.bytes(AttributeType::PUBLIC_EXPONENT).unwrap_or(&USUAL_EXPONENT);
    check_exponent(exponent)?;
    let key = if bits % STEP_BITS == 0 {
        RsaPrivate::generate(bits, exponent)?
    } else {
        RsaPrivate::from_attributes(&numbers(bits, &Number::from_bytes(exponent)?)?)?
    };
    let public_key = key.to_public()?;
    Ok(KeyPair {
        public: public_attributes(&public_key).with(AttributeType::MODULUS_BITS, u64::from(bits)),
        private: key.attributes()?,
        key: Key::RsaPrivate(key),
        public_key: Key::RsaPublic(public_key),
    })
}

/// Generates the numbers of a key whose size AWS-LC would round down (FIPS 186-5 appendix A.1.3).
fn numbers(bits: u32, e: &Number) -> std::result::Result<Attributes, Failed> {
    let half = bits / 2;
    loop {
        // AWS-LC sets the two highest bits of each, so that the product has all bits.
        let (one, other) = (dh::prime(half, None)?, dh::prime(half, None)?);
        let (p, q) = if one > other { (one, other) } else { (other, one) };
        let (below_p, below_q) = (p.minus(1)?, q.minus(1)?);
        let product = below_p.times(&below_q)?;
        if p.less(&q)?.bits() <= half - DIFFERENT_BITS || !product.common_divisor(e)?.is_one() {
            continue;
        }
        let d = e.inverse_modulo(&product.over(&below_p.common_divisor(&below_q)?)?)?;
        if d.bits() > half {
            return Ok(Attributes::new()
                .with(AttributeType::MODULUS, p.times(&q)?.to_bytes())
                .with(AttributeType::PUBLIC_EXPONENT, e.to_bytes())
                .with(AttributeType::PRIVATE_EXPONENT, d.to_bytes())
                .with(AttributeType::PRIME_1, p.to_bytes())
                .with(AttributeType::PRIME_2, q.to_bytes()));
        }
    }
}

fn check_exponent(exponent: &[u8]) -> Result<()> {
    match without_leading_zeros(exponent) {
        [.., last] if last % 2 == 0 => invalid_exponent(),
        [] | [1] => invalid_exponent(),
        number if number.len() > MAX_EXPONENT => Err(Error::new(
            ReturnCode::TEMPLATE_INCONSISTENT,
            "the public exponent must be below 2^32: use 65537",
        )),
        _ => Ok(()),
    }
}

fn invalid_exponent() -> Result<()> {
    Err(Error::new(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        "an RSA public exponent must be odd and at least 3: use 65537",
    ))
}
