//! Compares an entry with the objects that have its label. An existing key is never replaced.

use strongroom_crypto::x509::Certificate;
use strongroom_model::ObjectClass::{self, PrivateKey, PublicKey};
use strongroom_model::{AttributeType as A, Attributes, ObjectInfo, Profile};

use crate::entry::{Entry, KeySource};
use crate::error::ConflictError;
use crate::templates::FLAGS;

/// An object on the token.
#[derive(Clone)]
pub struct StoredObject {
    /// Its handle, class, type and size.
    pub info: ObjectInfo,
    /// The attributes of [`Self::wanted_attributes`] that it has.
    pub attributes: Attributes,
    /// Whether it has the entry's [`Entry::check_value`].
    pub has_check_value: bool,
}

/// What a token has of an entry.
#[derive(Default)]
pub struct Comparison {
    /// The entry's objects that exist.
    pub present: Vec<StoredObject>,
    /// A self-signed certificate whose generated key is lost, because the command was killed between the two.
    pub orphan: Option<StoredObject>,
    /// The flags that have another value on the token.
    pub different_flags: Vec<&'static str>,
}

impl StoredObject {
    /// Returns the attributes that a comparison needs of an object. None of them is secret.
    pub fn wanted_attributes(class: ObjectClass) -> Vec<A> {
        let identity: &[A] = match class {
            ObjectClass::Certificate => &[A::ID, A::VALUE],
            _ => &[A::ID, A::PUBLIC_HALF, A::EC_PARAMS],
        };
        identity.iter().copied().chain(FLAGS.map(|(_, attribute, _)| attribute)).collect()
    }

    /// Returns the SubjectPublicKeyInfo of a private key, a public key or a certificate.
    pub fn public_key_info(&self) -> Option<Vec<u8>> {
        match self.certificate() {
            Some(certificate) => certificate.public_key_info().ok(),
            None => self.attributes.bytes(A::PUBLIC_HALF).map(<[u8]>::to_vec),
        }
    }

    /// Returns the certificate, if the object is a valid one.
    pub fn certificate(&self) -> Option<Certificate> {
        Certificate::from_der(self.attributes.bytes(A::VALUE)?).ok()
    }
}

impl Comparison {
    /// Returns the entry's object of a class, if it exists.
    pub fn get(&self, class: ObjectClass) -> Option<&StoredObject> {
        self.present.iter().find(|object| object.info.class == class)
    }
}

impl Entry {
    /// Returns the check value of an imported secret key. Nothing else can tell whether a token has that key.
    pub fn check_value(&self) -> Option<[u8; 3]> {
        match &self.key {
            Some(KeySource::Imported(material)) if material.key_type.is_secret() => {
                material.key.check_value().ok()
            }
            _ => None,
        }
    }

    /// Finds the entry's objects among those that have its label. Fails if the others are in the way.
    pub fn compare(&self, stored: &[StoredObject], profile: Profile) -> Result<Comparison, ConflictError> {
        let mut comparison = Comparison::default();
        for class in self.classes() {
            let same = self.find_own(class, stored, comparison.present.first())?;
            comparison.present.extend(same.cloned());
        }
        if comparison.present.is_empty() && !stored.is_empty() {
            return Err(ConflictError::OtherClass);
        }
        if matches!(self.key, Some(KeySource::Generated(_))) {
            self.check_generated(&mut comparison)?;
        }

        for (name, attribute, _) in FLAGS {
            if comparison.present.iter().any(|object| self.has_other_flag(object, attribute, profile)) {
                comparison.different_flags.push(name);
            }
        }
        Ok(comparison)
    }

    /// Returns the entry's object of a class. Fails if the token has only different ones of that class.
    fn find_own<'a>(
        &self,
        class: ObjectClass,
        stored: &'a [StoredObject],
        sibling: Option<&StoredObject>,
    ) -> Result<Option<&'a StoredObject>, ConflictError> {
        let mut result = Ok(None);
        for object in stored.iter().filter(|object| object.info.class == class) {
            match self.difference(object, sibling) {
                None => return Ok(Some(object)),
                Some(difference) => result = Err(ConflictError::Different(difference)),
            }
        }
        result
    }

    fn has_other_flag(&self, object: &StoredObject, attribute: A, profile: Profile) -> bool {
        let wanted = self.flags_of(object.info.class, profile).bool(attribute);
        wanted.is_some_and(|wanted| wanted != object.attributes.bool(attribute).unwrap_or_default())
    }

    /// Returns how an object differs from the entry. `sibling` is an object of the entry that was found
    /// before.
    fn difference(&self, object: &StoredObject, sibling: Option<&StoredObject>) -> Option<&'static str> {
        let StoredObject { info, attributes, has_check_value } = object;

        let is_same_key = match &self.key {
            None => true,
            Some(KeySource::Imported(material)) if material.key_type.is_secret() => {
                *has_check_value
                    && (info.key_type, info.size) == (Some(material.key_type), material.key.size())
            }
            Some(KeySource::Imported(material)) => object.public_key_info() == material.public_key_info(),
            Some(KeySource::Generated(spec)) => {
                if info.key_type.is_some_and(|key_type| !spec.fits(key_type, info.size, attributes)) {
                    return Some("another type, size or curve");
                }
                sibling.is_none_or(|sibling| sibling.public_key_info() == object.public_key_info())
            }
        };
        if !is_same_key {
            return Some("another key");
        }

        if info.class == ObjectClass::Certificate {
            let is_same = match &self.self_signed {
                Some(subject) => object
                    .certificate()
                    .is_some_and(|found| found.subject() == *subject && found.names_as_issuer(&found)),
                None => object.certificate() == self.certificate,
            };
            if !is_same {
                return Some("another certificate");
            }
        }

        if self.id.as_ref().is_some_and(|id| attributes.bytes(A::ID).unwrap_or_default() != &id[..]) {
            return Some("another ID");
        }
        None
    }

    /// Checks that a generated entry can be completed. Its objects are created in the order certificate,
    /// private key, public key, and only the last one follows from the others.
    fn check_generated(&self, comparison: &mut Comparison) -> Result<(), ConflictError> {
        let found =
            [ObjectClass::Certificate, PrivateKey, PublicKey].map(|class| comparison.get(class).is_some());
        match found {
            [_, false, true] => return Err(ConflictError::NoPrivateKey),
            [false, true, _] if self.self_signed.is_some() => return Err(ConflictError::NoCertificate),
            [true, false, false] => comparison.orphan = comparison.present.pop(),
            _ => {}
        }
        Ok(())
    }
}
