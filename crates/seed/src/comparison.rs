//! Compares an entry of a seed file (a declared key or certificate) with the token objects that have the
//! entry's label, to find out which objects are still missing.
//!
//! Loading a seed file never replaces an existing key, so an object that doesn't match is a conflict.

use strongroom_crypto::x509::Certificate;
use strongroom_model::{AttributeType as A, Attributes, ObjectClass, ObjectInfo, Profile};

use crate::entry::{Entry, KeySource};
use crate::error::ConflictError;
use crate::flags::FLAGS;

/// An object that exists on the token.
#[derive(Clone)]
pub struct StoredObject {
    /// The object's handle, class, key type and size.
    pub info: ObjectInfo,
    /// The object's values for [`Self::compared_attributes`], as far as it has these attributes.
    pub attributes: Attributes,
    /// Whether the object's `CKA_CHECK_VALUE` equals [`Entry::check_value`].
    pub has_check_value: bool,
}

/// The result of comparing an entry with the objects on a token.
#[derive(Default)]
pub struct Comparison {
    /// The entry's objects that already exist on the token.
    pub present: Vec<StoredObject>,
    /// A self-signed certificate whose generated key is lost, because an earlier load was killed between
    /// storing the certificate and storing the key. The caller must delete it before it creates the entry's
    /// objects.
    pub orphan: Option<StoredObject>,
    /// The names of the flags (boolean attributes such as `sign`) whose value on the token differs from the
    /// entry's value.
    pub different_flags: Vec<&'static str>,
}

impl StoredObject {
    /// Returns the attributes that [`Entry::compare`] needs from an object of `class`. None of them is
    /// secret.
    pub fn compared_attributes(class: ObjectClass) -> Vec<A> {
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

    /// Parses the object as an X.509 certificate. Returns `None` if it's another object, or malformed.
    pub fn certificate(&self) -> Option<Certificate> {
        Certificate::from_der(self.attributes.bytes(A::VALUE)?).ok()
    }
}

impl Comparison {
    /// Returns the entry's object of `class`, if the token has that object.
    pub fn get(&self, class: ObjectClass) -> Option<&StoredObject> {
        self.present.iter().find(|object| object.info.class == class)
    }

    /// Moves a certificate whose generated key is missing from `present` to `orphan`.
    fn detach_orphan(&mut self) {
        let has_certificate = self.get(ObjectClass::Certificate).is_some();
        let has_private_key = self.get(ObjectClass::PrivateKey).is_some();
        if has_certificate && !has_private_key {
            // The certificate is the last object, because `Entry::classes` lists it last.
            self.orphan = self.present.pop();
        }
    }
}

impl Entry {
    /// Returns the check value of the entry's key, if it's an imported secret key.
    ///
    /// A secret key has no public half, so only its check value shows whether a token has the same key.
    pub fn check_value(&self) -> Option<[u8; 3]> {
        match &self.key {
            Some(KeySource::Imported(material)) if material.key_type.is_secret() => {
                material.key.check_value().ok()
            }
            _ => None,
        }
    }

    /// Finds the entry's objects among `stored`, the token objects that have the entry's label.
    ///
    /// # Errors
    ///
    /// Fails if the label is taken by different objects, or if a partly created entry can't be completed.
    pub fn compare(&self, stored: &[StoredObject], profile: Profile) -> Result<Comparison, ConflictError> {
        let mut comparison = Comparison::default();
        for class in self.classes() {
            let sibling = comparison.present.first();
            if let Some(object) = self.find_match(class, stored, sibling)? {
                comparison.present.push(object.clone());
            }
        }

        if comparison.present.is_empty() && !stored.is_empty() {
            return Err(ConflictError::DifferentClass);
        }
        if matches!(self.key, Some(KeySource::Generated(_))) {
            self.check_resumable(&comparison)?;
            comparison.detach_orphan();
        }

        for (name, attribute, _) in FLAGS {
            if comparison.present.iter().any(|object| self.flag_differs(object, attribute, profile)) {
                comparison.different_flags.push(name);
            }
        }
        Ok(comparison)
    }

