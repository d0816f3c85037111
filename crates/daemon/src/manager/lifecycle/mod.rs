//! Creates and deletes clusters, and replaces their secrets.

pub(crate) mod deletion;
mod managed;
mod members;

use std::net::Ipv4Addr;
use std::sync::Arc;

use strongroom_cluster::{CreateOptions, Issue, Officers};
use strongroom_crypto::password;
use strongroom_daemon_control::{BackupInfo, ClusterStatus, CreateCluster, PasswordCheck, ResetPassword};
use strongroom_model::{CloudHsmOptions, NodeId, Profile, Role, UserName, is_managed_cluster};
use strongroom_wire::QuorumSettings;

use crate::cluster::ServiceError;
use crate::manager::restore_marker::RestoreMarker;
use crate::manager::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Creates a cluster and serves it.
    ///
    /// # Errors
    ///
    /// [`ManagerError`]. Then there is no new cluster.
    pub fn create_cluster(&self, wanted: CreateCluster) -> Result<ClusterStatus, ManagerError> {
        self.create_with(wanted, None, Officers::default())
    }

    /// Does the same as [`Self::create_cluster`]. Without a label, the token has the cluster's name.
    pub(crate) fn create_with(
        &self,
        wanted: CreateCluster,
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
        } = wanted;
        if own_ca && !uninitialized {
            return Err(ManagerError::UsersBeforeCertificate);
        }
        // The new cluster would be in the way of the rest of the restore.
        RestoreMarker::check(&self.home, None).map_err(ManagerError::Restoring)?;

        self.follow_key_files(true)?;
        let certificates = if own_ca {
            Issue::Awaiting(self.authorities.hardware()?)
        } else {
            Issue::SelfIssued(self.authorities.customer()?)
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
        self.follow_key_files(true)?;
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
            certificates: Issue::Awaiting(hardware),
        };
        self.at_address(name, first_node, address, || self.create(options))
    }

    /// Deletes a cluster, and returns its last backup.
    pub(crate) fn delete_cluster(&self, name: &str) -> Result<BackupInfo, ManagerError> {
        let service = self.clusters.get(name)?;
        // After a restore, the CloudHSM API may know neither the cluster nor its HSMs, and so can't delete
        // it.
        let is_unrecorded = self.api_clusters().is_some_and(|known| known.get(name) != Some(&true));
        if !(is_managed_cluster(name) && is_unrecorded) {
            service.check_deletable()?;
        }
        let serial = service.cluster().info().serial;
        let before = self.backups.list(Some(name));
        service.deleting(|| self.remove_cluster(name, true))?;
        self.backups.note_deletion(name, Some(&serial));
        let is_new = |backup: &Arc<BackupInfo>| before.iter().all(|earlier| earlier.id != backup.id);
        let last = self.backups.list(Some(name)).into_iter().rfind(is_new).map(Arc::unwrap_or_clone);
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

    /// Sets a user's password for the daemon's owner.
    pub(crate) fn reset_password(&self, reset: &ResetPassword) -> Result<ClusterStatus, ManagerError> {
        self.with_cluster(&reset.cluster, |service| service.reset_password(reset).map(|()| service.status()))
    }

    /// Returns whether a cluster was created to allow that.
    pub(crate) fn has_password_reset(&self, cluster: &str) -> Result<bool, ManagerError> {
        let policy = self.clusters.get(cluster)?.cluster().read(|state| state.policy().cloned());
        Ok(policy.is_some_and(|policy| policy.has_password_reset()))
    }

    /// Compares a password with a user's hash, without a login.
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

    /// Returns the public key with which an officer approves.
    pub(crate) fn approval_key(
        &self,
        cluster: &str,
        officer: &UserName,
    ) -> Result<Option<Vec<u8>>, ManagerError> {
        Ok(self.clusters.get(cluster)?.cluster().approval_key(officer))
    }

    /// Returns a cluster's quorum values.
    pub(crate) fn quorum_settings(&self, cluster: &str) -> Result<QuorumSettings, ManagerError> {
        let settings = self.clusters.get(cluster)?.cluster().read(|state| Some(state.policy()?.quorum));
        Ok(settings.unwrap_or_default())
    }
}
