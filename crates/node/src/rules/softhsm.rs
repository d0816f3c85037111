//! The attribute rules of SoftHSM mode, in which Strongroom is a drop-in replacement for SoftHSM. The rules
//! follow `src/lib/P11Attributes.cpp` and `SoftHSM.cpp` of SoftHSM 2.6. `tests/softhsm/test_differential.py`
//! compares the two implementations.

use strongroom_crypto::Key;
use strongroom_crypto::digest::digest;
use strongroom_model::{
    AttributeType as A, Attributes, Blob, Error, Hash, KeyType, ObjectClass, Result, ReturnCode, ck,
    without_leading_zeros,
};

use super::subject::{Origin, Subject};
use super::table::Mutability;

/// SoftHSM's vendor-defined certificate type for OpenPGP.
const CKC_OPENPGP: u64 = 0x8050_4750;

/// Returns SoftHSM's default for a boolean attribute, or `None` if the default is the same as with the
/// `standard` profile.
pub(super) const fn default_flag(attribute: A) -> Option<bool> {
    match attribute {
        A::ENCRYPT | A::DECRYPT | A::WRAP | A::UNWRAP => Some(true),
        A::SIGN | A::VERIFY | A::SIGN_RECOVER | A::VERIFY_RECOVER => Some(true),
        A::SENSITIVE | A::EXTRACTABLE => Some(false),
        _ => None,
    }
}

/// Returns how an attribute can change in SoftHSM, given how it can change with the `standard` profile.
pub(super) fn mutability(attribute: A, class: ObjectClass, standard: Mutability) -> Mutability {
    match attribute {
        A::PUBLIC_KEY_INFO if class == ObjectClass::PrivateKey => Mutability::Free,
        A::DESTROYABLE if standard == Mutability::Down => Mutability::Free,
        _ => standard,
    }
}

/// Returns whether SoftHSM accepts a template as a certificate. The subject and the value must be present,
/// but may be empty.
pub(super) fn accepts_certificate(template: &Attributes) -> bool {
    matches!(template.ulong(A::CERTIFICATE_TYPE), Some(ck::CKC_X_509 | CKC_OPENPGP))
        && template.contains(A::SUBJECT)
        && template.contains(A::VALUE)
}

/// Returns whether SoftHSM supports a key type. Keys of other types follow the rules of the `standard`
/// profile.
pub(crate) const fn supports_key_type(key_type: KeyType) -> bool {
    use KeyType as K;
    matches!(key_type, K::Rsa | K::Dsa | K::Dh | K::Ec | K::EcEdwards | K::EcMontgomery)
        || matches!(key_type, K::Aes | K::Des | K::Des2 | K::Des3 | K::GenericSecret | K::Hmac(_))
}

/// Returns the attributes that `C_CreateObject` adds to a key's template.
///
/// SoftHSM stores the template's values unchanged. They needn't form a valid key until the key is used.
pub(crate) fn computed_attributes(
    class: ObjectClass,
    key_type: KeyType,
    template: &Attributes,
) -> Attributes {
    let mut added = Attributes::new();
    match (class, key_type) {
        (ObjectClass::SecretKey, _) => {
            let value = template.bytes(A::VALUE).unwrap_or_default();
            let check_value = match key_type {
                KeyType::GenericSecret | KeyType::Hmac(_) => Ok(hashed_check_value(value)),
                _ => Key::from_attributes(class, key_type, template).and_then(|key| key.check_value()),
            };

            // If the value isn't a valid key, the check value is empty.
            added.set(A::CHECK_VALUE, check_value.map(Vec::from).unwrap_or_default());
            added.set(A::VALUE_LEN, value.len() as u64);
        }
        (ObjectClass::PublicKey, KeyType::Rsa) => {
            added.set(A::MODULUS_BITS, template.bytes(A::MODULUS).map_or(0, super::bit_length));
        }
        (ObjectClass::PrivateKey, KeyType::Dh) => {
            added.set(A::VALUE_BITS, template.bytes(A::VALUE).map_or(0, super::bit_length));
        }
        (ObjectClass::PrivateKey, KeyType::Rsa) => {
            // Components that the template omits are stored as empty values.
            let optional =
                [A::PUBLIC_EXPONENT, A::PRIME_1, A::PRIME_2, A::EXPONENT_1, A::EXPONENT_2, A::COEFFICIENT];
            for attribute in optional.into_iter().filter(|attribute| !template.contains(*attribute)) {
                added.set(attribute, Vec::new());
            }
        }
        _ => {}
    }
    added
}

