//! Starts the daemon, either through the packaged systemd service or as a child of this process.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::SocketAddr;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant, SystemTime};
use std::{env, thread};

use serde_json::Value;
use strongroom_daemon_control::Status;
use strongroom_daemon_home::Home;
use strongroom_os::files::{self, IfExists, PRIVATE};
use strongroom_os::process;

use super::{Service, status, stop_with_service};
use crate::error::{CliError, ErrorCode};
use crate::system::files::{require_utf8, write_error};
use crate::system::privileges;

/// How long the daemon may take to start. It loads all clusters of the data directory before it responds.
const START_TIMEOUT: Duration = Duration::from_secs(600);
/// How long the command waits before it prints that the daemon is still loading.
const PROGRESS_MESSAGE_DELAY: Duration = Duration::from_secs(5);
/// How long to wait for a daemon that another command has started. The timeout is short, because a daemon
/// whose socket was deleted can't be distinguished from a starting one, and would never respond.
const OTHER_DAEMON_TIMEOUT: Duration = Duration::from_secs(10);
/// The initial delay between two status requests to a starting daemon.
const MIN_POLL_DELAY: Duration = Duration::from_micros(300);
/// The maximum delay between two status requests to a starting daemon.
const MAX_POLL_DELAY: Duration = Duration::from_millis(50);
/// The delay between two status requests is the elapsed time divided by this number, within the limits above.
const POLL_DELAY_DIVISOR: u32 = 40;
/// How many of the last log lines an error quotes if the daemon has logged no error of its own.
const QUOTED_LOG_LINES: usize = 5;
/// How many bytes at the end of the log are searched for the cause of a crash.
const LOG_TAIL_LEN: i64 = 4096;
/// How error messages refer to the log of the systemd service.
const JOURNAL: &str = "`journalctl --unit strongroom`";

/// The settings that a command passes to the daemon, in addition to those in the daemon's configuration file.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StartOptions {
    /// `Some` if the daemon serves the AWS APIs. An address inside overrides the configured one.
    pub(crate) aws: Option<Option<SocketAddr>>,
    /// Whether to pass `--aws-env-credentials` to `strongroom serve`.
    pub(crate) aws_env_credentials: bool,
    /// Whether the daemon hashes passwords at the lowest cost, which is meant for tests.
    pub(crate) insecure_fast_password_hashes: bool,
}

impl StartOptions {
    /// Returns the arguments for `strongroom serve`.
    fn arguments(self) -> Vec<String> {
        let mut arguments = vec!["--background".to_owned()];
        if let Some(address) = self.aws {
            arguments.push("--aws".to_owned());
            arguments.extend(address.map(|address| address.to_string()));
        }
        if self.aws_env_credentials {
            arguments.push("--aws-env-credentials".to_owned());
        }
        if self.insecure_fast_password_hashes {
            arguments.push("--insecure-fast-password-hashes".to_owned());
        }
        arguments
    }
}

/// The result of waiting for a daemon to start. `E` is the daemon's exit status, or `()` if the daemon isn't
/// a child of this process.
enum StartOutcome<E> {
    Ready(Status),
    Exited(E),
    TimedOut,
}

/// Starts the daemon, through the systemd service if the data directory has one, and then runs `work`.
///
/// If `work` fails and the daemon has no clusters, the daemon is stopped again.
pub(crate) fn start_and_run<T>(
    home: &Home,
    options: StartOptions,
    work: impl FnOnce(Status) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let Some(service) = Service::for_home(home)? else { return launch_and_run(home, options, work) };
    let status = start_service(&service, home, options)?;

    // systemd has made the service's user the owner of the data directory, which root may have just created.
    // Entering the directory again switches this command to that user.
    privileges::enter(home.path())?;
    work(status).or_else(|error| clean_up_after_failure(home, error))
}

/// Works like [`start_and_run`], but always starts the daemon as a child of this process.
pub(crate) fn launch_and_run<T>(
    home: &Home,
    options: StartOptions,
    work: impl FnOnce(Status) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let is_temporary = false;
    let (_, status) = launch(home, options, is_temporary)?;
    work(status).or_else(|error| clean_up_after_failure(home, error))
}

/// Configures a new, temporary data directory so that its daemon hashes passwords at the lowest cost.
///
/// The setting goes into the configuration file, because a command-line option would be lost on a restart,
/// and an environment variable would also reach the daemons of other data directories.
pub(crate) fn configure_fast_password_hashes(home: &Home) -> Result<(), CliError> {
    home.prepare()?;

    let path = home.config();
    files::create(&path, PRIVATE, IfExists::Fail)
        .and_then(|mut file| file.write_all(b"insecure_fast_password_hashes = true\n"))
        .map_err(|error| write_error(&path, &error))
}

