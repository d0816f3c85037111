//! Starts and stops the daemon.

use std::env;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::OpenOptionsExt;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use serde_json::Value;
use strongroom_server::Home;
use strongroom_server::control::{ControlError, ControlRequest, ControlResponse, Status, call};

use crate::failure::{ErrorCode, Failure};

/// The time limit for starting: the daemon first loads all clusters of the home directory.
const START_LIMIT: Duration = Duration::from_secs(600);
/// The time after which the command explains why it waits.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// The time limit for stopping.
const END_LIMIT: Duration = Duration::from_secs(30);
/// The time between two checks of the home directory's lock.
const POLL_INTERVAL: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };
/// The number of log lines in the message if the daemon left no other explanation.
const SHOWN_LINES: usize = 5;
/// The length of the part of a log that has these lines, in bytes.
const LOG_END: i64 = 4096;

/// Turns an error of the control socket into a failure. `code` is for what the daemon refuses to do.
pub(crate) fn refused(code: ErrorCode) -> impl FnOnce(ControlError) -> Failure {
    move |error| {
        let code = match &error {
            ControlError::Refused(_) => code,
            ControlError::NotRunning { .. } => ErrorCode::NoDaemon,
            ControlError::Exists => ErrorCode::ClusterExists,
            ControlError::Version { .. } => ErrorCode::Version,
            ControlError::PathTooLong(_) => ErrorCode::Home,
            _ => ErrorCode::Daemon,
        };
        Failure::new(code, error.to_string())
    }
}

/// Returns the state of the daemon that serves a home directory, or `None` if none does.
pub(crate) fn status(home: &Home) -> Result<Option<Status>, Failure> {
    let mut answer = call(home.path(), ControlRequest::Status);
    // A daemon that is stopping accepts the request but can't answer it.
    if matches!(&answer, Err(ControlError::Io { error, .. }) if is_end(error)) {
        thread::sleep(Duration::from_millis(50));
        answer = call(home.path(), ControlRequest::Status);
    }
    match answer {
        Ok(ControlResponse::Status(status)) => Ok(Some(status)),
        Ok(_) => Err(unexpected()),
        Err(ControlError::NotRunning { .. }) => Ok(None),
        Err(error) => Err(refused(ErrorCode::Daemon)(error)),
    }
}

/// Fails if the daemon can't serve a cluster.
pub(crate) fn check_served(status: &Status, cluster: &str) -> Result<(), Failure> {
    match status.unserved.iter().find(|unserved| unserved.name == cluster) {
        Some(unserved) => Err(Failure::new(ErrorCode::Cluster, unserved.problem.as_str())),
        None => Ok(()),
    }
}

