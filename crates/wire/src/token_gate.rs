//! The handshake with a token's daemon in SoftHSM mode, which precedes each connection to the token's nodes.
//!
//! In SoftHSM mode, the PKCS#11 module replaces SoftHSM's library, and each token is served by a daemon of
//! its own. The handshake lets each side check that the other may access the token.
//!
//! The daemon sends a [`Greeting`], the client sends a [`Request`], and the daemon finishes with a
//! [`Response`]. A daemon that is shutting down closes the connection instead.
//!
//! The encoding of these messages never changes. `strongroom softhsm on` installs a copy of the module, and
//! that copy must keep working after the command has been upgraded.

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Role, wipe};

use crate::{Frames, Stream, decode, encode};

/// The path of the handshake's socket, relative to the daemon's data directory.
pub const SOCKET: &str = "s/gate.sock";
/// The name of the token's cluster.
pub const CLUSTER: &str = "token";
/// The number of nodes in the token's cluster.
pub const NODES: u16 = 2;
/// The line that a new daemon sends to the process that started it, if the start succeeded.
pub const READY: &str = "ready";
/// The environment variable that contains [`Run::directory`].
pub const RUN_VARIABLE: &str = "STRONGROOM_SOFTHSM_RUN";
/// The prefix of the name of [`Run::directory`], which is a subdirectory of the run's data directory.
pub const RUN_DIRECTORY_PREFIX: &str = "softhsm-";
/// The environment variable that contains [`Run::exploration`].
pub const EXPLORE_VARIABLE: &str = "STRONGROOM_EXPLORE";

/// The maximum length of a handshake message, in bytes.
const MAX_MESSAGE_LEN: usize = 32 * 1024;

/// The daemon's first message.
#[derive(Debug, Serialize, Deserialize)]
pub struct Greeting {
    /// The proof that the daemon's OS user can read the token.
    pub proof: [u8; 32],
}

/// The client's request for access to the token's nodes.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// The proof that the client's OS user can read the token.
    pub proof: [u8; 32],
    /// The `strongroom run` or `strongroom explore` under which the client runs, if any.
    pub run: Option<Run>,
    /// The role and PIN of the client's login, for a token that SoftHSM wrote. A newly started daemon needs
    /// the PIN to decrypt such a token.
    pub pin: Option<(Role, Blob)>,
}

/// An invocation of `strongroom run`, or a single run within `strongroom explore`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    /// The directory with the run's settings. The JSON name is `folder`, because stored files use that name.
    #[serde(rename = "folder")]
    pub directory: PathBuf,
    /// Under `strongroom explore`, the directory in which the clusters of this run get their numbers.
    pub exploration: Option<PathBuf>,
}

/// The daemon's permission for the client to connect to the nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Authorization {
    /// The path of a `client.toml` whose first cluster has the client options for this token, such as a
    /// device to imitate.
    pub client_config: Option<PathBuf>,
    /// A warning that the client must print for the user.
    pub warning: Option<String>,
}

/// The daemon's reason for not authorizing a client, as a single line for the user.
#[derive(Debug, Serialize, Deserialize)]
pub struct AuthorizationError(pub String);

impl fmt::Display for AuthorizationError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for AuthorizationError {}

/// The daemon's last message of the handshake.
pub type Response = Result<Authorization, AuthorizationError>;

/// Sends a handshake message, and wipes its encoding because it may contain a PIN.
pub fn send(stream: &mut Stream, message: &impl Serialize) -> io::Result<()> {
    let mut frame = Vec::new();
    let sent = encode(message, &mut frame).and_then(|()| stream.write_all(&frame));
    wipe(&mut frame);
    sent
}

/// Receives a handshake message within `timeout`. Returns `None` if the peer has closed the connection.
pub fn receive<T: DeserializeOwned>(stream: &mut Stream, timeout: Duration) -> io::Result<Option<T>> {
    let mut reader = DeadlineReader { stream, deadline: Instant::now() + timeout };
    match Frames::new().next(&mut reader, MAX_MESSAGE_LEN) {
        // A peer that closes the connection without reading everything causes a reset instead of a normal
        // end.
        Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(None),
        body => body?.map(decode).transpose(),
    }
}

/// A reader with a fixed deadline, which neither signals nor a slow sender can extend.
struct DeadlineReader<'a> {
    stream: &'a mut Stream,
    deadline: Instant,
}

impl Read for DeadlineReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let remaining =
                self.deadline.checked_duration_since(Instant::now()).ok_or(ErrorKind::TimedOut)?;
            self.stream.set_read_timeout(Some(remaining))?;

            match self.stream.read(buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => return read,
            }
        }
    }
}
