//! Unix domain sockets, which implement local connections on Linux.

use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::io::{Errno, retry_on_intr};
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{
    AddressFamily, RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, SocketAddrUnix, SocketFlags, SocketType, recvmsg, sendmsg, socket_with,
};

use super::short_path::ShortPath;
use super::{Access, PeerProcess, Stream, Transport};
use crate::descriptor::move_above_stdio;

/// The size of a socket's send and receive buffers. Long messages are transferred faster than with the
/// default size.
const SOCKET_BUFFER_SIZE: usize = 4 * 1024 * 1024;

impl Stream {
    /// Wraps a connected Unix socket.
    pub fn new(socket: UnixStream) -> Self {
        // The buffer sizes only affect speed, so errors are ignored.
        let _ = sockopt::set_socket_send_buffer_size(&socket, SOCKET_BUFFER_SIZE);
        let _ = sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BUFFER_SIZE);
        Self::from_socket(socket.into(), Transport::Unix)
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

/// Creates a listening socket at `path`, and sets the permissions of its file.
pub(super) fn bind(path: &Path, access: Access) -> io::Result<UnixListener> {
    let socket = UnixListener::bind(ShortPath::new(path)?.path())?;

    let mode = match access {
        Access::Owner => 0o600,
        Access::Everybody => 0o666,
    };
    crate::files::set_mode(path, mode)?;
    Ok(socket)
}

/// Connects to the socket at `path` within `timeout`.
///
/// If the server's backlog is full, `connect(2)` blocks until the socket's send timeout expires. This
/// function therefore sets the send timeout to `timeout`. A non-blocking socket is no alternative: it would
/// fail at once, and can't be polled for space in the backlog.
pub(super) fn connect(path: &Path, timeout: Duration) -> io::Result<Stream> {
    let short_path = ShortPath::new(path)?;
    let address = SocketAddrUnix::new(short_path.path()).map_err(|error| match error {
        Errno::NAMETOOLONG => io::Error::from(io::ErrorKind::InvalidInput),
        error => error.into(),
    })?;

    let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    let socket = move_above_stdio(socket)?;

    let deadline = Instant::now().checked_add(timeout);
    loop {
        // The kernel treats a timeout of 0 as no timeout, so the minimum is 1 ms.
        let remaining = deadline
            .map(|deadline| deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1)));
        sockopt::set_socket_timeout(&socket, Timeout::Send, remaining)?;

        match rustix::net::connect(&socket, &address) {
            Ok(()) | Err(Errno::ISCONN) => break,
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => return Err(io::ErrorKind::TimedOut.into()),
            Err(error) => return Err(error.into()),
        }
    }

    // Clear the send timeout, which would otherwise apply to later writes.
    sockopt::set_socket_timeout(&socket, Timeout::Send, None)?;
    Ok(Stream::new(socket.into()))
}

/// Returns the peer's credentials. This uses nix, because rustix can't represent the process ID 0, which
/// Linux reports for a peer in another PID namespace.
pub(super) fn peer_process(stream: &Stream) -> Option<PeerProcess> {
    let credentials =
        nix::sys::socket::getsockopt(stream, nix::sys::socket::sockopt::PeerCredentials).ok()?;
    Some(PeerProcess { pid: credentials.pid(), uid: credentials.uid() })
}

/// Sends several buffers, and optionally a file's descriptor, with one system call. Returns the number of
/// bytes that were sent.
pub(super) fn send(stream: &Stream, parts: &[IoSlice<'_>], file: Option<&File>) -> io::Result<usize> {
    let descriptor = file.map(File::as_fd);
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if descriptor.is_some() {
        control.push(SendAncillaryMessage::ScmRights(descriptor.as_slice()));
    }

    Ok(retry_on_intr(|| sendmsg(stream, parts, &mut control, SendFlags::NOSIGNAL))?)
}

/// Receives bytes, and the descriptor that was sent with them, if any. The descriptor is close-on-exec.
pub(super) fn receive(stream: &Stream, buffer: &mut [u8]) -> io::Result<(usize, Option<File>)> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let received = retry_on_intr(|| {
        recvmsg(stream, &mut [IoSliceMut::new(buffer)], &mut control, RecvFlags::CMSG_CLOEXEC)
    })?;

    let descriptor = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    });
    let file = descriptor.map(File::from).map(move_above_stdio).transpose()?;
    Ok((received.bytes, file))
}
