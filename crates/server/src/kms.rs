//! The clusters and the clock of the daemon, as KMS needs them.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_aws::{AccountId, Caller, Clock, Region, Timestamp};
use strongroom_client::{ClusterConfig, Endpoint, Tls, TlsFiles};
use strongroom_control_plane::resources::ResourceManager;
use strongroom_control_plane::shapes::{ClusterState, DescribeClustersInput, HsmState};
use strongroom_kms::{Clusters, CustomerCluster, KMS_CLUSTER, KMS_USER};
use strongroom_model::{Blob, CloudHsmOptions, Profile, Role, UserName};
use strongroom_tls::TlsError;

use crate::cluster_service::ClusterService;
use crate::control::{ClusterStatus, CreateCluster, NodeStatus};
use crate::files::FileError;
use crate::{Daemon, DaemonError, files};

/// The number of nodes of KMS's own cluster: one can fail.
const NODES: u16 = 2;
/// How long a machine may need to open a cluster that another has created.
const PATIENCE: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(50);

/// The clusters of a daemon, and the records of the customers' clusters.
pub(crate) struct KmsClusters {
    daemon: Arc<Daemon>,
    resources: Arc<ResourceManager>,
}

/// Why KMS can't reach a cluster.
#[derive(Debug, thiserror::Error)]
enum ReachError {
    #[error("it was removed")]
    Removed,
    #[error(transparent)]
    AnchorFile(#[from] FileError),
    #[error(transparent)]
    Anchor(#[from] TlsError),
    #[error(transparent)]
    Daemon(#[from] DaemonError),
}

impl KmsClusters {
    pub(crate) fn new(daemon: &Arc<Daemon>, resources: &Arc<ResourceManager>) -> Self {
        Self { daemon: Arc::clone(daemon), resources: Arc::clone(resources) }
    }

    /// Returns how to reach the nodes of a cluster: by sockets those on this machine, and by TLS others, which `anchor` certifies.
    fn config(&self, name: &str, nodes: &[NodeStatus], anchor: Option<&str>) -> ClusterConfig {
        let endpoint = |node: &NodeStatus| match (&node.machine, node.address) {
            (None, _) => Some(Endpoint::Unix(self.daemon.home().socket(name, node.node))),
            (Some(_), Some(address)) if anchor.is_some() => {
                Some(Endpoint::Tcp { host: address.ip().to_string(), port: address.port() })
            }
            _ => None,
        };
        let nodes: Vec<_> = nodes.iter().filter_map(endpoint).collect();
        let is_remote = nodes.iter().any(|node| matches!(node, Endpoint::Tcp { .. }));
        let tls = anchor.filter(|_| is_remote).and_then(|anchor| {
            let tls = self.tls(name, anchor);
            tls.inspect_err(|problem| {
                tracing::warn!("the certificate of cluster {name} can't be used: {problem}")
            })
            .ok()
        });
        ClusterConfig { tls, ..ClusterConfig::new(name, nodes) }
    }

    /// Returns the settings for nodes that a customer's certificate certifies. The client reads it from a file.
    fn tls(&self, name: &str, anchor: &str) -> Result<Tls, ReachError> {
        let path = self.daemon.home().shared().join(name).with_extension("crt");
        if fs::read(&path).ok().as_deref() != Some(anchor.as_bytes()) {
            files::replace(&path, anchor.as_bytes(), files::PRIVATE)
                .map_err(|error| FileError::Replace { path: path.clone(), error })?;
        }
        Ok(Tls::load(TlsFiles { ca: path, own: None, tls12: false })?)
    }

    /// Waits until the cluster is served here, which another machine has just created.
    fn wait_for(&self, name: &str) -> Result<ClusterStatus, ReachError> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match self.daemon.status_of(name) {
                Some(status) => return Ok(status),
                None if Instant::now() < deadline => std::thread::sleep(PAUSE),
                None => return Err(ReachError::Removed),
            }
        }
    }

    /// Returns how to reach KMS's own cluster. Creates the cluster, and a node on this machine, if they don't exist.
    fn open_own(&self, password: &str) -> Result<ClusterConfig, ReachError> {
        if self.daemon.served(KMS_CLUSTER).is_none() {
            let password = Blob::from(password.as_bytes());
            let wanted = CreateCluster {
                name: KMS_CLUSTER.to_owned(),
                nodes: NODES,
                profile: Profile::Standard,
                cloudhsm_options: CloudHsmOptions::default(),
                officer_password: Some(password.clone()),
                crypto_users: vec![(user_name(), password)],
                uninitialized: false,
                own_ca: false,
            };
            match self.daemon.create_cluster(wanted) {
                Ok(_) | Err(DaemonError::Exists) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let mut status = self.wait_for(KMS_CLUSTER)?;
        if !status.nodes.iter().any(|node| node.machine.is_none()) {
            // Each machine has a node, so that its calls don't need the network.
            self.daemon.add_managed(KMS_CLUSTER, None)?;
            status = self.wait_for(KMS_CLUSTER)?;
        }
        Ok(self.config(KMS_CLUSTER, &status.nodes, None))
    }
}

impl Clusters for KmsClusters {
    fn own(&self, password: &str) -> Result<ClusterConfig, String> {
        self.open_own(password).map_err(|error| error.to_string())
    }

    fn find(&self, account: &AccountId, region: &Region, id: &str) -> Option<CustomerCluster> {
        let caller = Caller::new(account.clone(), region.clone(), "");
        let input = DescribeClustersInput::one(id.parse().ok()?);
        let clusters = self.resources.describe_clusters(&caller, input).ok()?.items;
        let cluster = clusters.into_iter().find(|cluster| cluster.state != ClusterState::Deleted)?;
        let active = cluster.hsms.iter().filter(|hsm| hsm.state == HsmState::Active);
        let zones =
            active.filter_map(|hsm| Some(hsm.availability_zone.as_ref()?.as_str().to_owned())).collect();
        let service = self.daemon.served(id);
        let certificates = service.as_ref().and_then(|service| service.certificates());
        let nodes = service.as_ref().map(|service| service.status().nodes).unwrap_or_default();
        let anchor = certificates.as_ref().and_then(|known| known.trust_anchor.clone());
        let (has_user, is_user_logged_in) = service.as_deref().map(user).unwrap_or_default();
        Some(CustomerCluster {
            is_active: matches!(
                cluster.state,
                ClusterState::Active | ClusterState::UpdateInProgress | ClusterState::Degraded
            ),
            zones,
            config: self.config(id, &nodes, anchor.as_deref()),
            anchor,
            certificate: certificates.and_then(|known| known.cluster),
            has_user,
            is_user_logged_in,
        })
    }
}

/// Returns whether a cluster has KMS's user, and whether somebody is logged in as that.
fn user(service: &ClusterService) -> (bool, bool) {
    service.cluster().user_state(Role::CryptoUser, &user_name())
}

fn user_name() -> UserName {
    KMS_USER.parse().expect("the constant is a valid name")
}

/// The clock of KMS. Fault plans move it with that of the HSMs, so that tests needn't wait for deletions and rotations.
pub(crate) struct KmsClock(pub(crate) Arc<Daemon>);

impl Clock for KmsClock {
    fn now(&self) -> Timestamp {
        Timestamp::now().plus_seconds(self.0.hsm_clock().moved_by())
    }
}
