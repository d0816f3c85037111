//! Reads templates, which are arrays of `CK_ATTRIBUTE` in the application's memory.
//!
//! Values are copied, within size limits for each attribute and for the whole template. SoftHSM mode relaxes
//! these limits and some other rules through [`leniency`].

mod query;

use std::marker::PhantomData;

use cryptoki_sys::{CK_ATTRIBUTE, CK_ULONG};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, ObjectClass, Result, ReturnCode, Shape, Value, leniency, limits,
};

use super::input::bad_arguments;
use crate::abi::{InBytes, narrow, to_usize, widen, widen_value};

pub(crate) use query::AttributeQuery;

const ATTRIBUTE_SIZE: usize = size_of::<CK_ATTRIBUTE>();
const ULONG_SIZE: usize = size_of::<CK_ULONG>();
/// The nesting depth of a template that is a function's argument, rather than an attribute's value.
const TOP_LEVEL: usize = 0;
/// The size of a `CK_DATE`.
const DATE_SIZE: usize = 8;

/// An input template of the application, which hasn't been copied or validated yet.
#[derive(Clone, Copy)]
pub(crate) struct Template<'a> {
    start: *const CK_ATTRIBUTE,
    count: CK_ULONG,
    lifetime: PhantomData<&'a [u8]>,
}

/// One `CK_ATTRIBUTE` of a template, whose value hasn't been parsed yet.
struct Entry<'a> {
    kind: AttributeType,
    value: InBytes<'a>,
    len: usize,
}

/// Why an entry's value can't be parsed. A search treats these cases differently from other functions.
enum EntryError {
    /// The attribute type is unknown.
    UnknownType,
    /// The value doesn't fit the attribute. The text completes the message "the value of CKA_X ...".
    InvalidValue(String),
    /// A pointer or a length is invalid.
    BadArguments(Error),
    /// The template is too large or nested too deeply, or a nested template is invalid.
    InvalidTemplate(Error),
}

impl<'a> Template<'a> {
    /// Wraps a pointer and a count from the application.
    ///
    /// # Safety
    ///
    /// `start` must be null or point to `count` readable attributes. Each `pValue`, also in nested templates,
    /// must be null or readable for `ulValueLen` bytes. None of that memory may change during `'a`.
    pub(crate) const unsafe fn new(start: *const CK_ATTRIBUTE, count: CK_ULONG) -> Self {
        Self { start, count, lifetime: PhantomData }
    }

    /// Parses the template for creating or changing an object.
    ///
    /// # Errors
    ///
    /// - `CKR_ATTRIBUTE_TYPE_INVALID` for an unknown attribute.
    /// - `CKR_ATTRIBUTE_VALUE_INVALID` for a value that doesn't fit its attribute.
    /// - `CKR_TEMPLATE_INCONSISTENT` for an attribute with two values, and for templates nested too deeply.
    /// - `CKR_ARGUMENTS_BAD` for null pointers and impossible counts.
    pub(crate) fn attributes(&self) -> Result<Attributes> {
        self.parse(TOP_LEVEL, &mut leniency::max_size(limits::MAX_OBJECT))
    }

    /// Parses the template for a search. Returns `None` if no object can match it.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for null pointers and impossible counts.
    pub(crate) fn search_criteria(&self) -> Result<Option<Attributes>> {
        let mut criteria = Attributes::new();
        let mut budget = leniency::max_size(limits::MAX_OBJECT);

        for entry in self.entries()? {
            let value = match entry.parse(TOP_LEVEL, &mut budget) {
                Ok(value) => value,
                Err(EntryError::BadArguments(error)) => return Err(error),
                // An unknown or invalid attribute matches nothing, but isn't an error. Some applications
                // search for other vendors' attributes and classes, and expect an empty result.
                Err(_) => return Ok(None),
            };

            let is_unknown_class = entry.kind == AttributeType::CLASS
                && !matches!(&value, Value::Ulong(class) if ObjectClass::from_ck(*class).is_some());
            if is_unknown_class || has_different_value(&criteria, entry.kind, &value) {
                return Ok(None);
            }
            criteria.set(entry.kind, value);
        }
        Ok(Some(criteria))
    }

    /// Parses the template at a nesting `depth`. `budget` is the number of bytes that are left for all
    /// remaining values, including nested ones. Each value's length is deducted before the value is copied.
    fn parse(&self, depth: usize, budget: &mut usize) -> Result<Attributes> {
        let mut attributes = Attributes::new();
        for entry in self.entries()? {
            let kind = entry.kind;
            let value = entry.parse(depth, budget).map_err(|error| error.into_error(kind))?;

            // An attribute may appear twice only with the same value (PKCS#11 3.2, section 4.1.1). In SoftHSM
            // mode, the last value wins.
            if has_different_value(&attributes, kind, &value) && !leniency::is_enabled() {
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
            // SAFETY: `check_array` has rejected a null array, so `Template::new` requires `count` readable
            // attributes at `start`, each with a value that is null or readable during `'a`.
            unsafe {
                let CK_ATTRIBUTE { type_, pValue, ulValueLen } = start.wrapping_add(at).read_unaligned();
                let value = InBytes::new(pValue.cast_const().cast(), ulValueLen);
                Entry { kind: AttributeType(widen(type_)), value, len: to_usize(ulValueLen) }
            }
        }))
    }
}

