//! Decides which PIN a device gets. A wrong one costs a login attempt, and shows a password to a foreign
//! library.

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

/// The variable with the device's PIN.
const OF_DEVICE: &str = "STRONGROOM_PROBE_PIN";
/// The variable with which commands log in to a cluster, as `user:password`. The probe takes it, too.
const OF_COMMANDS: &str = "STRONGROOM_PIN";
/// The other variables that can have a cluster's PIN.
const OF_CLUSTERS: [&str; 4] =
    ["CLOUDHSM_PIN", "PKCS11_PIN", "DESTINATION_STRONGROOM_PIN", "DESTINATION_CLOUDHSM_PIN"];

/// Where the PIN comes from.
pub(super) enum PinSource {
    /// The probe sends none.
    Nowhere,
    PinPad,
    Variable(&'static str, Zeroizing<String>),
    /// The prompt. The flag is set if [`OF_COMMANDS`] is ignored.
    Prompt(bool),
}

impl PinSource {
    pub(super) fn choose(options: &Options, token: &TokenDescription) -> Result<Self, CliError> {
        let read =
            |name| Some((name, env::var(name).ok().map(Zeroizing::new).filter(|pin| !pin.is_empty())?));
        let of_commands = read(OF_COMMANDS);
        // Commands accept no other form. Nothing tells whether a cluster, here or elsewhere, has that user.
        let is_of_cluster = of_commands.as_ref().is_some_and(|(_, pin)| pin.contains(':'))
            && !is_own_module(options.module.as_ref());
        Ok(match read(OF_DEVICE).or(of_commands.filter(|_| !is_of_cluster)) {
            Some((name, _)) if token.has_pin_pad => {
                let message =
                    format!("the token has a PIN pad, and could count any other PIN as wrong: unset {name}");
                return Err(CliError::new(ErrorCode::Password, message));
            }
            Some((name, pin)) => Self::Variable(name, pin),
            None if options.read_only => Self::Nowhere,
            None if token.has_pin_pad => Self::PinPad,
            None if token.needs_login => Self::Prompt(is_of_cluster),
            None => Self::Nowhere,
        })
    }

    /// Returns a sentence for the probe's plan.
    pub(super) fn describe(&self) -> String {
        match self {
            Self::Nowhere => format!("It doesn't log in, unless you set {OF_DEVICE}."),
            Self::PinPad => {
                "The PIN pad asks at the start, at the end, and after each crash of the module.".to_owned()
            }
            Self::Variable(name, _) => format!("It comes from {name}."),
            Self::Prompt(false) => "The probe asks for it.".to_owned(),
            Self::Prompt(true) => {
                format!("The probe asks for it, because {OF_COMMANDS} looks like a cluster's PIN.")
            }
        }
    }

    /// Returns the user's PIN, or an empty one if the token gets none.
    pub(super) fn read(self, token: &TokenDescription) -> Result<Zeroizing<String>, CliError> {
        let refuse = |message: String| Err(CliError::new(ErrorCode::Password, message));
        let pin = match self {
            Self::Nowhere | Self::PinPad => return Ok(Zeroizing::default()),
            Self::Variable(_, pin) => password::trimmed(&pin),
            Self::Prompt(_) => password::ask(&format!("the User PIN (or set {OF_DEVICE})"))?,
        };
        if pin.is_empty() {
            return refuse("the PIN is empty, so nothing was done".to_owned());
        }
        if let Some(lengths) = token.pin_lengths.as_ref().filter(|lengths| !fits(&pin, lengths)) {
            let problem = format!("the token takes PINs of {} to {} bytes", lengths.start(), lengths.end());
            if !super::confirm(&format!("This PIN may be wrong: {problem}. Send it?")) {
                return refuse(format!("{problem}, so this one wasn't sent: correct it, or answer yes"));
            }
        }
        Ok(pin)
    }
}

/// Keeps all PINs from the environment of a process that loads a foreign module.
pub(super) fn hide_variables(command: &mut Command) {
    for name in [OF_DEVICE, OF_COMMANDS].into_iter().chain(OF_CLUSTERS) {
        command.env_remove(name);
    }
}

/// Goes by the file, because a token can claim any maker.
fn is_own_module(module: &Path) -> bool {
    libraries::find_module().is_ok_and(|own| canonical(module).is_ok_and(|module| module == own))
}

/// A device whose PINs are `user:password` may state the lengths of the password.
fn fits(pin: &str, lengths: &RangeInclusive<u64>) -> bool {
    let password = pin.split_once(':').map_or(pin, |(_, password)| password);
    [pin, password].iter().any(|text| lengths.contains(&(text.len() as u64)))
}
