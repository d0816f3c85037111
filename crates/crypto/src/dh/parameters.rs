//! Generates domain parameters for Diffie-Hellman and DSA: a prime p, a base and, except for PKCS #3
//! Diffie-Hellman (`KeyType::Dh`), a subprime q. The subprime is the order of the base.

use strongroom_model::{
    Algorithm, AttributeType, Attributes, Blob, Error, Hash, KeyType, Params, Result, ReturnCode, leniency,
};

use super::group::{ffdhe_prime, power_of_two};
use crate::digest::digest;
use crate::ffi::bignum::Number;
use crate::ffi::prime::are_prime_searches_stopped;
use crate::ffi::{AwsLcError, dh as ffi};
use crate::operations::family::{KeyGeneration, Parameters, bad_params, check_no_params};
use crate::random;

/// The maximum size of a generated prime in bits. Finding a larger prime takes many seconds.
const MAX_NEW_PRIME_BITS: u64 = 3072;
/// The maximum size of a generated safe prime in bits. Finding a larger safe prime takes many seconds.
const MAX_NEW_SAFE_PRIME_BITS: u32 = 1536;

/// Generates parameters with the sizes in `PRIME_BITS` and, for X9.42 and DSA, `SUBPRIME_BITS`.
///
/// For Diffie-Hellman, the result is a group with a safe prime, unless an X9.42 template requests a smaller
/// subprime. In that case, and for DSA, both primes are generated such that q divides p - 1.
pub(super) fn generate(keygen: &KeyGeneration<'_>, template: &Attributes) -> Result<Parameters> {
    let seeded = SeededGenerator::from_params(keygen)?;
    let bits = template.ulong(AttributeType::PRIME_BITS).ok_or_else(|| {
        Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "CKA_PRIME_BITS is missing from the template")
    })?;
    let subprime_bits = template.ulong(AttributeType::SUBPRIME_BITS);
    let key_type = keygen.spec.key_type;

    let is_diffie_hellman = matches!(key_type, Some(KeyType::Dh | KeyType::X942Dh));
    // The subprime of a safe prime is (p - 1) / 2, which has one bit less than p.
    let allows_safe_prime =
        subprime_bits.is_none_or(|subprime_bits| subprime_bits.checked_add(1) == Some(bits));
    if is_diffie_hellman && allows_safe_prime {
        let include_subprime = key_type == Some(KeyType::X942Dh);
        return safe_prime_group(bits, include_subprime);
    }

    // The default sizes are those of FIPS 186-4 section 4.2.
    let subprime_bits = subprime_bits.unwrap_or(if bits <= 1024 { 160 } else { 256 });
    // `KeyType::Dh` (PKCS #3) gets here only if its template requests a subprime size that a safe prime can't
    // have. That is rejected, because PKCS #3 parameters have no subprime.
    if key_type == Some(KeyType::Dh)
        || !(u64::from(min_prime_bits())..=MAX_NEW_PRIME_BITS).contains(&bits)
        || !bits.is_multiple_of(256)
        || !matches!(subprime_bits, 160 | 224 | 256)
    {
        return Err(unsupported_size(format!(
            "new parameters have primes of 1,024 to {MAX_NEW_PRIME_BITS} bits in steps of 256 and subprimes of 160, 224 or 256, \
             not {bits} and {subprime_bits}"
        )));
    }
    subprime_group(bits as u32, subprime_bits as u32, seeded)
}

/// Returns a group with a safe prime and the base 2. Up to `MAX_NEW_SAFE_PRIME_BITS`, the prime is newly
/// generated. For a larger size, it's the well-known prime of RFC 7919.
fn safe_prime_group(bits: u64, include_subprime: bool) -> Result<Parameters> {
    let min_bits = min_prime_bits();
    let prime_bits = u32::try_from(bits).unwrap_or(u32::MAX);
    let prime = if (min_bits..=MAX_NEW_SAFE_PRIME_BITS).contains(&prime_bits) {
        &ffi::generate_safe_prime(prime_bits)?
    } else {
        ffdhe_prime(prime_bits).ok_or_else(|| {
            unsupported_size(format!(
                "there are groups of {min_bits} to 1536, 2048, 3072, 4096, 6144 and 8192 bits, not of {bits}"
            ))
        })?
    };

    let mut attributes = Attributes::new()
        .with(AttributeType::PRIME, prime.to_bytes())
        .with(AttributeType::BASE, &[2][..])
        .with(AttributeType::PRIME_BITS, bits);
    if include_subprime {
        attributes.set(AttributeType::SUBPRIME, prime.sub_u64(1)?.halved()?.to_bytes());
        attributes.set(AttributeType::SUBPRIME_BITS, bits - 1);
    }
    Ok(Parameters { attributes, seed: Blob::new() })
}

/// Generates a group whose order is a subprime of `subprime_bits` bits. With a `seeded` generator, the primes
/// are derived from a seed. Otherwise AWS-LC generates them.
fn subprime_group(bits: u32, subprime_bits: u32, seeded: Option<SeededGenerator>) -> Result<Parameters> {
    let Primes { prime, subprime, seed } = match seeded {
        Some(generator) => generator.generate_primes(bits, subprime_bits)?,
        None => {
            let subprime = ffi::generate_prime(subprime_bits, None)?;
            // With p = 1 mod 2q, p is odd, and q divides p - 1.
            let prime = ffi::generate_prime(bits, Some(&subprime.add(&subprime)?))?;
            Primes { prime, subprime, seed: Blob::new() }
        }
    };
    let base = find_base(&prime, &subprime)?;

    let attributes = Attributes::new()
        .with(AttributeType::PRIME, prime.to_bytes())
        .with(AttributeType::SUBPRIME, subprime.to_bytes())
        .with(AttributeType::BASE, base.to_bytes())
        .with(AttributeType::PRIME_BITS, u64::from(bits))
        .with(AttributeType::SUBPRIME_BITS, u64::from(subprime_bits));
    Ok(Parameters { attributes, seed })
}

