//! Runs programs with a time limit. If a program fails, the panic message includes its output.

use std::fmt::Write as _;
use std::io::{Read, Write as _};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::wait::wait_for_exit;

/// The time limit of [`run`] and [`run_any`].
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);

/// The time limit for reading a program's output after the program has exited. The limit is necessary because
/// the program's children can keep the pipe open indefinitely.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(5);

/// The time within which a background program must exit after `SIGTERM`, before it's killed.
const SIGTERM_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of bytes that [`Finished::report`] includes from the end of each output stream.
const MAX_REPORTED_OUTPUT_LEN: usize = 8 * 1024;

/// The exit status and the output of a program that has exited.
#[derive(Debug)]
pub struct Finished {
    /// The command line, for messages.
    command: String,
    status: ExitStatus,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

impl Finished {
    /// Returns the program's exit status.
    pub fn status(&self) -> ExitStatus {
        self.status
    }

    /// Returns whether the program exited with code 0.
    pub fn success(&self) -> bool {
        self.status.success()
    }

    /// Returns the standard output as text, with invalid UTF-8 replaced.
    pub fn stdout(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    /// Returns the unmodified bytes of the standard output.
    pub fn stdout_bytes(&self) -> &[u8] {
        &self.stdout
    }

    /// Returns the standard error as text, with invalid UTF-8 replaced.
    pub fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.stderr).into_owned()
    }

    /// Returns the standard output, followed by the standard error.
    pub fn output(&self) -> String {
        self.stdout() + &self.stderr()
    }

    /// Returns a description for a failure message: the command, the exit status, and the end of the output.
    pub fn report(&self) -> String {
        let mut report = format!("`{}` ended with {}", self.command, self.status);
        for (name, bytes) in [("standard output", &self.stdout), ("standard error", &self.stderr)] {
            let tail = &bytes[bytes.len().saturating_sub(MAX_REPORTED_OUTPUT_LEN)..];
            let text = String::from_utf8_lossy(tail);
            let _ = write!(report, "\n--- {name}\n{}", text.trim_end());
        }
        report
    }

    /// Panics with the [report](Self::report) unless the program succeeded.
    #[track_caller]
    pub fn expect_success(self) -> Self {
        assert!(self.success(), "{}", self.report());
        self
    }

    /// Panics with the [report](Self::report) if the program succeeded.
    #[track_caller]
    pub fn expect_failure(self) -> Self {
        assert!(!self.success(), "the command should have failed: {}", self.report());
        self
    }

    /// Parses the member `data` in the JSON output of a `strongroom` command.
    #[track_caller]
    pub(crate) fn parse_data<T: DeserializeOwned>(&self) -> T {
        self.deserialize(self.json_data())
    }

    /// Parses one member of `data` in the JSON output of a `strongroom` command.
    #[track_caller]
    pub(crate) fn parse_member<T: DeserializeOwned>(&self, name: &str) -> T {
        self.deserialize(self.json_data()[name].take())
    }

    /// Returns the member `data` of the output, or null if the output isn't JSON.
    fn json_data(&self) -> Value {
        let mut output: Value = serde_json::from_str(&self.stdout()).unwrap_or_default();
        output["data"].take()
    }

    #[track_caller]
    fn deserialize<T: DeserializeOwned>(&self, value: Value) -> T {
        serde_json::from_value(value)
            .unwrap_or_else(|error| panic!("unexpected output ({error}): {}", self.report()))
    }
}

/// Runs a program with empty standard input, and requires that it succeeds.
///
/// # Panics
///
/// Panics if the program can't be started, doesn't exit within [`DEFAULT_TIMEOUT`], or fails.
#[track_caller]
pub fn run(command: &mut Command) -> Finished {
    run_with(command, b"", DEFAULT_TIMEOUT).expect_success()
}

/// Runs a program with empty standard input, and returns its result even if it fails.
///
/// # Panics
///
/// Panics if the program can't be started, or doesn't exit within [`DEFAULT_TIMEOUT`].
#[track_caller]
pub fn run_any(command: &mut Command) -> Finished {
    run_with(command, b"", DEFAULT_TIMEOUT)
}