/// Gives the computed attributes of a new object the values that they have in SoftHSM.
pub(super) fn adjust_computed_attributes(
    subject: Subject,
    origin: Origin,
    template: &Attributes,
    key: &mut Attributes,
) {
    // Public and private keys have no check value, and their `CKA_PUBLIC_KEY_INFO` is the template's, or
    // empty.
    if matches!(subject.class, ObjectClass::PublicKey | ObjectClass::PrivateKey) {
        key.remove(A::CHECK_VALUE);
        key.set(A::PUBLIC_KEY_INFO, template.bytes(A::PUBLIC_KEY_INFO).unwrap_or_default());
    }

    // A private key that wasn't imported identifies its Edwards or Montgomery curve by name instead of by
    // OID. An unwrapped EC key also loses the leading zeros of its value.
    if subject.class == ObjectClass::PrivateKey && origin != Origin::Create {
        if let Some(name) = key.bytes(A::EC_PARAMS).and_then(curve_name) {
            key.set(A::EC_PARAMS, name);
        }
        if subject.key_type == Some(KeyType::Ec) && origin == Origin::Unwrap {
            key.set(A::VALUE, Blob::from(without_leading_zeros(key.bytes(A::VALUE).unwrap_or_default())));
        }
    }

    // An unwrapped or derived secret key reports the template's length, or 0 if the template has none. An
    // unwrapped key also has only the template's check value.
    if subject.class == ObjectClass::SecretKey && matches!(origin, Origin::Unwrap | Origin::Derive) {
        key.set(A::VALUE_LEN, template.ulong(A::VALUE_LEN).unwrap_or(0));
        if origin == Origin::Unwrap {
            key.set(A::CHECK_VALUE, template.bytes(A::CHECK_VALUE).unwrap_or_default());
        }
    }
}

/// Returns the last `len` bytes of an agreed secret, which SoftHSM uses as the key. Without `len`, the key is
/// as long as its type and the secret allow.
///
/// # Errors
///
/// `CKR_FUNCTION_FAILED` if the secret is too short.
pub(crate) fn agreed_key(secret: &[u8], key_type: Option<KeyType>, len: Option<usize>) -> Result<Blob> {
    let len = len.unwrap_or_else(|| match key_type {
        // The longest of 16, 24 and 32 bytes that fits. A secret of fewer than 16 bytes fails below.
        Some(KeyType::Aes) => (secret.len() / 8 * 8).clamp(16, 32),
        _ => secret.len(),
    });

    let start = secret.len().checked_sub(len).ok_or_else(|| {
        Error::new(ReturnCode::FUNCTION_FAILED, format!("the secret has {} bytes, not {len}", secret.len()))
    })?;
    Ok(Blob::from(&secret[start..]))
}

/// Returns SoftHSM's check value of a generic secret or of a derived key: the first three bytes of the SHA-1
/// hash.
pub(crate) fn hashed_check_value(secret: &[u8]) -> [u8; 3] {
    *digest(Hash::Sha1, &[secret]).first_chunk().expect("SHA-1 is longer")
}

/// Converts the OID of a curve from RFC 8410 (1.3.101.110 to 1.3.101.113) to the curve's name as a
/// PrintableString. Both are in DER.
fn curve_name(oid: &[u8]) -> Option<&'static [u8]> {
    match oid.strip_prefix(b"\x06\x03\x2b\x65")? {
        [0x6e] => Some(b"\x13\x0acurve25519"),
        [0x6f] => Some(b"\x13\x08curve448"),
        [0x70] => Some(b"\x13\x0cedwards25519"),
        [0x71] => Some(b"\x13\x0aedwards448"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agreed_key_is_the_end_of_the_secret() {
        let secret: Vec<u8> = (0..28).collect();

        assert_eq!(*agreed_key(&secret, Some(KeyType::Aes), None).unwrap(), secret[4..]);
        assert_eq!(*agreed_key(&secret, Some(KeyType::GenericSecret), None).unwrap(), secret[..]);
        assert_eq!(*agreed_key(&secret, Some(KeyType::Aes), Some(16)).unwrap(), secret[12..]);
        assert_eq!(agreed_key(&secret, None, Some(32)).unwrap_err().code, ReturnCode::FUNCTION_FAILED);
    }
}
