//! The format of a [`FileStore`](super::FileStore): [`MAGIC`], and an entry for each commit.
//!
//! An entry has the length of its body, that length inverted, the body, and a checksum of the body and the
//! previous checksum. The body has the new revision in 8 bytes, and for each write the lengths of key and
//! value, followed by both. Lengths have 4 bytes. All numbers are little-endian.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::Revision;

pub(super) const MAGIC: Checksum = *b"strongroom log 1";
/// The length of the value of a deleted record.
const DELETED: u32 = u32::MAX;

pub(super) type Checksum = [u8; 16];

/// The records after some entries.
#[derive(Debug, Default)]
pub(super) struct Content {
    pub(super) revision: Revision,
    pub(super) records: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The bytes that the records take in an entry.
    pub(super) size: usize,
}

/// The end of the last whole entry. It identifies everything before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct End {
    pub(super) offset: usize,
    pub(super) checksum: Checksum,
}

impl Content {
    /// Writes or deletes a record. Returns whether that supersedes a value with any bytes.
    pub(super) fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> bool {
        let size = |value: &[u8]| 8 + key.len() + value.len();
        let old = match value {
            Some(value) => self.records.insert(key.to_owned(), value.to_owned()),
            None => self.records.remove(key),
        };
        self.size = self.size + value.map_or(0, size) - old.as_deref().map_or(0, size);
        old.is_some_and(|old| !old.is_empty())
    }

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

    /// Returns the entry that follows here, and its end.
    pub(super) fn append<'a>(
        self,
        revision: Revision,
        writes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> (Vec<u8>, Self) {
        let len = |bytes: &[u8]| u32::try_from(bytes.len()).expect("the size of a store is limited");
        let mut body = revision.to_le_bytes().to_vec();
        for (key, value) in writes {
            body.extend(len(key).to_le_bytes());
            body.extend(value.map_or(DELETED, len).to_le_bytes());
            body.extend_from_slice(key);
            body.extend_from_slice(value.unwrap_or_default());
        }
        let end = self.after(&body);
        ([&len(&body).to_le_bytes()[..], &(!len(&body)).to_le_bytes(), &body, &end.checksum].concat(), end)
    }

    fn after(self, body: &[u8]) -> Self {
        let hash = Sha256::new_with_prefix(self.checksum).chain_update(body).finalize();
        Self {
            offset: self.offset + 8 + body.len() + MAGIC.len(),
            checksum: std::array::from_fn(|at| hash[at]),
        }
    }
}

/// Returns whether a file has [`MAGIC`] with a higher number.
pub(super) fn is_of_later_version(file: &[u8]) -> bool {
    matches!(file.strip_prefix(&MAGIC[..MAGIC.len() - 1]), Some([b'2'..=b'9', ..]))
}

/// Reads a file. It ignores an entry that is cut off, as in a copy that was made during a commit. The error
/// describes any other damage. `on_replaced` gets the key of each value that a later entry supersedes.
pub(super) fn decode(file: &[u8], mut on_replaced: impl FnMut(&[u8])) -> Result<(Content, End), String> {
    let mut rest = file.strip_prefix(&MAGIC).ok_or("it isn't a store")?;
    let mut content = Content::default();
    let mut end = End::EMPTY;
    while let Some((len, inverted)) = take(&mut rest).zip(take(&mut rest)) {
        let damaged = move || format!("the entry at byte {} has a wrong checksum", end.offset);
        let len = u32::from_le_bytes(len);
        if len != !u32::from_le_bytes(inverted) {
            return Err(damaged());
        }
        let Some((body, checksum)) = rest.split_off(..len as usize).zip(take(&mut rest)) else { break };
        end = end.after(body);
        if end.checksum != checksum || content.apply_body(body, &mut on_replaced).is_none() {
            return Err(damaged());
        }
    }
    Ok((content, end))
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
    bytes.split_off(..N)?.try_into().ok()
}
