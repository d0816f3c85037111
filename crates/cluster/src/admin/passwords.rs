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
        self.read(|state| state.check_password(password)).map_err(rejection)?;
        let credentials = User::with_password(password, self.nodes.hash_cost)?;
        self.reset_credentials(role, name, &credentials, deregister_mfa)
    }

    /// Ensures that the user of one of the daemon's own services has `password`, and is never locked out. The
    /// password must therefore be impossible to guess. Returns whether the user had a different password
    /// before.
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
                // Keep the login epoch, because the service may be logged in on other machines.
                ((*user).clone(), false)
            }
            _ => (User::with_password(password, cost)?, true),
        };

        self.reset_credentials(role, name, &User { never_locks: true, ..user }, true)?;
        Ok(is_new_password)
    }

    fn reset_credentials(
        &self,
        role: Role,
        name: &UserName,
        credentials: &User,
        deregister_mfa: bool,
    ) -> Result<(), ClusterError> {
        self.coordinator.commit_with_retries(|| {
            self.read(|state| state.password_reset(self.name(), role, name, credentials, deregister_mfa))
                .map_err(rejection)
        })
    }
}

fn rejection(error: Error) -> ClusterError {
    ClusterError::Rejected(error.message)
}
