//! An object: its attributes in the open, its key material sealed, its key parsed and ready.

use std::sync::{Arc, OnceLock};

use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::{Key, random, real_key_type};
use strongroom_formats::{Unreadable, v2};
use strongroom_model::{
    AttributeType as A, Attributes, Error, Handle, KeyTerms, KeyType, ObjectClass, ObjectInfo, Result,
    ReturnCode, Usage, UserName, Value, hex, leniency, limits,
};
use strongroom_wire::AttributeResult;

use crate::objects::key_material::KeyMaterial;
use crate::rules::{self, Origin, Provenance, Strength, Subject};
use crate::state::MaskingKeys;

/// The size of a secret key whose `CKA_VALUE_LEN` is 0 or missing, as it can be in SoftHSM's place. Clients
/// can't read this attribute of a secret key.
const SECRET_BITS: A = A::VALUE_BITS;

/// An object, on the token or in a session. It never changes: a change makes another.
#[derive(Debug)]
pub struct StoredObject {
    /// Who owns it; `None` for what was made without a login.
    pub owner: Option<UserName>,
    /// Whom it's shared with, and how many must agree to its management and use.
    pub terms: KeyTerms,
    /// All attributes but key material.
    pub(crate) attributes: Attributes,
    /// The other attributes.
    key_material: KeyMaterial,
    /// The key, parsed at first use and kept ready: parsing costs as much as signing.
    ready: OnceLock<Arc<Key>>,
    /// How a key was created, if this daemon did that.
    pub(crate) provenance: Option<Provenance>,
}

impl StoredObject {
    /// Takes all attributes of a new object, gives it a unique id, and seals its key material.
    ///
    /// # Errors
    ///
    /// `CKR_ATTRIBUTE_VALUE_INVALID` when it's larger than [`limits::MAX_OBJECT`].
    pub fn new(
        masking: &MaskingKeys,
        owner: Option<UserName>,
        mut attributes: Attributes,
        key: Option<Key>,
    ) -> Result<Self> {
        let class = class_of(&attributes)?;
        let id = hex(&random::bytes::<16>());
        attributes.set(A::UNIQUE_ID, id.as_bytes());
        if class == ObjectClass::SecretKey
            && attributes.ulong(A::VALUE_LEN).unwrap_or(0) == 0
            && leniency::is_enabled()
        {
            attributes.set(SECRET_BITS, 8 * attributes.bytes(A::VALUE).unwrap_or_default().len() as u64);
        }
        let secrets = attributes.extract(|attribute| rules::is_secret(attribute, class));
        let key_material = KeyMaterial::seal(masking.ring().current(), id.as_bytes(), secrets);
        let ready = OnceLock::new();
        if let Some(key) = key {
            let _ = ready.set(Arc::new(key));
        }
        let object =
            Self { owner, terms: KeyTerms::default(), attributes, key_material, ready, provenance: None };
        if object.size() > leniency::max_size(limits::MAX_OBJECT) { Err(too_large()) } else { Ok(object) }
    }

    /// An object that nobody made and nobody owns.
    pub(crate) fn built_in(attributes: Attributes) -> Self {
        Self {
            owner: None,
            terms: KeyTerms::default(),
            attributes,
            key_material: KeyMaterial::default(),
            ready: OnceLock::new(),
            provenance: None,
        }
    }

    /// An object as it was stored: the reverse of [`Self::to_stored`].
    pub(crate) fn from_stored(stored: v2::Object) -> std::result::Result<Self, Unreadable> {
        let v2::Object { owner, share_with, manage_quorum, use_quorum, attributes, key_material } = stored;
        let name = |text: String| UserName::try_from(text).map_err(|_| Unreadable::Damaged);
        let share_with = share_with.into_iter().map(name).collect::<std::result::Result<_, _>>()?;
        Ok(Self {
            owner: owner.map(name).transpose()?,
            terms: KeyTerms { share_with, manage_quorum, use_quorum },
            attributes,
            key_material: key_material.into(),
            ready: OnceLock::new(),
            provenance: None,
        })
    }

