//! Finds the user to log in as.

use std::env::VarError;
use std::fs::File;
use std::{env, io};

use strongroom_model::{Role, UserName};
use zeroize::Zeroizing;

use super::Session;
use crate::args::Access;
use crate::config::secrets::Secrets;
use crate::error::{CliError, ErrorCode};
use crate::{cloudhsm_cli, input};

/// The environment variables for a login: `user:password` and the role. The second pair is that of cloudhsm-cli.
const LOGIN: [[&str; 2]; 2] = [["STRONGROOM_PIN", "STRONGROOM_ROLE"], ["CLOUDHSM_PIN", "CLOUDHSM_ROLE"]];
/// The same variables for the cluster that a key or user is copied to.
const DESTINATION: [[&str; 2]; 2] = [
    ["DESTINATION_STRONGROOM_PIN", "DESTINATION_STRONGROOM_ROLE"],
    ["DESTINATION_CLOUDHSM_PIN", "DESTINATION_CLOUDHSM_ROLE"],
];

/// A user, with the password if it's known.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) role: Role,
    pub(super) user: UserName,
    pub(super) password: Password,
}

#[derive(Clone)]
pub(super) enum Password {
    /// From the command line or the environment.
    Given(Zeroizing<String>),
    /// From `secrets.json`.
    Saved(Zeroizing<String>),
    Unknown,
}

impl Session {
    /// Returns the user that the command line or the environment names, or whom `up` created for the role `usual`.
    pub(super) fn identity(&self, access: &Access, usual: Role) -> Result<Identity, CliError> {
        if access.login_username.is_none()
            && access.login_role.is_none()
            && let Some(identity) = from_environment(LOGIN, usual)?
        {
            return Ok(identity);
        }
        let role = access.login_role.unwrap_or(usual);
        let mut secrets = Secrets::load_if_readable(self.home())?;
        let user = match &access.login_username {
            Some(user) => user.clone(),
            None => secrets.first(self.cluster(), role).ok_or_else(|| self.no_saved_user(role))?,
        };
        let password = secrets.user_mut(self.cluster(), role, &user);
        if password.is_none() && access.login_username.is_none() {
            return Err(self.no_saved_password(&user));
        }

        let password = password
            .map_or(Password::Unknown, |known| Password::Saved(Zeroizing::new(known.password.clone())));
        Ok(Identity { role, user, password })
    }

    /// Returns the same user for a cloned cluster. The password that is saved for this cluster comes first. A password of the
    /// other cluster counts as given, so that nothing saved is removed if it's wrong here.
    pub(super) fn same_as(&self, other: Identity) -> Result<Identity, CliError> {
        match other {
            Identity { role, user, password: Password::Saved(elsewhere) } => {
                let mut secrets = Secrets::load_if_readable(self.home())?;
                let password = match secrets.user_mut(self.cluster(), role, &user) {
                    Some(known) => Password::Saved(Zeroizing::new(known.password.clone())),
                    None => Password::Given(elsewhere),
                };
                Ok(Identity { role, user, password })
            }
            other => Ok(other),
        }
    }

    fn no_saved_password(&self, user: &UserName) -> CliError {
        let cluster = self.cluster();
        let message = format!(
            "the first crypto user of cluster {cluster} is {user}, whose new password isn't in {}. Add \
             --login-username {user}, or set STRONGROOM_PIN, or save it with `strongroom up --cluster {cluster} \
             --crypto-user {user}:-`",
            self.home().secrets().display()
        );
        CliError::new(ErrorCode::Login, message)
    }

    fn no_saved_user(&self, role: Role) -> CliError {
        if cloudhsm_cli::is_invoked() {
            let message = format!(
                "this command needs a login: set CLOUDHSM_ROLE={role} and CLOUDHSM_PIN=USER:PASSWORD"
            );
            return CliError::new(ErrorCode::Login, message);
        }

        let file = self.home().secrets();
        let why = match File::open(&file) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                "can be read only by its owner".to_owned()
            }
            _ => format!("has no {role} of cluster {}", self.cluster()),
        };
        CliError::new(
            ErrorCode::Login,
            format!(
                "there is no user to log in as: {} {why}. Log in with --login-username and --login-role, \
                 or set STRONGROOM_PIN and STRONGROOM_ROLE",
                file.display(),
            ),
        )
    }
}

/// Returns the user that the environment names for the destination of a copy.
pub(super) fn at_destination(usual: Role) -> Result<Option<Identity>, CliError> {
    from_environment(DESTINATION, usual)
}

/// Reads the first pair of variables that is set.
fn from_environment(variables: [[&str; 2]; 2], usual: Role) -> Result<Option<Identity>, CliError> {
    // `strongroom run` sets our own pair, which must not override a script's.
    let variables = if cloudhsm_cli::is_invoked() { &variables[1..] } else { &variables };
    for [pin_variable, role_variable] in variables {
        let Some(pin) = variable(pin_variable)?.map(Zeroizing::new) else { continue };
        let role = match variable(role_variable)? {
            Some(role) => input::without_bom(&role).trim().parse()?,
            None => usual,
        };
        let Some((user, password)) = input::without_bom(&pin).split_once(':') else {
            return Err(CliError::new(
                ErrorCode::Password,
                format!("{pin_variable} has no colon: write user:password"),
            ));
        };
        let password = Password::Given(Zeroizing::new(password.to_string()));
        return Ok(Some(Identity { role, user: user.parse()?, password }));
    }
    Ok(None)
}

/// Reads a variable. One that can't be read must not count as unset, which would select another user.
fn variable(name: &str) -> Result<Option<String>, CliError> {
    match env::var(name) {
        Ok(value) if !value.is_empty() => Ok(Some(value)),
        Ok(_) | Err(VarError::NotPresent) => Ok(None),
        Err(VarError::NotUnicode(_)) => Err(CliError::new(
            ErrorCode::Password,
            format!("{name} isn't UTF-8: convert its value, or unset it"),
        )),
    }
}
