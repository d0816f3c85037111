//! Applies a profile to the attribute table. The table has the rules of the `standard` profile. The `strict`
//! profile tightens them, and the `cloudhsm` profile replaces most rules for keys with AWS's attribute
//! tables.
//!
//! A [`Quirk`] is one behavior of CloudHSM that can be turned on or off. "Vendor" in a name refers to AWS.

use strongroom_model::{
    AttributeType, HsmType, KeyType, Library, ObjectClass, Profile, ProfileSettings, Quirk, Value,
};

use super::cloudhsm_attributes::{self, Letter};
use super::strict;
use super::subject::Origin;
use super::table::{Fallback, Mutability, Rule, Supply, rule, rules, supports_usage};

/// One cell of the attribute table after a profile is applied: the effective rule for one attribute of a new
/// object. It depends on the object's class and key type, and on the function that creates the object.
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
            // `profile_default` has already resolved `IfSupported` in all cells that this module creates.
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
    key_type: Option<KeyType>,
    origin: Origin,
) -> Option<Cell> {
    rule(attribute, class, key_type)
        .map(|rule| apply_profile(profile_settings, rule, class, key_type, origin))
}

/// Returns all attributes of objects of a class and key type, with their cells.
pub(super) fn cells(
    profile_settings: ProfileSettings,
    class: ObjectClass,
    key_type: Option<KeyType>,
    origin: Origin,
) -> impl ExactSizeIterator<Item = (AttributeType, Cell)> {
    rules(class, key_type)
        .map(move |rule| (rule.attribute, apply_profile(profile_settings, rule, class, key_type, origin)))
}

/// Returns how `C_SetAttributeValue` can change an attribute, or `None` if the object doesn't have the
/// attribute.
pub fn mutability(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key_type: Option<KeyType>,
) -> Option<Mutability> {
    let rule = rule(attribute, class, key_type)?;
    if vendor_key_type(profile_settings, key_type).is_some() {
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
    key_type: Option<KeyType>,
) -> Option<Mutability> {
    rule(attribute, class, key_type).map(|rule| restrict_usages(profile_settings, attribute, rule.copy))
}

/// Returns whether `C_GetAttributeValue` knows an attribute for objects of a class and key type. Key material
/// can still be withheld as sensitive.
pub fn is_readable(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key_type: Option<KeyType>,
) -> bool {
    if attribute == AttributeType::EC_POINT && has_private_point(profile_settings, class, key_type) {
        return true;
    }

    match vendor_key_type(profile_settings, key_type) {
        Some(key_type) => cloudhsm_attributes::is_readable(attribute, class, key_type),
        None => rule(attribute, class, key_type).is_some(),
    }
}

/// Returns whether a profile lets clients create objects of a class and key type.
pub fn exists(profile_settings: ProfileSettings, class: ObjectClass, key_type: Option<KeyType>) -> bool {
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

    match key_type {
        // Only the JCE provider can import or unwrap ML-DSA keys. Generating a pair skips this check.
        Some(KeyType::MlDsa) => is_hsm2m && profile_settings.library == Library::Jce,
        Some(key_type) => cloudhsm_attributes::supports_key(class, key_type),
        None => false,
    }
}

/// Returns whether unwrapped and decapsulated keys are extractable by default, as PKCS#11 3.2 section 5.18
/// specifies.
///
/// The `standard` profile follows this rule, because such a key came from outside and may exist there anyway.
/// The `strict` profile doesn't, and the `cloudhsm` profile has AWS's own defaults.
pub(crate) fn is_extractable_by_default(profile_settings: ProfileSettings) -> bool {
    profile_settings.profile == Profile::Standard
}

/// Returns the enabled quirk that forces an attribute to have its default value, although AWS's tables allow
/// any value. Returns `None` if there's no such quirk.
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
    if profile_settings.has(quirk) { Some(quirk) } else { None }
}

/// Returns whether objects of a class and key type are private keys that also store their public key's
/// `CKA_EC_POINT`.
pub(super) fn has_private_point(
    profile_settings: ProfileSettings,
    class: ObjectClass,
    key_type: Option<KeyType>,
) -> bool {
    class == ObjectClass::PrivateKey
        && matches!(key_type, Some(KeyType::Ec | KeyType::EcEdwards))
        && profile_settings.has(Quirk::ExtraAttributes)
}

/// Returns the cell that a row of the attribute table has under a profile.
fn apply_profile(
    profile_settings: ProfileSettings,
    rule: &Rule,
    class: ObjectClass,
    key_type: Option<KeyType>,
    origin: Origin,
) -> Cell {
    let attribute = rule.attribute;
    let standard = Cell {
        supply: rule.supply(origin),
        fallback: profile_default(profile_settings, rule, key_type, origin),
    };

    if class == ObjectClass::Certificate && profile_settings.has(Quirk::VendorTemplates) {
        let fixed = cloudhsm_attributes::fixed_in_certificates(attribute);
        return fixed.map_or(standard, |fallback| Cell { supply: Supply::Default, fallback });
    }

    let Some(key_type) = vendor_key_type(profile_settings, key_type) else { return standard };
    let supply = match cloudhsm_attributes::letter(attribute, class, key_type, origin) {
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
        // AWS's tables let the template have this attribute, but the token computes its value, such as the
        // `CKA_CLASS` of a generated key. The template is therefore accepted only if it has the same value.
        Letter::Settable if standard.supply == Supply::Same => Supply::Same,
        Letter::Settable => Supply::May,
        Letter::Unspecified => standard.supply,
    };

    let fallback = cloudhsm_attributes::fallback(attribute, class, origin).unwrap_or(standard.fallback);
    Cell { supply, fallback }
}

/// Returns an attribute's default under a profile, before AWS's tables are applied.
///
/// With the `standard` profile, a key has the usages that its type supports. With the other profiles, a key
/// has no usages by default, and secret keys are sensitive, as on CloudHSM.
fn profile_default(
    profile_settings: ProfileSettings,
    rule: &Rule,
    key_type: Option<KeyType>,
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
            let is_enabled = is_standard && key_type.is_some_and(|key_type| supports_usage(usage, key_type));
            if is_enabled { Fallback::True } else { Fallback::False }
        }
        _ => rule.fallback,
    }
}

/// Returns whether `CKA_SENSITIVE` must be true in the cases where AWS's tables allow only this default. Keys
/// that the JCE provider derives are exempt, because the provider must read the secret of a key agreement.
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

/// Returns `key_type` if AWS's attribute tables apply to keys of that type, and `None` if the standard table
/// applies. The JCE provider's ML-DSA keys are exempt, because the provider reads more of their attributes
/// than AWS's tables allow.
fn vendor_key_type(profile_settings: ProfileSettings, key_type: Option<KeyType>) -> Option<KeyType> {
    let is_exempt = key_type == Some(KeyType::MlDsa) && profile_settings.library == Library::Jce;
    if profile_settings.has(Quirk::VendorTemplates) && !is_exempt { key_type } else { None }
}
