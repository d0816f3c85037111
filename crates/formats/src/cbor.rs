//! CBOR of secrets and attributes.

use std::convert::Infallible;

use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use strongroom_model::Blob;

/// Most records fit into this many bytes, so that the buffer needn't grow.
const USUAL: usize = 2048;

/// A buffer that wipes its old bytes when it grows and when it's dropped.
struct Buffer(Vec<u8>);

impl Buffer {
    #[cold]
    fn grow(&mut self, more: usize) {
        let mut grown = Vec::with_capacity((self.0.len() + more).max(2 * self.0.capacity()));
        grown.extend_from_slice(&self.0);
        drop(Blob::from(std::mem::replace(&mut self.0, grown)));
    }
}

impl Drop for Buffer {
    fn drop(&mut self) {
        drop(Blob::from(std::mem::take(&mut self.0)));
    }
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

pub(crate) fn encode(content: &impl Encode<()>) -> Blob {
    let mut encoder = Encoder::new(Buffer(Vec::with_capacity(USUAL)));
    encoder.encode(content).expect("a buffer in memory takes everything");
    Blob::from(std::mem::take(&mut encoder.writer_mut().0))
}

/// Decodes bytes; `None` if they are no such struct, or something follows it.
pub(crate) fn decode<T: for<'b> Decode<'b, ()>>(bytes: &[u8]) -> Option<T> {
    let mut decoder = Decoder::new(bytes);
    let content = decoder.decode().ok()?;
    (decoder.position() == bytes.len()).then_some(content)
}

/// Decodes structs that follow each other (RFC 8742).
pub(crate) fn decode_sequence<T: for<'b> Decode<'b, ()>>(bytes: &[u8]) -> Option<Vec<T>> {
    let mut decoder = Decoder::new(bytes);
    std::iter::from_fn(|| (decoder.position() < bytes.len()).then(|| decoder.decode().ok())).collect()
}

/// Secret bytes, for `#[cbor(with)]`.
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

/// Attributes, for `#[cbor(with)]`: a map from each type's number to its value. The CBOR type of a value says which kind it is.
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
        decode_nested(decoder, 0)
    }

    fn decode_nested(decoder: &mut Decoder<'_>, depth: usize) -> Result<Attributes, DecodeError> {
        let count = decoder.map()?.filter(|_| depth <= limits::MAX_TEMPLATE_DEPTH);
        let count = count.ok_or_else(|| DecodeError::message("attributes of unknown number or depth"))?;
        let mut attributes =
            Vec::with_capacity(usize::try_from(count).unwrap_or(0).min(limits::MAX_TEMPLATE));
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
