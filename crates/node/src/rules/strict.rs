//! The rules that only the `strict` profile has. They prevent the attacks in docs/reference/attacks.md.

use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, KeyType, MechanismType, ObjectClass, Result, ReturnCode,
};

use super::subject::Origin;

/// The attributes that must be false in a key that can wrap. If that key is a public key, they must also be
/// false in its private key. `CKA_UNWRAP` is allowed.
///
/// Each attribute would reveal the wrapped keys (docs/reference/attacks.md):
///
/// - Decryption, raw signatures and key agreement undo the wrapping (A1 and A22).
/// - Encryption reveals the keystream with which GCM wraps, and GMAC reveals GCM's hash subkey (A25).
/// - An extractable wrapping key could itself be wrapped, and then unwrapped with these usages (A16).
pub const INCOMPATIBLE_WITH_WRAP: [A; 8] = [
    A::ENCRYPT,
    A::DECRYPT,
    A::SIGN,
    A::SIGN_RECOVER,
    A::VERIFY,
    A::VERIFY_RECOVER,
    A::DERIVE,
    A::EXTRACTABLE,
];

/// Returns the pairs of attributes that together reveal wrapped keys (docs/reference/attacks.md, A1 to A3).
pub fn conflicts() -> impl Iterator<Item = (A, A)> {
    INCOMPATIBLE_WITH_WRAP.into_iter().map(|other| (A::WRAP, other)).chain([(A::UNWRAP, A::ENCRYPT)])
}

/// Returns whether an attribute is a usage, which permits an operation with the key.
///
/// With the `strict` profile, an existing key can only lose usages. Otherwise two copies of a key could each
/// get one usage of a forbidden pair (docs/reference/attacks.md, A3).
pub(super) const fn is_usage(attribute: A) -> bool {
    matches!(
        attribute,
        A::ENCRYPT
            | A::DECRYPT
            | A::SIGN
            | A::SIGN_RECOVER
            | A::VERIFY
            | A::VERIFY_RECOVER
            | A::WRAP
            | A::UNWRAP
            | A::DERIVE
            | A::ENCAPSULATE
            | A::DECAPSULATE
    )
}

/// Checks that a new object has no combination of attributes that reveals keys.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCONSISTENT` if the object has such a combination.
pub(super) fn check_new_object(origin: Origin, attributes: &Attributes) -> Result<()> {
    check_conflicts(attributes)?;

    // An unwrapped key must be sensitive. Otherwise a caller could read a key by wrapping it, and unwrapping
    // it as a readable key (docs/reference/attacks.md, A16 and A27).
    if origin == Origin::Unwrap && attributes.bool(A::SENSITIVE) == Some(false) {
        return Err(inconsistent("with the `strict` profile, unwrapped keys must have CKA_SENSITIVE"));
    }

    // A Poly1305 key may compute only one MAC, but unwrapping or deriving could create the same key again.
    let is_one_time_key = attributes.ulong(A::KEY_TYPE) == Some(KeyType::Poly1305.to_ck());
    if is_one_time_key && matches!(origin, Origin::Unwrap | Origin::Derive) {
        return Err(inconsistent(
            "with the `strict` profile, Poly1305 keys can't be unwrapped or derived, because two MACs with \
             one key reveal it: generate the key",
        ));
    }
    Ok(())
}

/// Checks that the private key of a pair can't reveal the keys that the public key wraps.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCONSISTENT` if the public key can wrap, and the private key has one of
/// [`INCOMPATIBLE_WITH_WRAP`].
pub(crate) fn check_key_pair(public: &Attributes, private: &Attributes) -> Result<()> {
    if is_set(public, A::WRAP)
        && let Some(conflict) =
            INCOMPATIBLE_WITH_WRAP.into_iter().find(|attribute| is_set(private, *attribute))
    {
        return Err(inconsistent(format!(
            "with the `strict` profile, a pair can't have CKA_WRAP in the public key and {conflict} in the \
             private key"
        )));
    }
    Ok(())
}

