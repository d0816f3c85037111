//! One child process, as the supervisor sees it.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::process::{Child, Command};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_os::process::ChildChannel;

use crate::ProbeError;
use crate::protocol::{Order, Report};

/// How often a wait checks for an interruption, the timeout and the child's end.
const POLL: Duration = Duration::from_millis(100);
/// The pause after a read of the child's reports that ends without a whole line.
const READ_RETRY_PAUSE: Duration = Duration::from_millis(5);
/// How long the module's last line may take to arrive after the child's end.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);
/// The most bytes of the module's output that a message repeats.
const MAX_OUTPUT: u64 = 200;

/// A running child. Dropping it kills the process.
pub(crate) struct Process {
    child: Child,
    reports: BufReader<ChildChannel>,
    last_output: Receiver<String>,
    timeout: Duration,
}

impl Process {
    pub(crate) fn start(mut command: Command, order: &Order, pin: &[u8]) -> io::Result<Self> {
        let (output, childs_output) = io::pipe()?;
        command.stdout(childs_output.try_clone()?).stderr(childs_output);
        // The child outlives a Ctrl-C, so it can delete its objects.
        let (child, channel) = ChildChannel::spawn(command, POLL)?;
        let (sender, last_output) = mpsc::channel();
        thread::spawn(move || sender.send(last_line(BufReader::new(output))));
        let mut process =
            Self { child, reports: BufReader::new(channel), last_output, timeout: order.options.timeout };
        let order = serde_json::to_vec(order)?;
        for part in [&order.len().to_ne_bytes()[..], &order, pin] {
            process.reports.get_mut().write_all(part)?;
        }
        Ok(process)
    }

    /// Waits for the next report. Once `must_stop` says so, it asks the child to clean up and end.
    pub(crate) fn next(&mut self, must_stop: impl Fn() -> bool) -> Result<Report, ProbeError> {
        let began = Instant::now();
        let mut line = Vec::new();
        let mut status = None;
        while began.elapsed() < self.timeout {
            if must_stop() {
                self.reports.get_mut().close_writing();
            }
            match self.reports.read_until(b'\n', &mut line) {
                Ok(_) if line.ends_with(b"\n") => {
                    return serde_json::from_slice(&line)
                        .map_err(|_| ProbeError::Crash("it wrote to the probe's socket".to_owned()));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                _ => thread::sleep(READ_RETRY_PAUSE),
            }
            // The status is from before the read, so no report is lost.
            if let Some(status) = status {
                return Err(ProbeError::Crash(format!("{status}")));
            }
            status = self.child.try_wait().ok().flatten();
        }
        Err(ProbeError::Timeout(self.timeout.as_secs()))
    }

    /// Ends the child, and returns the last line that the module has printed.
    pub(crate) fn into_last_output(mut self) -> Option<String> {
        self.kill();
        self.last_output.recv_timeout(LAST_OUTPUT_TIMEOUT).ok().filter(|line| !line.is_empty())
    }

    fn kill(&mut self) {
        // Both fail only if the child is gone.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

fn last_line(mut output: impl BufRead) -> String {
    let mut line = Vec::new();
    let mut last = String::new();
    while output.by_ref().take(MAX_OUTPUT).read_until(b'\n', &mut line).is_ok_and(|length| length > 0) {
        if !line.trim_ascii().is_empty() {
            last = String::from_utf8_lossy(line.trim_ascii()).into_owned();
        }
        line.clear();
    }
    last
}
