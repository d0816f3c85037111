//! A listening socket, and the thread that accepts its connections.
//!
//! A *local address* is a path. On Linux it's a Unix socket. In portable mode it's a [`PortFile`], which
//! contains a loopback port and two secrets. A client must then send one of the secrets in a [`Handshake`]
//! before its connection is served.

use std::collections::VecDeque;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener, TcpStream};
#[cfg(target_os = "linux")]
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;
use std::{fs, io, iter};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;

use super::port_file::{Handshake, PortFile};
#[cfg(target_os = "linux")]
use super::unix_socket;
use super::{Stream, Transport};
#[cfg(target_os = "linux")]
use crate::files::{Identity, status};

/// The maximum number of local clients that haven't sent their secret yet. Beyond that, the oldest connection
/// is closed. It's unlikely to be a legitimate client, which would have sent its secret at once.
pub(super) const MAX_HANDSHAKES: usize = 128;
/// How often the accepting thread checks in portable mode whether it must stop, in case [`Listener::wake`]
/// fails.
const STOP_CHECK_INTERVAL: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };
/// The timeout for the connection with which [`Listener::wake`] wakes the accepting thread.
const WAKE_TIMEOUT: Duration = Duration::from_millis(100);

/// The users who may connect to a local address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The current user and the system's administrators.
    Owner,
    /// Every user who can reach the path. Portable mode treats this as [`Self::Owner`], because any user who
    /// can read a port file could also impersonate its server after a crash.
    Everybody,
}

/// A listening socket. Dropping the value closes the socket, and removes the file of a local address.
pub struct Listener {
    socket: Socket,
    is_stopped: AtomicBool,
}

enum Socket {
    /// A Unix socket, with the path and identity of its file.
    #[cfg(target_os = "linux")]
    Unix(UnixListener, PathBuf, Identity),
    /// A blocking TCP socket.
    #[cfg(target_os = "linux")]
    Tcp(TcpListener),
    /// A non-blocking TCP socket, for portable mode. If it serves a local address, it comes with a port file
    /// and that file's path.
    Portable(TcpListener, Option<(PathBuf, PortFile)>),
}

/// A listener with a thread that accepts its connections. Dropping the value stops the thread and closes the
/// socket.
pub struct Listening {
    listener: Arc<Listener>,
    thread: Option<JoinHandle<()>>,
}

impl Listener {
    /// Listens at a local address, replacing any file at `path`.
    ///
    /// # Errors
    ///
    /// Fails if the socket or its file can't be created, or if an existing file can't be removed.
    pub fn local(path: &Path, access: Access) -> io::Result<Self> {
        match fs::remove_file(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }

        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            let socket = unix_socket::bind(path, access)?;
            return Ok(Self::new(Socket::Unix(socket, path.to_owned(), status(path)?.identity)));
        }

        let _ = access;
        Self::with_port_file(path)
    }

    pub(super) fn with_port_file(path: &Path) -> io::Result<Self> {
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        socket.set_nonblocking(true)?;
        let file = PortFile::create(path, socket.local_addr()?.port())?;
        Ok(Self::new(Socket::Portable(socket, Some((path.to_owned(), file)))))
    }

    /// Listens at a TCP address. Also returns the port, which the system chooses if `address` has port 0.
    ///
    /// # Errors
    ///
    /// Returns the errors of `bind(2)`.
    pub fn tcp(address: SocketAddrV4) -> io::Result<(Self, u16)> {
        let socket = TcpListener::bind(address)?;
        let port = socket.local_addr()?.port();

        #[cfg(target_os = "linux")]
        if !crate::is_portable() {
            return Ok((Self::new(Socket::Tcp(socket)), port));
        }

        socket.set_nonblocking(true)?;
        Ok((Self::new(Socket::Portable(socket, None)), port))
    }

    const fn new(socket: Socket) -> Self {
        Self { socket, is_stopped: AtomicBool::new(false) }
    }

    /// Starts a thread that passes each new connection to `serve`. The thread also passes on the errors of
    /// `accept(2)`, such as running out of descriptors. After an error, `serve` must back off, or the thread
    /// would spin.
    ///
    /// # Errors
    ///
    /// Fails if the system can't start a thread.
    pub fn spawn(
        self,
        name: String,
        serve: impl FnMut(io::Result<Stream>) + Send + 'static,
    ) -> io::Result<Listening> {
        let listener = Arc::new(self);
        let accepting = Arc::clone(&listener);
        let thread = Builder::new().name(name).spawn(move || accepting.accept_until_stopped(serve))?;
        Ok(Listening { listener, thread: Some(thread) })
    }

    fn accept_until_stopped(&self, mut serve: impl FnMut(io::Result<Stream>)) {
        let mut handshakes = VecDeque::new();
        loop {
            let result = self.accept(&mut handshakes);
            if self.is_stopped.load(Ordering::Acquire) {
                return;
            }

            match result {
                Ok(Some(stream)) => serve(Ok(stream)),
                Ok(None) => {}
                // The client gave up before it was accepted, which isn't the server's problem.
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => serve(Err(error)),
            }
        }
    }

    /// Waits for one event on the socket or in a pending handshake. Returns a connection if the event has
    /// established one.
    fn accept(&self, handshakes: &mut VecDeque<Handshake>) -> io::Result<Option<Stream>> {
        match &self.socket {
            #[cfg(target_os = "linux")]
            Socket::Unix(socket, ..) => {
                let (client, _) = socket.accept()?;
                Ok(Some(Stream::new(client)))
            }
            #[cfg(target_os = "linux")]
            Socket::Tcp(socket) => {
                let (client, peer) = socket.accept()?;
                // A connection whose socket can't be configured is dropped.
                Ok(Stream::from_tcp(client, Transport::Tcp(peer)).ok())
            }
            Socket::Portable(socket, Some((_, port_file))) => accept_local(socket, port_file, handshakes),
            Socket::Portable(socket, None) => {
                wait_for_event(socket, handshakes)?;
                try_accept(socket, Transport::Tcp)
            }
        }
    }

    /// Makes a blocked call of [`Self::accept`] return.
    fn wake(&self) {
        match &self.socket {
            #[cfg(target_os = "linux")]
            Socket::Unix(socket, ..) => _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both),
            #[cfg(target_os = "linux")]
            Socket::Tcp(socket) => _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both),
            Socket::Portable(socket, _) => {
                // Outside Linux, a shutdown doesn't wake the thread, so connect to the socket instead.
                let Ok(mut address) = socket.local_addr() else { return };
                if address.ip().is_unspecified() {
                    address.set_ip(Ipv4Addr::LOCALHOST.into());
                }
                let _ = TcpStream::connect_timeout(&address, WAKE_TIMEOUT);
            }
        }
    }

    fn remove_file(&self) {
        // Only this listener's own file is removed. The path may belong to another daemon by now, if a user
        // has deleted the directory and started a second daemon while this one was running.
        let own_path = match &self.socket {
            #[cfg(target_os = "linux")]
            Socket::Unix(_, path, identity) if status(path).is_ok_and(|file| file.identity == *identity) => {
                path
            }
            Socket::Portable(_, Some((path, port_file))) if port_file.is_at(path) => path,
            _ => return,
        };
        let _ = fs::remove_file(own_path);
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.remove_file();
    }
}

