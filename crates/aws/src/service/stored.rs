//! The stored form of the APIs' records: one byte with the format version, followed by JSON.

use serde::Serialize;
use serde::de::DeserializeOwned;

const FORMAT: u8 = 1;

/// The kinds of records whose loss would matter to users. Each entry has the kind's name, and the first byte
/// of the keys under which such records are stored.
pub type RecordKinds = &'static [(&'static str, u8)];

/// Encodes a record for the store.
///
/// # Panics
///
/// Panics if the record contains a map whose keys JSON can't represent as strings.
pub fn encode(record: &impl Serialize) -> Vec<u8> {
    let mut value = vec![FORMAT];
    serde_json::to_writer(&mut value, record).expect("the maps of a record have texts as keys");
    value
}

/// Decodes a stored record. Returns `None` if the value is corrupt or has another format version.
pub fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    let (&FORMAT, json) = value.split_first()? else { return None };
    serde_json::from_slice(json).ok()
}
