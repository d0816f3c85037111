//! The values of attributes that an object doesn't store, although PKCS#11 defines them for the object's
//! class. An object stores these attributes only if its template has them.
//!
//! The node reports an implied value instead of an error. After an error for one object, clients would
//! conclude that the token doesn't support the attribute, and would stop requesting it.

use strongroom_model::{AttributeType as A, Attributes, KeyType, MechanismType, ObjectClass, Value};

use super::sizes::bit_length;
use super::table::rule;

/// Returns the value of an attribute that isn't among an object's `stored` attributes. Returns `None` if the
/// object doesn't have the attribute at all.
pub(crate) fn implied_value(attribute: A, stored: &Attributes) -> Option<Value> {
    let value = match attribute {
        // An empty list of mechanisms or an empty template restricts nothing.
        A::ALLOWED_MECHANISMS => Value::Mechanisms(Vec::new()),
        A::WRAP_TEMPLATE
        | A::UNWRAP_TEMPLATE
        | A::DERIVE_TEMPLATE
        | A::ENCAPSULATE_TEMPLATE
        | A::DECAPSULATE_TEMPLATE => Value::Template(Attributes::new()),
        // SHA-1 is the default (PKCS#11 3.2 sections 4.6.3 and 4.7). Attribute certificates have no hashes,
        // so they are excluded. They are the only objects with `CKA_OWNER`.
        A::NAME_HASH_ALGORITHM if !stored.contains(A::OWNER) => Value::Ulong(MechanismType::SHA_1.0),
        A::PRIME_BITS => size_in_bits(stored, A::PRIME)?,
        A::SUBPRIME_BITS => size_in_bits(stored, A::SUBPRIME)?,
        _ => return None,
    };

    // The value applies only if the attribute table defines the attribute for this kind of object.
    let class = ObjectClass::from_ck(stored.ulong(A::CLASS)?)?;
    let key_type = stored.ulong(A::KEY_TYPE).and_then(KeyType::from_ck);
    if rule(attribute, class, key_type).is_some() { Some(value) } else { None }
}

/// Returns the size of a big-integer attribute, or `None` if the attribute is missing or zero.
fn size_in_bits(stored: &Attributes, attribute: A) -> Option<Value> {
    match bit_length(stored.bytes(attribute)?) {
        0 => None,
        bits => Some(Value::Ulong(bits)),
    }
}
