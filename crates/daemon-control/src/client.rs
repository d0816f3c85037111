//! The client side of the daemon's control socket, which the `strongroom` command uses to send one request
//! and wait for the response.

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use strongroom_daemon_home::{Home, HomeError, check_socket_path};
use strongroom_model::limits;
use strongroom_os::socket::{CONNECT_TIMEOUT, is_absent};
use strongroom_text::CommandTarget;
use strongroom_wire::{Frames, Stream, decode};

use super::backup::BackupCommand;
use super::codec::{Versioned, peek_version, send};
use super::message::{ControlRequest, ControlResponse, RequestError, VERSION};
use super::response::FromResponse;

/// The timeout for most requests. Creating a cluster takes a while, because password hashing is slow on
/// purpose.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout for requests whose work grows with the amount of data, or that have to wait for such work.
const LONG_TIMEOUT: Duration = Duration::from_secs(3600);
/// The timeout for status and shutdown requests, to which a healthy daemon responds immediately.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
/// In portable mode, how long the command waits for a connection before it checks whether a daemon is running
/// at all. See [`connect`].
const SILENT_PORT_TIMEOUT: Duration = Duration::from_millis(500);

/// The reason why a request to the daemon failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ControlError {
    /// No daemon is running for the data directory.
    #[error(
        "no daemon serves {}: start one with `{}`",
        home.display(),
        CommandTarget::of_home(home).command("up")
    )]
    NotRunning {
        /// The path of the data directory.
        home: PathBuf,
    },
    /// A cluster with the requested name already exists, and was left unchanged.
    #[error("a cluster with this name already exists")]
    Exists,
    /// The daemon rejected the request or failed to execute it, and sent this message.
    #[error("{0}")]
    Refused(String),
    /// The daemon uses another version of the control protocol.
    #[error(
        "the daemon of {0} is a different version than this command: stop the daemon with `kill {1}`, which \
         loses no acknowledged change, and start this version with `{2}`",
        home.display(),
        pid.as_deref().unwrap_or("PID"),
        CommandTarget::of_home(home).command("up")
    )]
    Version {
        /// The path of the data directory.
        home: PathBuf,
        /// The daemon's process ID in the daemon's own PID namespace, if the lock file can be read.
        pid: Option<String>,
    },
    /// The response is of a different kind than the request should produce.
    #[error(
        "the daemon's response can't be read: restart the daemon with `strongroom down` and `strongroom up`"
    )]
    UnexpectedResponse,
    /// The path of the data directory is too long for a socket address.
    #[error(transparent)]
    PathTooLong(HomeError),
    /// The daemon didn't respond in time.
    #[error(
        "the daemon of {} ({}) hasn't responded within {} seconds: stop it with `{}`, which loses no \
         acknowledged change, and start it again",
        home.display(),
        process.as_deref().unwrap_or("process id unknown"),
        timeout.as_secs(),
        strongroom_os::process::KILL_COMMAND
    )]
    Timeout {
        /// The path of the data directory.
        home: PathBuf,
        /// The daemon's process, as in "process 1234", if the lock file can be read.
        process: Option<String>,
        /// How long the command waited.
        timeout: Duration,
    },
    /// The current user has no permission to connect to the control socket.
    #[error(
        "can't reach the daemon at {}: Permission denied. Only the daemon's user and root can manage it, so \
         run the command as one of them",
        socket.display()
    )]
    Denied {
        /// The path of the control socket.
        socket: PathBuf,
    },
    /// The connection failed for any other reason.
    #[error("can't reach the daemon at {}: {error}", socket.display())]
    Io {
        /// The path of the control socket.
        socket: PathBuf,
        /// The operating system's error.
        #[source]
        error: io::Error,
    },
}

impl ControlError {
    /// Classifies a failure of the connection to the daemon of `home`.
    fn from_io(error: io::Error, home: &Home, timeout: Duration) -> Self {
        match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                let process = daemon_pid(home).map(|pid| format!("process {pid}"));
                Self::Timeout { home: home.path().to_owned(), process, timeout }
            }
            io::ErrorKind::PermissionDenied => Self::Denied { socket: home.control() },
            _ => Self::Io { socket: home.control(), error },
        }
    }
}

