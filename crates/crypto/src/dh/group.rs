//! The domain parameters of Diffie-Hellman and DSA: a prime p, a base and, if known, the order of the base.
//!
//! X9.42 Diffie-Hellman (`KeyType::X942Dh`) and DSA keys state that order, which PKCS#11 calls the subprime.
//! PKCS #3 Diffie-Hellman keys (`KeyType::Dh`) don't.

use std::sync::OnceLock;

use strongroom_model::algorithm_sizes::MAX_DH_NUMBER;
use strongroom_model::{AttributeType, Attributes, Error, KeyType, Result, ReturnCode, leniency};

use super::primes::VERIFIED_GROUPS;
use crate::ffi::AwsLcError;
use crate::ffi::bignum::Number;
use crate::ffi::dh as ffi;

/// The minimum size of a subprime in bits.
const MIN_SUBPRIME_BITS: u32 = 160;
/// The minimum size of a generated private value in bits.
const MIN_PRIVATE_BITS: u32 = 160;
/// The sizes in bits that the subprime of a DSA group can have.
const DSA_SUBPRIME_BITS: [u32; 3] = [160, 224, 256];

/// The multiplicative group that `base` generates modulo `prime`.
pub(crate) struct Group {
    pub(crate) key_type: KeyType,
    pub(crate) prime: Number,
    pub(crate) base: Number,
    /// The order of the base. For a PKCS #3 key, the order is known only if the prime is one of the
    /// well-known primes of RFC 7919 or RFC 3526.
    pub(crate) order: Option<Number>,
}

impl Group {
    /// Parses and validates a group from `PRIME`, `BASE` and, for X9.42 and DSA, `SUBPRIME`. Fails with
    /// `error_code` if the group is invalid.
    pub(crate) fn from_attributes(
        key_type: KeyType,
        attributes: &Attributes,
        error_code: ReturnCode,
    ) -> Result<Self> {
        let prime = parse_number(attributes, AttributeType::PRIME, error_code)?;
        let base = parse_number(attributes, AttributeType::BASE, error_code)?;

        check_prime_size(key_type, prime.bits())?;
        if !prime.is_odd() || base.bits() < 2 || base >= prime.sub_u64(1)? {
            return Err(invalid_group(error_code, "has no odd prime p, or a base outside 2 to p - 2"));
        }

        let mut group = Self { key_type, prime, base, order: None };
        if key_type == KeyType::Dh {
            group.order = group.well_known_order()?;
        } else {
            let subprime = parse_number(attributes, AttributeType::SUBPRIME, error_code)?;
            group.check_subprime(&subprime, error_code)?;
            group.order = Some(subprime);
        }
        Ok(group)
    }

    /// Checks that `subprime` is the order of the base, and that it meets the additional requirements of DSA.
    fn check_subprime(&self, subprime: &Number, error_code: ReturnCode) -> Result<()> {
        let is_order_of_base = subprime.bits() >= MIN_SUBPRIME_BITS
            && *subprime < self.prime
            && self.prime.sub_u64(1)?.modulo(subprime)?.bits() == 0
            && self.base.mod_exp(subprime, &self.prime)?.is_one();
        if !is_order_of_base {
            let problem = "has a subprime that isn't the order of its base, or has fewer than 160 bits";
            return Err(invalid_group(error_code, problem));
        }
        if self.key_type != KeyType::Dsa {
            return Ok(());
        }

        if !DSA_SUBPRIME_BITS.contains(&subprime.bits()) {
            let problem = "has a subprime that isn't one of 160, 224 or 256 bits, as DSA needs it";
            return Err(invalid_group(error_code, problem));
        }
        // Both numbers must really be prime. DSA signing inverts the nonce modulo the subprime, with a method
        // that is correct only for a prime modulus.
        if !VERIFIED_GROUPS.are_primes(&self.prime, subprime)? {
            return Err(invalid_group(error_code, "has a prime or a subprime that fails the primality test"));
        }
        Ok(())
    }

