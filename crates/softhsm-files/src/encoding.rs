//! Reads numbers and bytes whose lengths stand before them. A length is checked before memory is taken.

use strongroom_model::{AttributeType, Shape, Value};

/// The rest of some bytes.
pub(crate) struct Input<'a>(&'a [u8]);

/// The end comes too early.
pub(crate) const TOO_SHORT: &str = "it ends too early";

impl<'a> Input<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes the next bytes.
    pub(crate) fn take(&mut self, len: u64) -> Result<&'a [u8], String> {
        let split = usize::try_from(len).ok().and_then(|len| self.0.split_at_checked(len));
        let (taken, rest) = split.ok_or(TOO_SHORT)?;
        self.0 = rest;
        Ok(taken)
    }

    /// Takes as many bytes as an array has.
    pub(crate) fn array<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let (taken, rest) = self.0.split_first_chunk::<N>().ok_or(TOO_SHORT)?;
        self.0 = rest;
        Ok(*taken)
    }

    /// Takes a number of 8 bytes with the high byte first.
    pub(crate) fn number(&mut self) -> Result<u64, String> {
        self.array().map(u64::from_be_bytes)
    }
}

/// Returns a value with the type that its attribute has in PKCS#11.
///
/// # Errors
///
/// The value can't have that type.
pub(crate) fn typed(attribute: AttributeType, value: Value) -> Result<Value, String> {
    let Some(shape) = attribute.shape().filter(|shape| !value.has_shape(*shape)) else { return Ok(value) };

    // SoftHSM stores the application's bytes for an attribute whose type it doesn't know, as in templates.
    let converted = match (value, shape) {
        // A date may be encrypted, which makes it longer.
        (date @ Value::Bytes(_), Shape::Date) => Some(date),
        (Value::Bytes(bytes), Shape::Bool) if bytes.len() == 1 => Some(Value::Bool(bytes[0] != 0)),
        (Value::Bytes(bytes), Shape::Ulong) => {
            bytes[..].try_into().ok().map(|number| Value::Ulong(u64::from_ne_bytes(number)))
        }
        (Value::Bytes(bytes), Shape::Mechanisms) => native_mechanisms(&bytes),
        _ => None,
    };
    converted.ok_or_else(|| format!("{attribute} has a value of the wrong type"))
}

/// Reads a list of mechanisms as the machine has it in memory.
fn native_mechanisms(bytes: &[u8]) -> Option<Value> {
    let (numbers, []) = bytes.as_chunks::<8>() else { return None };
    Some(Value::Mechanisms(numbers.iter().map(|number| u64::from_ne_bytes(*number)).collect()))
}
