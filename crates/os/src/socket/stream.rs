//! A connected socket that behaves the same on all systems, whether it's a Unix socket or TCP.
//!
//! Some methods have a faster branch for Linux, which is skipped in [portable mode](crate::is_portable).

use std::fs::File;
use std::io::{self, IoSlice, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fd::OwnedFd;
use rustix::io::{Errno, retry_on_intr};
use rustix::net::sockopt::{self, Timeout};
use rustix::net::{RecvFlags, SendFlags, recv, send, shutdown};

use super::port_file;
#[cfg(target_os = "linux")]
use super::unix_socket;
use crate::descriptor::{Identify, move_above_stdio, socket_identity};
use crate::files::Identity;

/// The idle time before TCP sends the first keepalive probe.
const KEEPALIVE_IDLE_TIME: Duration = Duration::from_secs(60);
/// The time between two TCP keepalive probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// The number of unacknowledged keepalive probes after which TCP drops the connection.
const MAX_KEEPALIVE_PROBES: u32 = 6;
/// How often a waiting server checks in portable mode whether another thread has called [`Stream::shutdown`].
const SHUTDOWN_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// The maximum number of reads with which [`Stream::linger`] discards the peer's data.
const MAX_LINGER_READS: usize = 16;

/// The flags for `send(2)` that suppress `SIGPIPE`. macOS has a socket option instead, and Windows has no
/// such signal.
#[cfg(target_os = "linux")]
const NO_SIGPIPE: SendFlags = SendFlags::NOSIGNAL;
#[cfg(not(target_os = "linux"))]
const NO_SIGPIPE: SendFlags = SendFlags::empty();

/// The timeout for connecting to a node on this machine. A healthy node accepts a connection much sooner.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connected socket, which programs started by this process don't inherit.
///
/// Writing to a closed connection returns an error and never raises `SIGPIPE`, which would kill an
/// application that doesn't ignore the signal.
#[derive(Debug)]
pub struct Stream {
    pub(super) socket: OwnedFd,
    transport: Transport,
    /// The address that a TCP socket was connected to.
    peer: Option<SocketAddr>,
    /// Whether [`Stream::shutdown`] has closed the read half. Only a server's end in portable mode has this
    /// flag. It replaces `shutdown(2)`, which wakes a blocked reader only on Linux, and resets the connection
    /// on Windows.
    read_shutdown_flag: Option<AtomicBool>,
}

/// The kind of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// A Unix socket. Unlike TCP, it can pass descriptors, rejects writes as soon as the peer has closed the
    /// connection, and distinguishes a half-closed connection from a closed one.
    Unix,
    /// A local connection over TCP, whose ends have authenticated each other through a port file.
    Loopback,
    /// A TCP connection with the given peer. The caller must use TLS on it.
    Tcp(SocketAddr),
}

/// The process at the other end of a Unix socket.
#[derive(Clone, Copy, Debug)]
pub struct PeerProcess {
    /// The process ID, or 0 if the process is outside this PID namespace.
    pub pid: i32,
    /// The ID of the process's user.
    pub uid: u32,
}

impl Stream {
    /// Connects to a local address within [`CONNECT_TIMEOUT`].
    ///
    /// # Errors
    ///
    /// Returns the errors of `connect(2)`, `TimedOut` if the daemon is suspended or overloaded,
    /// `InvalidInput` if the path is too long, and `InvalidData` for a corrupt port file.
    pub fn connect(path: &Path) -> io::Result<Self> {
        Self::connect_within(path, CONNECT_TIMEOUT)
    }

