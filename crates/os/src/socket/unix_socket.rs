//! Unix sockets, which are the local connections of Linux.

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
use crate::descriptor::apart_from_standard;

/// The size of a socket's buffers. Long messages take less time than with the default size.
const SOCKET_BUFFER: usize = 4 * 1024 * 1024;

impl Stream {
    /// Wraps a connected Unix socket.
    pub fn new(socket: UnixStream) -> Self {
        // The size only affects speed, so errors don't matter.
        let _ = sockopt::set_socket_send_buffer_size(&socket, SOCKET_BUFFER);
        let _ = sockopt::set_socket_recv_buffer_size(&socket, SOCKET_BUFFER);
        Self::over(socket.into(), Transport::Unix)
    }
}

impl AsFd for Stream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

/// Creates a listening socket with its file.
pub(super) fn bind(path: &Path, access: Access) -> io::Result<UnixListener> {
    let socket = UnixListener::bind(ShortPath::to(path)?.path())?;
    let mode = match access {
        Access::Owner => 0o600,
        Access::Everybody => 0o666,
    };
    crate::files::set_mode(path, mode)?;
    Ok(socket)
}

/// Connects within a time.
///
/// If the queue of a Unix socket is full, `connect(2)` sleeps until the socket's send timeout. A non-blocking
/// socket would fail at once, and there's no way to wait for room in the queue.
pub(super) fn connect(path: &Path, limit: Duration) -> io::Result<Stream> {
    let short = ShortPath::to(path)?;
    let address = SocketAddrUnix::new(short.path()).map_err(|error| match error {
        Errno::NAMETOOLONG => io::Error::from(io::ErrorKind::InvalidInput),
        error => error.into(),
    })?;
    let socket = socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    let socket = apart_from_standard(socket)?;
    let end = Instant::now().checked_add(limit);
    loop {
        let left = end.map(|end| end.saturating_duration_since(Instant::now()));
        // A timeout of 0 would mean no timeout.
        let left = left.map(|left| left.max(Duration::from_millis(1)));
        sockopt::set_socket_timeout(&socket, Timeout::Send, left)?;
        match rustix::net::connect(&socket, &address) {
            Ok(()) | Err(Errno::ISCONN) => break,
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => return Err(io::ErrorKind::TimedOut.into()),
            Err(error) => return Err(error.into()),
        }
    }
    sockopt::set_socket_timeout(&socket, Timeout::Send, None)?;
    Ok(Stream::new(socket.into()))
}

/// Uses nix, because rustix doesn't accept the id 0 of a process in another PID namespace.
pub(super) fn peer_process(stream: &Stream) -> Option<PeerProcess> {
    let found = nix::sys::socket::getsockopt(stream, nix::sys::socket::sockopt::PeerCredentials).ok()?;
    Some(PeerProcess { pid: found.pid(), uid: found.uid() })
}

/// Sends from several buffers in one system call, and returns how many bytes that were.
pub(super) fn send(stream: &Stream, parts: &[IoSlice<'_>], file: Option<&File>) -> io::Result<usize> {
    let descriptor = file.map(File::as_fd);
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = SendAncillaryBuffer::new(&mut space);
    if descriptor.is_some() {
        control.push(SendAncillaryMessage::ScmRights(descriptor.as_slice()));
    }
    Ok(retry_on_intr(|| sendmsg(stream, parts, &mut control, SendFlags::NOSIGNAL))?)
}

/// Receives bytes, and the file that came with them. Programs that the process starts don't inherit it.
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
    Ok((received.bytes, descriptor.map(File::from).map(apart_from_standard).transpose()?))
}
