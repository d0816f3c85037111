//! Rules that only `strict` has, against the attacks in docs/reference/attacks.md.

use strongroom_model::{
    Algorithm, AttributeType as A, Attributes, Error, KeyType, MechanismType, ObjectClass, Result, ReturnCode,
};

use super::apply::Origin;

/// Attributes that a wrapping key can't have, nor the private key of a wrapping public key. They can only unwrap as well.
///
/// Decryption, raw signatures and key agreement undo the wrapping (docs/reference/attacks.md, A1 and A22). Encryption reveals the keystream
/// that GCM wraps with, and GMAC its subkey (A25). An extractable key could be unwrapped again with these usages (A16).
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

/// Returns whether an attribute is a usage. Usages can only be removed after a key is created: two copies with one usage each
/// would be a forbidden pair (docs/reference/attacks.md, A3).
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

/// Checks that a new object has no attributes that reveal keys.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCONSISTENT`.
pub(super) fn check(origin: Origin, attributes: &Attributes) -> Result<()> {
    check_pairs(attributes)?;
    if origin == Origin::Unwrap && attributes.bool(A::SENSITIVE) == Some(false) {
        // docs/reference/attacks.md, A16 and A27.
        return Err(inconsistent(
            "under the profile `strict` unwrapped keys must have CKA_SENSITIVE".to_owned(),
        ));
    }
    let one_time = attributes.ulong(A::KEY_TYPE) == Some(KeyType::Poly1305.to_ck());
    if one_time && matches!(origin, Origin::Unwrap | Origin::Derive) {
        return Err(inconsistent(
            "under the profile `strict` Poly1305 keys can't be unwrapped or derived, because two MACs with one key reveal it: \
             generate the key"
                .to_owned(),
        ));
    }
    Ok(())
}

/// Checks that the private key of a pair can't reveal keys that the public key wraps.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCONSISTENT`.
pub(crate) fn check_key_pair(public: &Attributes, private: &Attributes) -> Result<()> {
    let other = INCOMPATIBLE_WITH_WRAP.into_iter().find(|attribute| private.bool(*attribute) == Some(true));
    match other {
        Some(other) if public.bool(A::WRAP) == Some(true) => Err(inconsistent(format!(
            "under the profile `strict` a pair can't have CKA_WRAP in the public key and {other} in the private key"
        ))),
        _ => Ok(()),
    }
}

/// Checks that new usages don't conflict with those of the object (docs/reference/attacks.md, A3).
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID`.
pub(super) fn check_added_usages(old: &Attributes, template: &Attributes) -> Result<()> {
    let mut new = old.clone();
    for (attribute, value) in template.iter().filter(|(attribute, _)| is_usage(*attribute)) {
        new.set(attribute, value.clone());
    }
    check_pairs(&new).map_err(|error| Error { code: ReturnCode::ATTRIBUTE_VALUE_INVALID, ..error })
}

/// Checks that an object has no forbidden pair of usages, and doesn't wrap with a key that can be read.
pub(super) fn check_pairs(attributes: &Attributes) -> Result<()> {
    let has = |attribute| attributes.bool(attribute) == Some(true);
    match conflicts().find(|(one, other)| has(*one) && has(*other)) {
        Some((one, other)) => {
            Err(inconsistent(format!("under the profile `strict` a key can't have both {one} and {other}")))
        }
        None if has(A::WRAP) && attributes.bool(A::SENSITIVE) == Some(false) => Err(inconsistent(
            "under the profile `strict` a key with CKA_WRAP must have CKA_SENSITIVE".to_owned(),
        )),
        None => Ok(()),
    }
}

/// Checks that a key can wrap another one. An officer must have marked it as trusted, unless it was generated here and not from a
/// password (docs/reference/attacks.md, A8). It must be at least as strong as the wrapped key (A11).
///
/// # Errors
///
/// `CKR_KEY_FUNCTION_NOT_PERMITTED`, `CKR_WRAPPING_KEY_SIZE_RANGE`.
pub(crate) fn check_wrapping(wrapping: &Strength<'_>, target: &Strength<'_>) -> Result<()> {
    let is = |attribute| wrapping.attributes.bool(attribute) == Some(true);
    let random = is(A::LOCAL) && !is_known(wrapping.attributes);
    if !random && !is(A::TRUSTED) {
        return Err(Error::new(
            ReturnCode::KEY_FUNCTION_NOT_PERMITTED,
            "under the profile `strict` only randomly generated keys can wrap: generate one, or have an officer mark this one as CKA_TRUSTED",
        ));
    }
    let (wraps, wrapped) = (wrapping.bits(), target.bits());
    if wraps < wrapped {
        return Err(Error::new(
            ReturnCode::WRAPPING_KEY_SIZE_RANGE,
            format!(
                "under the profile `strict` a key with a strength of {wraps} bits can't wrap one of {wrapped} bits"
            ),
        ));
    }
    Ok(())
}

/// Returns whether a key was generated from a password, so that the user knows it.
fn is_known(key: &Attributes) -> bool {
    let generator = key.ulong(A::KEY_GEN_MECHANISM).and_then(|kind| MechanismType(kind).spec());
    generator.is_some_and(|spec| matches!(spec.algorithm, Algorithm::Pbkdf2 | Algorithm::Pkcs12Pbe))
}

/// Adds `CKA_WRAP_WITH_TRUSTED` to a key that a trusted key unwraps. Otherwise a key would lose that attribute when it's wrapped
/// and unwrapped (docs/reference/attacks.md, A16).
///
/// # Errors
///
/// `CKR_TEMPLATE_INCONSISTENT`.
pub(crate) fn inherit_wrap_with_trusted(trusted: bool, template: Attributes) -> Result<Attributes> {
    match template.bool(A::WRAP_WITH_TRUSTED) {
        Some(true) => Ok(template),
        _ if !trusted => Ok(template),
        None => Ok(template.with(A::WRAP_WITH_TRUSTED, true)),
        Some(false) => Err(inconsistent(
            "under the profile `strict` keys that a trusted key unwraps must have CKA_WRAP_WITH_TRUSTED"
                .to_owned(),
        )),
    }
}

/// The properties of a key that determine its strength.
pub(crate) struct Strength<'a> {
    pub(crate) class: ObjectClass,
    pub(crate) key: KeyType,
    /// As in `ObjectInfo::size`: in bits for RSA and EC keys, else in bytes.
    pub(crate) size: u32,
    pub(crate) attributes: &'a Attributes,
}

impl Strength<'_> {
    /// Returns the strength in bits (NIST SP 800-57 part 1, table 2; FIPS 203 to 205 for the categories 1, 3 and 5).
    fn bits(&self) -> u32 {
        match self.key {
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
            KeyType::AesXts => self.size * 8 / 2,
            _ if self.class == ObjectClass::SecretKey => (self.size * 8).min(256),
            _ => 256,
        }
    }
}

fn inconsistent(message: String) -> Error {
    Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strengths_are_nists() {
        let attributes = Attributes::new();
        let bits = |class, key, size| Strength { class, key, size, attributes: &attributes }.bits();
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