    /// What is stored of the object.
    pub(crate) fn to_stored(&self) -> v2::Object {
        let Self { owner, terms, attributes, key_material, ready: _, provenance: _ } = self;
        let KeyTerms { share_with, manage_quorum, use_quorum } = terms;
        v2::Object {
            owner: owner.as_ref().map(UserName::to_string),
            share_with: share_with.iter().map(UserName::to_string).collect(),
            manage_quorum: *manage_quorum,
            use_quorum: *use_quorum,
            attributes: attributes.clone(),
            key_material: key_material.as_bytes().to_vec(),
        }
    }

    /// The same object with other open attributes.
    pub(crate) fn with_attributes(&self, attributes: Attributes) -> Self {
        Self {
            owner: self.owner.clone(),
            terms: self.terms.clone(),
            attributes,
            key_material: self.key_material.clone(),
            ready: self.ready.clone(),
            provenance: self.provenance,
        }
    }

    /// As [`Self::with_attributes`], unless it would grow beyond what a new object may have.
    ///
    /// # Errors
    ///
    /// As [`Self::new`].
    pub(crate) fn try_with_attributes(&self, attributes: Attributes) -> Result<Self> {
        let changed = self.with_attributes(attributes);
        let size = changed.size();
        // Names of those who share it count as well: an object that has outgrown the limit by them may still be changed.
        if size > leniency::max_size(limits::MAX_OBJECT) && size > self.size() {
            Err(too_large())
        } else {
            Ok(changed)
        }
    }

    /// Returns the same object with its key material sealed under `to`; `None` unless `from` seals any.
    pub(crate) fn remasked(&self, from: &SealingKey, to: &SealingKey) -> Option<Self> {
        let secrets =
            self.key_material.open(from, self.unique_id()).ok().filter(|found| !found.is_empty())?;
        let key_material = KeyMaterial::seal(to, self.unique_id(), secrets);
        Some(Self { key_material, ..self.with_attributes(self.attributes.clone()) })
    }

    /// Notes how the object was created.
    pub(crate) fn with_provenance(self, origin: Origin, template: &Attributes) -> Self {
        Self { provenance: Some(Provenance::new(origin, template)), ..self }
    }

    /// The same object under other terms. Names are kept in order.
    pub(crate) fn with_acl(self, mut terms: KeyTerms) -> Self {
        terms.share_with.sort_unstable();
        Self { terms, ..self }
    }

    /// Whether a crypto user owns it or has it shared. How long it takes hardly depends on how many have (docs/reference/attacks.md, A28).
    pub(crate) fn has_user(&self, user: &UserName) -> bool {
        self.owner.as_ref() == Some(user) || self.terms.share_with.binary_search(user).is_ok()
    }

    /// All attributes, key material included.
    ///
    /// # Errors
    ///
    /// `CKR_DEVICE_ERROR` if the keys are another cluster's.
    pub fn unseal(&self, masking: &MaskingKeys) -> Result<Attributes> {
        let mut all = self.attributes.clone();
        for (attribute, value) in self.secrets(masking)? {
            all.set(attribute, value);
        }
        Ok(all)
    }

    /// The key, ready for use.
    pub(crate) fn key(&self, masking: &MaskingKeys) -> Result<Arc<Key>> {
        if let Some(key) = self.ready.get() {
            return Ok(Arc::clone(key));
        }
        let key_type = self.key_type().ok_or(ReturnCode::KEY_HANDLE_INVALID)?;
        let mut attributes = self.unseal(masking)?;
        attributes.remove(A::VALUE_LEN);

        // Only a token in SoftHSM's place stores values that form no key.
        let key = Key::from_attributes(self.class(), key_type, &attributes).map_err(|error| {
            Error::new(ReturnCode::GENERAL_ERROR, format!("the key can't be used: {}", error.message))
        })?;
        Ok(Arc::clone(self.ready.get_or_init(|| Arc::new(key))))
    }

