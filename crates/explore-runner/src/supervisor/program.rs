//! Runs a program, and enforces the limits on its time, output, recording and files.

use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};
use serde::{Deserialize, Serialize};
use strongroom_explore::{Exit, Limit, ProgramResult};

use super::children;
use super::output::Streams;
use super::server::Server;
use crate::error::RunnerError;
use crate::workspace::{TEMP_DIRECTORY, WORK_DIRECTORY, tree};

/// The maximum number of bytes that a run may print. The same limit applies separately to the files it
/// writes.
pub(crate) const MAX_WRITTEN_BYTES: u64 = 1 << 30;
/// How long to wait after a program's exit for helpers such as `tee` to write the rest of the output.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(200);
/// The minimum time between two measurements of the size of a run's files.
const MIN_MEASURE_INTERVAL: Duration = Duration::from_secs(1);

/// A program to run, with its environment and its limits.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Program {
    pub(crate) argv: Vec<OsString>,
    pub(crate) directory: OsString,
    /// The variables that are added to the supervisor's own environment.
    pub(crate) environment: Vec<(OsString, OsString)>,
    pub(crate) time_limit: Duration,
    /// The path of the recording and its maximum size in bytes, if the program's calls are recorded.
    pub(crate) recording: Option<(OsString, u64)>,
    /// The size of the working directory before the run, in bytes. It doesn't count toward the limit on
    /// files.
    pub(crate) initial_size: u64,
}

impl Program {
    /// Runs the program, and then kills the processes that it left behind. Strongroom's daemon and the user's
    /// server are spared.
    pub(super) fn run(
        &self,
        job_directory: &Path,
        daemon: Option<Pid>,
        daemon_input: Option<&mut ChildStdin>,
        mut server: Option<&mut Server>,
    ) -> Result<ProgramResult, RunnerError> {
        let started_at = Instant::now();
        let (pid, mut streams) = self.start(daemon_input)?;
        let exit = self.wait(pid, &mut streams, job_directory, server.as_deref_mut());
        let seconds = started_at.elapsed().as_secs_f64();

        // After a regular exit, the program's children may still be writing its output.
        if exit.is_some_and(|exit| !exit.is_stopped()) {
            let exited_at = Instant::now();
            while streams.is_open() && exited_at.elapsed() < DRAIN_TIMEOUT {
                streams.poll(None);
            }
        }

        let survivors = if server.is_some() {
            // The server's processes must survive, so only the program's own process group is killed. An
            // error is ignored, because the group is usually empty already.
            let _ = kill_process_group(pid, Signal::KILL);
            Vec::new()
        } else {
            children::kill_all(daemon)
        };

        let exit = exit.ok_or_else(|| RunnerError::rejected("a signal has stopped the run"))?;
        Ok(streams.into_result(job_directory, exit, seconds, survivors))
    }

    /// Starts the program, and writes its process ID to the daemon's standard input. The daemon then kills
    /// the program if the supervisor is killed.
    pub(super) fn start(&self, daemon_input: Option<&mut ChildStdin>) -> Result<(Pid, Streams), RunnerError> {
        let mut child = self.spawn().map_err(|error| {
            let hint =
                "specify a program in PATH, or a path such as ./run-tests; a shell command line needs sh -c \
                 '...'";
            RunnerError::rejected(format!("{} can't be run: {error}; {hint}", self.argv[0].display()))
        })?;

        if let Some(input) = daemon_input {
            // The write fails if the daemon has died, which the next request to the daemon will report.
            let _ = writeln!(input, "{}", child.id());
        }
        Ok((Pid::from_child(&child), Streams::new(&mut child)))
    }

    /// Returns a command that runs `argv` in the program's directory and environment.
    pub(crate) fn command(&self, argv: &[OsString]) -> Command {
        let mut command = Command::new(&argv[0]);
        command.args(&argv[1..]).current_dir(&self.directory).envs(self.environment.iter().cloned());
        command
    }

    fn spawn(&self) -> io::Result<Child> {
        match spawn_captured(&mut self.command(&self.argv)) {
            // A script without a `#!` line must be run by a shell (POSIX.1-2024, "execvp").
            Err(error) if error.raw_os_error() == Some(Errno::NOEXEC.raw_os_error()) => {
                spawn_captured(self.command(&["/bin/sh".into()]).args(&self.argv))
            }
            result => result,
        }
    }

    /// Waits until the program exits or exceeds a limit. Returns `None` if `explore` has closed its
    /// connection.
    fn wait(
        &self,
        pid: Pid,
        streams: &mut Streams,
        job_directory: &Path,
        mut server: Option<&mut Server>,
    ) -> Option<Exit> {
        let started_at = Instant::now();
        let pidfd = pidfd_open(pid, PidfdFlags::empty()).ok();
        let mut next_measurement = MIN_MEASURE_INTERVAL;

        while streams.poll(pidfd.as_ref()) {
            // Reap all children and not only the program. A script that stops a background process waits
            // until that process is gone, which a zombie isn't.
            let exited = children::reap();
            if let Some(server) = &mut server {
                server.update(exited.iter().filter(|(child, _)| *child != pid));
            }
            if let Some((_, exit)) = exited.iter().find(|(child, _)| *child == pid) {
                return Some(*exit);
            }

            let elapsed = started_at.elapsed();
            if let Some(limit) = self.exceeded_limit(elapsed, streams) {
                return Some(Exit::Stopped(limit));
            }

            if elapsed > next_measurement {
                if self.exceeds_file_limit(job_directory) {
                    return Some(Exit::Stopped(Limit::Files));
                }
                // A large directory is measured less often, so that measuring takes at most 5% of the time.
                let measuring_time = started_at.elapsed() - elapsed;
                next_measurement = elapsed + MIN_MEASURE_INTERVAL.max(20 * measuring_time);
            }
        }
        None
    }

    /// Checks the limits that are cheap to check, which are all except the size of the files.
    fn exceeded_limit(&self, elapsed: Duration, streams: &Streams) -> Option<Limit> {
        if elapsed > self.time_limit {
            return Some(Limit::Time);
        }
        if streams.total_bytes() > MAX_WRITTEN_BYTES {
            return Some(Limit::Output);
        }
        if let Some((path, max_size)) = &self.recording
            && fs::metadata(path).is_ok_and(|file| file.len() > *max_size)
        {
            return Some(Limit::Calls);
        }
        None
    }

    fn exceeds_file_limit(&self, job_directory: &Path) -> bool {
        let size =
            tree::size(&job_directory.join(WORK_DIRECTORY)) + tree::size(&job_directory.join(TEMP_DIRECTORY));
        size > self.initial_size + MAX_WRITTEN_BYTES
    }
}

/// Spawns a command without input and with piped output. The child gets a process group of its own, so that
/// `kill 0` in a script doesn't reach the supervisor.
fn spawn_captured(command: &mut Command) -> io::Result<Child> {
    command.process_group(0).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()
}
