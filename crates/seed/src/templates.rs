//! The templates of an entry's objects.

use strongroom_crypto::x509::{CertificateOrder, Issuer, Usage};
use strongroom_model::ObjectClass::{self, PrivateKey, PublicKey, SecretKey};
use strongroom_model::{AttributeType as A, Attributes, KeyType, Profile, Result};

use crate::entry::Entry;
use crate::error::EntryError;
use crate::key::KeyMaterial;

const DAY: u64 = 24 * 3600;
/// The validity of a self-signed certificate, in seconds.
const VALIDITY: u64 = 3653 * DAY;

const ALL: &[ObjectClass] = &[PrivateKey, PublicKey, SecretKey, ObjectClass::Certificate];
const PUBLIC: &[ObjectClass] = &[PublicKey, SecretKey];
const PRIVATE: &[ObjectClass] = &[PrivateKey, SecretKey];

/// The boolean attributes that an entry can have, and the classes of the objects that get each.
pub const FLAGS: [(&str, A, &[ObjectClass]); 13] = [
    ("sign", A::SIGN, PRIVATE),
    ("verify", A::VERIFY, PUBLIC),
    ("encrypt", A::ENCRYPT, PUBLIC),
    ("decrypt", A::DECRYPT, PRIVATE),
    ("wrap", A::WRAP, PUBLIC),
    ("unwrap", A::UNWRAP, PRIVATE),
    ("derive", A::DERIVE, PRIVATE),
    ("extractable", A::EXTRACTABLE, PRIVATE),
    ("sensitive", A::SENSITIVE, PRIVATE),
    ("wrap-with-trusted", A::WRAP_WITH_TRUSTED, PRIVATE),
    ("private", A::PRIVATE, ALL),
    ("modifiable", A::MODIFIABLE, ALL),
    ("destroyable", A::DESTROYABLE, ALL),
];

/// Returns the attribute of a name in [`FLAGS`], which can also have underscores.
pub fn flag(name: &str) -> Option<A> {
    let name = name.replace('_', "-");
    FLAGS.iter().find(|(known, ..)| *known == name).map(|(_, attribute, _)| *attribute)
}

/// Returns the usages that applications expect of a key.
pub fn default_usages(class: ObjectClass, key_type: KeyType) -> &'static [A] {
    use KeyType::{Aes, Dh, Ec, EcMontgomery, MlKem, Rsa, X942Dh};
    match (class, key_type) {
        (SecretKey, Aes) => &[A::ENCRYPT, A::DECRYPT, A::SIGN, A::VERIFY],
        (SecretKey, _) => &[A::SIGN, A::VERIFY],
        (PrivateKey, Rsa) => &[A::SIGN, A::DECRYPT],
        (PrivateKey, Ec) => &[A::SIGN, A::DERIVE],
        (PrivateKey, EcMontgomery | Dh | X942Dh) => &[A::DERIVE],
        (PrivateKey, MlKem) => &[A::DECAPSULATE],
        (PrivateKey, _) => &[A::SIGN],
        (PublicKey, Rsa) => &[A::VERIFY, A::ENCRYPT],
        (PublicKey, EcMontgomery | Dh | X942Dh) => &[],
        (PublicKey, MlKem) => &[A::ENCAPSULATE],
        (PublicKey, _) => &[A::VERIFY],
        _ => &[],
    }
}

impl Entry {
    /// Returns the template of one of the entry's token objects, without its key or certificate.
    pub fn template(&self, class: ObjectClass, id: &[u8], profile: Profile) -> Attributes {
        let mut template = self.flags_of(class, profile);
        template.set(A::CLASS, class.to_ck());
        template.set(A::TOKEN, true);
        template.set(A::LABEL, self.label.as_bytes());
        template.set(A::ID, id);
        template
    }

    /// Returns the attributes with the key or the certificate of the entry's object of a class. `key` is the
    /// entry's key, or its public half for a public key. `now` is in seconds since 1970.
    ///
    /// # Panics
    ///
    /// If the entry has no object of that class, or if `key` is missing.
    pub fn content(&self, class: ObjectClass, key: Option<&KeyMaterial>, now: u64) -> Result<Attributes> {
        if let (ObjectClass::Certificate, Some(certificate)) = (class, &self.certificate) {
            return Ok(certificate.attributes());
        }

        let material = key.expect("an entry without a certificate has a key");
        if class == material.class {
            return Ok(material.attributes());
        }
        let public_key_info = material.key.public_key_info()?;
        if class == PublicKey {
            return Ok(KeyMaterial::public(&public_key_info)?.attributes());
        }

        let order = CertificateOrder {
            subject: self
                .self_signed
                .as_deref()
                .expect("an entry's other object is its self-signed certificate"),
            public_key_info: &public_key_info,
            usage: Usage::Any,
            // The clock of a container or of another machine can be behind.
            not_before: now.saturating_sub(DAY),
            not_after: now + VALIDITY,
        };
        Ok(Issuer { key: &material.key, certificate: None }.issue(&order)?.attributes())
    }

    /// Returns the usages and the flags of the entry's object of a class.
    pub(crate) fn flags_of(&self, class: ObjectClass, profile: Profile) -> Attributes {
        let mut flags = Attributes::new();

        // Under `strict`, a key for wrapping can have no other usage.
        let is_for_wrapping =
            [A::WRAP, A::UNWRAP].into_iter().any(|usage| self.flags.bool(usage) == Some(true));
        if let Some(key_type) = self.key_type()
            && !(is_for_wrapping && profile == Profile::Strict)
        {
            for usage in default_usages(class, key_type) {
                flags.set(*usage, true);
            }
        }

        // Clients read the certificate of a key before they log in, so `private` must not hide it.
        if class == ObjectClass::Certificate && self.key.is_some() {
            return flags;
        }
        for (_, attribute, classes) in FLAGS {
            if let Some(value) = self.flags.bool(attribute)
                && classes.contains(&class)
            {
                flags.set(attribute, value);
            }
        }
        flags
    }

    /// Refuses a flag that none of the entry's objects can have.
    pub(crate) fn check_flags(&self) -> std::result::Result<(), EntryError> {
        let own = self.classes();
        for (name, attribute, classes) in FLAGS {
            if self.flags.contains(attribute) && !own.iter().any(|class| classes.contains(class)) {
                let half = if classes == PUBLIC { "public" } else { "private" };
                return Err(EntryError::UnusedFlag { flag: name, half });
            }
        }
        Ok(())
    }
}

impl KeyMaterial {
    /// Returns the attributes that `C_CreateObject` needs for the key.
    fn attributes(&self) -> Attributes {
        self.attributes.clone().with(A::KEY_TYPE, self.key_type.to_ck())
    }
}
