//! The errors for attributes that break the attribute rules.

use strongroom_model::{AttributeType, Error, ReturnCode};

use super::subject::Subject;

/// Returns the error for a template without a required attribute.
pub(crate) fn missing_attribute(attribute: AttributeType) -> Error {
    Error::new(ReturnCode::TEMPLATE_INCOMPLETE, format!("{attribute} is missing from the template"))
}

/// Returns the error for an attribute that the subject's kind of object doesn't have. The code is
/// `CKR_TEMPLATE_INCONSISTENT`, unless the node imitates SoftHSM or AWS's library. Both of those return
/// `CKR_ATTRIBUTE_TYPE_INVALID`.
pub(super) fn no_such_attribute(attribute: AttributeType, subject: Subject) -> Error {
    let code = if subject.is_softhsm {
        ReturnCode::ATTRIBUTE_TYPE_INVALID
    } else {
        ReturnCode::TEMPLATE_INCONSISTENT
    };
    let error = Error::new(code, format!("a {} has no {attribute}", subject.describe()));
    subject.profile_settings.with_vendor_code(error, ReturnCode::ATTRIBUTE_TYPE_INVALID)
}

/// Returns the error for an attribute that the caller can't set. In the message, `reason` follows the
/// attribute's name.
pub(super) fn read_only(attribute: AttributeType, reason: &str) -> Error {
    Error::new(ReturnCode::ATTRIBUTE_READ_ONLY, format!("{attribute} {reason}"))
}

/// Returns the error for an attribute with a wrong value. In the message, `reason` follows the attribute's
/// name.
pub(super) fn invalid_value(attribute: AttributeType, reason: &str) -> Error {
    Error::new(ReturnCode::ATTRIBUTE_VALUE_INVALID, format!("{attribute} {reason}"))
}
