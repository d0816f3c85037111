//! Decodes a CBOR request body into a JSON value, so that CBOR and JSON requests share one validator.

use base64ct::{Base64, Encoding};
use ciborium::Value as Cbor;
use ciborium::de::Error as DecodeError;
use serde_json::{Map, Number, Value};

use crate::{Exception, Member, Shape};

/// The maximum nesting depth of a document. Valid requests nest at most eight levels deep.
const MAX_DEPTH: usize = 32;

/// Decodes a request body. `members` describes the operation's input. Blob members become Base64 strings, as
/// in a JSON request.
pub(super) fn decode(body: &[u8], members: &[Member]) -> Result<Value, Exception> {
    let mut rest = body;
    let mut document: Cbor = ciborium::de::from_reader_with_recursion_limit(&mut rest, MAX_DEPTH)
        .map_err(|error| Exception::serialization(format!("The body is not CBOR: {}.", describe(&error))))?;
    if !rest.is_empty() {
        return Err(Exception::serialization("The body has trailing data after its CBOR map."));
    }

    // Only top-level members need converting, because no API that supports CBOR has a nested blob.
    for (name, value) in document.as_map_mut().into_iter().flatten() {
        if let Some(bytes) = value.as_bytes()
            && is_blob_member(members, name)
        {
            *value = Cbor::Text(Base64::encode_string(bytes));
        }
    }

    to_json(document)
}

fn is_blob_member(members: &[Member], name: &Cbor) -> bool {
    members
        .iter()
        .any(|member| matches!(member.shape, Shape::Bytes(..)) && name.as_text() == Some(member.name))
}

fn describe(error: &DecodeError<std::io::Error>) -> String {
    match error {
        DecodeError::Io(_) => "it ends too early".to_owned(),
        DecodeError::Syntax(offset) => format!("bad byte at {offset}"),
        DecodeError::Semantic(_, message) => message.clone(),
        DecodeError::RecursionLimitExceeded => "it nests too deep".to_owned(),
    }
}

fn to_json(value: Cbor) -> Result<Value, Exception> {
    Ok(match value {
        Cbor::Bool(boolean) => Value::Bool(boolean),
        Cbor::Integer(number) => integer_to_json(i128::from(number)),
        // JSON has no NaN or infinity. Such a float becomes `[]`, so that it isn't accepted as a number.
        Cbor::Float(number) => Number::from_f64(number).map_or(Value::Array(Vec::new()), Value::Number),
        Cbor::Text(text) => Value::String(text),
        // `decode` has already converted the blob members, so this byte string is misplaced. It becomes
        // `[[]]`, which no shape accepts, so that validation rejects it with the member's name.
        Cbor::Bytes(_) => Value::Array(vec![Value::Array(Vec::new())]),
        Cbor::Tag(_, inner) => to_json(*inner)?,
        Cbor::Array(items) => Value::Array(items.into_iter().map(to_json).collect::<Result<_, _>>()?),
        Cbor::Map(entries) => Value::Object(map_to_json(entries)?),
        _ => Value::Null,
    })
}

fn map_to_json(entries: Vec<(Cbor, Cbor)>) -> Result<Map<String, Value>, Exception> {
    let mut object = Map::new();
    for (key, value) in entries {
        let Cbor::Text(key) = key else {
            return Err(Exception::serialization("The keys of CBOR maps must be text."));
        };
        object.insert(key, to_json(value)?);
    }
    Ok(object)
}

fn integer_to_json(number: i128) -> Value {
    if let Ok(signed) = i64::try_from(number) {
        return signed.into();
    }

    // A JSON value can't hold an integer below `i64::MIN`, so such an integer is clamped. The result is still
    // out of range for every integer member.
    u64::try_from(number).map_or(Value::from(i64::MIN), Value::from)
}
