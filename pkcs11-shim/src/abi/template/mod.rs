//! Templates: arrays of `CK_ATTRIBUTE` in the application's memory.

mod query;

use std::marker::PhantomData;

use cryptoki_sys::{CK_ATTRIBUTE, CK_ULONG};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, ObjectClass, Result, ReturnCode, Shape, Value, leniency, limits,
};

use crate::abi::{InBytes, narrow, to_usize, widen, widen_value};

pub(crate) use query::AttributeQuery;

/// The size of a `CK_ATTRIBUTE` in bytes.
const ATTRIBUTE_SIZE: usize = size_of::<CK_ATTRIBUTE>();
/// The size of a `CK_ULONG` in bytes.
const ULONG_SIZE: usize = size_of::<CK_ULONG>();

/// Attributes from the application.
#[derive(Clone, Copy)]
pub(crate) struct Template<'a> {
    start: *const CK_ATTRIBUTE,
    count: CK_ULONG,
    life: PhantomData<&'a [u8]>,
}

/// An entry of a template.
struct Entry<'a> {
    kind: AttributeType,
    value: InBytes<'a>,
    len: usize,
}

/// The reason why a value can't be read.
enum Unreadable {
    /// The attribute is unknown.
    Type,
    /// The value doesn't fit the attribute.
    Value(String),
    /// A pointer or length is invalid.
    Arguments(Error),
    /// A nested template has an error of its own.
    Nested(Error),
}

impl<'a> Template<'a> {
    /// Wraps a pointer and a count from the application.
    ///
    /// # Safety
    ///
    /// `start` is null or points to `count` readable attributes. The pointers to their values are null or valid.
    /// Nothing changes during `'a`.
    pub(crate) const unsafe fn new(start: *const CK_ATTRIBUTE, count: CK_ULONG) -> Self {
        Self { start, count, life: PhantomData }
    }

    /// Reads the attributes for creating or changing an object.
    ///
    /// # Errors
    ///
    /// `ATTRIBUTE_TYPE_INVALID` for an unknown attribute, `ATTRIBUTE_VALUE_INVALID` for a value that doesn't fit its
    /// attribute, `TEMPLATE_INCONSISTENT` for an attribute with two values and for templates nested too deeply,
    /// `ARGUMENTS_BAD` for null pointers and impossible counts.
    pub(crate) fn attributes(&self) -> Result<Attributes> {
        self.read(0, &mut leniency::max_size(limits::MAX_OBJECT))
    }

    /// Reads the attributes for a search. Returns `None` if no object can have them.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for null pointers and impossible counts.
    pub(crate) fn search_criteria(&self) -> Result<Option<Attributes>> {
        let mut wanted = Attributes::new();
        let mut room = leniency::max_size(limits::MAX_OBJECT);
        for entry in self.entries()? {
            let value = match entry.read(0, &mut room) {
                Ok(value) => value,
                Err(Unreadable::Arguments(error)) => return Err(error),
                // Some applications search for attributes and classes of other manufacturers.
                Err(_) => return Ok(None),
            };
            let unknown_class = entry.kind == AttributeType::CLASS
                && !matches!(&value, Value::Ulong(class) if ObjectClass::from_ck(*class).is_some());
            let other = wanted.get(entry.kind).is_some_and(|other| *other != value);
            if unknown_class || other {
                return Ok(None);
            }
            wanted.set(entry.kind, value);
        }
        Ok(Some(wanted))
    }

    /// Reads the attributes. `room` is the number of bytes that all further values may have, including those of
    /// nested templates. Each is counted before it's copied.
    fn read(&self, depth: usize, room: &mut usize) -> Result<Attributes> {
        let mut attributes = Attributes::new();
        for entry in self.entries()? {
            let kind = entry.kind;
            let value = entry.read(depth, room).map_err(|why| match why {
                Unreadable::Type => {
                    Error::new(ReturnCode::ATTRIBUTE_TYPE_INVALID, format!("attribute {kind} is unknown"))
                }
                Unreadable::Value(what) => {
                    Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("the value of {kind} {what}"))
                }
                Unreadable::Arguments(error) | Unreadable::Nested(error) => error,
            })?;
            // The same attribute with the same value may appear twice (PKCS#11 3.2, section 4.1.1).
            // In SoftHSM, the last value counts.
            if attributes.get(kind).is_some_and(|other| *other != value) && !leniency::is_enabled() {
                let message = format!("attribute {kind} appears twice with different values");
                return Err(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message));
            }
            attributes.set(kind, value);
        }
        Ok(attributes)
    }

    fn entries(&self) -> Result<impl Iterator<Item = Entry<'a>> + use<'a>> {
        check_array(self.start, self.count)?;
        let start = self.start;
        Ok((0..to_usize(self.count)).map(move |at| {
            // SAFETY: the constructor's caller guarantees `count` attributes and their values.
            unsafe {
                let CK_ATTRIBUTE { type_, pValue, ulValueLen } = start.wrapping_add(at).read_unaligned();
                let value = InBytes::new(pValue.cast_const().cast(), ulValueLen);
                Entry { kind: AttributeType(widen(type_)), value, len: to_usize(ulValueLen) }
            }
        }))
    }
}

