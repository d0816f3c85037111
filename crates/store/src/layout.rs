//! Maps records to the entries of sled's tree.
//!
//! sled writes a page (up to 17 entries, plus those of a merged page) as one log message. A message above
//! 128 KiB goes into a separate file in `blobs/`, so flushing sled's data file wouldn't make it durable. To
//! stay below that size, each value is split into small *parts*, and each part is an entry of its own.
//!
//! ```text
//! entry key: "r" | key length (2, big-endian) | record's key | part number (2, big-endian)
//! ```

use crate::MAX_KEY;

/// The key of the entry that holds the store's [`State`](crate::fingerprint::State).
pub(crate) const STATE_KEY: &[u8] = b"m/state";
/// The maximum size of a part, in bytes. Even with the longest key, 20 entries of this size stay below
/// 128 KiB.
pub(crate) const MAX_PART_SIZE: usize = 6 * 1024;

/// The first byte of the key of each entry that holds a part of a record.
const RECORD_TAG: u8 = b'r';

/// The number of bytes that an entry key has in addition to the record's key.
const ENTRY_KEY_OVERHEAD: usize = 1 + 2 + 2;

/// Splits a value into parts. An empty value has one empty part.
pub(crate) fn parts(value: &[u8]) -> impl Iterator<Item = &[u8]> {
    let empty_part: Option<&[u8]> = if value.is_empty() { Some(&[]) } else { None };
    empty_part.into_iter().chain(value.chunks(MAX_PART_SIZE))
}

/// Returns the number of parts of a value with `len` bytes.
pub(crate) fn part_count(len: usize) -> usize {
    len.div_ceil(MAX_PART_SIZE).max(1)
}

/// Returns the key of the entry that holds part number `part` of the record `key`.
///
/// The record's key is prefixed with its length. That keeps the parts of a record adjacent in the tree, and
/// keeps the entries of different records from colliding.
pub(crate) fn entry_key(key: &[u8], part: usize) -> Vec<u8> {
    let mut entry = Vec::with_capacity(key.len() + ENTRY_KEY_OVERHEAD);
    entry.push(RECORD_TAG);
    entry.extend_from_slice(&(key.len() as u16).to_be_bytes());
    entry.extend_from_slice(key);
    entry.extend_from_slice(&(part as u16).to_be_bytes());
    entry
}

/// Splits the result of [`entry_key`] into the record's key and the part number. Returns `None` for any other
/// key.
pub(crate) fn split_entry_key(entry: &[u8]) -> Option<(&[u8], usize)> {
    let rest = entry.strip_prefix(&[RECORD_TAG])?;
    let (key_len, rest) = rest.split_first_chunk::<2>()?;
    let (key, part) = rest.split_last_chunk::<2>()?;

    if key.len() != usize::from(u16::from_be_bytes(*key_len)) || !(1..=MAX_KEY).contains(&key.len()) {
        return None;
    }
    Some((key, usize::from(u16::from_be_bytes(*part))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MAX_VALUE;

    #[test]
    fn parts_make_up_the_value() {
        for len in [0, 1, MAX_PART_SIZE - 1, MAX_PART_SIZE, MAX_PART_SIZE + 1, 5 * MAX_PART_SIZE, MAX_VALUE] {
            let value = vec![7; len];
            let all: Vec<&[u8]> = parts(&value).collect();
            assert_eq!(all.len(), part_count(len), "{len}");
            assert_eq!(all.concat(), value);
        }
        assert!(part_count(MAX_VALUE) <= usize::from(u16::MAX));
    }

    #[test]
    fn an_entry_key_tells_record_and_part() {
        for key in [b"a".as_slice(), b"o/\0\0\x01", &[255; MAX_KEY]] {
            assert_eq!(split_entry_key(&entry_key(key, 300)), Some((key, 300)));
        }
        assert_eq!(split_entry_key(STATE_KEY), None);
        assert_eq!(split_entry_key(&entry_key(b"", 0)), None);
    }
}
