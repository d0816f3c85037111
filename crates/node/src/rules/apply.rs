//! Applies the attribute rules to the template for a new object.
//!
//! The [`Subject`] is the kind of object, together with the caller's role and the profile. The [`Origin`] is
//! the PKCS#11 function that creates the object. For each attribute, they select a [`Cell`]: the rule for the
//! template, and the default value.

use strongroom_model::{
    AttributeType as A, Attributes, Error, KeyType, ObjectClass, Profile, Quirk, Result, ReturnCode, Value,
};

use super::cell::{Cell, cell, cells, exists, has_private_point, quirk_forcing_default};
use super::errors::{invalid_value, missing_attribute, no_such_attribute, read_only};
use super::subject::{Origin, Subject};
use super::table::{Fallback, Supply};
use super::{certificates, cloudhsm_restrictions, softhsm, strict};
use crate::users::permissions::Permission;

/// Checks the caller's template for a new object, and returns the object's complete attributes.
///
/// `material` has the key material and the attributes that are computed from it. These attributes take
/// precedence. If the template also has one of them, its value must be the same or empty.
///
/// # Errors
///
/// `CKR_TEMPLATE_INCOMPLETE`, `CKR_TEMPLATE_INCONSISTENT`, `CKR_ATTRIBUTE_READ_ONLY` or
/// `CKR_ATTRIBUTE_VALUE_INVALID`, depending on the rule that the template breaks.
pub(crate) fn build_attributes(
    subject: Subject,
    origin: Origin,
    template: &Attributes,
    material: &Attributes,
) -> Result<Attributes> {
    check_template(subject, origin, template)?;
    check_matches_material(subject, origin, template, material)?;

    let mut attributes = fill_defaults(subject, origin, template, material);
    normalize(subject, origin, template, &mut attributes)?;

    check_private(subject, &attributes)?;
    check_always_authenticate(&attributes)?;
    if subject.profile_settings.is_strict() {
        strict::check_new_object(origin, &attributes)?;
    }
    Ok(attributes)
}

/// Runs the checks of a template that don't need the key material.
///
/// # Errors
///
/// Returns the same codes as [`build_attributes`].
pub(crate) fn check_template(subject: Subject, origin: Origin, template: &Attributes) -> Result<()> {
    let Subject { profile_settings, class, key_type, .. } = subject;

    for (attribute, value) in template.iter() {
        if !cloudhsm_restrictions::is_ignored(profile_settings, class, attribute, value) {
            check_attribute(subject, origin, attribute, value)?;
        }
    }
    cloudhsm_restrictions::check_label(profile_settings, template)?;

    for (attribute, cell) in cells(profile_settings, class, key_type, origin) {
        if cell.supply == Supply::Must && !template.contains(attribute) {
            return Err(missing_attribute(attribute));
        }
    }

    match class {
        ObjectClass::Certificate if subject.is_softhsm && softhsm::accepts_certificate(template) => Ok(()),
        ObjectClass::Certificate => certificates::check_certificate(template),
        ObjectClass::Trust => certificates::check_trust(template),
        _ => Ok(()),
    }
}

/// Checks that the profile supports creating the subject's kind of object. An unsupported object is reported
/// with the name of the quirk, or optional CloudHSM rule, that forbids it.
///
/// # Errors
///
/// `CKR_ATTRIBUTE_VALUE_INVALID`, or the code of AWS's library if the cluster imitates that library's codes.
pub(crate) fn check_supported(subject: Subject) -> Result<()> {
    let Subject { profile_settings, class, key_type, .. } = subject;
    if exists(profile_settings, class, key_type) {
        return cloudhsm_restrictions::check_import(profile_settings, key_type);
    }

    // PKCS#11 3.2 section 4.1.1 prescribes this code for an object that the token can't create.
    let code = ReturnCode::ATTRIBUTE_VALUE_INVALID;
    if class.is_built_in() {
        return Err(Error::new(
            code,
            format!("objects of class {class:?} are built in and can't be created"),
        ));
    }

    if class == ObjectClass::Certificate {
        let message =
            "certificates need an hsm2m.medium, and the client's option `--enable-certificate-storage`";
        let error = Quirk::CertificateStorage.refusal(code, message);
        return Err(profile_settings.with_vendor_code(error, ReturnCode::FUNCTION_FAILED));
    }

    let message = format!("the {} profile supports no {}", profile_settings.profile, subject.describe());
    let vendor_code = if class == ObjectClass::Data { ReturnCode::TEMPLATE_INCOMPLETE } else { code };
    Err(profile_settings.with_vendor_code(Quirk::VendorTemplates.refusal(code, message), vendor_code))
}

