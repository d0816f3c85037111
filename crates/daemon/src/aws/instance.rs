//! The AWS APIs from one start to their stop: their services, their server, and their threads.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use strongroom_aws::{ApiServer, HostedService, Limits, Service};
use strongroom_aws_cloudhsm::resources::ResourceManager;
use strongroom_aws_kms::Kms;
use strongroom_daemon_control::Part;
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

/// How long a stop waits for a node that is being made or removed.
const WORKER_STOP_GRACE: Duration = Duration::from_secs(10);

/// The APIs that run. CloudHSM's clusters and backups are kept up to date even if the configuration doesn't
/// enable the APIs.
#[derive(Default)]
pub(super) struct RunningApis {
    pub(super) services: Vec<(AwsApi, Arc<dyn HostedService>)>,
    pub(super) kms: Option<Arc<Kms>>,
    pub(super) problems: Vec<(AwsApi, Arc<UnavailableError>)>,
    /// What the server answers with: for each API its service, or a stand-in that names its problem.
    front: Vec<Arc<dyn Service>>,
    /// The threads that follow other machines.
    followers: Vec<StoreFollower>,
    server: Option<ApiServer>,
    /// Disconnects when all workers have ended. It's `None` until they start.
    workers: Option<Receiver<()>>,
}

impl RunningApis {
    /// Opens the APIs' records if they exist or the APIs are configured, and starts the server if it's
    /// configured.
    pub(super) fn start(manager: &Arc<ClusterManager>, config: Option<&AwsConfig>) -> Result<Self, AwsError> {
        let mut aws = Self::default();
        let home = manager.home();
        let path = home.records_of(AwsApi::CloudHsm);
        // `status` must name lost records, also of an API that isn't configured.
        for api in [AwsApi::Kms, AwsApi::PrivateCa] {
            if config.is_none() && manager.has_lost_records(api) {
                aws.isolate(api, read_records(manager, api))?;
            }
        }
        // On several machines, each can have HSMs that the API of another creates.
        if config.is_none() && !manager.has_store(AwsApi::CloudHsm) {
            return Ok(aws);
        }
        if manager.stores().is_some() {
            // Other machines use the records and the clusters together. Opening the records moves them.
            manager.share_managed()?;
            for api in [AwsApi::Kms, AwsApi::PrivateCa] {
                if config.is_none() && home.records_of(api).exists() {
                    aws.isolate(api, read_records(manager, api))?;
                }
            }
        }
        let resources = aws.add(manager, AwsApi::CloudHsm, |store| {
            let rules = config.map(|config| config.resources.clone()).unwrap_or_default();
            Ok(ResourceManager::open(
                store,
                Arc::new(DaemonDataPlane::new(manager)),
                ServiceClock::new(manager, None),
                rules,
            )?)
        })?;
        if let Some(config) = config {
            let clock = |cluster| ServiceClock::new(manager, Some(cluster));
            aws.kms = aws.add(manager, AwsApi::Kms, |store| {
                open_kms(store, manager, resources.as_ref(), config, clock(KMS_CLUSTER))
            })?;
            let private_ca = aws.add(manager, AwsApi::PrivateCa, |store| {
                open_private_ca(store, manager, config, clock(CA_CLUSTER))
            })?;
            let tls = https::tls(manager, &config.api);
            let server = ApiServer::start_with_tls(
                config.api.clone(),
                aws.front.clone(),
                Limits::default(),
                tls,
                Some(AwsInterceptor::new(manager)),
            );
            let address = aws.server.insert(server.map_err(|error| AwsError::at(&path, error))?).local_addr();
            if let Some(service) = private_ca {
                service.listens_at(address);
            }
            let scheme = if config.api.https { "https" } else { "http" };
            tracing::info!("serving the AWS APIs of CloudHSM, KMS and Private CA at {scheme}://{address}");
        }
        let (running, workers) = channel();
        aws.workers = Some(workers);
        let started = aws.services.iter().try_for_each(|(_, service)| start_worker(service, running.clone()));
        drop(running);
        started.map_err(|error| AwsError::at(&path, error))?;
        Ok(aws)
    }

    /// Returns the address of the APIs, if they are served.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        self.server.as_ref().map(ApiServer::local_addr)
    }

    /// Opens a service on its records, and makes it follow other machines. Returns `None` if it can't be
    /// served.
    fn add<S: HostedService + 'static>(
        &mut self,
        manager: &ClusterManager,
        api: AwsApi,
        open: impl FnOnce(Arc<dyn Store>) -> Result<S, ApiError>,
    ) -> Result<Option<Arc<S>>, AwsError> {
        let unserved = |cause| {
            OpenError::Unavailable(UnavailableError::new(
                Part::Api(api),
                cause,
                RecoveryHint::InCause,
                manager.backups(),
            ))
        };
        let opened = (manager.check_root_key().map_err(|error| unserved(error.to_string())))
            .and_then(|()| open_records(manager, api))
            .and_then(|store| open(store).map_err(|error| OpenError::new(manager, api, error)));
        let Some(service) = self.isolate(api, opened)?.map(Arc::new) else { return Ok(None) };
        let followed = Arc::clone(&service);
        let follower = StoreFollower::start(service.store(), move || followed.catch_up());
        self.followers
            .extend(follower.map_err(|error| AwsError::at(&manager.home().records_of(api), error))?);
        self.services.push((api, service.clone()));
        self.front.push(service.clone());
        Ok(Some(service))
    }

    /// Keeps the problem of one API from stopping anything else.
    fn isolate<T>(&mut self, api: AwsApi, opened: Result<T, OpenError>) -> Result<Option<T>, AwsError> {
        let problem = match opened {
            Ok(opened) => return Ok(Some(opened)),
            Err(OpenError::Fatal(error)) => return Err(error),
            Err(OpenError::Unavailable(problem)) => problem.logged(),
        };
        let stand_in = match api {
            AwsApi::CloudHsm => strongroom_aws_cloudhsm::unserved,
            AwsApi::Kms => strongroom_aws_kms::unserved,
            AwsApi::PrivateCa => strongroom_aws_private_ca::unserved,
        };
        self.front.push(stand_in(problem.to_string()));
        self.problems.push((api, Arc::new(problem)));
        Ok(None)
    }
}

impl Drop for RunningApis {
    /// Stops the server, then the workers. What they can't finish in time is repeated after the next start.
    fn drop(&mut self) {
        drop(self.server.take());
        for (_, service) in &self.services {
            service.worker().stop();
        }
        if self
            .workers
            .as_ref()
            .is_some_and(|workers| workers.recv_timeout(WORKER_STOP_GRACE) == Err(RecvTimeoutError::Timeout))
        {
            tracing::warn!("an HSM is still being created or deleted: the next start continues with it");
        }
        // Until here, other machines leave the HSMs of this one to it.
        self.followers.clear();
    }
}

/// Starts the thread for a service's background work. It holds `running` until it ends.
fn start_worker(service: &Arc<dyn HostedService>, running: Sender<()>) -> std::io::Result<()> {
    let name = service.api().name;
    let service = Arc::clone(service);
    let run = move || {
        let _running = running;
        service.run();
    };
    std::thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}
