//! The other end of a connection, so that an operator can find a client.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use strongroom_os::application::name_of;
use strongroom_os::socket::{PeerProcess, Stream, Transport};

/// A client, as the kernel knows it.
#[derive(Debug)]
pub(crate) enum Peer {
    Tcp(SocketAddr),
    /// `pid` is 0 for a process outside the daemon's PID namespace. `program` is read when it's needed.
    Unix {
        pid: i32,
        uid: u32,
        program: OnceLock<String>,
    },
    Unknown,
}

/// The part of a peer that stays the same when an application connects or starts again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Host(IpAddr),
    Program(u32, String),
    Unknown,
}

impl Peer {
    pub(crate) fn of(stream: &Stream) -> Self {
        match (stream.transport(), stream.peer_process()) {
            (Transport::Tcp(address), _) => Self::Tcp(address),
            (_, Some(PeerProcess { pid, uid })) => Self::Unix { pid, uid, program: OnceLock::new() },
            (_, None) => Self::Unknown,
        }
    }

    pub(crate) fn source(&self) -> Source {
        match self {
            Self::Tcp(address) => Source::Host(address.ip()),
            Self::Unix { uid, .. } => Source::Program(*uid, self.program().to_owned()),
            Self::Unknown => Source::Unknown,
        }
    }

    /// Returns the ID of a local process, if the daemon can see it.
    pub(crate) fn process(&self) -> Option<u32> {
        let Self::Unix { pid: pid @ 1.., .. } = self else { return None };
        u32::try_from(*pid).ok()
    }

    /// Returns the name of the process; an empty one if it's unknown.
    pub(crate) fn program(&self) -> &str {
        let Self::Unix { pid, program, .. } = self else { return "" };
        program.get_or_init(|| plain(&name_of(pid).unwrap_or_default()))
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self, self.program()) {
            (Self::Tcp(address), _) => address.fmt(f),
            (Self::Unix { pid: 0, uid, .. }, _) => write!(f, "uid {uid} in another PID namespace"),
            (Self::Unix { pid, uid, .. }, "") => write!(f, "pid {pid}, uid {uid}"),
            (Self::Unix { pid, uid, .. }, program) => write!(f, "pid {pid} ({program}), uid {uid}"),
            (Self::Unknown, _) => f.write_str("an unknown process"),
        }
    }
}

/// Replaces all bytes that could mean something in a log or a terminal: a process chooses its own name.
fn plain(name: &[u8]) -> String {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-+:".contains(byte);
    name.trim_ascii_end().iter().map(|byte| if is_plain(byte) { char::from(*byte) } else { '?' }).collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn program_name_loses_its_special_characters() {
        assert_eq!(super::plain(b"a-1\n\x1b`), \xff\n"), "a-1???????");
    }
}
