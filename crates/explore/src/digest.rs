//! The short hash from which the IDs of findings and runs are built.

use sha2::{Digest, Sha256};

/// The length of a hash in bytes, before hexadecimal encoding.
const DIGEST_LEN: usize = 6;

/// Returns a truncated SHA-256 hash in hexadecimal. Users store finding IDs that are built from this hash, so
/// the algorithm must never change.
pub fn digest(text: &str) -> String {
    strongroom_model::hex(&Sha256::digest(text)[..DIGEST_LEN])
}
