//! The client of the control socket.

use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use serde::Deserialize;
use strongroom_daemon_home::{Home, HomeError, check_socket_path};
use strongroom_model::limits;
use strongroom_os::socket::{CONNECT_LIMIT, is_absent};
use strongroom_text::CommandTarget;
use strongroom_wire::{Frames, Stream, decode, encode};
use zeroize::Zeroize;

use super::message::{ControlRequest, ControlResponse, RequestError, VERSION, Versioned};
use super::{BackupCommand, FromResponse};

/// How long a daemon may take to answer. Creating a cluster takes long, because password hashes are slow on
/// purpose.
const TIMEOUT: Duration = Duration::from_secs(120);
/// How long it may take for work that grows with the data, or waits for such work.
const LONG_TIMEOUT: Duration = Duration::from_secs(3600);
/// How long it may take to return its status, or to accept a shutdown. It does both at once.
const SHORT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the port in a port file may stay silent before the lock decides whether a daemon runs.
const SILENT_PORT_TIMEOUT: Duration = Duration::from_millis(500);

/// Why a call of the daemon failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ControlError {
    /// No daemon serves this home directory.
    #[error("no daemon serves {}: start one with `{}`", home.display(), CommandTarget::of_home(home).command("up"))]
    NotRunning {
        /// The home directory.
        home: PathBuf,
    },
    /// A cluster with this name exists. It wasn't changed.
    #[error("a cluster with this name already exists")]
    Exists,
    /// The daemon returned an error, with this message.
    #[error("{0}")]
    Refused(String),
    /// The daemon has another version.
    #[error("the daemon of {0} has another version than this command: stop it with `kill {1}`, which loses no acknowledged change, and start this version with `{2}`", home.display(), pid.as_deref().unwrap_or("PID"), CommandTarget::of_home(home).command("up"))]
    Version {
        /// The home directory.
        home: PathBuf,
        /// The daemon's process id, as the daemon sees it, if known.
        pid: Option<String>,
    },
    /// The response doesn't fit the request.
    #[error("the daemon's response can't be read: restart it with `strongroom down` and `strongroom up`")]
    UnexpectedResponse,
    /// The home directory's path is too long for a socket in it.
    #[error(transparent)]
    PathTooLong(HomeError),
    /// The daemon doesn't answer.
    #[error("the daemon of {} ({}) hasn't answered within {} seconds: stop it with `{}`, which loses no acknowledged change, and start it again",
        home.display(), who.as_deref().unwrap_or("process id unknown"), timeout.as_secs(), strongroom_os::process::KILL_COMMAND)]
    Timeout {
        /// The home directory.
        home: PathBuf,
        /// Its process, if known.
        who: Option<String>,
        /// How long the command waited.
        timeout: Duration,
    },
    /// The control socket is closed to this user.
    #[error("can't reach the daemon at {}: Permission denied. Only its user and root can manage it, so run the command as one of them", socket.display())]
    Denied {
        /// The control socket.
        socket: PathBuf,
    },
    /// The connection failed.
    #[error("can't reach the daemon at {}: {error}", socket.display())]
    Io {
        /// The control socket.
        socket: PathBuf,
        /// The system's error.
        #[source]
        error: io::Error,
    },
}

