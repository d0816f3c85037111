//! Attributes that PKCS#11 gives to a whole class, but that an object stores only if its template has them.
//!
//! Clients take a missing attribute of one object as one that the token lacks, and stop asking for it.

use strongroom_model::{AttributeType as A, Attributes, KeyType, MechanismType, ObjectClass, Value};

use super::table::rule;

/// Returns the value of an attribute that an object doesn't store, or `None` if it doesn't have the
/// attribute.
pub(crate) fn implied_value(attribute: A, stored: &Attributes) -> Option<Value> {
    let bits = |number: A| {
        let number = stored.bytes(number)?;
        let first = number.iter().position(|byte| *byte != 0)?;
        Some(Value::Ulong(8 * (number.len() - first) as u64 - u64::from(number[first].leading_zeros())))
    };
    let value = match attribute {
        // An empty list or template restricts nothing.
        A::ALLOWED_MECHANISMS => Value::Mechanisms(Vec::new()),
        A::WRAP_TEMPLATE
        | A::UNWRAP_TEMPLATE
        | A::DERIVE_TEMPLATE
        | A::ENCAPSULATE_TEMPLATE
        | A::DECAPSULATE_TEMPLATE => Value::Template(Attributes::new()),
        // PKCS#11 3.2 sections 4.6.3 and 4.7. Attribute certificates have no hashes.
        A::NAME_HASH_ALGORITHM if !stored.contains(A::OWNER) => Value::Ulong(MechanismType::SHA_1.0),
        A::PRIME_BITS => bits(A::PRIME)?,
        A::SUBPRIME_BITS => bits(A::SUBPRIME)?,
        _ => return None,
    };
    let class = ObjectClass::from_ck(stored.ulong(A::CLASS)?)?;
    rule(attribute, class, stored.ulong(A::KEY_TYPE).and_then(KeyType::from_ck)).map(|_| value)
}
