//! Controls the daemon of a data directory: queries its status, starts it and stops it.

mod service;
mod start;
mod stop;

use std::time::Duration;
use std::{io, thread};

use strongroom_daemon_control::{ControlError, ControlRequest, Status, call};
use strongroom_daemon_home::{Home, ListedFile};

pub(crate) use self::service::{OPTIONS_VARIABLE, Service};
pub(crate) use self::start::{
    StartOptions, configure_fast_password_hashes, explain_crash, launch, launch_and_run, start_and_run,
};
pub(crate) use self::stop::{stop, stop_with_service};
use crate::error::{CliError, ErrorCode};

/// The delay before a status request is retried after the daemon has closed the connection.
const STATUS_RETRY_DELAY: Duration = Duration::from_millis(50);

/// Returns a function for `map_err` that converts the error of a control request. It uses `code` if the
/// daemon has rejected the request, and the default code for any other error.
pub(crate) fn map_rejection(code: ErrorCode) -> impl FnOnce(ControlError) -> CliError {
    move |error| match error {
        ControlError::Refused(message) => CliError::new(code, message),
        error => error.into(),
    }
}

/// Returns the status of the data directory's daemon, or `None` if no daemon is running.
pub(crate) fn status(home: &Home) -> Result<Option<Status>, CliError> {
    let mut response = call(home, ControlRequest::Status);

    // A daemon that is stopping accepts the connection, but closes it without a response. The request is
    // retried once, to give that daemon time to exit.
    if matches!(&response, Err(ControlError::Io { error, .. }) if is_connection_closed(error)) {
        thread::sleep(STATUS_RETRY_DELAY);
        response = call(home, ControlRequest::Status);
    }

    match response {
        Ok(status) => Ok(Some(status)),
        Err(ControlError::NotRunning { .. }) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns the status of a daemon that must be running, because it has just responded to another request.
pub(crate) fn running_status(home: &Home) -> Result<Status, CliError> {
    Ok(status(home)?.ok_or(ControlError::UnexpectedResponse)?)
}

/// Returns whether the running daemon hashes passwords at the lowest cost. An error counts as false, because
/// an older daemon that doesn't know the request always hashes at full cost.
pub(crate) fn has_fast_password_hashes(home: &Home) -> bool {
    matches!(call(home, ControlRequest::FastPasswordHashes), Ok(true))
}

/// Notifies the daemon that this command is about to write a file. If the previous file is missing or
/// corrupt, the daemon records that before the new file hides the loss.
pub(crate) fn notify_before_write(home: &Home, file: ListedFile) {
    // Errors are ignored, because the daemon may be stopped, or too old to know the request.
    let _ = call::<()>(home, ControlRequest::NoteWriting(file));
}

/// Fails with the daemon's explanation if `status` lists `cluster` among those that the daemon can't serve.
pub(crate) fn check_available(status: &Status, cluster: &str) -> Result<(), CliError> {
    match status.unserved.iter().find(|unavailable| unavailable.name == cluster) {
        Some(unavailable) => Err(CliError::new(ErrorCode::Cluster, unavailable.problem.as_str())),
        None => Ok(()),
    }
}

fn is_connection_closed(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}