/// Sends a request to the daemon of a home directory, and returns the content of the response.
/// [`ControlRequest`] names the response to each request, and `()` accepts any.
///
/// # Errors
///
/// [`ControlError::NotRunning`] if there is none. See [`ControlError`].
pub fn call<T: FromResponse>(home: &Home, request: ControlRequest) -> Result<T, ControlError> {
    let socket = home.control();
    check_socket_path(&socket).map_err(ControlError::PathTooLong)?;
    let timeout = match request {
        ControlRequest::Status | ControlRequest::Shutdown => SHORT_TIMEOUT,
        ControlRequest::Backup(BackupCommand::List { .. }) => TIMEOUT,
        ControlRequest::Backup(_)
        | ControlRequest::RotateRootKeys { .. }
        | ControlRequest::RotateMaskingKey { .. }
        | ControlRequest::AcceptStore(_)
        | ControlRequest::SeedKms(_)
        | ControlRequest::MoveStore { .. }
        | ControlRequest::DeleteCluster { .. }
        | ControlRequest::DeleteUnserved { .. } => LONG_TIMEOUT,
        _ => TIMEOUT,
    };
    let failed = |error: io::Error| match error.kind() {
        io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
            let pid = fs::read_to_string(home.lock()).ok();
            let who = pid.map(|pid| format!("process {}", pid.trim()));
            ControlError::Timeout { home: home.path().to_owned(), who, timeout }
        }
        io::ErrorKind::PermissionDenied => ControlError::Denied { socket: socket.clone() },
        _ => ControlError::Io { socket: socket.clone(), error },
    };
    let Some(mut stream) = connect(home).map_err(failed)? else {
        return Err(ControlError::NotRunning { home: home.path().to_owned() });
    };
    stream.set_read_timeout(Some(timeout)).map_err(failed)?;
    stream.set_write_timeout(Some(timeout)).map_err(failed)?;

    send(&mut stream, &Versioned { version: VERSION, body: request }).map_err(failed)?;
    let mut frames = Frames::new();
    let body = frames.next(&mut stream, limits::MAX_FRAME).map_err(failed)?;
    let body = body.ok_or_else(|| failed(io::ErrorKind::UnexpectedEof.into()))?;
    let other_version = || {
        let pid = fs::read_to_string(home.lock()).ok().map(|pid| pid.trim().to_owned());
        ControlError::Version { home: home.path().to_owned(), pid }
    };
    if version(body) != Some(VERSION) {
        return Err(other_version());
    }
    let answer: Versioned<Result<ControlResponse, RequestError>> =
        decode(body).map_err(|_| other_version())?;
    content(answer.body)
}

/// Connects to the control socket. Returns `None` if no daemon listens there.
fn connect(home: &Home) -> io::Result<Option<Stream>> {
    let attempt = |limit| match Stream::connect_within(&home.control(), limit) {
        Err(error) if is_absent(&error) => Ok(None),
        connected => connected.map(Some),
    };
    if !strongroom_os::is_portable() {
        return attempt(CONNECT_LIMIT);
    }
    // A port file outlives a killed daemon, and a program that never answers may have its port now. The lock
    // isn't tested first, because the test can keep a starting daemon from taking the lock.
    match attempt(SILENT_PORT_TIMEOUT) {
        Err(error) if error.kind() == io::ErrorKind::TimedOut => {
            if home.is_taken() {
                attempt(CONNECT_LIMIT)
            } else {
                Ok(None)
            }
        }
        ended => ended,
    }
}

/// Returns the content of a response, or the daemon's error.
pub(super) fn content<T: FromResponse>(
    answer: Result<ControlResponse, RequestError>,
) -> Result<T, ControlError> {
    let response = answer.map_err(|refusal| match refusal {
        RequestError::Exists => ControlError::Exists,
        RequestError::Failed(message) => ControlError::Refused(message),
    })?;
    T::from_response(response).ok_or(ControlError::UnexpectedResponse)
}

/// Sends a message and wipes its buffer.
pub(super) fn send(stream: &mut impl io::Write, message: &impl serde::Serialize) -> io::Result<()> {
    let mut frame = Vec::new();
    encode(message, &mut frame)?;
    let sent = stream.write_all(&frame);
    frame.zeroize();
    sent
}

/// Returns the protocol version at the beginning of a message.
pub(super) fn version(body: &[u8]) -> Option<u16> {
    #[derive(Deserialize)]
    struct Version(u16);

    // A version has one to three bytes in postcard's encoding.
    (1..=3).find_map(|len| decode::<Version>(body.get(..len)?).ok()).map(|Version(version)| version)
}