/// Sends a request to the daemon of a data directory, and returns the content of the response.
///
/// `T` must be the content type of the response that [`ControlRequest`] documents for the request. `()`
/// accepts any response.
///
/// # Errors
///
/// Returns [`ControlError::NotRunning`] if no daemon is running for the data directory. The other variants of
/// [`ControlError`] cover failures of the connection and errors that the daemon reports.
pub fn call<T: FromResponse>(home: &Home, request: ControlRequest) -> Result<T, ControlError> {
    check_socket_path(&home.control()).map_err(ControlError::PathTooLong)?;

    let timeout = response_timeout(&request);
    let mut frames = Frames::new();
    let message = match exchange(home, request, timeout, &mut frames) {
        Ok(Some(message)) => message,
        Ok(None) => return Err(ControlError::NotRunning { home: home.path().to_owned() }),
        Err(error) => return Err(ControlError::from_io(error, home, timeout)),
    };

    // A response that has the right version number but can't be decoded is also reported as a version
    // mismatch.
    if peek_version(message) == Some(VERSION)
        && let Ok(Versioned { body, .. }) = decode(message)
    {
        return extract_content(body);
    }
    Err(ControlError::Version { home: home.path().to_owned(), pid: daemon_pid(home) })
}

fn response_timeout(request: &ControlRequest) -> Duration {
    match request {
        ControlRequest::Status | ControlRequest::Shutdown => SHORT_TIMEOUT,
        ControlRequest::Backup(BackupCommand::List { .. }) => DEFAULT_TIMEOUT,
        ControlRequest::Backup(_)
        | ControlRequest::RotateRootKeys { .. }
        | ControlRequest::RotateMaskingKey { .. }
        | ControlRequest::AcceptStore(_)
        | ControlRequest::SeedKms(_)
        | ControlRequest::MoveStore { .. }
        | ControlRequest::DeleteCluster { .. }
        | ControlRequest::DeleteUnserved { .. } => LONG_TIMEOUT,
        _ => DEFAULT_TIMEOUT,
    }
}

/// Connects to the daemon, sends a request, and reads the encoded response into `frames`. Returns `None` if
/// no daemon is listening.
fn exchange<'a>(
    home: &Home,
    request: ControlRequest,
    timeout: Duration,
    frames: &'a mut Frames,
) -> io::Result<Option<&'a [u8]>> {
    let Some(mut stream) = connect(home)? else { return Ok(None) };
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;

    send(&mut stream, &Versioned { version: VERSION, body: request })?;
    let message = frames.next(&mut stream, limits::MAX_FRAME)?.ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(Some(message))
}

/// Connects to the control socket. Returns `None` if no daemon is listening there.
fn connect(home: &Home) -> io::Result<Option<Stream>> {
    if !strongroom_os::is_portable() {
        return try_connect(home, CONNECT_TIMEOUT);
    }

    // In portable mode (Windows and macOS), the control socket is a file that names a loopback port. That
    // file outlives a killed daemon, and an unrelated program that never responds may have taken over the
    // port. So try briefly first, and then use the data directory's lock to see whether a daemon is running.
    // The lock isn't tested first, because the test can keep a starting daemon from acquiring it.
    match try_connect(home, SILENT_PORT_TIMEOUT) {
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            let is_daemon_running = home.is_taken();
            if is_daemon_running { try_connect(home, CONNECT_TIMEOUT) } else { Ok(None) }
        }
        result => result,
    }
}

fn try_connect(home: &Home, timeout: Duration) -> io::Result<Option<Stream>> {
    match Stream::connect_within(&home.control(), timeout) {
        Ok(stream) => Ok(Some(stream)),
        Err(error) if is_absent(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Reads the process ID that the daemon has written to the data directory's lock file.
fn daemon_pid(home: &Home) -> Option<String> {
    fs::read_to_string(home.lock()).ok().map(|pid| pid.trim().to_owned())
}

/// Converts the daemon's result to the content of its response, or to a [`ControlError`].
pub(super) fn extract_content<T: FromResponse>(
    result: Result<ControlResponse, RequestError>,
) -> Result<T, ControlError> {
    match result {
        Ok(response) => T::from_response(response).ok_or(ControlError::UnexpectedResponse),
        Err(RequestError::Exists) => Err(ControlError::Exists),
        Err(RequestError::Failed(message)) => Err(ControlError::Refused(message)),
    }
}
