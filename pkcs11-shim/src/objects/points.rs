//! Converts `CKA_EC_POINT` of Edwards and Montgomery keys, for clients that understand only one encoding.
//!
//! PKCS#11 3.2 (section 6.3) specifies the key's raw bytes, whereas SoftHSM wraps them in a DER OCTET STRING.

use strongroom_client::EcPoint;
use strongroom_model::{AttributeType, Handle, KeyType, Value};
use strongroom_twin::{Keyword, point};
use strongroom_wire::AttributeResult;

use crate::slot::Slot;

/// Re-encodes the `CKA_EC_POINT` among a key's attributes, if `client.toml` sets the option `ec_point`. The
/// points of other key types are left unchanged.
pub(super) fn apply_configured_encoding(
    slot: &Slot,
    handle: Handle,
    results: &mut [(AttributeType, AttributeResult)],
) {
    let Some(encoding) = slot.existing_client().and_then(|client| client.config().ec_point) else { return };
    let point = results.iter_mut().find(|(kind, _)| *kind == AttributeType::EC_POINT);
    let Some((_, AttributeResult::Value(Value::Bytes(point)))) = point else { return };

    let key_type = slot.key_info(handle).ok().and_then(|info| info.key_type);
    if matches!(key_type, Some(KeyType::EcEdwards | KeyType::EcMontgomery)) {
        *point = encode(encoding, point).into();
    }
}

/// Converts a point from either encoding to `encoding`.
fn encode(encoding: EcPoint, point: &[u8]) -> Vec<u8> {
    let keyword = match encoding {
        EcPoint::Raw => Keyword::RawPoint,
        EcPoint::Der => Keyword::DerPoint,
    };
    point::convert(point, keyword)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OCTET_STRING: u8 = 4;
    /// The lengths of public keys on curve25519, curve448 and edwards448.
    const LENGTHS: [u8; 3] = [32, 56, 57];

    #[test]
    fn both_forms_can_be_converted_to_each() {
        for len in LENGTHS {
            let raw = vec![OCTET_STRING; usize::from(len)];
            let der = [&[OCTET_STRING, len], &raw[..]].concat();
            for point in [&raw, &der] {
                assert_eq!(encode(EcPoint::Raw, point), raw);
                assert_eq!(encode(EcPoint::Der, point), der);
            }
        }
    }
}