    /// One attribute as a caller may see it; `reveals` is whether key material may be seen if the object itself allows it.
    pub(crate) fn read_attribute(
        &self,
        masking: &MaskingKeys,
        subject: Subject,
        attribute: A,
        reveals: bool,
    ) -> Result<AttributeResult> {
        let class = self.class();
        if subject.is_softhsm
            && let Some(answer) = self.answer_as_softhsm(masking, attribute, reveals)
        {
            return Ok(answer);
        }
        if attribute == A::PUBLIC_HALF && matches!(class, ObjectClass::PrivateKey | ObjectClass::PublicKey) {
            return Ok(self
                .attributes
                .get(A::PUBLIC_KEY_INFO)
                .cloned()
                .map_or(AttributeResult::Invalid, AttributeResult::Value));
        }
        if !rules::is_readable(subject.profile_settings, attribute, class, subject.key) {
            return Ok(AttributeResult::Invalid);
        }
        if !rules::is_secret(attribute, class) {
            return Ok(self
                .attributes
                .get(attribute)
                .cloned()
                .or_else(|| rules::implied_value(attribute, &self.attributes))
                // On CloudHSM, public keys have these too.
                .or_else(|| {
                    matches!(attribute, A::ALWAYS_SENSITIVE | A::NEVER_EXTRACTABLE)
                        .then_some(Value::Bool(false))
                })
                .map_or(AttributeResult::Invalid, AttributeResult::Value));
        }
        if !reveals || !self.is(A::EXTRACTABLE) || self.is(A::SENSITIVE) {
            return Ok(AttributeResult::Sensitive);
        }
        Ok(self.secrets(masking)?.remove(attribute).map_or(AttributeResult::Invalid, AttributeResult::Value))
    }

    /// Returns an attribute that isn't read as it's stored in SoftHSM's place.
    fn answer_as_softhsm(
        &self,
        masking: &MaskingKeys,
        attribute: A,
        reveals: bool,
    ) -> Option<AttributeResult> {
        let value = match attribute {
            A::UNIQUE_ID => None,
            A::PUBLIC_HALF => self.key(masking).and_then(|key| key.public_key_info()).ok().map(Value::from),
            A::DIGESTED_VALUE if reveals => self.unseal(masking).ok()?.remove(A::VALUE),
            // Only a public key that was made by the rules of `standard` has a check value. Its point on a
            // curve of RFC 8410 lacks the OCTET STRING, and has at most 57 bytes.
            A::EC_POINT
                if self.attributes.contains(A::CHECK_VALUE) && self.key_type() != Some(KeyType::Ec) =>
            {
                let point = strongroom_crypto::bare_point(self.attributes.bytes(attribute)?);
                Some([&[4, u8::try_from(point.len()).ok()?], point].concat().into())
            }
            _ => return None,
        };
        Some(value.map_or(AttributeResult::Invalid, AttributeResult::Value))
    }

    /// Whether the object has all attributes of a search template. Key material never matches.
    pub(crate) fn matches(&self, template: &Attributes) -> bool {
        template.iter().all(|(attribute, value)| match (self.attributes.get(attribute), value) {
            (Some(Value::Bytes(own)), Value::Bytes(wanted)) if attribute == A::EC_POINT => {
                strongroom_crypto::bare_point(own) == strongroom_crypto::bare_point(wanted)
            }
            (Some(own), _) => own == value,
            (None, _) => rules::implied_value(attribute, &self.attributes).as_ref() == Some(value),
        })
    }

    pub(crate) fn class(&self) -> ObjectClass {
        class_of(&self.attributes).unwrap_or(ObjectClass::Data)
    }

    pub(crate) fn key_type(&self) -> Option<KeyType> {
        let stated = self.attributes.ulong(A::KEY_TYPE).and_then(KeyType::from_ck)?;
        Some(if leniency::is_enabled() { real_key_type(stated, &self.attributes) } else { stated })
    }

    /// Whether a boolean attribute is true.
    pub(crate) fn is(&self, attribute: A) -> bool {
        self.attributes.bool(attribute) == Some(true)
    }

