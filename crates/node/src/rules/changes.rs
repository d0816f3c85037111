//! Applies the attribute rules to changes and copies of existing objects. The [`Subject`] selects the rules:
//! it's the kind of object, together with the caller's role and the profile.

use strongroom_model::{
    AttributeType as A, Attributes, Error, ObjectClass, Quirk, Result, ReturnCode, Value,
};

use super::apply::{check_private, check_shape, is_empty};
use super::cell::{copy_mutability, mutability};
use super::errors::{invalid_value, no_such_attribute, read_only};
use super::subject::Subject;
use super::table::Mutability;
use super::{certificates, cloudhsm_restrictions, softhsm, strict};
use crate::users::permissions::Permission;

/// The reason that follows the name of a fixed attribute in an error message.
const CANNOT_CHANGE: &str = "can't be changed";

/// What happens to an attribute for which a template has an acceptable new value.
enum Effect {
    /// The attribute gets the template's value.
    Set,
    /// The attribute keeps its current value.
    Keep,
}

/// Returns an object's attributes after `C_SetAttributeValue`.
///
/// # Errors
///
/// `CKR_ACTION_PROHIBITED` if the object isn't modifiable. `CKR_ATTRIBUTE_READ_ONLY`,
/// `CKR_ATTRIBUTE_VALUE_INVALID` or `CKR_TEMPLATE_INCONSISTENT` if the template breaks a rule.
pub(crate) fn changed_attributes(
    subject: Subject,
    old: &Attributes,
    template: &Attributes,
) -> Result<Attributes> {
    check_modifiable(old)?;

    let is_trusted_certificate =
        subject.class == ObjectClass::Certificate && old.bool(A::TRUSTED) == Some(true);
    if is_trusted_certificate && !subject.may(Permission::MarkTrusted) {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "only an officer can modify a trusted certificate",
        ));
    }

    apply_template(subject, old, template, |attribute| {
        mutability(subject.profile_settings, attribute, subject.class, subject.key_type)
    })
}

/// Returns the attributes of a session object that becomes a token object.
///
/// # Errors
///
/// `CKR_ACTION_PROHIBITED` if the object isn't modifiable.
pub(crate) fn persisted_attributes(subject: Subject, old: &Attributes) -> Result<Attributes> {
    check_modifiable(old)?;
    let new = old.clone().with(A::TOKEN, true);
    check_private(subject, &new)?;
    Ok(new)
}

/// Returns the attributes of the copy that `C_CopyObject` creates.
///
/// # Errors
///
/// `CKR_ACTION_PROHIBITED` if the object isn't copyable, and the codes of [`changed_attributes`] if the
/// template breaks a rule.
pub(crate) fn copied_attributes(
    subject: Subject,
    old: &Attributes,
    template: &Attributes,
) -> Result<Attributes> {
    if old.bool(A::COPYABLE) == Some(false) {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "the object can't be copied, because its CKA_COPYABLE is false",
        ));
    }

    apply_template(subject, old, template, |attribute| {
        copy_mutability(subject.profile_settings, attribute, subject.class, subject.key_type)
    })
}

fn check_modifiable(old: &Attributes) -> Result<()> {
    if old.bool(A::MODIFIABLE) == Some(false) {
        return Err(Error::new(
            ReturnCode::ACTION_PROHIBITED,
            "the object can't be changed, because its CKA_MODIFIABLE is false",
        ));
    }
    Ok(())
}

