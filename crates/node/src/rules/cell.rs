//! Applies a profile to the table of attributes.

use strongroom_model::{
    AttributeType, Attributes, HsmType, KeyType, Library, ObjectClass, Profile, ProfileSettings, Quirk,
};

use super::apply::Origin;
use super::cloudhsm_attributes::{self, Letter};
use super::strict;
use super::table::{Fallback, Mutability, Rule, Supply, rule, rules, supports_usage};

/// The rule for one attribute of objects of one class and key type, when one function creates them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cell {
    /// Whether the template has the attribute.
    pub supply: Supply,
    /// The default value.
    pub fallback: Fallback,
}

/// Returns the cell for an attribute; `None` if such objects don't have the attribute.
pub fn cell(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
    origin: Origin,
) -> Option<Cell> {
    rule(attribute, class, key).map(|rule| of_rule(profile_settings, rule, class, key, origin))
}

pub(super) fn of_rule(
    profile_settings: ProfileSettings,
    rule: &Rule,
    class: ObjectClass,
    key: Option<KeyType>,
    origin: Origin,
) -> Cell {
    let supply = rule.supply(origin);
    let fallback = match origin {
        Origin::Unwrap
            if rule.attribute == AttributeType::EXTRACTABLE
                && is_extractable_by_default(profile_settings) =>
        {
            Fallback::True
        }
        _ => default_of(profile_settings, rule, key),
    };
    let able = Cell { supply, fallback };
    if class == ObjectClass::Certificate && profile_settings.has(Quirk::VendorTemplates) {
        let fixed = cloudhsm_attributes::fixed_in_certificates(rule.attribute);
        return fixed.map_or(able, |fallback| Cell { supply: Supply::Default, fallback });
    }
    let Some(key) = in_vendor_tables(profile_settings, key) else { return able };
    let supply = match cloudhsm_attributes::letter(rule.attribute, class, key, origin) {
        Letter::Unsupported => Supply::Unsupported,
        Letter::ReadOnly => Supply::Never,
        _ if quirk_forcing_default(profile_settings, rule.attribute, class, origin).is_some() => {
            Supply::Default
        }
        Letter::OnlyDefault
            if rule.attribute == AttributeType::SENSITIVE && !must_be_sensitive(profile_settings, origin) =>
        {
            Supply::May
        }
        Letter::OnlyDefault => Supply::Default,
        Letter::Mandatory => Supply::Must,
        // CloudHSM accepts an attribute that follows from the others.
        Letter::Settable if supply == Supply::Same => Supply::Same,
        Letter::Settable => Supply::May,
        Letter::Unspecified => supply,
    };
    Cell {
        supply,
        fallback: cloudhsm_attributes::fallback(rule.attribute, class, origin).unwrap_or(able.fallback),
    }
}

/// Returns the quirk by which an attribute must have its default, although AWS's tables allow any value.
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

/// Returns whether `CKA_SENSITIVE` must be true where AWS's tables say so. The Java provider reads the secret
/// of a key agreement.
fn must_be_sensitive(profile_settings: ProfileSettings, origin: Origin) -> bool {
    profile_settings.has(Quirk::SensitiveKeys)
        && (origin, profile_settings.library) != (Origin::Derive, Library::Jce)
}

/// Returns whether unwrapped and decapsulated keys are extractable by default (PKCS#11 3.2 section 5.18). The client could have
/// the key elsewhere, too, so that reveals nothing. Under `strict` they aren't extractable nevertheless.
pub(crate) fn is_extractable_by_default(profile_settings: ProfileSettings) -> bool {
    profile_settings.profile == Profile::Standard
}

/// Returns how `C_SetAttributeValue` can change an attribute.
pub fn mutability(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
) -> Option<Mutability> {
    let rule = rule(attribute, class, key)?;
    Some(if in_vendor_tables(profile_settings, key).is_some() {
        cloudhsm_attributes::mutability(attribute, class, profile_settings.cloudhsm_options)
    } else {
        restricted(profile_settings, attribute, rule.set)
    })
}

