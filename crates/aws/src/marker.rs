//! The texts with which callers ask for the next page of a list.
//!
//! A marker is only a position and gives no access. Its digest shows if it belongs to another list.

use base64ct::{Base64UrlUnpadded, Encoding};
use sha2::{Digest, Sha256};

const DIGEST: usize = 8;

/// Returns the marker for the items after the one with a key.
pub fn after(list: &str, key: &str) -> String {
    Base64UrlUnpadded::encode_string(&[&digest(list, key)[..], key.as_bytes()].concat())
}

/// Returns the key in a marker; `None` if the marker isn't of this list.
pub fn read(list: &str, marker: &str) -> Option<String> {
    let bytes = Base64UrlUnpadded::decode_vec(marker).ok()?;
    let (found, key) = bytes.split_first_chunk::<DIGEST>()?;
    let key = String::from_utf8(key.to_vec()).ok()?;
    (*found == digest(list, &key)).then_some(key)
}

fn digest(list: &str, key: &str) -> [u8; DIGEST] {
    let digest = Sha256::new().chain_update(list).chain_update([0]).chain_update(key).finalize();
    std::array::from_fn(|index| digest[index])
}
