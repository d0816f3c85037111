//! Captures the standard output and standard error of a program. If the output is long, only its start and
//! its end are kept.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::Child;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionbio;
use strongroom_explore::{Exit, ProgramResult};

/// The number of bytes that are kept at each end of a stream.
const KEPT_BYTES: usize = 512 * 1024;
/// The maximum time that one poll blocks. Between polls, the supervisor checks the limits and reaps orphans.
const POLL_TIMEOUT: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };
const READ_BUFFER_LEN: usize = 64 * 1024;
/// The maximum number of consecutive reads from a pipe, so that a program that prints without pause can't
/// keep the supervisor from checking the limits.
const MAX_CONSECUTIVE_READS: usize = 16;

/// The standard output and the standard error of a program.
pub(super) struct Streams {
    stdout: Stream,
    stderr: Stream,
}

struct Stream {
    /// The nonblocking read end of the pipe. `None` after the end of the stream.
    pipe: Option<File>,
    head: Vec<u8>,
    tail: VecDeque<u8>,
    /// The number of captured bytes, including those that were dropped between `head` and `tail`.
    total_bytes: u64,
    is_capturing: bool,
}

impl Streams {
    /// Takes over the output pipes of a child process.
    pub(super) fn new(child: &mut Child) -> Self {
        Self {
            stdout: Stream::new(child.stdout.take().map(OwnedFd::from)),
            stderr: Stream::new(child.stderr.take().map(OwnedFd::from)),
        }
    }

    /// Reports whether any process can still write to either stream.
    pub(super) const fn is_open(&self) -> bool {
        self.stdout.pipe.is_some() || self.stderr.pipe.is_some()
    }

    pub(super) const fn total_bytes(&self) -> u64 {
        self.stdout.total_bytes + self.stderr.total_bytes
    }

    /// Reads the output that is available, without blocking.
    pub(super) fn read(&mut self) {
        self.stdout.read();
        self.stderr.read();
    }

    /// Waits briefly for output, or for the exit of the process behind `pidfd`, and reads what is available.
    /// Returns false if `explore` has closed its connection to the supervisor.
    pub(super) fn poll(&mut self, pidfd: Option<&OwnedFd>) -> bool {
        let input = io::stdin();
        let mut descriptors = vec![input.as_fd()];
        descriptors.extend(self.stdout.pipe.iter().chain(&self.stderr.pipe).map(File::as_fd));
        descriptors.extend(pidfd.map(OwnedFd::as_fd));

        let mut watched: Vec<_> =
            descriptors.into_iter().map(|fd| PollFd::from_borrowed_fd(fd, PollFlags::IN)).collect();
        // An interruption by a signal is harmless, because every caller polls in a loop.
        let _ = poll(&mut watched, Some(&POLL_TIMEOUT));
        // `explore` sends nothing during a run, so standard input only becomes readable when it's closed.
        let is_connected = watched[0].revents().is_empty();

        self.read();
        is_connected
    }

    /// Captures the pending output, and discards everything that is written later.
    pub(super) fn stop_capturing(&mut self) {
        self.read();
        self.stdout.is_capturing = false;
        self.stderr.is_capturing = false;
    }

    /// Reads the remaining output, and combines it with the program's exit status.
    pub(super) fn into_result(
        mut self,
        job_directory: &Path,
        exit: Exit,
        seconds: f64,
        survivors: Vec<String>,
    ) -> ProgramResult {
        self.read();
        let is_truncated = self.stdout.is_truncated();

        // Each job (parallel worker) has its own directory. Replace it with a placeholder, so that the
        // outputs of different jobs can be compared.
        let job_directory = job_directory.to_string_lossy();
        let stdout = self.stdout.into_text().replace(&*job_directory, "$RUN");
        let stderr = self.stderr.into_text().replace(&*job_directory, "$RUN");

        ProgramResult { exit, seconds, stdout, stderr, is_truncated, survivors }
    }
}

impl Stream {
    fn new(pipe: Option<OwnedFd>) -> Self {
        // A pipe that can't be made nonblocking is dropped, because reading it could block the supervisor.
        let pipe = pipe.filter(|pipe| ioctl_fionbio(pipe, true).is_ok()).map(File::from);
        Self { pipe, head: Vec::new(), tail: VecDeque::new(), total_bytes: 0, is_capturing: true }
    }

    fn is_truncated(&self) -> bool {
        self.total_bytes > 2 * KEPT_BYTES as u64
    }

    fn read(&mut self) {
        let mut buffer = vec![0; READ_BUFFER_LEN];

        for _ in 0..MAX_CONSECUTIVE_READS {
            let Some(pipe) = &mut self.pipe else { return };
            match pipe.read(&mut buffer) {
                Ok(length @ 1..) => self.capture(&buffer[..length]),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                    return;
                }
                Ok(0) | Err(_) => self.pipe = None,
            }
        }
    }

    fn capture(&mut self, bytes: &[u8]) {
        if !self.is_capturing {
            return;
        }
        self.total_bytes += bytes.len() as u64;

        let (for_head, for_tail) = bytes.split_at(bytes.len().min(KEPT_BYTES - self.head.len()));
        self.head.extend_from_slice(for_head);
        self.tail.extend(for_tail);
        self.tail.drain(..self.tail.len().saturating_sub(KEPT_BYTES));
    }

    fn into_text(mut self) -> String {
        if self.is_truncated() {
            let omitted = self.total_bytes - 2 * KEPT_BYTES as u64;
            self.head.extend(format!("\n[{omitted} bytes omitted]\n").bytes());
        }
        self.head.extend(self.tail);
        String::from_utf8_lossy(&self.head).into_owned()
    }
}
