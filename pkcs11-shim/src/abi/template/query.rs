//! The template of `C_GetAttributeValue`, in which the application lists attribute types and receives values.

use cryptoki_sys::{CK_ATTRIBUTE, CK_ATTRIBUTE_TYPE, CK_ULONG, CK_UNAVAILABLE_INFORMATION};
use strongroom_model::{AttributeType, Attributes, Result, ReturnCode, Value};
use strongroom_wire::AttributeResult;

use super::{ATTRIBUTE_SIZE, check_array};
use crate::abi::{narrow, narrow_value, to_usize, widen};

/// The attributes that the application requests, each with an optional buffer for its value.
pub(crate) struct AttributeQuery {
    start: *mut CK_ATTRIBUTE,
    count: CK_ULONG,
}

/// The outcome for one attribute, in increasing order of precedence. The call returns the highest outcome.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AttributeStatus {
    Ok,
    TooSmall,
    Invalid,
    Sensitive,
}

impl AttributeQuery {
    /// Wraps a pointer and a count from the application.
    ///
    /// # Safety
    ///
    /// `start` must be null or point to `count` readable and writable attributes. Each `pValue` must be null
    /// or writable for `ulValueLen` bytes. The same must hold for the attributes of nested templates.
    pub(crate) const unsafe fn new(start: *mut CK_ATTRIBUTE, count: CK_ULONG) -> Self {
        Self { start, count }
    }

    /// Returns the requested attribute types, in the application's order.
    ///
    /// # Errors
    ///
    /// `CKR_ARGUMENTS_BAD` for a null pointer or an impossible count.
    pub(crate) fn types(&self) -> Result<Vec<AttributeType>> {
        check_array(self.start, self.count)?;
        Ok(self.entries().map(|entry| entry.kind()).collect())
    }

