//! Validates the template for an RSA key pair, and chooses which generator creates the key.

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

/// The default public exponent, 65,537 (PKCS#11 3.2 section 6.1.4).
const DEFAULT_EXPONENT: [u8; 3] = [1, 0, 1];
/// The maximum length of a generated key's public exponent in bytes. AWS-LC's generator has the same limit.
const MAX_EXPONENT_LEN: usize = 4;
/// AWS-LC generates only moduli whose size is a multiple of this number of bits.
const AWS_LC_STEP_BITS: u32 = 128;

pub(super) fn key_pair(template: &Attributes) -> Result<KeyPair> {
    let bits = modulus_bits(template)?;
    let exponent = template.bytes(AttributeType::PUBLIC_EXPONENT).unwrap_or(&DEFAULT_EXPONENT);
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

/// Generates a private key with AWS-LC's generator or with the parallel search in [`prime_search`].
///
/// The parallel search is faster, but its side channels haven't been measured. It's therefore used in only
/// two cases: for sizes that AWS-LC can't generate, and in daemons that serve tests, which enable the pool of
/// [`prepared`] keys.
fn private_key(bits: u32, exponent: &[u8]) -> Result<RsaPrivate> {
    if bits.is_multiple_of(AWS_LC_STEP_BITS) && !prepared::is_enabled() {
        // AWS-LC's error doesn't show whether a shutdown has canceled the search, so that cause is checked
        // separately.
        let key = RsaKey::generate(bits, &Number::from_bytes(exponent)?)
            .map_err(|error| prime_search_cancellation().unwrap_or_else(|| error.into()))?;
        return RsaPrivate::from_numbers(&key.private_numbers()?);
    }

    let spec = KeySpec::new(bits, exponent);
    match prepared::take(spec) {
        Some(key) => Ok(key),
        None => prime_search::on_idle_cores(spec),
    }
}

/// Returns the template's `CKA_MODULUS_BITS`, if keys of that size can be generated.
fn modulus_bits(template: &Attributes) -> Result<u32> {
    let requested = template.ulong(AttributeType::MODULUS_BITS).ok_or_else(|| {
        Error::new(
            ReturnCode::TEMPLATE_INCOMPLETE,
            "an RSA key pair needs CKA_MODULUS_BITS in the public template",
        )
    })?;

    let min_bits = leniency::min_rsa_bits();
    match u32::try_from(requested) {
        Ok(bits) if (min_bits..=MAX_BITS).contains(&bits) && bits.is_multiple_of(2) => Ok(bits),
        _ => Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!(
                "an RSA modulus must have an even number of bits from {min_bits} to {MAX_BITS}, not \
                 {requested}"
            ),
        )),
    }
}

fn check_exponent(exponent: &[u8]) -> Result<()> {
    let exponent = without_leading_zeros(exponent);
    let is_odd = exponent.last().is_some_and(|last| last % 2 == 1);
    if !is_odd || exponent == [1] {
        return Err(Error::new(
            ReturnCode::ATTRIBUTE_VALUE_INVALID,
            "an RSA public exponent must be odd and at least 3: use 65537",
        ));
    }

    // SoftHSM mode (`leniency`) accepts every exponent that an imported key may have, and so skips the
    // stricter limit that follows.
    if leniency::is_enabled() && Number::from_bytes(exponent)?.bits() <= MAX_EXPONENT_BITS {
        return Ok(());
    }
    if exponent.len() > MAX_EXPONENT_LEN {
        return Err(Error::new(
            ReturnCode::TEMPLATE_INCONSISTENT,
            "the public exponent must be below 2^32: use 65537",
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Our search sets the two highest bits of a prime. AWS-LC's generator only keeps it above sqrt(2) times
    /// the highest, so the smaller prime of every fourth key lacks the second bit.
    #[test]
    fn aws_lc_generates_keys_unless_the_daemon_is_for_tests() {
        let mut keys = (0..100).map(|_| private_key(1024, &DEFAULT_EXPONENT).unwrap());
        assert!(keys.any(|key| key.public.key.private_numbers().unwrap().q.to_bytes()[0] < 0xc0));
    }

    #[test]
    fn size_that_aws_lc_lacks_is_not_rounded() {
        assert_eq!(private_key(1026, &DEFAULT_EXPONENT).unwrap().bits(), 1026);
    }
}
