//! Starts and stops the console and the server for metrics.

mod figures;
mod inventory;
mod overview;
mod source;
mod troubles;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strongroom_crypto::random;
use strongroom_model::hex;
use strongroom_monitor::{Console, Mark, MarkKind, Metrics, Moment};

use self::source::DaemonSource;
use crate::Daemon;
use crate::control::MonitorStatus;
use crate::home::files;

/// The console or the server for metrics can't start or stop.
#[derive(Debug, thiserror::Error)]
pub enum MonitorError {
    /// It can't listen.
    #[error("{server} can't listen at {address}: {error}")]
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

/// The console and the server for metrics of a daemon, if they run.
#[derive(Default)]
pub(crate) struct Monitors {
    console: Mutex<Option<RunningConsole>>,
    metrics: Mutex<Option<Metrics>>,
}

struct RunningConsole {
    server: Console,
    token: String,
    /// Whether it only runs because it ran before the daemon's restart. Then a command may still choose its address.
    is_resumed: bool,
}

/// The content of `console.json`, by which an open page finds the next daemon.
#[derive(Serialize, Deserialize)]
struct SavedConsole {
    address: SocketAddr,
    token: String,
}

impl Monitors {
    /// Starts what isn't running yet, and returns the addresses of both.
    pub(crate) fn start(
        &self,
        daemon: &Arc<Daemon>,
        console: Option<SocketAddr>,
        metrics: Option<SocketAddr>,
    ) -> Result<MonitorStatus, MonitorError> {
        let failed = |server, address, error| MonitorError::Listen { server, address, error };
        let mut running_console = self.console.lock();
        if let Some(listen) = console {
            let is_elsewhere = |server: &Console| listen.port() != 0 && listen != server.local_addr();
            running_console.take_if(|running| running.is_resumed && is_elsewhere(&running.server));
            match &mut *running_console {
                Some(running) => running.is_resumed = false,
                None => {
                    let started = RunningConsole::start(daemon, listen, hex(&random::bytes::<16>()), false);
                    let running = started.map_err(|error| failed("the console", listen, error))?;
                    running.save(daemon);
                    *running_console = Some(running);
                }
            }
        }
        let mut running_metrics = self.metrics.lock();
        if let (Some(listen), None) = (metrics, &*running_metrics) {
            let started = Metrics::start(listen, source(daemon));
            *running_metrics =
                Some(started.map_err(|error| failed("the server for metrics", listen, error))?);
        }
        daemon.measure(running_console.is_some(), running_metrics.is_some());
        Ok(MonitorStatus {
            console: running_console
                .as_ref()
                .map(|running| (running.server.local_addr(), running.token.clone())),
            metrics: running_metrics.as_ref().map(Metrics::local_addr),
        })
    }

    /// Starts the console where it ran before the daemon's restart, if it did. The daemon also works without it.
    pub(crate) fn resume_console(&self, daemon: &Arc<Daemon>) {
        let path = daemon.home().console();
        let Ok(content) = fs::read(&path) else { return };
        let saved =
            serde_json::from_slice::<SavedConsole>(&content).ok().filter(|saved| saved.token.len() >= 32);
        let saved = saved.ok_or_else(|| io::Error::other("the file is damaged"));
        match saved.and_then(|saved| RunningConsole::start(daemon, saved.address, saved.token, true)) {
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
    pub(crate) fn stop_console(&self, daemon: &Arc<Daemon>) -> Result<MonitorStatus, MonitorError> {
        self.console.lock().take();
        let status = self.start(daemon, None, None)?;
        let path = daemon.home().console();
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
    fn start(daemon: &Arc<Daemon>, listen: SocketAddr, token: String, is_resumed: bool) -> io::Result<Self> {
        let server = Console::start(listen, token.clone(), hex(&random::bytes::<16>()), source(daemon))?;
        Ok(Self { server, token, is_resumed })
    }

    /// Saves the address and the token. On a full disk the console is needed most, so it also runs without that.
    fn save(&self, daemon: &Daemon) {
        let (path, token) = (daemon.home().console(), self.token.clone());
        let content =
            serde_json::json!(SavedConsole { address: self.server.local_addr(), token }).to_string();
        if let Err(error) = files::replace(&path, content.as_bytes(), 0o600) {
            tracing::warn!(
                "the console won't start again with the daemon: can't write {}: {error}",
                path.display()
            );
        }
    }
}

fn source(daemon: &Arc<Daemon>) -> Arc<DaemonSource> {
    Arc::new(DaemonSource(Arc::downgrade(daemon)))
}

impl Daemon {
    /// Measures all calls if the console or the metrics need that.
    fn measure(&self, has_console: bool, has_metrics: bool) {
        self.common().set_measured(has_console || has_metrics);
        self.common().recorder.set_wants_refusals(has_console);
    }

    /// Marks what has happened without a request: to the clock, to nodes and to commits. The daemon calls this each second.
    pub(crate) fn keep_timelines(&self) {
        let jump = self.common().clock.follow();
        for service in self.services() {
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
}
