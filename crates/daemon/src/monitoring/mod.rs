//! Runs the web console and the server for Prometheus metrics. The submodules supply their content.
//! `problems/` finds the health problems that both show, and that `strongroom status` reports.

mod certificates;
mod disk;
mod metrics;
mod objects_and_users;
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
use strongroom_daemon_control::{CallOrigin, ClusterProblems, FailedCall, MonitorStatus, RequestError};
use strongroom_daemon_home::files;
use strongroom_model::hex;
use strongroom_monitor::{Console, Mark, MarkKind, MetricsServer, Moment};

use self::source::ManagerSource;
use crate::manager::{ClusterManager, ManagerError};

/// The default port of the metrics server.
const METRICS_PORT: u16 = 9464;
/// The number of random bytes in the console's access token, which is written in hex.
const TOKEN_LEN: usize = 16;
const CHALLENGE_LEN: usize = 16;

/// `[metrics]` in the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MetricsConfig {
    /// The address to listen on.
    #[serde(
        default = "default_metrics_address",
        deserialize_with = "strongroom_text::deserialize_socket_address"
    )]
    pub(crate) listen: SocketAddr,
}

fn default_metrics_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], METRICS_PORT))
}

/// Why the console or the metrics server can't start or stop.
#[derive(Debug, thiserror::Error)]
pub enum MonitorError {
    /// A server can't listen on its address.
    #[error("{server} can't listen on {address}: {error}")]
    Listen {
        /// The server's name, for the message.
        server: &'static str,
        /// The requested address.
        address: SocketAddr,
        /// The system's error.
        error: io::Error,
    },
    /// The file that makes the console resume after a restart can't be removed.
    #[error("the console has stopped, but will start again with the daemon: can't remove {}: {error}", path.display())]
    Remove {
        /// The path of `console.json`.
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

/// The console and the metrics server of a daemon. Either can be started at any time.
pub(crate) struct Monitors {
    manager: Arc<ClusterManager>,
    source: Arc<ManagerSource>,
    console: Mutex<Option<RunningConsole>>,
    metrics: Mutex<Option<MetricsServer>>,
}

struct RunningConsole {
    server: Console,
    token: String,
    /// Whether the console was resumed after the daemon's restart, and no command has requested it since.
    /// Such a console may still be moved to another address.
    is_resumed: bool,
}

/// The content of `console.json`. The next daemon reuses both values, so that an open page keeps working.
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

    /// Returns the problems of the daemon and of each cluster, whether or not the console is running.
    pub(crate) fn problems(&self) -> Vec<ClusterProblems> {
        problems::problems(&self.manager, &self.source.consistency)
    }

    /// Returns the most recent failed calls of a cluster, oldest first.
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

    /// Starts the console and the metrics server, each if its address is given and it isn't running yet.
    /// Calls are measured as long as either server runs. Returns the addresses of the running servers.
    pub(crate) fn start(
        &self,
        console: Option<SocketAddr>,
        metrics: Option<SocketAddr>,
    ) -> Result<MonitorStatus, MonitorError> {
        let mut running_console = self.console.lock();
        if let Some(address) = console {
            self.start_console(&mut running_console, address).map_err(|error| MonitorError::Listen {
                server: "the console",
                address,
                error,
            })?;
        }

        let mut running_metrics = self.metrics.lock();
        if let Some(address) = metrics
            && running_metrics.is_none()
        {
            let started = MetricsServer::start(address, self.source.clone())
                .map_err(|error| MonitorError::Listen { server: "the server for metrics", address, error })?;
            *running_metrics = Some(started);
        }

        self.manager.shared_state().set_measured(running_console.is_some() || running_metrics.is_some());
        Ok(MonitorStatus {
            console: running_console
                .as_ref()
                .map(|running| (running.server.local_addr(), running.token.clone())),
            metrics: running_metrics.as_ref().map(MetricsServer::local_addr),
        })
    }

    /// Starts the console with a new token, unless it's running. A resumed console is replaced if it doesn't
    /// listen on the requested address. Port 0 means that any address is fine.
    fn start_console(&self, console: &mut Option<RunningConsole>, address: SocketAddr) -> io::Result<()> {
        console.take_if(|running| {
            running.is_resumed && address.port() != 0 && address != running.server.local_addr()
        });
        if let Some(running) = console {
            running.is_resumed = false;
            return Ok(());
        }

        let token = hex(&random::bytes::<TOKEN_LEN>());
        let is_resumed = false;
        let running = RunningConsole::start(&self.source, address, token, is_resumed)?;
        running.save(&self.manager);
        *console = Some(running);
        Ok(())
    }

    /// Starts the console again if it ran before the daemon's restart. A failure is only logged, because the
    /// daemon works without the console.
    pub(crate) fn resume_console(&self) {
        let path = self.manager.home().console();
        let Ok(content) = fs::read(&path) else { return };

        let resumed = match serde_json::from_slice::<SavedConsole>(&content) {
            Ok(saved) if saved.token.len() >= 2 * TOKEN_LEN => {
                let is_resumed = true;
                RunningConsole::start(&self.source, saved.address, saved.token, is_resumed)
            }
            _ => Err(io::Error::other("the file is damaged")),
        };

        match resumed {
            Ok(running) => *self.console.lock() = Some(running),
            Err(error) => {
                tracing::warn!(
                    "the console of {} can't start: {error}; run `strongroom console`",
                    path.display()
                );
                // Delete the file with the console's access token, so that the token never becomes valid
                // again. Another program may have taken the console's address, and a page that is still open
                // in a browser may have sent the token to that program.
                let _ = files::remove(&path);
            }
        }
    }

    /// Stops the console, and deletes its saved address and token.
    pub(crate) fn stop_console(&self) -> Result<MonitorStatus, MonitorError> {
        self.console.lock().take();
        // Without addresses, `start` starts nothing. It returns the status, and stops measuring calls unless
        // the metrics server is running.
        let status = self.start(None, None)?;

        let path = self.manager.home().console();
        files::remove(&path).map_err(|error| MonitorError::Remove { path, error })?;
        Ok(status)
    }

    /// Stops both servers at shutdown. `console.json` is kept, so that the next daemon resumes the console.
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
        let challenge = hex(&random::bytes::<CHALLENGE_LEN>());
        let server = Console::start(listen, token.clone(), challenge, source.clone())?;
        Ok(Self { server, token, is_resumed })
    }

    /// Saves the address and the token for the next daemon. A failure is only logged, because the console is
    /// needed most when the disk is full.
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

/// Adds marks (annotated events) to the console's timelines for what has happened without a request: clock
/// jumps, changes in the nodes' conditions, and slow commits. The daemon calls this function every second.
pub(crate) fn update_timelines(manager: &ClusterManager) {
    let jump = manager.shared_state().clock.follow();

    for service in manager.services() {
        service.update_timeline();
        if let Some(distance) = &jump {
            let mark = Mark::new(MarkKind::Clock, format!("The system's clock jumped {distance}"));
            let mark = mark.because("All earlier times in the timeline were shifted by the same amount");
            service.interceptor().timeline.mark(mark, Moment::now());
        }
    }
}
