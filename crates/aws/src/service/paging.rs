//! Pagination of lists. Each item has a key, by which the list is sorted. A page starts after the key of the
//! previous page's last item, even if that item has been deleted in the meantime.

use base64ct::{Base64UrlUnpadded, Encoding};
use sha2::{Digest, Sha256};

const DIGEST_LEN: usize = 8;

/// The identity of a paginated list: a string built from the operation, account, region and filters.
///
/// A pagination token (`NextToken` or `Marker`) only marks a position, and grants no access. It's the Base64
/// of a short digest followed by an item's key. The digest covers the list's identity, so that a token from
/// another list is rejected. Such a token would otherwise skip items silently.
#[derive(Debug)]
pub struct List(pub String);

/// The error for a pagination token that is corrupt or belongs to another list.
#[derive(Debug, PartialEq, Eq)]
pub struct InvalidToken;

impl List {
    /// Returns the token for the page that starts after the item with this key.
    pub fn token(&self, key: &str) -> String {
        Base64UrlUnpadded::encode_string(&[&self.digest(key)[..], key.as_bytes()].concat())
    }

    /// Returns the key in a token that [`Self::token`] created for this list.
    pub fn key(&self, token: &str) -> Result<String, InvalidToken> {
        let bytes = Base64UrlUnpadded::decode_vec(token).map_err(|_| InvalidToken)?;
        let (digest, key) = bytes.split_first_chunk::<DIGEST_LEN>().ok_or(InvalidToken)?;
        let key = str::from_utf8(key).map_err(|_| InvalidToken)?;

        if *digest != self.digest(key) {
            return Err(InvalidToken);
        }
        Ok(key.to_owned())
    }

    fn digest(&self, key: &str) -> [u8; DIGEST_LEN] {
        let digest = Sha256::new().chain_update(&self.0).chain_update([0]).chain_update(key).finalize();
        std::array::from_fn(|index| digest[index])
    }
}

/// Takes one page of up to `limit` items from a sequence of keys and items. If more items follow, also
/// returns the key of the page's last item.
pub fn take_page<K, T>(items: impl IntoIterator<Item = (K, T)>, limit: usize) -> (Vec<T>, Option<K>) {
    let mut items = items.into_iter();
    let (mut keys, page): (Vec<K>, Vec<T>) = items.by_ref().take(limit).unzip();

    let has_more = items.next().is_some();
    (page, if has_more { keys.pop() } else { None })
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
