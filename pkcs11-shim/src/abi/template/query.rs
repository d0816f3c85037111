//! The template of `C_GetAttributeValue`, which has the attribute types and the buffers for their values.

use cryptoki_sys::{CK_ATTRIBUTE, CK_ULONG, CK_UNAVAILABLE_INFORMATION};
use strongroom_model::{AttributeType, Attributes, Result, ReturnCode, Value};
use strongroom_wire::AttributeResult;

use super::{ATTRIBUTE_SIZE, check_array};
use crate::abi::{narrow, narrow_value, to_usize, widen};

/// The attributes that the application asks for.
pub(crate) struct AttributeQuery {
    start: *mut CK_ATTRIBUTE,
    count: CK_ULONG,
}

/// The result for one attribute. The function returns the last in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AttributeStatus {
    Good,
    TooSmall,
    Invalid,
    Sensitive,
}

impl AttributeQuery {
    /// Wraps a pointer and a count from the application.
    ///
    /// # Safety
    ///
    /// `start` is null or points to `count` readable and writable attributes. Each has a null pointer, or one to as
    /// many writable bytes as its length says. Nested templates have such attributes, too.
    pub(crate) const unsafe fn new(start: *mut CK_ATTRIBUTE, count: CK_ULONG) -> Self {
        Self { start, count }
    }

    /// Returns the types, in order.
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for a null pointer or an impossible count.
    pub(crate) fn types(&self) -> Result<Vec<AttributeType>> {
        check_array(self.start, self.count)?;
        Ok(self.slots().map(|slot| AttributeType(widen(slot.read().type_))).collect())
    }

    /// Writes the values or their lengths. An attribute without a readable value gets the length -1
    /// (PKCS#11 3.2, section 5.7.5).
    ///
    /// # Errors
    ///
    /// `ATTRIBUTE_SENSITIVE`, `ATTRIBUTE_TYPE_INVALID` or `BUFFER_TOO_SMALL`. If several apply, the first of these.
    pub(crate) fn write_results(
        &self,
        answer_to: impl Fn(AttributeType) -> Option<AttributeResult>,
    ) -> Result<()> {
        let mut worst = AttributeStatus::Good;
        for slot in self.slots() {
            let outcome = match answer_to(AttributeType(widen(slot.read().type_))) {
                Some(AttributeResult::Value(value)) => slot.put(&value),
                Some(AttributeResult::Sensitive) => slot.refuse(AttributeStatus::Sensitive),
                Some(AttributeResult::Invalid) | None => slot.refuse(AttributeStatus::Invalid),
            };
            worst = worst.max(outcome);
        }
        match worst {
            AttributeStatus::Good => Ok(()),
            AttributeStatus::TooSmall => Err(ReturnCode::BUFFER_TOO_SMALL.into()),
            AttributeStatus::Invalid => Err(ReturnCode::ATTRIBUTE_TYPE_INVALID.into()),
            AttributeStatus::Sensitive => Err(ReturnCode::ATTRIBUTE_SENSITIVE.into()),
        }
    }

    fn slots(&self) -> impl Iterator<Item = AttributeSlot> + use<> {
        let (start, count) = (self.start, if self.start.is_null() { 0 } else { self.count });
        (0..to_usize(count)).map(move |at| AttributeSlot(start.wrapping_add(at)))
    }
}

/// A `CK_ATTRIBUTE` to fill in. Its memory is valid, as [`AttributeQuery::new`]'s caller guarantees.
struct AttributeSlot(*mut CK_ATTRIBUTE);

impl AttributeSlot {
    fn read(&self) -> CK_ATTRIBUTE {
        // SAFETY: see the type.
        unsafe { self.0.read_unaligned() }
    }

    fn write(&self, attribute: CK_ATTRIBUTE) {
        // SAFETY: see the type.
        unsafe { self.0.write_unaligned(attribute) }
    }

    fn set_len(&self, len: CK_ULONG) {
        self.write(CK_ATTRIBUTE { ulValueLen: len, ..self.read() });
    }

    fn refuse(&self, outcome: AttributeStatus) -> AttributeStatus {
        self.set_len(CK_UNAVAILABLE_INFORMATION);
        outcome
    }

    /// Writes a value. An application with a wider `CK_ULONG` may have stored a number that doesn't fit. The attribute
    /// is then unavailable, since any other number would be a wrong one.
    fn put(&self, value: &Value) -> AttributeStatus {
        match value {
            Value::Bool(value) => self.put_bytes(&[u8::from(*value)]),
            Value::Ulong(value) => match narrow_value(*value) {
                Some(value) => self.put_bytes(&value.to_ne_bytes()),
                None => self.refuse(AttributeStatus::Invalid),
            },
            Value::Bytes(bytes) => self.put_bytes(bytes),
            Value::Mechanisms(kinds) => {
                let kinds = kinds.iter().map(|kind| narrow(*kind).map(CK_ULONG::to_ne_bytes));
                match kinds.collect::<Result<Vec<_>>>() {
                    Ok(kinds) => self.put_bytes(kinds.as_flattened()),
                    Err(_) => self.refuse(AttributeStatus::Invalid),
                }
            }
            Value::Template(attributes) => self.put_template(attributes),
        }
    }

    fn put_bytes(&self, bytes: &[u8]) -> AttributeStatus {
        let CK_ATTRIBUTE { pValue, ulValueLen, .. } = self.read();
        let Ok(len) = narrow(bytes.len()) else { return self.refuse(AttributeStatus::Invalid) };
        if !pValue.is_null() {
            if ulValueLen < len {
                return self.refuse(AttributeStatus::TooSmall);
            }
            // SAFETY: ulValueLen bytes are writable, see the type.
            unsafe { std::ptr::copy(bytes.as_ptr(), pValue.cast::<u8>(), bytes.len()) };
        }
        self.set_len(len);
        AttributeStatus::Good
    }

    /// Writes a template. The application's array gets the types, and its entries get values or lengths by the same
    /// rules. A nested template is filled in only if the entry has its type already, so that the application knows
    /// about it.
    fn put_template(&self, attributes: &Attributes) -> AttributeStatus {
        let CK_ATTRIBUTE { pValue, ulValueLen, .. } = self.read();
        let Ok(size) = narrow(attributes.len() * ATTRIBUTE_SIZE) else {
            return self.refuse(AttributeStatus::Invalid);
        };
        let mut worst = AttributeStatus::Good;
        if !pValue.is_null() {
            if ulValueLen < size {
                return self.refuse(AttributeStatus::TooSmall);
            }
            for (at, (kind, value)) in attributes.iter().enumerate() {
                let Ok(kind) = narrow(kind.0) else { return self.refuse(AttributeStatus::Invalid) };
                let slot = AttributeSlot(pValue.cast::<CK_ATTRIBUTE>().wrapping_add(at));
                let given = slot.read();
                slot.write(CK_ATTRIBUTE { type_: kind, ..given });
                // Otherwise the application's buffer may have any bytes, and no attributes with valid pointers.
                let unexpected = matches!(value, Value::Template(_)) && given.type_ != kind;
                let outcome = if unexpected && !given.pValue.is_null() {
                    slot.refuse(AttributeStatus::TooSmall)
                } else {
                    slot.put(value)
                };
                worst = worst.max(outcome);
            }
        }
        self.set_len(size);
        worst
    }
}
