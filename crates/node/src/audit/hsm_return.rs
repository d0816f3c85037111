//! The result of a command, as the audit log shows it.

use std::borrow::Cow;

use strongroom_model::{Error, Profile, ReturnCode};

/// The result of a command: an HSM's return code and its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HsmReturn {
    /// 0 for success.
    pub code: u32,
    /// `HSM Return: SUCCESS`, or `HSM Error:` and the error.
    pub text: Cow<'static, str>,
}

/// The first of Strongroom's own codes. If AWS has published no code for an error, this is added to its PKCS#11 code.
const OURS: u32 = 0x5000_0000;
/// The code of `RET_MXN_AUTH_FAILED`. AWS has published its name but not its number.
const NO_QUORUM: u32 = 0x5001_0000;

impl HsmReturn {
    /// Success.
    pub const SUCCESS: Self = Self { code: 0, text: Cow::Borrowed("HSM Return: SUCCESS") };

    /// Returns the HSM's code and text for an error. `unknown_user`: the request was about a user who doesn't exist, which the
    /// error itself doesn't reveal. AWS's guide has the codes 157 and 163 ("Interpreting HSM Audit Logs":
    /// <https://github.com/awsdocs/aws-cloudhsm-user-guide>); the others were observed.
    pub(crate) fn from_error(error: &Error, unknown_user: bool, profile: Profile) -> Self {
        let (code, text) = match error.code {
            ReturnCode::PIN_INCORRECT | ReturnCode::USER_PIN_NOT_INITIALIZED if unknown_user => UNKNOWN_USER,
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
            ReturnCode::FUNCTION_REJECTED => (NO_QUORUM, "RET_MXN_AUTH_FAILED"),
            ReturnCode::ACTION_PROHIBITED => (0xc6, "key access is denied"),
            ReturnCode::USER_TYPE_INVALID => (0xdb, "invalid user type"),
            code => return Self::ours(code),
        };
        Self { code, text: Cow::Owned(format!("HSM Error: {text}")) }
    }

    fn ours(code: ReturnCode) -> Self {
        let number = u32::try_from(code.0).map_or(u32::MAX, |number| OURS.saturating_add(number));
        Self { code: number, text: Cow::Owned(format!("HSM Error: {code}")) }
    }

    /// Returns whether the command succeeded.
    pub const fn is_success(&self) -> bool {
        self.code == 0
    }
}

/// Returns whether a code means that a user's name or password was refused.
pub fn is_failed_login(code: ReturnCode) -> bool {
    matches!(code, ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED | ReturnCode::USER_PIN_NOT_INITIALIZED)
}

const UNKNOWN_USER: (u32, &str) = (0x9d, "user isn't initialized or user with this name doesn't exist");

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
        assert_eq!(code(ReturnCode::FUNCTION_REJECTED, false), NO_QUORUM);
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
