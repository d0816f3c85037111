//! Starts and stops one instance of the AWS APIs: the services, the HTTP server and the worker threads.
//!
//! Each API keeps its resources as records in a store of its own. If that store can't be used, the API is
//! *unavailable*: its calls fail with the reason, while the other APIs keep working.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use strongroom_aws::{ApiServer, HostedService, Limits, Service};
use strongroom_aws_cloudhsm::resources::ResourceManager;
use strongroom_aws_kms::Kms;
use strongroom_daemon_home::AwsApi;
use strongroom_model::{CA_CLUSTER, KMS_CLUSTER};
use strongroom_store::{Store, StoreFollower};

use super::clock::ServiceClock;
use super::data_plane::DaemonDataPlane;
use super::error::ApiError;
use super::interceptor::AwsInterceptor;
use super::records::{OpenError, open_records, read_records};
use super::services::{open_kms, open_private_ca};
use super::{AwsConfig, AwsError, https};
use crate::manager::ClusterManager;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// How long stopping waits for a worker that is creating or removing a node.
const WORKER_STOP_GRACE: Duration = Duration::from_secs(10);

/// The APIs that are running. Dropping this value stops them.
///
/// If the CloudHSM API has records, its service runs even when the configuration doesn't enable the APIs,
/// because the service keeps its clusters and backups up to date.
#[derive(Default)]
pub(super) struct RunningApis {
    pub(super) services: Vec<(AwsApi, Arc<dyn HostedService>)>,
    pub(super) kms: Option<Arc<Kms>>,
    /// The APIs that couldn't start, with the reasons.
    pub(super) unavailable: Vec<(AwsApi, Arc<UnavailableError>)>,
    /// The server's handler for each API: the real service, or a stand-in that fails calls with the reason.
    handlers: Vec<Arc<dyn Service>>,
    /// The threads that apply other machines' changes to the records.
    followers: Vec<StoreFollower>,
    server: Option<ApiServer>,
    /// A channel that disconnects when all workers have exited. `None` until the workers start.
    workers_exited: Option<Receiver<()>>,
}

impl RunningApis {
    /// Opens the APIs' records if they exist or the APIs are configured, and starts the server if the APIs
    /// are configured.
    pub(super) fn start(manager: &Arc<ClusterManager>, config: Option<&AwsConfig>) -> Result<Self, AwsError> {
        let mut apis = Self::default();

        // Try to read lost records even if the APIs aren't configured. The attempt records the error, so that
        // `strongroom status` reports the loss.
        for api in [AwsApi::Kms, AwsApi::PrivateCa] {
            if config.is_none() && manager.has_lost_records(api) {
                apis.isolate_failure(api, read_records(manager, api))?;
            }
        }

        // Without a configuration, only the CloudHSM API's service runs, and only if that API has a store.
        // With etcd it always has one, because another machine's API can create HSMs on this machine.
        if config.is_none() && !manager.has_store(AwsApi::CloudHsm) {
            return Ok(apis);
        }

        if manager.uses_etcd() {
            // Move the APIs' clusters and records to etcd, because other machines need both. An API's records
            // move when they are opened. Without a configuration, KMS and Private CA don't start, so the loop
            // opens their records instead.
            manager.share_managed()?;
            for api in [AwsApi::Kms, AwsApi::PrivateCa] {
                if config.is_none() && manager.home().records_of(api).exists() {
                    apis.isolate_failure(api, read_records(manager, api))?;
                }
            }
        }

        let resources = apis.open_service(manager, AwsApi::CloudHsm, |store| {
            let resource_config = config.map(|config| config.resources.clone()).unwrap_or_default();
            let data_plane = Arc::new(DaemonDataPlane::new(manager));
            Ok(ResourceManager::open(store, data_plane, ServiceClock::new(manager, None), resource_config)?)
        })?;
        if let Some(config) = config {
            apis.serve(manager, config, resources.as_ref())?;
        }

        apis.start_workers().map_err(|error| api_error(manager, AwsApi::CloudHsm, error))?;
        Ok(apis)
    }

    /// Opens KMS and Private CA, and starts the HTTP server for all three APIs.
    fn serve(
        &mut self,
        manager: &Arc<ClusterManager>,
        config: &AwsConfig,
        resources: Option<&Arc<ResourceManager>>,
    ) -> Result<(), AwsError> {
        self.kms = self.open_service(manager, AwsApi::Kms, |store| {
            open_kms(store, manager, resources, config, ServiceClock::new(manager, Some(KMS_CLUSTER)))
        })?;
        let private_ca = self.open_service(manager, AwsApi::PrivateCa, |store| {
            open_private_ca(store, manager, config, ServiceClock::new(manager, Some(CA_CLUSTER)))
        })?;

        let tls = https::tls(manager, &config.api);
        let server = ApiServer::start_with_tls(
            config.api.clone(),
            self.handlers.clone(),
            Limits::default(),
            tls,
            Some(AwsInterceptor::new(manager)),
        )
        .map_err(|error| api_error(manager, AwsApi::CloudHsm, error))?;
        let address = server.local_addr();
        self.server = Some(server);

        if let Some(service) = private_ca {
            service.listens_at(address);
        }
        let scheme = if config.api.https { "https" } else { "http" };
        tracing::info!("serving the AWS APIs of CloudHSM, KMS and Private CA at {scheme}://{address}");
        Ok(())
    }

