//! Password hashing with Argon2id (RFC 9106).
//!
//! A hash is stored in the PHC string format:
//!
//! ```text
//! $argon2id$v=19$m=<KiB>,t=<passes>,p=1$<salt>$<output>
//! ```
//!
//! In this file, `phc` and "hash" mean the whole string, and "output" means its last field.

mod memory;

use argon2::password_hash::phc::{Output, ParamsString, Salt};
use argon2::{Algorithm, Argon2, Params, PasswordHash, Version};
use strongroom_model::{Error, Result, ReturnCode};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use crate::random;

/// The maximum memory cost, in KiB, of a hash that [`verify`] accepts.
const MAX_MEMORY_KIB: u32 = 256 * 1024;
/// The maximum number of passes of a hash that [`verify`] accepts.
const MAX_PASSES: u32 = 16;

/// The length of a salt in bytes, as RFC 9106 section 3.1 recommends.
const SALT_LEN: usize = 16;

/// The cost with which a daemon hashes new passwords. Each hash records its own parameters, so a daemon can
/// verify hashes of either cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HashCost {
    /// The parameters of OWASP's Password Storage Cheat Sheet. A hash takes about 12 ms and 19 MiB.
    Secure,
    /// The lowest parameters that Argon2 allows. They don't slow down guessing, so they're only for tests.
    Fast,
}

impl HashCost {
    fn params(self) -> Params {
        let (memory_kib, passes) = match self {
            Self::Secure => (19_456, 2),
            Self::Fast => (8, 1),
        };
        let lanes = 1;
        Params::new(memory_kib, passes, lanes, None).expect("the constants are valid parameters")
    }

    /// Returns a hash with this cost that no known password matches.
    fn dummy_hash(self) -> &'static str {
        match self {
            Self::Secure => {
                "$argon2id$v=19$m=19456,t=2,p=1$c3Ryb25ncm9vbS1kdW1teQ$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
            }
            Self::Fast => {
                "$argon2id$v=19$m=8,t=1,p=1$c3Ryb25ncm9vbS1kdW1teQ$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
            }
        }
    }

    /// Returns whether this cost is higher than the cost of the hash `phc`. Returns false for a malformed
    /// hash.
    pub fn exceeds(self, phc: &str) -> bool {
        let params = PasswordHash::new(phc).ok().and_then(|parsed| Params::try_from(&parsed).ok());
        params.is_some_and(|params| total_work(&params) < total_work(&self.params()))
    }
}

/// Returns the cost of a hash as a single number: its memory times its passes.
fn total_work(params: &Params) -> u64 {
    u64::from(params.m_cost()) * u64::from(params.t_cost())
}

/// Strips a leading byte-order mark and trailing line endings from a password. Files and secret stores often
/// add those characters, and a user couldn't type them at a prompt.
pub fn normalize(password: &[u8]) -> &[u8] {
    let mut stripped = password.strip_prefix("\u{feff}".as_bytes()).unwrap_or(password);
    while let [rest @ .., b'\r' | b'\n'] = stripped {
        stripped = rest;
    }
    stripped
}

/// Hashes a password with a new salt, after applying [`normalize`]. Returns a PHC string with everything that
/// [`verify`] needs.
///
/// # Errors
///
/// `DEVICE_MEMORY` if there isn't enough memory.
pub fn hash(password: &[u8], cost: HashCost) -> Result<String> {
    hash_exactly(normalize(password), cost)
}

/// Returns a stronger hash to replace `phc`. Returns `None` if `phc` is already as expensive as `cost`, or
/// doesn't match the password.
///
/// The new hash is computed from the form of the password that matched, normalized or not (see [`verify`]).
/// It therefore accepts the same passwords as the old hash.
///
/// # Errors
///
/// `DEVICE_MEMORY` if there isn't enough memory.
pub fn rehash(password: &[u8], phc: &str, cost: HashCost) -> Result<Option<String>> {
    if !cost.exceeds(phc) {
        return Ok(None);
    }

    let matching_form = [password, normalize(password)].into_iter().find(|password| matches(password, phc));
    matching_form.map(|password| hash_exactly(password, cost)).transpose()
}

/// Hashes a password with a new salt, without stripping any characters.
fn hash_exactly(password: &[u8], cost: HashCost) -> Result<String> {
    let params = cost.params();
    let salt = random::bytes::<SALT_LEN>();
    let output = argon2id(&params, password, &salt, Params::DEFAULT_OUTPUT_LEN).ok_or_else(out_of_memory)?;

    let hash = PasswordHash {
        algorithm: Algorithm::Argon2id.ident(),
        version: Some(Version::V0x13.into()),
        params: ParamsString::try_from(&params).map_err(|_| out_of_memory())?,
        salt: Some(Salt::new(&salt).map_err(|_| out_of_memory())?),
        hash: Some(Output::new(&output).map_err(|_| out_of_memory())?),
    };
    Ok(hash.to_string())
}

