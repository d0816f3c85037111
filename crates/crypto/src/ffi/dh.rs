//! Numbers for Diffie-Hellman: well-known primes, new primes, and random exponents.

use std::ptr;

use aws_lc_sys as c;

use super::bignum::Number;
use super::prime::{PrimeSpec, search};
use super::{Failed, check, failed};

/// Returns the prime of RFC 3526 with that many bits.
pub(crate) fn rfc3526(bits: u32) -> Option<Number> {
    let get = match bits {
        1536 => c::BN_get_rfc3526_prime_1536,
        2048 => c::BN_get_rfc3526_prime_2048,
        3072 => c::BN_get_rfc3526_prime_3072,
        4096 => c::BN_get_rfc3526_prime_4096,
        6144 => c::BN_get_rfc3526_prime_6144,
        8192 => c::BN_get_rfc3526_prime_8192,
        _ => return None,
    };
    let number = Number::from_u64(0).ok()?;
    // SAFETY: a live number of ours, which is filled and given back.
    let filled = unsafe { get(number.as_ptr()) };
    (!filled.is_null()).then_some(number)
}

/// Generates a secret random number from `least` to below `limit`.
pub(crate) fn random_below(least: u64, limit: &Number) -> Result<Number, Failed> {
    let number = Number::from_u64(0)?;
    // SAFETY: both are live.
    check(unsafe { c::BN_rand_range_ex(number.as_ptr(), least, limit.as_ptr()) })?;
    Ok(number)
}

/// Generates a prime. With `multiple`, the remainder of dividing the prime by it is 1.
pub(crate) fn prime(bits: u32, multiple: Option<&Number>) -> Result<Number, Failed> {
    let one = Number::from_u64(1)?;
    search(PrimeSpec { bits, is_safe: false, residue: multiple.zip(Some(&one)) }, &mut || true)
}

/// Generates a safe prime p, for which 2 generates the group of order (p - 1) / 2, since p is 7 modulo 8. It's also 2 modulo 3, as a safe
/// prime must be.
pub(crate) fn safe_prime(bits: u32) -> Result<Number, Failed> {
    let residue = (&Number::from_u64(24)?, &Number::from_u64(23)?);
    search(PrimeSpec { bits, is_safe: true, residue: Some(residue) }, &mut || true)
}

/// Returns whether a number is prime, after that many Miller-Rabin rounds with random witnesses. A composite number passes one
/// with a probability of at most a quarter, even if an attacker chose it.
pub(crate) fn is_prime(number: &Number, rounds: u32) -> Result<bool, Failed> {
    let rounds = i32::try_from(rounds).map_err(|_| failed())?;
    let mut answer = 0;
    // SAFETY: the number is live, the answer is ours; a null context has AWS-LC make one, there is no callback.
    check(unsafe {
        c::BN_primality_test(&raw mut answer, number.as_ptr(), rounds, ptr::null_mut(), 1, ptr::null_mut())
    })?;
    Ok(answer == 1)
}
