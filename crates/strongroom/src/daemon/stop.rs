//! Stops the daemon, and waits until its process has exited.
//!
//! A running daemon holds a lock on its data directory. That lock, which [`Home::is_taken`] tests, reveals
//! even a daemon that doesn't respond.

use std::thread;
use std::time::{Duration, Instant};

use strongroom_daemon_control::{ControlError, ControlRequest, call};
use strongroom_daemon_home::Home;
use strongroom_os::process::{KILL_COMMAND, Process};

use super::{Service, status};
use crate::error::{CliError, ErrorCode};

/// How long the daemon may take to exit.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the daemon's process between two checks of the data directory's lock.
const PROCESS_WAIT_INTERVAL: Duration = Duration::from_secs(1);
/// The delay between two checks of the data directory's lock if there is no process to wait for.
const LOCK_POLL_DELAY: Duration = Duration::from_millis(50);

/// Stops the daemon, and also the systemd service if the data directory has one. Returns false if no daemon
/// was running.
pub(crate) fn stop_with_service(home: &Home) -> Result<bool, CliError> {
    let was_running = stop(home)?;

    // `for_home` fails unless root runs the command. Other users skip this step, and rely on the service
    // ending when its daemon exits.
    if let Ok(Some(service)) = Service::for_home(home) {
        service.stop()?;
    }
    Ok(was_running)
}

/// Stops the daemon, and waits until it has exited. Returns false if no daemon was running.
pub(crate) fn stop(home: &Home) -> Result<bool, CliError> {
    let pid = match status(home) {
        Ok(Some(status)) => status.pid,
        Ok(None) => return terminate_lock_holder(home),
        // A daemon of another version may not understand the shutdown request either, so it's terminated.
        Err(error) if error.has_code(ErrorCode::Version) => return terminate_lock_holder(home),
        Err(error) => return Err(error),
    };

    // The process handle is opened before the daemon exits, because its PID can be reused afterwards.
    let process = Process::open(pid);
    match call(home, ControlRequest::Shutdown) {
        Ok(()) => {}
        // Another command has stopped the daemon in the meantime.
        Err(ControlError::NotRunning { .. }) => {}
        Err(error) => return Err(error.into()),
    }

    wait_for_exit(home, pid, process.ok())?;
    Ok(true)
}

/// Terminates a daemon that holds the data directory's lock, but can't be reached through its control socket.
/// Returns false if there is no such daemon.
fn terminate_lock_holder(home: &Home) -> Result<bool, CliError> {
    if !home.is_taken() {
        return Ok(false);
    }

    let Some(pid) = home.holder() else {
        // The daemon may have exited since the first check.
        if !home.is_taken() {
            return Ok(false);
        }
        return Err(cannot_terminate_error(home, "its process isn't visible from here"));
    };

    let process = Process::open(pid).map_err(|error| cannot_terminate_error(home, &error.to_string()))?;
    // The lock is checked again, because the PID could have been reused before the handle was opened.
    if home.holder() == Some(pid) {
        process.terminate().map_err(|error| cannot_terminate_error(home, &error.to_string()))?;
    }

    wait_for_exit(home, pid, Some(process))?;
    Ok(true)
}

/// Waits until the daemon has exited. `process` is `None` if the daemon's process isn't visible to this one.
fn wait_for_exit(home: &Home, pid: u32, process: Option<Process>) -> Result<(), CliError> {
    let started = Instant::now();
    while started.elapsed() < STOP_TIMEOUT {
        let has_exited = process.as_ref().is_some_and(|process| process.wait_at_most(PROCESS_WAIT_INTERVAL));
        // A released lock also counts as an exit. If the daemon runs in a container, its PID refers to an
        // unrelated process here, or to none.
        if has_exited || !home.is_taken() {
            return Ok(());
        }
        if process.is_none() {
            thread::sleep(LOCK_POLL_DELAY);
        }
    }

    let message = format!(
        "the daemon (process {pid}) didn't stop within {} seconds: run `{KILL_COMMAND} {pid}`, which loses no \
         acknowledged change",
        STOP_TIMEOUT.as_secs()
    );
    Err(CliError::new(ErrorCode::Daemon, message))
}

fn cannot_terminate_error(home: &Home, reason: &str) -> CliError {
    let message = format!(
        "a daemon serves {0}, but its socket {1} is missing, and {reason}: stop the daemon where it was \
         started",
        home.path().display(),
        home.control().display()
    );
    CliError::new(ErrorCode::Daemon, message)
}
