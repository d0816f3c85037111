//! Strongroom's own RSA key generator, which searches for primes on several threads (FIPS 186-5 appendix
//! A.1.3). It's used in daemons that serve tests, and for key sizes that AWS-LC's generator doesn't support.
//!
//! AWS-LC draws and tests the candidates. Candidates are independent of each other, so the threads search
//! separately, and the first two primes that they find become the key.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use strongroom_model::Result;
use strongroom_os::cores::{self, Load};

use super::RsaPrivate;
use crate::ffi::AwsLcError;
use crate::ffi::bignum::Number;
use crate::ffi::dh::random_in_range;
use crate::ffi::prime::{self, PrimeSpec, always_proceed};
use crate::ffi::rsa::PrivateNumbers;

/// The two primes must differ somewhere in this many leading bits, because close primes make the modulus
/// easy to factor.
const PRIME_DISTANCE_BITS: u32 = 100;
/// The maximum number of threads for one key. More threads gain nothing, because the time is then dominated
/// by the final primality test, which runs on a single thread.
const MAX_THREADS: usize = 16;

/// The number of threads in this process that are searching on behalf of a waiting caller. Background
/// searches for prepared keys don't count.
static FOREGROUND_THREADS: AtomicUsize = AtomicUsize::new(0);

/// The modulus size and the public exponent of a key to generate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeySpec {
    pub(super) bits: u32,
    exponent: u64,
}

/// The state that all threads of the search for one key share.
struct Search {
    spec: KeySpec,
    e: Number,
    /// The two primes of the key. Any thread can fill a slot, and the second slot is filled last.
    primes: [OnceLock<Number>; 2],
}

/// A guard that counts one thread in [`FOREGROUND_THREADS`] until the guard is dropped.
struct ForegroundThread;

impl KeySpec {
    /// Creates a spec. `exponent` is big-endian, and must be below 2^64.
    pub(super) fn new(bits: u32, exponent: &[u8]) -> Self {
        Self { bits, exponent: exponent.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)) }
    }
}

/// Generates a key for a waiting caller. The calling thread searches. Whenever it notices an idle core, it
/// starts another thread that joins the search.
pub(super) fn on_idle_cores(spec: KeySpec) -> Result<RsaPrivate> {
    let search = Search::new(spec)?;
    let _this_thread = ForegroundThread::new();

    thread::scope(|scope| {
        let search = &search;
        let mut threads = 1;
        // The callback never cancels the search. It's used because it runs regularly, and can add threads.
        search.run(|| {
            if threads < MAX_THREADS && has_idle_core() {
                threads += 1;
                let guard = ForegroundThread::new();
                // A failure to start the thread is ignored, because the search then merely takes longer.
                let _ = thread::Builder::new().name("primes".to_owned()).spawn_scoped(scope, move || {
                    search.run(always_proceed);
                    drop(guard);
                });
            }
            true
        });
    });

    search.into_key()
}

/// Returns whether a core is free of both foreground searches and other load. An unknown load counts as idle.
fn has_idle_core() -> bool {
    FOREGROUND_THREADS.load(Ordering::Relaxed) < cores::available()
        && Load::now().is_none_or(Load::has_idle_core)
}

/// Generates a key on the calling thread alone. Fails once `proceed` returns false.
pub(super) fn on_this_thread(spec: KeySpec, proceed: impl FnMut() -> bool) -> Result<RsaPrivate> {
    let search = Search::new(spec)?;
    search.run(proceed);
    search.into_key()
}

/// Returns whether any caller in this process is waiting for [`on_idle_cores`].
pub(super) fn has_waiting_caller() -> bool {
    FOREGROUND_THREADS.load(Ordering::Relaxed) > 0
}

impl Search {
    fn new(spec: KeySpec) -> Result<Self> {
        Ok(Self { spec, e: Number::from_u64(spec.exponent)?, primes: Default::default() })
    }

