//! An object as a node holds it: plain attributes, sealed key material, and a cache of the parsed key.
//!
//! *Sealed* means encrypted and authenticated under the cluster's masking key.

use std::sync::{Arc, OnceLock};

use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::{Key, random, real_key_type};
use strongroom_formats::{Unreadable, v2};
use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, KeyAcl, KeyType, ObjectClass, ObjectInfo, Result,
    ReturnCode, Usage, UserName, Value, hex, leniency, limits,
};
use strongroom_wire::AttributeResult;

use super::key_material::KeyMaterial;
use crate::rules::{self, Origin, Provenance, Strength, Subject, missing_attribute};
use crate::state::{MaskingKeys, parse_user_name};

/// The attribute that records the size in bits of a secret key whose `CKA_VALUE_LEN` is 0 or missing, which
/// is possible in SoftHSM mode. `CKA_VALUE_BITS` is free for this purpose, because clients can't read it from
/// a secret key.
const SECRET_BITS: A = A::VALUE_BITS;

/// The DER tag of an OCTET STRING.
const OCTET_STRING_TAG: u8 = 4;

/// A token object or a session object. The type is immutable: changing an object creates a new value.
#[derive(Debug)]
pub struct StoredObject {
    /// The crypto user who owns the object, or `None` if no crypto user created it.
    pub owner: Option<UserName>,
    /// The users with whom the object is shared, sorted by name, and the quorum values for its management and
    /// use.
    pub acl: KeyAcl,
    /// All attributes except the key material.
    pub(crate) attributes: Attributes,
    key_material: KeyMaterial,
    /// The key, which is parsed at its first use and then cached, because parsing costs as much as signing.
    parsed_key: OnceLock<Arc<Key>>,
    /// How the key was created. This isn't stored, so only the daemon that created the key knows it.
    pub(crate) provenance: Option<Provenance>,
}

impl StoredObject {
    /// Creates an object from its complete attributes. Gives the object a unique ID, and seals its key
    /// material. A caller that has already parsed the key passes it as `key`.
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_VALUE_INVALID` if the object is larger than [`limits::MAX_OBJECT`].
    pub fn new(
        masking: &MaskingKeys,
        owner: Option<UserName>,
        mut attributes: Attributes,
        key: Option<Key>,
    ) -> Result<Self> {
        let class = class_of(&attributes)?;
        let id = hex(&random::bytes::<16>());
        attributes.set(A::UNIQUE_ID, id.as_bytes());

        // The value is about to be sealed. If `CKA_VALUE_LEN` doesn't state its length, the length is
        // recorded separately for `key_size`.
        if class == ObjectClass::SecretKey
            && attributes.ulong(A::VALUE_LEN).unwrap_or(0) == 0
            && leniency::is_enabled()
        {
            attributes.set(SECRET_BITS, 8 * attributes.bytes(A::VALUE).unwrap_or_default().len() as u64);
        }

        let secrets = attributes.extract(|attribute| rules::is_secret(attribute, class));
        let key_material = KeyMaterial::seal(masking.ring().current(), id.as_bytes(), secrets);
        let parsed_key = key.map_or_else(OnceLock::new, |key| OnceLock::from(Arc::new(key)));

        let object =
            Self { owner, acl: KeyAcl::default(), attributes, key_material, parsed_key, provenance: None };
        if object.size() > leniency::max_size(limits::MAX_OBJECT) {
            return Err(too_large());
        }
        Ok(object)
    }

    /// Creates a built-in object, which has neither an owner nor key material.
    pub(crate) fn built_in(attributes: Attributes) -> Self {
        Self {
            owner: None,
            acl: KeyAcl::default(),
            attributes,
            key_material: KeyMaterial::default(),
            parsed_key: OnceLock::new(),
            provenance: None,
        }
    }

    /// Converts an object from its stored form. This is the inverse of [`Self::to_stored`].
    pub(crate) fn from_stored(stored: v2::Object) -> std::result::Result<Self, Unreadable> {
        let v2::Object { owner, share_with, manage_quorum, use_quorum, attributes, key_material } = stored;
        let share_with =
            share_with.into_iter().map(parse_user_name).collect::<std::result::Result<_, _>>()?;

        Ok(Self {
            owner: owner.map(parse_user_name).transpose()?,
            acl: KeyAcl { share_with, manage_quorum, use_quorum },
            attributes,
            key_material: key_material.into(),
            parsed_key: OnceLock::new(),
            provenance: None,
        })
    }

    /// Converts the object to its stored form, which omits the parsed key and the provenance.
    pub(crate) fn to_stored(&self) -> v2::Object {
        let Self { owner, acl, attributes, key_material, parsed_key: _, provenance: _ } = self;
        let KeyAcl { share_with, manage_quorum, use_quorum } = acl;

        v2::Object {
            owner: owner.as_ref().map(UserName::to_string),
            share_with: share_with.iter().map(UserName::to_string).collect(),
            manage_quorum: *manage_quorum,
            use_quorum: *use_quorum,
            attributes: attributes.clone(),
            key_material: key_material.as_bytes().to_vec(),
        }
    }

    /// Returns a copy of the object with different plain attributes, and the same key material.
    pub(crate) fn with_attributes(&self, attributes: Attributes) -> Self {
        Self {
            owner: self.owner.clone(),
            acl: self.acl.clone(),
            attributes,
            key_material: self.key_material.clone(),
            parsed_key: self.parsed_key.clone(),
            provenance: self.provenance,
        }
    }

    /// Like [`Self::with_attributes`], but enforces the limit on an object's size.
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_VALUE_INVALID` if the object would grow beyond [`limits::MAX_OBJECT`].
    pub(crate) fn try_with_attributes(&self, attributes: Attributes) -> Result<Self> {
        let changed = self.with_attributes(attributes);

        // The names in the ACL count toward the size, so sharing can push an object over the limit. Such an
        // object can still be changed, as long as it doesn't grow.
        let size = changed.size();
        if size > leniency::max_size(limits::MAX_OBJECT) && size > self.size() {
            return Err(too_large());
        }
        Ok(changed)
    }

