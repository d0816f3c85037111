//! Decoding helpers that SoftHSM's two storage formats, object files and databases, have in common.

use strongroom_model::{AttributeType, Shape, Value};

use crate::error::FormatError;

/// A cursor over the unread part of a byte string.
///
/// The cursor returns slices of its input instead of copies, so a corrupt length can't cause a huge
/// allocation.
pub(crate) struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Consumes the next `len` bytes.
    pub(crate) fn take(&mut self, len: u64) -> Result<&'a [u8], FormatError> {
        let len = usize::try_from(len).map_err(|_| FormatError::Truncated)?;
        self.0.split_off(..len).ok_or(FormatError::Truncated)
    }

    /// Consumes the next `N` bytes.
    pub(crate) fn take_array<const N: usize>(&mut self) -> Result<[u8; N], FormatError> {
        let (taken, rest) = self.0.split_first_chunk::<N>().ok_or(FormatError::Truncated)?;
        self.0 = rest;
        Ok(*taken)
    }

    /// Consumes one byte as a boolean. Every value other than zero is true.
    pub(crate) fn take_bool(&mut self) -> Result<bool, FormatError> {
        self.take_array().map(|[byte]| byte != 0)
    }

    /// Consumes a big-endian 64-bit integer.
    pub(crate) fn take_u64_be(&mut self) -> Result<u64, FormatError> {
        self.take_array().map(u64::from_be_bytes)
    }
}

/// Converts a stored value to the type that PKCS#11 defines for its attribute.
///
/// When SoftHSM doesn't know an attribute's type, as in nested templates, it stores the raw bytes that the
/// application passed. Integers in those bytes are in native byte order.
///
/// # Errors
///
/// Returns [`FormatError::WrongValueType`] if the value can't be converted.
pub(crate) fn coerce(attribute: AttributeType, value: Value) -> Result<Value, FormatError> {
    let shape = match attribute.shape() {
        None => return Ok(value),
        Some(shape) if value.has_shape(shape) => return Ok(value),
        Some(shape) => shape,
    };

    let converted = match (value, shape) {
        // A date can have any length here, because an encrypted date is longer than a plain one.
        (date @ Value::Bytes(_), Shape::Date) => Some(date),
        (Value::Bytes(bytes), Shape::Bool) if bytes.len() == 1 => Some(Value::Bool(bytes[0] != 0)),
        (Value::Bytes(bytes), Shape::Ulong) => decode_native_ulong(&bytes),
        (Value::Bytes(bytes), Shape::Mechanisms) => decode_native_mechanisms(&bytes),
        _ => None,
    };
    converted.ok_or(FormatError::WrongValueType(attribute))
}

fn decode_native_ulong(bytes: &[u8]) -> Option<Value> {
    let bytes = bytes.try_into().ok()?;
    Some(Value::Ulong(u64::from_ne_bytes(bytes)))
}

fn decode_native_mechanisms(bytes: &[u8]) -> Option<Value> {
    let (mechanisms, []) = bytes.as_chunks::<8>() else { return None };
    Some(Value::Mechanisms(mechanisms.iter().copied().map(u64::from_ne_bytes).collect()))
}
