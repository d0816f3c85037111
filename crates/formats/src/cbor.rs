//! CBOR encoding that leaves no copies of secrets in memory, and codecs for the model's `Blob` and
//! `Attributes`.

use std::convert::Infallible;

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use strongroom_model::Blob;

/// The initial capacity of the encoding buffer, in bytes. Most records fit, so the buffer rarely has to grow.
const INITIAL_CAPACITY: usize = 2048;

/// A buffer that wipes its old allocation when it grows, and its final allocation when it is dropped.
struct Buffer(Vec<u8>);

impl Buffer {
    #[cold]
    fn grow(&mut self, additional: usize) {
        let mut grown = Vec::with_capacity((self.0.len() + additional).max(2 * self.0.capacity()));
        grown.extend_from_slice(&self.0);
        wipe_and_free(std::mem::replace(&mut self.0, grown));
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        wipe_and_free(std::mem::take(&mut self.0));
    }
}

/// Zeroes an allocation and frees it. A [`Blob`] does both when it's dropped.
fn wipe_and_free(bytes: Vec<u8>) {
    drop(Blob::from(bytes));
}

impl Write for Buffer {
    type Error = Infallible;

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        if bytes.len() > self.0.capacity() - self.0.len() {
            self.grow(bytes.len());
        }
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Encodes `content` into a buffer that is wiped on drop.
pub(crate) fn encode(content: &impl Encode<()>) -> Blob {
    let mut encoder = Encoder::new(Buffer(Vec::with_capacity(INITIAL_CAPACITY)));
    encoder.encode(content).expect("a buffer in memory takes everything");
    let Buffer(bytes) = encoder.writer_mut();
    Blob::from(std::mem::take(bytes))
}

/// Decodes exactly one value. Returns `None` if the bytes are invalid, or if bytes remain after the value.
pub(crate) fn decode<T: for<'b> Decode<'b, ()>>(bytes: &[u8]) -> Option<T> {
    let mut decoder = Decoder::new(bytes);
    let content = decoder.decode().ok()?;

    if decoder.position() != bytes.len() {
        return None;
    }
    Some(content)
}

/// Decodes a CBOR sequence (RFC 8742). Returns `None` if any of its items is invalid.
pub(crate) fn decode_sequence<T: for<'b> Decode<'b, ()>>(bytes: &[u8]) -> Option<Vec<T>> {
    let mut decoder = Decoder::new(bytes);
    let mut items = Vec::new();
    while decoder.position() < bytes.len() {
        items.push(decoder.decode().ok()?);
    }
    Some(items)
}

/// Encodes a [`Blob`] as a CBOR byte string. Use it with `#[cbor(with = "blob")]`.
pub(crate) mod blob {
    use minicbor::decode::Error as DecodeError;
    use minicbor::encode::{Error as EncodeError, Write};
    use minicbor::{Decoder, Encoder};
    use strongroom_model::Blob;

    pub(crate) fn encode<C, W: Write>(
        blob: &Blob,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        encoder.bytes(blob)?.ok()
    }

    pub(crate) fn decode<C>(decoder: &mut Decoder<'_>, _: &mut C) -> Result<Blob, DecodeError> {
        decoder.bytes().map(Blob::from)
    }
}

/// Encodes PKCS#11 attributes as a CBOR map from attribute type to value. The value's CBOR type determines
/// its `Value` variant when it is decoded. Use it with `#[cbor(with = "attributes")]`.
pub(crate) mod attributes {
    use minicbor::data::Type;
    use minicbor::decode::Error as DecodeError;
    use minicbor::encode::{Error as EncodeError, Write};
    use minicbor::{Decoder, Encoder};
    use strongroom_model::{AttributeType, Attributes, Blob, Value, limits};

    pub(crate) fn encode<C, W: Write>(
        attributes: &Attributes,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), EncodeError<W::Error>> {
        encode_nested(attributes, encoder)
    }

    fn encode_nested<W: Write>(
        attributes: &Attributes,
        encoder: &mut Encoder<W>,
    ) -> Result<(), EncodeError<W::Error>> {
        encoder.map(attributes.len() as u64)?;
        for (attribute, value) in attributes.iter() {
            encoder.u64(attribute.0)?;
            match value {
                Value::Bool(value) => encoder.bool(*value)?.ok()?,
                Value::Ulong(value) => encoder.u64(*value)?.ok()?,
                Value::Bytes(value) => encoder.bytes(value)?.ok()?,
                Value::Mechanisms(kinds) => encoder.encode(kinds)?.ok()?,
                Value::Template(nested) => encode_nested(nested, encoder)?,
            }
        }
        Ok(())
    }

    pub(crate) fn decode<C>(decoder: &mut Decoder<'_>, _: &mut C) -> Result<Attributes, DecodeError> {
        let depth = 0;
        decode_nested(decoder, depth)
    }

    fn decode_nested(decoder: &mut Decoder<'_>, depth: usize) -> Result<Attributes, DecodeError> {
        let malformed = || DecodeError::message("attributes of unknown number or depth");

        // CBOR allows a map that doesn't state its length, but `encode_nested` never writes one.
        let count = decoder.map()?.ok_or_else(malformed)?;

        // Unlimited nesting could overflow the stack.
        if depth > limits::MAX_TEMPLATE_DEPTH {
            return Err(malformed());
        }

        // Limit the allocation, because a corrupt record can claim any count.
        let capacity = usize::try_from(count).unwrap_or(0).min(limits::MAX_TEMPLATE);
        let mut attributes = Vec::with_capacity(capacity);
        for _ in 0..count {
            let attribute = AttributeType(decoder.u64()?);
            let value = match decoder.datatype()? {
                Type::Bool => Value::Bool(decoder.bool()?),
                Type::Bytes => Value::Bytes(Blob::from(decoder.bytes()?)),
                Type::Array => Value::Mechanisms(decoder.decode()?),
                Type::Map => Value::Template(decode_nested(decoder, depth + 1)?),
                _ => Value::Ulong(decoder.u64()?),
            };
            attributes.push((attribute, value));
        }
        Ok(attributes.into_iter().collect())
    }
}