impl Listening {
    /// Removes the file of a local address, so that new clients see that no server is listening.
    pub fn remove_file(&self) {
        self.listener.remove_file();
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.remove_file();
        self.listener.is_stopped.store(true, Ordering::Release);
        self.listener.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Handles one event at a local address in portable mode: data in a pending handshake, or a new connection.
/// Returns a connection if its client has just been authenticated.
fn accept_local(
    socket: &TcpListener,
    port_file: &PortFile,
    handshakes: &mut VecDeque<Handshake>,
) -> io::Result<Option<Stream>> {
    if let Some(index) = wait_for_event(socket, handshakes)? {
        return Ok(continue_handshake(port_file, handshakes, index));
    }

    if let Some(stream) = try_accept(socket, |_| Transport::Loopback)? {
        handshakes.push_back(Handshake::new(stream));
    }
    if handshakes.len() > MAX_HANDSHAKES {
        handshakes.pop_front();
    }
    Ok(None)
}

/// Waits for a new connection or for data in a handshake, but at most for [`STOP_CHECK_INTERVAL`]. Returns
/// the index of a handshake that is ready to be read, if there is one.
fn wait_for_event(socket: &TcpListener, handshakes: &VecDeque<Handshake>) -> io::Result<Option<usize>> {
    let clients = handshakes.iter().map(|client| PollFd::new(&client.stream.socket, PollFlags::IN));
    let mut watched: Vec<_> = iter::once(PollFd::new(socket, PollFlags::IN)).chain(clients).collect();

    retry_on_intr(|| poll(&mut watched, Some(&STOP_CHECK_INTERVAL)))?;
    Ok(watched[1..].iter().position(|client| !client.revents().is_empty()))
}

/// Reads more of a client's secret. Returns the connection once the client is authenticated, and closes the
/// connection if the handshake fails.
fn continue_handshake(
    port_file: &PortFile,
    handshakes: &mut VecDeque<Handshake>,
    index: usize,
) -> Option<Stream> {
    match port_file.authenticate(&mut handshakes[index]) {
        Ok(true) => handshakes.remove(index).map(|client| client.stream),
        Ok(false) => None,
        Err(_) => {
            handshakes.remove(index);
            None
        }
    }
}

/// Accepts a connection on a non-blocking socket. Returns `None` if no usable connection is waiting.
fn try_accept(socket: &TcpListener, transport: fn(SocketAddr) -> Transport) -> io::Result<Option<Stream>> {
    let (client, peer) = match socket.accept() {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
        result => result?,
    };

    // Blocking mode is set because, on Windows and macOS, the connection inherits the listener's non-blocking
    // mode. Setting an option fails if the client has already reset the connection, which is then dropped.
    let stream = client.set_nonblocking(false).and_then(|()| Stream::from_tcp(client, transport(peer)));
    Ok(stream.ok().map(Stream::interruptible))
}