fn is_end(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

/// Returns the failure for an answer of the daemon that doesn't fit the request.
pub(crate) fn unexpected() -> Failure {
    Failure::new(
        ErrorCode::Version,
        "the daemon's answer can't be read: restart it with `strongroom down` and `strongroom up`, with \
         the same --home",
    )
}

/// Whether the daemon serves the AWS APIs, and where, if not at the configured address.
type AwsAddress = Option<Option<SocketAddr>>;

/// Starts the daemon in the background, and waits until it serves.
fn start(home: &Home, aws: AwsAddress) -> Result<Status, Failure> {
    launch(home, aws, false).map(|(_, status)| status)
}

/// Starts the daemon and does something with it. If that fails and there is no cluster to serve, the daemon is stopped.
pub(crate) fn start_for<T>(
    home: &Home,
    aws: AwsAddress,
    work: impl FnOnce(Status) -> Result<T, Failure>,
) -> Result<T, Failure> {
    work(start(home, aws)?).or_else(|failure| {
        let failure = explained(home, failure);
        // A damaged cluster can be restored while the daemon runs.
        if status(home)?.is_some_and(|status| status.clusters.is_empty() && status.unserved.is_empty()) {
            end(home)?;
        }
        Err(failure)
    })
}

/// Starts a daemon that deletes its home directory and ends when this process closes its standard input, or dies.
pub(crate) fn start_temporary(home: &Home, aws: Option<SocketAddr>) -> Result<(Child, Status), Failure> {
    launch(home, aws.map(Some), true)
}

/// Starts the daemon as a child of this process, and waits until it serves.
pub(crate) fn launch(home: &Home, aws: AwsAddress, is_temporary: bool) -> Result<(Child, Status), Failure> {
    home.prepare().map_err(Failure::from)?;
    let path = home.log();
    let failed =
        |error| Failure::new(ErrorCode::File, format!("the log {} can't be opened: {error}", path.display()));
    let log = OpenOptions::new().append(true).create(true).mode(0o600).open(&path).map_err(failed)?;
    // A second file handle, because the daemon's writes move the position of the first.
    let mut new_lines = File::open(&path).map_err(failed)?;
    new_lines.seek(SeekFrom::End(0)).map_err(failed)?;
    let mut child = spawn(home, aws, is_temporary, &log)?;

    let started = Instant::now();
    let mut is_told = false;
    let mut pause = Duration::from_millis(2);
    loop {
        // Checked before the request: a daemon that dies later can't have answered.
        let died = child.try_wait().ok().flatten();
        if let Some(status) = status(home)? {
            return Ok((child, status));
        }
        if let Some(died) = died {
            return Err(why_it_died(home, new_lines, &died.to_string()));
        }
        if !is_told && started.elapsed() > ANSWER_LIMIT {
            is_told = true;
            // Standard error may be closed.
            let _ = writeln!(io::stderr(), "the daemon still loads what is in {}", home.path().display());
        }
        if started.elapsed() > START_LIMIT {
            // Nobody else would stop a daemon that never serves.
            let _ = child.kill();
            let _ = child.wait();
            return Err(Failure::new(
                ErrorCode::Daemon,
                format!(
                    "the daemon wasn't ready after {} seconds and was stopped: read its log {}",
                    START_LIMIT.as_secs(),
                    path.display()
                ),
            ));
        }
        thread::sleep(pause);
        // `explore` starts a daemon for each run, so the pause stays a small part of the time so far.
        pause = (started.elapsed() / 10).clamp(pause, Duration::from_millis(50));
    }
}

/// Stops the daemon and waits for its end. Returns false if none was running.
pub(crate) fn end(home: &Home) -> Result<bool, Failure> {
    // A daemon of another version may not understand the request.
    let Some(status) = status(home)
        .or_else(|failure| if failure.is(ErrorCode::Version) { Ok(None) } else { Err(failure) })?
    else {
        return end_holder(home);
    };
    // A handle of the process, because another process can get its number.
    let process = open(status.pid)?;
    match call(home.path(), ControlRequest::Shutdown) {
        Ok(_) => {}
        // Another command has stopped it.
        Err(ControlError::NotRunning { .. }) => {}
        Err(error) => return Err(refused(ErrorCode::Daemon)(error)),
    }
    wait_for_end(home, status.pid, process.ok())
}

/// Stops a daemon that has the home directory but can't be asked, because its socket is missing.
fn end_holder(home: &Home) -> Result<bool, Failure> {
    if !home.is_taken() {
        return Ok(false);
    }
    let unreachable = |why: &str| {
        let message = format!(
            "a daemon serves {0}, but its socket {1} is missing, and {why}: end the daemon where it was started",
            home.path().display(),
            home.control().display()
        );
        Failure::new(ErrorCode::Daemon, message)
    };
    let Some(pid) = home.holder() else {
        // It may just have ended.
        return if home.is_taken() { Err(unreachable("it has no process id here")) } else { Ok(false) };
    };
    let process = open(pid)?.map_err(|error| unreachable(&error.to_string()))?;
    // Until the handle was opened, another process could get the number.
    if home.holder() == Some(pid) {
        pidfd_send_signal(&process, Signal::TERM).map_err(|error| unreachable(&error.to_string()))?;
    }
    wait_for_end(home, pid, Some(process))
}

fn open(pid: u32) -> Result<rustix::io::Result<OwnedFd>, Failure> {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw).ok_or_else(unexpected)?;
    Ok(pidfd_open(pid, PidfdFlags::empty()))
}

