//! Converts the components of an RSA key from and to attributes, and computes components that are missing.

use strongroom_model::leniency::min_rsa_bits;
use strongroom_model::{AttributeType, Attributes, Error, Result, ReturnCode};

use super::{MAX_BITS, MIN_PUBLIC_BITS};
use crate::ffi::AwsLcError;
use crate::ffi::bignum::Number;
use crate::ffi::rsa::PrivateNumbers;

/// The maximum size of a public exponent in bits. AWS-LC has this limit, because larger exponents make
/// public-key operations slow.
pub(super) const MAX_EXPONENT_BITS: u32 = 33;
/// The public exponents to try for a private key that is imported without `CKA_PUBLIC_EXPONENT`.
const COMMON_EXPONENTS: [u64; 5] = [65_537, 3, 17, 257, 5];
/// The bases to try in [`recover_primes`]. Each base fails to reveal the primes with a probability of at most
/// 1/2.
const BASES: [u64; 40] = [
    2, 3, 5, 7, 11, 13, 17, 19, 23, 29, 31, 37, 41, 43, 47, 53, 59, 61, 67, 71, 73, 79, 83, 89, 97, 101, 103,
    107, 109, 113, 127, 131, 137, 139, 149, 151, 157, 163, 167, 173,
];

/// Parses the components of a private key, and computes those that are missing. This function checks only
/// the range of each component. AWS-LC checks their consistency later, when it creates the key.
pub(crate) fn complete(attributes: &Attributes) -> Result<PrivateNumbers> {
    let n = parse_required(attributes, AttributeType::MODULUS)?;
    check_modulus(&n, min_rsa_bits())?;
    let d = parse_required(attributes, AttributeType::PRIVATE_EXPONENT)?;
    if d >= n {
        return Err(inconsistent());
    }

    let e = match parse_optional(attributes, AttributeType::PUBLIC_EXPONENT)? {
        Some(e) => e,
        None => guess_public_exponent(&n, &d)?,
    };
    check_exponent(&e)?;

    let (p, q) = complete_primes(attributes, &n, &e, &d)?;

    let dp = crt_component(attributes, AttributeType::EXPONENT_1, &n, &|| d.modulo(&p.sub_u64(1)?))?;
    let dq = crt_component(attributes, AttributeType::EXPONENT_2, &n, &|| d.modulo(&q.sub_u64(1)?))?;
    // The inverse of q is computed as q^(p-2) mod p (Fermat's little theorem), because that exponentiation
    // takes constant time.
    let qinv = crt_component(attributes, AttributeType::COEFFICIENT, &n, &|| {
        q.modulo(&p)?.mod_exp(&p.sub_u64(2)?, &p)
    })?;

    Ok(PrivateNumbers { n, e, d, p, q, dp, dq, qinv })
}

/// Returns the primes p and q, and computes whichever of the two the attributes don't contain.
fn complete_primes(attributes: &Attributes, n: &Number, e: &Number, d: &Number) -> Result<(Number, Number)> {
    let p = parse_optional(attributes, AttributeType::PRIME_1)?;
    let q = parse_optional(attributes, AttributeType::PRIME_2)?;
    let (p, q) = match (p, q) {
        (Some(p), Some(q)) => (p, q),
        (Some(p), None) => {
            let q = n.div(&p).map_err(|_| inconsistent())?;
            (p, q)
        }
        (None, Some(q)) => (n.div(&q).map_err(|_| inconsistent())?, q),
        (None, None) => recover_primes(n, e, d).map_err(|_| inconsistent())?.ok_or_else(inconsistent)?,
    };

    // Numbers that can't be factors of n are rejected before the CRT components are computed from them.
    // Without the upper bound, an oversized number could make that computation slow.
    if p >= *n || q >= *n || !p.is_odd() || !q.is_odd() || p.is_one() || q.is_one() {
        return Err(inconsistent());
    }
    Ok((p, q))
}

/// Returns a CRT component from the attributes, or the result of `compute` if the attribute is missing.
fn crt_component(
    attributes: &Attributes,
    attribute: AttributeType,
    n: &Number,
    compute: &dyn Fn() -> std::result::Result<Number, AwsLcError>,
) -> Result<Number> {
    match parse_optional(attributes, attribute)? {
        Some(number) if number >= *n => Err(inconsistent()),
        Some(number) => Ok(number),
        None => compute().map_err(|_| inconsistent()),
    }
}

/// Returns all components of a private key as attributes, in big-endian order without leading zeros.
pub(crate) fn attributes(numbers: &PrivateNumbers) -> Attributes {
    Attributes::new()
        .with(AttributeType::MODULUS, numbers.n.to_bytes())
        .with(AttributeType::PUBLIC_EXPONENT, numbers.e.to_bytes())
        .with(AttributeType::PRIVATE_EXPONENT, numbers.d.to_bytes())
        .with(AttributeType::PRIME_1, numbers.p.to_bytes())
        .with(AttributeType::PRIME_2, numbers.q.to_bytes())
        .with(AttributeType::EXPONENT_1, numbers.dp.to_bytes())
        .with(AttributeType::EXPONENT_2, numbers.dq.to_bytes())
        .with(AttributeType::COEFFICIENT, numbers.qinv.to_bytes())
}

