//! The operations with which the AWS APIs manage clusters: restoring, resizing, backing up and removing them.
//! `strongroom cluster delete` uses the same removal.

use std::fs;
use std::net::Ipv4Addr;
use std::sync::Arc;

use strongroom_cluster::{ClusterError, RestoreOptions};
use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::{BackupInfo, BackupReason, ClusterStatus};
use strongroom_model::{CloudHsmOptions, NodeId};

use crate::cluster::ClusterService;
use crate::cluster::addresses::AddressError;
use crate::manager::lifecycle::deletion;
use crate::manager::{ClusterManager, ManagerError};

impl ClusterManager {
    /// Returns a served cluster, without waiting for one that is being created or removed.
    pub(crate) fn served(&self, cluster: &str) -> Option<Arc<ClusterService>> {
        self.clusters.served(cluster)
    }

    /// Returns the status of a served cluster, without waiting for one that is being created or removed.
    pub(crate) fn status_of(&self, cluster: &str) -> Option<ClusterStatus> {
        self.served(cluster).map(|service| service.status())
    }

    /// Returns an address on which a new node can listen, without assigning it. `reserved` lists the
    /// addresses of other nodes that are yet to be created.
    pub(crate) fn find_address(
        &self,
        cluster: &str,
        requested: Option<Ipv4Addr>,
        reserved: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, AddressError> {
        self.addresses.find(cluster, requested, reserved)
    }

    /// Creates a cluster of the CloudHSM API from a backup, with one node.
    pub(crate) fn restore_managed(
        &self,
        name: &str,
        cloudhsm_options: CloudHsmOptions,
        backup_id: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<NodeId, ManagerError> {
        let first_node = self.next_unused_node(name);
        self.create_at_address(name, first_node, address, || {
            self.reconcile_key_files()?;
            let mut archive = self.backups.read(backup_id)?;

            // An archive can contain several clusters. Select the one that the backup is listed under.
            let index =
                archive.clusters.iter().position(|cluster| cluster.lineage().serial == archive.header.serial);
            let index =
                index.ok_or_else(|| ClusterError::Backup("it isn't a backup of a cluster".to_owned()))?;

            let options = RestoreOptions {
                is_in_place: archive.clusters[index].layout.name == name,
                cloudhsm_options: Some(cloudhsm_options),
                ..RestoreOptions::new(name, [first_node])
            };
            options.check()?;
            self.restore_and_serve(self.clusters.reserve(name)?, &mut archive, index, &options)
        })
    }

    /// Adds a node. Unlike [`Self::add_node`], creates no backup first.
    pub(crate) fn add_managed(
        &self,
        cluster: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<NodeId, ManagerError> {
        self.change_nodes(cluster, |service| service.add_node(address, None))
    }

    /// Removes a node. Unlike [`Self::remove_node`], creates no backup first.
    pub(crate) fn remove_managed(&self, cluster: &str, node: NodeId) -> Result<(), ManagerError> {
        self.change_nodes(cluster, |service| service.remove_node(node, None))
    }

    /// Creates a backup of a cluster. For [`BackupReason::Activated`], an existing backup with that reason is
    /// returned instead.
    pub(crate) fn back_up(&self, cluster: &str, reason: BackupReason) -> Result<BackupInfo, ManagerError> {
        self.with_cluster(cluster, |service| match reason {
            BackupReason::Activated => service.back_up_once(&self.backups, reason),
            _ => service.back_up(&self.backups, reason),
        })
    }

    /// Removes a cluster. With `creates_backup`, creates a last backup after the nodes have stopped accepting
    /// calls.
    pub(crate) fn remove_cluster(&self, name: &str, creates_backup: bool) -> Result<(), ManagerError> {
        let service = self.clusters.get(name)?;
        service.shut_down(|| self.commit_removal(name, &service, creates_backup))?;
        self.record_unfired_faults(&service);
        drop(service);

        self.clusters.remove_with(name, || {
            self.remove_cluster_from_inventory(name);
            self.delete_marked_files(name);
        });
        strongroom_os::process::release_free_memory();
        Ok(())
    }

    /// Makes the removal of a stopped cluster durable: deletes the cluster from etcd, or marks its files as
    /// removed.
    fn commit_removal(
        &self,
        name: &str,
        service: &ClusterService,
        creates_backup: bool,
    ) -> Result<(), ManagerError> {
        if creates_backup {
            service
                .create_last_backup(&self.backups)
                .map_err(|error| ManagerError::NoLastBackup(name.to_owned(), Box::new(error)))?;
        }

        if service.cluster().is_shared() {
            let stores = self.stores().expect("a cluster in etcd was opened from these stores");
            return Ok(stores.remove(name)?);
        }

        // Remove the inventory's entry before writing the marker. If the daemon crashes in between, the next
        // start finds the cluster and lists it again. In the opposite order, the cluster would count as lost.
        self.remove_cluster_from_inventory(name);
        if let Err(error) = deletion::mark(&self.home, name) {
            // The removal has failed, so remove any partly written marker. Otherwise the next start would
            // delete the cluster.
            let _ = deletion::unmark(&self.home, name);
            self.add_cluster_to_inventory(service);
            return Err(ManagerError::NotMarked(name.to_owned(), error));
        }
        Ok(())
    }

    /// Removes a cluster that was just created but can't be served. The cluster would be useless, because the
    /// requester receives an error and discards the generated passwords. `had_logs` is true if an earlier
    /// cluster with this name has left audit logs, which are kept.
    pub(in crate::manager) fn remove_failed_cluster(&self, name: &str, last_node: u16, had_logs: bool) {
        for node in 0..=last_node {
            self.free_address(name, NodeId(node));
        }
        let delete_logs = !had_logs;
        self.logs.remove_cluster(name, delete_logs);

        if let Some(stores) = self.stores() {
            if let Err(problem) = stores.remove(name) {
                tracing::error!("cluster {name} can't be served and can't be removed: {problem}");
            }
            return;
        }

        match deletion::mark(&self.home, name) {
            Ok(()) => self.delete_marked_files(name),
            Err(error) => tracing::error!(
                "cluster {name} can't be served, and {} can't be removed: {error}",
                self.home.cluster(name).display()
            ),
        }
    }

    /// Deletes the files of a cluster that is marked as removed.
    fn delete_marked_files(&self, name: &str) {
        if !self.home.cluster(name).exists() {
            return;
        }

        match deletion::remove(&self.home, name) {
            Ok(()) => tracing::info!("removed cluster {name}"),
            Err(error) => tracing::warn!(
                "cluster {name} was removed, but {} can't be deleted; the daemon will retry at its next \
                 start: {error}",
                self.home.cluster(name).display()
            ),
        }
    }

    /// Changes the HSM type, the mode and the quirks with which a cluster imitates CloudHSM.
    pub(crate) fn set_cloudhsm_options(
        &self,
        cluster: &str,
        cloudhsm_options: CloudHsmOptions,
    ) -> Result<(), ManagerError> {
        Ok(self.clusters.get(cluster)?.cluster().set_cloudhsm_options(cloudhsm_options)?)
    }

    /// Returns the backups in the data directory.
    pub(crate) fn backups(&self) -> &Arc<Backups> {
        &self.backups
    }

    /// Reserves an address for a cluster's first node, calls `create`, and returns the node's ID. Frees the
    /// address if `create` fails.
    pub(in crate::manager) fn create_at_address(
        &self,
        cluster: &str,
        node: u16,
        address: Option<Ipv4Addr>,
        create: impl FnOnce() -> Result<ClusterStatus, ManagerError>,
    ) -> Result<NodeId, ManagerError> {
        let node = NodeId(node);
        self.reserve_address(cluster, node, address)?;

        if let Err(error) = create() {
            self.free_address(cluster, node);
            return Err(error);
        }
        Ok(node)
    }

    /// Returns a node number that no cluster with this name has used. The audit logs show the used numbers,
    /// because each node leaves a log behind.
    pub(in crate::manager) fn next_unused_node(&self, cluster: &str) -> u16 {
        let Ok(entries) = fs::read_dir(self.home.audit_of(cluster)) else { return 0 };
        let numbers = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<u16>().ok());
        numbers.max().map_or(0, |last| last.saturating_add(1))
    }
}
