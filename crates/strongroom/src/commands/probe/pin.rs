//! Decides which PIN the probe sends to a device.
//!
//! Sending the wrong PIN does harm: it uses up one of the device's login attempts, and it can reveal a
//! cluster's password to another vendor's library.

use std::env;
use std::ops::RangeInclusive;
use std::path::Path;
use std::process::Command;

use strongroom_os::files::canonical;
use strongroom_probe::{Options, TokenDescription};
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};
use crate::input::password;
use crate::system::libraries;

/// The environment variable with the PIN of the probed device.
const PROBE_PIN_VARIABLE: &str = "STRONGROOM_PROBE_PIN";
/// The environment variable with which other commands log in to a cluster, as `user:password`. The probe
/// falls back to this variable if [`PROBE_PIN_VARIABLE`] isn't set.
const LOGIN_PIN_VARIABLE: &str = "STRONGROOM_PIN";
/// The other environment variables that can contain a cluster's PIN.
const OTHER_PIN_VARIABLES: [&str; 4] =
    ["CLOUDHSM_PIN", "PKCS11_PIN", "DESTINATION_STRONGROOM_PIN", "DESTINATION_CLOUDHSM_PIN"];

/// Where the probe gets the device's user PIN.
pub(super) enum PinSource {
    /// The probe doesn't log in.
    NoLogin,
    /// The user enters the PIN at the device.
    PinPad,
    Variable {
        name: &'static str,
        pin: Zeroizing<String>,
    },
    Prompt {
        /// Whether [`LOGIN_PIN_VARIABLE`] is set, but is ignored because it looks like a cluster's PIN.
        ignores_cluster_pin: bool,
    },
}

impl PinSource {
    /// Chooses the source of the PIN. Fails if an environment variable supplies a PIN although the token has
    /// a PIN pad.
    pub(super) fn choose(options: &Options, token: &TokenDescription) -> Result<Self, CliError> {
        if let Some(pin) = non_empty_variable(PROBE_PIN_VARIABLE) {
            return Self::from_variable(PROBE_PIN_VARIABLE, pin, token);
        }

        // A cluster's PIN must not reach another vendor's module. Such a PIN has the form `user:password`,
        // but there's no way to check whether some cluster has that user. So any `STRONGROOM_PIN` with a
        // colon is treated as a cluster's PIN, and is sent only to Strongroom's own module.
        let login_pin = non_empty_variable(LOGIN_PIN_VARIABLE);
        let ignores_cluster_pin = login_pin.as_ref().is_some_and(|pin| pin.contains(':'))
            && !is_own_module(options.module.as_ref());
        if !ignores_cluster_pin && let Some(pin) = login_pin {
            return Self::from_variable(LOGIN_PIN_VARIABLE, pin, token);
        }

        Ok(if options.read_only {
            Self::NoLogin
        } else if token.has_pin_pad {
            Self::PinPad
        } else if token.needs_login {
            Self::Prompt { ignores_cluster_pin }
        } else {
            Self::NoLogin
        })
    }

    fn from_variable(
        name: &'static str,
        pin: Zeroizing<String>,
        token: &TokenDescription,
    ) -> Result<Self, CliError> {
        if token.has_pin_pad {
            let message =
                format!("the token has a PIN pad, and could count any other PIN as wrong: unset {name}");
            return Err(CliError::new(ErrorCode::Password, message));
        }
        Ok(Self::Variable { name, pin })
    }

    /// Explains where the PIN comes from. The user sees this message before confirming the probe.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::NoLogin => format!("The probe doesn't log in, unless you set {PROBE_PIN_VARIABLE}."),
            Self::PinPad => {
                "The PIN pad asks at the start, at the end, and after each crash of the module.".to_owned()
            }
            Self::Variable { name, .. } => format!("It comes from {name}."),
            Self::Prompt { ignores_cluster_pin: false } => "The probe asks for it.".to_owned(),
            Self::Prompt { ignores_cluster_pin: true } => {
                format!("The probe asks for it, because {LOGIN_PIN_VARIABLE} looks like a cluster's PIN.")
            }
        }
    }

    /// Returns the PIN, or an empty string if the probe sends none. If the PIN's length is outside the
    /// token's limits, the user has to confirm that it should be sent anyway.
    pub(super) fn read(self, token: &TokenDescription) -> Result<Zeroizing<String>, CliError> {
        let pin = match self {
            Self::NoLogin | Self::PinPad => return Ok(Zeroizing::default()),
            Self::Variable { pin, .. } => password::trimmed(&pin),
            Self::Prompt { .. } => password::ask(&format!("the User PIN (or set {PROBE_PIN_VARIABLE})"))?,
        };
        if pin.is_empty() {
            return Err(CliError::new(ErrorCode::Password, "the PIN is empty, so nothing was done"));
        }

        if let Some(lengths) = &token.pin_lengths
            && !has_valid_length(&pin, lengths)
        {
            let problem = format!("the token takes PINs of {} to {} bytes", lengths.start(), lengths.end());
            if !super::confirm(&format!("This PIN may be wrong: {problem}. Send it?")) {
                let message = format!("{problem}, so this PIN wasn't sent: fix it, or answer yes");
                return Err(CliError::new(ErrorCode::Password, message));
            }
        }
        Ok(pin)
    }
}

/// Removes all variables that can contain a PIN from the environment of `command`, so that the probed module
/// can't read them.
pub(super) fn remove_pin_variables(command: &mut Command) {
    for name in [PROBE_PIN_VARIABLE, LOGIN_PIN_VARIABLE].into_iter().chain(OTHER_PIN_VARIABLES) {
        command.env_remove(name);
    }
}

fn non_empty_variable(name: &str) -> Option<Zeroizing<String>> {
    env::var(name).ok().map(Zeroizing::new).filter(|pin| !pin.is_empty())
}

/// Returns whether `module` resolves to Strongroom's own module. This compares paths instead of the token's
/// manufacturer, because a token can report any manufacturer.
fn is_own_module(module: &Path) -> bool {
    libraries::find_module().is_ok_and(|own| canonical(module).is_ok_and(|module| module == own))
}

/// Checks a PIN against the token's minimum and maximum length. If a device's PINs have the form
/// `user:password`, its limits may refer to the password alone, so either length is accepted.
fn has_valid_length(pin: &str, lengths: &RangeInclusive<u64>) -> bool {
    let password = pin.split_once(':').map_or(pin, |(_, password)| password);
    [pin, password].iter().any(|text| lengths.contains(&(text.len() as u64)))
}
