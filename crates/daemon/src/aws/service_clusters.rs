//! The clusters in which KMS and Private CA have their keys, and how these services reach a cluster's nodes.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_aws::hsm::{Hsm, LazyHsm};
use strongroom_aws_kms::KMS_USER;
use strongroom_aws_private_ca::CA_USER;
use strongroom_client::{ClusterConfig, Endpoint, Tls, TlsFiles};
use strongroom_daemon_control::{ClusterStatus, CreateCluster, NodeStatus, Part};
use strongroom_daemon_home::files;
use strongroom_daemon_home::files::FileError;
use strongroom_model::{Blob, CA_CLUSTER, CloudHsmOptions, KMS_CLUSTER, Profile, Role, UserName};
use strongroom_node::UserOverview;
use strongroom_node::state::Replica;
use strongroom_tls::TlsError;

use crate::manager::{ClusterManager, ManagerError};

/// The number of nodes of a service's cluster: one can fail.
const NODES: u16 = 2;
/// How long a machine may need to open a cluster that another has created.
const PATIENCE: Duration = Duration::from_secs(20);
const PAUSE: Duration = Duration::from_millis(50);

/// The cluster of a service of AWS.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServiceCluster {
    name: &'static str,
    user: &'static str,
}

/// Why a service can't reach a cluster.
#[derive(Debug, thiserror::Error)]
enum ReachError {
    #[error("it was removed")]
    Removed,
    #[error(transparent)]
    AnchorFile(#[from] FileError),
    #[error(transparent)]
    Anchor(#[from] TlsError),
    #[error(transparent)]
    ClusterManager(#[from] ManagerError),
}

impl ServiceCluster {
    pub(crate) const KMS: Self = Self { name: KMS_CLUSTER, user: KMS_USER };
    pub(crate) const PRIVATE_CA: Self = Self { name: CA_CLUSTER, user: CA_USER };

    /// Returns the service's crypto user.
    pub(crate) fn user(self) -> UserName {
        self.user.parse().expect("the constants are valid names")
    }

    /// Returns the service's connection to the cluster. Its first use creates the cluster with this password.
    pub(crate) fn lazy_hsm(self, manager: &Arc<ClusterManager>, password: Blob) -> LazyHsm {
        // An earlier version may have locked a user, which would be a trouble until the first use.
        let users = manager.served(self.name).map(|service| service.cluster().read(Replica::user_overview));
        if users.iter().flatten().any(UserOverview::is_locked) {
            self.set_passwords(manager, &password);
        }
        let opener = Arc::clone(manager);
        let connect = move || {
            let config = self.open(&opener, &password).map_err(|error| error.to_string())?;
            Ok(Hsm::new(config, self.user(), password.clone()))
        };
        let checked = Arc::clone(manager);
        let part = Part::Cluster(self.name.to_owned());
        LazyHsm::new(connect, user_epoch(manager, self.name, self.user()))
            .missing_if(move || checked.problem_of(&part).is_some_and(|problem| problem.is_lost()))
    }

    /// Returns how to reach the cluster. Creates it with this password, and a node on this machine, if they
    /// don't exist.
    fn open(self, manager: &ClusterManager, password: &Blob) -> Result<ClusterConfig, ReachError> {
        if manager.served(self.name).is_none() {
            let wanted = CreateCluster {
                name: self.name.to_owned(),
                nodes: NODES,
                profile: Profile::Standard,
                cloudhsm_options: CloudHsmOptions::default(),
                officer_password: Some(password.clone()),
                crypto_users: vec![(self.user(), password.clone())],
                uninitialized: false,
                password_reset: None,
                own_ca: false,
            };
            match manager.create_cluster(wanted) {
                Ok(_) | Err(ManagerError::Exists) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let mut status = self.wait(manager)?;
        if !status.nodes.iter().any(|node| node.machine.is_none()) {
            // Each machine has a node, so that its calls don't need the network.
            manager.add_managed(self.name, None)?;
            status = self.wait(manager)?;
        }
        self.set_passwords(manager, password);
        Ok(client_config(manager, self.name, &status.nodes, None))
    }

    /// Gives the cluster's users this password, and exempts them from locks. A failure is only logged,
    /// because the login can work nevertheless, for example on a full disk.
    fn set_passwords(self, manager: &ClusterManager, password: &Blob) {
        if let Some(service) = manager.served(self.name)
            && let Err(error) = service.set_service_passwords(self.user(), password)
        {
            tracing::warn!("the passwords of cluster {} can't be set: {error}", self.name);
        }
    }

    /// Waits until the cluster is served here, which another machine has just created.
    fn wait(self, manager: &ClusterManager) -> Result<ClusterStatus, ReachError> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match manager.status_of(self.name) {
                Some(status) => return Ok(status),
                None if Instant::now() < deadline => std::thread::sleep(PAUSE),
                None => return Err(ReachError::Removed),
            }
        }
    }
}

/// Returns a function that reads the login epoch of a crypto user.
pub(crate) fn user_epoch(
    manager: &Arc<ClusterManager>,
    cluster: &str,
    user: UserName,
) -> impl Fn() -> Option<u64> + use<> {
    let (manager, cluster) = (Arc::clone(manager), cluster.to_owned());
    move || manager.served(&cluster)?.cluster().user_epoch(Role::CryptoUser, &user)
}

/// Returns how to reach the nodes of a cluster: by sockets those on this machine, and by TLS others, which
/// `anchor` certifies.
pub(crate) fn client_config(
    manager: &ClusterManager,
    name: &str,
    nodes: &[NodeStatus],
    anchor: Option<&str>,
) -> ClusterConfig {
    let endpoint = |node: &NodeStatus| match (&node.machine, node.address) {
        (None, _) => Some(Endpoint::Unix(manager.home().socket(name, node.node))),
        (Some(_), Some(address)) if anchor.is_some() => {
            Some(Endpoint::Tcp { host: address.ip().to_string(), port: address.port() })
        }
        _ => None,
    };
    let nodes: Vec<_> = nodes.iter().filter_map(endpoint).collect();
    let is_remote = nodes.iter().any(|node| matches!(node, Endpoint::Tcp { .. }));
    let tls = anchor.filter(|_| is_remote).and_then(|anchor| {
        let tls = tls(manager, name, anchor);
        tls.inspect_err(|problem| {
            tracing::warn!("the certificate of cluster {name} can't be used: {problem}")
        })
        .ok()
    });
    ClusterConfig { tls, ..ClusterConfig::new(name, nodes) }
}

/// Returns the settings for nodes that a customer's certificate certifies. The client reads it from a file.
fn tls(manager: &ClusterManager, name: &str, anchor: &str) -> Result<Tls, ReachError> {
    let path = manager.home().shared().join(name).with_extension("crt");
    if fs::read(&path).ok().as_deref() != Some(anchor.as_bytes()) {
        files::replace(&path, anchor.as_bytes(), files::PRIVATE)
            .map_err(|error| FileError::Replace { path: path.clone(), error })?;
    }
    Ok(Tls::load(TlsFiles { ca: path, own: None, tls12: false })?)
}