    /// Returns (p - 1) / 2 if p is a well-known safe prime and the base generates the subgroup of that order.
    fn well_known_order(&self) -> Result<Option<Number>> {
        if !is_well_known(&self.prime) {
            return Ok(None);
        }

        let order = self.prime.sub_u64(1)?.halved()?;
        if self.base.mod_exp(&order, &self.prime)?.is_one() { Ok(Some(order)) } else { Ok(None) }
    }

    /// Returns the length of the prime in bytes.
    pub(crate) fn prime_len(&self) -> usize {
        (self.prime.bits() as usize).div_ceil(8)
    }

    /// Returns `PRIME` and `BASE`, and for X9.42 and DSA also `SUBPRIME`.
    pub(crate) fn attributes(&self) -> Attributes {
        let attributes = Attributes::new()
            .with(AttributeType::PRIME, self.prime.to_bytes())
            .with(AttributeType::BASE, self.base.to_bytes());

        match &self.order {
            Some(order) if self.key_type != KeyType::Dh => {
                attributes.with(AttributeType::SUBPRIME, order.to_bytes())
            }
            _ => attributes,
        }
    }

    /// Returns whether `value` is a valid public value (NIST SP 800-56A section 5.6.2.3.1). The value must be
    /// in the range 2 to p - 2. If the order is known, the value must also be in the subgroup of the base.
    pub(crate) fn is_valid_public_value(&self, value: &Number) -> Result<bool> {
        if value.bits() < 2 || *value >= self.prime.sub_u64(1)? {
            return Ok(false);
        }

        Ok(match &self.order {
            Some(order) => value.mod_exp(order, &self.prime)?.is_one(),
            None => true,
        })
    }

    /// Generates a private value. For X9.42 and DSA, the value is below the subprime, and `bits` is ignored.
    /// For PKCS #3, the value has at most `bits` bits, whose default depends on the group.
    pub(crate) fn generate_private_value(&self, bits: Option<u32>) -> Result<Number> {
        if let Some(order) = &self.order
            && matches!(self.key_type, KeyType::X942Dh | KeyType::Dsa)
        {
            return Ok(ffi::random_in_range(1, order)?);
        }

        let bits = bits.unwrap_or_else(|| self.default_private_bits());
        if !(MIN_PRIVATE_BITS..self.prime.bits()).contains(&bits) {
            return Err(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                format!(
                    "CKA_VALUE_BITS is {bits}; a private value has 160 bits at least, and fewer than the prime"
                ),
            ));
        }
        Ok(ffi::random_in_range(2, &power_of_two(bits)?)?)
    }

    fn default_private_bits(&self) -> u32 {
        if self.order.is_none() {
            return self.prime.bits() - 1;
        }

        // If the order is known, a private value needs only twice as many bits as the group's security
        // strength (NIST SP 800-56A section 5.6.1.1.1). The size is taken from the smallest FFDHE group that
        // is at least as large as this group.
        let [.., largest] = &FFDHE;
        FFDHE.iter().find(|group| self.prime.bits() <= group.bits).unwrap_or(largest).private_bits
    }
}

/// Parses a big integer of a Diffie-Hellman or DSA key. Fails with `error_code` if the attribute is too long.
pub(super) fn parse_number(
    attributes: &Attributes,
    attribute: AttributeType,
    error_code: ReturnCode,
) -> Result<Number> {
    match attributes.bytes(attribute) {
        Some(bytes) if bytes.len() <= MAX_DH_NUMBER => Ok(Number::from_bytes(bytes)?),
        Some(_) => Err(Error::new(error_code, format!("{attribute} is too long"))),
        None => {
            Err(Error::new(ReturnCode::TEMPLATE_INCOMPLETE, format!("a key of this type needs {attribute}")))
        }
    }
}