    /// Returns a copy of the object whose key material is resealed from the masking key `from` to the masking
    /// key `to`. Returns `None` if the object has no key material, or if `from` can't unseal it.
    pub(crate) fn remasked(&self, from: &SealingKey, to: &SealingKey) -> Option<Self> {
        let secrets =
            self.key_material.open(from, self.unique_id()).ok().filter(|secrets| !secrets.is_empty())?;
        let key_material = KeyMaterial::seal(to, self.unique_id(), secrets);
        Some(Self { key_material, ..self.with_attributes(self.attributes.clone()) })
    }

    /// Records how the object was created. A dry run needs this to apply CloudHSM's defaults to the object.
    pub(crate) fn with_provenance(self, origin: Origin, template: &Attributes) -> Self {
        Self { provenance: Some(Provenance::new(origin, template)), ..self }
    }

    /// Replaces the object's ACL. The names are sorted, so that [`Self::has_user`] can use a binary search.
    pub(crate) fn with_acl(self, mut acl: KeyAcl) -> Self {
        acl.share_with.sort_unstable();
        Self { acl, ..self }
    }

    /// Returns a copy of the object with another ACL.
    pub(crate) fn clone_with_acl(&self, acl: KeyAcl) -> Self {
        self.with_attributes(self.attributes.clone()).with_acl(acl)
    }

    /// Returns the object's owner, followed by the users with whom the object is shared.
    pub(crate) fn users(&self) -> impl Iterator<Item = &UserName> {
        self.owner.iter().chain(&self.acl.share_with)
    }

    /// Returns whether a crypto user owns the object, or the object is shared with the user.
    ///
    /// The running time barely depends on the number of users. A failed lookup therefore doesn't reveal that
    /// a hidden object exists (docs/reference/attacks.md, A28).
    pub(crate) fn has_user(&self, user: &UserName) -> bool {
        self.owner.as_ref() == Some(user) || self.acl.share_with.binary_search(user).is_ok()
    }

