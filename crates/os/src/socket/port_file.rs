//! Port files: authenticated local connections over loopback TCP, which replace Unix sockets in portable mode
//! (macOS and Windows).
//!
//! Any user can connect to a port, and can listen on the port once its server has been killed. The server
//! therefore writes its port and two random secrets to a file that only the server's user can read. A client
//! sends the client secret, and the server responds with the server secret.
//!
//! An impostor on a dead server's port can't respond with the server secret. It learns only the client
//! secret, which no server accepts any more.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::stream::open_tcp;
use super::{Stream, Transport};
use crate::files::{self, IfExists, PRIVATE};

/// The first bytes of a port file. They are followed by the port (two bytes, big-endian), the client secret
/// and the server secret.
const MAGIC: &[u8] = b"strongroom port 1\n";
const SECRET_LEN: usize = 32;
const SECRETS_OFFSET: usize = MAGIC.len() + 2;
const FILE_LEN: usize = SECRETS_OFFSET + 2 * SECRET_LEN;
/// How often a client that waits for the server secret checks whether the port file is still the same.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The content of a port file.
pub(super) struct PortFile(Zeroizing<[u8; FILE_LEN]>);

/// A connection whose peer hasn't sent its whole secret yet.
pub(super) struct Handshake {
    pub(super) stream: Stream,
    received: Zeroizing<[u8; SECRET_LEN]>,
    received_len: usize,
}

impl PortFile {
    /// Writes a port file with new secrets. The file appears atomically, so clients never see a part of it.
    pub(super) fn create(path: &Path, port: u16) -> io::Result<Self> {
        let mut content = Zeroizing::new([0; FILE_LEN]);
        content[..MAGIC.len()].copy_from_slice(MAGIC);
        content[MAGIC.len()..SECRETS_OFFSET].copy_from_slice(&port.to_be_bytes());
        getrandom::fill(&mut content[SECRETS_OFFSET..])
            .map_err(|error| io::Error::other(error.to_string()))?;

        let mut draft = PathBuf::from(path);
        draft.as_mut_os_string().push(".new");
        // Remove any temporary file from an earlier attempt, because it may have other permissions.
        let _ = fs::remove_file(&draft);
        files::create(&draft, PRIVATE, IfExists::Fail)?.write_all(&*content)?;

        files::rename(&draft, path)?;
        Ok(Self(content))
    }

    fn read(path: &Path) -> io::Result<Self> {
        // The type is checked first, because opening a pipe would block until the pipe has a writer.
        let metadata = fs::metadata(path)?;
        if !metadata.is_file() || metadata.len() != FILE_LEN as u64 {
            return Err(corrupt_file_error());
        }

        let mut content = Zeroizing::new([0; FILE_LEN]);
        File::open(path)?.read_exact(&mut *content)?;
        if !content.starts_with(MAGIC) {
            return Err(corrupt_file_error());
        }
        Ok(Self(content))
    }

    /// Returns whether the file at `path` is this port file.
    pub(super) fn is_at(&self, path: &Path) -> bool {
        Self::read(path).is_ok_and(|current| current.0[..].ct_eq(&self.0[..]).into())
    }

    /// Returns whether the port file at `path` has been removed or replaced. Returns false if the file can't
    /// be read for another reason, such as running out of descriptors.
    fn is_gone_from(&self, path: &Path) -> bool {
        match Self::read(path) {
            Ok(current) => current.0[..].ct_ne(&self.0[..]).into(),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }

    /// Reads what a client has sent so far, and responds with the server secret once the client secret has
    /// arrived. Returns whether the handshake is complete, and fails for a wrong secret.
    pub(super) fn authenticate(&self, client: &mut Handshake) -> io::Result<bool> {
        let is_complete = client.receive_secret(self.client_secret())?;
        if is_complete {
            // The send buffer of a new connection is empty, so the write doesn't block.
            client.stream.write_all(self.server_secret())?;
        }
        Ok(is_complete)
    }

    fn port(&self) -> u16 {
        u16::from_be_bytes([self.0[MAGIC.len()], self.0[MAGIC.len() + 1]])
    }

    fn client_secret(&self) -> &[u8] {
        &self.0[SECRETS_OFFSET..SECRETS_OFFSET + SECRET_LEN]
    }

    fn server_secret(&self) -> &[u8] {
        &self.0[SECRETS_OFFSET + SECRET_LEN..]
    }
}

impl Handshake {
    pub(super) fn new(stream: Stream) -> Self {
        Self { stream, received: Zeroizing::new([0; SECRET_LEN]), received_len: 0 }
    }

    /// Reads more of the peer's secret without blocking. Returns whether the whole secret has arrived, and
    /// fails if the secret differs from `expected`.
    fn receive_secret(&mut self, expected: &[u8]) -> io::Result<bool> {
        match self.stream.try_read(&mut self.received[self.received_len..])? {
            Some(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Some(len) => self.received_len += len,
            None => {}
        }

        let is_complete = self.received_len == SECRET_LEN;
        if is_complete && !bool::from(self.received.ct_eq(expected)) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        Ok(is_complete)
    }
}

/// Connects to the server that wrote the port file at `path`, and exchanges the secrets.
pub(super) fn connect(path: &Path, timeout: Duration) -> io::Result<Stream> {
    let start = Instant::now();
    let file = PortFile::read(path).map_err(explain_permission_error)?;

    // The standard library rejects a timeout of 0, so the minimum is 1 ms.
    let connect_timeout = timeout.max(Duration::from_millis(1));
    let socket = open_tcp((Ipv4Addr::LOCALHOST, file.port()).into(), connect_timeout)?;
    let mut server = Handshake::new(Stream::from_tcp(socket, Transport::Loopback)?);

    server.stream.write_all(file.client_secret()).map_err(|_| not_listening_error())?;
    while !server.receive_secret(file.server_secret()).map_err(|_| not_listening_error())? {
        let remaining = timeout.saturating_sub(start.elapsed());
        match server.stream.wait_readable(Some(remaining.min(RECHECK_INTERVAL))) {
            Ok(()) => {}
            // An unrelated program on a dead server's port may never respond. So stop waiting as soon as the
            // next server has removed or replaced the port file.
            Err(_) if file.is_gone_from(path) => return Err(not_listening_error()),
            Err(error) if error.kind() == io::ErrorKind::TimedOut && remaining > RECHECK_INTERVAL => {}
            Err(error) => return Err(error),
        }
    }
    Ok(server.stream)
}

/// Returns the error for a failed handshake. A port file outlives a killed server, and an unrelated program
/// may have the port by now, so the failure is reported as if the port were closed.
fn not_listening_error() -> io::Error {
    Errno::CONNREFUSED.into()
}

fn corrupt_file_error() -> io::Error {
    let message = "the file isn't a port file of this version: delete it, and restart the daemon";
    io::Error::new(io::ErrorKind::InvalidData, message)
}

/// Adds a hint if the error means that the port file belongs to another user.
fn explain_permission_error(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::PermissionDenied {
        return error;
    }
    let message = "permission denied: only the daemon's user can connect locally; other users need TLS \
                   (docs/reference/platforms.md)";
    io::Error::new(error.kind(), message)
}