/// Starts the daemon as a child of this process, and waits until it's ready.
///
/// A temporary daemon deletes its data directory and exits when its standard input is closed, which also
/// happens if this process dies.
pub(crate) fn launch(
    home: &Home,
    options: StartOptions,
    is_temporary: bool,
) -> Result<(Child, Status), CliError> {
    // The daemon reports its paths as text, so it could never tell this command that it's ready. The systemd
    // service needs no such check, because its daemon always uses the packaged data directory.
    require_utf8(home.path(), ErrorCode::Home)?;

    home.prepare()?;
    let (log, log_reader) = open_log(home).map_err(|error| {
        CliError::new(ErrorCode::File, format!("the log {} can't be opened: {error}", home.log().display()))
    })?;
    let mut child = spawn(home, options, is_temporary, &log)
        .map_err(|error| CliError::new(ErrorCode::Daemon, format!("the daemon can't be started: {error}")))?;

    let started = Instant::now();
    match wait_until_ready(home, || final_exit_status(&mut child, home, started))? {
        StartOutcome::Ready(status) => Ok((child, status)),
        StartOutcome::Exited(exit_status) => {
            Err(crash_error(&read_remaining(log_reader), &describe_log(home), &exit_status.to_string()))
        }
        StartOutcome::TimedOut => {
            // The child is killed here, because no other process would stop a daemon that never becomes
            // ready.
            let _ = child.kill();
            let _ = child.wait();
            Err(timeout_error(home, " and was stopped"))
        }
    }
}

/// Opens the daemon's log twice, and returns `(writer, reader)`. The daemon appends to the writer, and this
/// process reads the new lines from the reader. A single handle wouldn't do, because the daemon's writes
/// would move its position.
fn open_log(home: &Home) -> io::Result<(File, File)> {
    let path = home.log();
    let writer = files::create(&path, PRIVATE, IfExists::Append)?;

    let mut reader = File::open(&path)?;
    reader.seek(SeekFrom::End(0))?;
    Ok((writer, reader))
}

fn spawn(home: &Home, options: StartOptions, is_temporary: bool, log: &File) -> io::Result<Child> {
    let stdin = if is_temporary { Stdio::piped() } else { Stdio::null() };
    let stdout = log.try_clone()?;
    let stderr = log.try_clone()?;

    let mut command = Command::new(env::current_exe()?);
    command.args(["serve", "--home"]).arg(home.path()).args(options.arguments());
    if is_temporary {
        command.arg("--temporary");
    }
    command.env_remove("STRONGROOM_HOME").current_dir("/").stdin(stdin).stdout(stdout).stderr(stderr);

    process::spawn_daemon(&mut command)
}

/// Returns the exit status of the child, or `None` while it's still worth waiting for a daemon.
///
/// The child also exits if another daemon has locked the data directory first, such as one that a killed
/// command has left behind. That daemon may be about to become ready, so the wait continues for a while.
fn final_exit_status(child: &mut Child, home: &Home, started: Instant) -> Option<ExitStatus> {
    let exit_status = child.try_wait().ok()??;
    if home.is_taken() && started.elapsed() < OTHER_DAEMON_TIMEOUT {
        return None;
    }
    Some(exit_status)
}

/// Starts the systemd service, and waits until its daemon is ready.
fn start_service(service: &Service, home: &Home, options: StartOptions) -> Result<Status, CliError> {
    // A daemon may hold the data directory's lock without responding. It's either stopping, or starting, as
    // after a reboot. So first wait until it responds or releases the lock.
    match wait_until_ready(home, || if home.is_taken() { None } else { Some(()) })? {
        StartOutcome::Ready(status) => return Ok(status),
        StartOutcome::TimedOut => return Err(timeout_error(home, "")),
        StartOutcome::Exited(()) => {}
    }

    let started = SystemTime::now();
    let pid = service.start(&options.arguments())?;

    // This wait detects an exit by the PID. `Home::is_taken` would briefly take the data directory's lock,
    // and could keep the new daemon from acquiring it.
    let outcome = wait_until_ready(home, || if pid.is_some_and(process::exists) { None } else { Some(()) })?;
    let error = match outcome {
        StartOutcome::Ready(status) => return Ok(status),
        StartOutcome::Exited(()) => {
            crash_error(&Service::journal(started), JOURNAL, "in the strongroom service")
        }
        StartOutcome::TimedOut => timeout_error(home, ""),
    };

    service.cancel_start();
    Err(error)
}