/// Checks that the modulus and the exponent of a public key are in the supported ranges.
pub(crate) fn check_public(n: &Number, e: &Number) -> Result<()> {
    check_modulus(n, MIN_PUBLIC_BITS)?;
    check_exponent(e)
}

fn check_exponent(e: &Number) -> Result<()> {
    if !e.is_odd() || e.is_one() || e.bits() > MAX_EXPONENT_BITS {
        return Err(Error::new(
            ReturnCode::ATTRIBUTE_VALUE_INVALID,
            "the public exponent must be odd, at least 3 and below 2^33",
        ));
    }
    Ok(())
}

/// Parses a component, and fails with `TEMPLATE_INCOMPLETE` if it's missing.
pub(crate) fn parse_required(attributes: &Attributes, attribute: AttributeType) -> Result<Number> {
    parse_optional(attributes, attribute)?
        .ok_or_else(|| Error::new(ReturnCode::TEMPLATE_INCOMPLETE, format!("an RSA key needs {attribute}")))
}

/// Returns the error for components that don't form a valid key.
pub(crate) fn inconsistent() -> Error {
    Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, "the components don't form a valid RSA key")
}

/// Parses a component that may be missing. An empty attribute counts as missing, because some clients send
/// all eight attributes and leave the unknown ones empty.
fn parse_optional(attributes: &Attributes, attribute: AttributeType) -> Result<Option<Number>> {
    let Some(bytes) = attributes.bytes(attribute).filter(|bytes| !bytes.is_empty()) else { return Ok(None) };

    // The limit leaves space for leading zeros, but rejects a huge number before any time is spent on it.
    if bytes.len() > 2 * (MAX_BITS / 8) as usize {
        return Err(Error::new(
            ReturnCode::ATTRIBUTE_VALUE_INVALID,
            format!("{attribute} is longer than any RSA key's of up to {MAX_BITS} bits"),
        ));
    }
    Ok(Some(Number::from_bytes(bytes)?))
}

fn check_modulus(n: &Number, min_bits: u32) -> Result<()> {
    if !(min_bits..=MAX_BITS).contains(&n.bits()) {
        return Err(Error::new(
            ReturnCode::KEY_SIZE_RANGE,
            format!("an RSA modulus has {min_bits} to {MAX_BITS} bits, not {}", n.bits()),
        ));
    }
    if !n.is_odd() {
        return Err(Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, "an RSA modulus must be odd"));
    }
    Ok(())
}

/// Finds the public exponent among [`COMMON_EXPONENTS`], by checking which one verifies a raw signature of
/// the number 2.
fn guess_public_exponent(n: &Number, d: &Number) -> Result<Number> {
    let two = Number::from_u64(2)?;
    let signature = two.mod_exp(d, n)?;

    for candidate in COMMON_EXPONENTS {
        let e = Number::from_u64(candidate)?;
        if signature.mod_exp(&e, n)? == two {
            return Ok(e);
        }
    }

    Err(Error::new(
        ReturnCode::TEMPLATE_INCOMPLETE,
        "CKA_PUBLIC_EXPONENT is missing, and it isn't one of the usual ones",
    ))
}

/// Factors `n` with the help of both exponents (NIST SP 800-56B rev. 2 appendix C.1, with fixed instead of
/// random bases). Returns the larger prime first, or `None` if the numbers don't belong to one key.
fn recover_primes(
    n: &Number,
    e: &Number,
    d: &Number,
) -> std::result::Result<Option<(Number, Number)>, AwsLcError> {
    let minus_one = n.sub_u64(1)?;

    // Write de - 1 as r * 2^t, with an odd r.
    let mut r = d.mul(e)?.sub_u64(1)?;
    let mut t = 0;
    while !r.is_odd() && r.bits() > 0 {
        r = r.halved()?;
        t += 1;
    }
    if t == 0 || r.bits() == 0 {
        return Ok(None);
    }

    // For a valid key, squaring base^r at most t times yields 1. If the last value before 1 isn't -1, that
    // value is a nontrivial square root of 1, and gcd(root - 1, n) is one of the primes. Otherwise this base
    // reveals nothing, and the next base is tried.
    for base in BASES {
        let mut root = Number::from_u64(base)?.mod_exp(&r, n)?;
        for _ in 0..t {
            if root.is_one() || root == minus_one {
                break;
            }

            let square = root.mod_mul(&root, n)?;
            if square.is_one() {
                let p = root.sub_u64(1)?.gcd(n)?;
                let q = n.div(&p)?;
                return Ok(Some(if p > q { (p, q) } else { (q, p) }));
            }
            root = square;
        }
    }
    Ok(None)
}
