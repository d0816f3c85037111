//! A listening socket, and the thread that accepts its connections.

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

/// The most local clients that haven't sent their secret yet. A further one closes the oldest: an honest
/// client needs a moment.
pub(super) const MAX_HANDSHAKES: usize = 128;
/// How often a thread checks in portable mode whether it must stop, in case the connection that wakes it
/// fails.
const STOP_INTERVAL: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };
/// How long that connection may take.
const WAKE_LIMIT: Duration = Duration::from_millis(100);

/// The users who may connect to a local address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// This user and the system's administrators.
    Owner,
    /// All who can reach the path. In portable mode this means [`Self::Owner`], because everybody who can
    /// read a port file could also impersonate its server after a crash.
    Everybody,
}

/// A listening socket. Dropping this closes it, and removes its file.
pub struct Listener {
    socket: Socket,
    stopped: AtomicBool,
}

enum Socket {
    #[cfg(target_os = "linux")]
    Unix(UnixListener, PathBuf, Identity),
    #[cfg(target_os = "linux")]
    Tcp(TcpListener),
    /// A non-blocking socket, with its port file if it's local.
    Portable(TcpListener, Option<(PathBuf, PortFile)>),
}

/// A listener whose thread accepts connections. Dropping this stops both.
pub struct Listening {
    listener: Arc<Listener>,
    thread: Option<JoinHandle<()>>,
}

impl Listener {
    /// Listens at a path, and replaces what is there.
    ///
    /// # Errors
    ///
    /// Those of the socket and of its file.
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

    /// Listens at a TCP address. Returns the port, too, which the system chooses in place of 0.
    ///
    /// # Errors
    ///
    /// Those of `bind(2)`.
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
        Self { socket, stopped: AtomicBool::new(false) }
    }

    /// Starts a thread that passes each connection to `serve`. It also passes the errors of `accept(2)`, such
    /// as a lack of descriptors, after which `serve` must pause.
    ///
    /// # Errors
    ///
    /// The system can't start a thread.
    pub fn spawn(
        self,
        name: String,
        mut serve: impl FnMut(io::Result<Stream>) + Send + 'static,
    ) -> io::Result<Listening> {
        let listener = Arc::new(self);
        let accepting = Arc::clone(&listener);
        let thread = Builder::new().name(name).spawn(move || {
            let mut handshakes = VecDeque::new();
            loop {
                match accepting.accept(&mut handshakes) {
                    _ if accepting.stopped.load(Ordering::Acquire) => return,
                    Ok(Some(stream)) => serve(Ok(stream)),
                    Ok(None) => {}
                    Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                    Err(error) => serve(Err(error)),
                }
            }
        })?;
        Ok(Listening { listener, thread: Some(thread) })
    }

    /// Waits for an event. Returns a connection if the event completes one.
    fn accept(&self, handshakes: &mut VecDeque<Handshake>) -> io::Result<Option<Stream>> {
        match &self.socket {
            #[cfg(target_os = "linux")]
            Socket::Unix(socket, ..) => Ok(Some(Stream::new(socket.accept()?.0))),
            #[cfg(target_os = "linux")]
            Socket::Tcp(socket) => {
                let (client, peer) = socket.accept()?;
                Ok(Stream::of_tcp(client, Transport::Tcp(peer)).ok())
            }
            Socket::Portable(socket, local) => {
                let has_sent = wait(socket, handshakes)?;
                match (local, has_sent) {
                    (Some((_, file)), Some(at)) => Ok(continue_handshake(file, handshakes, at)),
                    (Some(_), None) => {
                        handshakes.extend(accept_now(socket, |_| Transport::Loopback)?.map(Handshake::new));
                        handshakes.drain(..handshakes.len().saturating_sub(MAX_HANDSHAKES));
                        Ok(None)
                    }
                    (None, _) => accept_now(socket, Transport::Tcp),
                }
            }
        }
    }

    /// Ends a call of [`Self::accept`].
    fn wake(&self) {
        match &self.socket {
            #[cfg(target_os = "linux")]
            Socket::Unix(socket, ..) => _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both),
            #[cfg(target_os = "linux")]
            Socket::Tcp(socket) => _ = rustix::net::shutdown(socket, rustix::net::Shutdown::Both),
            Socket::Portable(socket, _) => {
                let Ok(mut address) = socket.local_addr() else { return };
                if address.ip().is_unspecified() {
                    address.set_ip(Ipv4Addr::LOCALHOST.into());
                }
                let _ = TcpStream::connect_timeout(&address, WAKE_LIMIT);
            }
        }
    }

    fn remove_file(&self) {
        // Another daemon's file has the path if somebody deletes the home directory while this daemon runs,
        // and starts another.
        let own = match &self.socket {
            #[cfg(target_os = "linux")]
            Socket::Unix(_, path, id) if status(path).is_ok_and(|found| found.identity == *id) => path,
            Socket::Portable(_, Some((path, file))) if file.is_at(path) => path,
            _ => return,
        };
        let _ = fs::remove_file(own);
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.remove_file();
    }
}

impl Listening {
    /// Removes the file of a local address, which tells new clients that nobody listens.
    pub fn remove_file(&self) {
        self.listener.remove_file();
    }
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.remove_file();
        self.listener.stopped.store(true, Ordering::Release);
        self.listener.wake();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Waits for a new connection or for data. Returns the index of a client that has sent some.
fn wait(socket: &TcpListener, handshakes: &VecDeque<Handshake>) -> io::Result<Option<usize>> {
    let clients = handshakes.iter().map(|client| PollFd::new(&client.stream.socket, PollFlags::IN));
    let mut watched: Vec<_> = iter::once(PollFd::new(socket, PollFlags::IN)).chain(clients).collect();
    retry_on_intr(|| poll(&mut watched, Some(&STOP_INTERVAL)))?;
    Ok(watched[1..].iter().position(|client| !client.revents().is_empty()))
}

fn continue_handshake(file: &PortFile, handshakes: &mut VecDeque<Handshake>, at: usize) -> Option<Stream> {
    match file.admit(&mut handshakes[at]) {
        Ok(false) => None,
        ended => handshakes.remove(at).filter(|_| ended.is_ok()).map(|client| client.stream),
    }
}

fn accept_now(socket: &TcpListener, transport: fn(SocketAddr) -> Transport) -> io::Result<Option<Stream>> {
    let (client, peer) = match socket.accept() {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
        accepted => accepted?,
    };
    // Windows and macOS copy the mode of the listener. An option fails if the client has reset the
    // connection.
    let stream = client.set_nonblocking(false).and_then(|()| Stream::of_tcp(client, transport(peer)));
    Ok(stream.ok().map(Stream::interruptible))
}