    /// Returns all attributes, including the unsealed key material.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if the masking keys belong to another cluster.
    pub fn unseal(&self, masking: &MaskingKeys) -> Result<Attributes> {
        let mut attributes = self.attributes.clone();
        for (attribute, value) in self.secrets(masking)? {
            attributes.set(attribute, value);
        }
        Ok(attributes)
    }

    /// Returns the parsed key. The first call unseals and parses the key material.
    pub(crate) fn key(&self, masking: &MaskingKeys) -> Result<Arc<Key>> {
        if let Some(key) = self.parsed_key.get() {
            return Ok(Arc::clone(key));
        }

        let key_type = self.key_type().ok_or(ReturnCode::KEY_HANDLE_INVALID)?;
        let mut attributes = self.unseal(masking)?;

        // In SoftHSM mode `CKA_VALUE_LEN` may be 0, and the parser would reject it as a wrong length.
        attributes.remove(A::VALUE_LEN);

        // Parsing can fail only in SoftHSM mode, which stores the values of a key without checking them.
        let key = Key::from_attributes(self.class(), key_type, &attributes).map_err(|error| {
            Error::new(ReturnCode::GENERAL_ERROR, format!("the key can't be used: {}", error.message))
        })?;
        Ok(Arc::clone(self.parsed_key.get_or_init(|| Arc::new(key))))
    }

    /// Returns one attribute for `C_GetAttributeValue`. Key material is returned only if `may_read_secrets`
    /// is `true`, and the object is extractable and not sensitive.
    pub(crate) fn read_attribute(
        &self,
        masking: &MaskingKeys,
        subject: Subject,
        attribute: A,
        may_read_secrets: bool,
    ) -> Result<AttributeResult> {
        if subject.is_softhsm
            && let Some(result) = self.read_softhsm_attribute(masking, attribute, may_read_secrets)
        {
            return Ok(result);
        }

        let class = self.class();
        // This pseudo-attribute returns the public key even if the profile hides `CKA_PUBLIC_KEY_INFO`.
        if attribute == A::PUBLIC_HALF && matches!(class, ObjectClass::PrivateKey | ObjectClass::PublicKey) {
            return Ok(value_or_invalid(self.attributes.get(A::PUBLIC_KEY_INFO).cloned()));
        }
        if !rules::is_readable(subject.profile_settings, attribute, class, subject.key_type) {
            return Ok(AttributeResult::Invalid);
        }
        if !rules::is_secret(attribute, class) {
            return Ok(value_or_invalid(self.plain_value(attribute)));
        }

        if !may_read_secrets || !self.is(A::EXTRACTABLE) || self.is(A::SENSITIVE) {
            return Ok(AttributeResult::Sensitive);
        }
        Ok(value_or_invalid(self.secrets(masking)?.remove(attribute)))
    }

    /// Returns the stored or implied value of an attribute that isn't key material.
    fn plain_value(&self, attribute: A) -> Option<Value> {
        if let Some(value) = self.attributes.get(attribute) {
            return Some(value.clone());
        }

        match attribute {
            // Public keys don't store these attributes, but CloudHSM reports them as false.
            A::ALWAYS_SENSITIVE | A::NEVER_EXTRACTABLE => Some(Value::Bool(false)),
            _ => rules::implied_value(attribute, &self.attributes),
        }
    }