fn check_prime_size(key_type: KeyType, bits: u32) -> Result<()> {
    let sizes = leniency::prime_bits(key_type);
    if sizes.contains(&bits) {
        return Ok(());
    }

    let message = format!("a prime of {bits} bits: {} to {} are supported", sizes.start(), sizes.end());
    Err(Error::new(ReturnCode::KEY_SIZE_RANGE, message))
}

fn invalid_group(error_code: ReturnCode, problem: &str) -> Error {
    Error::new(error_code, format!("this group {problem}"))
}

/// One of the FFDHE groups of RFC 7919.
struct Ffdhe {
    /// The size of the prime in bits, which the RFC calls b.
    bits: u32,
    /// The offset X in the definition of the prime (appendix A).
    offset: u64,
    /// The size of a private value that is as strong as the group (section 5.2), rounded up.
    private_bits: u32,
}

const FFDHE: [Ffdhe; 5] = [
    Ffdhe { bits: 2048, offset: 560_316, private_bits: 256 },
    Ffdhe { bits: 3072, offset: 2_625_351, private_bits: 288 },
    Ffdhe { bits: 4096, offset: 5_736_041, private_bits: 352 },
    Ffdhe { bits: 6144, offset: 15_705_020, private_bits: 384 },
    Ffdhe { bits: 8192, offset: 10_965_728, private_bits: 416 },
];

impl Ffdhe {
    /// Computes the prime from its definition in RFC 7919 appendix A, where e is Euler's number:
    ///
    /// ```text
    /// p = 2^b - 2^(b-64) + (floor(2^(b-130) * e) + X) * 2^64 - 1
    /// ```
    fn compute_prime(&self) -> std::result::Result<Number, AwsLcError> {
        // The series for e is computed with extra low-order bits, which absorb the rounding errors of its
        // divisions and are dropped afterward.
        const GUARD_BITS: u32 = 64;

        // e is the sum of 1/k! over all k. Scaling each term by a power of two keeps the arithmetic in
        // integers.
        let mut term = power_of_two(self.bits - 130 + GUARD_BITS)?;
        let mut e = power_of_two(self.bits - 130 + GUARD_BITS)?;
        let mut k = 1;
        while term.bits() > 0 {
            term = term.div(&Number::from_u64(k)?)?;
            e = e.add(&term)?;
            k += 1;
        }
        let e = e.div(&power_of_two(GUARD_BITS)?)?;

        let middle = e.add(&Number::from_u64(self.offset)?)?.mul(&power_of_two(64)?)?;
        // The first two terms of the definition are factored: 2^b - 2^(b-64) = 2^(b-64) * (2^64 - 1).
        let top = power_of_two(self.bits - 64)?.mul(&Number::from_u64(u64::MAX)?)?;
        top.add(&middle)?.sub_u64(1)
    }
}

/// Returns the prime of RFC 7919 with `bits` bits (ffdhe2048 to ffdhe8192), or `None` for any other size.
pub(super) fn ffdhe_prime(bits: u32) -> Option<&'static Number> {
    static PRIMES: OnceLock<Vec<Option<Number>>> = OnceLock::new();
    let primes = PRIMES.get_or_init(|| FFDHE.iter().map(|group| group.compute_prime().ok()).collect());

    let index = FFDHE.iter().position(|group| group.bits == bits)?;
    primes[index].as_ref()
}

pub(super) fn power_of_two(exponent: u32) -> std::result::Result<Number, AwsLcError> {
    let mut bytes = vec![0; exponent as usize / 8 + 1];
    bytes[0] = 1 << (exponent % 8);
    Number::from_bytes(&bytes)
}

/// Returns whether a prime is one of the safe primes of RFC 7919 or RFC 3526.
fn is_well_known(prime: &Number) -> bool {
    ffdhe_prime(prime.bits()).is_some_and(|known| known == prime)
        || ffi::rfc3526_prime(prime.bits()).is_some_and(|known| known == *prime)
}
