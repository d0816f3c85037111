//! What the daemon's owner does to a cluster without a login. The audit logs record all of it.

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

    /// Gives a service's crypto user and the officer this password, and exempts both from locks.
    pub(crate) fn set_service_passwords(&self, user: UserName, password: &[u8]) -> Result<(), ServiceError> {
        // A cluster without the crypto user isn't the service's, and its officer must stay as it is.
        for (role, user) in [(Role::CryptoUser, user), (Role::Admin, UserName::first_officer())] {
            if self.cluster.set_service_password(role, &user, password)? {
                self.record(&OwnerAction::ResetPassword { role, user, removed_mfa: false });
            }
        }
        Ok(())
    }

    /// Replaces the masking key. The record comes early, because a later start may complete the work.
    pub(crate) fn replace_masking_key(&self, root: &SealingKey) -> Result<(), ServiceError> {
        let _change_guard = self.begin_action()?;
        Ok(self.cluster.replace_masking_key(root, || self.record(&OwnerAction::ReplaceMaskingKey))?)
    }

    /// Fails if the records of an AWS API refer to the cluster.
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

    /// Carries out an action and records it. Does nothing if the audit logs can't take the record.
    pub(crate) fn audited(
        &self,
        action: &OwnerAction,
        act: impl FnOnce(&Cluster) -> Result<(), ClusterError>,
    ) -> Result<(), ServiceError> {
        let _change_guard = self.begin_action()?;
        act(&self.cluster)?;
        self.record(action);
        Ok(())
    }

    fn begin_action(&self) -> Result<MutexGuard<'_, ChangeLock>, ServiceError> {
        // The last backup of a cluster that is being deleted would lack the change.
        let turn = self.change_lock()?;
        self.logs.reserve(self.cluster.name()).map_err(ClusterError::from)?;
        Ok(turn)
    }

    /// Records an action that has happened.
    pub(super) fn record(&self, action: &OwnerAction) {
        if let Err(error) = self.logs.record_owner(self.cluster.name(), action) {
            tracing::warn!("cluster {}: an audit record is written later: {error}", self.cluster.name());
        }
    }
}