/// Checks the pointer and the count of an array of attributes before reading it.
///
/// # Errors
///
/// `ARGUMENTS_BAD` for a null pointer or an impossible count.
fn check_array(start: *const CK_ATTRIBUTE, count: CK_ULONG) -> Result<()> {
    let bad = |message| Err(Error::new(ReturnCode::ARGUMENTS_BAD, message));
    if start.is_null() && count > 0 {
        return bad("the pointer to the template is NULL, but its length isn't 0".to_owned());
    }
    if to_usize(count) > limits::MAX_TEMPLATE {
        return bad(format!("{count} attributes where at most {} are allowed", limits::MAX_TEMPLATE));
    }
    Ok(())
}

impl<'a> Entry<'a> {
    fn read(&self, depth: usize, room: &mut usize) -> std::result::Result<Value, Unreadable> {
        let shape = self.kind.shape().ok_or(Unreadable::Type)?;
        if self.len > leniency::max_size(limits::MAX_ATTRIBUTE) {
            return Err(Unreadable::Value(format!(
                "has {} bytes; {} are allowed",
                self.len,
                leniency::max_size(limits::MAX_ATTRIBUTE)
            )));
        }
        let Some(left) = room.checked_sub(self.len) else {
            let message =
                format!("the template has more than {} bytes", leniency::max_size(limits::MAX_OBJECT));
            return Err(Unreadable::Nested(Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, message)));
        };
        *room = left;
        let bytes = self.value.bytes().map_err(Unreadable::Arguments)?;
        match shape {
            Shape::Bool => match bytes {
                [byte] => Ok(Value::Bool(*byte != 0)),
                _ => Err(wrong_length(bytes, "1 byte, CK_BBOOL")),
            },
            Shape::Ulong => match <[u8; ULONG_SIZE]>::try_from(bytes) {
                Ok(bytes) => Ok(Value::Ulong(widen_value(CK_ULONG::from_ne_bytes(bytes)))),
                Err(_) => Err(wrong_length(bytes, &format!("{ULONG_SIZE} bytes, CK_ULONG"))),
            },
            Shape::Bytes => Ok(Value::Bytes(Blob::from(bytes))),
            Shape::Date => match bytes.len() {
                0 | 8 => Ok(Value::Bytes(Blob::from(bytes))),
                _ => Err(wrong_length(bytes, "8 bytes, CK_DATE, or none")),
            },
            Shape::Mechanisms => match bytes.as_chunks::<ULONG_SIZE>() {
                (mechanisms, []) => Ok(Value::Mechanisms(
                    mechanisms.iter().map(|bytes| widen(CK_ULONG::from_ne_bytes(*bytes))).collect(),
                )),
                _ => Err(wrong_length(bytes, "a number of CK_MECHANISM_TYPEs")),
            },
            Shape::Template => self.nested(bytes, depth + 1, room),
        }
    }

    fn nested(
        &self,
        bytes: &'a [u8],
        depth: usize,
        room: &mut usize,
    ) -> std::result::Result<Value, Unreadable> {
        if depth > limits::MAX_TEMPLATE_DEPTH {
            let message = format!("templates are nested more than {} deep", limits::MAX_TEMPLATE_DEPTH);
            return Err(Unreadable::Nested(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message)));
        }
        if !bytes.len().is_multiple_of(ATTRIBUTE_SIZE) {
            return Err(wrong_length(bytes, "a number of CK_ATTRIBUTEs"));
        }
        let count = narrow(bytes.len() / ATTRIBUTE_SIZE).map_err(Unreadable::Arguments)?;
        // SAFETY: the application guarantees nested templates, too.
        let template = unsafe { Template::new(bytes.as_ptr().cast(), count) };
        template.read(depth, room).map(Value::Template).map_err(Unreadable::Nested)
    }
}

fn wrong_length(bytes: &[u8], wanted: &str) -> Unreadable {
    Unreadable::Value(format!("has {} bytes; it must have {wanted}", bytes.len()))
}

#[cfg(test)]
mod tests;