    /// Searches until both primes are found, or until the search fails or `proceed` cancels it. A failure
    /// leaves a prime missing, which [`Self::into_key`] reports.
    fn run(&self, mut proceed: impl FnMut() -> bool) {
        let [first, second] = &self.primes;
        let spec = PrimeSpec { bits: self.spec.bits / 2, ..PrimeSpec::default() };

        // Once both slots are filled, the callback cancels the current search, and its error ends the loop.
        while let Ok(prime) = prime::search(spec, &mut || second.get().is_none() && proceed()) {
            if self.is_usable(&prime) {
                // If other threads have filled both slots, the surplus prime is dropped, which wipes it.
                let _ = first.set(prime).or_else(|prime| second.set(prime));
            }
        }
    }

    /// Returns whether `prime - 1` is coprime to the public exponent. Otherwise no private exponent exists.
    fn is_usable(&self, prime: &Number) -> bool {
        prime.sub_u64(1).and_then(|totient| totient.gcd(&self.e)).is_ok_and(|gcd| gcd.is_one())
    }

    fn into_key(self) -> Result<RsaPrivate> {
        let [Some(first), Some(second)] = self.primes.map(OnceLock::into_inner) else {
            return Err(prime::prime_search_cancellation().unwrap_or_else(|| AwsLcError.into()));
        };
        RsaPrivate::from_numbers(&compute_components(first, second, self.e)?)
    }
}

impl ForegroundThread {
    fn new() -> Self {
        FOREGROUND_THREADS.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for ForegroundThread {
    fn drop(&mut self) {
        FOREGROUND_THREADS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Computes the components of a key from its two primes, in either order.
///
/// Fails if the primes are too close or the private exponent is too small. With a working random number
/// generator, that happens once in 2^96 keys.
fn compute_components(p: Number, q: Number, e: Number) -> std::result::Result<PrivateNumbers, AwsLcError> {
    let (p, q) = if p > q { (p, q) } else { (q, p) };
    let p_minus_1 = p.sub_u64(1)?;
    let q_minus_1 = q.sub_u64(1)?;

    let d = e.mod_inverse(&least_common_multiple(&p_minus_1, &q_minus_1)?)?;
    if p.sub(&q)?.bits() <= p.bits() - PRIME_DISTANCE_BITS || d.bits() <= p.bits() {
        return Err(AwsLcError);
    }

    // dp and dq are usually computed by reducing d, but that needs a division, which isn't constant-time.
    // Inverting e gives the same values in constant time. qinv is computed as q^(p-2) mod p (Fermat's little
    // theorem).
    let dp = e.mod_inverse(&p_minus_1)?;
    let dq = e.mod_inverse(&q_minus_1)?;
    let qinv = q.mod_exp(&p.sub_u64(2)?, &p)?;

    Ok(PrivateNumbers { n: p.mul(&q)?, e, d, p, q, dp, dq, qinv })
}

/// Computes the least common multiple of two secret numbers as `a * b / gcd(a, b)`.
///
/// AWS-LC exports no constant-time division, so the quotient is blinded: the function computes
/// `(a * b + blinding * gcd) / gcd - blinding`, with a random `blinding` of twice the quotient's size.
///
/// The timing of the division can then leak only the gcd. That is harmless for p - 1 and q - 1, whose gcd is
/// a small factor of the public number n - 1.
fn least_common_multiple(a: &Number, b: &Number) -> std::result::Result<Number, AwsLcError> {
    let product = a.mul(b)?;
    let gcd = a.gcd(b)?;

    // The blinding needs twice as many bits as the product, which is four times as many as `a`. In bytes,
    // that is `a.bits() / 2`.
    let limit = Number::from_bytes(&vec![u8::MAX; a.bits() as usize / 2])?;
    let blinding = random_in_range(0, &limit)?;
    product.add(&blinding.mul(&gcd)?)?.div(&gcd)?.sub(&blinding)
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
        assert!(compute_components(p.sub_u64(0).unwrap(), p, e).is_err());
    }
}
