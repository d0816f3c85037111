//! Identifies the client at the other end of a connection, so that an operator can find it from the log.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;

use strongroom_os::application::name_of;
use strongroom_os::socket::{PeerProcess, Stream, Transport};

/// The identity of a client, as the kernel reports it.
#[derive(Debug)]
pub(crate) enum Peer {
    /// A client that connects over TLS, possibly from another machine.
    Tcp(SocketAddr),
    /// A local process.
    Unix {
        /// The process ID, or 0 for a process outside the daemon's PID namespace.
        pid: i32,
        uid: u32,
        /// The name of the process, which is looked up on first use.
        program: OnceLock<String>,
    },
    /// A local client whose process the operating system doesn't report.
    Unknown,
}

/// The part of a client's identity that stays the same when the application reconnects or restarts. Repeated
/// failures are grouped by it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Source {
    Host(IpAddr),
    Program { uid: u32, name: String },
    Unknown,
}

impl Peer {
    pub(crate) fn identify(stream: &Stream) -> Self {
        if let Transport::Tcp(address) = stream.transport() {
            return Self::Tcp(address);
        }

        match stream.peer_process() {
            Some(PeerProcess { pid, uid }) => Self::Unix { pid, uid, program: OnceLock::new() },
            None => Self::Unknown,
        }
    }

    pub(crate) fn source(&self) -> Source {
        match self {
            Self::Tcp(address) => Source::Host(address.ip()),
            Self::Unix { uid, .. } => Source::Program { uid: *uid, name: self.program().to_owned() },
            Self::Unknown => Source::Unknown,
        }
    }

    /// Returns the process ID of a local client, if the client is in the daemon's PID namespace.
    pub(crate) fn process(&self) -> Option<u32> {
        let Self::Unix { pid: pid @ 1.., .. } = self else { return None };
        u32::try_from(*pid).ok()
    }

    /// Returns the program name of a local client, or an empty string if the name is unknown.
    pub(crate) fn program(&self) -> &str {
        let Self::Unix { pid, program, .. } = self else { return "" };
        program.get_or_init(|| sanitize(&name_of(pid).unwrap_or_default()))
    }
}

impl fmt::Display for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix { pid: 0, uid, .. } => write!(f, "uid {uid} in another PID namespace"),
            Self::Unix { pid, uid, .. } => match self.program() {
                "" => write!(f, "pid {pid}, uid {uid}"),
                program => write!(f, "pid {pid} ({program}), uid {uid}"),
            },
            Self::Unknown => f.write_str("an unknown process"),
        }
    }
}

/// Replaces each byte that could have a special meaning in a log or a terminal with `?`. A process chooses
/// its own name, so the name is untrusted input.
fn sanitize(name: &[u8]) -> String {
    name.trim_ascii_end().iter().map(|&byte| if is_safe(byte) { char::from(byte) } else { '?' }).collect()
}

fn is_safe(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"._-+:".contains(&byte)
}

#[cfg(test)]
mod tests {
    #[test]
    fn program_name_loses_its_special_characters() {
        assert_eq!(super::sanitize(b"a-1\n\x1b`), \xff\n"), "a-1???????");
    }
}
