//! Object files: a number that grows with each change, then the attributes. Each has its type, the kind of its value, and the
//! value. All numbers have 8 bytes, the high byte first.

use strongroom_model::{AttributeType, Attributes, Value};

use crate::encoding::{Input, typed};

/// The kinds of values. Those in a template have the same numbers.
const BOOL: u64 = 1;
const ULONG: u64 = 2;
const BYTES: u64 = 3;
const TEMPLATE: u64 = 4;
const MECHANISMS: u64 = 5;

/// Returns the attributes in an object file. An empty file has none: SoftHSM creates it first, and then the object.
///
/// # Errors
///
/// The message continues "the file is damaged: ".
pub fn decode(content: &[u8]) -> Result<Attributes, String> {
    if content.is_empty() {
        return Ok(Attributes::new());
    }
    let mut input = Input::new(content);
    input.number()?;
    attributes(input, false)
}

fn attributes(mut input: Input<'_>, nested: bool) -> Result<Attributes, String> {
    let mut attributes = Attributes::new();
    // SoftHSM also ignores an incomplete number at the end.
    while let Ok(attribute) = input.number().map(AttributeType) {
        let kind = input.number()?;
        let value = match kind {
            BOOL => Value::Bool(input.array::<1>()? != [0]),
            ULONG => Value::Ulong(input.number()?),
            BYTES => {
                let len = input.number()?;
                Value::from(input.take(len)?)
            }
            TEMPLATE if !nested => {
                let len = input.number()?;
                Value::Template(self::attributes(Input::new(input.take(len)?), true)?)
            }
            MECHANISMS => {
                let count = input.number()?;
                let (mechanisms, _) = input.take(count.saturating_mul(8))?.as_chunks::<8>();
                Value::Mechanisms(mechanisms.iter().map(|number| u64::from_be_bytes(*number)).collect())
            }
            _ => return Err(format!("{attribute} has a value of the unknown kind {kind}")),
        };
        attributes.set(attribute, typed(attribute, value)?);
    }
    Ok(attributes)
}

/// Returns an object file with the bytes, numbers and flags among some attributes. Stored IDs of objects are
/// hashes of the result, so it must never change.
pub fn encode(attributes: &Attributes) -> Vec<u8> {
    let mut content = file(&[1], &[]);
    for (attribute, value) in attributes.iter() {
        content.extend(match value {
            Value::Bool(value) => file(&[attribute.0, BOOL], &[if *value { 0xff } else { 0 }]),
            Value::Ulong(number) => file(&[attribute.0, ULONG, *number], &[]),
            Value::Bytes(bytes) => file(&[attribute.0, BYTES, bytes.len() as u64], bytes),
            Value::Mechanisms(_) | Value::Template(_) => continue,
        });
    }
    content
}

/// Joins numbers and bytes as SoftHSM writes them.
fn file(numbers: &[u64], end: &[u8]) -> Vec<u8> {
    let numbers = numbers.iter().flat_map(|number| number.to_be_bytes());
    numbers.chain(end.iter().copied()).collect()
}

#[cfg(test)]
mod tests {
    use strongroom_model::AttributeType as A;

    use super::*;

    #[test]
    fn every_kind_of_value_is_read() {
        let template = file(&[A::SIGN.0, BOOL], &[0xff]);
        let parts = [
            file(&[7, A::CLASS.0, ULONG, 3], &[]),
            file(&[A::TOKEN.0, BOOL], &[0xff]),
            file(&[A::PRIVATE.0, BOOL], &[0]),
            file(&[A::LABEL.0, BYTES, 2], b"hi"),
            file(&[A::ALLOWED_MECHANISMS.0, MECHANISMS, 2, 1, 0x1082], &[]),
            file(&[A::WRAP_TEMPLATE.0, TEMPLATE, template.len() as u64], &template),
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
        let content = file(&[1, A::CLASS.0, ULONG, 3, A::CLASS.0, ULONG, 4], &[]);
        assert_eq!(decode(&content), Ok(Attributes::new().with(A::CLASS, 4)));
    }

    #[test]
    fn malformed_object_file_is_refused() {
        let nested = file(&[A::WRAP_TEMPLATE.0, TEMPLATE, 0], &[]);
        for (content, problem) in [
            (file(&[1, A::LABEL.0, 6, 0], &[]), "unknown kind 6"),
            (file(&[1, A::LABEL.0, BYTES, u64::MAX], b"hi"), "ends too early"),
            (file(&[1, A::ALLOWED_MECHANISMS.0, MECHANISMS, 1 << 61], b"hi"), "ends too early"),
            (file(&[1, A::LABEL.0, ULONG, 1], &[]), "CKA_LABEL has a value of the wrong type"),
            (file(&[1, A::SIGN.0, BYTES, 2], b"hi"), "CKA_SIGN has a value of the wrong type"),
            (file(&[1, A::UNWRAP_TEMPLATE.0, TEMPLATE, nested.len() as u64], &nested), "unknown kind 4"),
        ] {
            let refused = decode(&content).unwrap_err();
            assert!(refused.contains(problem), "{refused}");
        }
    }
}
