//! Passwords that the daemon sets without a login.

use strongroom_crypto::password;
use strongroom_model::{Error, Role, UserName};
use strongroom_node::state::{Record, RecordKey, User};

use crate::{Cluster, ClusterError};

impl Cluster {
    /// Sets a user's password for the daemon's owner. That ends the user's lock and logins, and with
    /// `deregister_mfa` a second factor.
    ///
    /// # Errors
    ///
    /// [`ClusterError::Refused`] if the cluster forbids it, the user doesn't exist, or the password is too
    /// short or too long; errors of the store.
    pub fn reset_password(
        &self,
        role: Role,
        name: &UserName,
        password: &[u8],
        deregister_mfa: bool,
    ) -> Result<(), ClusterError> {
        self.read(|state| state.check_password(password)).map_err(refused)?;
        self.reset(role, name, &User::with_password(password, self.nodes.hash_cost)?, deregister_mfa)
    }

    /// Makes sure that a user of one of the daemon's services has this password and is never locked. The
    /// password must be impossible to guess. Returns whether the user had another one.
    ///
    /// # Errors
    ///
    /// As [`Cluster::reset_password`].
    pub fn set_service_password(
        &self,
        role: Role,
        name: &UserName,
        password: &[u8],
    ) -> Result<bool, ClusterError> {
        let cost = self.nodes.hash_cost;
        let (user, is_new) = match self.read(|state| state.get(&RecordKey::User(role, name.clone()))) {
            Some((_, Record::User(user))) if password::verify(password, &user.password, cost) => {
                if user.never_locks && !user.mfa {
                    return Ok(false);
                }
                // The epoch stays, because the service may be logged in on other machines.
                ((*user).clone(), false)
            }
            _ => (User::with_password(password, cost)?, true),
        };
        self.reset(role, name, &User { never_locks: true, ..user }, true).map(|()| is_new)
    }

    fn reset(
        &self,
        role: Role,
        name: &UserName,
        fresh: &User,
        deregister_mfa: bool,
    ) -> Result<(), ClusterError> {
        self.coordinator.change(|| {
            self.read(|state| state.password_reset(self.name(), role, name, fresh, deregister_mfa))
                .map_err(refused)
        })
    }
}

fn refused(error: Error) -> ClusterError {
    ClusterError::Refused(error.message)
}
