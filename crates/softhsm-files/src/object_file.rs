//! The format of the files in which SoftHSM's `file` backend stores one object each.
//!
//! A file starts with a generation counter, which grows with each change. Each attribute follows as its type,
//! a tag for the kind of its value, and the value. A boolean takes one byte. A byte string or a nested
//! template starts with its length in bytes, and a list of mechanisms starts with their count. All integers
//! are big-endian and have 8 bytes.

use std::path::Path;

use strongroom_model::{AttributeType, Attributes, Value};

use crate::encoding::{Input, coerce};
use crate::error::FormatError;

// The tags with which SoftHSM marks the kind of each value, both at the top level and in nested templates.
const BOOL: u64 = 1;
const ULONG: u64 = 2;
const BYTES: u64 = 3;
const TEMPLATE: u64 = 4;
const MECHANISMS: u64 = 5;

/// The generation counter in the files that [`encode`] writes.
const FIRST_GENERATION: u64 = 1;

/// Where a list of attributes is in an object file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    /// The object's own attributes.
    Object,
    /// The attributes in a template, such as `CKA_WRAP_TEMPLATE`.
    Template,
}

/// Returns whether a path has the extension of object files, `.object`.
pub fn has_extension(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "object")
}

/// Decodes the attributes in an object file.
///
/// An empty file has no attributes. It's valid, because SoftHSM creates the file before writing the object.
///
/// # Errors
///
/// Fails if the content is truncated, or if a value has an unknown kind or the wrong type for its attribute.
pub fn decode(content: &[u8]) -> Result<Attributes, FormatError> {
    if content.is_empty() {
        return Ok(Attributes::new());
    }

    let mut input = Input::new(content);
    let _generation = input.take_u64_be()?;
    decode_attributes(input, Level::Object)
}

/// Decodes attributes up to the end of `input`. A nested template can't contain another template.
fn decode_attributes(mut input: Input<'_>, level: Level) -> Result<Attributes, FormatError> {
    let mut attributes = Attributes::new();

    // Like SoftHSM, ignore trailing bytes that are too few for an attribute type.
    while let Ok(attribute) = input.take_u64_be().map(AttributeType) {
        let kind = input.take_u64_be()?;
        let value = match kind {
            BOOL => Value::Bool(input.take_bool()?),
            ULONG => Value::Ulong(input.take_u64_be()?),
            BYTES => {
                let len = input.take_u64_be()?;
                Value::from(input.take(len)?)
            }
            TEMPLATE if level == Level::Object => {
                let len = input.take_u64_be()?;
                let template = Input::new(input.take(len)?);
                Value::Template(decode_attributes(template, Level::Template)?)
            }
            MECHANISMS => {
                let count = input.take_u64_be()?;
                let (mechanisms, _) = input.take(count.saturating_mul(8))?.as_chunks::<8>();
                Value::Mechanisms(mechanisms.iter().copied().map(u64::from_be_bytes).collect())
            }
            _ => return Err(FormatError::UnknownValueKind { attribute, kind }),
        };

        attributes.set(attribute, coerce(attribute, value)?);
    }
    Ok(attributes)
}

/// Encodes attributes as an object file. Mechanism lists and nested templates are omitted.
///
/// The encoding must never change. Strongroom saves its changes to SoftHSM's objects in a separate file,
/// which identifies each object by a hash of this encoding.
pub fn encode(attributes: &Attributes) -> Vec<u8> {
    let mut content = pack(&[FIRST_GENERATION], &[]);
    for (attribute, value) in attributes.iter() {
        content.extend(match value {
            Value::Bool(value) => pack(&[attribute.0, BOOL], &[if *value { 0xff } else { 0 }]),
            Value::Ulong(number) => pack(&[attribute.0, ULONG, *number], &[]),
            Value::Bytes(bytes) => pack(&[attribute.0, BYTES, bytes.len() as u64], bytes),
            Value::Mechanisms(_) | Value::Template(_) => continue,
        });
    }
    content
}

/// Returns `integers` in big-endian byte order, followed by `bytes`.
fn pack(integers: &[u64], bytes: &[u8]) -> Vec<u8> {
    let integer_bytes = integers.iter().flat_map(|integer| integer.to_be_bytes());
    integer_bytes.chain(bytes.iter().copied()).collect()
}

#[cfg(test)]
mod tests {
    use strongroom_model::AttributeType as A;

    use super::*;

    #[test]
    fn every_kind_of_value_is_read() {
        let template = pack(&[A::SIGN.0, BOOL], &[0xff]);
        let parts = [
            pack(&[7, A::CLASS.0, ULONG, 3], &[]),
            pack(&[A::TOKEN.0, BOOL], &[0xff]),
            pack(&[A::PRIVATE.0, BOOL], &[0]),
            pack(&[A::LABEL.0, BYTES, 2], b"hi"),
            pack(&[A::ALLOWED_MECHANISMS.0, MECHANISMS, 2, 1, 0x1082], &[]),
            pack(&[A::WRAP_TEMPLATE.0, TEMPLATE, template.len() as u64], &template),
        ];
        let expected = Attributes::new()
            .with(A::CLASS, 3)
            .with(A::TOKEN, true)
            .with(A::PRIVATE, false)
            .with(A::LABEL, &b"hi"[..])
            .with(A::ALLOWED_MECHANISMS, Value::Mechanisms(vec![1, 0x1082]))
            .with(A::WRAP_TEMPLATE, Value::Template(Attributes::new().with(A::SIGN, true)));
        let whole = parts.concat();
        assert_eq!(decode(&whole), Ok(expected));

        // SoftHSM accepts a file that ends before the number of an attribute is complete.
        let mut ends = vec![8];
        ends.extend(parts.iter().scan(0, |end, part| {
            *end += part.len();
            Some(*end)
        }));
        for len in 1..whole.len() {
            let is_accepted = ends.iter().any(|end| (*end..end + 8).contains(&len));
            assert_eq!(decode(&whole[..len]).is_ok(), is_accepted, "{len} of {} bytes", whole.len());
        }
    }

    #[test]
    fn last_value_of_a_repeated_attribute_counts() {
        let content = pack(&[1, A::CLASS.0, ULONG, 3, A::CLASS.0, ULONG, 4], &[]);
        assert_eq!(decode(&content), Ok(Attributes::new().with(A::CLASS, 4)));
    }

    #[test]
    fn malformed_object_file_is_refused() {
        let nested = pack(&[A::WRAP_TEMPLATE.0, TEMPLATE, 0], &[]);
        for (content, problem) in [
            (pack(&[1, A::LABEL.0, 6, 0], &[]), "unknown kind 6"),
            (pack(&[1, A::LABEL.0, BYTES, u64::MAX], b"hi"), "truncated"),
            (pack(&[1, A::ALLOWED_MECHANISMS.0, MECHANISMS, 1 << 61], b"hi"), "truncated"),
            (pack(&[1, A::LABEL.0, ULONG, 1], &[]), "CKA_LABEL has a value of the wrong type"),
            (pack(&[1, A::SIGN.0, BYTES, 2], b"hi"), "CKA_SIGN has a value of the wrong type"),
            (pack(&[1, A::UNWRAP_TEMPLATE.0, TEMPLATE, nested.len() as u64], &nested), "unknown kind 4"),
        ] {
            let message = decode(&content).unwrap_err().to_string();
            assert!(message.contains(problem), "{message}");
        }
    }
}
