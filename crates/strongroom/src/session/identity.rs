//! Determines which user a command logs in as, and where that user's password comes from.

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

/// The names of a pair of environment variables that select a login.
struct LoginVariables {
    /// The variable whose value is `user:password`.
    pin: &'static str,
    role: &'static str,
}

/// The variables for a login, in order of precedence: Strongroom's own, then those of cloudhsm-cli.
const LOGIN_VARIABLES: [LoginVariables; 2] = [
    LoginVariables { pin: "STRONGROOM_PIN", role: "STRONGROOM_ROLE" },
    LoginVariables { pin: "CLOUDHSM_PIN", role: "CLOUDHSM_ROLE" },
];
/// The counterpart of [`LOGIN_VARIABLES`] for the cluster that a key or a user is replicated to.
const DESTINATION_VARIABLES: [LoginVariables; 2] = [
    LoginVariables { pin: "DESTINATION_STRONGROOM_PIN", role: "DESTINATION_STRONGROOM_ROLE" },
    LoginVariables { pin: "DESTINATION_CLOUDHSM_PIN", role: "DESTINATION_CLOUDHSM_ROLE" },
];

/// The user to log in as, with the password if it's known.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) role: Role,
    pub(super) user: UserName,
    pub(super) password: Password,
}

/// A password with its origin, which decides what happens if the cluster rejects the password.
#[derive(Clone)]
pub(super) enum Password {
    /// The user has supplied the password, for example in an environment variable.
    Given(Zeroizing<String>),
    /// The password is from `secrets.json`, and is removed from there if it's wrong.
    Saved(Zeroizing<String>),
    /// The command has to prompt for the password.
    Unknown,
}

impl Session {
    /// Returns the user to log in as. That is the user from the command line, or else from the environment,
    /// or else the user with `default_role` that `strongroom up` has created.
    pub(super) fn identity(&self, access: &Access, default_role: Role) -> Result<Identity, CliError> {
        if !access.names_login()
            && let Some(identity) = from_environment(&LOGIN_VARIABLES, default_role)?
        {
            return Ok(identity);
        }

        let role = access.login_role.unwrap_or(default_role);
        let mut secrets = Secrets::load_if_readable(self.home())?;
        let user = match &access.login_username {
            Some(user) => user.clone(),
            None => secrets.first(self.cluster(), role).ok_or_else(|| self.no_saved_user_error(role))?,
        };

        let password = match secrets.user_mut(self.cluster(), role, &user) {
            Some(saved) => Password::Saved(Zeroizing::new(saved.password.clone())),
            None if access.login_username.is_some() => Password::Unknown,
            None => return Err(self.no_saved_password_error(&user)),
        };
        Ok(Identity { role, user, password })
    }

    /// Replaces the saved password of an identity with the one that is saved for this cluster, if there is
    /// one. This is for replication, where the identity may come from the other cluster.
    ///
    /// A password that is saved only for the other cluster counts as [`Password::Given`], so that nothing is
    /// removed from `secrets.json` if this cluster rejects it.
    pub(super) fn with_own_saved_password(&self, identity: Identity) -> Result<Identity, CliError> {
        let Identity { role, user, password: Password::Saved(original_password) } = identity else {
            return Ok(identity);
        };

        let mut secrets = Secrets::load_if_readable(self.home())?;
        let password = match secrets.user_mut(self.cluster(), role, &user) {
            Some(saved) => Password::Saved(Zeroizing::new(saved.password.clone())),
            None => Password::Given(original_password),
        };
        Ok(Identity { role, user, password })
    }

    fn no_saved_password_error(&self, user: &UserName) -> CliError {
        let cluster = self.cluster();
        let message = format!(
            "the first crypto user of cluster {cluster} is {user}, whose new password isn't in {}. Add \
             --login-username {user}, or set STRONGROOM_PIN, or save it with `strongroom up --cluster {cluster} \
             --crypto-user {user}:-`",
            self.home().secrets().display()
        );
        CliError::new(ErrorCode::Login, message)
    }

    fn no_saved_user_error(&self, role: Role) -> CliError {
        if cloudhsm_cli::is_invoked() {
            let message = format!(
                "this command needs a login: set CLOUDHSM_ROLE={role} and CLOUDHSM_PIN=USER:PASSWORD"
            );
            return CliError::new(ErrorCode::Login, message);
        }

        let file = self.home().secrets();
        let reason = match File::open(&file) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                "can be read only by its owner".to_owned()
            }
            _ => format!("contains no {role} for cluster {}", self.cluster()),
        };
        let message = format!(
            "there is no user to log in as: {} {reason}. Log in with --login-username and --login-role, or set \
             STRONGROOM_PIN and STRONGROOM_ROLE",
            file.display(),
        );
        CliError::new(ErrorCode::Login, message)
    }
}

/// Returns the user for the destination cluster of a replication, if the environment specifies one.
pub(super) fn for_destination(default_role: Role) -> Result<Option<Identity>, CliError> {
    from_environment(&DESTINATION_VARIABLES, default_role)
}

/// Returns the user from the first pair of variables whose PIN is set.
fn from_environment(
    candidates: &[LoginVariables; 2],
    default_role: Role,
) -> Result<Option<Identity>, CliError> {
    // When the program imitates cloudhsm-cli, it ignores Strongroom's own variables. `strongroom run` sets
    // them, and they would override the variables that a script sets for cloudhsm-cli.
    let [_, cloudhsm_variables] = candidates;
    let candidates =
        if cloudhsm_cli::is_invoked() { std::slice::from_ref(cloudhsm_variables) } else { candidates };

    for variables in candidates {
        let Some(pin) = read_variable(variables.pin)?.map(Zeroizing::new) else { continue };
        let role = match read_variable(variables.role)? {
            Some(role) => input::without_bom(&role).trim().parse()?,
            None => default_role,
        };

        let Some((user, password)) = input::without_bom(&pin).split_once(':') else {
            let message = format!("{} has no colon: write user:password", variables.pin);
            return Err(CliError::new(ErrorCode::Password, message));
        };
        let password = Password::Given(Zeroizing::new(password.to_string()));
        return Ok(Some(Identity { role, user: user.parse()?, password }));
    }
    Ok(None)
}

/// Reads an environment variable, treating an empty value as unset. A value that isn't UTF-8 is an error,
/// because ignoring it would log in as a different user.
fn read_variable(name: &str) -> Result<Option<String>, CliError> {
    match env::var(name) {
        Ok(value) if !value.is_empty() => Ok(Some(value)),
        Ok(_) | Err(VarError::NotPresent) => Ok(None),
        Err(VarError::NotUnicode(_)) => Err(CliError::new(
            ErrorCode::Password,
            format!("{name} isn't UTF-8: convert its value, or unset it"),
        )),
    }
}
