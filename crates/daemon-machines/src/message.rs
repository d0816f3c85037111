//! Encodes the values that machines exchange through etcd: one byte for the format, followed by the content.

use strongroom_formats::{NEWEST as NEWEST_FORMAT, Stored, read, write};

/// A message from another machine can't be decoded, probably because that machine runs another version.
#[derive(Debug, thiserror::Error)]
#[error("a message comes from a different version of Strongroom: use the same version on all machines")]
pub struct OtherVersionError;

/// Encodes a message in the newest format.
pub(super) fn encode(content: &impl Stored) -> Vec<u8> {
    [&[NEWEST_FORMAT][..], &write(content)].concat()
}

/// Decodes a message in any format that this version knows.
pub(super) fn decode<T: Stored>(value: &[u8]) -> Result<T, OtherVersionError> {
    // Treat an empty value as format 0 without content, which `read` rejects.
    let (format, content) = value.split_first().unwrap_or((&0, &[]));
    read(*format, content).map_err(|_| OtherVersionError)
}