    /// Returns the result for an attribute that SoftHSM mode treats specially. Returns `None` for all other
    /// attributes, which are then read as usual.
    fn read_softhsm_attribute(
        &self,
        masking: &MaskingKeys,
        attribute: A,
        may_read_secrets: bool,
    ) -> Option<AttributeResult> {
        let value = match attribute {
            // SoftHSM doesn't have this attribute, so it's reported as invalid.
            A::UNIQUE_ID => None,
            // In SoftHSM mode, `CKA_PUBLIC_KEY_INFO` has the template's value, so the real one is computed.
            A::PUBLIC_HALF => self.key(masking).and_then(|key| key.public_key_info()).ok().map(Value::from),
            // `C_DigestKey` reads the value through this pseudo-attribute, even if the key is sensitive.
            A::DIGESTED_VALUE if may_read_secrets => self.unseal(masking).ok()?.remove(A::VALUE),
            // SoftHSM wraps a point on an Edwards or Montgomery curve in an OCTET STRING. A key that was
            // created by the rules of the `standard` profile stores the bare point, so the wrapper is added
            // here. Such a key is recognized by its check value, which SoftHSM's public keys lack. The point
            // has at most 57 bytes, so its length fits into one byte.
            A::EC_POINT
                if self.attributes.contains(A::CHECK_VALUE) && self.key_type() != Some(KeyType::Ec) =>
            {
                let point = strongroom_crypto::bare_point(self.attributes.bytes(attribute)?);
                Some([&[OCTET_STRING_TAG, u8::try_from(point.len()).ok()?], point].concat().into())
            }
            _ => return None,
        };
        Some(value_or_invalid(value))
    }

    /// Returns whether the object has all attributes of a search template. Key material never matches.
    pub(crate) fn matches(&self, template: &Attributes) -> bool {
        template.iter().all(|(attribute, value)| match (self.attributes.get(attribute), value) {
            // A point matches with or without its DER encoding.
            (Some(Value::Bytes(own)), Value::Bytes(requested)) if attribute == A::EC_POINT => {
                strongroom_crypto::bare_point(own) == strongroom_crypto::bare_point(requested)
            }
            (Some(own), _) => own == value,
            (None, _) => rules::implied_value(attribute, &self.attributes).as_ref() == Some(value),
        })
    }

    pub(crate) fn class(&self) -> ObjectClass {
        // `Self::new` has checked the class, so the fallback shouldn't be needed.
        class_of(&self.attributes).unwrap_or(ObjectClass::Data)
    }

    /// Returns the key type. In SoftHSM mode, an Edwards key on a Montgomery curve counts as a Montgomery
    /// key.
    pub(crate) fn key_type(&self) -> Option<KeyType> {
        let stored = self.attributes.ulong(A::KEY_TYPE).and_then(KeyType::from_ck)?;
        Some(if leniency::is_enabled() { real_key_type(stored, &self.attributes) } else { stored })
    }

    /// Returns whether a boolean attribute is present and true.
    pub(crate) fn is(&self, attribute: A) -> bool {
        self.attributes.bool(attribute) == Some(true)
    }

    /// Returns the description of the object that clients cache.
    pub(crate) fn info(&self, handle: Handle) -> ObjectInfo {
        let mut usage = Usage::default();
        for attribute in Usage::ATTRIBUTES {
            if self.is(attribute) {
                usage.allow(attribute);
            }
        }

        let allowed_mechanisms = match self.attributes.get(A::ALLOWED_MECHANISMS) {
            Some(Value::Mechanisms(mechanisms)) => mechanisms.clone(),
            _ => Vec::new(),
        };
        let key_type = self.key_type();
        let subprime_bits = if key_type == Some(KeyType::Dsa) { self.bit_length(A::SUBPRIME) } else { 0 };

        ObjectInfo {
            handle,
            class: self.class(),
            key_type,
            size: self.key_size(),
            usage,
            token: self.is(A::TOKEN),
            private: self.is(A::PRIVATE),
            always_authenticate: self.is(A::ALWAYS_AUTHENTICATE),
            allowed_mechanisms,
            subprime_bits: u16::try_from(subprime_bits).unwrap_or(u16::MAX),
        }
    }