/// Returns whether a password matches the hash `phc`, either unchanged or after applying [`normalize`]. No
/// password matches a malformed hash, or a hash with excessive costs.
///
/// The unchanged form is accepted for hashes from version 0.1.0, which didn't normalize passwords. Their
/// users must still be able to log in with the same password file. The forms are tried here rather than by
/// the client, so that they count as one login attempt instead of two.
///
/// Verification takes the same time for right and wrong passwords, and at least as long as [`verify_dummy`].
pub fn verify(password: &[u8], phc: &str, cost: HashCost) -> bool {
    // A hash that is cheaper than `cost` would verify faster than the dummy for an unknown user, and so
    // reveal that this user exists. The extra dummy verification makes the call at least as slow.
    if cost.exceeds(phc) {
        verify_dummy(password, cost);
    }

    // `|` doesn't short-circuit, so the timing doesn't reveal whether the unchanged form has matched.
    let stripped = normalize(password);
    matches(password, phc) | (stripped.len() < password.len() && matches(stripped, phc))
}

/// Does the work of [`verify`] for a user who doesn't exist, so that the response time doesn't reveal which
/// users exist.
pub fn verify_dummy(password: &[u8], cost: HashCost) {
    let matched = std::hint::black_box(verify(password, cost.dummy_hash(), cost));
    debug_assert!(!matched, "nobody knows a password of the dummy");
}

/// Replaces the output of a hash with zeros. The result keeps the salt and the cost that [`recompute`] needs,
/// but reveals nothing about the password. Returns `None` if the hash is malformed.
pub fn redact_output(phc: &str) -> Option<String> {
    let parsed = PasswordHash::new(phc).ok()?;
    let zeros = Output::new(&vec![0; parsed.hash?.len()]).ok()?;
    Some(PasswordHash { hash: Some(zeros), ..parsed }.to_string())
}

/// Hashes a password, without normalizing it, with the salt and the cost of the hash `phc`. Returns `None` if
/// that hash is malformed, uses another algorithm or has excessive costs.
pub fn recompute(password: &[u8], phc: &str) -> Option<String> {
    let parsed = PasswordHash::new(phc).ok()?;
    Some(PasswordHash { hash: Some(compute_output(password, &parsed)?), ..parsed }.to_string())
}

/// Returns whether exactly these bytes match the hash `phc`. The outputs are compared in constant time.
fn matches(password: &[u8], phc: &str) -> bool {
    let Ok(parsed) = PasswordHash::new(phc) else { return false };
    let Some(output) = compute_output(password, &parsed) else { return false };
    parsed.hash.is_some_and(|expected| bool::from(output.as_bytes().ct_eq(expected.as_bytes())))
}

/// Computes the output for a password with the salt and the parameters of `template`. Returns `None` if the
/// template uses another algorithm or has excessive costs.
fn compute_output(password: &[u8], template: &PasswordHash) -> Option<Output> {
    let params = Params::try_from(template).ok()?;
    let is_supported =
        template.algorithm == Algorithm::Argon2id.ident() && template.version == Some(Version::V0x13.into());
    if !is_supported || params.m_cost() > MAX_MEMORY_KIB || params.t_cost() > MAX_PASSES {
        return None;
    }

    Output::new(&argon2id(&params, password, &template.salt?, template.hash?.len())?).ok()
}

/// Computes `len` bytes of Argon2id, in working memory from the shared pool.
fn argon2id(params: &Params, password: &[u8], salt: &[u8], len: usize) -> Option<Zeroizing<Vec<u8>>> {
    let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, params.clone());
    let mut output = Zeroizing::new(vec![0; len]);

    memory::with_blocks(params.block_count(), |blocks| {
        argon2.hash_password_into_with_memory(password, salt, &mut output, blocks)
    })
    .ok()?;
    Some(output)
}

