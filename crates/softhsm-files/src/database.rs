//! SoftHSM's database: a table of objects, and a table of attributes for each type of value. The first object has the attributes
//! of the token itself.

use std::collections::BTreeMap;
use std::path::Path;

use strongroom_model::{AttributeType, Attributes, Blob, Shape, Value};

use crate::encoding::{Input, add};
use crate::sqlite::{Column, Database};
use crate::{TokenError, files};

/// The file of a token.
pub const FILE: &str = "sqlite3.db";
/// The number of the object that has the attributes of the token.
pub const TOKEN: i64 = 1;
/// The greatest size of a database, in bytes. It's read into memory.
const MAX_SIZE: usize = 1024 * 1024 * 1024;

/// The kinds of values in a template.
const BOOL: u32 = 1;
const ULONG: u32 = 2;
const BYTES: u32 = 3;
const MECHANISMS: u32 = 5;

/// Reads the attributes of all objects in a database, by number.
pub fn read(path: &Path) -> Result<BTreeMap<i64, Attributes>, TokenError> {
    // The files beside a database have changes that it lacks, or the content from before an unfinished change.
    for end in ["-journal", "-wal"] {
        let beside = path.with_file_name(format!("{FILE}{end}"));
        if beside.metadata().is_ok_and(|metadata| metadata.len() > 0) {
            return Err(TokenError::Unfinished(beside));
        }
    }
    let content = files::read(path, MAX_SIZE)?;
    objects(&content).map_err(TokenError::damaged(path))
}

fn objects(content: &[u8]) -> Result<BTreeMap<i64, Attributes>, String> {
    let database = Database::open(content)?;
    let rows = database.table("object")?;
    let mut objects: BTreeMap<i64, Attributes> = rows.iter().map(|row| (row.id, Attributes::new())).collect();
    for table in ["attribute_boolean", "attribute_integer", "attribute_binary", "attribute_array"] {
        for row in database.table(table)? {
            let [value, Column::Integer(attribute), Column::Integer(object), ..] = &row.columns[..] else {
                return Err(format!("row {} of {table} has no attribute", row.id));
            };
            let attribute = AttributeType(attribute.cast_unsigned());
            let value = decode(table, attribute, value)
                .map_err(|problem| format!("{attribute} of object {object}: {problem}"))?;
            let object = objects
                .get_mut(object)
                .ok_or_else(|| format!("row {} of {table} belongs to no object", row.id))?;
            add(object, attribute, value)?;
        }
    }
    Ok(objects)
}

fn decode(table: &str, attribute: AttributeType, value: &Column) -> Result<Value, String> {
    let empty = Blob::new();
    match (table, value) {
        ("attribute_boolean", Column::Integer(value)) => Ok(Value::Bool(*value != 0)),
        ("attribute_integer", Column::Integer(value)) => Ok(Value::Ulong(value.cast_unsigned())),
        ("attribute_binary" | "attribute_array", Column::Bytes(_) | Column::Null) => {
            let bytes = if let Column::Bytes(bytes) = value { bytes } else { &empty };
            match attribute.shape() {
                _ if table == "attribute_array" => template(Input::new(bytes)).map(Value::Template),
                Some(Shape::Mechanisms) => mechanisms(bytes),
                _ => Ok(Value::Bytes(bytes.clone())),
            }
        }
        _ => Err(format!("a value of the wrong type is in {table}")),
    }
}

/// Reads a template. Its numbers are as the machine has them in memory.
fn template(mut input: Input<'_>) -> Result<Attributes, String> {
    let mut attributes = Attributes::new();
    while !input.is_empty() {
        let attribute = AttributeType(input.array().map(u64::from_ne_bytes)?);
        let value = match input.array().map(u32::from_ne_bytes)? {
            BOOL => Value::Bool(input.array::<1>()? != [0]),
            ULONG => Value::Ulong(input.array().map(u64::from_ne_bytes)?),
            kind @ (BYTES | MECHANISMS) => {
                let len = input.array().map(u64::from_ne_bytes)?;
                let bytes = input.take(len)?;
                if kind == BYTES { Value::from(bytes) } else { mechanisms(bytes)? }
            }
            kind => return Err(format!("{attribute} has a value of the unknown kind {kind}")),
        };
        add(&mut attributes, attribute, value)?;
    }
    Ok(attributes)
}

fn mechanisms(bytes: &[u8]) -> Result<Value, String> {
    match bytes.as_chunks::<8>() {
        (mechanisms, []) => {
            Ok(Value::Mechanisms(mechanisms.iter().map(|number| u64::from_ne_bytes(*number)).collect()))
        }
        _ => Err("a mechanism is incomplete".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use strongroom_model::AttributeType as A;

    use super::*;

    #[test]
    fn templates_and_mechanisms_are_as_in_memory() {
        let number = u64::to_ne_bytes;
        // SoftHSM's numbers, so that a mistake in our constants shows.
        let kind = u32::to_ne_bytes;
        let whole = [
            &number(A::CLASS.0)[..],
            &kind(2),
            &number(4),
            &number(A::LABEL.0),
            &kind(3),
            &number(2),
            b"hi",
            &number(A::SIGN.0),
            &kind(1),
            &[1],
            &number(A::ALLOWED_MECHANISMS.0),
            &kind(5),
            &number(16),
            &number(1),
            &number(2),
        ]
        .concat();
        let expected = Attributes::new()
            .with(A::CLASS, 4)
            .with(A::LABEL, &b"hi"[..])
            .with(A::SIGN, true)
            .with(A::ALLOWED_MECHANISMS, Value::Mechanisms(vec![1, 2]));
        assert_eq!(template(Input::new(&whole)), Ok(expected));
        assert!(template(Input::new(&whole[..whole.len() - 1])).is_err());
        assert!(mechanisms(&[0; 9]).is_err());
    }
}
