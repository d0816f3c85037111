//! Generates RSA key pairs.

use strongroom_model::{
    AttributeType, Attributes, Error, Result, ReturnCode, leniency, without_leading_zeros,
};

use super::numbers::MAX_EXPONENT_BITS;
use super::prime_search::{self, KeySpec};
use super::{MAX_BITS, RsaPrivate, prepared, public_attributes};
use crate::ffi::bignum::Number;
use crate::ffi::prime::prime_search_cancellation;
use crate::ffi::rsa::RsaKey;
use crate::{Key, KeyPair};

/// The default public exponent (PKCS#11 3.2 section 6.1.4).
const USUAL_EXPONENT: [u8; 3] = [1, 0, 1];
/// The longest public exponent of generated keys in bytes, as in AWS-LC's own generator.
const MAX_EXPONENT: usize = 4;
/// AWS-LC generates only moduli whose length is a multiple of this.
const AWS_LC_STEP_BITS: u32 = 128;

pub(super) fn pair(template: &Attributes) -> Result<KeyPair> {
    let bits = template.ulong(AttributeType::MODULUS_BITS).ok_or_else(|| {
        Error::new(
            ReturnCode::TEMPLATE_INCOMPLETE,
            "an RSA key pair needs CKA_MODULUS_BITS in the public template",
        )
    })?;
    let min_bits = leniency::min_rsa_bits();
    let bits = u32::try_from(bits)
        .ok()
        .filter(|bits| (min_bits..=MAX_BITS).contains(bits) && bits % 2 == 0)
        .ok_or_else(|| {
            Error::new(
                ReturnCode::KEY_SIZE_RANGE,
                format!("an RSA modulus has an even number of {min_bits} to {MAX_BITS} bits, not {bits}"),
            )
        })?;
    let exponent = template.bytes(AttributeType::PUBLIC_EXPONENT).unwrap_or(&USUAL_EXPONENT);
    check_exponent(exponent)?;
    let key = private_key(bits, exponent)?;
    let public_key = key.to_public()?;
    Ok(KeyPair {
        public: public_attributes(&public_key).with(AttributeType::MODULUS_BITS, u64::from(bits)),
        private: key.attributes()?,
        key: Key::RsaPrivate(key),
        public_key: Key::RsaPublic(public_key),
    })
}

/// Leaves keys that last to AWS-LC. Our own search is faster, but nobody has measured its side channels.
fn private_key(bits: u32, exponent: &[u8]) -> Result<RsaPrivate> {
    if bits.is_multiple_of(AWS_LC_STEP_BITS) && !prepared::is_enabled() {
        let key = RsaKey::generate(bits, &Number::from_bytes(exponent)?)
            .map_err(|failed| prime_search_cancellation().unwrap_or_else(|| failed.into()))?;
        return RsaPrivate::from_numbers(&key.private_numbers()?);
    }

    let spec = KeySpec::new(bits, exponent);
    prepared::take(spec).map_or_else(|| prime_search::on_idle_cores(spec), Ok)
}

fn check_exponent(exponent: &[u8]) -> Result<()> {
    match without_leading_zeros(exponent) {
        [.., last] if last % 2 == 0 => invalid_exponent(),
        [] | [1] => invalid_exponent(),
        number if leniency::is_enabled() && Number::from_bytes(number)?.bits() <= MAX_EXPONENT_BITS => Ok(()),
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Our search sets the two highest bits of a prime. AWS-LC's generator only keeps it above sqrt(2) times
    /// the highest, so the smaller prime of every fourth key lacks the second bit.
    #[test]
    fn aws_lc_generates_keys_unless_the_daemon_is_for_tests() {
        let mut keys = (0..100).map(|_| private_key(1024, &USUAL_EXPONENT).unwrap());
        assert!(keys.any(|key| key.public.key.private_numbers().unwrap().q.to_bytes()[0] < 0xc0));
    }

    #[test]
    fn size_that_aws_lc_lacks_is_not_rounded() {
        assert_eq!(private_key(1026, &USUAL_EXPONENT).unwrap().bits(), 1026);
    }
}
