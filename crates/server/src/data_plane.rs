//! The daemon's clusters as the AWS API needs them.

use std::net::Ipv4Addr;
use std::sync::Arc;

use strongroom_control_plane::resources::{
    BackupTrigger, DataPlane, DataPlaneError, Image, Kind, Origin, PlacedNode,
};
use strongroom_control_plane::shapes;
use strongroom_model::{CloudHsmOptions, HsmType, Mode, NodeId};

use crate::Daemon;
use crate::backups::Backups;
use crate::control::{BackupInfo, BackupOrigin, BackupReason, ClusterStatus, NodeState, NodeStatus};

/// Returns whether a cluster has its name from the AWS API, which also decides on its nodes.
pub fn is_managed(cluster: &str) -> bool {
    cluster.parse::<shapes::ClusterId>().is_ok()
}

/// The clusters of a daemon, and the backups in its home directory.
pub(crate) struct RealPlane(Arc<Daemon>);

impl RealPlane {
    pub(crate) fn new(daemon: &Arc<Daemon>) -> Self {
        Self(Arc::clone(daemon))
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

impl DataPlane for RealPlane {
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
        kind: Kind,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let node = self.0.create_managed(cluster, cloudhsm_options(kind), address).map_err(failed)?;
        self.placed(cluster, node)
    }

    fn restore(
        &self,
        cluster: &str,
        kind: Kind,
        image: &str,
        address: Option<Ipv4Addr>,
    ) -> Result<PlacedNode, DataPlaneError> {
        let made = self.0.restore_managed(cluster, cloudhsm_options(kind), image, address);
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
        self.0.end_cluster(cluster, keep).map_err(failed)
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

    fn change_kind(&self, cluster: &str, kind: Kind) -> Result<(), DataPlaneError> {
        let quirks = self.0.status_of(cluster).map(|status: ClusterStatus| status.cloudhsm_options.quirks);
        let cloudhsm_options =
            CloudHsmOptions { quirks: quirks.unwrap_or_default(), ..cloudhsm_options(kind) };
        self.0.set_cloudhsm_options(cluster, cloudhsm_options).map_err(failed)
    }

    fn back_up(&self, cluster: &str, trigger: BackupTrigger) -> Result<Image, DataPlaneError> {
        let reason = match trigger {
            BackupTrigger::Activated => BackupReason::Activated,
            BackupTrigger::Adding => BackupReason::NodeAdded,
            BackupTrigger::Removing => BackupReason::NodeRemoved,
        };
        self.0.back_up(cluster, reason).map(image).map_err(failed)
    }

    fn images(&self) -> Vec<Image> {
        self.backups().list(None).into_iter().map(image).collect()
    }

    fn certificate_in(&self, image: &str) -> Result<Option<String>, DataPlaneError> {
        self.backups().certificate_in(image).map_err(failed)
    }

    fn copy_image(&self, id: &str, origin: &Origin) -> Result<Image, DataPlaneError> {
        let Origin { account, region, source_region, source_image: _, source_cluster, copied, seed_of } =
            origin.clone();
        let origin = BackupOrigin { account, region, source_region, source_cluster, copied, seed_of };
        self.backups().copy_for(id, origin).map(image).map_err(failed)
    }

    fn delete_image(&self, id: &str, at: u64) -> Result<Image, DataPlaneError> {
        self.backups().delete_at(id, at).map(image).map_err(failed)
    }

    fn undelete_image(&self, id: &str) -> Result<Image, DataPlaneError> {
        self.backups().undelete(id).map(image).map_err(failed)
    }

    fn keep_image(&self, id: &str, forever: bool) -> Result<Image, DataPlaneError> {
        self.backups().keep(id, forever).map(image).map_err(failed)
    }

    fn govern(&self, clusters: &[String]) {
        self.backups().leave(clusters);
    }
}

fn image(info: BackupInfo) -> Image {
    let source_image = info.source.clone().unwrap_or_default();
    Image {
        created: created(&info),
        id: info.id,
        cluster: info.cluster,
        number: info.number,
        kind: info.cloudhsm_options.map(kind),
        is_activated: info.users > 0,
        // A copy that `strongroom backup copy` made never expires.
        never_expires: info.never_expires || (info.source.is_some() && info.origin.is_none()),
        delete_at: info.delete_at,
        origin: info.origin.map(|origin| Origin {
            account: origin.account,
            region: origin.region,
            source_region: origin.source_region,
            source_image,
            source_cluster: origin.source_cluster,
            copied: origin.copied,
            seed_of: origin.seed_of,
        }),
    }
}

fn created(info: &BackupInfo) -> shapes::Timestamp {
    let millis = info.created.saturating_mul(1000).saturating_add(info.millis.into());
    shapes::Timestamp::from_millis(i64::try_from(millis).unwrap_or(i64::MAX))
}

fn kind(cloudhsm_options: CloudHsmOptions) -> Kind {
    Kind {
        hsm: match cloudhsm_options.hsm {
            HsmType::Hsm1 => shapes::HsmType::Hsm1Medium,
            HsmType::Hsm2m => shapes::HsmType::Hsm2mMedium,
        },
        mode: match cloudhsm_options.mode {
            Mode::Fips => shapes::ClusterMode::Fips,
            Mode::NonFips => shapes::ClusterMode::NonFips,
        },
    }
}

fn cloudhsm_options(kind: Kind) -> CloudHsmOptions {
    CloudHsmOptions {
        hsm: match kind.hsm {
            shapes::HsmType::Hsm1Medium => HsmType::Hsm1,
            shapes::HsmType::Hsm2mMedium => HsmType::Hsm2m,
        },
        mode: match kind.mode {
            shapes::ClusterMode::Fips => Mode::Fips,
            shapes::ClusterMode::NonFips => Mode::NonFips,
        },
        ..CloudHsmOptions::default()
    }
}

fn refused(error: impl std::error::Error) -> DataPlaneError {
    DataPlaneError::Refused(error.to_string())
}

fn failed(error: impl std::error::Error) -> DataPlaneError {
    DataPlaneError::Failed(error.to_string())
}