/// Waits until a daemon has ended. `process` is `None` if it has no process id here.
fn wait_for_end(home: &Home, pid: u32, process: Option<OwnedFd>) -> Result<bool, Failure> {
    let started = Instant::now();
    while started.elapsed() < END_LIMIT {
        let ended = process.as_ref().is_some_and(|process| {
            let mut watched = [PollFd::new(process, PollFlags::IN)];
            let ended = rustix::io::retry_on_intr(|| poll(&mut watched, Some(&POLL_INTERVAL)));
            ended.is_ok_and(|ready| ready > 0)
        });
        // If the daemon runs in a container, the number belongs to another process here, or to none.
        if ended || !home.is_taken() {
            return Ok(true);
        }
        if process.is_none() {
            thread::sleep(Duration::from_millis(50));
        }
    }
    Err(Failure::new(
        ErrorCode::Daemon,
        format!(
            "the daemon (process {pid}) didn't stop within {} seconds: run `kill -9 {pid}`, which loses no \
             acknowledged change",
            END_LIMIT.as_secs()
        ),
    ))
}

fn spawn(home: &Home, aws: AwsAddress, is_temporary: bool, log: &File) -> Result<Child, Failure> {
    let outputs = log.try_clone().and_then(|out| Ok((out, log.try_clone()?)));
    let program = env::current_exe();
    let spawned = outputs.and_then(|(out, err)| {
        Command::new(program?)
            .args(["serve", "--background", "--home"])
            .arg(home.path())
            .args(aws.is_some().then_some("--aws"))
            .args(aws.flatten().map(|address| address.to_string()))
            .args(is_temporary.then_some("--temporary"))
            .env_remove("STRONGROOM_HOME")
            .current_dir("/")
            .stdin(if is_temporary { Stdio::piped() } else { Stdio::null() })
            .stdout(out)
            .stderr(err)
            .spawn()
    });
    spawned.map_err(|error| Failure::new(ErrorCode::Daemon, format!("the daemon can't be started: {error}")))
}

/// Returns the reason of a failure: the end of the daemon, if it has died since this command started it.
pub(crate) fn explained(home: &Home, failure: Failure) -> Failure {
    if home.is_taken() || !failure.is(ErrorCode::Daemon) {
        return failure;
    }
    let Ok(mut log) = File::open(home.log()) else { return failure };
    // A longer log begins earlier than this command. The position stays at the start of a shorter one.
    let _ = log.seek(SeekFrom::End(-LOG_END));
    why_it_died(home, log, "its last lines tell why")
}

/// Returns the failure that the daemon printed to its log, or else the last lines of the log.
fn why_it_died(home: &Home, mut log: File, how: &str) -> Failure {
    let mut text = Vec::new();
    // Without its log, the message has only the exit status.
    let _ = log.read_to_end(&mut text);
    let text = String::from_utf8_lossy(&text);
    let sentence = text.lines().rev().find_map(|line| {
        let printed: Value = serde_json::from_str(line).ok()?;
        printed.get("data")?.as_str().map(str::to_string)
    });
    if let Some(sentence) = sentence {
        return Failure::printed(sentence);
    }
    let lines: Vec<&str> = text.lines().collect();
    let end = lines[lines.len().saturating_sub(SHOWN_LINES)..].join("\n");
    Failure::new(
        ErrorCode::Daemon,
        format!("the daemon stopped ({how}). The end of its log {}:\n{end}", home.log().display()),
    )
}
