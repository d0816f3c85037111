//! Creates and deletes clusters, and manages their passwords and their masking keys (which encrypt the key
//! material). The submodules change a cluster's nodes, delete its files, and implement the operations that
//! the AWS APIs need.

pub(crate) mod deletion;
mod managed;
mod members;

use std::net::Ipv4Addr;
use std::sync::Arc;

use strongroom_cluster::{CertificateSource, CreateOptions, Officers};
use strongroom_crypto::password;
use strongroom_daemon_control::{BackupInfo, ClusterStatus, CreateCluster, PasswordCheck, ResetPassword};
use strongroom_model::{CloudHsmOptions, NodeId, Profile, Role, UserName, is_managed_cluster};
use strongroom_wire::QuorumSettings;

use crate::cluster::ServiceError;
use crate::manager::apis::ClusterRecord;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Creates a cluster and serves it.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if the name is taken, the options are invalid, or the cluster can't be stored or
    /// served. No cluster is created in that case.
    pub fn create_cluster(&self, request: CreateCluster) -> Result<ClusterStatus, ManagerError> {
        self.create_with(request, None, Officers::default())
    }

    /// Like [`Self::create_cluster`], with a token label and officers (the users who manage other users). The
    /// label defaults to the cluster's name.
    pub(crate) fn create_with(
        &self,
        request: CreateCluster,
        label: Option<String>,
        officers: Officers,
    ) -> Result<ClusterStatus, ManagerError> {
        let CreateCluster {
            name,
            nodes,
            profile,
            cloudhsm_options,
            officer_password,
            crypto_users,
            uninitialized,
            password_reset,
            own_ca,
        } = request;

        if own_ca && !uninitialized {
            return Err(ManagerError::UsersBeforeCertificate);
        }
        // Reject the request during an unfinished restore, because a new cluster could conflict with the
        // restore's remaining steps.
        RestoreMarker::check_any(&self.home).map_err(ManagerError::Restoring)?;

        self.reconcile_key_files()?;
        let certificates = if own_ca {
            CertificateSource::Awaiting(self.authorities.hardware()?)
        } else {
            CertificateSource::SelfIssued(self.authorities.customer()?)
        };

        let options = CreateOptions {
            name,
            label,
            nodes,
            first_node: 0,
            profile,
            cloudhsm_options,
            officer_password,
            officers,
            crypto_users,
            uninitialized,
            password_reset,
            certificates,
        };
        self.create(options)
    }

    /// Creates a cluster with one node as CloudHSM does: without users, and with a key for the customer to
    /// certify.
    pub(crate) fn create_managed(
        &self,
        name: &str,
        cloudhsm_options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<NodeId, ManagerError> {
        self.reconcile_key_files()?;
        let hardware = self.authorities.hardware()?;
        let first_node = self.next_unused_node(name);

        let options = CreateOptions {
            name: name.to_owned(),
            label: None,
            nodes: 1,
            first_node,
            profile: Profile::CloudHsm,
            cloudhsm_options,
            officer_password: None,
            officers: Default::default(),
            crypto_users: Vec::new(),
            uninitialized: true,
            password_reset: None,
            certificates: CertificateSource::Awaiting(hardware),
        };
        self.create_at_address(name, first_node, address, || self.create(options))
    }

    /// Deletes a cluster, and returns its last backup.
    pub(crate) fn delete_cluster(&self, name: &str) -> Result<BackupInfo, ManagerError> {
        let service = self.clusters.get(name)?;

        // A cluster of the CloudHSM API must normally be deleted through that API. But after a restore, the
        // API may have no record of the cluster or of its HSMs, and then only this function can delete it.
        let is_unrecorded =
            self.api_clusters().is_some_and(|known| known.get(name) != Some(&ClusterRecord::WithHsms));
        let is_orphaned = is_managed_cluster(name) && is_unrecorded;
        if !is_orphaned {
            service.check_deletable()?;
        }

        let serial = service.cluster().info().serial;
        let earlier_backups = self.backups.list(Some(name));
        let creates_backup = true;
        service.audit_as_deletion(|| self.remove_cluster(name, creates_backup))?;
        self.backups.record_deletion(name, Some(&serial));

        // The last backup is the newest one that didn't exist before the removal.
        let mut backups = self.backups.list(Some(name)).into_iter();
        let last = backups.rfind(|backup| earlier_backups.iter().all(|earlier| earlier.id != backup.id));
        let last = last.map(Arc::unwrap_or_clone);
        Ok(last.ok_or_else(|| ServiceError::Removed { cluster: name.to_owned() })?)
    }

    /// Replaces a cluster's masking key.
    pub(crate) fn rotate_masking_key(&self, cluster: &str) -> Result<ClusterStatus, ManagerError> {
        self.check_sealing()?;
        self.with_cluster(cluster, |service| {
            service.replace_masking_key(&self.keys().root)?;
            Ok(service.status())
        })
    }

    /// Resets a user's password on behalf of the daemon's owner, without a login.
    pub(crate) fn reset_password(&self, reset: &ResetPassword) -> Result<ClusterStatus, ManagerError> {
        self.with_cluster(&reset.cluster, |service| {
            service.reset_password(reset)?;
            Ok(service.status())
        })
    }

    /// Returns whether a cluster's policy allows the daemon's owner to reset passwords.
    pub(crate) fn has_password_reset(&self, cluster: &str) -> Result<bool, ManagerError> {
        let policy = self.clusters.get(cluster)?.cluster().read(|state| state.policy().cloned());
        Ok(policy.is_some_and(|policy| policy.has_password_reset()))
    }

    /// Compares a password with a user's hash, without a login. If no password is `given`, the result only
    /// shows whether the user exists.
    pub(crate) fn check_password(
        &self,
        cluster: &str,
        role: Role,
        user: &UserName,
        given: Option<&[u8]>,
    ) -> Result<PasswordCheck, ManagerError> {
        let Some(hash) = self.clusters.get(cluster)?.cluster().password_hash(role, user) else {
            return Ok(PasswordCheck::NoUser);
        };

        let is_right = given.is_some_and(|given| password::verify(given, &hash, self.hash_cost));
        Ok(if is_right { PasswordCheck::Right } else { PasswordCheck::Wrong })
    }

    /// Returns the public key that verifies an officer's quorum approvals, if the officer has registered one.
    pub(crate) fn approval_key(
        &self,
        cluster: &str,
        officer: &UserName,
    ) -> Result<Option<Vec<u8>>, ManagerError> {
        Ok(self.clusters.get(cluster)?.cluster().approval_key(officer))
    }

    /// Returns a cluster's quorum values: how many approvals each kind of operation needs.
    pub(crate) fn quorum_settings(&self, cluster: &str) -> Result<QuorumSettings, ManagerError> {
        let settings = self.clusters.get(cluster)?.cluster().read(|state| Some(state.policy()?.quorum));
        Ok(settings.unwrap_or_default())
    }
}
