//! Generates random ids that match the patterns of the API's model.

use std::fmt;

use rand::TryRng as _;
use rand::rngs::SysRng;
use sha2::{Digest as _, Sha256};
use strongroom_aws::Exception;

use crate::errors;

/// The characters of the API's ids, without upper case.
const LETTERS: &[u8; 32] = b"abcdefghijklmnopqrstuvwxyz234567";
const HEX: &[u8; 16] = b"0123456789abcdef";
const ID_LEN: usize = 11;
const HEX_LEN: usize = 17;

/// Generates an id such as `cluster-...` or `hsm-...`.
pub(super) fn id<T: TryFrom<String, Error: fmt::Display>>(prefix: &str) -> Result<T, Exception> {
    generate(prefix, LETTERS, ID_LEN)
}

/// Generates an id such as `eni-...` or `sg-...`.
pub(super) fn hex_id<T: TryFrom<String, Error: fmt::Display>>(prefix: &str) -> Result<T, Exception> {
    generate(prefix, HEX, HEX_LEN)
}

/// Returns an id as [`hex_id`] does, always the same for the same seed.
pub(super) fn hex_id_of(prefix: &str, seed: &str) -> String {
    let digest = Sha256::digest(seed.as_bytes());
    let digits = digest.iter().take(HEX_LEN).map(|byte| char::from(HEX[usize::from(byte % 16)]));
    format!("{prefix}-{}", digits.collect::<String>())
}

fn generate<T: TryFrom<String, Error: fmt::Display>>(
    prefix: &str,
    alphabet: &[u8],
    len: usize,
) -> Result<T, Exception> {
    let mut random = [0; HEX_LEN];
    SysRng.try_fill_bytes(&mut random).map_err(|error| {
        errors::internal(format!("the operating system returned no random numbers: {error}"))
    })?;
    // The lengths of both alphabets divide 256, so all characters are equally likely.
    let letters =
        random.iter().take(len).map(|byte| char::from(alphabet[usize::from(*byte) % alphabet.len()]));
    T::try_from(format!("{prefix}-{}", letters.collect::<String>()))
        .map_err(|error| errors::internal(error.to_string()))
}
