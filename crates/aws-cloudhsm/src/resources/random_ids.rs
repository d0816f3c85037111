//! Generates resource IDs that match the patterns of the API's model.

use std::fmt;

use rand::TryRng as _;
use rand::rngs::SysRng;
use sha2::{Digest as _, Sha256};
use strongroom_aws::Exception;

use crate::errors;

/// The characters of cluster and HSM IDs. The model also allows upper case, which isn't generated.
const BASE32: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
const HEX: &[u8; 16] = b"0123456789abcdef";
const BASE32_ID_LEN: usize = 11;
const HEX_ID_LEN: usize = 17;

/// Generates a random ID in Base32, such as `cluster-...` or `hsm-...`.
pub(super) fn random_id<T: TryFrom<String, Error: fmt::Display>>(prefix: &str) -> Result<T, Exception> {
    generate(prefix, BASE32, BASE32_ID_LEN)
}

/// Generates a random ID in hexadecimal, such as `eni-...` or `sg-...`.
pub(super) fn random_hex_id<T: TryFrom<String, Error: fmt::Display>>(prefix: &str) -> Result<T, Exception> {
    generate(prefix, HEX, HEX_ID_LEN)
}

/// Returns an ID in the format of [`random_hex_id`] that is always the same for the same `seed`.
pub(super) fn derived_hex_id(prefix: &str, seed: &str) -> String {
    format_id(prefix, HEX, &Sha256::digest(seed.as_bytes())[..HEX_ID_LEN])
}

fn generate<T: TryFrom<String, Error: fmt::Display>>(
    prefix: &str,
    alphabet: &[u8],
    len: usize,
) -> Result<T, Exception> {
    // The buffer is sized for the longer of the two kinds of IDs.
    let mut random = [0; HEX_ID_LEN];
    SysRng.try_fill_bytes(&mut random).map_err(|error| {
        errors::internal(format!("the operating system returned no random numbers: {error}"))
    })?;

    T::try_from(format_id(prefix, alphabet, &random[..len]))
        .map_err(|error| errors::internal(error.to_string()))
}

/// Maps each byte to one character. The lengths of both alphabets divide 256, so all characters are equally
/// likely.
fn format_id(prefix: &str, alphabet: &[u8], bytes: &[u8]) -> String {
    let suffix: String =
        bytes.iter().map(|byte| char::from(alphabet[usize::from(*byte) % alphabet.len()])).collect();
    format!("{prefix}-{suffix}")
}
