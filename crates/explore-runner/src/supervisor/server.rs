//! A server that runs while other programs send it requests.

use std::path::Path;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, getpgid, kill_process_group};
use serde::{Deserialize, Serialize};
use strongroom_explore::{Exit, ProgramResult};

use super::children;
use super::output::{self, Stream};

/// The server of the present run.
pub(super) struct Server {
    pid: Pid,
    streams: [Stream; 2],
    begun: Instant,
    /// How its first process has ended, or how an orphan has crashed.
    exit: Option<Exit>,
}

/// Whether a server runs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum ServerState {
    Running,
    /// Its first process has succeeded, and others go on.
    Daemonized,
    Ended(Exit),
}

impl Server {
    pub(super) fn new((pid, streams): (Pid, [Stream; 2])) -> Self {
        Self { pid, streams, begun: Instant::now(), exit: None }
    }

    /// Notes processes that have ended, and reads the output so that the server doesn't block.
    pub(super) fn attend<'a>(&mut self, ended: impl Iterator<Item = &'a (Pid, Exit)>) {
        for stream in &mut self.streams {
            stream.read();
        }
        for (_, exit) in ended.filter(|(pid, exit)| *pid == self.pid || exit.crash().is_some()) {
            self.exit = self.exit.filter(|known| *known != Exit::Code(0)).or(Some(*exit));
        }
    }

    pub(super) fn state(&mut self, daemon: Option<Pid>) -> ServerState {
        // In this order, a process that ends in between still counts as running, and its end isn't missed.
        let is_gone = self.exit.is_some() && children::running(daemon).is_empty();
        let was_running = self.exit.is_none();
        self.attend(children::reap().iter());
        match self.exit {
            None => ServerState::Running,
            Some(Exit::Code(0)) if was_running => self.state(daemon),
            Some(Exit::Code(0)) if !is_gone => ServerState::Daemonized,
            Some(exit) => ServerState::Ended(exit),
        }
    }

    /// Sends SIGTERM, and kills what is left after a time. The survivors are those that had to be killed.
    pub(super) fn stop(mut self, folder: &Path, daemon: Option<Pid>, grace: Duration) -> ProgramResult {
        let seconds = self.begun.elapsed().as_secs_f64();
        let asked = Instant::now();
        // What it prints while it stops is no part of the run.
        for stream in &mut self.streams {
            stream.stop_keeping();
        }
        for group in children::running(daemon).into_iter().filter_map(|pid| getpgid(Some(pid)).ok()) {
            // It may have ended just now.
            let _ = kill_process_group(group, Signal::TERM);
        }
        while asked.elapsed() < grace
            && !children::running(daemon).is_empty()
            && output::read(&mut self.streams, None)
        {}
        output::ended(
            self.streams,
            folder,
            self.exit.unwrap_or(Exit::Code(0)),
            seconds,
            children::kill_all(daemon),
        )
    }
}
