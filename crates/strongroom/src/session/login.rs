//! Logs a [`Session`] in and out, and handles saved passwords that the cluster no longer accepts.

use strongroom_daemon_control::NodeState;
use strongroom_daemon_home::Home;
use strongroom_model::{Error, ReturnCode, Role, UserName};
use strongroom_wire::{Login, Request, Response, SignedChallenge};

use super::identity::{Identity, Password};
use super::selector::select_cluster;
use super::{SESSION_ID, Session};
use crate::config::client_toml;
use crate::config::secrets::Secrets;
use crate::daemon;
use crate::error::{CliError, ErrorCode};
use crate::input::password;

/// The user that a session is logged in as.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoggedInUser {
    pub(crate) role: Role,
    pub(crate) user: UserName,
}

impl Session {
    /// Logs in to one of the daemon's clusters as its default crypto user, with the password from
    /// `secrets.json`.
    ///
    /// The login ignores the environment, and changes neither `client.toml` nor the cluster.
    pub(crate) fn log_in_as_first_user(home: &Home, cluster: &str) -> Result<Self, CliError> {
        let mut secrets = Secrets::load(home)?;
        let user = secrets.first(cluster, Role::CryptoUser).unwrap_or_else(UserName::first_user);
        let Some(saved) = secrets.user_mut(cluster, Role::CryptoUser, &user) else {
            let message = format!(
                "the keys belong to {user}, whose password for cluster {cluster} isn't saved: add `--crypto-user {user}:-`"
            );
            return Err(CliError::new(ErrorCode::Login, message));
        };

        let config = select_cluster(client_toml::preview(home, cluster)?, Some(cluster))?;
        let session = Self::new(home.clone(), config);
        session.log_in(Role::CryptoUser, user, &saved.password, None)?;
        // This function promises not to change the cluster. A logout would commit a change, so the session
        // skips it when it's dropped.
        session.state.skips_logout.set(true);
        Ok(session)
    }

    /// Logs in with a password. For a user with a second factor, `signed_challenges` is required too.
    pub(crate) fn log_in(
        &self,
        role: Role,
        user: UserName,
        password: &str,
        signed_challenges: Option<Vec<SignedChallenge>>,
    ) -> Result<(), Error> {
        let login = Login { role, user: Some(user.clone()), password: password::blob(password) };
        match signed_challenges {
            None => self.client().login(SESSION_ID, login)?,
            Some(signed_challenges) => self.client().login_with_key(SESSION_ID, login, signed_challenges)?,
        }

        *self.state.logged_in.borrow_mut() = Some(LoggedInUser { role, user });
        Ok(())
    }

    /// Logs in, and prompts for the password if `identity` doesn't include it.
    pub(super) fn log_in_as(&self, identity: Identity) -> Result<(), CliError> {
        let Identity { role, user, password } = identity;
        match password {
            Password::Given(password) => Ok(self.log_in(role, user, &password, None)?),
            Password::Saved(password) => self
                .log_in(role, user.clone(), &password, None)
                .map_err(|error| self.saved_login_error(error, role, &user)),
            Password::Unknown => {
                let password =
                    password::ask(&format!("the password of {user} in the cluster {}", self.cluster()))?;
                Ok(self.log_in(role, user, &password, None)?)
            }
        }
    }

    /// Logs out, and deletes the session keys.
    pub(crate) fn log_out(&self) -> Result<(), CliError> {
        self.state.logged_in.borrow_mut().take();
        // Closing the PKCS#11 session deletes its session keys. Logging out alone would keep them.
        self.client().close_session(SESSION_ID);
        Ok(self.client().logout()?)
    }

    /// Returns the logged-in user, or `None` if there is no login or the nodes have invalidated it.
    pub(crate) fn logged_in_user(&self) -> Option<LoggedInUser> {
        // The client has no identity once the nodes have invalidated the login, and `logged_in` is then
        // stale.
        self.client().identity()?;
        self.state.logged_in.borrow().clone()
    }

    /// Returns the logged-in user, or an error that explains how to log in.
    pub(crate) fn require_login(&self) -> Result<LoggedInUser, CliError> {
        self.logged_in_user().ok_or_else(|| {
            CliError::new(ErrorCode::Login, "no user is logged in: run `login --username NAME --role ROLE`")
        })
    }

    /// Returns a phrase such as "as bob in cluster default", for the output of commands that delete or sign.
    pub(crate) fn describe_login(&self) -> String {
        match &*self.state.logged_in.borrow() {
            Some(LoggedInUser { user, .. }) => format!("as {user} in cluster {}", self.cluster()),
            None => format!("in cluster {}", self.cluster()),
        }
    }

    /// Returns the error for a failed login with a saved password. If the password is certainly wrong, it's
    /// also removed from `secrets.json`.
    pub(crate) fn saved_login_error(&self, error: Error, role: Role, user: &UserName) -> CliError {
        // A user with a second factor gets `PIN_INCORRECT` even for the right password, so that user's saved
        // password must be kept.
        if error.code != ReturnCode::PIN_INCORRECT || self.may_have_second_factor(role, user) {
            return error.into();
        }
        if self.has_stale_node() {
            return self.stale_node_error(role, user);
        }
        self.discard_saved_password(role, user)
    }

    /// Returns true if the user has a second factor, or if the list of users can't be read.
    fn may_have_second_factor(&self, role: Role, user: &UserName) -> bool {
        let Ok(Response::Users(users)) = self.call(&Request::ListUsers) else { return true };
        users.iter().any(|candidate| candidate.role == role && candidate.name == *user && candidate.mfa)
    }

    /// Returns whether any node may still have a user's previous password. Such a node is disconnected from
    /// its cluster, or has missed changes to users. With the `cloudhsm` profile, nodes don't catch up on
    /// those changes.
    fn has_stale_node(&self) -> bool {
        let Ok(Some(status)) = daemon::status(self.home()) else { return false };
        status
            .clusters
            .iter()
            .filter(|cluster| cluster.name == self.cluster())
            .flat_map(|cluster| &cluster.nodes)
            .any(|node| node.stale_records > 0 || node.state == NodeState::Disconnected)
    }

    /// Returns the error for a rejected password that up-to-date nodes may still accept.
    fn stale_node_error(&self, role: Role, user: &UserName) -> CliError {
        let message = format!(
            "a node of cluster {} has outdated users, and rejected the password of {user}: run the command \
             again, or update the node with `strongroom user replicate --username {user} --role {role}`",
            self.cluster()
        );
        CliError::new(ErrorCode::Password, message)
    }

    /// Removes an outdated password from `secrets.json`, and returns the error that reports this. If every
    /// command kept trying the password, the cluster would lock the user out.
    fn discard_saved_password(&self, role: Role, user: &UserName) -> CliError {
        let removal = Secrets::update(self.home(), |secrets| {
            secrets.discard_wrong_password(self.cluster(), role, user)
        });

        let file = self.home().secrets();
        let outcome = if removal.is_ok() {
            format!("; it was removed from {}", file.display())
        } else {
            format!(": remove it from {}", file.display())
        };
        let message = format!(
            "the saved password of {user} is wrong in cluster {}{outcome}. Log in with --login-username and \
             --login-role, or set STRONGROOM_PIN and STRONGROOM_ROLE",
            self.cluster()
        );
        CliError::new(ErrorCode::Password, message)
    }
}
