//! The daemon's clusters as the AWS API needs them.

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

/// The clusters of a daemon, and the backups in its home directory.
pub(crate) struct DaemonDataPlane(Arc<ClusterManager>);

impl DaemonDataPlane {
    pub(crate) fn new(manager: &Arc<ClusterManager>) -> Self {
        Self(Arc::clone(manager))
    }

    fn backups(&self) -> &Backups {
        self.0.backups()
    }

    /// Returns a node that was just made.
    fn placed(&self, cluster: &str, node: NodeId) -> Result<PlacedNode, DataPlaneError> {
        let failed =
            || DataPlaneError::Failed(format!("node {} of cluster {cluster} has no TCP address", node.0));
        let address = self.0.address_of(cluster, node).ok_or_else(failed)?;
        Ok(PlacedNode { node, address: *address.ip(), is_well: true, is_here: true })
    }
}

impl DataPlane for DaemonDataPlane {
    fn nodes(&self, cluster: &str) -> Option<Vec<PlacedNode>> {
        let status = self.0.status_of(cluster)?;
        let placed = |node: &NodeStatus| PlacedNode {
            node: node.node,
            address: node.address.map_or(Ipv4Addr::UNSPECIFIED, |address| *address.ip()),
            is_well: node.state == NodeState::Running && node.stale_records == 0,
            is_here: node.machine.is_none(),
        };
        Some(status.nodes.iter().map(placed).collect())
    }

    fn is_unserved(&self, cluster: &str) -> bool {
        self.0.problem_of(&Part::Cluster(cluster.to_owned())).is_some()
    }

    fn is_needed(&self, image: &str) -> bool {
        self.backups().needed().contains(image)
    }

    fn find_address(
        &self,
        cluster: &str,
        requested: Option<Ipv4Addr>,
        promised: &[Ipv4Addr],
    ) -> Result<Ipv4Addr, DataPlaneError> {
        let wrap = if requested.is_some() { refused } else { failed };
        self.0.find_address(cluster, requested, promised).map_err(wrap)
    }

    fn create(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let node = self.0.create_managed(cluster, options, address).map_err(failed)?;
        self.placed(cluster, node)
    }

    fn restore(
        &self,
        cluster: &str,
        options: CloudHsmOptions,
        image: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let made = self.0.restore_managed(cluster, options, image, address);
        self.placed(cluster, made.map_err(failed)?)
    }

    fn add_node(&self, cluster: &str, address: Option<Ipv4Addr>) -> Result<PlacedNode, DataPlaneError> {
        let node = self.0.add_managed(cluster, address).map_err(failed)?;
        self.placed(cluster, node)
    }

    fn remove_node(&self, cluster: &str, node: NodeId) -> Result<(), DataPlaneError> {
        // The daemon refuses this if no other node serves.
        self.0.remove_managed(cluster, node).map_err(refused)
    }

    fn close(&self, cluster: &str, keep: bool) -> Result<(), DataPlaneError> {
        self.0.remove_cluster(cluster, keep).map_err(failed)
    }

    fn certificates(&self, cluster: &str) -> Result<shapes::Certificates, DataPlaneError> {
        let known = self.0.served(cluster).and_then(|service| service.certificates());
        let known = known
            .ok_or_else(|| DataPlaneError::Failed(format!("cluster {cluster} has no certificates now")))?;
        Ok(shapes::Certificates {
            cluster_csr: known.csr,
            hsm_certificate: known.hsm,
            aws_hardware_certificate: known.aws_hardware,
            manufacturer_hardware_certificate: known.manufacturer_hardware,
            cluster_certificate: known.cluster,
        })
    }

    fn initialize(&self, cluster: &str, signed: &str, anchor: &str) -> Result<(), DataPlaneError> {
        self.0.initialize_cluster(cluster, signed, anchor).map(drop).map_err(refused)
    }

    fn is_activated(&self, cluster: &str) -> bool {
        self.0.status_of(cluster).is_some_and(|status| status.initialized)
    }

    fn change_kind(&self, cluster: &str, options: CloudHsmOptions) -> Result<(), DataPlaneError> {
        let present = self.0.status_of(cluster).map(|status: ClusterStatus| status.cloudhsm_options);
        let cloudhsm_options = present.unwrap_or_default().moved_to(options.hsm, options.mode);
        self.0.set_cloudhsm_options(cluster, cloudhsm_options).map_err(failed)
    }

    fn back_up(&self, cluster: &str, reason: BackupReason) -> Result<BackupInfo, DataPlaneError> {
        self.0.back_up(cluster, reason).map_err(failed)
    }

    fn images(&self) -> Vec<Arc<BackupInfo>> {
        self.backups().list(None)
    }

    fn certificate_in(&self, image: &str) -> Result<Option<String>, DataPlaneError> {
        self.backups().certificate_in(image).map_err(failed)
    }

    fn copy_image(&self, id: &str, origin: BackupOrigin) -> Result<BackupInfo, DataPlaneError> {
        self.backups().copy_for(id, origin).map_err(failed)
    }

    fn delete_image(&self, id: &str, at: u64) -> Result<BackupInfo, DataPlaneError> {
        self.backups().delete_at(id, at).map_err(failed)
    }

    fn undelete_image(&self, id: &str) -> Result<BackupInfo, DataPlaneError> {
        self.backups().undelete(id).map_err(failed)
    }

    fn keep_image(&self, id: &str, forever: bool) -> Result<BackupInfo, DataPlaneError> {
        self.backups().keep(id, forever).map_err(failed)
    }

    fn govern(&self, clusters: &[String]) {
        self.backups().leave(clusters);
    }
}

fn refused(error: impl std::error::Error) -> DataPlaneError {
    DataPlaneError::Refused(error.to_string())
}

fn failed(error: impl std::error::Error) -> DataPlaneError {
    DataPlaneError::Failed(error.to_string())
}
