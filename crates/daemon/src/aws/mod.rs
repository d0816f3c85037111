//! Hosts the AWS APIs (CloudHSM, KMS and Private CA) in the daemon: their HTTP server, their background
//! threads, and the stores in which they keep their resources as records.

mod clock;
mod config;
mod data_plane;
mod error;
mod https;
mod instance;
mod interceptor;
mod kms;
mod records;
mod seed;
mod service_clusters;
mod services;
mod xks;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_aws::HostedService;
use strongroom_daemon_backups::{self as backups, ApiExport, RecordSource};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_store::{Export, RecordsError};

pub(crate) use self::config::AwsConfig;
pub use self::error::AwsError;
pub(crate) use self::seed::SeedingError;
pub(crate) use self::xks::{XksConfig, XksError};

use self::instance::RunningApis;
use self::records::{OpenError, read_records, record_kinds};
use crate::manager::ClusterManager;
use crate::manager::apis::{ApiHost, RestartError};
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// How long [`ApiHost::pause`] waits for running calls to release the APIs' stores.
const STORE_CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
const STORE_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The AWS APIs of a daemon. A restore stops them and starts them again.
pub(crate) struct Aws {
    manager: Arc<ClusterManager>,
    /// The configuration, with the port that the first start has bound, so that a restart keeps the address.
    config: Option<AwsConfig>,
    /// Whether [`Self::stop`] was called. This lock is also held while stores are opened or closed. It's
    /// taken before `running`.
    has_stopped: Mutex<bool>,
    /// Locked only briefly, so that a status request never waits.
    running: Mutex<RunningApis>,
}

/// Why the records of an API can't be exported.
#[derive(Debug, thiserror::Error)]
enum ExportError {
    #[error("the daemon is stopping")]
    Stopping,
    #[error(transparent)]
    Records(RecordsError),
    #[error(transparent)]
    Unavailable(Arc<UnavailableError>),
    #[error(transparent)]
    Fatal(AwsError),
}

impl Aws {
    /// Starts the APIs. An API whose records can't be used fails its calls with the cause.
    pub(crate) fn start(
        manager: &Arc<ClusterManager>,
        mut config: Option<AwsConfig>,
    ) -> Result<Arc<Self>, AwsError> {
        let running = RunningApis::start(manager, config.as_ref())?;
        manager.early_stores.close();

        if let Some(config) = &mut config
            && let Some(address) = running.address()
        {
            config.api.listen = address;
            // Return free memory to the system. The threads that opened the stores have exited, so nothing
            // would reuse the memory that they freed.
            strongroom_os::process::release_free_memory();
        }

        let running = Mutex::new(running);
        let aws =
            Arc::new(Self { manager: Arc::clone(manager), config, has_stopped: Mutex::default(), running });
        manager.register_apis(Arc::<Self>::downgrade(&aws));
        Ok(aws)
    }

    /// Stops the APIs permanently: [`ApiHost::resume`] has no effect afterward.
    pub(crate) fn stop(&self) {
        *self.has_stopped.lock() = true;
        drop(self.take_running());
    }

    fn take_running(&self) -> RunningApis {
        std::mem::take(&mut *self.running.lock())
    }

    /// Reads the records of an API, whether or not the API is running. Returns `None` if the API has no
    /// store. If the records are unavailable, also saves the reason for `strongroom status`.
    fn export(&self, api: AwsApi) -> Result<Option<Export>, ExportError> {
        let has_stopped = self.has_stopped.lock();
        if let Some(service) = self.service(api) {
            return service.export().map(Some).map_err(ExportError::Records);
        }

        if *has_stopped {
            return Err(ExportError::Stopping);
        }
        if !self.manager.has_store(api) {
            return Ok(None);
        }

        // If the records are known to be unavailable, return that error instead of reading them again.
        // Choosing the recovery hint for a new error can download an archive, and the backup that requests
        // this export must not wait for that.
        if let Some(problem) = self.problem(api)
            && matches!(problem.hint(), RecoveryHint::Restore | RecoveryHint::AcceptOlder)
            && !self.manager.may_recover(api)
        {
            return Err(ExportError::Unavailable(problem));
        }

        match read_records(&self.manager, api) {
            Ok(snapshot) => Ok(Some(snapshot.into())),
            Err(OpenError::Fatal(error)) => Err(ExportError::Fatal(error)),
            Err(OpenError::Unavailable(problem)) => {
                let problem = Arc::new(problem);
                let unavailable = &mut self.running.lock().unavailable;
                unavailable.retain(|(other, _)| *other != api);
                unavailable.push((api, Arc::clone(&problem)));
                Err(ExportError::Unavailable(problem))
            }
        }
    }

