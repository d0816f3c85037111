//! Certificate serial numbers with check digits, by which a CA recognizes its own serial numbers without a
//! record.
//!
//! Restoring a backup loses the records of newer certificates. With check digits, the CA can still revoke
//! those certificates, and yet reject a mistyped serial number. The check digits needn't be secret, because
//! only the CA's owner can revoke a certificate that has no record.

use sha2::{Digest, Sha256};
use strongroom_aws_pki::Serial;
use strongroom_crypto::random;

/// The number of random bytes in a serial number; the remaining bytes are check digits. Section 7.1 of the
/// CA/Browser Forum's Baseline Requirements requires at least eight.
const RANDOM_LEN: usize = 12;

/// Generates the serial number for a new certificate of the CA `ca_id`.
pub(crate) fn generate(ca_id: &str) -> Serial {
    with_check_digits(ca_id, Serial(random::bytes()))
}

/// Returns whether [`generate`] could have returned `serial` for the CA `ca_id`.
pub(crate) fn is_own(ca_id: &str, serial: Serial) -> bool {
    with_check_digits(ca_id, serial) == serial
}

/// Overwrites the end of a serial number with a digest of the CA's ID and the random bytes.
fn with_check_digits(ca_id: &str, Serial(mut bytes): Serial) -> Serial {
    let (random, check_digits) = bytes.split_at_mut(RANDOM_LEN);
    let digest = Sha256::new().chain_update(ca_id).chain_update(random).finalize();
    check_digits.copy_from_slice(&digest[..check_digits.len()]);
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