/// Runs a program with `input` as its standard input, and returns its result even if it fails. The program
/// gets its own process group, and the whole group is killed after `limit`.
///
/// # Panics
///
/// Panics if the program can't be started, or doesn't exit within `limit`.
#[track_caller]
pub fn run_with(command: &mut Command, input: &[u8], limit: Duration) -> Finished {
    let name = command_line(command);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = spawn_in_own_group(command, &name);

    let stdout = read_in_background(child.stdout.take().expect("a pipe"));
    let stderr = read_in_background(child.stderr.take().expect("a pipe"));

    // Write from another thread, because the write blocks if the program doesn't read its input.
    let mut stdin = child.stdin.take().expect("a pipe");
    let input = input.to_vec();
    thread::spawn(move || stdin.write_all(&input));

    let has_exited = wait_for_exit(child.id(), limit);
    if !has_exited {
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    }

    let finished = Finished {
        command: name,
        status: child.wait().expect("the end of a child"),
        stdout: stdout.recv_timeout(OUTPUT_TIMEOUT).unwrap_or_default(),
        stderr: stderr.recv_timeout(OUTPUT_TIMEOUT).unwrap_or_default(),
    };
    assert!(
        has_exited,
        "the command didn't finish within {limit:?}, so it was killed: {}",
        finished.report()
    );
    finished
}

/// A program that runs in the background during a test, such as a server. Dropping this value terminates the
/// program.
#[derive(Debug)]
pub struct Background {
    /// The command line, for messages.
    name: String,
    child: Child,
}

impl Background {
    /// Starts a program in its own process group. Its output isn't captured, so redirect it to files to
    /// inspect it.
    ///
    /// # Panics
    ///
    /// Panics if the program can't be started.
    #[track_caller]
    pub fn start(command: &mut Command) -> Self {
        let name = command_line(command);
        let child = spawn_in_own_group(command, &name);
        Self { name, child }
    }

    /// Returns the program's process ID, which is also the ID of its process group.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the process, but not to its children.
    ///
    /// # Panics
    ///
    /// Panics if the process no longer exists.
    #[track_caller]
    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal)
            .unwrap_or_else(|error| panic!("`{}` can't be signaled: {error}", self.name));
    }

    /// Waits until the process exits, and returns its exit status.
    ///
    /// # Panics
    ///
    /// Panics if the process doesn't exit within `limit`.
    #[track_caller]
    pub fn wait(&mut self, limit: Duration) -> ExitStatus {
        assert!(wait_for_exit(self.pid(), limit), "`{}` didn't exit within {limit:?}", self.name);
        self.child.wait().expect("the end of a child")
    }

    /// Returns whether the process is still running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // Send `SIGTERM` first, so that the process can shut down its children before the whole group is
        // killed.
        if self.is_running() {
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
            wait_for_exit(self.pid(), SIGTERM_TIMEOUT);
        }

        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}

fn spawn_in_own_group(command: &mut Command, name: &str) -> Child {
    command.process_group(0).spawn().unwrap_or_else(|error| panic!("`{name}` can't be started: {error}"))
}

/// Reads a pipe to its end on another thread. The returned channel receives the whole content as one message.
fn read_in_background(mut pipe: impl Read + Send + 'static) -> mpsc::Receiver<Vec<u8>> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        // Ignore a read error, because the output up to that error is still useful.
        let mut bytes = Vec::new();
        let _ = pipe.read_to_end(&mut bytes);
        let _ = sender.send(bytes);
    });
    receiver
}

/// Returns the program and its arguments, separated by spaces, for messages.
fn command_line(command: &Command) -> String {
    let parts = std::iter::once(command.get_program()).chain(command.get_args());
    parts.map(|part| part.to_string_lossy()).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_and_output_pass_through() {
        let large = vec![b'x'; 1 << 20];
        let finished = run_with(&mut Command::new("cat"), &large, DEFAULT_TIMEOUT).expect_success();
        assert_eq!(finished.stdout_bytes(), large);
    }

    #[test]
    #[should_panic(expected = "what went wrong")]
    fn a_failure_shows_what_the_program_said() {
        run(Command::new("sh").args(["-c", "echo what went wrong >&2; exit 3"]));
    }

    #[test]
    #[should_panic(expected = "so it was killed")]
    fn a_program_that_hangs_is_killed() {
        run_with(Command::new("sh").args(["-c", "sleep 600; true"]), b"", Duration::from_millis(100));
    }

    #[test]
    fn a_background_program_ends_with_its_guard() {
        let pid = {
            let mut background = Background::start(Command::new("sleep").arg("600"));
            assert!(background.is_running());
            background.pid()
        };
        assert!(wait_for_exit(pid, Duration::from_secs(5)));
    }
}
