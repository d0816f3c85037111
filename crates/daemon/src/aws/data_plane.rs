//! Implements the CloudHSM API's [`DataPlane`] with the daemon's clusters and backups. The API itself only
//! keeps records. It calls the data plane to create and remove the nodes behind its HSMs, and the archives
//! behind its backups.

use std::net::Ipv4Addr;
use std::sync::Arc;

use strongroom_aws_cloudhsm::resources::{DataPlane, DataPlaneError, PlacedNode};
use strongroom_aws_cloudhsm::shapes;
use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::{
    BackupInfo, BackupOrigin, BackupReason, ClusterStatus, NodeState, NodeStatus, Part,
};
use strongroom_model::{CloudHsmOptions, NodeId};

use crate::manager::ClusterManager;

/// Gives the CloudHSM API access to the daemon's clusters, and to the backups in the data directory.
pub(crate) struct DaemonDataPlane {
    manager: Arc<ClusterManager>,
}

impl DaemonDataPlane {
    pub(crate) fn new(manager: &Arc<ClusterManager>) -> Self {
        Self { manager: Arc::clone(manager) }
    }

    fn backups(&self) -> &Backups {
        self.manager.backups()
    }

    /// Describes a node that was just created on this machine.
    fn describe_new_node(&self, cluster: &str, node: NodeId) -> Result<PlacedNode, DataPlaneError> {
        let address = self.manager.address_of(cluster, node).ok_or_else(|| {
            DataPlaneError::Failed(format!("node {} of cluster {cluster} has no TCP address", node.0))
        })?;
        Ok(PlacedNode { node, address: *address.ip(), is_healthy: true, is_local: true })
    }
}

impl DataPlane for DaemonDataPlane {
    fn nodes(&self, cluster: &str) -> Option<Vec<PlacedNode>> {
        let status = self.manager.status_of(cluster)?;
        Some(status.nodes.iter().map(describe_node).collect())
    }

    fn is_unavailable(&self, cluster: &str) -> bool {
        self.manager.problem_of(&Part::Cluster(cluster.to_owned())).is_some()
    }

    fn is_needed(&self, archive: &str) -> bool {
        self.backups().protected_ids().contains(archive)
    }

    fn find_address(
        &self,
        cluster: &str,
        requested: Option<Ipv4Addr>,
        reserved: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, DataPlaneError> {
        // If the client has requested a specific address, an error means that its choice is invalid.
        let found = self.manager.find_address(cluster, requested, reserved);
        if requested.is_some() { found.map_err(rejected) } else { found.map_err(failed) }
    }

    fn create(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let node = self.manager.create_managed(cluster, options, address).map_err(failed)?;
        self.describe_new_node(cluster, node)
    }

    fn restore(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        archive: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let node = self.manager.restore_managed(cluster, options, archive, address).map_err(failed)?;
        self.describe_new_node(cluster, node)
    }

    fn add_node(&self, cluster: &str, address: Option<Ipv4Addr>) -> Result<PlacedNode, DataPlaneError> {
        let node = self.manager.add_managed(cluster, address).map_err(failed)?;
        self.describe_new_node(cluster, node)
    }

    fn remove_node(&self, cluster: &str, node: NodeId) -> Result<(), DataPlaneError> {
        // Report an error as a rejection, because the daemon doesn't remove a cluster's only working node.
        self.manager.remove_managed(cluster, node).map_err(rejected)
    }

    fn close(&self, cluster: &str, back_up: bool) -> Result<(), DataPlaneError> {
        self.manager.remove_cluster(cluster, back_up).map_err(failed)
    }

    fn certificates(&self, cluster: &str) -> Result<shapes::Certificates, DataPlaneError> {
        let certificates = self.manager.served(cluster).and_then(|service| service.certificates());
        let Some(certificates) = certificates else {
            return Err(DataPlaneError::Failed(format!("cluster {cluster} currently has no certificates")));
        };

        Ok(shapes::Certificates {
            cluster_csr: certificates.csr,
            hsm_certificate: certificates.hsm,
            aws_hardware_certificate: certificates.aws_hardware,
            manufacturer_hardware_certificate: certificates.manufacturer_hardware,
            cluster_certificate: certificates.cluster,
        })
    }

    fn initialize(&self, cluster: &str, signed: &str, anchor: &str) -> Result<(), DataPlaneError> {
        self.manager.initialize_cluster(cluster, signed, anchor).map(drop).map_err(rejected)
    }

    fn is_activated(&self, cluster: &str) -> bool {
        self.manager.status_of(cluster).is_some_and(|status| status.initialized)
    }

    fn change_kind(&self, cluster: &str, options: CloudHsmOptions) -> Result<(), DataPlaneError> {
        let current = self.manager.status_of(cluster).map(|status: ClusterStatus| status.cloudhsm_options);
        let cloudhsm_options = current.unwrap_or_default().moved_to(options.hsm, options.mode);
        self.manager.set_cloudhsm_options(cluster, cloudhsm_options).map_err(failed)
    }

    fn back_up(&self, cluster: &str, reason: BackupReason) -> Result<BackupInfo, DataPlaneError> {
        self.manager.back_up(cluster, reason).map_err(failed)
    }

    fn archives(&self) -> Vec<Arc<BackupInfo>> {
        self.backups().list(None)
    }

    fn certificate_in(&self, archive: &str) -> Result<Option<String>, DataPlaneError> {
        self.backups().certificate_in(archive).map_err(failed)
    }

    fn copy_archive(&self, id: &str, origin: BackupOrigin) -> Result<BackupInfo, DataPlaneError> {
        self.backups().copy_for_cloudhsm_api(id, origin).map_err(failed)
    }

    fn delete_archive(&self, id: &str, deletion_time: u64) -> Result<BackupInfo, DataPlaneError> {
        self.backups().schedule_deletion_at(id, deletion_time).map_err(failed)
    }

    fn undelete_archive(&self, id: &str) -> Result<BackupInfo, DataPlaneError> {
        self.backups().undelete(id).map_err(failed)
    }

    fn keep_archive(&self, id: &str, forever: bool) -> Result<BackupInfo, DataPlaneError> {
        self.backups().set_never_expires(id, forever).map_err(failed)
    }

    fn manage_retention(&self, clusters: &[String]) {
        self.backups().delegate_retention(clusters);
    }
}

fn describe_node(node: &NodeStatus) -> PlacedNode {
    PlacedNode {
        node: node.node,
        address: node.address.map_or(Ipv4Addr::UNSPECIFIED, |address| *address.ip()),
        is_healthy: node.state == NodeState::Running && node.stale_records == 0,
        is_local: node.machine.is_none(),
    }
}

/// Converts an error that the API's request has caused.
fn rejected(error: impl std::error::Error) -> DataPlaneError {
    DataPlaneError::Rejected(error.to_string())
}

/// Converts an error of the daemon itself.
fn failed(error: impl std::error::Error) -> DataPlaneError {
    DataPlaneError::Failed(error.to_string())
}