    /// Connects to a local address within `timeout`.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`Self::connect`].
    pub fn connect_within(path: &Path, timeout: Duration) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            return unix_socket::connect(path, timeout);
        }
        port_file::connect(path, timeout)
    }

    /// Connects to a TCP address within `timeout`.
    ///
    /// # Errors
    ///
    /// Returns the errors of `connect(2)`, and `TimedOut`.
    pub fn connect_tcp(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        Self::from_tcp(open_tcp(address, timeout)?, Transport::Tcp(address))
    }

    /// Wraps a TCP socket, and configures it to send small messages immediately and to detect within two
    /// minutes that the peer's machine has disappeared.
    pub(super) fn from_tcp(socket: TcpStream, transport: Transport) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        let peer = socket.peer_addr().ok();
        let socket = move_above_stdio(OwnedFd::from(socket))?;
        #[cfg(target_vendor = "apple")]
        sockopt::set_socket_nosigpipe(&socket, true)?;

        sockopt::set_socket_keepalive(&socket, true)?;
        // Errors are ignored, because a system without these options uses its own keepalive timing.
        let _ = sockopt::set_tcp_keepidle(&socket, KEEPALIVE_IDLE_TIME);
        let _ = sockopt::set_tcp_keepintvl(&socket, KEEPALIVE_INTERVAL);
        let _ = sockopt::set_tcp_keepcnt(&socket, MAX_KEEPALIVE_PROBES);

        Ok(Self { peer, ..Self::from_socket(socket, transport) })
    }

    pub(super) const fn from_socket(socket: OwnedFd, transport: Transport) -> Self {
        Self { socket, transport, peer: None, read_shutdown_flag: None }
    }

    /// Marks the stream as a server's end, so that [`Self::shutdown`] wakes a blocked reader on every system.
    pub(super) fn interruptible(self) -> Self {
        Self { read_shutdown_flag: Some(AtomicBool::new(false)), ..self }
    }

    /// Returns the kind of the connection.
    pub const fn transport(&self) -> Transport {
        self.transport
    }

    /// Returns the process at the other end of a Unix socket, or `None` for other transports.
    pub fn peer_process(&self) -> Option<PeerProcess> {
        #[cfg(target_os = "linux")]
        if self.transport == Transport::Unix {
            return unix_socket::peer_process(self);
        }
        None
    }

    /// Sets the time after which a blocked read fails with `WouldBlock`. `None` disables the timeout.
    ///
    /// # Errors
    ///
    /// Returns the errors of `setsockopt(2)`.
    pub fn set_read_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        Ok(sockopt::set_socket_timeout(&self.socket, Timeout::Recv, timeout)?)
    }

    /// Sets the time after which a blocked write fails with `WouldBlock`. `None` disables the timeout.
    ///
    /// # Errors
    ///
    /// Returns the errors of `setsockopt(2)`.
    pub fn set_write_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        Ok(sockopt::set_socket_timeout(&self.socket, Timeout::Send, timeout)?)
    }

    /// Reads without blocking. Returns `None` if no data is available, and `Some(0)` at the end of the
    /// stream.
    ///
    /// # Errors
    ///
    /// Returns the errors of `recv(2)`.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match self.try_receive(buffer, RecvFlags::empty()) {
            Ok(len) => Ok(Some(len)),
            Err(Errno::WOULDBLOCK | Errno::INTR) => Ok(None),
            Err(error) => Err(normalize_error(error)),
        }
    }

    /// Returns whether the peer has closed the connection or sent data, without blocking. If no data is
    /// expected, the connection is unusable in both cases.
    pub fn is_closed_or_readable(&self) -> bool {
        !matches!(self.try_receive(&mut [0], RecvFlags::PEEK), Err(Errno::WOULDBLOCK | Errno::INTR))
    }

    /// Returns whether the next bytes to be read are `expected`, without blocking or consuming them.
    pub fn is_next<const LEN: usize>(&self, expected: [u8; LEN]) -> bool {
        let mut next = [0; LEN];
        self.try_receive(&mut next, RecvFlags::PEEK) == Ok(LEN) && next == expected
    }

    /// Returns whether the peer has closed its write half, without blocking. In portable mode, the result is
    /// false as long as unread data remains.
    pub fn has_closed_write_half(&self) -> bool {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            return self.poll(PollFlags::RDHUP, Some(Duration::ZERO)) == Ok(true);
        }
        !matches!(self.try_receive(&mut [0], RecvFlags::PEEK), Ok(1) | Err(Errno::WOULDBLOCK | Errno::INTR))
    }

    /// Waits up to `timeout` for the peer to close the whole connection, and returns whether the peer has
    /// done so.
    ///
    /// Over TCP, a half-closed connection counts as closed. Data that arrives over TCP is discarded, and
    /// makes this method return false early.
    pub fn wait_closed(&self, timeout: Duration) -> bool {
        if self.transport == Transport::Unix {
            // `poll` reports a hangup even if no event is requested.
            return self.poll(PollFlags::empty(), Some(timeout)) == Ok(true);
        }
        self.poll_readable(Some(timeout)).is_ok()
            && matches!(self.try_read(&mut [0; 4096]), Ok(Some(0)) | Err(_))
    }

    /// Waits until there is data to read, the peer has closed the connection, or `timeout` has passed.
    ///
    /// This is faster than blocking in `recv(2)`. Linux wakes a thread in `recv(2)` even when the peer has
    /// only *read* what the thread sent (`unix_write_space`), which doubles the context switches per request.
    ///
    /// # Errors
    ///
    /// Returns the errors of `poll(2)`, and `TimedOut`.
    pub fn wait_readable(&self, timeout: Option<Duration>) -> io::Result<()> {
        if self.read_shutdown_flag.is_none() {
            return self.poll_readable(timeout);
        }

        // `shutdown` only sets a flag on this stream and doesn't interrupt `poll`. So wait in short
        // intervals, and check the flag in between.
        let start = Instant::now();
        while !self.is_read_shut_down() {
            let remaining = timeout.map_or(Duration::MAX, |timeout| timeout.saturating_sub(start.elapsed()));
            match self.poll_readable(Some(remaining.min(SHUTDOWN_CHECK_INTERVAL))) {
                Err(error)
                    if error.kind() == io::ErrorKind::TimedOut && remaining > SHUTDOWN_CHECK_INTERVAL => {}
                result => return result,
            }
        }
        Ok(())
    }

    /// Sends all of `first` and then all of `second`, with one system call if possible.
    ///
    /// # Errors
    ///
    /// Returns the errors of `sendmsg(2)` and `send(2)`.
    pub fn write_both(&self, first: &[u8], second: &[u8]) -> io::Result<()> {
        let mut stream = self;
        let sent = stream.write_vectored(&[first, second].map(IoSlice::new))?;
        stream.write_all(&first[sent.min(first.len())..])?;
        stream.write_all(&second[sent.saturating_sub(first.len())..])
    }

    /// Sends bytes, with the descriptor of `file` attached to the first byte. Returns the number of bytes
    /// that were sent.
    ///
    /// # Errors
    ///
    /// Returns the errors of `sendmsg(2)`, and `Unsupported` unless the stream is a Unix socket.
    pub fn send_with(&self, bytes: &[u8], file: &File) -> io::Result<usize> {
        #[cfg(target_os = "linux")]
        if self.transport == Transport::Unix {
            return unix_socket::send(self, &[IoSlice::new(bytes)], Some(file));
        }
        let _ = (bytes, file);
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Receives bytes, and the file whose descriptor was attached to them, if any.
    ///
    /// # Errors
    ///
    /// Returns the errors of `recvmsg(2)`.
    pub fn receive_with(&mut self, buffer: &mut [u8]) -> io::Result<(usize, Option<File>)> {
        #[cfg(target_os = "linux")]
        if self.transport == Transport::Unix {
            return unix_socket::receive(self, buffer);
        }
        Ok((self.read(buffer)?, None))
    }

    /// Closes the read half, the write half, or both. Data that has already arrived can still be read. At a
    /// server's end, closing the read half wakes a thread that is blocked in [`Self::wait_readable`].
    pub fn shutdown(&self, how: Shutdown) {
        if how != Shutdown::Write
            && let Some(flag) = &self.read_shutdown_flag
        {
            flag.store(true, Ordering::Release);
            if how == Shutdown::Read {
                return;
            }
        }

        let how = match how {
            Shutdown::Read => rustix::net::Shutdown::Read,
            Shutdown::Write => rustix::net::Shutdown::Write,
            Shutdown::Both => rustix::net::Shutdown::Both,
        };
        // The call fails harmlessly if the peer has already closed the connection.
        let _ = shutdown(&self.socket, how);
    }

    /// Closes the write half, and discards the peer's remaining data until the peer is silent for `timeout`.
    ///
    /// Call this before closing a TCP socket. If unread data remains, the system resets the connection, and
    /// the peer may lose the last message from this end.
    pub fn linger(&self, timeout: Duration) {
        self.shutdown(Shutdown::Write);

        let mut discarded = [0; 4096];
        for _ in 0..MAX_LINGER_READS {
            if self.poll_readable(Some(timeout)).is_err()
                || !matches!(self.try_read(&mut discarded), Ok(Some(1..)))
            {
                break;
            }
        }
        zeroize::Zeroize::zeroize(&mut discarded);
    }

    fn try_receive(&self, buffer: &mut [u8], flags: RecvFlags) -> Result<usize, Errno> {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            let (_, len) = recv(&self.socket, buffer, flags | RecvFlags::DONTWAIT)?;
            return Ok(len);
        }

        // Windows has no `MSG_DONTWAIT`, so poll first. Only one thread reads from a stream, so the data is
        // still there after the poll, and `recv` doesn't block.
        if self.poll(PollFlags::IN, Some(Duration::ZERO))? {
            let (_, len) = recv(&self.socket, buffer, flags)?;
            return Ok(len);
        }
        if self.is_read_shut_down() { Ok(0) } else { Err(Errno::WOULDBLOCK) }
    }

    fn is_read_shut_down(&self) -> bool {
        self.read_shutdown_flag.as_ref().is_some_and(|flag| flag.load(Ordering::Acquire))
    }

    /// Waits until the socket is readable, and resumes waiting after a signal.
    fn poll_readable(&self, timeout: Option<Duration>) -> io::Result<()> {
        let mut remaining = timeout;
        let mut deadline = None;

        loop {
            match self.poll(PollFlags::IN, remaining) {
                Ok(false) => return Err(io::ErrorKind::TimedOut.into()),
                Ok(true) => return Ok(()),
                // A deadline is set at the first signal, which spares other waits from reading the clock.
                // Without it, frequent signals, such as a profiler's, would restart the timeout forever.
                Err(Errno::INTR) => {
                    if let Some(timeout) = timeout {
                        let now = Instant::now();
                        remaining =
                            Some(deadline.get_or_insert(now + timeout).saturating_duration_since(now));
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits for `event` or for the end of the connection. Returns false if `timeout` has passed first.
    fn poll(&self, event: PollFlags, timeout: Option<Duration>) -> Result<bool, Errno> {
        // macOS and Windows take the timeout as an `i32` of milliseconds, rounded up, which holds 24 days. A
        // longer timeout is treated as infinite.
        let timeout = timeout.filter(|timeout| i32::try_from(timeout.as_millis() + 1).is_ok());
        let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
        Ok(poll(&mut [PollFd::new(&self.socket, event)], timeout.as_ref())? > 0)
    }
}

/// Opens a TCP connection within `timeout`.
pub(super) fn open_tcp(address: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    #[cfg(windows)]
    if address.ip().is_loopback() {
        return super::windows_loopback::connect(address, timeout);
    }
    TcpStream::connect_timeout(&address, timeout)
}

/// Converts a socket error, and maps Windows' errors to the kinds that other systems report in the same
/// situation.
fn normalize_error(error: Errno) -> io::Error {
    let error = match error {
        Errno::TIMEDOUT if cfg!(windows) => Errno::WOULDBLOCK,
        Errno::CONNABORTED if cfg!(windows) => Errno::CONNRESET,
        error => error,
    };
    error.into()
}

impl Identify for Stream {
    fn identity(&self) -> io::Result<Identity> {
        socket_identity(&self.socket, self.peer)
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let (_, len) = retry_on_intr(|| recv(&self.socket, &mut *buffer, RecvFlags::empty()))
            .map_err(normalize_error)?;
        Ok(len)
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        (&*self).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Allows writing through a shared reference, while other threads use the stream too.
impl Write for &Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        retry_on_intr(|| send(&self.socket, bytes, NO_SIGPIPE)).map_err(normalize_error)
    }

    #[cfg(target_os = "linux")]
    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        unix_socket::send(self, parts, None)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
