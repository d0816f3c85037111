//! Lets the daemon set users' passwords without a login.

use strongroom_crypto::password;
use strongroom_model::{Error, Role, UserName};
use strongroom_node::state::User;

use crate::{Cluster, ClusterError};

impl Cluster {
    /// Sets a user's password on behalf of the daemon's owner. This also unlocks the user and invalidates the
    /// user's logins. With `deregister_mfa`, it removes the user's second factor too.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Rejected`] if the cluster forbids resets, the user doesn't exist, or the password is
    /// too short or too long. Also fails if the commit fails.
    pub fn reset_password(
        &self,
        role: Role,
        name: &UserName,
        password: &[u8],
        deregister_mfa: bool,
    ) -> Result<(), ClusterError> {
        self.read(|state| state.check_password(password)).map_err(rejected_error)?;
        let credentials = User::with_password(password, self.nodes.hash_cost)?;
        self.reset_credentials(role, name, &credentials, deregister_mfa)
    }

    /// Sets the password of a user that one of the daemon's own services logs in as. Returns whether the
    /// password has changed.
    ///
    /// Failed logins never lock this user out, so the password must be impossible to guess. Any second factor
    /// is removed.
    ///
    /// # Errors
    ///
    /// The same as for [`Cluster::reset_password`].
    pub fn set_service_password(
        &self,
        role: Role,
        name: &UserName,
        password: &[u8],
    ) -> Result<bool, ClusterError> {
        let cost = self.nodes.hash_cost;
        let (user, is_new_password) = match self.user(role, name) {
            Some(user) if password::verify(password, &user.password, cost) => {
                if user.never_locks && !user.mfa {
                    return Ok(false);
                }
                // Keep the existing record, because a new one would have a new login epoch. That would
                // invalidate the service's logins on other machines.
                ((*user).clone(), false)
            }
            _ => (User::with_password(password, cost)?, true),
        };

        let deregister_mfa = true;
        self.reset_credentials(role, name, &User { never_locks: true, ..user }, deregister_mfa)?;
        Ok(is_new_password)
    }

    /// Commits the password hash, login epoch and lockout setting in `credentials` for an existing user.
    fn reset_credentials(
        &self,
        role: Role,
        name: &UserName,
        credentials: &User,
        deregister_mfa: bool,
    ) -> Result<(), ClusterError> {
        self.coordinator.commit_with_retries(|| {
            self.read(|state| state.password_reset(self.name(), role, name, credentials, deregister_mfa))
                .map_err(rejected_error)
        })
    }
}

fn rejected_error(error: Error) -> ClusterError {
    ClusterError::Rejected(error.message)
}
