//! The [`Supervisor`](crate::Supervisor)'s handle to one child process, which loads the probed module.
//!
//! The child receives a [`Request`], and responds with one [`Report`] per line.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::process::{Child, Command};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use strongroom_os::process::ChildChannel;

use crate::ProbeError;
use crate::protocol::{Report, Request};

/// How often the wait for a report checks for an interruption, the timeout and the child's exit.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The delay after a read that returned without a complete report, which prevents a busy loop.
const READ_RETRY_DELAY: Duration = Duration::from_millis(5);
/// How long to wait for the module's last line of output after the child has exited.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of bytes that an error message quotes from the module's output.
const MAX_QUOTED_BYTES: u64 = 200;

/// A running child. Dropping it kills the process.
pub(crate) struct Process {
    child: Child,
    channel: BufReader<ChildChannel>,
    /// Receives the last line that the child printed, once the child has closed its output.
    last_output: Receiver<String>,
    /// The maximum time to wait for one report.
    timeout: Duration,
}

impl Process {
    /// Starts a child, and sends it the request and the PIN.
    pub(crate) fn start(mut command: Command, request: &Request, pin: &[u8]) -> io::Result<Self> {
        let (output_reader, output_writer) = io::pipe()?;
        command.stdout(output_writer.try_clone()?).stderr(output_writer);

        // `spawn` shields the child from a Ctrl-C in the terminal, so that the child can still delete its
        // objects.
        let (child, channel) = ChildChannel::spawn(command, POLL_INTERVAL)?;
        let (sender, last_output) = mpsc::channel();
        thread::spawn(move || sender.send(last_line(BufReader::new(output_reader))));
        let mut process =
            Self { child, channel: BufReader::new(channel), last_output, timeout: request.options.timeout };

        let json = serde_json::to_vec(request)?;
        for part in [&json.len().to_ne_bytes()[..], &json, pin] {
            process.channel.get_mut().write_all(part)?;
        }
        Ok(process)
    }

    /// Waits for the child's next report. Once `must_stop` returns true, the child is told to clean up and
    /// exit.
    ///
    /// # Errors
    ///
    /// Fails if the child exits, sends something that isn't a report, or stays silent until the timeout.
    pub(crate) fn next_report(&mut self, must_stop: impl Fn() -> bool) -> Result<Report, ProbeError> {
        let start = Instant::now();
        let mut line = Vec::new();
        let mut exit_status = None;

        while start.elapsed() < self.timeout {
            if must_stop() {
                self.channel.get_mut().close_writing();
            }

            match self.channel.read_until(b'\n', &mut line) {
                Ok(_) if line.ends_with(b"\n") => {
                    return serde_json::from_slice(&line)
                        .map_err(|_| ProbeError::Crash("it wrote to the probe's socket".to_owned()));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                // The channel is closed or broken, so the child is probably exiting.
                _ => thread::sleep(READ_RETRY_DELAY),
            }

            // An exit is reported only after one more read, so that the child's last report isn't lost.
            if let Some(status) = exit_status {
                return Err(ProbeError::Crash(format!("{status}")));
            }
            exit_status = self.child.try_wait().ok().flatten();
        }

        Err(ProbeError::Timeout(self.timeout.as_secs()))
    }

    /// Discards the child's reports until it exits or hangs.
    pub(crate) fn wait_for_exit(&mut self) {
        while let Ok(report) = self.next_report(|| false) {
            if let Report::Hang = report {
                break;
            }
        }
    }

    /// Kills the child, and returns the last line that the module printed.
    pub(crate) fn into_last_output(mut self) -> Option<String> {
        self.kill();
        self.last_output.recv_timeout(LAST_OUTPUT_TIMEOUT).ok().filter(|line| !line.is_empty())
    }

    fn kill(&mut self) {
        // Errors are ignored, because they mean that the child has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Reads `output` to its end, and returns the last line that isn't blank. Of a long line, only the last chunk
/// of at most [`MAX_QUOTED_BYTES`] bytes is kept.
fn last_line(mut output: impl BufRead) -> String {
    let mut line = Vec::new();
    let mut last = String::new();

    while let Ok(1..) = output.by_ref().take(MAX_QUOTED_BYTES).read_until(b'\n', &mut line) {
        let text = line.trim_ascii();
        if !text.is_empty() {
            last = String::from_utf8_lossy(text).into_owned();
        }
        line.clear();
    }

    last
}
