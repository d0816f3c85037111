//! The limits that each profile puts on the length of passwords and on failed logins.

use std::fmt;

use strongroom_model::{Profile, ProfileSettings, Quirk, limits};

/// A profile's rules for passwords.
#[derive(Clone, Copy, Debug)]
pub struct PasswordLimits {
    /// The minimum length of a password, in bytes.
    pub min: u32,
    /// The maximum length of a password, in bytes.
    pub max: u32,
    /// The number of consecutive failed logins that locks a user.
    pub failures: u32,
}

impl PasswordLimits {
    /// Returns the rules of a profile.
    pub fn of(settings: ProfileSettings) -> Self {
        match settings.profile {
            Profile::Standard | Profile::Strict => Self {
                min: limits::MIN_PASSWORD as u32,
                max: limits::MAX_PASSWORD as u32,
                failures: limits::MAX_LOGIN_FAILURES,
            },
            // The lengths are from "AWS CloudHSM Quotas" in the AWS CloudHSM User Guide
            // (https://github.com/awsdocs/aws-cloudhsm-user-guide).
            // A user is locked after more than 5 failures, so the sixth failure locks the user
            // ("login": https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-login.html).
            Profile::CloudHsm => {
                let min = if settings.has(Quirk::LongPasswords) { 8 } else { 7 };
                Self { min, max: 32, failures: 6 }
            }
        }
    }

    /// Checks the length of a new password. A leading byte-order mark and trailing line ends don't count.
    ///
    /// # Errors
    ///
    /// Fails if the password is too short or too long.
    pub fn check(settings: ProfileSettings, password: &[u8]) -> Result<(), PasswordLengthError> {
        let Self { min, max, .. } = Self::of(settings);
        let length = strongroom_crypto::password::normalize(password).len();
        if (min as usize..=max as usize).contains(&length) {
            return Ok(());
        }

        // `Quirk::LongPasswords` is an optional rule that raises the minimum by one byte. If only this rule
        // rejects the password, the message explains how to turn it off.
        let is_caused_by_quirk = settings.has(Quirk::LongPasswords) && length + 1 == min as usize;
        Err(PasswordLengthError { min, max, is_caused_by_quirk })
    }
}

/// The error for a password that is too short or too long.
///
/// The message has no subject, as in "must have 8 to 32 bytes". The caller puts a name such as "the password"
/// before the message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PasswordLengthError {
    min: u32,
    max: u32,
    /// Whether the password would be accepted without [`Quirk::LongPasswords`].
    is_caused_by_quirk: bool,
}

impl fmt::Display for PasswordLengthError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "must have {} to {} bytes", self.min, self.max)?;
        if self.is_caused_by_quirk {
            write!(f, "; {}", Quirk::LongPasswords.hint())?;
        }
        Ok(())
    }
}

impl std::error::Error for PasswordLengthError {}