    /// Writes each attribute's value, or only its length if the attribute has no buffer. An attribute that
    /// can't be returned has its length set to `CK_UNAVAILABLE_INFORMATION` (PKCS#11 3.2, section 5.7.5).
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_SENSITIVE`, `CKR_ATTRIBUTE_TYPE_INVALID` or `CKR_BUFFER_TOO_SMALL`, in that order of
    /// precedence. All other attributes are written regardless.
    pub(crate) fn write_results(
        &self,
        result_for: impl Fn(AttributeType) -> Option<AttributeResult>,
    ) -> Result<()> {
        let mut worst = AttributeStatus::Ok;
        for entry in self.entries() {
            let status = match result_for(entry.kind()) {
                Some(AttributeResult::Value(value)) => entry.put(&value),
                Some(AttributeResult::Sensitive) => entry.set_unavailable(AttributeStatus::Sensitive),
                Some(AttributeResult::Invalid) | None => entry.set_unavailable(AttributeStatus::Invalid),
            };
            worst = worst.max(status);
        }

        match worst {
            AttributeStatus::Ok => Ok(()),
            AttributeStatus::TooSmall => Err(ReturnCode::BUFFER_TOO_SMALL.into()),
            AttributeStatus::Invalid => Err(ReturnCode::ATTRIBUTE_TYPE_INVALID.into()),
            AttributeStatus::Sensitive => Err(ReturnCode::ATTRIBUTE_SENSITIVE.into()),
        }
    }

    fn entries(&self) -> impl Iterator<Item = QueryEntry> + use<> {
        let start = self.start;
        let count = if start.is_null() { 0 } else { to_usize(self.count) };
        (0..count).map(move |at| QueryEntry(start.wrapping_add(at)))
    }
}

/// A pointer to one `CK_ATTRIBUTE` of an [`AttributeQuery`], or of a template that is nested in the query.
///
/// The pointer is never null and is within its array, so the guarantees of [`AttributeQuery::new`] apply to
/// it.
struct QueryEntry(*mut CK_ATTRIBUTE);

impl QueryEntry {
    fn read(&self) -> CK_ATTRIBUTE {
        // SAFETY: The entry is within an array of attributes that `AttributeQuery::new` requires to be
        // readable.
        unsafe { self.0.read_unaligned() }
    }

    fn write(&self, attribute: CK_ATTRIBUTE) {
        // SAFETY: The entry is within an array of attributes that `AttributeQuery::new` requires to be
        // writable.
        unsafe { self.0.write_unaligned(attribute) }
    }

    fn kind(&self) -> AttributeType {
        AttributeType(widen(self.read().type_))
    }

    fn set_len(&self, len: CK_ULONG) {
        self.write(CK_ATTRIBUTE { ulValueLen: len, ..self.read() });
    }

    /// Sets the length to `CK_UNAVAILABLE_INFORMATION`, and passes `status` through.
    fn set_unavailable(&self, status: AttributeStatus) -> AttributeStatus {
        self.set_len(CK_UNAVAILABLE_INFORMATION);
        status
    }

    /// Writes a value in its C representation.
    ///
    /// An application with a 64-bit `CK_ULONG` may have stored a number that doesn't fit this application's
    /// `CK_ULONG`. Such an attribute is reported as unavailable, since a truncated number would be wrong.
    fn put(&self, value: &Value) -> AttributeStatus {
        match value {
            Value::Bool(value) => self.put_bytes(&[u8::from(*value)]),
            Value::Ulong(value) => match narrow_value(*value) {
                Some(value) => self.put_bytes(&value.to_ne_bytes()),
                None => self.set_unavailable(AttributeStatus::Invalid),
            },
            Value::Bytes(bytes) => self.put_bytes(bytes),
            Value::Mechanisms(kinds) => {
                let kinds = kinds.iter().map(|kind| narrow(*kind).map(CK_ULONG::to_ne_bytes));
                match kinds.collect::<Result<Vec<_>>>() {
                    Ok(kinds) => self.put_bytes(kinds.as_flattened()),
                    Err(_) => self.set_unavailable(AttributeStatus::Invalid),
                }
            }
            Value::Template(attributes) => self.put_template(attributes),
        }
    }

    fn put_bytes(&self, bytes: &[u8]) -> AttributeStatus {
        let CK_ATTRIBUTE { pValue: buffer, ulValueLen: capacity, .. } = self.read();
        let Ok(len) = narrow(bytes.len()) else { return self.set_unavailable(AttributeStatus::Invalid) };

        if !buffer.is_null() {
            if capacity < len {
                return self.set_unavailable(AttributeStatus::TooSmall);
            }
            // SAFETY: `AttributeQuery::new` requires a non-null `pValue` to be writable for `ulValueLen`
            // bytes, and `bytes` isn't longer than that.
            unsafe { std::ptr::copy(bytes.as_ptr(), buffer.cast::<u8>(), bytes.len()) };
        }

        self.set_len(len);
        AttributeStatus::Ok
    }

    /// Writes a template-valued attribute, such as `CKA_WRAP_TEMPLATE`, into the application's inner array.
    /// For each inner entry, writes the type, and then a value or a length as for a top-level entry.
    fn put_template(&self, attributes: &Attributes) -> AttributeStatus {
        let CK_ATTRIBUTE { pValue: array, ulValueLen: capacity, .. } = self.read();
        let Ok(len) = narrow(attributes.len() * ATTRIBUTE_SIZE) else {
            return self.set_unavailable(AttributeStatus::Invalid);
        };

        if array.is_null() {
            self.set_len(len);
            return AttributeStatus::Ok;
        }
        if capacity < len {
            return self.set_unavailable(AttributeStatus::TooSmall);
        }

        let mut worst = AttributeStatus::Ok;
        for (at, (kind, value)) in attributes.iter().enumerate() {
            let Ok(kind) = narrow(kind.0) else { return self.set_unavailable(AttributeStatus::Invalid) };
            let inner = Self(array.cast::<CK_ATTRIBUTE>().wrapping_add(at));
            worst = worst.max(inner.put_with_type(kind, value));
        }

        self.set_len(len);
        worst
    }

    /// Writes the type and the value of an entry in a nested template.
    fn put_with_type(&self, kind: CK_ATTRIBUTE_TYPE, value: &Value) -> AttributeStatus {
        let previous = self.read();
        self.write(CK_ATTRIBUTE { type_: kind, ..previous });

        // Writing a nested template follows the pointers in the entry's buffer. That is safe only if the
        // application had already set the entry's type, which shows that it expects a template. Any other
        // buffer may hold arbitrary bytes, so it's left untouched and reported as too small.
        let is_unexpected_template = matches!(value, Value::Template(_)) && previous.type_ != kind;
        if is_unexpected_template && !previous.pValue.is_null() {
            return self.set_unavailable(AttributeStatus::TooSmall);
        }
        self.put(value)
    }
}
