//! The stored form of the APIs' records: a byte for the format, then JSON.

use serde::Serialize;
use serde::de::DeserializeOwned;

const FORMAT: u8 = 1;

/// The things of value that an API stores: the name of each kind, and the first byte of its records' keys.
pub type RecordKinds = &'static [(&'static str, u8)];

/// Encodes a record. The keys of its maps must be texts.
pub fn encode(record: &impl Serialize) -> Vec<u8> {
    let mut value = vec![FORMAT];
    serde_json::to_writer(&mut value, record).expect("the maps of a record have texts as keys");
    value
}

/// Decodes a record; `None` if it isn't one, or has another format.
pub fn decode<T: DeserializeOwned>(value: &[u8]) -> Option<T> {
    let (&FORMAT, json) = value.split_first()? else { return None };
    serde_json::from_slice(json).ok()
}
