//! The AWS APIs in the daemon: their records, their server, and the threads that work for them.

mod config;
mod data_plane;
mod error;
mod kms;
mod opening;
mod records;
mod service_clusters;
mod xks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use strongroom_aws::{ApiServer, Clock, HostedService, Service, SystemClock, Timestamp};
use strongroom_aws_cloudhsm::resources::ResourceManager;
use strongroom_daemon_home::AwsApi;
use strongroom_store::{Store, StoreFollower};

pub(crate) use self::config::AwsConfig;
pub use self::error::AwsError;
pub(crate) use self::xks::{XksConfig, XksError};

use self::data_plane::RealPlane;
use self::error::ApiError;
use self::opening::{open_kms, open_private_ca};
use self::records::open_records;
use crate::manager::ClusterManager;

/// How long the daemon's end waits for a node that is being made or removed.
const GRACE: Duration = Duration::from_secs(10);

/// The AWS APIs of a daemon. CloudHSM's clusters and backups are kept up to date even if the configuration
/// doesn't enable the APIs.
pub(crate) struct Aws {
    services: Vec<Arc<dyn HostedService>>,
    /// The threads that follow other machines.
    followers: Vec<StoreFollower>,
    server: Option<ApiServer>,
    /// Disconnects when all workers have ended. It's `None` until they start.
    workers: Option<Receiver<()>>,
}

/// The clock of KMS and Private CA. Fault plans move it with that of the HSMs, so that tests needn't wait for
/// deletions, rotations and the end of certificates.
struct MovedClock(Arc<ClusterManager>);

impl Aws {
    /// Opens the APIs' records if they exist or the APIs are configured, and starts the server if it's
    /// configured.
    pub(crate) fn start(manager: &Arc<ClusterManager>, config: Option<AwsConfig>) -> Result<Self, AwsError> {
        let mut aws = Self { services: Vec::new(), followers: Vec::new(), server: None, workers: None };
        let (home, is_shared) = (manager.home(), manager.stores().is_some());
        let path = home.records_of(AwsApi::CloudHsm);
        // On several machines, each can have HSMs that the API of another creates.
        if config.is_none() && !path.exists() && !is_shared {
            return Ok(aws);
        }
        if is_shared {
            // Other machines use the records and the clusters together.
            manager.share_managed()?;
            for api in [AwsApi::Kms, AwsApi::PrivateCa] {
                if config.is_none() && home.records_of(api).exists() {
                    open_records(manager, api)?;
                }
            }
        }
        let resources = aws.add(manager, AwsApi::CloudHsm, |store| {
            let rules = config.as_ref().map(|config| config.resources.clone()).unwrap_or_default();
            Ok(ResourceManager::open(store, Arc::new(RealPlane::new(manager)), Arc::new(SystemClock), rules)?)
        })?;
        if let Some(config) = config {
            aws.add(manager, AwsApi::Kms, |store| {
                open_kms(store, manager, Some(&resources), &config, Arc::new(MovedClock(Arc::clone(manager))))
            })?;
            let private_ca = aws.add(manager, AwsApi::PrivateCa, |store| {
                open_private_ca(store, manager, &config, Arc::new(MovedClock(Arc::clone(manager))))
            })?;
            let services =
                aws.services.iter().map(|service| Arc::clone(service) as Arc<dyn Service>).collect();
            let server =
                ApiServer::start(config.api, services).map_err(|error| AwsError::at(&path, error))?;
            private_ca.listens_at(server.local_addr());
            tracing::info!(
                "serving the AWS APIs of CloudHSM, KMS and Private CA at http://{}",
                server.local_addr()
            );
            aws.server = Some(server);
        }
        let (running, workers) = channel();
        aws.workers = Some(workers);
        let started = aws.services.iter().try_for_each(|service| start_worker(service, running.clone()));
        drop(running);
        started.map_err(|error| AwsError::at(&path, error))?;
        Ok(aws)
    }

    /// Opens a service on its records, and makes it follow other machines.
    fn add<S: HostedService + 'static>(
        &mut self,
        manager: &ClusterManager,
        api: AwsApi,
        open: impl FnOnce(Arc<dyn Store>) -> Result<S, ApiError>,
    ) -> Result<Arc<S>, AwsError> {
        let path = manager.home().records_of(api);
        let service =
            Arc::new(open(open_records(manager, api)?).map_err(|error| AwsError::at(&path, error))?);
        let followed = Arc::clone(&service);
        let follower = StoreFollower::start(service.store(), move || followed.catch_up());
        self.followers.extend(follower.map_err(|error| AwsError::at(&path, error))?);
        self.services.push(service.clone());
        Ok(service)
    }

    /// Returns the services that run.
    pub(crate) fn services(&self) -> &[Arc<dyn HostedService>] {
        &self.services
    }

    /// Returns the address of the APIs, if they are served.
    pub(crate) fn address(&self) -> Option<SocketAddr> {
        self.server.as_ref().map(ApiServer::local_addr)
    }
}

impl Drop for Aws {
    /// Stops the server, then the workers. What they can't finish in time is repeated after the next start.
    fn drop(&mut self) {
        drop(self.server.take());
        self.services.iter().for_each(|service| service.worker().stop());
        if self
            .workers
            .as_ref()
            .is_some_and(|workers| workers.recv_timeout(GRACE) == Err(RecvTimeoutError::Timeout))
        {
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

/// Starts the thread for a service's background work. It holds `running` until it ends.
fn start_worker(service: &Arc<dyn HostedService>, running: Sender<()>) -> std::io::Result<()> {
    let (service, name) = (Arc::clone(service), service.api().name);
    let run = move || {
        let _running = running;
        service.run();
    };
    std::thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}
