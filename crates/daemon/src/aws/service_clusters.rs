//! The clusters in which KMS and Private CA keep their keys, and the client configuration with which these
//! services reach a cluster's nodes.

use std::fs;
use std::sync::Arc;
use std::time::{Duration, Instant};

use strongroom_aws::hsm::{self, Hsm, LazyHsm};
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

/// The number of nodes in a service's cluster. With two, the service survives the failure of one.
const NODE_COUNT: u16 = 2;
/// How long to wait until this machine serves a cluster that another machine has created.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The names of the cluster and the crypto user of KMS or Private CA.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServiceCluster {
    name: &'static str,
    user: &'static str,
}

/// Why a service can't reach a cluster.
#[derive(Debug, thiserror::Error)]
enum ConnectError {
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

    /// Returns the service's connection to its cluster. The connection's first use creates the cluster, with
    /// `password` for its users.
    pub(crate) fn lazy_hsm(self, manager: &Arc<ClusterManager>, password: Blob) -> LazyHsm {
        // An earlier version may have locked a user. Setting the passwords unlocks the user. Do that now, or
        // `strongroom status` would report the lock until the connection's first use.
        let users = manager.served(self.name).map(|service| service.cluster().read(Replica::user_overview));
        if users.iter().flatten().any(UserOverview::is_locked) {
            self.set_passwords(manager, &password);
        }

        let connect_manager = Arc::clone(manager);
        let connect = move || {
            let config = self.prepare(&connect_manager, &password).map_err(hsm::ConnectError::new)?;
            Ok(Hsm::new(config, self.user(), password.clone()))
        };
        let hsm = LazyHsm::new(connect, login_epoch_reader(manager, self.name, self.user()));

        let manager = Arc::clone(manager);
        let part = Part::Cluster(self.name.to_owned());
        hsm.missing_if(move || manager.problem_of(&part).is_some_and(|problem| problem.is_lost()))
    }

    /// Ensures that the cluster exists, has a node on this machine, and accepts `password`. Returns the
    /// client configuration for the cluster.
    fn prepare(self, manager: &ClusterManager, password: &Blob) -> Result<ClusterConfig, ConnectError> {
        if manager.served(self.name).is_none() {
            self.create(manager, password)?;
        }

        let mut status = self.wait_until_served(manager)?;
        let has_local_node = status.nodes.iter().any(|node| node.machine.is_none());
        if !has_local_node {
            // Add a node on this machine, so that the service's calls don't need the network.
            manager.add_managed(self.name, None)?;
            status = self.wait_until_served(manager)?;
        }

        self.set_passwords(manager, password);
        Ok(client_config(manager, self.name, &status.nodes, None))
    }

    /// Creates the cluster. Succeeds too if another thread or machine has just created it.
    fn create(self, manager: &ClusterManager, password: &Blob) -> Result<(), ManagerError> {
        let request = CreateCluster {
            name: self.name.to_owned(),
            nodes: NODE_COUNT,
            profile: Profile::Standard,
            cloudhsm_options: CloudHsmOptions::default(),
            officer_password: Some(password.clone()),
            crypto_users: vec![(self.user(), password.clone())],
            uninitialized: false,
            password_reset: None,
            own_ca: false,
        };

        match manager.create_cluster(request) {
            Ok(_) | Err(ManagerError::Exists) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Sets the password of the cluster's users, and exempts them from lockouts. A failure, such as a full
    /// disk, is only logged, because the login may still work.
    fn set_passwords(self, manager: &ClusterManager, password: &Blob) {
        if let Some(service) = manager.served(self.name)
            && let Err(error) = service.set_service_passwords(self.user(), password)
        {
            tracing::warn!("the passwords of cluster {} can't be set: {error}", self.name);
        }
    }

    /// Waits until this daemon serves the cluster, which takes a moment if another machine has created it.
    fn wait_until_served(self, manager: &ClusterManager) -> Result<ClusterStatus, ConnectError> {
        let deadline = Instant::now() + OPEN_TIMEOUT;
        loop {
            match manager.status_of(self.name) {
                Some(status) => return Ok(status),
                None if Instant::now() < deadline => std::thread::sleep(POLL_INTERVAL),
                None => return Err(ConnectError::Removed),
            }
        }
    }
}

/// Returns a function that reads a crypto user's login epoch, a counter that changes with the user's
/// password. A [`LazyHsm`] reconnects after each change.
pub(crate) fn login_epoch_reader(
    manager: &Arc<ClusterManager>,
    cluster: &str,
    user: UserName,
) -> impl Fn() -> Option<u64> + use<> {
    let manager = Arc::clone(manager);
    let cluster = cluster.to_owned();
    move || manager.served(&cluster)?.cluster().user_epoch(Role::CryptoUser, &user)
}

/// Returns the client configuration for a cluster. Local nodes are reached through their sockets. Nodes on
/// other machines are reached over TLS with `anchor`, the certificate of the cluster's CA in PEM. Without an
/// anchor, those nodes are left out.
pub(crate) fn client_config(
    manager: &ClusterManager,
    name: &str,
    nodes: &[NodeStatus],
    anchor: Option<&str>,
) -> ClusterConfig {
    let mut endpoints = Vec::new();
    for node in nodes {
        if node.machine.is_none() {
            endpoints.push(Endpoint::Unix(manager.home().socket(name, node.node)));
        } else if anchor.is_some()
            && let Some(address) = node.address
        {
            endpoints.push(Endpoint::Tcp { host: address.ip().to_string(), port: address.port() });
        }
    }

    let has_remote_node = endpoints.iter().any(|endpoint| matches!(endpoint, Endpoint::Tcp { .. }));
    let mut config = ClusterConfig::new(name, endpoints);
    if has_remote_node && let Some(anchor) = anchor {
        match load_tls(manager, name, anchor) {
            Ok(tls) => config.tls = Some(tls),
            Err(error) => tracing::warn!("the certificate of cluster {name} can't be used: {error}"),
        }
    }
    config
}

/// Returns TLS settings that trust the CA certificate `anchor`. The client reads trust anchors only from
/// files, so this function first saves the certificate in the data directory.
fn load_tls(manager: &ClusterManager, name: &str, anchor: &str) -> Result<Tls, ConnectError> {
    let path = manager.home().shared().join(name).with_extension("crt");
    if fs::read(&path).ok().as_deref() != Some(anchor.as_bytes()) {
        files::replace(&path, anchor.as_bytes(), files::PRIVATE)
            .map_err(|error| FileError::Replace { path: path.clone(), error })?;
    }

    Ok(Tls::load(TlsFiles { ca: path, own: None, tls12: false })?)
}
