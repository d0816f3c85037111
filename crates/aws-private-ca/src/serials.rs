//! Serial numbers that an authority recognizes without a record, so that it can revoke what it has issued
//! after its backup, and still refuses a mistyped number. The check digits are no secret: only the
//! authority's owner can use them.

use sha2::{Digest, Sha256};
use strongroom_aws_pki::Serial;
use strongroom_crypto::random;

/// The number of random bytes. The CA/Browser Forum's Baseline Requirements, section 7.1, ask for eight.
const RANDOM_LEN: usize = 12;

/// Generates a serial number for a certificate of the authority with this ID.
pub(crate) fn generate(authority: &str) -> Serial {
    with_check_digits(authority, Serial(random::bytes()))
}

/// Returns whether [`generate`] can have returned a serial number.
pub(crate) fn is_own(authority: &str, serial: Serial) -> bool {
    with_check_digits(authority, serial) == serial
}

fn with_check_digits(authority: &str, Serial(mut bytes): Serial) -> Serial {
    let (random, check) = bytes.split_at_mut(RANDOM_LEN);
    let digest = Sha256::new().chain_update(authority).chain_update(random).finalize();
    check.copy_from_slice(&digest[..check.len()]);
    Serial(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_and_foreign_serial_numbers_are_not_own() {
        let serial = with_check_digits("one", Serial([7; 16]));
        assert!(is_own("one", serial) && is_own("one", generate("one")) && !is_own("other", serial));
        for at in 0..16 {
            let mut mistyped = serial;
            mistyped.0[at] ^= 1;
            assert!(!is_own("one", mistyped), "{at}");
        }
    }
}
