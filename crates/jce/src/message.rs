//! The encoding of messages between Java and this library. `Message.java` and `Answer.java` in `kits/jce`
//! implement the other side.
//!
//! A message consists of numbers and byte strings. A number has eight bytes in big-endian order, and a byte
//! string is preceded by its length as a number. A response starts with a PKCS#11 return code. Any code other
//! than `CKR_OK` is followed by an error message.

use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Handle, KeyType, ObjectInfo, Result, ReturnCode, Shape, Usage,
    Value,
};

/// The first of the attributes that allow a usage of a key. In a key's usage mask, the bit position of an
/// attribute is its type minus this value.
const FIRST_USAGE: u64 = AttributeType::ENCRYPT.0;
/// The key type that is sent for an object that has none.
const NO_KEY_TYPE: u64 = u64::MAX;

/// The unread part of a message from Java. Each method consumes one value.
pub(crate) struct Reader<'a>(pub(crate) &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn number<T: TryFrom<u64>>(&mut self) -> Result<T> {
        let (number, rest) = self.0.split_first_chunk().ok_or_else(malformed)?;
        self.0 = rest;
        u64::from_be_bytes(*number).try_into().map_err(|_| malformed())
    }

    pub(crate) fn flag(&mut self) -> Result<bool> {
        Ok(self.number::<u64>()? != 0)
    }

    pub(crate) fn handle(&mut self) -> Result<Handle> {
        self.number().map(Handle)
    }

    pub(crate) fn bytes(&mut self) -> Result<&'a [u8]> {
        let len = self.number()?;
        self.0.split_off(..len).ok_or_else(malformed)
    }

    pub(crate) fn blob(&mut self) -> Result<Blob> {
        self.bytes().map(Blob::from)
    }

    pub(crate) fn str(&mut self) -> Result<&'a str> {
        std::str::from_utf8(self.bytes()?).map_err(|_| malformed())
    }

    /// Reads a string that may be null in Java, which sends null as the empty string.
    pub(crate) fn optional_string(&mut self) -> Result<Option<String>> {
        match self.str()? {
            "" => Ok(None),
            string => Ok(Some(string.to_owned())),
        }
    }

    pub(crate) fn required_string(&mut self) -> Result<String> {
        self.optional_string()?.ok_or_else(malformed)
    }

    /// Reads the number of attributes in a template, and then the attributes.
    pub(crate) fn template(&mut self) -> Result<Attributes> {
        let count: usize = self.number()?;
        (0..count).map(|_| self.attribute()).collect()
    }

    /// Reads an attribute's type, and then its value in the encoding that belongs to the type.
    fn attribute(&mut self) -> Result<(AttributeType, Value)> {
        let kind = AttributeType(self.number()?);
        let value = match kind.shape() {
            Some(Shape::Bool) => Value::Bool(self.flag()?),
            Some(Shape::Ulong) => Value::Ulong(self.number()?),
            Some(Shape::Bytes) => Value::Bytes(self.blob()?),
            _ => return Err(malformed()),
        };
        Ok((kind, value))
    }
}

/// A response to Java that is being built. Each method appends one value.
pub(crate) struct Writer(Blob);

impl Writer {
    pub(crate) fn success() -> Self {
        Self(Blob::new()).number(ReturnCode::OK.0)
    }

    pub(crate) fn failure(error: &Error) -> Self {
        Self(Blob::new()).number(error.code.0).bytes(error.to_string().as_bytes())
    }

    pub(crate) fn number(mut self, number: impl Into<u64>) -> Self {
        self.0.extend(&number.into().to_be_bytes());
        self
    }

    pub(crate) fn bytes(self, bytes: &[u8]) -> Self {
        let mut writer = self.number(bytes.len() as u64);
        writer.0.extend(bytes);
        writer
    }

    /// Appends the description of a key that `KeyInfo.java` reads.
    pub(crate) fn key(self, key: &ObjectInfo) -> Self {
        self.number(key.handle.0)
            .number(key.class.to_ck())
            .number(key.key_type.map_or(NO_KEY_TYPE, KeyType::to_ck))
            .number(key.size)
            .number(key.token)
            .number(usage_mask(key.usage))
    }

    pub(crate) fn into_bytes(self) -> Blob {
        self.0
    }
}

/// Encodes a key's usages as a bit mask. A usage whose bit would be beyond the mask's 64 bits is left out.
fn usage_mask(usage: Usage) -> u64 {
    Usage::ATTRIBUTES
        .into_iter()
        .filter(|attribute| usage.allows(*attribute))
        .filter_map(|attribute| 1u64.checked_shl(u32::try_from(attribute.0 - FIRST_USAGE).ok()?))
        .sum()
}

/// Returns the error for a message that the Java classes of this version would never send.
pub(crate) fn malformed() -> Error {
    Error::new(
        ReturnCode::GENERAL_ERROR,
        "the provider's classes don't match its library: use one version of the jar",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncated_template_is_refused() {
        let written = Writer(Blob::new()).number(2u64);
        let written =
            written.number(AttributeType::LABEL.0).bytes(b"a").number(AttributeType::TOKEN.0).number(true);
        let bytes = written.into_bytes();
        let expected =
            Attributes::new().with(AttributeType::TOKEN, true).with(AttributeType::LABEL, &b"a"[..]);
        assert_eq!(Reader(&bytes).template(), Ok(expected));
        for len in 0..bytes.len() {
            assert_eq!(Reader(&bytes[..len]).template(), Err(malformed()), "{len}");
        }
    }
}
