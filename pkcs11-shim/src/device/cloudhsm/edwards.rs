//! Translates Ed25519 keys between AWS CloudHSM's representation and the standard one, which the nodes store.
//!
//! AWS's library reports such keys as `CKK_EC` instead of `CKK_EC_EDWARDS`, and returns a whole
//! `SubjectPublicKeyInfo` as their `CKA_EC_POINT`.

use strongroom_model::{AttributeType as A, Attributes, KeyType, Quirk, Result, ReturnCode, Value};
use strongroom_twin::{Keyword, point};
use strongroom_wire::AttributeResult;

/// The DER encoding of the Ed25519 OID (RFC 8410, section 3).
const ED25519_OID: &[u8] = &[0x06, 0x03, 0x2b, 0x65, 0x70];
/// The bytes that precede the point in an Ed25519 `SubjectPublicKeyInfo` (RFC 8410, section 4).
const SPKI_PREFIX: &[u8] = &[0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];
/// The length of an Ed25519 point in bytes.
const POINT_LEN: usize = 32;

/// Converts the attributes that a node has returned for a key to AWS's representation. `is_edwards` may send
/// a request, so it's called only if the attributes include `CKA_EC_POINT`.
pub(crate) fn convert_results<'a>(
    results: impl Iterator<Item = (A, &'a mut AttributeResult)>,
    is_edwards: impl Fn() -> bool,
) {
    for (attribute, result) in results {
        match (attribute, result) {
            (A::KEY_TYPE, AttributeResult::Value(Value::Ulong(key_type)))
                if *key_type == KeyType::EcEdwards.to_ck() =>
            {
                *key_type = KeyType::Ec.to_ck();
            }
            (A::EC_POINT, AttributeResult::Value(Value::Bytes(stored))) if is_edwards() => {
                let raw = point::convert(stored, Keyword::RawPoint);
                if raw.len() == POINT_LEN {
                    *stored = [SPKI_PREFIX, &raw].concat().into();
                }
            }
            _ => {}
        }
    }
}

/// Converts the templates of a new Ed25519 key pair from `CKK_EC` to `CKK_EC_EDWARDS`. Leaves the templates
/// of other key pairs unchanged.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` for `CKK_EC_EDWARDS`, which AWS's library doesn't know.
pub(crate) fn convert_pair_templates(public: &mut Attributes, private: &mut Attributes) -> Result<()> {
    if public.bytes(A::EC_PARAMS) != Some(ED25519_OID) {
        return Ok(());
    }

    for template in [public, private] {
        if has_type(template, KeyType::EcEdwards) {
            let message = "on CloudHSM, Ed25519 keys have the type CKK_EC";
            return Err(Quirk::VendorEddsa.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, message));
        }
        if has_type(template, KeyType::Ec) {
            template.set(A::KEY_TYPE, KeyType::EcEdwards.to_ck());
        }
    }
    Ok(())
}

/// Translates a search template from AWS's representation into the templates to search for on the nodes.
///
/// A search for `CKK_EC` also finds Edwards keys. A search for `CKK_EC_EDWARDS` finds nothing, because AWS's
/// library doesn't know that type.
pub(crate) fn search_templates(mut template: Attributes) -> Vec<Attributes> {
    if let Some(raw) = template.bytes(A::EC_POINT).and_then(|point| point.strip_prefix(SPKI_PREFIX)) {
        template.set(A::EC_POINT, raw.to_vec());
    }

    if has_type(&template, KeyType::EcEdwards) {
        return Vec::new();
    }
    if has_type(&template, KeyType::Ec) {
        return vec![template.clone(), template.with(A::KEY_TYPE, KeyType::EcEdwards.to_ck())];
    }
    vec![template]
}

fn has_type(template: &Attributes, key_type: KeyType) -> bool {
    template.ulong(A::KEY_TYPE) == Some(key_type.to_ck())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_by_presented_attributes_finds_the_stored_key() {
        let stored_point = [&[4, 32][..], &[7; POINT_LEN]].concat();
        let mut results = [
            (A::KEY_TYPE, AttributeResult::Value(KeyType::EcEdwards.to_ck().into())),
            (A::EC_POINT, AttributeResult::Value(stored_point.into())),
        ];
        convert_results(results.iter_mut().map(|(attribute, result)| (*attribute, result)), || true);
        let presented: Attributes = results
            .into_iter()
            .filter_map(|(attribute, result)| match result {
                AttributeResult::Value(value) => Some((attribute, value)),
                _ => None,
            })
            .collect();
        assert!(has_type(&presented, KeyType::Ec));
        assert_eq!(presented.bytes(A::EC_POINT).unwrap().len(), 44);
        let stored = Attributes::new()
            .with(A::KEY_TYPE, KeyType::EcEdwards.to_ck())
            .with(A::EC_POINT, &[7; POINT_LEN][..]);
        assert!(search_templates(presented).contains(&stored));
        assert_eq!(search_templates(stored), []);
    }
}
