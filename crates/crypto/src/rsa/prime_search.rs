//! Finds the primes of an RSA key, and computes the key from them (FIPS 186-5 appendix A.1.3).
//!
//! AWS-LC draws and tests the candidates. Each is independent of all others, so several threads can search at
//! once, and the first two primes make the key. This serves daemons for tests, and sizes that AWS-LC lacks.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use strongroom_model::Result;
use strongroom_os::cores::{self, Load};

use super::RsaPrivate;
use crate::ffi::Failed;
use crate::ffi::bignum::Number;
use crate::ffi::dh::random_below;
use crate::ffi::prime::{self, PrimeSpec};
use crate::ffi::rsa::PrivateNumbers;

/// The primes differ in one of so many leading bits.
const DIFFERENT_BITS: u32 = 100;
/// The most threads for one key. More gain nothing, because one thread confirms each prime.
const MAX_THREADS: usize = 16;

/// The number of threads that search for a waiting caller.
static URGENT_THREADS: AtomicUsize = AtomicUsize::new(0);

/// The size and the public exponent of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeySpec {
    pub(super) bits: u32,
    exponent: u64,
}

/// The search for one key.
struct Search {
    spec: KeySpec,
    e: Number,
    primes: [OnceLock<Number>; 2],
}

/// Counts in [`URGENT_THREADS`] until it's dropped.
struct Urgent;

impl KeySpec {
    /// Takes a big-endian exponent below 2^64.
    pub(super) fn new(bits: u32, exponent: &[u8]) -> Self {
        Self { bits, exponent: exponent.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)) }
    }
}

/// Generates a key for a waiting caller. Whenever a core is idle, another thread joins the search.
pub(super) fn on_idle_cores(spec: KeySpec) -> Result<RsaPrivate> {
    let search = Search::new(spec)?;
    let _urgent = Urgent::new();
    thread::scope(|scope| {
        let search = &search;
        let mut threads = 1;
        search.run(|| {
            if threads < MAX_THREADS
                && URGENT_THREADS.load(Ordering::Relaxed) < cores::available()
                && Load::now().is_none_or(Load::has_idle_core)
            {
                threads += 1;
                let urgent = Urgent::new();
                // Without the thread, the search only takes longer.
                let _ = thread::Builder::new().name("primes".to_owned()).spawn_scoped(scope, move || {
                    search.run(|| true);
                    drop(urgent);
                });
            }
            true
        });
    });
    search.into_key()
}

/// Generates a key on the calling thread. Fails once `proceed` returns false.
pub(super) fn on_this_thread(spec: KeySpec, proceed: impl FnMut() -> bool) -> Result<RsaPrivate> {
    let search = Search::new(spec)?;
    search.run(proceed);
    search.into_key()
}

/// Returns whether a caller is waiting for a key.
pub(super) fn has_waiting_caller() -> bool {
    URGENT_THREADS.load(Ordering::Relaxed) > 0
}

impl Search {
    fn new(spec: KeySpec) -> Result<Self> {
        Ok(Self { spec, e: Number::from_u64(spec.exponent)?, primes: Default::default() })
    }

    /// Searches until there are two primes. After a failure, [`Self::into_key`] misses one.
    fn run(&self, mut proceed: impl FnMut() -> bool) {
        let [first, second] = &self.primes;
        let spec = PrimeSpec { bits: self.spec.bits / 2, ..PrimeSpec::default() };
        while let Ok(prime) = prime::search(spec, &mut || second.get().is_none() && proceed()) {
            if prime.minus(1).and_then(|below| below.common_divisor(&self.e)).is_ok_and(|gcd| gcd.is_one()) {
                // A third prime is wiped.
                let _ = first.set(prime).or_else(|prime| second.set(prime));
            }
        }
    }

    fn into_key(self) -> Result<RsaPrivate> {
        let [Some(one), Some(other)] = self.primes.map(OnceLock::into_inner) else {
            return Err(prime::prime_search_cancellation().unwrap_or_else(|| Failed.into()));
        };
        RsaPrivate::from_numbers(&numbers(one, other, self.e)?)
    }
}

impl Urgent {
    fn new() -> Self {
        URGENT_THREADS.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for Urgent {
    fn drop(&mut self) {
        URGENT_THREADS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Computes a key's numbers. Fails if they are weak, which with working random numbers happens once in 2^96
/// times.
fn numbers(one: Number, other: Number, e: Number) -> std::result::Result<PrivateNumbers, Failed> {
    let (p, q) = if one > other { (one, other) } else { (other, one) };
    let below_p = p.minus(1)?;
    let below_q = q.minus(1)?;
    let d = e.inverse_modulo(&least_common_multiple(&below_p, &below_q)?)?;
    if p.less(&q)?.bits() <= p.bits() - DIFFERENT_BITS || d.bits() <= p.bits() {
        return Err(Failed);
    }
    // Unlike a division, these inversions take constant time. The last uses Fermat's little theorem.
    let dp = e.inverse_modulo(&below_p)?;
    let dq = e.inverse_modulo(&below_q)?;
    let qinv = q.power_modulo(&p.minus(2)?, &p)?;
    Ok(PrivateNumbers { n: p.times(&q)?, e, d, p, q, dp, dq, qinv })
}

/// AWS-LC exports no constant-time division, so the quotient is blinded with a random number of twice its
/// size. Only the divisor can leak, which for p - 1 and q - 1 is a small factor of the public n - 1.
fn least_common_multiple(one: &Number, other: &Number) -> std::result::Result<Number, Failed> {
    let (product, divisor) = (one.times(other)?, one.common_divisor(other)?);
    let limit = Number::from_bytes(&vec![u8::MAX; one.bits() as usize / 2])?;
    let blinding = random_below(0, &limit)?;
    product.plus(&blinding.times(&divisor)?)?.over(&divisor)?.less(&blinding)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ffi::dh::is_prime;

    #[test]
    fn keys_have_the_requested_size_and_exponent() {
        for (bits, exponent) in [(1024, &[3][..]), (1026, &[1, 0, 1]), (1024, &[0, 255, 255, 255, 255])] {
            let key = on_idle_cores(KeySpec::new(bits, exponent)).unwrap();
            let PrivateNumbers { n, e, p, q, .. } = key.public.key.private_numbers().unwrap();
            assert_eq!([n.bits(), p.bits(), q.bits()], [bits, bits / 2, bits / 2]);
            assert!(e == Number::from_bytes(exponent).unwrap());
            assert!(is_prime(&p, 20).unwrap() && is_prime(&q, 20).unwrap());
        }
    }

    #[test]
    fn blinding_leaves_the_least_common_multiple() {
        let [one, other, multiple] = [1008, 996, 83_664].map(|value| Number::from_u64(value).unwrap());
        assert!(least_common_multiple(&one, &other).unwrap() == multiple);
    }

    #[test]
    fn canceled_search_ends_without_another_round() {
        let mut rounds = 0;
        let key = on_this_thread(KeySpec::new(4096, &[3]), || {
            rounds += 1;
            rounds < 3
        });
        assert!(key.is_err());
        assert_eq!(rounds, 3);
    }

    #[test]
    fn equal_primes_make_no_key() {
        let key = on_idle_cores(KeySpec::new(1024, &[3])).unwrap();
        let PrivateNumbers { e, p, .. } = key.public.key.private_numbers().unwrap();
        assert!(numbers(p.minus(0).unwrap(), p, e).is_err());
    }
}