/// Checks that a template for a new object may have an attribute with this value.
fn check_attribute(subject: Subject, origin: Origin, attribute: A, value: &Value) -> Result<()> {
    let cell = cell(subject.profile_settings, attribute, subject.class, subject.key_type, origin)
        .ok_or_else(|| no_such_attribute(attribute, subject))?;

    match cell.supply {
        Supply::Must | Supply::May => check_value(subject, attribute, value),
        Supply::Same => check_shape(attribute, value),
        Supply::Default if cell.is_default(value) => Ok(()),
        Supply::Default => Err(non_default_value(subject, origin, attribute, cell)),
        Supply::Never => Err(read_only(attribute, "is set by the token: omit it")),
        Supply::Unsupported => Err(unsupported_attribute(attribute, subject)),
    }
}

/// Checks the value of an attribute that the caller can choose.
fn check_value(subject: Subject, attribute: A, value: &Value) -> Result<()> {
    check_shape(attribute, value)?;

    // A new object can be trusted only if an officer creates it, and only if it's a certificate (PKCS#11 3.2
    // section 4.6.2). SoftHSM also allows this for keys.
    let may_create_trusted = (subject.class == ObjectClass::Certificate || subject.is_softhsm)
        && subject.may(Permission::MarkTrusted);
    if attribute == A::TRUSTED && *value == Value::Bool(true) && !may_create_trusted {
        return Err(read_only(
            attribute,
            "can only be set by a crypto officer, after the object was created",
        ));
    }
    Ok(())
}

/// Checks that a value has the data type of its attribute.
pub(super) fn check_shape(attribute: A, value: &Value) -> Result<()> {
    match attribute.shape() {
        Some(shape) if value.has_shape(shape) => Ok(()),
        _ => Err(invalid_value(attribute, "has a value of the wrong type")),
    }
}

/// Checks that the template doesn't contradict the attributes that follow from the key material.
fn check_matches_material(
    subject: Subject,
    origin: Origin,
    template: &Attributes,
    material: &Attributes,
) -> Result<()> {
    for (attribute, value) in template.iter() {
        // An empty value is always accepted. So is any `CKA_PUBLIC_KEY_INFO` in SoftHSM mode, which stores
        // the template's value as it is.
        if is_empty(value) || (subject.is_softhsm && attribute == A::PUBLIC_KEY_INFO) {
            continue;
        }

        let must_match = cell(subject.profile_settings, attribute, subject.class, subject.key_type, origin)
            .is_some_and(|cell| cell.supply == Supply::Same);
        if must_match && material.get(attribute).is_some_and(|actual| actual != value) {
            return Err(invalid_value(attribute, "doesn't match the rest of the object: omit it"));
        }
    }
    Ok(())
}

/// Returns every attribute of the subject's kind of object, with its value from `material`, from the
/// template, or from the defaults, in that order of precedence.
fn fill_defaults(
    subject: Subject,
    origin: Origin,
    template: &Attributes,
    material: &Attributes,
) -> Attributes {
    let cells = cells(subject.profile_settings, subject.class, subject.key_type, origin);

    let mut attributes = Attributes::with_capacity(cells.len());
    for (attribute, cell) in cells {
        let explicit = material.get(attribute).or_else(|| template.get(attribute)).cloned();
        if let Some(value) = explicit.or_else(|| default_value(subject, template, attribute, cell)) {
            attributes.set(attribute, encode_for_profile(subject, attribute, value));
        }
    }
    attributes
}

fn default_value(subject: Subject, template: &Attributes, attribute: A, cell: Cell) -> Option<Value> {
    if attribute == A::PRIVATE && is_public_by_default(subject, template) {
        return Some(Value::Bool(false));
    }
    if subject.is_softhsm
        && let Some(flag) = softhsm::default_flag(attribute)
    {
        return Some(Value::Bool(flag));
    }
    cell.default_value()
}

/// Returns whether `CKA_PRIVATE` defaults to false. With the `standard` profile, it does for a session object
/// that an unauthenticated client creates.
///
/// OpenSSL's providers need this rule. They store each key that a program loads as a session object, before
/// any login, and an unauthenticated client can't create private objects.
fn is_public_by_default(subject: Subject, template: &Attributes) -> bool {
    subject.profile_settings.profile == Profile::Standard
        && subject.role.is_none()
        && template.bool(A::TOKEN) != Some(true)
}