fn min_prime_bits() -> u32 {
    *leniency::prime_bits(KeyType::Dh).start()
}

fn unsupported_size(message: String) -> Error {
    Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, message)
}

/// A prime p and a subprime that divides p - 1. `seed` is empty unless both were derived from a seed.
struct Primes {
    prime: Number,
    subprime: Number,
    seed: Blob,
}

/// Generates primes verifiably from a random seed (FIPS 186-4 appendix A.1.1.2).
struct SeededGenerator {
    hash: Hash,
    /// The length of the seed in bytes.
    seed_len: usize,
}

impl SeededGenerator {
    /// The number of Miller-Rabin rounds, which is more than FIPS 186-4 table C.1 requires.
    const MILLER_RABIN_ROUNDS: u32 = 64;

    /// Validates the mechanism's parameters. Returns `None` for a mechanism that doesn't use a seed.
    fn from_params(keygen: &KeyGeneration<'_>) -> Result<Option<Self>> {
        if keygen.spec.algorithm != Algorithm::SeededParameterGen {
            check_no_params(keygen.params)?;
            return Ok(None);
        }

        let Params::ParameterSeed { hash, len } = keygen.params else {
            return Err(bad_params(
                "these parameters are made from a seed by a hash: CK_DSA_PARAMETER_GEN_PARAM",
            ));
        };
        Ok(Some(Self { hash: *hash, seed_len: usize::from(*len) }))
    }

    /// Tries random seeds until one yields both primes.
    fn generate_primes(&self, bits: u32, subprime_bits: u32) -> Result<Primes> {
        let subprime_len = subprime_bits as usize / 8;
        if self.hash.len() < subprime_len || self.seed_len < subprime_len {
            return Err(bad_params(format!(
                "a subprime of {subprime_bits} bits needs a hash and a seed of at least that length"
            )));
        }

        loop {
            // The candidate for the subprime is the end of the seed's digest. Setting the highest bit ensures
            // its size, and setting the lowest bit makes it odd.
            let seed = random::blob(self.seed_len);
            let mut candidate = digest(self.hash, &[&seed]);
            candidate.drain(..candidate.len() - subprime_len);
            candidate[0] |= 0x80;
            candidate[subprime_len - 1] |= 1;

            let subprime = Number::from_bytes(&candidate)?;
            if ffi::is_prime(&subprime, Self::MILLER_RABIN_ROUNDS)?
                && let Some(prime) = self.find_prime(&seed, &subprime, bits)?
            {
                return Ok(Primes { prime, subprime, seed });
            }
        }
    }

    /// Searches for a prime p such that `subprime` divides p - 1 (steps 10 and 11 of FIPS 186-4 appendix
    /// A.1.1.2). Returns `None` if the seed yields no such prime.
    fn find_prime(&self, seed: &[u8], subprime: &Number, bits: u32) -> Result<Option<Number>> {
        let twice_subprime = subprime.add(subprime)?;
        let min_prime = power_of_two(bits - 1)?;
        let one = Number::from_u64(1)?;

        let mut counter = seed.to_vec();
        for _ in 0..4 * bits {
            // Adding 1 and subtracting the remainder makes the candidate congruent to 1 modulo twice the
            // subprime. The candidate is then odd, and the subprime divides the candidate minus 1.
            let x = Number::from_bytes(&self.next_candidate(&mut counter, bits as usize / 8))?;
            let remainder = x.modulo(&twice_subprime)?;
            let candidate = x.add(&one)?.sub(&remainder)?;

            // This loop doesn't run in AWS-LC's cancelable search, so it checks for a shutdown itself.
            if are_prime_searches_stopped() {
                return Err(AwsLcError.into());
            }
            if candidate >= min_prime && ffi::is_prime(&candidate, Self::MILLER_RABIN_ROUNDS)? {
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }

    /// Hashes successive values of `counter` into a big-endian number of `len` bytes whose highest bit is
    /// set.
    fn next_candidate(&self, counter: &mut [u8], len: usize) -> Vec<u8> {
        let blocks = len.div_ceil(self.hash.len());
        let mut candidate = Vec::with_capacity(blocks * self.hash.len());
        for _ in 0..blocks {
            increment(counter);
            // Each digest is prepended, because the first digest is the least significant.
            candidate.splice(..0, digest(self.hash, &[counter]));
        }

        candidate.drain(..candidate.len() - len);
        candidate[0] |= 0x80;
        candidate
    }
}

/// Adds 1 to a big-endian number, and wraps around on overflow.
fn increment(bytes: &mut [u8]) {
    for byte in bytes.iter_mut().rev() {
        *byte = byte.wrapping_add(1);
        if *byte != 0 {
            return;
        }
    }
}

/// Finds a generator of the subgroup whose order is `subprime` (FIPS 186-4 appendix A.2.1).
fn find_base(prime: &Number, subprime: &Number) -> Result<Number> {
    // Raising any number to the cofactor yields either 1 or a generator, so the first try nearly always
    // succeeds.
    let cofactor = prime.sub_u64(1)?.div(subprime)?;
    for candidate in 2..100 {
        let base = Number::from_u64(candidate)?.mod_exp(&cofactor, prime)?;
        if base.bits() > 1 {
            return Ok(base);
        }
    }

    Err(Error::new(ReturnCode::FUNCTION_FAILED, "no number below 100 generates the group; try again"))
}
