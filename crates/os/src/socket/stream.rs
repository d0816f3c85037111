//! A connected socket.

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
use crate::descriptor::{Identify, apart_from_standard, identity_of};
use crate::files::Identity;

/// TCP keepalive: the time without data before the first probe, the time between two probes, and how many may
/// stay unanswered.
const ALIVE_AFTER: Duration = Duration::from_secs(60);
const ALIVE_EVERY: Duration = Duration::from_secs(10);
const ALIVE_TRIES: u32 = 6;
/// How often a waiting server checks in portable mode whether another thread has called [`Stream::shutdown`].
const SHUTDOWN_INTERVAL: Duration = Duration::from_millis(100);

/// macOS has an option of the socket instead, and Windows has no such signal.
#[cfg(target_os = "linux")]
const WITHOUT_SIGNAL: SendFlags = SendFlags::NOSIGNAL;
#[cfg(not(target_os = "linux"))]
const WITHOUT_SIGNAL: SendFlags = SendFlags::empty();

/// How long connecting to a node on this machine may take. A node that works needs far less.
pub const CONNECT_LIMIT: Duration = Duration::from_secs(5);

/// A connected socket. Writing to a closed connection returns an error and never raises `SIGPIPE`, which the
/// application may not ignore. Programs that the process starts don't inherit it.
#[derive(Debug)]
pub struct Stream {
    pub(super) socket: OwnedFd,
    transport: Transport,
    /// The address that a TCP socket was connected to.
    peer: Option<SocketAddr>,
    /// Whether reading has ended, for a server's end in portable mode. Only Linux wakes a reader for
    /// `shutdown(2)`, and Windows would reset the connection.
    reading_ended: Option<AtomicBool>,
}

/// The kind of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// A Unix socket. Only it passes files, refuses writes once the other end has closed it, and tells a
    /// closed half from a closed connection.
    Unix,
    /// A local connection over TCP, whose ends have authenticated each other.
    Loopback,
    /// TCP with this peer. The caller must use TLS on it.
    Tcp(SocketAddr),
}

/// The process at the other end of a Unix socket.
#[derive(Clone, Copy, Debug)]
pub struct PeerProcess {
    /// Its id; 0 outside this PID namespace.
    pub pid: i32,
    /// The id of its user.
    pub uid: u32,
}

impl Stream {
    /// Connects to a local address within [`CONNECT_LIMIT`].
    ///
    /// # Errors
    ///
    /// Those of `connect(2)`; `TimedOut` if the daemon is suspended or overloaded; `InvalidInput` for a path
    /// that is too long; `InvalidData` for a damaged port file.
    pub fn connect(path: &Path) -> io::Result<Self> {
        Self::connect_within(path, CONNECT_LIMIT)
    }

