//! The messages between Java and this library. `Message.java` and `Answer.java` in `kits/jce` are the other
//! side.
//!
//! A message consists of numbers, which have eight bytes in big-endian order, and of byte strings after their
//! lengths. An answer begins with a return code. After any other than `CKR_OK` comes a text.

use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Handle, KeyType, ObjectInfo, Result, ReturnCode, Shape, Usage,
    Value,
};

/// The number of the first usage attribute. An answer has a bit for each usage, counted from here.
const FIRST_USAGE: u64 = AttributeType::ENCRYPT.0;

/// The rest of a message from Java.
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

    /// Reads a text. Java sends an empty one for null.
    pub(crate) fn text(&mut self) -> Result<Option<String>> {
        let text = std::str::from_utf8(self.bytes()?).map_err(|_| malformed())?;
        Ok((!text.is_empty()).then(|| text.to_owned()))
    }

    /// Reads a count, and then so many types of attributes, each with its value.
    pub(crate) fn template(&mut self) -> Result<Attributes> {
        let count: usize = self.number()?;
        let attribute = |_| {
            let kind = AttributeType(self.number()?);
            let value = match kind.shape() {
                Some(Shape::Bool) => Value::Bool(self.flag()?),
                Some(Shape::Ulong) => Value::Ulong(self.number()?),
                Some(Shape::Bytes) => Value::Bytes(self.blob()?),
                _ => return Err(malformed()),
            };
            Ok((kind, value))
        };
        (0..count).map(attribute).collect()
    }
}

/// An answer to Java.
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

    /// Writes what `KeyInfo.java` reads.
    pub(crate) fn key(self, key: &ObjectInfo) -> Self {
        let usages = Usage::ATTRIBUTES.into_iter().filter(|usage| key.usage.allows(*usage));
        let bit = |usage: AttributeType| 1u64.checked_shl(u32::try_from(usage.0 - FIRST_USAGE).ok()?);
        self.number(key.handle.0)
            .number(key.class.to_ck())
            .number(key.key_type.map_or(u64::MAX, KeyType::to_ck))
            .number(key.size)
            .number(key.token)
            .number(usages.filter_map(bit).sum::<u64>())
    }

    pub(crate) fn into_bytes(self) -> Blob {
        self.0
    }
}

/// Returns the error for a message that the provider's classes don't write.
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