/// Checks that the usages in a template don't conflict with an object's `old` attributes
/// (docs/reference/attacks.md, A3).
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID` if the changed object would have a forbidden combination.
pub(super) fn check_added_usages(old: &Attributes, template: &Attributes) -> Result<()> {
    let mut new = old.clone();
    for (attribute, value) in template.iter().filter(|(attribute, _)| is_usage(*attribute)) {
        new.set(attribute, value.clone());
    }
    check_conflicts(&new).map_err(|error| Error { code: ReturnCode::ATTRIBUTE_VALUE_INVALID, ..error })
}

/// Checks that a key has none of the pairs in [`conflicts`], and that a wrapping key is sensitive.
fn check_conflicts(attributes: &Attributes) -> Result<()> {
    for (first, second) in conflicts() {
        if is_set(attributes, first) && is_set(attributes, second) {
            return Err(inconsistent(format!(
                "with the `strict` profile, a key can't have both {first} and {second}"
            )));
        }
    }

    if is_set(attributes, A::WRAP) && attributes.bool(A::SENSITIVE) == Some(false) {
        return Err(inconsistent("with the `strict` profile, a key with CKA_WRAP must have CKA_SENSITIVE"));
    }
    Ok(())
}

/// Checks that the key `wrapping` may wrap the key `target`.
///
/// The wrapping key must have been generated randomly in the cluster, unless an officer has marked it as
/// trusted (docs/reference/attacks.md, A8). It must also be at least as strong as the target (A11).
///
/// # Errors
///
/// `CKR_KEY_FUNCTION_NOT_PERMITTED` if the wrapping key may be known outside the cluster,
/// `CKR_WRAPPING_KEY_SIZE_RANGE` if it's too weak.
pub(crate) fn check_wrapping(wrapping: &Strength<'_>, target: &Strength<'_>) -> Result<()> {
    let is_random = is_set(wrapping.attributes, A::LOCAL) && !is_password_based(wrapping.attributes);
    if !is_random && !is_set(wrapping.attributes, A::TRUSTED) {
        return Err(Error::new(
            ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
            "with the `strict` profile, only randomly generated keys can wrap: generate one, or have an \
             officer mark this one as CKA_TRUSTED",
        ));
    }

    let wrapping_bits = wrapping.bits();
    let target_bits = target.bits();
    if wrapping_bits < target_bits {
        let message = format!(
            "with the `strict` profile, a key with a strength of {wrapping_bits} bits can't wrap one of \
             {target_bits} bits"
        );
        return Err(Error::new(ReturnCode::WRAPPING_KEY_SIZE_RANGE, message));
    }
    Ok(())
}

/// Returns whether a key was generated from a password, which means that the user can compute the key.
fn is_password_based(key: &Attributes) -> bool {
    let generator = key.ulong(A::KEY_GEN_MECHANISM).and_then(|kind| MechanismType(kind).spec());
    generator.is_some_and(|spec| matches!(spec.algorithm, Algorithm::Pbkdf2 | Algorithm::Pkcs12Pbe))
}

/// Adds `CKA_WRAP_WITH_TRUSTED` to the template for a key that a trusted key unwraps. Otherwise a key could
/// lose that attribute by being wrapped and unwrapped (docs/reference/attacks.md, A16).
///
/// # Errors
///
/// `CKR_TEMPLATE_INCONSISTENT` if the template sets the attribute to false.
pub(crate) fn require_wrap_with_trusted(template: &mut Attributes) -> Result<()> {
    if template.bool(A::WRAP_WITH_TRUSTED) == Some(false) {
        return Err(inconsistent(
            "with the `strict` profile, keys that a trusted key unwraps must have CKA_WRAP_WITH_TRUSTED",
        ));
    }
    template.set(A::WRAP_WITH_TRUSTED, true);
    Ok(())
}

/// The properties of a key that determine its cryptographic strength.
pub(crate) struct Strength<'a> {
    pub(crate) class: ObjectClass,
    pub(crate) key_type: KeyType,
    /// The key's size as in `ObjectInfo::size`: in bytes for a secret key, and in bits for keys such as RSA
    /// and EC.
    pub(crate) size: u32,
    pub(crate) attributes: &'a Attributes,
}

impl Strength<'_> {
    /// Returns the security strength in bits (NIST SP 800-57 part 1, table 2).
    fn bits(&self) -> u32 {
        match self.key_type {
            KeyType::Rsa | KeyType::Dsa | KeyType::Dh | KeyType::X942Dh => match self.size {
                0..2048 => 80,
                2048..3072 => 112,
                3072..7680 => 128,
                7680..15360 => 192,
                _ => 256,
            },
            KeyType::Ec | KeyType::EcEdwards | KeyType::EcMontgomery => self.size.div_ceil(2).min(256),
            KeyType::Des => 56,
            KeyType::Des2 => 80,
            KeyType::Des3 => 112,
            // An XTS key consists of two AES keys, and is as strong as one of them.
            KeyType::AesXts => self.size * 8 / 2,
            _ if self.class == ObjectClass::SecretKey => (self.size * 8).min(256),
            // FIPS 203 to 205 define the categories 1, 3 and 5 for post-quantum keys. All such keys count as
            // the highest.
            _ => 256,
        }
    }
}

fn is_set(attributes: &Attributes, flag: A) -> bool {
    attributes.bool(flag) == Some(true)
}

fn inconsistent(message: impl Into<String>) -> Error {
    Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strengths_are_nists() {
        let attributes = Attributes::new();
        let bits = |class, key_type, size| Strength { class, key_type, size, attributes: &attributes }.bits();
        let (private, secret) = (ObjectClass::PrivateKey, ObjectClass::SecretKey);
        let found = [
            bits(private, KeyType::Rsa, 1024),
            bits(private, KeyType::Rsa, 2048),
            bits(private, KeyType::Rsa, 4096),
            bits(private, KeyType::Rsa, 8192),
            bits(private, KeyType::Ec, 256),
            bits(private, KeyType::EcMontgomery, 255),
            bits(secret, KeyType::Aes, 16),
            bits(secret, KeyType::Aes, 32),
            bits(secret, KeyType::Des3, 24),
            bits(secret, KeyType::GenericSecret, 64),
        ];
        assert_eq!(found, [80, 112, 128, 192, 128, 128, 128, 256, 112, 256]);
    }
}