    /// Connects to a local address within a time.
    ///
    /// # Errors
    ///
    /// As [`Self::connect`].
    pub fn connect_within(path: &Path, limit: Duration) -> io::Result<Self> {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            return unix_socket::connect(path, limit);
        }
        port_file::connect(path, limit)
    }

    /// Connects to a TCP address within a time.
    ///
    /// # Errors
    ///
    /// Those of `connect(2)`, `TimedOut`.
    pub fn connect_tcp(address: SocketAddr, within: Duration) -> io::Result<Self> {
        Self::of_tcp(open_tcp(address, within)?, Transport::Tcp(address))
    }

    /// Wraps a TCP socket. It sends small messages at once, and notices within two minutes if the other
    /// machine has disappeared.
    pub(super) fn of_tcp(socket: TcpStream, transport: Transport) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        let peer = socket.peer_addr().ok();
        let socket = apart_from_standard(OwnedFd::from(socket))?;
        #[cfg(target_vendor = "apple")]
        sockopt::set_socket_nosigpipe(&socket, true)?;
        sockopt::set_socket_keepalive(&socket, true)?;
        // A system that lacks these options uses its own times.
        let _ = sockopt::set_tcp_keepidle(&socket, ALIVE_AFTER);
        let _ = sockopt::set_tcp_keepintvl(&socket, ALIVE_EVERY);
        let _ = sockopt::set_tcp_keepcnt(&socket, ALIVE_TRIES);
        Ok(Self { peer, ..Self::over(socket, transport) })
    }

    pub(super) const fn over(socket: OwnedFd, transport: Transport) -> Self {
        Self { socket, transport, peer: None, reading_ended: None }
    }

    /// Makes this a server's end whose reader other threads can wake on any system.
    pub(super) fn interruptible(self) -> Self {
        Self { reading_ended: Some(AtomicBool::new(false)), ..self }
    }

    /// Returns the kind of the connection.
    pub const fn transport(&self) -> Transport {
        self.transport
    }

    /// Returns the process at the other end, if the system knows it.
    pub fn peer_process(&self) -> Option<PeerProcess> {
        #[cfg(target_os = "linux")]
        if self.transport == Transport::Unix {
            return unix_socket::peer_process(self);
        }
        None
    }

    /// Sets the longest time that reading waits; `None`: without limit. After it, reading returns
    /// `WouldBlock`.
    ///
    /// # Errors
    ///
    /// Those of `setsockopt(2)`.
    pub fn set_read_timeout(&self, limit: Option<Duration>) -> io::Result<()> {
        Ok(sockopt::set_socket_timeout(&self.socket, Timeout::Recv, limit)?)
    }

    /// Sets the longest time that writing waits; `None`: without limit. After it, writing returns
    /// `WouldBlock`.
    ///
    /// # Errors
    ///
    /// Those of `setsockopt(2)`.
    pub fn set_write_timeout(&self, limit: Option<Duration>) -> io::Result<()> {
        Ok(sockopt::set_socket_timeout(&self.socket, Timeout::Send, limit)?)
    }

    /// Reads without waiting. Returns `None` if no bytes have come, and 0 at the end of the connection.
    ///
    /// # Errors
    ///
    /// Those of `recv(2)`.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        match self.receive_now(buffer, RecvFlags::empty()) {
            Ok(read) => Ok(Some(read)),
            Err(Errno::WOULDBLOCK | Errno::INTR) => Ok(None),
            Err(error) => Err(same_everywhere(error)),
        }
    }

    /// Reports without waiting whether the other end has closed the connection or sent unexpected data.
    pub fn is_over(&self) -> bool {
        !matches!(self.receive_now(&mut [0], RecvFlags::PEEK), Err(Errno::WOULDBLOCK | Errno::INTR))
    }

    /// Reports without waiting whether these bytes have come next. They stay unread.
    pub fn is_next<const LEN: usize>(&self, expected: [u8; LEN]) -> bool {
        let mut next = [0; LEN];
        self.receive_now(&mut next, RecvFlags::PEEK) == Ok(LEN) && next == expected
    }

    /// Reports without waiting whether the other end sends nothing more. In portable mode, unread data hides
    /// that.
    pub fn has_ended_sending(&self) -> bool {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            return self.poll(PollFlags::RDHUP, Some(Duration::ZERO)) == Ok(true);
        }
        !matches!(self.receive_now(&mut [0], RecvFlags::PEEK), Ok(1) | Err(Errno::WOULDBLOCK | Errno::INTR))
    }

    /// Waits until the other end has closed the whole connection, and may discard what it sends. Returns
    /// whether that happened in time, and may return too early. Over TCP, a closed half looks the same.
    pub fn wait_closed(&self, limit: Duration) -> bool {
        if self.transport == Transport::Unix {
            return self.poll(PollFlags::empty(), Some(limit)) == Ok(true);
        }
        self.sleep(Some(limit)).is_ok() && matches!(self.try_read(&mut [0; 4096]), Ok(Some(0)) | Err(_))
    }

    /// Sleeps until there is data to read, the other end has closed the connection, or `limit` has passed.
    ///
    /// Sleeping in `recv(2)` is slower. Linux wakes a thread that sleeps there also when the other end has
    /// *read* what the thread sent (`unix_write_space`), which doubles the context switches of a request.
    ///
    /// # Errors
    ///
    /// `TimedOut`, and those of `poll(2)`.
    pub fn wait_readable(&self, limit: Option<Duration>) -> io::Result<()> {
        if self.reading_ended.is_none() {
            return self.sleep(limit);
        }
        let begun = Instant::now();
        while !self.has_ended_reading() {
            let left = limit.map_or(Duration::MAX, |limit| limit.saturating_sub(begun.elapsed()));
            match self.sleep(Some(left.min(SHUTDOWN_INTERVAL))) {
                Err(error) if error.kind() == io::ErrorKind::TimedOut && left > SHUTDOWN_INTERVAL => {}
                slept => return slept,
            }
        }
        Ok(())
    }

    /// Sends all bytes of two buffers, one after the other.
    ///
    /// # Errors
    ///
    /// Those of `sendmsg(2)` and `send(2)`.
    pub fn write_both(&self, first: &[u8], second: &[u8]) -> io::Result<()> {
        let mut stream = self;
        let sent = stream.write_vectored(&[first, second].map(IoSlice::new))?;
        stream.write_all(&first[sent.min(first.len())..])?;
        stream.write_all(&second[sent.saturating_sub(first.len())..])
    }

    /// Sends bytes, and a file together with the first one. Returns how many were sent.
    ///
    /// # Errors
    ///
    /// Those of `sendmsg(2)`; `Unsupported` unless this is a Unix socket.
    pub fn send_with(&self, bytes: &[u8], file: &File) -> io::Result<usize> {
        #[cfg(target_os = "linux")]
        if self.transport == Transport::Unix {
            return unix_socket::send(self, &[IoSlice::new(bytes)], Some(file));
        }
        let _ = (bytes, file);
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Receives bytes, and the file that came with them, if there was one.
    ///
    /// # Errors
    ///
    /// Those of `recvmsg(2)`.
    pub fn receive_with(&mut self, buffer: &mut [u8]) -> io::Result<(usize, Option<File>)> {
        #[cfg(target_os = "linux")]
        if self.transport == Transport::Unix {
            return unix_socket::receive(self, buffer);
        }
        Ok((self.read(buffer)?, None))
    }

    /// Closes one half of the connection, or both. Data that has arrived can still be read. At a server's
    /// end, this wakes a thread in [`Self::wait_readable`].
    pub fn shutdown(&self, how: Shutdown) {
        let flag = self.reading_ended.as_ref().filter(|_| how != Shutdown::Write);
        if let Some(flag) = flag {
            flag.store(true, Ordering::Release);
        }
        let how = match how {
            Shutdown::Read if flag.is_some() => return,
            Shutdown::Read => rustix::net::Shutdown::Read,
            Shutdown::Write => rustix::net::Shutdown::Write,
            Shutdown::Both => rustix::net::Shutdown::Both,
        };
        // The other end may have closed it.
        let _ = shutdown(&self.socket, how);
    }

    /// Ends sending, and discards what the other end still sends, until it's silent for `limit`. If a TCP
    /// socket is closed with unread bytes, the system resets the connection, and the other end may lose the
    /// last message.
    pub fn linger(&self, limit: Duration) {
        self.shutdown(Shutdown::Write);
        let mut waste = [0; 4096];
        for _ in 0..16 {
            if self.sleep(Some(limit)).is_err() || !matches!(self.try_read(&mut waste), Ok(Some(1..))) {
                break;
            }
        }
        zeroize::Zeroize::zeroize(&mut waste);
    }

    fn receive_now(&self, buffer: &mut [u8], flags: RecvFlags) -> Result<usize, Errno> {
        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            return Ok(recv(&self.socket, buffer, flags | RecvFlags::DONTWAIT)?.1);
        }
        // Only one thread reads, so the data is still there after the poll.
        if self.poll(PollFlags::IN, Some(Duration::ZERO))? {
            return Ok(recv(&self.socket, buffer, flags)?.1);
        }
        if self.has_ended_reading() { Ok(0) } else { Err(Errno::WOULDBLOCK) }
    }

    fn has_ended_reading(&self) -> bool {
        self.reading_ended.as_ref().is_some_and(|flag| flag.load(Ordering::Acquire))
    }

    fn sleep(&self, limit: Option<Duration>) -> io::Result<()> {
        let mut left = limit;
        let mut end = None;
        loop {
            match self.poll(PollFlags::IN, left) {
                Ok(false) => return Err(io::ErrorKind::TimedOut.into()),
                Ok(true) => return Ok(()),
                // An application with frequent signals, for example from a profiler, must not wait longer
                // than the limit.
                Err(Errno::INTR) => {
                    if let Some(limit) = limit {
                        let now = Instant::now();
                        left = Some(end.get_or_insert(now + limit).saturating_duration_since(now));
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits for an event. Returns whether it came in time; the connection's end always counts as one.
    fn poll(&self, event: PollFlags, limit: Option<Duration>) -> Result<bool, Errno> {
        // Other systems count milliseconds in 31 bits, which makes 24 days. A longer limit means none.
        let limit = limit.filter(|limit| i32::try_from(limit.as_millis() + 1).is_ok());
        let timeout = limit.and_then(|limit| Timespec::try_from(limit).ok());
        Ok(poll(&mut [PollFd::new(&self.socket, event)], timeout.as_ref())? > 0)
    }
}

/// Connects a TCP socket within a time.
pub(super) fn open_tcp(address: SocketAddr, within: Duration) -> io::Result<TcpStream> {
    #[cfg(windows)]
    if address.ip().is_loopback() {
        return super::windows_loopback::connect(address, within);
    }
    TcpStream::connect_timeout(&address, within)
}

/// Gives the errors of Windows the kinds that they have on other systems.
fn same_everywhere(error: Errno) -> io::Error {
    match error {
        Errno::TIMEDOUT if cfg!(windows) => Errno::WOULDBLOCK,
        Errno::CONNABORTED if cfg!(windows) => Errno::CONNRESET,
        error => error,
    }
    .into()
}

impl Identify for Stream {
    fn identity(&self) -> io::Result<Identity> {
        identity_of(&self.socket, self.peer)
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = retry_on_intr(|| recv(&self.socket, &mut *buffer, RecvFlags::empty()));
        Ok(read.map_err(same_everywhere)?.1)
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

/// Writes while other threads use the stream, too.
impl Write for &Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        retry_on_intr(|| send(&self.socket, bytes, WITHOUT_SIGNAL)).map_err(same_everywhere)
    }

    #[cfg(target_os = "linux")]
    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        unix_socket::send(self, parts, None)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
