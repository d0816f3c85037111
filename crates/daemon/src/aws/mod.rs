//! The AWS APIs in the daemon: their records, their server, and the threads that work for them.

mod config;
pub(crate) mod data_plane;
pub(crate) mod kms;
pub(crate) mod service_clusters;
pub(crate) mod xks;

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use strongroom_aws::{ApiServer, Clock, Service, Timestamp, https};
use strongroom_aws_cloudhsm::resources::{ResourceManager, SystemClock};
use strongroom_aws_kms::{Kms, KmsConfig};
use strongroom_aws_private_ca::{PrivateCa, PrivateCaConfig};
use strongroom_daemon_home::Home;
use strongroom_store::{RecordsError, SledStore, Store, StoreError, StoreFollower};

use crate::ClusterManager;
use crate::aws::data_plane::RealPlane;
use crate::aws::kms::KmsClusters;
use crate::aws::service_clusters::ServiceCluster;
pub(crate) use config::AwsConfig;
use strongroom_daemon_home::AwsApi;
use strongroom_daemon_machines::AdoptError;

use crate::manager::StartError;
use config::XksProxy;

/// How long the daemon's end waits for a node that is being made or removed.
const GRACE: Duration = Duration::from_secs(10);

/// Why the AWS APIs can't be served.
#[derive(Debug, thiserror::Error)]
pub enum AwsError {
    /// An API can't start.
    #[error("the AWS API with records in {}: {problem}", path.display())]
    Api {
        /// The directory of its records.
        path: PathBuf,
        /// The error, and what to do.
        problem: Box<ApiError>,
    },
    /// Their clusters or records can't move to etcd.
    #[error(transparent)]
    Start(#[from] StartError),
}

impl AwsError {
    fn at(path: &Path, problem: impl Into<ApiError>) -> Self {
        Self::Api { path: path.to_owned(), problem: Box::new(problem.into()) }
    }
}

/// Why one API can't start.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error(transparent)]
    Server(#[from] strongroom_aws::StartError),
    #[error(transparent)]
    ProxyAuthorities(#[from] https::CaFileError),
    #[error(transparent)]
    Thread(#[from] io::Error),
}

/// The AWS APIs of a daemon. Their clusters and backups are kept up to date even if the configuration doesn't enable the APIs.
pub(crate) struct Aws {
    /// The threads that follow other machines.
    followers: Vec<StoreFollower>,
    resources: Arc<ResourceManager>,
    served: Option<Served>,
    /// Disconnected when the threads of [`work`] have ended.
    workers: Receiver<()>,
}

/// What exists only if the configuration enables the APIs.
struct Served {
    server: ApiServer,
    kms: Arc<Kms>,
    private_ca: Arc<PrivateCa>,
}

/// The clock of KMS and Private CA. Fault plans move it with that of the HSMs, so that tests needn't wait for deletions, rotations and
/// the end of certificates.
struct MovedClock(Arc<ClusterManager>);

impl Aws {
    /// Opens the APIs' records if they exist or the APIs are configured, and starts the server if it's configured.
    pub(crate) fn start(
        home: &Home,
        manager: &Arc<ClusterManager>,
        config: Option<AwsConfig>,
    ) -> Result<Option<Self>, AwsError> {
        let (path, stores) = (home.records_of(AwsApi::CloudHsm), manager.stores());
        // On several machines, each can have HSMs that the API of another creates.
        if config.is_none() && !path.exists() && stores.is_none() {
            return Ok(None);
        }
        if stores.is_some() {
            // Other machines use the records and the clusters together.
            manager.share_managed()?;
            for api in [AwsApi::Kms, AwsApi::PrivateCa] {
                if config.is_none() && home.records_of(api).exists() {
                    open_records(manager, api)?;
                }
            }
        }
        let store = open_records(manager, AwsApi::CloudHsm)?;
        let rules = config.as_ref().map(|config| config.resources.clone()).unwrap_or_default();
        let plane = Arc::new(RealPlane::new(manager));
        let resources = ResourceManager::open(Arc::clone(&store), plane, Arc::new(SystemClock), rules)
            .map_err(|error| AwsError::at(&path, error))?;
        let resources = Arc::new(resources);
        let followed = Arc::clone(&resources);
        let follower = StoreFollower::start(&store, move || followed.catch_up());
        let mut followers = Vec::from_iter(follower.map_err(|error| AwsError::at(&path, error))?);
        let (running, workers) = channel();
        let mut served = None;
        if let Some(config) = config {
            let (kms, of_kms) = open_kms(home, manager, &resources, &config)?;
            let (private_ca, of_private_ca) = open_private_ca(home, manager, &config)?;
            followers.extend(of_kms.into_iter().chain(of_private_ca));
            let services: Vec<Arc<dyn Service>> = vec![resources.clone(), kms.clone(), private_ca.clone()];
            let server =
                ApiServer::start(config.api, services).map_err(|error| AwsError::at(&path, error))?;
            private_ca.listens_at(server.local_addr());
            manager.service_certificates().add_private_ca(&private_ca);
            tracing::info!(
                "serving the AWS APIs of CloudHSM, KMS and Private CA at http://{}",
                server.local_addr()
            );
            work("kms", &kms, Kms::run, &running)
                .and_then(|()| work("private-ca", &private_ca, PrivateCa::run, &running))
                .map_err(|error| AwsError::at(&path, error))?;
            served = Some(Served { server, kms, private_ca });
        }
        work("aws-hsms", &resources, ResourceManager::run, &running)
            .map_err(|error| AwsError::at(&path, error))?;
        Ok(Some(Self { followers, resources, served, workers }))
    }

    /// Returns the address of the APIs.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.served.as_ref().map(|served| served.server.local_addr())
    }
}

impl Drop for Aws {
    /// Stops the server, then the workers. What they can't finish in time is repeated after the next start.
    fn drop(&mut self) {
        let services = self.served.take().map(|Served { server, kms, private_ca }| {
            server.stop();
            (kms, private_ca)
        });
        self.resources.close();
        if let Some((kms, private_ca)) = &services {
            kms.close();
            private_ca.close();
        }
        if self.workers.recv_timeout(GRACE) == Err(RecvTimeoutError::Timeout) {
            tracing::warn!("an HSM is still being created or deleted: the next start continues with it");
        }
        // Until here, other machines leave the HSMs of this one to it.
        self.followers.clear();
    }
}

impl Clock for MovedClock {
    fn now(&self) -> Timestamp {
        Timestamp::now().plus_seconds(self.0.hsm_clock().moved_by())
    }
}

/// Starts the thread that does a service's own work. It holds `running` until it ends.
fn work<T: Send + Sync + 'static>(
    name: &str,
    service: &Arc<T>,
    run: fn(&T),
    running: &Sender<()>,
) -> io::Result<()> {
    let (service, running) = (Arc::clone(service), running.clone());
    let run = move || {
        let _running = running;
        run(&service);
    };
    std::thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}

/// Opens records of the API: in etcd if the clusters are there, else in the home directory.
fn open_records(manager: &ClusterManager, api: AwsApi) -> Result<Arc<dyn Store>, AwsError> {
    let path = &manager.home().records_of(api);
    match manager.stores() {
        Some(stores) => stores.adopt_records(api).map_err(|error| match error {
            AdoptError::Copy(error) => AwsError::at(path, error),
            AdoptError::Setup(error) => AwsError::Start(error.into()),
        }),
        None => {
            let store = SledStore::open(path);
            let store = store.map_err(|error| AwsError::at(path, with_remedy(error, path)))?;
            Ok(Arc::new(store))
        }
    }
}

/// Replaces the advice for damaged clusters by one for these records, which no backup has.
fn with_remedy(error: StoreError, path: &Path) -> StoreError {
    let remedy = format!(
        "restore {0} and {0}.witness from a copy of the home directory, or move both away to begin without records",
        path.display()
    );
    match error {
        StoreError::Damaged { file, what, .. } => StoreError::Damaged { file, what, remedy },
        StoreError::Behind { file, have, acknowledged, .. } => {
            StoreError::Behind { file, have, acknowledged, remedy }
        }
        error => error,
    }
}

/// Opens KMS, and makes it follow other machines.
fn open_kms(
    home: &Home,
    manager: &Arc<ClusterManager>,
    resources: &Arc<ResourceManager>,
    config: &AwsConfig,
) -> Result<(Arc<Kms>, Option<StoreFollower>), AwsError> {
    let path = home.records_of(AwsApi::Kms);
    let store = open_records(manager, AwsApi::Kms)?;
    let proxies = config.xks_proxies.iter().map(XksProxy::read).collect::<Result<_, _>>();
    let proxies = proxies.map_err(|error| AwsError::at(&path, error))?;
    let kms_config = KmsConfig {
        regions: config.resources.regions.clone(),
        transition_delay_seconds: config.resources.transition_delay_seconds,
        proxies,
        trail: home.trail(),
    };
    let clusters = Arc::new(KmsClusters::new(manager, resources));
    let clock = Arc::new(MovedClock(Arc::clone(manager)));
    let kms = Kms::open(Arc::clone(&store), clusters, clock, manager.kms_key(), kms_config);
    let kms = Arc::new(kms.map_err(|error| AwsError::at(&path, error))?);
    let followed = Arc::clone(&kms);
    let catch_up = move || followed.catch_up();
    let follower = StoreFollower::start(&store, catch_up).map_err(|error| AwsError::at(&path, error))?;
    Ok((kms, follower))
}

/// Opens Private CA, and makes it follow other machines.
fn open_private_ca(
    home: &Home,
    manager: &Arc<ClusterManager>,
    config: &AwsConfig,
) -> Result<(Arc<PrivateCa>, Option<StoreFollower>), AwsError> {
    let path = home.records_of(AwsApi::PrivateCa);
    let store = open_records(manager, AwsApi::PrivateCa)?;
    let config = PrivateCaConfig {
        regions: config.resources.regions.clone(),
        transition_delay_seconds: config.resources.transition_delay_seconds,
        revocation_url: config.revocation_url.clone(),
    };
    let clock = Arc::new(MovedClock(Arc::clone(manager)));
    let connect = ServiceCluster::PRIVATE_CA.lazy_hsm(manager, manager.private_ca_password());
    let opened = PrivateCa::open(Arc::clone(&store), connect, clock, config);
    let opened = Arc::new(opened.map_err(|error| AwsError::at(&path, error))?);
    let followed = Arc::clone(&opened);
    let follower = StoreFollower::start(&store, move || followed.catch_up());
    Ok((opened, follower.map_err(|error| AwsError::at(&path, error))?))
}
