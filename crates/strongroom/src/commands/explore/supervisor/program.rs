//! Runs a program within limits, and keeps the beginning and the end of its output.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::process::{Pid, PidfdFlags, WaitOptions, pidfd_open, wait};
use serde::{Deserialize, Serialize};
use strongroom_explore::{Ended, Exit, Limit};

use super::children;
use crate::commands::explore::tree;
use crate::error::{CliError, ErrorCode};

/// The most bytes that a run may print, and the most that it may write to files.
pub(crate) const MAX_WRITTEN: u64 = 1 << 30;
/// How many bytes of an output are kept at its beginning, and at its end.
const KEPT: usize = 512 * 1024;
/// How often the limits are checked and orphans are waited for.
const TICK: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };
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

/// Standard output or standard error of a program.
struct Stream {
    /// `None` after its end.
    pipe: Option<File>,
    head: Vec<u8>,
    tail: VecDeque<u8>,
    total: u64,
}

impl Program {
    /// Runs the program, and then ends every process but the daemon.
    pub(super) fn run(
        &self,
        folder: &Path,
        daemon: Option<Pid>,
        to_daemon: Option<&mut ChildStdin>,
    ) -> Result<Ended, CliError> {
        let begun = Instant::now();
        let mut child = self.spawn().map_err(|error| {
            let hint =
                "name a program in PATH, or a path such as ./run-tests; a shell line needs sh -c '...'";
            CliError::new(
                ErrorCode::Explore,
                format!("{} can't be run: {error}; {hint}", self.words[0].display()),
            )
        })?;
        if let Some(input) = to_daemon {
            // The next request to the daemon tells if it has died.
            let _ = writeln!(input, "{}", child.id());
        }
        let mut streams = [
            Stream::new(child.stdout.take().map(OwnedFd::from)),
            Stream::new(child.stderr.take().map(OwnedFd::from)),
        ];
        let exit = self.wait(Pid::from_child(&child), &mut streams, folder);
        let seconds = begun.elapsed().as_secs_f64();
        let ended = Instant::now();
        while matches!(exit, Some(Exit::Code(_) | Exit::Signal(_)))
            && streams.iter().any(Stream::is_open)
            && ended.elapsed() < GRACE
        {
            read(&mut streams, None);
        }
        let survivors = children::kill_all(daemon);
        streams.iter_mut().for_each(Stream::read);
        let exit = exit.ok_or_else(|| CliError::new(ErrorCode::Explore, "a signal has stopped the run"))?;
        let is_cut = streams[0].is_cut();
        // Each job has another folder, which programs print.
        let [stdout, stderr] =
            streams.map(|stream| stream.text().replace(&*folder.to_string_lossy(), "$RUN"));
        Ok(Ended { exit, seconds, stdout, stderr, is_cut, survivors })
    }

    fn spawn(&self) -> io::Result<Child> {
        let spawn = |command: &mut Command| {
            command.current_dir(&self.directory).envs(self.environment.iter().cloned());
            // With a group of its own, `kill 0` in a script doesn't reach the supervisor.
            command
                .process_group(0)
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
        };
        match spawn(Command::new(&self.words[0]).args(&self.words[1..])) {
            // A script without `#!` is for a shell (POSIX.1-2024, "execvp").
            Err(error) if error.raw_os_error() == Some(Errno::NOEXEC.raw_os_error()) => {
                spawn(Command::new("/bin/sh").args(&self.words))
            }
            spawned => spawned,
        }
    }

    /// Waits until the program ends or passes a limit. Returns `None` if `explore` has gone.
    fn wait(&self, pid: Pid, streams: &mut [Stream; 2], folder: &Path) -> Option<Exit> {
        let begun = Instant::now();
        let handle = pidfd_open(pid, PidfdFlags::empty()).ok();
        let mut measure_at = MEASURE_EVERY;
        loop {
            if !read(streams, handle.as_ref()) {
                return None;
            }
            // Scripts wait until a server that they have stopped is gone, so orphans must not stay as zombies.
            while let Ok(Some((ended, status))) = wait(WaitOptions::NOHANG) {
                if ended == pid {
                    return Some(
                        status
                            .terminating_signal()
                            .map_or_else(|| Exit::Code(status.exit_status().unwrap_or(1)), Exit::Signal),
                    );
                }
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

/// Waits briefly for output or for the end of a process, and reads what there is. Returns false if `explore` has gone.
fn read(streams: &mut [Stream; 2], process: Option<&OwnedFd>) -> bool {
    let input = io::stdin();
    let pipes = streams.iter().filter_map(|stream| stream.pipe.as_ref().map(File::as_fd));
    let others = pipes.chain(process.map(OwnedFd::as_fd));
    let mut watched: Vec<_> = std::iter::once(input.as_fd())
        .chain(others)
        .map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN))
        .collect();
    // After a signal, the caller comes back.
    let _ = poll(&mut watched, Some(&TICK));
    // `explore` sends nothing during a run, so this is the end of the input.
    let has_gone = !watched[0].revents().is_empty();
    streams.iter_mut().for_each(Stream::read);
    !has_gone
}

impl Stream {
    fn new(pipe: Option<OwnedFd>) -> Self {
        let pipe = pipe.filter(|pipe| ioctl_fionbio(pipe, true).is_ok());
        Self { pipe: pipe.map(File::from), head: Vec::new(), tail: VecDeque::new(), total: 0 }
    }

    const fn is_open(&self) -> bool {
        self.pipe.is_some()
    }

    fn is_cut(&self) -> bool {
        self.total > 2 * KEPT as u64
    }

    /// Reads what the pipe has, but not for so long that a limit is missed.
    fn read(&mut self) {
        let mut buffer = vec![0; 64 * 1024];
        for _ in 0..16 {
            let length = match self.pipe.as_mut().map(|pipe| pipe.read(&mut buffer)) {
                Some(Ok(length @ 1..)) => length,
                Some(Err(error))
                    if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) =>
                {
                    return;
                }
                _ => return self.pipe = None,
            };
            self.total += length as u64;
            let (first, rest) = buffer[..length].split_at(length.min(KEPT - self.head.len()));
            self.head.extend_from_slice(first);
            self.tail.extend(rest);
            self.tail.drain(..self.tail.len().saturating_sub(KEPT));
        }
    }

    fn text(mut self) -> String {
        if self.is_cut() {
            self.head.extend(format!("\n[{} bytes are left out]\n", self.total - 2 * KEPT as u64).bytes());
        }
        self.head.extend(self.tail);
        String::from_utf8_lossy(&self.head).into_owned()
    }
}
