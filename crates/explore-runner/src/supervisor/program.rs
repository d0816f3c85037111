//! Runs a program within limits.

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
use super::output::{self, Stream, read};
use super::server::Server;
use crate::error::RunnerError;
use crate::workspace::tree;

/// The most bytes that a run may print, and the most that it may write to files.
pub(crate) const MAX_WRITTEN: u64 = 1 << 30;
/// How long processes such as `tee` get to write the rest of the output.
const GRACE: Duration = Duration::from_millis(200);
/// The shortest time between two measurements of the files.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// A program with its limits.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Program {
    pub(crate) words: Vec<OsString>,
    pub(crate) directory: OsString,
    /// The variables that differ from the supervisor's.
    pub(crate) environment: Vec<(OsString, OsString)>,
    pub(crate) time_limit: Duration,
    /// The recording, and the most bytes in it.
    pub(crate) recording: Option<(OsString, u64)>,
    /// The bytes that the working directory has before the run.
    pub(crate) files: u64,
}

impl Program {
    /// Runs the program, and then ends every process but the daemon and those of the server.
    pub(super) fn run(
        &self,
        folder: &Path,
        daemon: Option<Pid>,
        to_daemon: Option<&mut ChildStdin>,
        mut server: Option<&mut Server>,
    ) -> Result<ProgramResult, RunnerError> {
        let begun = Instant::now();
        let (pid, mut streams) = self.start(to_daemon)?;
        let exit = self.wait(pid, &mut streams, folder, server.as_deref_mut());
        let seconds = begun.elapsed().as_secs_f64();
        let ended = Instant::now();
        while matches!(exit, Some(Exit::Code(_) | Exit::Signal(_)))
            && streams.iter().any(Stream::is_open)
            && ended.elapsed() < GRACE
        {
            read(&mut streams, None);
        }
        let survivors = match server {
            None => children::kill_all(daemon),
            Some(_) => {
                // The group is usually empty by now.
                let _ = kill_process_group(pid, Signal::KILL);
                Vec::new()
            }
        };
        let exit = exit.ok_or_else(|| RunnerError::refused("a signal has stopped the run"))?;
        Ok(output::ended(streams, folder, exit, seconds, survivors))
    }

    /// Starts the program, and tells the daemon to kill it if this process is killed.
    pub(super) fn start(
        &self,
        to_daemon: Option<&mut ChildStdin>,
    ) -> Result<(Pid, [Stream; 2]), RunnerError> {
        let mut child = self.spawn().map_err(|error| {
            let hint =
                "name a program in PATH, or a path such as ./run-tests; a shell line needs sh -c '...'";
            RunnerError::refused(format!("{} can't be run: {error}; {hint}", self.words[0].display()))
        })?;
        if let Some(input) = to_daemon {
            // The next request to the daemon tells if it has died.
            let _ = writeln!(input, "{}", child.id());
        }
        Ok((Pid::from_child(&child), output::streams(&mut child)))
    }

    /// Returns a command with the program's directory and variables.
    pub(crate) fn command(&self, words: &[OsString]) -> Command {
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).current_dir(&self.directory).envs(self.environment.iter().cloned());
        command
    }

    fn spawn(&self) -> io::Result<Child> {
        let spawn = |command: &mut Command| {
            // With a group of its own, `kill 0` in a script doesn't reach the supervisor.
            command
                .process_group(0)
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
        };
        match spawn(&mut self.command(&self.words)) {
            // A script without `#!` is for a shell (POSIX.1-2024, "execvp").
            Err(error) if error.raw_os_error() == Some(Errno::NOEXEC.raw_os_error()) => {
                spawn(self.command(&["/bin/sh".into()]).args(&self.words))
            }
            spawned => spawned,
        }
    }

    /// Waits until the program ends or passes a limit. Returns `None` if `explore` has gone.
    fn wait(
        &self,
        pid: Pid,
        streams: &mut [Stream; 2],
        folder: &Path,
        mut server: Option<&mut Server>,
    ) -> Option<Exit> {
        let begun = Instant::now();
        let handle = pidfd_open(pid, PidfdFlags::empty()).ok();
        let mut measure_at = MEASURE_EVERY;
        loop {
            if !read(streams, handle.as_ref()) {
                return None;
            }
            // Scripts wait until a server that they have stopped is gone, so orphans must not stay as zombies.
            let ended = children::reap();
            if let Some(server) = &mut server {
                server.attend(ended.iter().filter(|(ended, _)| *ended != pid));
            }
            if let Some((_, exit)) = ended.iter().find(|(ended, _)| *ended == pid) {
                return Some(*exit);
            }
            let now = begun.elapsed();
            if now > self.time_limit {
                return Some(Exit::Stopped(Limit::Time));
            }
            if streams.iter().map(|stream| stream.total).sum::<u64>() > MAX_WRITTEN {
                return Some(Exit::Stopped(Limit::Output));
            }
            if self
                .recording
                .as_ref()
                .is_some_and(|(path, most)| fs::metadata(path).is_ok_and(|file| file.len() > *most))
            {
                return Some(Exit::Stopped(Limit::Calls));
            }
            if now > measure_at {
                if tree::size(&folder.join("work")) + tree::size(&folder.join("tmp"))
                    > self.files + MAX_WRITTEN
                {
                    return Some(Exit::Stopped(Limit::Files));
                }
                // Measuring a large folder must not slow the program down.
                measure_at = now + MEASURE_EVERY.max(20 * (begun.elapsed() - now));
            }
        }
    }
}
