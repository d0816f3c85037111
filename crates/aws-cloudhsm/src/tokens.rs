//! Encodes the position of a page's end as `NextToken`, together with a digest of the request.

use base64ct::{Base64UrlUnpadded, Encoding};
use serde_json::Value;
use sha2::{Digest, Sha256};
use strongroom_aws::{Caller, Exception};

use crate::errors;
use crate::shapes::{Position, Timestamp};

/// A digest of a list request: operation, account, region and filters, without the page.
///
/// A token is only a position and gives no access. The digest makes it possible to reject the token of another list, instead of
/// skipping items.
pub(crate) struct List([u8; DIGEST]);

const DIGEST: usize = 8;
const TIME: usize = 8;

impl List {
    pub(crate) fn of(operation: &str, caller: &Caller, request: &Value) -> Self {
        let mut request = request.clone();
        if let Value::Object(members) = &mut request {
            members.remove("NextToken");
            members.remove("MaxResults");
        }
        let text = format!("{operation}\n{}\n{}\n{request}", caller.account, caller.region);
        Self(shortened(&[text.as_bytes()]))
    }

    /// Returns the token for the page after a position.
    pub(crate) fn token(&self, position: &Position) -> String {
        let place = [&position.created.millis().to_be_bytes()[..], position.id.as_bytes()].concat();
        Base64UrlUnpadded::encode_string(&[&self.digest(&place)[..], &place].concat())
    }

    /// Replaces the token in a request by its position.
    pub(crate) fn open_token(&self, request: &mut Value) -> Result<(), Exception> {
        let Some(token) = request.get_mut("NextToken") else { return Ok(()) };
        let position = token.as_str().and_then(|token| self.position(token)).ok_or_else(|| {
            errors::invalid(
                "NextToken belongs to another request. Request the first page without it, and don't change Filters or the \
                 order between pages.",
            )
        })?;
        *token = Value::String(position.into());
        Ok(())
    }

    fn position(&self, token: &str) -> Option<Position> {
        let bytes = Base64UrlUnpadded::decode_vec(token).ok()?;
        let (digest, place) = bytes.split_first_chunk::<DIGEST>()?;
        let (time, id) = place.split_first_chunk::<TIME>()?;
        if *digest != self.digest(place) {
            return None;
        }
        let id = String::from_utf8(id.to_vec()).ok()?;
        Some(Position { created: Timestamp::from_millis(i64::from_be_bytes(*time)), id })
    }

    fn digest(&self, place: &[u8]) -> [u8; DIGEST] {
        shortened(&[&self.0, place])
    }
}

fn shortened(parts: &[&[u8]]) -> [u8; DIGEST] {
    let digest = parts.iter().fold(Sha256::new(), Digest::chain_update).finalize();
    std::array::from_fn(|index| digest[index])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::constraints::NEXT_TOKEN;

    #[test]
    fn the_longest_key_has_a_token() {
        let caller = Caller::new("123456789012".parse().unwrap(), "us-east-1".parse().unwrap(), "");
        let list = List::of("ListTags", &caller, &json!({"ResourceId": "x", "MaxResults": 1}));
        for id in ["a".to_owned(), "\u{10330}".repeat(128)] {
            let position = Position { created: Timestamp::from_millis(-1), id };
            let token = list.token(&position);
            assert_eq!(NEXT_TOKEN.fault(&token), None);
            assert_eq!(list.position(&token), Some(position));
        }
    }
}
