//! SoftHSM's database: a table of objects, and a table of attributes for each type of value. The first object has the attributes
//! of the token itself.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use strongroom_model::{AttributeType, Attributes, Blob, Value};

use crate::encoding::{Input, typed};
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

/// The attributes of each object by its number, or the reason why they can't be read.
pub type Objects = BTreeMap<i64, Result<Attributes, String>>;

/// Reads all objects in a database.
pub fn read(path: &Path) -> Result<Objects, TokenError> {
    let file = files::retry_while_in_use(|| files::open(path))?;

    // No transaction is running while the file is locked, so a journal is from a program that was killed.
    for suffix in ["-journal", "-wal"] {
        let journal = path.with_file_name(format!("{FILE}{suffix}"));
        if has_header(&journal) {
            return Err(TokenError::Unfinished(journal));
        }
    }

    let content = files::read_opened(&file, path, MAX_SIZE)?;
    drop(file);
    objects(&content).map_err(TokenError::damaged(path))
}

/// SQLite writes the first byte of a journal just before it changes the database. Until then, the database is
/// consistent, and SQLite itself ignores the journal.
fn has_header(journal: &Path) -> bool {
    let mut first = [0];
    journal.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0)
        && (File::open(journal).and_then(|mut file| file.read_exact(&mut first)).is_err() || first != [0])
}

fn objects(content: &[u8]) -> Result<Objects, String> {
    let database = Database::open(content)?;
    let mut objects: Objects =
        database.table("object")?.iter().map(|row| (row.id, Ok(Attributes::new()))).collect();

    for table in ["attribute_boolean", "attribute_integer", "attribute_binary", "attribute_array"] {
        for row in database.table(table)? {
            // SoftHSM finds rows by these two columns, so it never reads a row without an object.
            let [value, Column::Integer(attribute), Column::Integer(number), ..] = &row.columns[..] else {
                continue;
            };
            let Some(Ok(attributes)) = objects.get_mut(number) else { continue };

            // Each use of an object adds a row for some attributes, such as CKA_DESTROYABLE.
            let attribute = AttributeType(attribute.cast_unsigned());
            if attributes.contains(attribute) {
                continue;
            }

            match decode(table, value).and_then(|value| typed(attribute, value)) {
                Ok(value) => _ = attributes.set(attribute, value),
                Err(problem) => _ = objects.insert(*number, Err(problem)),
            }
        }
    }
    Ok(objects)
}

fn decode(table: &str, value: &Column) -> Result<Value, String> {
    match (table, value) {
        ("attribute_boolean", Column::Integer(value)) => Ok(Value::Bool(*value != 0)),
        ("attribute_integer", Column::Integer(value)) => Ok(Value::Ulong(value.cast_unsigned())),
        ("attribute_binary", Column::Bytes(bytes)) => Ok(Value::Bytes(bytes.clone())),
        ("attribute_binary", Column::Null) => Ok(Value::Bytes(Blob::new())),
        ("attribute_array", Column::Bytes(bytes)) => template(Input::new(bytes)).map(Value::Template),
        ("attribute_array", Column::Null) => Ok(Value::Template(Attributes::new())),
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
            BYTES | MECHANISMS => {
                let len = input.array().map(u64::from_ne_bytes)?;
                Value::from(input.take(len)?)
            }
            kind => return Err(format!("{attribute} has a value of the unknown kind {kind}")),
        };
        attributes.set(attribute, typed(attribute, value)?);
    }
    Ok(attributes)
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
        assert!(typed(A::ALLOWED_MECHANISMS, Value::from(&[0; 9][..])).is_err());
    }
}
