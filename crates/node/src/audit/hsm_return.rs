//! The result of a command, as the audit log shows it.

use std::borrow::Cow;

use strongroom_model::{Error, Profile, ReturnCode};

/// The result of a command: an HSM's return code and its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HsmReturn {
    /// The HSM's return code, which is 0 for success.
    pub code: u32,
    /// `HSM Return: SUCCESS`, or `HSM Error:` followed by a description of the error.
    pub text: Cow<'static, str>,
}

/// The start of Strongroom's own range of codes. An error for which AWS has published no code is logged as
/// this number plus its PKCS#11 code.
const STRONGROOM_CODE_BASE: u32 = 0x5000_0000;
/// Strongroom's code for `RET_MXN_AUTH_FAILED`. AWS has published the name of that error, but not its number.
const QUORUM_NOT_REACHED: u32 = 0x5001_0000;
/// AWS's code and text for a request about a user who doesn't exist.
const UNKNOWN_USER: (u32, &str) = (0x9d, "user isn't initialized or user with this name doesn't exist");

impl HsmReturn {
    /// The result of a successful command.
    pub const SUCCESS: Self = Self { code: 0, text: Cow::Borrowed("HSM Return: SUCCESS") };

    /// Returns the HSM's code and text for an error.
    ///
    /// `is_unknown_user` is `true` if the request was about a user who doesn't exist. The error deliberately
    /// hides this fact from the client, but the log records it.
    ///
    /// The codes 0x9d (157) and 0xa3 (163) are from the AWS CloudHSM User Guide
    /// ("Interpreting HSM Audit Logs": <https://github.com/awsdocs/aws-cloudhsm-user-guide>). AWS's other
    /// codes were observed on real clusters.
    pub(crate) fn from_error(error: &Error, is_unknown_user: bool, profile: Profile) -> Self {
        let (code, text) = match error.code {
            ReturnCode::PIN_INCORRECT if is_unknown_user => UNKNOWN_USER,
            ReturnCode::PIN_INCORRECT => (0xa3, "RET_USER_LOGIN_FAILURE"),
            ReturnCode::USER_PIN_NOT_INITIALIZED => UNKNOWN_USER,
            ReturnCode::OBJECT_HANDLE_INVALID
            | ReturnCode::KEY_HANDLE_INVALID
            | ReturnCode::WRAPPING_KEY_HANDLE_INVALID
            | ReturnCode::UNWRAPPING_KEY_HANDLE_INVALID => (0xa8, "invalid object handle"),
            ReturnCode::MECHANISM_INVALID | ReturnCode::CURVE_NOT_SUPPORTED
                if profile == Profile::CloudHsm =>
            {
                (0xb3, "this operation violates the current configured/FIPS policies")
            }
            ReturnCode::FUNCTION_REJECTED => (QUORUM_NOT_REACHED, "RET_MXN_AUTH_FAILED"),
            ReturnCode::ACTION_PROHIBITED => (0xc6, "key access is denied"),
            ReturnCode::USER_TYPE_INVALID => (0xdb, "invalid user type"),
            code => return Self::from_pkcs11_code(code),
        };
        Self { code, text: Cow::Owned(format!("HSM Error: {text}")) }
    }

    /// Returns the result for an error that has no known code on CloudHSM.
    pub(super) fn from_pkcs11_code(code: ReturnCode) -> Self {
        let number =
            u32::try_from(code.0).map_or(u32::MAX, |number| STRONGROOM_CODE_BASE.saturating_add(number));
        Self { code: number, text: Cow::Owned(format!("HSM Error: {code}")) }
    }

    /// Returns whether the command succeeded.
    pub const fn is_success(&self) -> bool {
        self.code == 0
    }
}

/// Returns whether a code means that a user's name or password was rejected, or that the user is locked.
pub fn is_failed_login(code: ReturnCode) -> bool {
    matches!(code, ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED | ReturnCode::USER_PIN_NOT_INITIALIZED)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(code: ReturnCode, unknown_user: bool) -> u32 {
        HsmReturn::from_error(&code.into(), unknown_user, Profile::CloudHsm).code
    }

    #[test]
    fn published_codes_are_awss() {
        assert_eq!(code(ReturnCode::PIN_INCORRECT, false), 163);
        assert_eq!(code(ReturnCode::PIN_INCORRECT, true), 157);
        assert_eq!(code(ReturnCode::OBJECT_HANDLE_INVALID, false), 168);
        assert_eq!(code(ReturnCode::CURVE_NOT_SUPPORTED, false), 179);
        assert_eq!(code(ReturnCode::ACTION_PROHIBITED, false), 198);
        assert_eq!(code(ReturnCode::USER_TYPE_INVALID, false), 219);
        assert_eq!(code(ReturnCode::FUNCTION_REJECTED, false), QUORUM_NOT_REACHED);
    }

    #[test]
    fn other_codes_are_recognisably_ours() {
        let outcome =
            HsmReturn::from_error(&ReturnCode::TEMPLATE_INCOMPLETE.into(), false, Profile::Standard);
        assert_eq!(outcome.code, 0x5000_00d0);
        assert_eq!(outcome.text, "HSM Error: CKR_TEMPLATE_INCOMPLETE");
        assert!(!outcome.is_success() && HsmReturn::SUCCESS.is_success());
    }
}
