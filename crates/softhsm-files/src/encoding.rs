//! Reads numbers and bytes whose lengths stand before them. A length is checked before memory is taken.

use strongroom_model::{AttributeType, Attributes, Shape, Value};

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

/// Adds an attribute to those of an object.
///
/// # Errors
///
/// The object has the attribute already, or the attribute has another type of value in PKCS#11.
pub(crate) fn add(to: &mut Attributes, attribute: AttributeType, value: Value) -> Result<(), String> {
    let fits = |shape| match (&value, shape) {
        // It may be encrypted, which makes it longer.
        (Value::Bytes(_), Shape::Date) => true,
        _ => value.has_shape(shape),
    };
    if !attribute.shape().is_none_or(fits) {
        return Err(format!("{attribute} has a value of the wrong type"));
    }
    match to.set(attribute, value) {
        None => Ok(()),
        Some(_) => Err(format!("it has {attribute} twice")),
    }
}
