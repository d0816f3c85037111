//! Encodings that many operations share: binary members, timestamps, pages of lists, and random IDs.

use base64ct::{Base64, Encoding};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};
use strongroom_aws::paging::{List, take_page};
use strongroom_aws::{Exception, Timestamp, echoed};
use strongroom_model::{Blob, hex};
use zeroize::Zeroize;

use crate::errors;

/// A binary member of a request, decoded from Base64. The content may be secret, so it's wiped on drop.
#[derive(Debug, Clone, Default)]
pub(crate) struct Bytes(pub(crate) Blob);

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut encoded = String::deserialize(deserializer)?;
        let decoded = Base64::decode_vec(&encoded);
        encoded.zeroize();

        decoded.map(|bytes| Self(Blob::from(bytes))).map_err(D::Error::custom)
    }
}

/// Encodes a binary member of a response.
pub(crate) fn base64(bytes: &[u8]) -> Value {
    Value::String(Base64::encode_string(bytes))
}

/// Encodes a timestamp for a response, as seconds since 1970.
pub(crate) fn epoch_seconds(time: Timestamp) -> Value {
    Value::from(time.seconds())
}

/// Decodes a timestamp in a request, which is in seconds since 1970.
pub(crate) fn from_epoch_seconds(seconds: f64) -> Timestamp {
    #[expect(clippy::cast_possible_truncation, reason = "the conversion saturates")]
    Timestamp::from_millis((seconds * 1000.0) as i64)
}

/// Zeroes every string in a request or a response, because some of them are plaintexts or passwords.
pub(crate) fn wipe(value: &mut Value) {
    match value {
        Value::String(text) => text.zeroize(),
        Value::Array(items) => {
            for item in items {
                wipe(item);
            }
        }
        Value::Object(members) => {
            for member in members.values_mut() {
                wipe(member);
            }
        }
        _ => {}
    }
}

/// The members with which a request selects one page of a list.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Paging {
    limit: Option<usize>,
    marker: Option<String>,
}

impl Paging {
    /// Builds the response with the requested page, whose items go into `member`.
    ///
    /// `list_id` identifies the list and its filters, so that the marker of another list is rejected.
    /// `items_after` receives the sort key of the previous page's last item, or `None` for the first page. It
    /// must return the remaining items in order, each with its sort key.
    pub(crate) fn respond<I: Iterator<Item = (String, Value)>>(
        &self,
        list_id: &str,
        member: &str,
        default_limit: usize,
        items_after: impl FnOnce(Option<&str>) -> I,
    ) -> Result<Value, Exception> {
        let list = List(list_id.to_owned());
        let after = self.decode_marker(&list)?;
        let (page, last_key) = take_page(items_after(after.as_deref()), self.limit.unwrap_or(default_limit));

        let mut response = Map::new();
        response.insert(member.to_owned(), page.into());
        response.insert("Truncated".to_owned(), last_key.is_some().into());
        if let Some(key) = last_key {
            response.insert("NextMarker".to_owned(), list.token(&key).into());
        }
        Ok(Value::Object(response))
    }

    /// Returns the sort key in the request's marker, or `None` for the first page.
    fn decode_marker(&self, list: &List) -> Result<Option<String>, Exception> {
        let Some(marker) = &self.marker else { return Ok(None) };

        list.key(marker).map(Some).map_err(|_| {
            errors::invalid_marker(format!(
                "Invalid NextMarker: {}. The Marker belongs to another request: use NextMarker of the \
                 previous page.",
                echoed(marker)
            ))
        })
    }
}

/// Returns a random string of `digits` hexadecimal digits.
pub(crate) fn random_hex(digits: usize) -> String {
    let mut text = hex(&strongroom_crypto::random::blob(digits.div_ceil(2)));
    text.truncate(digits);
    text
}
