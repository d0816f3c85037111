//! Starts and stops the console and the server for metrics.

mod certificates;
mod disk;
mod inventory;
mod metrics;
mod overview;
mod problems;
mod source;
pub(crate) mod token_metrics;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_daemon_control::{CallOrigin, ClusterTroubles, FailedCall, MonitorStatus, RequestError};
use strongroom_daemon_home::files;
use strongroom_model::hex;
use strongroom_monitor::{Console, Mark, MarkKind, Metrics, Moment};

use self::source::ManagerSource;
use crate::manager::{ClusterManager, ManagerError};

/// The port of the metrics.
const METRICS_PORT: u16 = 9464;
/// The random bytes in the console's token, which has two hex digits for each.
const TOKEN_BYTES: usize = 16;

/// `[metrics]` in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MetricsConfig {
    /// The address to listen at.
    #[serde(default = "metrics_address", deserialize_with = "strongroom_text::deserialize_socket_address")]
    pub(crate) listen: SocketAddr,
}

/// The address of the metrics unless the configuration has another.
fn metrics_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], METRICS_PORT))
}

/// The console or the server for metrics can't start or stop.
#[derive(Debug, thiserror::Error)]
pub enum MonitorError {
    /// It can't listen.
    #[error("{server} can't listen on {address}: {error}")]
    Listen {
        /// Which of them.
        server: &'static str,
        /// Its address.
        address: SocketAddr,
        /// The system's error.
        error: io::Error,
    },
    /// The console's file stays.
    #[error("the console has stopped, but will start again with the daemon: can't remove {}: {error}", path.display())]
    Remove {
        /// The file.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
    },
}

