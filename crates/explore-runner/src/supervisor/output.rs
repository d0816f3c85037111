//! Keeps the beginning and the end of a program's output.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::process::Child;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::ioctl_fionbio;
use strongroom_explore::{Exit, ProgramResult};

/// How many bytes of an output are kept at its beginning, and at its end.
const KEPT: usize = 512 * 1024;
/// How often the limits are checked and orphans are waited for.
const TICK: Timespec = Timespec { tv_sec: 0, tv_nsec: 20_000_000 };

/// Standard output or standard error of a program.
pub(super) struct Stream {
    /// `None` after its end.
    pipe: Option<File>,
    head: Vec<u8>,
    tail: VecDeque<u8>,
    pub(super) total: u64,
    is_kept: bool,
}

/// Takes the standard output and the standard error of a program.
pub(super) fn streams(child: &mut Child) -> [Stream; 2] {
    [child.stdout.take().map(OwnedFd::from), child.stderr.take().map(OwnedFd::from)].map(Stream::new)
}

/// Describes the end of a program with the rest of its output.
pub(super) fn ended(
    mut streams: [Stream; 2],
    folder: &Path,
    exit: Exit,
    seconds: f64,
    survivors: Vec<String>,
) -> ProgramResult {
    for stream in &mut streams {
        stream.read();
    }
    let is_truncated = streams[0].is_truncated();
    // Each job has another folder, which programs print.
    let [stdout, stderr] = streams.map(|stream| stream.text().replace(&*folder.to_string_lossy(), "$RUN"));
    ProgramResult { exit, seconds, stdout, stderr, is_truncated, survivors }
}

/// Waits briefly for output or for the end of a process, and reads what there is. Returns false if `explore`
/// has gone.
pub(super) fn read(streams: &mut [Stream; 2], process: Option<&OwnedFd>) -> bool {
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
    for stream in streams {
        stream.read();
    }
    !has_gone
}

impl Stream {
    fn new(pipe: Option<OwnedFd>) -> Self {
        let pipe = pipe.filter(|pipe| ioctl_fionbio(pipe, true).is_ok());
        Self { pipe: pipe.map(File::from), head: Vec::new(), tail: VecDeque::new(), total: 0, is_kept: true }
    }

    pub(super) const fn is_open(&self) -> bool {
        self.pipe.is_some()
    }

    /// Discards all that is written from now on.
    pub(super) fn stop_keeping(&mut self) {
        self.read();
        self.is_kept = false;
    }

    fn is_truncated(&self) -> bool {
        self.total > 2 * KEPT as u64
    }

    /// Reads what the pipe has, but not for so long that a limit is missed.
    pub(super) fn read(&mut self) {
        let mut buffer = vec![0; 64 * 1024];
        for _ in 0..16 {
            let length = match self.pipe.as_mut().map(|pipe| pipe.read(&mut buffer)) {
                Some(Ok(1..)) if !self.is_kept => continue,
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
        if self.is_truncated() {
            self.head.extend(format!("\n[{} bytes are left out]\n", self.total - 2 * KEPT as u64).bytes());
        }
        self.head.extend(self.tail);
        String::from_utf8_lossy(&self.head).into_owned()
    }
}
