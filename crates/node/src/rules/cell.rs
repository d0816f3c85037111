//! Applies a profile to the attribute table. The table has the rules of the `standard` profile, which the
//! other profiles tighten or replace.

use strongroom_model::{
    AttributeType, HsmType, KeyType, Library, ObjectClass, Profile, ProfileSettings, Quirk, Value,
};

use super::cloudhsm_attributes::{self, Letter};
use super::strict;
use super::subject::Origin;
use super::table::{Fallback, Mutability, Rule, Supply, rule, rules, supports_usage};

/// The effective rule for one attribute of a new object, given the profile, the object's class and key type,
/// and the function that creates the object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    /// Whether the template must, may or must not have the attribute.
    pub supply: Supply,
    /// The attribute's value if the template doesn't have the attribute.
    pub fallback: Fallback,
}

impl Cell {
    /// Returns the attribute's default value, or `None` if the attribute is absent by default.
    pub(super) fn default_value(self) -> Option<Value> {
        match self.fallback {
            Fallback::Absent => None,
            Fallback::False | Fallback::IfSupported => Some(Value::Bool(false)),
            Fallback::True => Some(Value::Bool(true)),
            Fallback::Empty => Some(Value::from(Vec::new())),
            Fallback::Zero => Some(Value::Ulong(0)),
        }
    }

    /// Returns whether `value` is the default of a boolean attribute.
    pub(super) fn is_default(self, value: &Value) -> bool {
        matches!(
            (self.fallback, value),
            (Fallback::True, Value::Bool(true)) | (Fallback::False, Value::Bool(false))
        )
    }
}

/// Returns the cell for an attribute, or `None` if objects of this class and key type don't have the
/// attribute.
pub fn cell(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
    origin: Origin,
) -> Option<Cell> {
    rule(attribute, class, key).map(|rule| apply_profile(profile_settings, rule, class, key, origin))
}

/// Returns all attributes of objects of a class and key type, with their cells.
pub(super) fn cells(
    profile_settings: ProfileSettings,
    class: ObjectClass,
    key: Option<KeyType>,
    origin: Origin,
) -> impl ExactSizeIterator<Item = (AttributeType, Cell)> {
    rules(class, key)
        .map(move |rule| (rule.attribute, apply_profile(profile_settings, rule, class, key, origin)))
}

/// Returns how `C_SetAttributeValue` can change an attribute, or `None` if the object doesn't have the
/// attribute.
pub fn mutability(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
) -> Option<Mutability> {
    let rule = rule(attribute, class, key)?;
    if vendor_key_type(profile_settings, key).is_some() {
        return Some(cloudhsm_attributes::mutability(attribute, class, profile_settings.cloudhsm_options));
    }
    Some(restrict_usages(profile_settings, attribute, rule.set))
}

/// Returns how `C_CopyObject` can change an attribute in the copy, or `None` if the object doesn't have the
/// attribute.
pub fn copy_mutability(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
) -> Option<Mutability> {
    rule(attribute, class, key).map(|rule| restrict_usages(profile_settings, attribute, rule.copy))
}

/// Returns whether `C_GetAttributeValue` knows an attribute for objects of a class and key type. Key material
/// can still be withheld as sensitive.
pub fn is_readable(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
) -> bool {
    if attribute == AttributeType::EC_POINT && has_private_point(profile_settings, class, key) {
        return true;
    }

    match vendor_key_type(profile_settings, key) {
        Some(key) => cloudhsm_attributes::is_readable(attribute, class, key),
        None => rule(attribute, class, key).is_some(),
    }
}

/// Returns whether a profile lets clients create objects of a class and key type.
pub fn exists(profile_settings: ProfileSettings, class: ObjectClass, key: Option<KeyType>) -> bool {
    if class.is_built_in() {
        return false;
    }
    if !profile_settings.has(Quirk::VendorTemplates) {
        return true;
    }

    let is_hsm2m = profile_settings.cloudhsm_options.hsm == HsmType::Hsm2m;
    if class == ObjectClass::Certificate {
        return profile_settings.has(Quirk::CertificateStorage)
            || (is_hsm2m && profile_settings.library == Library::Pkcs11WithCertificates);
    }

    match key {
        Some(KeyType::MlDsa) => is_hsm2m && profile_settings.library == Library::Jce,
        Some(key) => cloudhsm_attributes::has_keys(class, key),
        None => false,
    }
}

/// Returns whether unwrapped and decapsulated keys are extractable by default (PKCS#11 3.2 section 5.18).
///
/// Extracting such a key reveals nothing new, because the client could also have the key elsewhere. Still,
/// only the `standard` profile has this rule. With the `strict` profile, such keys aren't extractable by
/// default.
pub(crate) fn is_extractable_by_default(profile_settings: ProfileSettings) -> bool {
    profile_settings.profile == Profile::Standard
}