impl From<MonitorError> for RequestError {
    fn from(error: MonitorError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The console and the server for metrics of a daemon, if they run.
pub(crate) struct Monitors {
    manager: Arc<ClusterManager>,
    source: Arc<ManagerSource>,
    console: Mutex<Option<RunningConsole>>,
    metrics: Mutex<Option<Metrics>>,
}

struct RunningConsole {
    server: Console,
    token: String,
    /// Whether it only runs because it ran before the daemon's restart. Then a command may still choose its
    /// address.
    is_resumed: bool,
}

/// The content of `console.json`, by which an open page finds the next daemon.
#[derive(Serialize, Deserialize)]
struct SavedConsole {
    address: SocketAddr,
    token: String,
}

impl Monitors {
    pub(crate) fn new(manager: &Arc<ClusterManager>) -> Self {
        Self {
            source: Arc::new(ManagerSource::new(manager)),
            manager: Arc::clone(manager),
            console: Mutex::default(),
            metrics: Mutex::default(),
        }
    }

    /// Returns what is wrong with the daemon and each cluster, also while no console runs.
    pub(crate) fn problems(&self) -> Vec<ClusterTroubles> {
        problems::problems(&self.manager, &self.source.consistency)
    }

    /// Returns the last calls of a cluster that failed, the oldest first.
    pub(crate) fn failed_calls(
        &self,
        cluster: &str,
        limit: u16,
    ) -> Result<Vec<(FailedCall, CallOrigin)>, ManagerError> {
        let service = self.manager.service(cluster)?;
        let errors = service.interceptor().timeline.last_errors(limit.into(), Moment::now());

        let described = errors.into_iter().rev().map(|(call, age, count)| {
            let failed = FailedCall {
                age_ms: u64::try_from(age.as_millis()).unwrap_or(u64::MAX),
                count,
                result: call.result_name().into_owned(),
                function: call.function.into_owned(),
                mechanism: call.mechanism.map(|mechanism| mechanism.to_string()),
                key: call.key.filter(|label| !label.is_empty()),
                user: call.user,
                reason: call.message,
            };
            let node = call.node.map(|node| node.0);
            (failed, CallOrigin { program: call.program, process: call.process, node, fault: call.fault })
        });
        Ok(described.collect())
    }

    /// Starts what isn't running yet, and returns the addresses of both.
    pub(crate) fn start(
        &self,
        console: Option<SocketAddr>,
        metrics: Option<SocketAddr>,
    ) -> Result<MonitorStatus, MonitorError> {
        let manager = &self.manager;
        let failed = |server, address, error| MonitorError::Listen { server, address, error };
        let mut running_console = self.console.lock();
        if let Some(listen) = console {
            let is_elsewhere = |server: &Console| listen.port() != 0 && listen != server.local_addr();
            running_console.take_if(|running| running.is_resumed && is_elsewhere(&running.server));
            match &mut *running_console {
                Some(running) => running.is_resumed = false,
                None => {
                    let started = RunningConsole::start(
                        &self.source,
                        listen,
                        hex(&random::bytes::<TOKEN_BYTES>()),
                        false,
                    );
                    let running = started.map_err(|error| failed("the console", listen, error))?;
                    running.save(manager);
                    *running_console = Some(running);
                }
            }
        }
        let mut running_metrics = self.metrics.lock();
        if let (Some(listen), None) = (metrics, &*running_metrics) {
            let started = Metrics::start(listen, self.source.clone());
            *running_metrics =
                Some(started.map_err(|error| failed("the server for metrics", listen, error))?);
        }
        manager.shared_state().set_measured(running_console.is_some() || running_metrics.is_some());
        Ok(MonitorStatus {
            console: running_console
                .as_ref()
                .map(|running| (running.server.local_addr(), running.token.clone())),
            metrics: running_metrics.as_ref().map(Metrics::local_addr),
        })
    }

    /// Starts the console where it ran before the daemon's restart, if it did. The daemon also works without
    /// it.
    pub(crate) fn resume_console(&self) {
        let manager = &self.manager;
        let path = manager.home().console();
        let Ok(content) = fs::read(&path) else { return };
        let saved = serde_json::from_slice::<SavedConsole>(&content)
            .ok()
            .filter(|saved| saved.token.len() >= 2 * TOKEN_BYTES);
        let saved = saved.ok_or_else(|| io::Error::other("the file is damaged"));
        match saved.and_then(|saved| RunningConsole::start(&self.source, saved.address, saved.token, true)) {
            Ok(running) => *self.console.lock() = Some(running),
            Err(error) => {
                tracing::warn!(
                    "the console of {} can't start: {error}; run `strongroom console`",
                    path.display()
                );
                // Whoever listens there could read the token from a page that somebody reloads.
                let _ = files::remove(&path);
            }
        }
    }

    /// Stops the console, and forgets its address and its token.
    pub(crate) fn stop_console(&self) -> Result<MonitorStatus, MonitorError> {
        self.console.lock().take();
        let status = self.start(None, None)?;
        let path = self.manager.home().console();
        files::remove(&path).map_err(|error| MonitorError::Remove { path, error })?;
        Ok(status)
    }

    /// Stops both, because the daemon stops.
    pub(crate) fn stop(&self) {
        self.console.lock().take();
        self.metrics.lock().take();
    }
}

impl RunningConsole {
    fn start(
        source: &Arc<ManagerSource>,
        listen: SocketAddr,
        token: String,
        is_resumed: bool,
    ) -> io::Result<Self> {
        let server = Console::start(listen, token.clone(), hex(&random::bytes::<16>()), source.clone())?;
        Ok(Self { server, token, is_resumed })
    }

    /// Saves the address and the token. On a full disk the console is needed most, so it also runs without
    /// that.
    fn save(&self, manager: &ClusterManager) {
        let path = manager.home().console();
        let token = self.token.clone();
        let content =
            serde_json::json!(SavedConsole { address: self.server.local_addr(), token }).to_string();
        if let Err(error) = files::replace(&path, content.as_bytes(), files::PRIVATE) {
            tracing::warn!(
                "the console won't start again with the daemon: can't write {}: {error}",
                path.display()
            );
        }
    }
}

/// Marks what has happened without a request: to the clock, to nodes and to commits. The daemon calls this
/// each second.
pub(crate) fn update_timelines(manager: &ClusterManager) {
    let jump = manager.shared_state().clock.follow();
    for service in manager.services() {
        service.follow();
        if let Some(distance) = &jump {
            let mark = Mark::new(MarkKind::Clock, format!("The system's clock jumped {distance}"));
            service
                .interceptor()
                .timeline
                .mark(mark.because("All earlier times moved with it"), Moment::now());
        }
    }
}
