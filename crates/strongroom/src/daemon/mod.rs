//! Asks and stops the daemon.

mod service;
mod start;

use std::time::{Duration, Instant};
use std::{io, thread};

use strongroom_daemon_control::{ControlError, ControlRequest, Status, call};
use strongroom_daemon_home::{Home, ListedFile};
use strongroom_os::process::{KILL_COMMAND, Process};

pub(crate) use self::service::{OPTIONS_VARIABLE, Service};
pub(crate) use self::start::{
    StartOptions, configure_fast_password_hashes, explain_crash, launch, launch_and_run, start_and_run,
};
use crate::error::{CliError, ErrorCode};

/// The time limit for stopping.
const END_LIMIT: Duration = Duration::from_secs(30);
/// The time between two checks of the home directory's lock.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Turns an error of the control socket into a failure. `code` is for what the daemon refuses to do.
pub(crate) fn map_rejection(code: ErrorCode) -> impl FnOnce(ControlError) -> CliError {
    move |error| match error {
        ControlError::Refused(message) => CliError::new(code, message),
        error => error.into(),
    }
}

/// Returns the state of the daemon that serves a home directory, or `None` if none does.
pub(crate) fn status(home: &Home) -> Result<Option<Status>, CliError> {
    let mut answer = call(home, ControlRequest::Status);
    // A daemon that is stopping accepts the request but can't answer it.
    if matches!(&answer, Err(ControlError::Io { error, .. }) if is_end(error)) {
        thread::sleep(Duration::from_millis(50));
        answer = call(home, ControlRequest::Status);
    }
    match answer {
        Ok(status) => Ok(Some(status)),
        Err(ControlError::NotRunning { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns the state of a daemon that has just answered another request.
pub(crate) fn running_status(home: &Home) -> Result<Status, CliError> {
    Ok(status(home)?.ok_or(ControlError::UnexpectedResponse)?)
}

/// Returns whether a running daemon hashes passwords at the lowest cost. An older one doesn't know the request, and never does.
pub(crate) fn has_fast_password_hashes(home: &Home) -> bool {
    matches!(call(home, ControlRequest::FastPasswordHashes), Ok(true))
}

/// Tells the daemon that this command is about to write a file, so that the new file doesn't hide a loss.
pub(crate) fn notify_before_write(home: &Home, file: ListedFile) {
    // The daemon may be stopped, or have an older version.
    let _ = call::<()>(home, ControlRequest::NoteWriting(file));
}

/// Fails if the daemon can't serve a cluster.
pub(crate) fn check_available(status: &Status, cluster: &str) -> Result<(), CliError> {
    match status.unserved.iter().find(|unserved| unserved.name == cluster) {
        Some(unserved) => Err(CliError::new(ErrorCode::Cluster, unserved.problem.as_str())),
        None => Ok(()),
    }
}

fn is_end(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

/// Stops the daemon, and the service if the home directory has one. Returns false if no daemon was running.
pub(crate) fn stop_with_service(home: &Home) -> Result<bool, CliError> {
    let was_running = stop(home)?;
    // Other users than root can't stop the service, but it ends with its daemon.
    if let Ok(Some(service)) = Service::for_home(home) {
        service.stop()?;
    }
    Ok(was_running)
}

/// Stops the daemon and waits for its end. Returns false if none was running.
pub(crate) fn stop(home: &Home) -> Result<bool, CliError> {
    // A daemon of another version may not understand the request.
    let Some(status) = status(home)
        .or_else(|failure| if failure.has_code(ErrorCode::Version) { Ok(None) } else { Err(failure) })?
    else {
        return end_holder(home);
    };
    // A handle of the process, because another process can get its number.
    let process = Process::open(status.pid);
    match call(home, ControlRequest::Shutdown) {
        Ok(()) => {}
        // Another command has stopped it.
        Err(ControlError::NotRunning { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    wait_for_end(home, status.pid, process.ok())
}

/// Stops a daemon that has the home directory but can't be asked, because its socket is missing.
fn end_holder(home: &Home) -> Result<bool, CliError> {
    if !home.is_taken() {
        return Ok(false);
    }
    let unreachable = |why: &str| {
        let message = format!(
            "a daemon serves {0}, but its socket {1} is missing, and {why}: end the daemon where it was started",
            home.path().display(),
            home.control().display()
        );
        CliError::new(ErrorCode::Daemon, message)
    };
    let Some(pid) = home.holder() else {
        // It may just have ended.
        return if home.is_taken() { Err(unreachable("it has no process id here")) } else { Ok(false) };
    };
    let process = Process::open(pid).map_err(|error| unreachable(&error.to_string()))?;
    // Until the handle was opened, another process could get the number.
    if home.holder() == Some(pid) {
        process.terminate().map_err(|error| unreachable(&error.to_string()))?;
    }
    wait_for_end(home, pid, Some(process))
}

/// Waits until a daemon has ended. `process` is `None` if it has no process id here.
fn wait_for_end(home: &Home, pid: u32, process: Option<Process>) -> Result<bool, CliError> {
    let started = Instant::now();
    while started.elapsed() < END_LIMIT {
        let ended = process.as_ref().is_some_and(|process| process.wait_at_most(POLL_INTERVAL));
        // If the daemon runs in a container, the number belongs to another process here, or to none.
        if ended || !home.is_taken() {
            return Ok(true);
        }
        if process.is_none() {
            thread::sleep(Duration::from_millis(50));
        }
    }
    Err(CliError::new(
        ErrorCode::Daemon,
        format!(
            "the daemon (process {pid}) didn't stop within {} seconds: run `{KILL_COMMAND} {pid}`, which loses no \
             acknowledged change",
            END_LIMIT.as_secs()
        ),
    ))
}
