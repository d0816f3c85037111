//! Reads a token that SoftHSM's `db` backend has stored in an SQLite database.
//!
//! The table `object` has a row for each object. There is also an `attribute_*` table for each type of value,
//! whose rows start with the value, the attribute's type and the object's ID. The first object holds the
//! attributes of the token itself.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use strongroom_model::{AttributeType, Attributes, Blob, Value};

use crate::encoding::{Input, coerce};
use crate::error::{FormatError, TokenError};
use crate::files;
use crate::sqlite::{Column, Database, SqliteError};

/// The name of the database file in a token's directory.
pub const FILE: &str = "sqlite3.db";
/// The ID of the object that holds the attributes of the token itself.
pub const TOKEN_OBJECT_ID: i64 = 1;
/// The maximum size of a database, in bytes. The whole file is read into memory.
const MAX_FILE_SIZE: usize = 1024 * 1024 * 1024;

// The tags with which SoftHSM marks the kind of each value in a serialized template.
const BOOL: u32 = 1;
const ULONG: u32 = 2;
const BYTES: u32 = 3;
const MECHANISMS: u32 = 5;

/// The objects of a database by ID. A corrupt object has an error instead of its attributes.
pub type Objects = BTreeMap<i64, Result<Attributes, FormatError>>;

/// Reads all objects in a database.
///
/// # Errors
///
/// Fails if the file is unreadable or corrupt, stays locked by a writer, or has an unfinished transaction.
pub fn read(path: &Path) -> Result<Objects, TokenError> {
    let file = files::retry_while_in_use(|| files::open_locked(path))?;

    // No transaction can run while the lock is held, so any journal was left behind by a killed program. This
    // reader can't replay a journal, so it fails instead of returning inconsistent data.
    for suffix in ["-journal", "-wal"] {
        let journal = path.with_file_name(format!("{FILE}{suffix}"));
        if needs_recovery(&journal) {
            return Err(TokenError::UnfinishedTransaction(journal));
        }
    }

    let content = files::read_open_file(&file, path, MAX_FILE_SIZE)?;
    drop(file);

    parse_objects(&content).map_err(|error| TokenError::corrupt(path, error.into()))
}

/// Returns whether a journal may hold changes that SQLite must finish or undo before the database is read.
///
/// SQLite writes the first byte of a journal just before it modifies the database. While that byte is zero,
/// the database is consistent, and SQLite itself ignores the journal.
fn needs_recovery(journal: &Path) -> bool {
    let has_content = journal.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0);
    if !has_content {
        return false;
    }

    let mut first_byte = [0];
    let result = File::open(journal).and_then(|mut file| file.read_exact(&mut first_byte));
    result.is_err() || first_byte != [0]
}

/// Joins the table of objects with the tables of their attributes.
fn parse_objects(content: &[u8]) -> Result<Objects, SqliteError> {
    let database = Database::open(content)?;
    let mut objects: Objects =
        database.table("object")?.iter().map(|row| (row.id, Ok(Attributes::new()))).collect();

    for table in ["attribute_boolean", "attribute_integer", "attribute_binary", "attribute_array"] {
        for row in database.table(table)? {
            // Skip malformed rows and rows that belong to no object. SoftHSM never sees them either, because
            // it looks up rows by attribute type and object ID.
            let [value, Column::Integer(attribute), Column::Integer(object_id), ..] = &row.columns[..] else {
                continue;
            };
            let Some(Ok(attributes)) = objects.get_mut(object_id) else { continue };

            // SoftHSM adds another row for some attributes, such as `CKA_DESTROYABLE`, each time that it uses
            // an object. Only the first row counts, so skip the others.
            let attribute = AttributeType(attribute.cast_unsigned());
            if attributes.contains(attribute) {
                continue;
            }

            // A single malformed attribute makes the whole object corrupt.
            match decode_value(table, value).and_then(|value| coerce(attribute, value)) {
                Ok(value) => _ = attributes.set(attribute, value),
                Err(error) => _ = objects.insert(*object_id, Err(error)),
            }
        }
    }
    Ok(objects)
}

/// Decodes the `value` column of a row. The table that contains the row determines the value's type.
fn decode_value(table: &'static str, value: &Column) -> Result<Value, FormatError> {
    match (table, value) {
        ("attribute_boolean", Column::Integer(value)) => Ok(Value::Bool(*value != 0)),
        ("attribute_integer", Column::Integer(value)) => Ok(Value::Ulong(value.cast_unsigned())),
        ("attribute_binary", Column::Bytes(bytes)) => Ok(Value::Bytes(bytes.clone())),
        ("attribute_binary", Column::Null) => Ok(Value::Bytes(Blob::new())),
        ("attribute_array", Column::Bytes(bytes)) => decode_template(Input::new(bytes)).map(Value::Template),
        ("attribute_array", Column::Null) => Ok(Value::Template(Attributes::new())),
        _ => Err(FormatError::WrongColumnType { table }),
    }
}

/// Decodes a nested template, such as `CKA_WRAP_TEMPLATE`.
///
/// Each attribute is stored as its type (8 bytes), the tag for the kind of its value (4 bytes), and the
/// value. A byte string or a list of mechanisms starts with its length in bytes. Integers are in native byte
/// order.
fn decode_template(mut input: Input<'_>) -> Result<Attributes, FormatError> {
    let mut attributes = Attributes::new();
    while !input.is_empty() {
        let attribute = AttributeType(u64::from_ne_bytes(input.take_array()?));
        let kind = u32::from_ne_bytes(input.take_array()?);

        let value = match kind {
            BOOL => Value::Bool(input.take_bool()?),
            ULONG => Value::Ulong(u64::from_ne_bytes(input.take_array()?)),
            BYTES | MECHANISMS => {
                let len = u64::from_ne_bytes(input.take_array()?);
                Value::from(input.take(len)?)
            }
            _ => return Err(FormatError::UnknownValueKind { attribute, kind: kind.into() }),
        };
        attributes.set(attribute, coerce(attribute, value)?);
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
        // The kinds are written as SoftHSM's literal numbers, so that a wrong constant fails this test.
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
        assert_eq!(decode_template(Input::new(&whole)), Ok(expected));
        assert!(decode_template(Input::new(&whole[..whole.len() - 1])).is_err());
        assert!(coerce(A::ALLOWED_MECHANISMS, Value::from(&[0; 9][..])).is_err());
    }
}
