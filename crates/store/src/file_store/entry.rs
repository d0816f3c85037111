//! The file format of a [`FileStore`](super::FileStore): [`MAGIC`], followed by one entry for each commit.
//!
//! ```text
//! entry: body length (4) | inverted body length (4) | body | checksum (16)
//! body:  revision (8) | any number of writes
//! write: key length (4) | value length (4) | key | value
//! ```
//!
//! Numbers are little-endian. Each checksum covers the entry's body and the previous checksum. The inverted
//! length distinguishes a corrupt length from an entry that was cut short.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::Revision;

/// The first bytes of the file. They also serve as the previous checksum of the first entry.
pub(super) const MAGIC: Checksum = *b"strongroom log 1";
/// The value length that marks a write as a deletion.
const DELETED: u32 = u32::MAX;
/// The size of the two length fields at the start of an entry, or of a write.
const LENGTH_FIELDS_SIZE: usize = 4 + 4;
pub(super) const CHECKSUM_LEN: usize = 16;

pub(super) type Checksum = [u8; CHECKSUM_LEN];

/// The records that result from replaying entries.
#[derive(Debug, Default)]
pub(super) struct Content {
    pub(super) revision: Revision,
    pub(super) records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The number of bytes that the records would occupy in a single entry.
    pub(super) size: usize,
}

/// The end of the last complete entry. The checksums are chained, so the checksum identifies the whole log up
/// to this offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct End {
    pub(super) offset: usize,
    pub(super) checksum: Checksum,
}

/// The reason why a file can't be decoded.
#[derive(Debug, thiserror::Error)]
pub(super) enum DecodeError {
    #[error("it isn't a store")]
    WrongMagic,
    #[error("the entry at byte {offset} has a wrong checksum")]
    CorruptEntry { offset: usize },
}

impl Content {
    /// Writes or deletes a record. Returns whether the record had a non-empty value before.
    pub(super) fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        let old = match value {
            Some(value) => self.records.insert(key.to_owned(), value.to_owned()),
            None => self.records.remove(key),
        };

        self.size += encoded_size(key, value);
        self.size -= encoded_size(key, old.as_deref());
        old.is_some_and(|old| !old.is_empty())
    }

    /// Applies the body of an entry, and calls `on_replaced` with the key of each non-empty value that it
    /// overwrites or deletes. Returns `None` if the body is malformed.
    fn apply_body(&mut self, mut body: &[u8], on_replaced: &mut impl FnMut(&[u8])) -> Option<()> {
        self.revision = Revision::from_le_bytes(take(&mut body)?);

        while !body.is_empty() {
            let key_len = u32::from_le_bytes(take(&mut body)?);
            let value_len = u32::from_le_bytes(take(&mut body)?);
            let key = body.split_off(..key_len as usize)?;
            let value = if value_len == DELETED { None } else { Some(body.split_off(..value_len as usize)?) };

            if self.apply(key, value) {
                on_replaced(key);
            }
        }
        Some(())
    }
}

impl End {
    /// The end of a file without entries.
    pub(super) const EMPTY: Self = Self { offset: MAGIC.len(), checksum: MAGIC };

    /// Encodes the entry to be appended at this position. Returns the entry's bytes, and the new end of the
    /// log.
    pub(super) fn append<'a>(
        self,
        revision: Revision,
        writes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> (Vec<u8>, Self) {
        let mut body = revision.to_le_bytes().to_vec();
        for (key, value) in writes {
            body.extend(len_u32(key).to_le_bytes());
            body.extend(value.map_or(DELETED, len_u32).to_le_bytes());
            body.extend_from_slice(key);
            body.extend_from_slice(value.unwrap_or_default());
        }

        let end = self.after(&body);
        let len = len_u32(&body);
        let entry = [&len.to_le_bytes()[..], &(!len).to_le_bytes(), &body, &end.checksum].concat();
        (entry, end)
    }

    /// Returns the end of the log after a further entry with this `body`.
    fn after(self, body: &[u8]) -> Self {
        let hash = Sha256::new_with_prefix(self.checksum).chain_update(body).finalize();
        Self {
            offset: self.offset + LENGTH_FIELDS_SIZE + body.len() + CHECKSUM_LEN,
            checksum: std::array::from_fn(|index| hash[index]),
        }
    }
}

/// Returns whether `file` starts like [`MAGIC`], but with a higher version digit.
pub(super) fn has_later_version(file: &[u8]) -> bool {
    matches!(file.strip_prefix(&MAGIC[..MAGIC.len() - 1]), Some([b'2'..=b'9', ..]))
}

/// Replays the entries of a file, and calls `on_replaced` with the key of each value that a later entry
/// replaces.
///
/// A truncated last entry is ignored instead of rejected, because a copy of the file that was made during a
/// commit can end that way.
pub(super) fn decode(file: &[u8], mut on_replaced: impl FnMut(&[u8])) -> Result<(Content, End), DecodeError> {
    let mut rest = file.strip_prefix(&MAGIC).ok_or(DecodeError::WrongMagic)?;
    let mut content = Content::default();
    let mut end = End::EMPTY;

    while let Some((len, inverted_len)) = take(&mut rest).zip(take(&mut rest)) {
        let offset = end.offset;
        let len = u32::from_le_bytes(len);
        if len != !u32::from_le_bytes(inverted_len) {
            return Err(DecodeError::CorruptEntry { offset });
        }

        let Some((body, checksum)) = rest.split_off(..len as usize).zip(take(&mut rest)) else { break };
        end = end.after(body);
        if end.checksum != checksum || content.apply_body(body, &mut on_replaced).is_none() {
            return Err(DecodeError::CorruptEntry { offset });
        }
    }
    Ok((content, end))
}

/// Returns the number of bytes that a record occupies in an entry, or 0 if the record doesn't exist.
fn encoded_size(key: &[u8], value: Option<&[u8]>) -> usize {
    value.map_or(0, |value| LENGTH_FIELDS_SIZE + key.len() + value.len())
}

fn len_u32(bytes: &[u8]) -> u32 {
    u32::try_from(bytes.len()).expect("the size of a store is limited")
}

/// Removes the first `N` bytes from `bytes`, and returns them.
fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}
