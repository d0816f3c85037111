//! The AWS APIs in the daemon: their records, their server, and the threads that work for them.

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

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use strongroom_aws::HostedService;
use strongroom_daemon_backups::{ApiExport, RecordSource};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;
use strongroom_store::Export;

pub(crate) use self::config::AwsConfig;
pub use self::error::AwsError;
pub(crate) use self::seed::SeedingError;
pub(crate) use self::xks::{XksConfig, XksError};

use self::instance::RunningApis;
use self::records::{OpenError, read_records, record_kinds};
use crate::manager::ClusterManager;
use crate::manager::apis::ApiHost;
use crate::manager::unavailable::{RecoveryHint, UnavailableError};

/// How long a pause waits until the stores of the APIs are closed.
const STORE_CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The AWS APIs of a daemon. A restore stops them and starts them again.
pub(crate) struct Aws {
    manager: Arc<ClusterManager>,
    /// The configuration, with the port that the first start has got.
    config: Option<AwsConfig>,
    /// Whether the daemon is stopping. Locked while stores are opened or closed, and before `running`.
    has_stopped: Mutex<bool>,
    /// Locked only briefly, so that `status` never waits.
    running: Mutex<RunningApis>,
}

impl Aws {
    /// Starts the APIs. One whose records can't be used fails its calls with the cause.
    pub(crate) fn start(
        manager: &Arc<ClusterManager>,
        mut config: Option<AwsConfig>,
    ) -> Result<Arc<Self>, AwsError> {
        let running = RunningApis::start(manager, config.as_ref())?;
        manager.early_stores.close();
        if let Some((config, address)) = config.as_mut().zip(running.address()) {
            config.api.listen = address;
            // The threads that read the stores have ended, so nobody would reuse what they had allocated.
            strongroom_os::process::release_free_memory();
        }
        let running = Mutex::new(running);
        let aws =
            Arc::new(Self { manager: Arc::clone(manager), config, has_stopped: Mutex::default(), running });
        manager.register_apis(Arc::<Self>::downgrade(&aws));
        Ok(aws)
    }

    /// Stops the APIs for good.
    pub(crate) fn stop(&self) {
        *self.has_stopped.lock() = true;
        drop(self.take());
    }

    fn take(&self) -> RunningApis {
        std::mem::take(&mut *self.running.lock())
    }

    /// Reads the records of an API, whether it runs or not, and notes the problem of one that doesn't.
    fn export(&self, api: AwsApi) -> Result<Option<Export>, String> {
        let has_stopped = self.has_stopped.lock();
        if let Some(service) = self.service(api) {
            return service.export().map(Some).map_err(|error| error.to_string());
        }
        if *has_stopped {
            return Err("the daemon is stopping".to_owned());
        }
        if !self.manager.has_store(api) {
            return Ok(None);
        }
        // Choosing the remedy again could download an image, for which a backup must not wait.
        if let Some(problem) = self.problem(api)
            && matches!(problem.hint(), RecoveryHint::Restore | RecoveryHint::AcceptOlder)
            && !self.manager.may_recover(api)
        {
            return Err(problem.to_string());
        }
        read_records(&self.manager, api).map(|snapshot| Some(snapshot.into())).map_err(|error| match error {
            OpenError::Fatal(error) => error.to_string(),
            OpenError::Unavailable(problem) => {
                let message = problem.to_string();
                let problems = &mut self.running.lock().problems;
                problems.retain(|(of, _)| *of != api);
                problems.push((api, Arc::new(problem)));
                message
            }
        })
    }
}

impl RecordSource for Aws {
    fn records(&self, api: AwsApi) -> Result<Option<ApiExport>, String> {
        Ok(self.export(api)?.map(|export| ApiExport { export, kinds: record_kinds(api) }))
    }

    fn has_stopped(&self) -> bool {
        *self.has_stopped.lock()
    }
}

impl ApiHost for Aws {
    fn service(&self, api: AwsApi) -> Option<Arc<dyn HostedService>> {
        self.running.lock().services.iter().find(|(of, _)| *of == api).map(|(_, service)| Arc::clone(service))
    }

    fn address(&self) -> Option<SocketAddr> {
        self.config.as_ref().map(|config| config.api.listen)
    }

    fn problem(&self, api: AwsApi) -> Option<Arc<UnavailableError>> {
        self.running.lock().problems.iter().find(|(of, _)| *of == api).map(|(_, problem)| Arc::clone(problem))
    }

    fn pause(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        let _closing = self.has_stopped.lock();
        let running = self.take();
        let stores: Vec<_> =
            running.services.iter().map(|(_, service)| Arc::clone(service.store())).collect();
        self.running.lock().problems.clone_from(&running.problems);
        drop(running);
        // This thread drops the last reference, so the stores are closed when it returns.
        let deadline = Instant::now() + STORE_CLOSE_TIMEOUT;
        while stores.iter().any(|store| Arc::strong_count(store) > 1) {
            if Instant::now() > deadline {
                return Err("a call is still running".into());
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        Ok(())
    }

    fn resume(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        let has_stopped = self.has_stopped.lock();
        if *has_stopped {
            return Ok(());
        }
        let started = RunningApis::start(&self.manager, self.config.as_ref()).inspect_err(|error| {
            let problem = |api| {
                UnavailableError::new(
                    Part::Api(api),
                    error.to_string(),
                    RecoveryHint::Retry,
                    self.manager.backups(),
                )
            };
            self.running.lock().problems = AwsApi::ALL.map(|api| (api, Arc::new(problem(api)))).into();
        })?;
        *self.running.lock() = started;
        Ok(())
    }

    fn retry(&self) {
        // A restart interrupts the other APIs, so it waits until the store opens.
        if AwsApi::ALL.into_iter().any(|api| self.manager.may_recover(api) && self.export(api).is_ok())
            && let Err(error) = self.pause().and(self.resume())
        {
            tracing::warn!("the AWS APIs can't be restarted: {error}");
        }
    }
}
