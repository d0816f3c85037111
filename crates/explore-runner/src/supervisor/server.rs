//! Tracks the user's server (`--server`), which keeps running while other programs send it requests.

use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, getpgid, kill_process_group};
use serde::{Deserialize, Serialize};
use strongroom_explore::{Exit, ProgramResult};

use super::children;
use super::output::Streams;

/// The server of the current run.
pub(super) struct Server {
    pid: Pid,
    streams: Streams,
    started_at: Instant,
    /// The exit status of the server's first process, or of an orphaned process that crashed.
    exit: Option<Exit>,
}

/// Whether a server is still running.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum ServerState {
    Running,
    /// The server's first process exited successfully, but other processes are still running.
    Daemonized,
    Exited(Exit),
}

impl Server {
    pub(super) fn new(pid: Pid, streams: Streams) -> Self {
        Self { pid, streams, started_at: Instant::now(), exit: None }
    }

    /// Records the processes that have `exited`, and drains the server's output so that it never blocks on a
    /// full pipe.
    pub(super) fn update<'a>(&mut self, exited: impl Iterator<Item = &'a (Pid, Exit)>) {
        self.streams.read();

        for (pid, exit) in exited {
            // Keep the first failure. Exit code 0 can be replaced, because a server that has daemonized can
            // still crash later.
            let has_failed = self.exit.is_some_and(|exit| exit != Exit::Code(0));
            if !has_failed && (*pid == self.pid || exit.crash().is_some()) {
                self.exit = Some(*exit);
            }
        }
    }

    /// Returns the server's state. `daemon` is Strongroom's daemon, which isn't one of the server's
    /// processes.
    pub(super) fn state(&mut self, daemon: Option<Pid>) -> ServerState {
        // The children are listed before they are reaped. A process that exits in between then still counts
        // as running, and its exit status isn't missed.
        let was_running = self.exit.is_none();
        let has_processes = was_running || !children::running(daemon).is_empty();
        self.update(children::reap().iter());

        match self.exit {
            None => ServerState::Running,
            // The first process has only just exited, so the other processes weren't listed above. Check
            // again.
            Some(Exit::Code(0)) if was_running => self.state(daemon),
            Some(Exit::Code(0)) if has_processes => ServerState::Daemonized,
            Some(exit) => ServerState::Exited(exit),
        }
    }

    /// Sends `SIGTERM` to the server's processes, and kills those that are left after the grace period. The
    /// result lists the killed processes as survivors.
    pub(super) fn stop(
        mut self,
        job_directory: &Path,
        daemon: Option<Pid>,
        grace: Duration,
    ) -> ProgramResult {
        let seconds = self.started_at.elapsed().as_secs_f64();
        let stopping_since = Instant::now();
        // Messages about the shutdown aren't part of the run's output.
        self.streams.stop_capturing();

        for group in children::running(daemon).into_iter().filter_map(|pid| getpgid(Some(pid)).ok()) {
            // This fails if the group has exited in the meantime.
            let _ = kill_process_group(group, Signal::TERM);
        }
        while stopping_since.elapsed() < grace && !children::running(daemon).is_empty() {
            let is_connected = self.streams.poll(None);
            if !is_connected {
                break;
            }
        }

        let survivors = children::kill_all(daemon);
        self.streams.into_result(job_directory, self.exit.unwrap_or(Exit::Code(0)), seconds, survivors)
    }
}