    /// Returns the stored object of `class` that matches the entry, or `None` if no stored object has that
    /// class. If there are such objects but none of them matches, fails with the conflict of the last one.
    fn find_match<'a>(
        &self,
        class: ObjectClass,
        stored: &'a [StoredObject],
        sibling: Option<&StoredObject>,
    ) -> Result<Option<&'a StoredObject>, ConflictError> {
        let mut result = Ok(None);
        for object in stored.iter().filter(|object| object.info.class == class) {
            match self.check_match(object, sibling) {
                Ok(()) => return Ok(Some(object)),
                Err(conflict) => result = Err(conflict),
            }
        }
        result
    }

    /// Checks that a stored object has the entry's key, certificate and ID.
    ///
    /// `sibling` is an object of another class that has already matched the entry, if there is one.
    fn check_match(
        &self,
        object: &StoredObject,
        sibling: Option<&StoredObject>,
    ) -> Result<(), ConflictError> {
        if let Some(KeySource::Generated(spec)) = &self.key
            && let Some(key_type) = object.info.key_type
            && !spec.matches(key_type, object.info.size, &object.attributes)
        {
            return Err(ConflictError::Different("a different type, size or curve"));
        }
        if !self.has_same_key(object, sibling) {
            return Err(ConflictError::Different("another key"));
        }

        if object.info.class == ObjectClass::Certificate && !self.has_same_certificate(object) {
            return Err(ConflictError::Different("another certificate"));
        }

        if let Some(id) = &self.id
            && object.attributes.bytes(A::ID).unwrap_or_default() != &id[..]
        {
            return Err(ConflictError::Different("another ID"));
        }
        Ok(())
    }

    fn has_same_key(&self, object: &StoredObject, sibling: Option<&StoredObject>) -> bool {
        match &self.key {
            None => true,
            Some(KeySource::Imported(material)) if material.key_type.is_secret() => {
                object.has_check_value
                    && object.info.key_type == Some(material.key_type)
                    && object.info.size == material.key.size()
            }
            Some(KeySource::Imported(material)) => object.public_key_info() == material.public_key_info(),
            // A generated key can have any value, but all objects of the entry must belong to the same key.
            Some(KeySource::Generated(_)) => {
                sibling.is_none_or(|sibling| sibling.public_key_info() == object.public_key_info())
            }
        }
    }

    fn has_same_certificate(&self, object: &StoredObject) -> bool {
        let stored = object.certificate();
        match &self.self_signed {
            Some(subject) => {
                stored.is_some_and(|stored| stored.subject() == *subject && stored.claims_issuer(&stored))
            }
            None => stored == self.certificate,
        }
    }

    /// Returns whether the entry's value for a boolean attribute differs from the stored object's value. An
    /// attribute that the object doesn't have counts as false.
    fn flag_differs(&self, object: &StoredObject, attribute: A, profile: Profile) -> bool {
        let expected = self.flag_attributes(object.info.class, profile).bool(attribute);
        let actual = object.attributes.bool(attribute).unwrap_or_default();
        expected.is_some_and(|expected| expected != actual)
    }

    /// Checks that the missing objects of an entry with a generated key can still be created.
    ///
    /// The objects are created in the order certificate, private key, public key. After an interrupted load,
    /// a lone certificate can be discarded, and a missing public key can be derived from the private key. Any
    /// other gap is a conflict.
    fn check_resumable(&self, comparison: &Comparison) -> Result<(), ConflictError> {
        let has_certificate = comparison.get(ObjectClass::Certificate).is_some();
        let has_private_key = comparison.get(ObjectClass::PrivateKey).is_some();
        let has_public_key = comparison.get(ObjectClass::PublicKey).is_some();

        if has_public_key && !has_private_key {
            return Err(ConflictError::NoPrivateKey);
        }
        if has_private_key && !has_certificate && self.self_signed.is_some() {
            return Err(ConflictError::NoCertificate);
        }
        Ok(())
    }
}
