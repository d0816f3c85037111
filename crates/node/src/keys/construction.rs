//! Builds key objects from templates and key material. Generation, import, unwrapping and derivation share
//! these steps.

use strongroom_crypto::{Key, real_key_type};
use strongroom_model::{
    AttributeType as A, Attributes, Error, KeyType, ObjectClass, Quirk, Result, ReturnCode, Value, ck,
};

use crate::access::Caller;
use crate::objects::stored_object::StoredObject;
use crate::rules::{self, AttributeInheritance, Origin};

/// The base keys of a derived key, and the rule by which the derived key inherits their protection.
pub(super) struct BaseKeys<'a> {
    pub(super) attributes: &'a [&'a Attributes],
    pub(super) inheritance: AttributeInheritance,
}

impl Caller<'_> {
    /// Builds a key that wasn't generated randomly on this node, but unwrapped, derived or agreed by key
    /// encapsulation.
    ///
    /// `values` has the attributes that make up the key, such as `CKA_VALUE`. With `base_keys`, the key
    /// inherits `CKA_ALWAYS_SENSITIVE` and `CKA_NEVER_EXTRACTABLE`, which are false otherwise.
    pub(super) fn build_external_key(
        &self,
        class: ObjectClass,
        key_type: KeyType,
        origin: Origin,
        template: &Attributes,
        values: Attributes,
        base_keys: Option<BaseKeys<'_>>,
    ) -> Result<StoredObject> {
        let subject = self.subject(class, Some(key_type));
        rules::check_supported(subject)?;

        // In SoftHSM mode, a key on a Montgomery curve has the Edwards key type. It's parsed as what it
        // really is, but keeps the stated type in its attributes.
        let real_type = if subject.is_softhsm { real_key_type(key_type, &values) } else { key_type };
        let (computed, key) =
            import_key(class, real_type, &values).map_err(|error| map_invalid_key(origin, error))?;
        rules::check_imported(self.profile_settings, key_type, &overlay(&values, &computed))
            .map_err(|error| map_invalid_key(origin, error))?;

        let material = merge(merge(class_and_type(class, key_type), values), computed);
        let mut attributes = rules::build_attributes(subject, origin, template, &material)?;
        mark_not_local(&mut attributes, class);

        if let Some(base_keys) = base_keys {
            let history = base_keys.inheritance.history(base_keys.attributes, &attributes);
            attributes.set(A::ALWAYS_SENSITIVE, history.always_sensitive);
            attributes.set(A::NEVER_EXTRACTABLE, history.never_extractable);
            attributes.set(A::LOCAL, self.profile_settings.has(Quirk::DerivedIsLocal));
        }

        Ok(self.new_object(attributes, Some(key))?.with_provenance(origin, template))
    }
}

/// Parses the key whose values are in `template`. Returns the attributes that follow from those values, and
/// the parsed key.
pub(crate) fn import_key(
    class: ObjectClass,
    key_type: KeyType,
    template: &Attributes,
) -> Result<(Attributes, Key)> {
    let mut computed = strongroom_crypto::complete_import(class, key_type, template)?;
    let key = Key::from_attributes(class, key_type, &overlay(template, &computed))?;

    if class == ObjectClass::SecretKey {
        computed.set(A::VALUE_LEN, u64::from(key.size()));
    }
    add_computed_attributes(&mut computed, &key)?;
    Ok((computed, key))
}

/// Adds a key's check value and public key info to its `material`, so that a template with other values for
/// these attributes is rejected.
pub(super) fn add_computed_attributes(material: &mut Attributes, key: &Key) -> Result<()> {
    material.set(A::CHECK_VALUE, key.check_value()?.as_slice());
    if !matches!(key, Key::Secret(_)) {
        material.set(A::PUBLIC_KEY_INFO, key.public_key_info()?);
    }
    Ok(())
}

/// Sets the attributes that describe the origin of a key that wasn't generated here (PKCS#11 3.2 section
/// 4.9).
pub(crate) fn mark_not_local(attributes: &mut Attributes, class: ObjectClass) {
    attributes.set(A::LOCAL, false);
    attributes.set(A::KEY_GEN_MECHANISM, ck::CK_UNAVAILABLE_INFORMATION);
    if class != ObjectClass::PublicKey {
        attributes.set(A::ALWAYS_SENSITIVE, false);
        attributes.set(A::NEVER_EXTRACTABLE, false);
    }
}

/// Adds the attributes that `key` prescribes for new keys to the caller's `template`. `key_template` is the
/// attribute of `key` that lists them, such as `CKA_UNWRAP_TEMPLATE`.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCONSISTENT` if the caller's template has another value for a prescribed attribute.
pub(super) fn apply_key_template(
    key: &StoredObject,
    key_template: A,
    template: Attributes,
) -> Result<Attributes> {
    let Some(Value::Template(prescribed)) = key.attributes.get(key_template) else { return Ok(template) };

    for (attribute, value) in prescribed.iter() {
        if template.get(attribute).is_some_and(|requested| requested != value) {
            return Err(Error::new(
                ReturnCode::TEMPLATE_INCONSISTENT,
                format!("{attribute} has a different value in the key's {key_template}"),
            ));
        }
    }
    Ok(merge(template, prescribed.clone()))
}

/// Checks that a template's `CKA_CLASS` is either missing or `class`.
pub(super) fn check_class(template: &Attributes, class: ObjectClass) -> Result<()> {
    if template.ulong(A::CLASS).is_some_and(|requested| requested != class.to_ck()) {
        let message = format!("CKA_CLASS must be that of a {class:?}");
        return Err(Error::new(ReturnCode::TEMPLATE_INCONSISTENT, message));
    }
    Ok(())
}

/// Gives each byte of a DES key odd parity by adjusting its lowest bit. Keys of other types stay unchanged.
pub(super) fn set_des_parity(key_type: KeyType, value: &mut [u8]) {
    if !matches!(key_type, KeyType::Des | KeyType::Des2 | KeyType::Des3) {
        return;
    }

    for byte in value {
        let key_bits = *byte & 0xfe;
        *byte = key_bits | u8::from(key_bits.count_ones().is_multiple_of(2));
    }
}

pub(super) fn class_and_type(class: ObjectClass, key_type: KeyType) -> Attributes {
    Attributes::new().with(A::CLASS, class.to_ck()).with(A::KEY_TYPE, key_type.to_ck())
}

/// Moves `overrides` into `base`. If both have an attribute, the value in `overrides` wins.
pub(super) fn merge(mut base: Attributes, overrides: Attributes) -> Attributes {
    for (attribute, value) in overrides {
        base.set(attribute, value);
    }
    base
}

/// Like [`merge`], but copies the attributes.
pub(crate) fn overlay(base: &Attributes, overrides: &Attributes) -> Attributes {
    base.iter().chain(overrides.iter()).map(|(attribute, value)| (attribute, value.clone())).collect()
}

/// Converts the error for invalid key values. It becomes `CKR_WRAPPED_KEY_INVALID` if the key was unwrapped,
/// and is unchanged otherwise.
fn map_invalid_key(origin: Origin, error: Error) -> Error {
    match origin {
        Origin::Unwrap => Error { code: ReturnCode::WRAPPED_KEY_INVALID, ..error },
        _ => error,
    }
}
