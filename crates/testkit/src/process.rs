//! Runs programs with a time limit. If one fails, the panic shows its output.

use std::fmt::Write as _;
use std::io::{Read, Write as _};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};

use crate::wait::wait_for_end;

/// The time limit of [`run`] and [`run_any`].
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);

/// The time limit for the output after a program's end, because a child process can keep the pipe open.
const OUTPUT_GRACE: Duration = Duration::from_secs(5);

/// The time that a background program gets to end after `SIGTERM`.
const TERM_GRACE: Duration = Duration::from_secs(5);

/// The maximum length of each stream in a panic, in bytes.
const SHOWN: usize = 8 * 1024;

/// The result of a program that has ended.
#[derive(Debug)]
pub struct Finished {
    command: String,
    status: ExitStatus,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
}

impl Finished {
    /// Returns the exit status.
    pub fn status(&self) -> ExitStatus {
        self.status
    }

    /// Returns true for exit code 0.
    pub fn success(&self) -> bool {
        self.status.success()
    }

    /// Returns the standard output as text.
    pub fn stdout(&self) -> String {
        String::from_utf8_lossy(&self.stdout).into_owned()
    }

    /// Returns the standard output.
    pub fn stdout_bytes(&self) -> &[u8] {
        &self.stdout
    }

    /// Returns the standard error as text.
    pub fn stderr(&self) -> String {
        String::from_utf8_lossy(&self.stderr).into_owned()
    }

    /// Returns the standard output, followed by the standard error.
    pub fn output(&self) -> String {
        self.stdout() + &self.stderr()
    }

    /// Describes the result for people: command, exit status and output.
    pub fn report(&self) -> String {
        let mut report = format!("`{}` ended with {}", self.command, self.status);
        for (name, bytes) in [("standard output", &self.stdout), ("standard error", &self.stderr)] {
            let text = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(SHOWN)..]);
            let _ = write!(report, "\n--- {name}\n{}", text.trim_end());
        }
        report
    }

    /// Panics with the report unless the program succeeded.
    #[track_caller]
    pub fn expect_success(self) -> Self {
        assert!(self.success(), "{}", self.report());
        self
    }

    /// Panics with the report if the program succeeded.
    #[track_caller]
    pub fn expect_failure(self) -> Self {
        assert!(!self.success(), "this should have failed: {}", self.report());
        self
    }
}

/// Runs a program with empty standard input, and panics with its output if it fails.
///
/// # Panics
///
/// When it can't be started, doesn't end within [`DEFAULT_TIMEOUT`], or fails.
#[track_caller]
pub fn run(command: &mut Command) -> Finished {
    run_with(command, b"", DEFAULT_TIMEOUT).expect_success()
}

/// Runs a program with empty standard input, and returns its result even if it fails.
///
/// # Panics
///
/// When it can't be started or doesn't end within [`DEFAULT_TIMEOUT`].
#[track_caller]
pub fn run_any(command: &mut Command) -> Finished {
    run_with(command, b"", DEFAULT_TIMEOUT)
}

/// Runs a program with this standard input and time limit. It gets its own process group, which is killed at the limit.
///
/// # Panics
///
/// When it can't be started or doesn't end within `limit`.
#[track_caller]
pub fn run_with(command: &mut Command, input: &[u8], limit: Duration) -> Finished {
    let name = describe(command);
    let mut child = command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0)
        .spawn()
        .unwrap_or_else(|error| panic!("`{name}` can't be started: {error}"));
    let stdout = collect(child.stdout.take().expect("a pipe"));
    let stderr = collect(child.stderr.take().expect("a pipe"));
    let mut stdin = child.stdin.take().expect("a pipe");
    let input = input.to_vec();
    // A separate thread, because the program may not read its input.
    thread::spawn(move || stdin.write_all(&input));

    let ended = has_ended(&child, limit);
    if !ended {
        let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
    }
    let status = child.wait().expect("the end of a child");
    let finished = Finished {
        command: name,
        status,
        stdout: stdout.recv_timeout(OUTPUT_GRACE).unwrap_or_default(),
        stderr: stderr.recv_timeout(OUTPUT_GRACE).unwrap_or_default(),
    };
    assert!(ended, "not done within {limit:?}, so it was killed: {}", finished.report());
    finished
}

/// A program that runs during the test, such as a server. Dropping it ends the program.
#[derive(Debug)]
pub struct Background {
    name: String,
    child: Child,
}

impl Background {
    /// Starts a program in its own process group. To see its output, redirect it to files.
    ///
    /// # Panics
    ///
    /// When it can't be started.
    #[track_caller]
    pub fn start(command: &mut Command) -> Self {
        let name = describe(command);
        let child = command
            .process_group(0)
            .spawn()
            .unwrap_or_else(|error| panic!("`{name}` can't be started: {error}"));
        Self { name, child }
    }

    /// Returns the id of the process and of its group.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal to the process, but not to its children.
    ///
    /// # Panics
    ///
    /// When it has ended.
    #[track_caller]
    pub fn signal(&self, signal: Signal) {
        rustix::process::kill_process(Pid::from_child(&self.child), signal)
            .unwrap_or_else(|error| panic!("`{}` can't be signaled: {error}", self.name));
    }

    /// Waits until the process ends.
    ///
    /// # Panics
    ///
    /// When it doesn't within `limit`.
    #[track_caller]
    pub fn wait(&mut self, limit: Duration) -> ExitStatus {
        assert!(has_ended(&self.child, limit), "`{}` hasn't ended within {limit:?}", self.name);
        self.child.wait().expect("the end of a child")
    }

    /// Returns true if the process is running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // The process first gets a chance to end its children. Then its whole group is killed.
        if self.is_running() {
            let _ = rustix::process::kill_process(Pid::from_child(&self.child), Signal::TERM);
            has_ended(&self.child, TERM_GRACE);
        }
        let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
        let _ = self.child.wait();
    }
}

fn has_ended(child: &Child, limit: Duration) -> bool {
    wait_for_end(child.id(), limit)
}

fn collect(mut pipe: impl Read + Send + 'static) -> mpsc::Receiver<Vec<u8>> {
    let (done, collected) = mpsc::channel();
    thread::spawn(move || {
        let mut bytes = Vec::new();
        // The output before an error is still useful.
        let _ = pipe.read_to_end(&mut bytes);
        let _ = done.send(bytes);
    });
    collected
}

fn describe(command: &Command) -> String {
    let words = std::iter::once(command.get_program()).chain(command.get_args());
    words.map(|word| word.to_string_lossy()).collect::<Vec<_>>().join(" ")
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
        assert!(wait_for_end(pid, Duration::from_secs(5)));
    }
}
