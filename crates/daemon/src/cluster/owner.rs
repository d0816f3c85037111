//! Actions that the daemon's owner (the system user who runs it) can perform on a cluster without logging in.
//! The audit logs record each action.

use parking_lot::MutexGuard;
use strongroom_cluster::{Cluster, ClusterError};
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::ResetPassword;
use strongroom_model::{Role, UserName, is_managed_cluster, is_service_cluster};

use super::{ChangeLock, ClusterService, ServiceError};

impl ClusterService {
    /// Sets a user's password, and unlocks the user.
    pub(crate) fn reset_password(&self, reset: &ResetPassword) -> Result<(), ServiceError> {
        if is_service_cluster(self.cluster.name()) {
            return Err(ServiceError::ServiceUsers { cluster: self.name() });
        }

        let action = OwnerAction::ResetPassword {
            role: reset.role,
            user: reset.user.clone(),
            removed_mfa: reset.deregister_mfa,
        };
        self.audited(&action, |cluster| {
            cluster.reset_password(reset.role, &reset.user, &reset.password, reset.deregister_mfa)
        })
    }

    /// Sets the password of the crypto user and the officer in the cluster of KMS or Private CA, and exempts
    /// both users from lockouts.
    pub(crate) fn set_service_passwords(&self, user: UserName, password: &[u8]) -> Result<(), ServiceError> {
        // Change the crypto user first. A cluster without that user doesn't belong to the service, so the
        // call must fail before it changes the officer.
        for (role, user) in [(Role::CryptoUser, user), (Role::Admin, UserName::first_officer())] {
            let has_changed = self.cluster.set_service_password(role, &user, password)?;
            if has_changed {
                self.record_action(&OwnerAction::ResetPassword { role, user, removed_mfa: false });
            }
        }
        Ok(())
    }

    /// Replaces the masking key, which encrypts the cluster's key material.
    ///
    /// The audit record is written as soon as the new key is in use, before all records are re-encrypted.
    /// From that point on, the replacement can't be undone: after a crash, the next start finishes it.
    pub(crate) fn replace_masking_key(&self, root_key: &SealingKey) -> Result<(), ServiceError> {
        let _change_guard = self.start_action()?;
        Ok(self
            .cluster
            .replace_masking_key(root_key, || self.record_action(&OwnerAction::ReplaceMaskingKey))?)
    }

    /// Fails if the cluster belongs to an AWS API, whose records refer to it.
    pub(crate) fn check_deletable(&self) -> Result<(), ServiceError> {
        let cluster = self.name();
        let hint = if is_service_cluster(&cluster) {
            "delete the keys or CAs with that API"
        } else if is_managed_cluster(&cluster) && self.cluster.has_customer_ca() {
            "run `aws cloudhsmv2 delete-hsm` for each HSM, and then `aws cloudhsmv2 delete-cluster`"
        } else {
            return Ok(());
        };
        Err(ServiceError::OwnedByApi { cluster, hint })
    }

    /// Performs an action and records it. Fails without acting if the audit logs have no space for the
    /// record.
    pub(crate) fn audited(
        &self,
        action: &OwnerAction,
        act: impl FnOnce(&Cluster) -> Result<(), ClusterError>,
    ) -> Result<(), ServiceError> {
        let _change_guard = self.start_action()?;
        act(&self.cluster)?;
        self.record_action(action);
        Ok(())
    }

    /// Locks the cluster against other changes, and reserves space in the audit logs.
    fn start_action(&self) -> Result<MutexGuard<'_, ChangeLock>, ServiceError> {
        // Without the lock, the last backup of a cluster that is being deleted could miss the action.
        let change_guard = self.change_lock()?;
        self.logs.reserve(self.cluster.name()).map_err(ClusterError::from)?;
        Ok(change_guard)
    }

    /// Records a completed action in the audit logs. If writing fails, the logs write the record later.
    pub(super) fn record_action(&self, action: &OwnerAction) {
        if let Err(error) = self.logs.record_owner(self.cluster.name(), action) {
            tracing::warn!("cluster {}: an audit record will be written later: {error}", self.cluster.name());
        }
    }
}
