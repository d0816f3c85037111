//! Divides lists into pages. A page begins after the key of the previous page's last item, even if that item
//! was deleted meanwhile.

use base64ct::{Base64UrlUnpadded, Encoding};
use sha2::{Digest, Sha256};

const DIGEST_LEN: usize = 8;

/// Identifies a list by its operation, account, region and filters.
///
/// A token (`NextToken`, `Marker`) is only a position and gives no access. It has a digest of its list, so
/// that the token of another list is refused instead of skipping items.
#[derive(Debug)]
pub struct List(pub String);

/// A token is damaged, or belongs to another list.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidToken;

impl List {
    /// Returns the token for the items after the one with this key.
    pub fn token(&self, key: &str) -> String {
        Base64UrlUnpadded::encode_string(&[&self.digest(key)[..], key.as_bytes()].concat())
    }

    /// Returns the key in a token.
    pub fn key(&self, token: &str) -> Result<String, InvalidToken> {
        let bytes = Base64UrlUnpadded::decode_vec(token).map_err(|_| InvalidToken)?;
        let (digest, key) = bytes.split_first_chunk::<DIGEST_LEN>().ok_or(InvalidToken)?;
        let key = str::from_utf8(key).ok().filter(|key| *digest == self.digest(key));
        key.map(str::to_owned).ok_or(InvalidToken)
    }

    fn digest(&self, key: &str) -> [u8; DIGEST_LEN] {
        let digest = Sha256::new().chain_update(&self.0).chain_update([0]).chain_update(key).finalize();
        std::array::from_fn(|index| digest[index])
    }
}

/// Takes up to `limit` items, which come with their keys. Also returns the key of the last one, if more
/// follow.
pub fn take_page<K, T>(items: impl IntoIterator<Item = (K, T)>, limit: usize) -> (Vec<T>, Option<K>) {
    let mut items = items.into_iter();
    let (mut keys, page): (Vec<K>, Vec<T>) = items.by_ref().take(limit).unzip();
    (page, items.next().and(keys.pop()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_valid_only_for_its_list() {
        let token = List("keys".to_owned()).token("a");
        assert_eq!(List("keys".to_owned()).key(&token).as_deref(), Ok("a"));
        assert_eq!(List("aliases".to_owned()).key(&token), Err(InvalidToken));
    }

    #[test]
    fn last_page_has_no_key() {
        let items = [(1, 'a'), (2, 'b')];
        assert_eq!(take_page(items, 1), (vec!['a'], Some(1)));
        assert_eq!(take_page(items, 2), (vec!['a', 'b'], None));
    }
}
