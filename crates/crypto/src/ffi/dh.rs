//! Well-known primes, prime generation, primality tests and random numbers, mainly for Diffie-Hellman and
//! DSA.

use std::ptr;

use aws_lc_sys as c;

use super::bignum::Number;
use super::prime::{Congruence, PrimeSpec, always_proceed, search};
use super::{AwsLcError, check, take_error};

/// Returns the MODP prime of RFC 3526 with `bits` bits, or `None` if the RFC has no prime of that size.
pub(crate) fn rfc3526_prime(bits: u32) -> Option<Number> {
    let get_prime = match bits {
        1536 => c::BN_get_rfc3526_prime_1536,
        2048 => c::BN_get_rfc3526_prime_2048,
        3072 => c::BN_get_rfc3526_prime_3072,
        4096 => c::BN_get_rfc3526_prime_4096,
        6144 => c::BN_get_rfc3526_prime_6144,
        8192 => c::BN_get_rfc3526_prime_8192,
        _ => return None,
    };

    let prime = Number::zero().ok()?;
    // SAFETY: `prime` owns a valid `BIGNUM` that isn't shared yet. AWS-LC fills it, and returns either the
    // same pointer or null.
    let result = unsafe { get_prime(prime.as_ptr()) };
    if result.is_null() { None } else { Some(prime) }
}

/// Generates a secret random number in the range `min..limit`.
pub(crate) fn random_in_range(min: u64, limit: &Number) -> Result<Number, AwsLcError> {
    let number = Number::zero()?;
    // SAFETY: Each `Number` owns a valid `BIGNUM`. AWS-LC writes only to `number`, which isn't shared yet.
    check(unsafe { c::BN_rand_range_ex(number.as_ptr(), min, limit.as_ptr()) })?;
    Ok(number)
}

/// Generates a prime of `bits` bits. If `modulus` is given, the prime is congruent to 1 modulo that number.
pub(crate) fn generate_prime(bits: u32, modulus: Option<&Number>) -> Result<Number, AwsLcError> {
    let one = Number::from_u64(1)?;
    let congruence = modulus.map(|modulus| Congruence { modulus, remainder: &one });
    search(PrimeSpec { bits, is_safe: false, congruence }, &mut always_proceed)
}

/// Generates a safe prime p for which 2 generates the subgroup of order (p - 1) / 2.
pub(crate) fn generate_safe_prime(bits: u32) -> Result<Number, AwsLcError> {
    // Requiring p = 23 mod 24 combines two conditions. The first is p = 7 mod 8, which makes 2 a square, and
    // thus a generator of the subgroup. The second is p = 2 mod 3, which holds for every large safe prime.
    let congruence = Congruence { modulus: &Number::from_u64(24)?, remainder: &Number::from_u64(23)? };
    search(PrimeSpec { bits, is_safe: true, congruence: Some(congruence) }, &mut always_proceed)
}

/// Returns whether a number passes `rounds` Miller-Rabin rounds with random witnesses. A composite number
/// passes each round with a probability of at most 1/4, even if an attacker chose it.
pub(crate) fn is_prime(number: &Number, rounds: u32) -> Result<bool, AwsLcError> {
    let rounds = i32::try_from(rounds).map_err(|_| take_error())?;

    let do_trial_division = 1;
    let mut passed = 0;
    // SAFETY: `number` owns a valid `BIGNUM`, and `passed` is a local. A null `BN_CTX` makes AWS-LC create
    // its own, and the callback is optional.
    check(unsafe {
        c::BN_primality_test(
            &raw mut passed,
            number.as_ptr(),
            rounds,
            ptr::null_mut(),
            do_trial_division,
            ptr::null_mut(),
        )
    })?;
    Ok(passed == 1)
}
