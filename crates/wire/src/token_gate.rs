//! The handshake with the daemon of a token in SoftHSM's place, which precedes each connection to its nodes.
//!
//! The daemon sends a [`Greeting`], the client a [`Request`], and the daemon an [`Answer`]. A daemon that is
//! ending closes the connection instead. These messages never change, because `strongroom softhsm on` copies
//! the module, which then outlives upgrades of the command.

use std::io::{self, ErrorKind, Read, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strongroom_model::{Blob, Role, wipe};

use crate::{Frames, Stream, decode, encode};

/// The socket of the handshake, in the daemon's home directory.
pub const SOCKET: &str = "s/gate.sock";
/// The name of the token's cluster.
pub const CLUSTER: &str = "token";
/// The number of its nodes.
pub const NODES: u16 = 2;
/// What a new daemon reports to the process that has started it, unless it fails.
pub const READY: &str = "ready";
/// The variable with [`Run::folder`].
pub const RUN_VARIABLE: &str = "STRONGROOM_SOFTHSM_RUN";
/// How the name of that folder begins. It's in the run's home directory.
pub const RUN_FOLDER_PREFIX: &str = "softhsm-";
/// The variable with [`Run::exploration`].
pub const EXPLORE_VARIABLE: &str = "STRONGROOM_EXPLORE";

/// The longest message, in bytes.
const MAX_MESSAGE: usize = 32 * 1024;

/// The daemon's first message.
#[derive(Debug, Serialize, Deserialize)]
pub struct Greeting {
    /// Shows that the daemon's user can read the token.
    pub proof: [u8; 32],
}

/// What a client wants.
#[derive(Debug, Serialize, Deserialize)]
pub struct Request {
    /// Shows that the client's user can read the token.
    pub proof: [u8; 32],
    /// The `run` or `explore` that the client belongs to.
    pub run: Option<Run>,
    /// The PIN of the client's login to a token that SoftHSM wrote, which a new daemon must decrypt.
    pub pin: Option<(Role, Blob)>,
}

/// A `strongroom run`, or one run of `strongroom explore`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Run {
    /// The folder with its settings.
    pub folder: PathBuf,
    /// The folder in which `explore` numbers clusters.
    pub exploration: Option<PathBuf>,
}

/// The permission to connect to the nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Admission {
    /// A `client.toml` whose first cluster has the options for this token, such as a twin.
    pub client_config: Option<PathBuf>,
    /// What the user must be told.
    pub warning: Option<String>,
}

/// The daemon's last message. An error is one line for the user.
pub type Answer = Result<Admission, String>;

/// Sends a message.
pub fn send(stream: &mut Stream, message: &impl Serialize) -> io::Result<()> {
    let mut frame = Vec::new();
    let sent = encode(message, &mut frame).and_then(|()| stream.write_all(&frame));
    wipe(&mut frame);
    sent
}

/// Receives a message within a time. Returns `None` if the peer has closed the connection.
pub fn receive<T: DeserializeOwned>(stream: &mut Stream, timeout: Duration) -> io::Result<Option<T>> {
    let mut reader = DeadlineReader { stream, deadline: Instant::now() + timeout };
    match Frames::new().next(&mut reader, MAX_MESSAGE) {
        Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(None),
        body => body?.map(decode).transpose(),
    }
}

/// A reader whose deadline neither signals nor a slow sender can move.
struct DeadlineReader<'a> {
    stream: &'a mut Stream,
    deadline: Instant,
}

impl Read for DeadlineReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let left = self.deadline.checked_duration_since(Instant::now()).ok_or(ErrorKind::TimedOut)?;
            self.stream.set_read_timeout(Some(left))?;
            match self.stream.read(buffer) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => return read,
            }
        }
    }
}