/// Returns the quirk that forces an attribute to have its default value, although AWS's tables allow any
/// value.
pub(super) fn quirk_forcing_default(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    origin: Origin,
) -> Option<Quirk> {
    let quirk = match (attribute, class) {
        (AttributeType::DERIVE, ObjectClass::PublicKey) => Quirk::NoPublicDerive,
        (AttributeType::SENSITIVE, ObjectClass::SecretKey)
            if origin != Origin::Derive && profile_settings.has(Quirk::SensitiveKeys) =>
        {
            Quirk::SensitiveSecrets
        }
        _ => return None,
    };
    profile_settings.has(quirk).then_some(quirk)
}

/// Returns whether objects of a class and key type are private keys that also store their public key's
/// `CKA_EC_POINT`.
pub(super) fn has_private_point(
    profile_settings: ProfileSettings,
    class: ObjectClass,
    key: Option<KeyType>,
) -> bool {
    class == ObjectClass::PrivateKey
        && matches!(key, Some(KeyType::Ec | KeyType::EcEdwards))
        && profile_settings.has(Quirk::ExtraAttributes)
}

/// Returns the cell that a row of the attribute table has under a profile.
fn apply_profile(
    profile_settings: ProfileSettings,
    rule: &Rule,
    class: ObjectClass,
    key: Option<KeyType>,
    origin: Origin,
) -> Cell {
    let attribute = rule.attribute;
    let base =
        Cell { supply: rule.supply(origin), fallback: profile_default(profile_settings, rule, key, origin) };

    if class == ObjectClass::Certificate && profile_settings.has(Quirk::VendorTemplates) {
        let fixed = cloudhsm_attributes::fixed_in_certificates(attribute);
        return fixed.map_or(base, |fallback| Cell { supply: Supply::Default, fallback });
    }

    let Some(key) = vendor_key_type(profile_settings, key) else { return base };
    let supply = match cloudhsm_attributes::letter(attribute, class, key, origin) {
        Letter::Unsupported => Supply::Unsupported,
        Letter::ReadOnly => Supply::Never,
        _ if quirk_forcing_default(profile_settings, attribute, class, origin).is_some() => Supply::Default,
        Letter::OnlyDefault
            if attribute == AttributeType::SENSITIVE && !must_be_sensitive(profile_settings, origin) =>
        {
            Supply::May
        }
        Letter::OnlyDefault => Supply::Default,
        Letter::Mandatory => Supply::Must,
        // CloudHSM accepts an attribute that follows from the other attributes, but its value must still
        // match.
        Letter::Settable if base.supply == Supply::Same => Supply::Same,
        Letter::Settable => Supply::May,
        Letter::Unspecified => base.supply,
    };

    let fallback = cloudhsm_attributes::fallback(attribute, class, origin).unwrap_or(base.fallback);
    Cell { supply, fallback }
}

/// Returns an attribute's default under a profile, before AWS's tables are applied.
///
/// With the `standard` profile, a key has the usages that its type supports. With the other profiles, a key
/// has no usages by default, and secret keys are sensitive, as on CloudHSM.
fn profile_default(
    profile_settings: ProfileSettings,
    rule: &Rule,
    key: Option<KeyType>,
    origin: Origin,
) -> Fallback {
    let is_standard = profile_settings.profile == Profile::Standard;

    match rule.attribute {
        AttributeType::EXTRACTABLE
            if origin == Origin::Unwrap && is_extractable_by_default(profile_settings) =>
        {
            Fallback::True
        }
        AttributeType::SENSITIVE if !is_standard => Fallback::True,
        usage if rule.fallback == Fallback::IfSupported => {
            let is_enabled = is_standard && key.is_some_and(|key| supports_usage(usage, key));
            if is_enabled { Fallback::True } else { Fallback::False }
        }
        _ => rule.fallback,
    }
}

/// Returns whether `CKA_SENSITIVE` must be true where AWS's tables accept only that default. Keys that the
/// JCE provider derives are exempt, because the provider reads the secret of a key agreement.
fn must_be_sensitive(profile_settings: ProfileSettings, origin: Origin) -> bool {
    let is_jce_derivation = origin == Origin::Derive && profile_settings.library == Library::Jce;
    profile_settings.has(Quirk::SensitiveKeys) && !is_jce_derivation
}

/// Applies the rule of the `strict` profile that a key can lose usages, but not gain them.
fn restrict_usages(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    mutability: Mutability,
) -> Mutability {
    if profile_settings.is_strict() && strict::is_usage(attribute) { Mutability::Down } else { mutability }
}

/// Returns `key` if AWS's attribute tables apply to keys of that type. They don't apply to the JCE provider's
/// ML-DSA keys, because the provider reads more attributes of those keys than the tables allow.
fn vendor_key_type(profile_settings: ProfileSettings, key: Option<KeyType>) -> Option<KeyType> {
    let is_exempt = key == Some(KeyType::MlDsa) && profile_settings.library == Library::Jce;
    if profile_settings.has(Quirk::VendorTemplates) && !is_exempt { key } else { None }
}
