//! The stored form of the APIs' records: one byte with the format version, followed by JSON.

use serde::Serialize;
use serde::de::DeserializeOwned;

const FORMAT_VERSION: u8 = 1;

/// The kinds of records whose loss would matter to users. Each pair is the kind's name, and the byte with
/// which the store keys of such records start.
pub type RecordKinds = &'static [(&'static str, u8)];

/// Encodes a record for the store.
///
/// # Panics
///
/// Panics if the record contains a map whose keys JSON can't represent as strings.
pub fn encode(record: &impl Serialize) -> Vec<u8> {
    let mut value = vec![FORMAT_VERSION];
    serde_json::to_writer(&mut value, record).expect("the maps of a record have texts as keys");
    value
}

/// Decodes a stored record. Returns `None` if the value is corrupt or has another format version.
pub fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    let (&FORMAT_VERSION, json) = value.split_first()? else { return None };
    serde_json::from_slice(json).ok()
}