/// Returns an attribute's value in the encoding that the profile uses.
///
/// The `standard` profile stores points on Edwards and Montgomery curves as raw bytes (PKCS#11 3.2 section
/// 6.3). The other profiles store these points in DER, like AWS CloudHSM.
fn encode_for_profile(subject: Subject, attribute: A, value: Value) -> Value {
    let has_raw_point = subject.profile_settings.profile == Profile::Standard
        && !subject.is_softhsm
        && matches!(subject.key_type, Some(KeyType::EcEdwards | KeyType::EcMontgomery));

    match value {
        Value::Bytes(point) if has_raw_point && attribute == A::EC_POINT => {
            Value::from(strongroom_crypto::bare_point(&point))
        }
        value => value,
    }
}

/// Adjusts a new object's attributes to the device that the cluster imitates, and removes the attributes that
/// the object shouldn't store.
fn normalize(
    subject: Subject,
    origin: Origin,
    template: &Attributes,
    attributes: &mut Attributes,
) -> Result<()> {
    let Subject { profile_settings, class, key_type, .. } = subject;

    cloudhsm_restrictions::replace_check_value(profile_settings, attributes);
    if has_private_point(profile_settings, class, key_type) {
        cloudhsm_restrictions::add_point(attributes)?;
    }

    // An empty check value in the template means that none is stored (PKCS#11 3.2 section 4.11). That matters
    // for a short secret, because its check value reveals much about it.
    if template.get(A::CHECK_VALUE).is_some_and(is_empty) {
        attributes.set(A::CHECK_VALUE, Vec::new());
    }
    if subject.is_softhsm {
        softhsm::adjust_computed_attributes(subject, origin, template, attributes);
    }

    // An empty list of mechanisms restricts nothing, just like a missing list, so it isn't stored.
    if attributes.get(A::ALLOWED_MECHANISMS) == Some(&Value::Mechanisms(Vec::new())) {
        attributes.remove(A::ALLOWED_MECHANISMS);
    }
    if class == ObjectClass::Certificate {
        certificates::remove_inapplicable(attributes);
    }
    Ok(())
}

/// Checks that the caller is a crypto user if the object is private.
pub(super) fn check_private(subject: Subject, attributes: &Attributes) -> Result<()> {
    if attributes.bool(A::PRIVATE) == Some(true) && !subject.may(Permission::OwnObjects) {
        return Err(Error::new(
            ReturnCode::USER_NOT_LOGGED_IN,
            "only a crypto user can create private objects: log in as one",
        ));
    }
    Ok(())
}

/// Checks that a key which needs a login for each use is private (PKCS#11 3.2 section 4.10).
fn check_always_authenticate(attributes: &Attributes) -> Result<()> {
    if attributes.bool(A::ALWAYS_AUTHENTICATE) == Some(true) && attributes.bool(A::PRIVATE) != Some(true) {
        return Err(Error::new(
            ReturnCode::TEMPLATE_INCONSISTENT,
            "CKA_ALWAYS_AUTHENTICATE needs a private object: set CKA_PRIVATE as well",
        ));
    }
    Ok(())
}

/// Returns whether a value is an empty byte string.
pub(super) fn is_empty(value: &Value) -> bool {
    matches!(value, Value::Bytes(bytes) if bytes.is_empty())
}

/// Returns the error for an attribute that AWS's tables don't allow in a template.
fn unsupported_attribute(attribute: A, subject: Subject) -> Error {
    let profile = subject.profile_settings.profile;
    let kind = subject.describe();
    let message = format!("the {profile} profile doesn't allow {attribute} in a template for a {kind}");

    let error = Quirk::VendorTemplates.refusal(ReturnCode::TEMPLATE_INCONSISTENT, message);
    subject.profile_settings.with_vendor_code(error, ReturnCode::ATTRIBUTE_TYPE_INVALID)
}

/// Returns the error for an attribute that must have its default value, but has another one. The message
/// names the quirk that the user can turn off to allow the value.
fn non_default_value(subject: Subject, origin: Origin, attribute: A, cell: Cell) -> Error {
    let quirk = match quirk_forcing_default(subject.profile_settings, attribute, subject.class, origin) {
        Some(quirk) => quirk,
        None if attribute == A::SENSITIVE => Quirk::SensitiveKeys,
        None => Quirk::VendorTemplates,
    };

    let default = cell.fallback == Fallback::True;
    let message = format!("{attribute} must be {default} on CloudHSM for a {}", subject.describe());
    quirk.refusal(ReturnCode::ATTRIBUTE_VALUE_INVALID, message)
}