/// Applies a template to an object's attributes. `mutability_of` returns how an attribute may change, or
/// `None` if the object has no such attribute.
fn apply_template(
    subject: Subject,
    old: &Attributes,
    template: &Attributes,
    mutability_of: impl Fn(A) -> Option<Mutability>,
) -> Result<Attributes> {
    // An officer can change only `CKA_TRUSTED`. The exception is a public object in SoftHSM mode, which every
    // session can change.
    let is_public_in_softhsm = subject.is_softhsm && old.bool(A::PRIVATE) == Some(false);
    let can_only_mark_trusted = subject.may(Permission::MarkTrusted) && !is_public_in_softhsm;

    cloudhsm_restrictions::check_label(subject.profile_settings, template)?;
    if subject.profile_settings.is_strict() && !can_only_mark_trusted {
        strict::check_added_usages(old, template)?;
    }

    let mut new = old.clone();
    for (attribute, value) in template.iter() {
        let mut mutability = mutability_of(attribute).ok_or_else(|| no_such_attribute(attribute, subject))?;
        if subject.is_softhsm {
            mutability = softhsm::mutability(attribute, subject.class, mutability);
        }

        // Repeating the current value is allowed even for an attribute that can't change.
        if old.get(attribute) == Some(value) {
            continue;
        }

        if let Effect::Set = check_new_value(subject, attribute, value, mutability, can_only_mark_trusted)? {
            check_shape(attribute, value)?;
            new.set(attribute, value.clone());
        }
    }

    // Only crypto users can have private objects, but an officer must be able to mark such an object as
    // trusted. The check is therefore skipped for an officer.
    if !can_only_mark_trusted {
        check_private(subject, &new)?;
    }
    if subject.class == ObjectClass::Trust {
        certificates::check_trust(&new).map_err(incomplete_as_inconsistent)?;
    }
    Ok(new)
}

/// Checks that the caller may change an attribute to `value`, which differs from the current value.
fn check_new_value(
    subject: Subject,
    attribute: A,
    value: &Value,
    mutability: Mutability,
    can_only_mark_trusted: bool,
) -> Result<Effect> {
    let reason = match mutability {
        Mutability::Officer if subject.may(Permission::MarkTrusted) => return Ok(Effect::Set),
        Mutability::Officer => "can only be changed by a crypto officer",
        _ if can_only_mark_trusted => "can't be changed by a crypto officer, who can only change CKA_TRUSTED",
        Mutability::Fixed => return check_fixed_attribute(subject, attribute, value),
        Mutability::Up if *value != Value::Bool(true) => "can be set, but not cleared",
        Mutability::Down if *value != Value::Bool(false) => "can be cleared, but not set",
        Mutability::Free | Mutability::Up | Mutability::Down => return Ok(Effect::Set),
    };
    Err(forbidden_change(attribute, value, reason))
}

/// Checks a new `value` for an attribute that can't change. This normally fails, but PKCS#11 accepts an empty
/// value for the attributes that are computed from a key (PKCS#11 3.2 sections 4.10 and 4.11).
fn check_fixed_attribute(subject: Subject, attribute: A, value: &Value) -> Result<Effect> {
    // With AWS's attribute rules, even an empty value is rejected.
    if subject.profile_settings.has(Quirk::VendorTemplates) {
        return Err(forbidden_change(attribute, value, CANNOT_CHANGE));
    }

    // An empty check value deletes the stored check value.
    if attribute == A::CHECK_VALUE && is_empty(value) {
        return Ok(Effect::Set);
    }

    // For a computed attribute, an empty value stands for the current value, and any other value is wrong.
    if subject.class.is_key() && matches!(attribute, A::CHECK_VALUE | A::PUBLIC_KEY_INFO) {
        return if is_empty(value) {
            Ok(Effect::Keep)
        } else {
            Err(invalid_value(attribute, "doesn't match the key"))
        };
    }

    Err(forbidden_change(attribute, value, CANNOT_CHANGE))
}

/// Returns the error for a forbidden change. It has the message of AWS's cloudhsm-cli where that message is
/// known.
fn forbidden_change(attribute: A, value: &Value, reason: &str) -> Error {
    let (name, value) = match (attribute, value) {
        (A::EXTRACTABLE, Value::Bool(true)) => ("extractable", true),
        (A::NEVER_EXTRACTABLE, Value::Bool(false)) => ("never-extractable", false),
        _ => return read_only(attribute, reason),
    };

    let message =
        format!("Attribute {name} cannot be set to the value {value} by the user for this operation");
    Error::verbatim(ReturnCode::ATTRIBUTE_READ_ONLY, message)
}

/// Reports a missing attribute as `CKR_TEMPLATE_INCONSISTENT`, because only the template for a new object can
/// be incomplete.
fn incomplete_as_inconsistent(error: Error) -> Error {
    match error.code {
        ReturnCode::TEMPLATE_INCOMPLETE => Error { code: ReturnCode::TEMPLATE_INCONSISTENT, ..error },
        _ => error,
    }
}