    /// What clients keep of the object.
    pub(crate) fn info(&self, handle: Handle) -> ObjectInfo {
        let mut usage = Usage::default();
        for attribute in Usage::ATTRIBUTES {
            if self.is(attribute) {
                usage.allow(attribute);
            }
        }
        ObjectInfo {
            handle,
            class: self.class(),
            key_type: self.key_type(),
            size: self.key_size(),
            usage,
            token: self.is(A::TOKEN),
            private: self.is(A::PRIVATE),
            always_authenticate: self.is(A::ALWAYS_AUTHENTICATE),
            allowed_mechanisms: match self.attributes.get(A::ALLOWED_MECHANISMS) {
                Some(Value::Mechanisms(kinds)) => kinds.clone(),
                _ => Vec::new(),
            },
            subprime_bits: match self.key_type() {
                Some(KeyType::Dsa) => {
                    u16::try_from(self.attributes.bytes(A::SUBPRIME).map_or(0, rules::bit_length))
                        .unwrap_or(u16::MAX)
                }
                _ => 0,
            },
        }
    }

    /// What its strength as a key follows from.
    pub(crate) fn strength(&self) -> Strength<'_> {
        Strength {
            class: self.class(),
            key: self.key_type().unwrap_or(KeyType::GenericSecret),
            size: self.key_size(),
            attributes: &self.attributes,
        }
    }

    /// About how many bytes the object takes.
    pub(crate) fn size(&self) -> usize {
        fn of(attributes: &Attributes) -> usize {
            attributes
                .iter()
                .map(|(_, value)| {
                    8 + match value {
                        Value::Bool(_) => 1,
                        Value::Ulong(_) => 8,
                        Value::Bytes(bytes) => bytes.len(),
                        Value::Mechanisms(kinds) => 8 * kinds.len(),
                        Value::Template(nested) => of(nested),
                    }
                })
                .sum()
        }
        let names: usize = self.terms.share_with.iter().map(|name| 1 + name.as_str().len()).sum();
        of(&self.attributes) + self.key_material.len() + names
    }

    fn secrets(&self, masking: &MaskingKeys) -> Result<Attributes> {
        masking.ring().open(|key| self.key_material.open(key, self.unique_id()))
    }

    fn unique_id(&self) -> &[u8] {
        self.attributes.bytes(A::UNIQUE_ID).unwrap_or_default()
    }

    /// As [`ObjectInfo::size`], from the attributes alone: the key needn't be parsed for it.
    fn key_size(&self) -> u32 {
        let size = match self.key_type() {
            None => 0,
            Some(KeyType::Rsa) => self.attributes.bytes(A::MODULUS).map_or(0, rules::bit_length),
            Some(KeyType::Dsa | KeyType::Dh | KeyType::X942Dh) => {
                self.attributes.bytes(A::PRIME).map_or(0, rules::bit_length)
            }
            Some(key @ (KeyType::Ec | KeyType::EcEdwards | KeyType::EcMontgomery)) => {
                return strongroom_crypto::curve_bits(key, &self.attributes);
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
}

fn too_large() -> Error {
    Error::new(
        ReturnCode::ATTRIBUTE_VALUE_INVALID,
        format!("the object is larger than {} bytes", leniency::max_size(limits::MAX_OBJECT)),
    )
}

/// The class that a template or an object states.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCOMPLETE`, or `CKR_ATTRIBUTE_VALUE_INVALID` for a class that isn't known.
pub(crate) fn class_of(attributes: &Attributes) -> Result<ObjectClass> {
    let class = attributes.ulong(A::CLASS).ok_or_else(|| {
        Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "CKA_CLASS is missing from the template")
    })?;
    ObjectClass::from_ck(class).ok_or_else(|| {
        Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("there are no objects of class {class:#x}"))
    })
}

/// The key type that a template states.
///
/// # Errors
///
/// As [`class_of`].
pub(crate) fn key_type_of(attributes: &Attributes) -> Result<KeyType> {
    let kind = attributes.ulong(A::KEY_TYPE).ok_or_else(|| {
        Error::new(ReturnCode::TEMPLATE_INCOMPLETE, "CKA_KEY_TYPE is missing from the template")
    })?;
    KeyType::from_ck(kind).ok_or_else(|| {
        Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("there are no keys of type {kind:#x}"))
    })
}