impl Entry<'_> {
    /// Parses the value according to the attribute's type, and deducts its length from `budget`.
    fn parse(&self, depth: usize, budget: &mut usize) -> Result<Value, EntryError> {
        let shape = self.kind.shape().ok_or(EntryError::UnknownType)?;
        self.deduct_len_from(budget)?;
        let bytes = self.value.bytes().map_err(EntryError::BadArguments)?;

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
                0 | DATE_SIZE => Ok(Value::Bytes(Blob::from(bytes))),
                _ => Err(wrong_length(bytes, "8 bytes, CK_DATE, or none")),
            },
            Shape::Mechanisms => match bytes.as_chunks::<ULONG_SIZE>() {
                (mechanisms, []) => Ok(Value::Mechanisms(
                    mechanisms.iter().map(|bytes| widen(CK_ULONG::from_ne_bytes(*bytes))).collect(),
                )),
                _ => Err(wrong_length(bytes, "a number of CK_MECHANISM_TYPEs")),
            },
            Shape::Template => self.parse_nested(bytes, depth + 1, budget),
        }
    }

    /// Checks the value's length against the limit for one attribute, and deducts the length from `budget`.
    fn deduct_len_from(&self, budget: &mut usize) -> Result<(), EntryError> {
        let max_len = leniency::max_size(limits::MAX_ATTRIBUTE);
        if self.len > max_len {
            return Err(EntryError::InvalidValue(format!("has {} bytes; {max_len} are allowed", self.len)));
        }

        let Some(remaining) = budget.checked_sub(self.len) else {
            let message =
                format!("the template has more than {} bytes", leniency::max_size(limits::MAX_OBJECT));
            return Err(EntryError::InvalidTemplate(Error::new(
                ReturnCode::ATTRIBUTE_VALUE_INVALID,
                message,
            )));
        };
        *budget = remaining;
        Ok(())
    }

    /// Parses `bytes`, the value of this entry, as a nested template.
    fn parse_nested(&self, bytes: &[u8], depth: usize, budget: &mut usize) -> Result<Value, EntryError> {
        if depth > limits::MAX_TEMPLATE_DEPTH {
            let message = format!("templates are nested more than {} deep", limits::MAX_TEMPLATE_DEPTH);
            return Err(EntryError::InvalidTemplate(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message)));
        }
        if !bytes.len().is_multiple_of(ATTRIBUTE_SIZE) {
            return Err(wrong_length(bytes, "a number of CK_ATTRIBUTEs"));
        }

        let count = narrow(bytes.len() / ATTRIBUTE_SIZE).map_err(EntryError::BadArguments)?;
        // SAFETY: `bytes` holds exactly `count` attributes. They come from a template-valued entry, and the
        // outer `Template::new` requires the values of nested templates to be valid too.
        let template = unsafe { Template::new(bytes.as_ptr().cast(), count) };
        template.parse(depth, budget).map(Value::Template).map_err(EntryError::InvalidTemplate)
    }
}

impl EntryError {
    /// Converts this error for the application. `kind` is the type of the attribute that was rejected.
    fn into_error(self, kind: AttributeType) -> Error {
        match self {
            Self::UnknownType => {
                Error::new(ReturnCode::ATTRIBUTE_TYPE_INVALID, format!("attribute {kind} is unknown"))
            }
            Self::InvalidValue(problem) => {
                Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("the value of {kind} {problem}"))
            }
            Self::BadArguments(error) | Self::InvalidTemplate(error) => error,
        }
    }
}

/// Checks the pointer and the count of an array of attributes before the array is read.
///
/// # Errors
///
/// `CKR_ARGUMENTS_BAD` for a null pointer with a nonzero count, and for too many attributes.
fn check_array(start: *const CK_ATTRIBUTE, count: CK_ULONG) -> Result<()> {
    if start.is_null() && count > 0 {
        return Err(bad_arguments("the pointer to the template is NULL, but its length isn't 0"));
    }
    if to_usize(count) > limits::MAX_TEMPLATE {
        let message =
            format!("the template has {count} attributes, but at most {} are allowed", limits::MAX_TEMPLATE);
        return Err(bad_arguments(message));
    }
    Ok(())
}

fn has_different_value(attributes: &Attributes, kind: AttributeType, value: &Value) -> bool {
    attributes.get(kind).is_some_and(|existing| existing != value)
}

fn wrong_length(bytes: &[u8], expected: &str) -> EntryError {
    EntryError::InvalidValue(format!("has {} bytes; it must have {expected}", bytes.len()))
}

#[cfg(test)]
mod tests;