fn out_of_memory() -> Error {
    Error::new(ReturnCode::DEVICE_MEMORY, "no memory to hash a password; 19 MiB are needed")
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::HashCost::{Fast, Secure};
    use super::*;

    fn hash(password: &[u8]) -> Result<String> {
        super::hash(password, Secure)
    }

    fn verify(password: &[u8], phc: &str) -> bool {
        super::verify(password, phc, Secure)
    }

    #[test]
    fn only_right_password_verifies() {
        let phc = hash(b"correct horse").unwrap();
        assert!(phc.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{phc}");
        assert!(verify(b"correct horse", &phc));
        assert!(!verify(b"correct horsf", &phc));
        assert!(!verify(b"", &phc));
        assert!(!verify(b"correct horse\0", &phc));
    }

    #[test]
    fn bom_and_line_end_are_not_part_of_password() {
        for given in ["secret", "secret\n", "secret\r\n", "\u{feff}secret", "\u{feff}secret\r\n\n"] {
            assert!(verify(b"secret", &hash(given.as_bytes()).unwrap()), "{given:?}");
            assert!(verify(given.as_bytes(), &hash(b"secret").unwrap()), "{given:?}");
        }
        for other in ["secret ", " secret", "sec\nret", "\nsecret", "secret\0"] {
            assert!(!verify(other.as_bytes(), &hash(b"secret").unwrap()), "{other:?}");
        }
    }

    #[test]
    fn a_password_that_was_hashed_with_a_line_end_still_works() {
        let phc = hash_exactly(b"secret\n", Secure).unwrap();
        assert!(verify(b"secret\n", &phc));
        assert!(!verify(b"secret", &phc));
    }

    #[test]
    fn hashes_are_salted() {
        assert_ne!(hash(b"same").unwrap(), hash(b"same").unwrap());
    }

    /// The one-lane relative of RFC 9106's vectors from the reference implementation's own tests.
    #[test]
    fn a_hash_of_the_reference_implementation() {
        let phc = "$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
        assert!(verify(b"password", phc));
        assert!(!verify(b"passwore", phc));
    }

    #[test]
    fn malformed_hash_matches_no_password() {
        let good = hash(b"x").unwrap();
        let mut strings = vec![
            String::new(),
            "$".into(),
            "x".into(),
            "$argon2id$v=19$m=4294967295,t=2,p=1$c29tZXNhbHQ$AAAA".into(),
            "$argon2id$v=19$m=65536,t=4294967295,p=1$c29tZXNhbHQ$AAAAAAAAAAAAAAAAAAAAAA".into(),
            "$scrypt$ln=16,r=8,p=1$aM15713r3Xsvxbi31lqr1Q$nFNh2CVHVjNldFVKDHDlm4CbdRSCdEBsjjJxD+iCs5E".into(),
        ];
        strings.extend((0..good.len()).map(|len| good[..len].to_string()).filter(|cut| {
            // Cut in the hash itself it's still a well-formed, shorter hash; that matches nothing too, but
            // takes a while to say so.
            cut.matches('$').count() < 5
        }));
        for string in strings {
            assert!(!verify(b"x", &string), "{string:?}");
        }
    }

    /// By its parameters rather than by the clock, which is of no use on a busy machine; that the work is
    /// done at all the clock does tell, since nothing fills 19 MiB twice in a millisecond.
    #[test]
    fn the_dummy_costs_the_same() {
        for cost in [Secure, Fast] {
            let real = super::hash(b"x", cost).unwrap();
            let (real, dummy) =
                (PasswordHash::new(&real).unwrap(), PasswordHash::new(cost.dummy_hash()).unwrap());
            assert_eq!(dummy.algorithm, real.algorithm);
            assert_eq!(dummy.version, real.version);
            assert_eq!(dummy.params, real.params);
            assert_eq!(dummy.salt.unwrap().len(), real.salt.unwrap().len());
            assert_eq!(dummy.hash.unwrap().len(), real.hash.unwrap().len());
        }
        let start = Instant::now();
        verify_dummy(b"y", Secure);
        assert!(start.elapsed() > Duration::from_millis(1), "the dummy isn't even computed");
    }

    #[test]
    fn rehash_only_raises_the_cost() {
        let (fast, secure) = (super::hash(b"secret", Fast).unwrap(), hash(b"secret").unwrap());
        assert!(fast.starts_with("$argon2id$v=19$m=8,t=1,p=1$"), "{fast}");
        let raised = rehash(b"secret", &fast, Secure).unwrap().unwrap();
        assert!(raised.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{raised}");
        for (phc, cost) in [(&fast, Fast), (&secure, Fast), (&secure, Secure)] {
            assert_eq!(rehash(b"secret", phc, cost).unwrap(), None);
        }
        assert_eq!(rehash(b"wrong", &fast, Secure).unwrap(), None);
    }

    #[test]
    fn rehash_accepts_the_same_line_ends_as_before() {
        for hashed in ["secret", "secret\n"] {
            let old = hash_exactly(hashed.as_bytes(), Fast).unwrap();
            let new = rehash(b"secret\n", &old, Secure).unwrap().unwrap();
            for given in ["secret", "secret\n", "secret\r\n"].map(str::as_bytes) {
                assert_eq!(verify(given, &new), verify(given, &old), "{hashed:?}, {given:?}");
            }
        }
    }
}