/// Returns how `C_CopyObject` can change an attribute in the copy.
pub fn copy_mutability(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
) -> Option<Mutability> {
    rule(attribute, class, key).map(|rule| restricted(profile_settings, attribute, rule.copy))
}

fn restricted(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    mutability: Mutability,
) -> Mutability {
    if profile_settings.is_strict() && strict::is_usage(attribute) { Mutability::Down } else { mutability }
}

/// Returns whether `C_GetAttributeValue` returns an attribute of such objects.
pub fn is_readable(
    profile_settings: ProfileSettings,
    attribute: AttributeType,
    class: ObjectClass,
    key: Option<KeyType>,
) -> bool {
    if attribute == AttributeType::EC_POINT && has_private_point(profile_settings, class, key) {
        return true;
    }

    match in_vendor_tables(profile_settings, key) {
        Some(key) => cloudhsm_attributes::is_readable(attribute, class, key),
        None => rule(attribute, class, key).is_some(),
    }
}

/// Returns whether such objects are private keys that have the point of their public key.
pub(super) fn has_private_point(
    profile_settings: ProfileSettings,
    class: ObjectClass,
    key: Option<KeyType>,
) -> bool {
    class == ObjectClass::PrivateKey
        && matches!(key, Some(KeyType::Ec | KeyType::EcEdwards))
        && profile_settings.has(Quirk::ExtraAttributes)
}

/// Returns the type of a key if AWS's tables of attributes apply to it. The Java provider reads more of
/// ML-DSA keys than they allow.
fn in_vendor_tables(profile_settings: ProfileSettings, key: Option<KeyType>) -> Option<KeyType> {
    let is_exempt = |key| (key, profile_settings.library) == (KeyType::MlDsa, Library::Jce);
    key.filter(|key| !is_exempt(*key) && profile_settings.has(Quirk::VendorTemplates))
}

/// Returns whether a profile has objects of a class, and can import keys of a type.
pub fn exists(profile_settings: ProfileSettings, class: ObjectClass, key: Option<KeyType>) -> bool {
    if class.is_built_in() {
        return false;
    }
    if !profile_settings.has(Quirk::VendorTemplates) {
        return true;
    }
    match (class, key) {
        (ObjectClass::Certificate, _) => {
            profile_settings.has(Quirk::CertificateStorage)
                || (profile_settings.library, profile_settings.cloudhsm_options.hsm)
                    == (Library::Pkcs11WithCertificates, HsmType::Hsm2m)
        }
        (_, Some(KeyType::MlDsa)) => {
            profile_settings.library == Library::Jce
                && profile_settings.cloudhsm_options.hsm == HsmType::Hsm2m
        }
        (class, Some(key)) => cloudhsm_attributes::has_keys(class, key),
        (_, None) => false,
    }
}

/// Returns all attributes of such objects, with their cells.
pub(super) fn cells(
    profile_settings: ProfileSettings,
    class: ObjectClass,
    key: Option<KeyType>,
    origin: Origin,
) -> impl ExactSizeIterator<Item = (AttributeType, Cell)> {
    rules(class, key).map(move |rule| (rule.attribute, of_rule(profile_settings, rule, class, key, origin)))
}

/// Returns the default value. Under `standard` a key has the usages that its type supports. Under the other profiles secret keys are
/// sensitive, as on CloudHSM.
fn default_of(profile_settings: ProfileSettings, rule: &Rule, key: Option<KeyType>) -> Fallback {
    let standard = profile_settings.profile == Profile::Standard;
    match (rule.fallback, key) {
        (Fallback::IfSupported, Some(key)) if standard && supports_usage(rule.attribute, key) => {
            Fallback::True
        }
        (Fallback::IfSupported, _) => Fallback::False,
        _ if rule.attribute == AttributeType::SENSITIVE && !standard => Fallback::True,
        (fallback, _) => fallback,
    }
}

/// Returns whether a template has an attribute's default value.
pub(super) fn is_default(cell: Cell, attribute: AttributeType, template: &Attributes) -> bool {
    match cell.fallback {
        Fallback::True => template.bool(attribute) == Some(true),
        Fallback::False => template.bool(attribute) == Some(false),
        _ => false,
    }
}