    /// Starts a thread for each service's background work.
    fn start_workers(&mut self) -> std::io::Result<()> {
        let (running, workers_exited) = channel();
        self.workers_exited = Some(workers_exited);

        for (_, service) in &self.services {
            start_worker(service, running.clone())?;
        }
        Ok(())
    }

    /// Returns the address of the APIs, if they are served.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        self.server.as_ref().map(ApiServer::local_addr)
    }

    /// Opens a service on its records, adds it to the running APIs, and makes it follow the changes of other
    /// machines. Returns `None` if the API is unavailable.
    fn open_service<S: HostedService + 'static>(
        &mut self,
        manager: &ClusterManager,
        api: AwsApi,
        open: impl FnOnce(Arc<dyn Store>) -> Result<S, ApiError>,
    ) -> Result<Option<Arc<S>>, AwsError> {
        let opened = open_records_if_key_is_right(manager, api)
            .and_then(|store| open(store).map_err(|error| OpenError::new(manager, api, error)));
        let Some(service) = self.isolate_failure(api, opened)?.map(Arc::new) else { return Ok(None) };

        let followed = Arc::clone(&service);
        let follower = StoreFollower::start(service.store(), move || followed.catch_up())
            .map_err(|error| api_error(manager, api, error))?;
        self.followers.extend(follower);

        self.services.push((api, service.clone()));
        self.handlers.push(service.clone());
        Ok(Some(service))
    }

    /// Keeps the failure of one API from stopping the others. If `api` is unavailable, records the reason,
    /// installs a stand-in for the service, and returns `None`. Only a fatal error is passed on.
    fn isolate_failure<T>(
        &mut self,
        api: AwsApi,
        opened: Result<T, OpenError>,
    ) -> Result<Option<T>, AwsError> {
        let problem = match opened {
            Ok(opened) => return Ok(Some(opened)),
            Err(OpenError::Fatal(error)) => return Err(error),
            Err(OpenError::Unavailable(problem)) => problem.logged(),
        };

        let stand_in = match api {
            AwsApi::CloudHsm => strongroom_aws_cloudhsm::unavailable,
            AwsApi::Kms => strongroom_aws_kms::unavailable,
            AwsApi::PrivateCa => strongroom_aws_private_ca::unavailable,
        };
        self.handlers.push(stand_in(problem.to_string()));
        self.unavailable.push((api, Arc::new(problem)));
        Ok(None)
    }
}

impl Drop for RunningApis {
    /// Stops the server, then the workers. Work that doesn't finish in time is retried after the next start.
    fn drop(&mut self) {
        drop(self.server.take());

        for (_, service) in &self.services {
            service.worker().stop();
        }
        if let Some(workers_exited) = &self.workers_exited
            && workers_exited.recv_timeout(WORKER_STOP_GRACE) == Err(RecvTimeoutError::Timeout)
        {
            tracing::warn!(
                "an HSM is still being created or deleted: the daemon will finish that work at its next \
                 start"
            );
        }

        // Stop the threads that apply other machines' changes last. As long as they run, other machines don't
        // take over the work on this machine's HSMs, which a worker may still be doing.
        self.followers.clear();
    }
}

/// Opens the records of an API. Fails if `root.key` differs from the key that the data directory was used
/// with.
fn open_records_if_key_is_right(manager: &ClusterManager, api: AwsApi) -> Result<Arc<dyn Store>, OpenError> {
    if let Err(error) = manager.check_root_key() {
        return Err(OpenError::unavailable(manager, api, error.to_string(), RecoveryHint::InCause));
    }
    open_records(manager, api)
}

fn api_error(manager: &ClusterManager, api: AwsApi, error: impl Into<ApiError>) -> AwsError {
    AwsError::new(&manager.home().records_of(api), error)
}

/// Starts the thread for a service's background work. The thread holds `running` until it exits.
fn start_worker(service: &Arc<dyn HostedService>, running: Sender<()>) -> std::io::Result<()> {
    let name = service.api().name;
    let service = Arc::clone(service);

    std::thread::Builder::new().name(name.to_owned()).spawn(move || {
        let _running = running;
        service.run();
    })?;
    Ok(())
}