/// Polls until the daemon responds, exits or times out. `check_exit` returns `Some` once the daemon has
/// exited.
fn wait_until_ready<E>(
    home: &Home,
    mut check_exit: impl FnMut() -> Option<E>,
) -> Result<StartOutcome<E>, CliError> {
    let started = Instant::now();
    let mut has_printed_progress = false;
    let mut delay = MIN_POLL_DELAY;

    while started.elapsed() < START_TIMEOUT {
        // The exit is checked before the status request, so that it's reported only if no daemon responds
        // afterwards.
        let exit = check_exit();
        if let Some(status) = status(home)? {
            return Ok(StartOutcome::Ready(status));
        }
        if let Some(exit) = exit {
            return Ok(StartOutcome::Exited(exit));
        }

        if !has_printed_progress && started.elapsed() > PROGRESS_MESSAGE_DELAY {
            has_printed_progress = true;
            // `eprintln!` would panic if standard error is closed.
            let _ =
                writeln!(io::stderr(), "the daemon is still loading the data in {}", home.path().display());
        }

        // The delay grows with the elapsed time, but remains a small fraction of it. Any time spent sleeping
        // after the daemon is ready adds up in `explore`, which starts a daemon for every run.
        thread::sleep(delay);
        delay = (started.elapsed() / POLL_DELAY_DIVISOR).clamp(delay, MAX_POLL_DELAY);
    }
    Ok(StartOutcome::TimedOut)
}

/// Stops a newly started daemon if it has no clusters. Then fails with `error`, or with the cause from the
/// daemon's log if the daemon has crashed.
fn clean_up_after_failure<T>(home: &Home, error: CliError) -> Result<T, CliError> {
    let error = explain_crash(home, error);

    // A daemon with an unavailable cluster keeps running, so that the cluster can be restored.
    if status(home)?.is_some_and(|status| status.clusters.is_empty() && status.unserved.is_empty()) {
        stop_with_service(home)?;
    }
    Err(error)
}

/// Replaces an error about an unresponsive daemon with the cause from the daemon's log, if the daemon has
/// exited since this command started it. Other errors are returned unchanged.
pub(crate) fn explain_crash(home: &Home, error: CliError) -> CliError {
    let is_daemon_running = home.is_taken();
    if is_daemon_running || !error.has_code(ErrorCode::Daemon) {
        return error;
    }
    let Ok(mut log) = File::open(home.log()) else { return error };

    // Only the end of the log is read, because earlier lines aren't about this command. If the log is shorter
    // than that, seeking fails and the whole log is read.
    let _ = log.seek(SeekFrom::End(-LOG_TAIL_LEN));
    crash_error(&read_remaining(log), &describe_log(home), "its last log lines say why")
}

/// Returns the last error that the daemon has printed to its log as JSON, or else an error that quotes the
/// log's last lines. In the latter, `circumstances` follows "the daemon stopped" in parentheses.
fn crash_error(log_text: &str, log_name: &str, circumstances: &str) -> CliError {
    let logged_error = log_text.lines().rev().find_map(|line| {
        let json: Value = serde_json::from_str(line).ok()?;
        json.get("data")?.as_str().map(str::to_string)
    });
    if let Some(message) = logged_error {
        return CliError::forwarded(message);
    }

    let lines: Vec<&str> = log_text.lines().collect();
    let tail = lines[lines.len().saturating_sub(QUOTED_LOG_LINES)..].join("\n");
    let message = format!(
        "the daemon stopped ({circumstances}). The end of {log_name}:\n{tail}\nFor common causes, see \
         docs/guides/troubleshooting.md#the-daemon-doesnt-start"
    );
    CliError::new(ErrorCode::Daemon, message)
}

/// Returns the error for a daemon that didn't become ready. `consequence` is empty, or continues the
/// message's first clause, as " and was stopped" does.
fn timeout_error(home: &Home, consequence: &str) -> CliError {
    let message = format!(
        "the daemon wasn't ready after {} seconds{consequence}: read {}",
        START_TIMEOUT.as_secs(),
        describe_log(home)
    );
    CliError::new(ErrorCode::Daemon, message)
}

fn describe_log(home: &Home) -> String {
    format!("its log {}", home.log().display())
}

fn read_remaining(mut log: File) -> String {
    let mut text = Vec::new();
    // If the log can't be read, the error message is merely less detailed.
    let _ = log.read_to_end(&mut text);
    String::from_utf8_lossy(&text).into_owned()
}