    /// Returns the properties that determine the key's cryptographic strength.
    pub(crate) fn strength(&self) -> Strength<'_> {
        Strength {
            class: self.class(),
            key_type: self.key_type().unwrap_or(KeyType::GenericSecret),
            size: self.key_size(),
            attributes: &self.attributes,
        }
    }

    /// Returns the approximate size of the object in bytes.
    pub(crate) fn size(&self) -> usize {
        // Each name counts with one more byte for its length.
        let acl_size: usize = self.acl.share_with.iter().map(|name| 1 + name.as_str().len()).sum();
        attributes_size(&self.attributes) + self.key_material.len() + acl_size
    }

    fn secrets(&self, masking: &MaskingKeys) -> Result<Attributes> {
        masking.ring().open(|key| self.key_material.open(key, self.unique_id()))
    }

    fn unique_id(&self) -> &[u8] {
        self.attributes.bytes(A::UNIQUE_ID).unwrap_or_default()
    }

    /// Returns the value for [`ObjectInfo::size`]: bytes for a secret key, the parameter set for a
    /// post-quantum key, and otherwise bits. It's computed from the plain attributes, so the key needn't be
    /// parsed.
    fn key_size(&self) -> u32 {
        let size = match self.key_type() {
            None => 0,
            Some(KeyType::Rsa) => self.bit_length(A::MODULUS),
            Some(KeyType::Dsa | KeyType::Dh | KeyType::X942Dh) => self.bit_length(A::PRIME),
            Some(key_type @ (KeyType::Ec | KeyType::EcEdwards | KeyType::EcMontgomery)) => {
                return strongroom_crypto::curve_bits(key_type, &self.attributes);
            }
            Some(KeyType::MlKem | KeyType::MlDsa | KeyType::SlhDsa) => {
                return u32::try_from(self.attributes.ulong(A::PARAMETER_SET).unwrap_or(0)).unwrap_or(0);
            }
            Some(_) => match self.attributes.ulong(SECRET_BITS) {
                Some(bits) => bits / 8,
                None => self.attributes.ulong(A::VALUE_LEN).unwrap_or(0),
            },
        };
        u32::try_from(size).unwrap_or(u32::MAX)
    }

    /// Returns the length in bits of a big-integer attribute, or 0 if the attribute is missing.
    fn bit_length(&self, attribute: A) -> u64 {
        self.attributes.bytes(attribute).map_or(0, rules::bit_length)
    }
}

/// Returns the `CKA_CLASS` of a template or an object.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCOMPLETE` if the attribute is missing, `CKR_ATTRIBUTE_VALUE_INVALID` if the class is
/// unknown.
pub(crate) fn class_of(attributes: &Attributes) -> Result<ObjectClass> {
    let class = attributes.ulong(A::CLASS).ok_or_else(|| missing_attribute(A::CLASS))?;
    ObjectClass::from_ck(class).ok_or_else(|| {
        Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("there are no objects of class {class:#x}"))
    })
}

/// Returns the `CKA_KEY_TYPE` of a template.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCOMPLETE` if the attribute is missing, `CKR_ATTRIBUTE_VALUE_INVALID` if the type is
/// unknown.
pub(crate) fn key_type_of(attributes: &Attributes) -> Result<KeyType> {
    let key_type = attributes.ulong(A::KEY_TYPE).ok_or_else(|| missing_attribute(A::KEY_TYPE))?;
    KeyType::from_ck(key_type).ok_or_else(|| {
        Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("there are no keys of type {key_type:#x}"))
    })
}

/// Returns the approximate size of attributes in bytes. Each attribute's type counts as 8 bytes.
fn attributes_size(attributes: &Attributes) -> usize {
    let value_sizes = attributes.iter().map(|(_, value)| match value {
        Value::Bool(_) => 1,
        Value::Ulong(_) => 8,
        Value::Bytes(bytes) => bytes.len(),
        Value::Mechanisms(mechanisms) => 8 * mechanisms.len(),
        Value::Template(nested) => attributes_size(nested),
    });
    8 * attributes.len() + value_sizes.sum::<usize>()
}

fn value_or_invalid(value: Option<Value>) -> AttributeResult {
    value.map_or(AttributeResult::Invalid, AttributeResult::Value)
}

fn too_large() -> Error {
    Error::new(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        format!("the object is larger than {} bytes", leniency::max_size(limits::MAX_OBJECT)),
    )
}
