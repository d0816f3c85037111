//! Tests whether the prime p and the subprime q of a DSA group are really prime, and caches the groups that
//! have passed.
//!
//! A test takes up to a tenth of a second. Without the cache, the same test would run many times, because
//! many keys share a group, and every node of a cluster parses every key.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use strongroom_model::Blob;

use crate::ffi::AwsLcError;
use crate::ffi::bignum::Number;
use crate::ffi::dh::is_prime;

/// The number of Miller-Rabin rounds for the subprime q.
const SUBPRIME_ROUNDS: u32 = 40;
/// The number of Miller-Rabin rounds for the prime p. It's lower, because each round takes milliseconds.
const PRIME_ROUNDS: u32 = 8;
/// The maximum number of groups in the cache. When the cache is full, the oldest group is evicted.
const MAX_GROUPS: usize = 32;

/// The groups that have passed the primality test in this process.
pub(super) static VERIFIED_GROUPS: PrimalityCache = PrimalityCache::new();

/// The prime and the subprime of each verified group, oldest first.
pub(super) struct PrimalityCache(Mutex<VecDeque<[Blob; 2]>>);

impl PrimalityCache {
    const fn new() -> Self {
        Self(Mutex::new(VecDeque::new()))
    }

    /// Returns whether both numbers are prime. Skips the test for a cached group, and caches a group that
    /// passes.
    pub(super) fn are_primes(&self, prime: &Number, subprime: &Number) -> Result<bool, AwsLcError> {
        let group = [prime.to_bytes(), subprime.to_bytes()];
        if self.groups().contains(&group) {
            return Ok(true);
        }

        // The test runs without the lock, so that one client's test doesn't delay other clients.
        if !is_prime(subprime, SUBPRIME_ROUNDS)? || !is_prime(prime, PRIME_ROUNDS)? {
            return Ok(false);
        }

        let mut groups = self.groups();
        if groups.len() == MAX_GROUPS {
            groups.pop_front();
        }
        groups.push_back(group);
        Ok(true)
    }

    fn groups(&self) -> MutexGuard<'_, VecDeque<[Blob; 2]>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn are_primes(passed: &PrimalityCache, prime: u64, subprime: u64) -> bool {
        passed.are_primes(&Number::from_u64(prime).unwrap(), &Number::from_u64(subprime).unwrap()).unwrap()
    }

    #[test]
    fn a_group_that_has_passed_lets_no_other_pass() {
        let passed = PrimalityCache::new();
        for _ in 0..2 {
            assert!(are_primes(&passed, 43, 7));
            assert!(!are_primes(&passed, 43, 21));
            assert!(!are_primes(&passed, 57, 7));
        }
        assert_eq!(passed.groups().len(), 1);
    }

    #[test]
    fn clients_cannot_fill_the_memory_with_groups() {
        let passed = PrimalityCache::new();
        assert_eq!((2..1000).filter(|number| are_primes(&passed, *number, 7)).count(), 168);
        assert_eq!(passed.groups().len(), MAX_GROUPS);
    }
}
