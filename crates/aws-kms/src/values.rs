//! Values of requests and answers.

use base64ct::{Base64, Encoding};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use strongroom_aws::paging::{List, take_page};
use strongroom_aws::{Exception, Timestamp, echoed};
use strongroom_model::{Blob, hex};
use zeroize::Zeroize;

use crate::errors;

/// Bytes of a request, which may be secret.
#[derive(Debug, Clone, Default)]
pub(crate) struct Bytes(pub(crate) Blob);

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut text = String::deserialize(from)?;
        let bytes = Base64::decode_vec(&text);
        text.zeroize();
        bytes.map(|bytes| Self(Blob::from(bytes))).map_err(D::Error::custom)
    }
}

/// Encodes bytes for an answer.
pub(crate) fn base64(bytes: &[u8]) -> Value {
    Value::String(Base64::encode_string(bytes))
}

/// Encodes a time for an answer.
pub(crate) fn time(time: Timestamp) -> Value {
    Value::from(time.seconds())
}

/// Decodes a time of a request.
pub(crate) fn read_time(seconds: f64) -> Timestamp {
    #[expect(clippy::cast_possible_truncation, reason = "the conversion saturates")]
    Timestamp::from_millis((seconds * 1000.0) as i64)
}

/// Overwrites all texts of an answer after it was sent, because some are secret.
pub(crate) fn wipe(value: &mut Value) {
    match value {
        Value::String(text) => text.zeroize(),
        Value::Array(items) => items.iter_mut().for_each(wipe),
        Value::Object(members) => members.values_mut().for_each(wipe),
        _ => {}
    }
}

/// The page of a list that a request asks for.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Paging {
    limit: Option<usize>,
    marker: Option<String>,
}

impl Paging {
    /// Returns the answer with a page of a list.
    ///
    /// `list` identifies the list, so that a marker works for the same one only. `items` returns the items
    /// after a key, with their keys, in order. `name` is the member with the items.
    pub(crate) fn answer<I: Iterator<Item = (String, Value)>>(
        &self,
        list: &str,
        name: &str,
        default: usize,
        items: impl FnOnce(Option<&str>) -> I,
    ) -> Result<Value, Exception> {
        let list = List(list.to_owned());
        let after = self.marker.as_deref().map(|marker| list.key(marker)).transpose().map_err(|_| {
            errors::invalid_marker(format!(
                "Invalid NextMarker: {}. The Marker belongs to another request: use NextMarker of the \
                 previous page.",
                echoed(self.marker.as_deref().unwrap_or_default())
            ))
        })?;
        let (page, last) = take_page(items(after.as_deref()), self.limit.unwrap_or(default));
        let mut answer = serde_json::Map::new();
        answer.insert(name.to_owned(), page.into());
        answer.insert("Truncated".to_owned(), last.is_some().into());
        if let Some(key) = last {
            answer.insert("NextMarker".to_owned(), list.token(&key).into());
        }
        Ok(Value::Object(answer))
    }
}

/// Generates an identifier with so many hexadecimal digits.
pub(crate) fn random_hex(digits: usize) -> String {
    let mut text = hex(&strongroom_crypto::random::blob(digits.div_ceil(2)));
    text.truncate(digits);
    text
}