    /// Marks all APIs as unavailable after a failed restart, so that the daemon retries them.
    fn mark_all_unavailable(&self, error: &AwsError) {
        let backups = self.manager.backups();
        let problems = AwsApi::ALL.map(|api| {
            let problem =
                UnavailableError::new(Part::Api(api), error.to_string(), RecoveryHint::Retry, backups);
            (api, Arc::new(problem))
        });
        self.running.lock().unavailable = problems.into();
    }
}

impl RecordSource for Aws {
    fn records(&self, api: AwsApi) -> Result<Option<ApiExport>, backups::ExportError> {
        let export = self.export(api).map_err(|error| backups::ExportError { reason: error.to_string() })?;
        Ok(export.map(|export| ApiExport { export, kinds: record_kinds(api) }))
    }

    fn has_stopped(&self) -> bool {
        *self.has_stopped.lock()
    }
}

impl ApiHost for Aws {
    fn service(&self, api: AwsApi) -> Option<Arc<dyn HostedService>> {
        let running = self.running.lock();
        running.services.iter().find(|(other, _)| *other == api).map(|(_, service)| Arc::clone(service))
    }

    fn address(&self) -> Option<SocketAddr> {
        self.config.as_ref().map(|config| config.api.listen)
    }

    fn problem(&self, api: AwsApi) -> Option<Arc<UnavailableError>> {
        let running = self.running.lock();
        running.unavailable.iter().find(|(other, _)| *other == api).map(|(_, problem)| Arc::clone(problem))
    }

    fn pause(&self) -> Result<(), RestartError> {
        let _closing = self.has_stopped.lock();
        let running = self.take_running();
        let stores: Vec<_> =
            running.services.iter().map(|(_, service)| Arc::clone(service.store())).collect();

        // Keep the errors of the unavailable APIs, so that they are still reported during the pause.
        self.running.lock().unavailable.clone_from(&running.unavailable);
        drop(running);

        // Wait until this thread has the last reference to each store, so that returning closes the stores.
        let deadline = Instant::now() + STORE_CLOSE_TIMEOUT;
        while stores.iter().any(|store| Arc::strong_count(store) > 1) {
            if Instant::now() > deadline {
                return Err(RestartError::CallStillRunning);
            }
            std::thread::sleep(STORE_POLL_INTERVAL);
        }
        Ok(())
    }

    fn resume(&self) -> Result<(), RestartError> {
        let has_stopped = self.has_stopped.lock();
        if *has_stopped {
            return Ok(());
        }

        match RunningApis::start(&self.manager, self.config.as_ref()) {
            Ok(started) => {
                *self.running.lock() = started;
                Ok(())
            }
            Err(error) => {
                self.mark_all_unavailable(&error);
                Err(RestartError::Start(Box::new(error)))
            }
        }
    }

    fn retry(&self) {
        // A restart also interrupts the working APIs. So first test with an export whether the store of an
        // unavailable API can be read again.
        let has_recovered =
            AwsApi::ALL.into_iter().any(|api| self.manager.may_recover(api) && self.export(api).is_ok());
        if !has_recovered {
            return;
        }

        // Resume even if pausing has timed out, because the APIs have stopped in either case.
        let paused = self.pause();
        let resumed = self.resume();
        if let Err(error) = paused.and(resumed) {
            tracing::warn!("the AWS APIs can't be restarted: {error}");
        }
    }
}
