//! Opens a TCP or Unix socket to a node, even after the process has lost access to the Unix socket's path.
//!
//! A server such as NGINX initializes the module as root. Later it changes its root directory, or switches to
//! a user who can't enter the directories above the socket. The client therefore keeps the socket's directory
//! open after the first connection, and connects through that descriptor when the path fails. This works only
//! on Linux.

use std::net::{IpAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{fmt, io};

use strongroom_os::socket::{Directory, Stream};

use crate::config::Endpoint;
use crate::descriptor::Guarded;

/// A node's address. For a Unix socket, it also holds the socket's directory open after the first connection.
#[derive(Debug)]
pub(crate) struct Address {
    endpoint: Endpoint,
    directory: OnceLock<Arc<Guarded<Directory>>>,
}

impl Address {
    pub(crate) const fn new(endpoint: Endpoint) -> Self {
        Self { endpoint, directory: OnceLock::new() }
    }

    /// Returns the address for a forked child, which inherits the open directory.
    pub(crate) fn in_child(&self) -> Self {
        let address = Self::new(self.endpoint.clone());
        if let Some(directory) = self.directory.get() {
            let _ = address.directory.set(Arc::clone(directory));
        }
        address
    }

    pub(crate) const fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Opens a socket to the node, and waits at most `timeout` for each connection attempt.
    pub(crate) fn connect(&self, timeout: Duration) -> io::Result<Stream> {
        match &self.endpoint {
            Endpoint::Unix(path) => self.connect_unix(path, timeout),
            Endpoint::Tcp { host, port } => connect_tcp(host, *port, timeout),
        }
    }

    fn connect_unix(&self, path: &Path, timeout: Duration) -> io::Result<Stream> {
        match Stream::connect_within(path, timeout) {
            Ok(stream) => {
                self.open_directory(path);
                Ok(stream)
            }
            // The fallback reaches the socket through `/proc`, which the client doesn't use in portable mode.
            Err(error) if strongroom_os::is_portable() => Err(error),
            Err(error) => self.connect_fallback(path, timeout, error),
        }
    }

    /// Tries the open directory after connecting by path has failed with `path_error`. If that fails too,
    /// returns the more informative of the two errors.
    fn connect_fallback(&self, path: &Path, timeout: Duration, path_error: io::Error) -> io::Result<Stream> {
        if !matches!(path_error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::NotFound) {
            return Err(path_error);
        }

        match self.connect_in_directory(path, timeout) {
            // The fallback is unusable too, so report why connecting by path has failed. If permission was
            // denied there, add a hint.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => match path_error.kind() {
                io::ErrorKind::PermissionDenied => Err(permission_denied_error()),
                _ => Err(path_error),
            },
            // The client has reached the node through this directory before, so any other result reflects the
            // node's real state. For example, `NotFound` means that the node has stopped.
            result => result,
        }
    }

    /// Opens the socket's directory for later fallbacks, unless it's already open. Errors are ignored,
    /// because the connection itself has succeeded.
    fn open_directory(&self, path: &Path) {
        let Some(parent) = path.parent() else { return };
        if self.directory.get().is_none()
            && let Ok(directory) = Directory::open(parent).and_then(Guarded::new)
        {
            let _ = self.directory.set(Arc::new(directory));
        }
    }

    /// Connects through the open directory. Fails with `PermissionDenied` if there is no usable descriptor.
    fn connect_in_directory(&self, path: &Path, timeout: Duration) -> io::Result<Stream> {
        if let Some(directory) = self.directory.get()
            && let Some(file_name) = path.file_name()
            && directory.is_ours()
        {
            return Stream::connect_within(&directory.path().join(file_name), timeout);
        }
        Err(io::ErrorKind::PermissionDenied.into())
    }
}

/// Formats the address for messages: a socket's bare path, or `HOST:PORT`.
impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.endpoint {
            Endpoint::Unix(path) => write!(f, "{}", path.display()),
            endpoint @ Endpoint::Tcp { .. } => write!(f, "{endpoint}"),
        }
    }
}

/// Connects to a host, trying each address that its name resolves to.
fn connect_tcp(host: &str, port: u16, timeout: Duration) -> io::Result<Stream> {
    let addresses = match host.parse::<IpAddr>() {
        Ok(ip) => vec![(ip, port).into()],
        Err(_) => (host, port).to_socket_addrs()?.collect(),
    };

    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    for address in addresses {
        match Stream::connect_tcp(address, timeout) {
            Ok(stream) => return Ok(stream),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

fn permission_denied_error() -> io::Error {
    let message = format!(
        "permission denied for user {}: the user needs access to every directory above the socket (chmod o+x) \
         and to the socket itself; if SELinux denies it, connect over TLS instead (docs/reference/platforms.md)",
        strongroom_os::files::User::current().name()
    );
    io::Error::new(io::ErrorKind::PermissionDenied, message)
}

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    const SOON: Duration = Duration::from_secs(5);

    fn at(path: &Path) -> Address {
        Address::new(Endpoint::Unix(path.to_owned()))
    }

    fn connect_in_directory(address: &Address) -> io::Result<Stream> {
        let Endpoint::Unix(path) = address.endpoint() else { panic!("the endpoint must be a socket") };
        address.connect_in_directory(path, SOON)
    }

    #[test]
    fn a_path_too_long_for_a_socket_address_works_through_its_directory() {
        let dir = tempfile::tempdir().unwrap();
        let folder = dir.path().join("x".repeat(120));
        std::fs::create_dir(&folder).unwrap();
        let short = dir.path().join("link");
        std::os::unix::fs::symlink(&folder, &short).unwrap();
        let _listener = UnixListener::bind(short.join("node.sock")).unwrap();
        at(&folder.join("node.sock")).connect(SOON).unwrap();
    }

    #[test]
    fn the_open_directory_leads_to_the_socket_also_in_a_child() {
        let dir = tempfile::tempdir().unwrap();
        let (folder, moved) = (dir.path().join("s"), dir.path().join("moved"));
        std::fs::create_dir(&folder).unwrap();
        let _listener = UnixListener::bind(folder.join("node.sock")).unwrap();
        let address = at(&folder.join("node.sock"));
        connect_in_directory(&address).unwrap_err();
        address.connect(SOON).unwrap();
        // Root can enter any directory, so the test moves the directory instead of changing its permissions.
        std::fs::rename(&folder, &moved).unwrap();
        assert_eq!(at(&folder.join("node.sock")).connect(SOON).unwrap_err().kind(), io::ErrorKind::NotFound);
        address.connect(SOON).unwrap();
        address.in_child().connect(SOON).unwrap();
        std::fs::remove_file(moved.join("node.sock")).unwrap();
        assert_eq!(address.connect(SOON).unwrap_err().kind(), io::ErrorKind::NotFound);
    }

    /// A worker that has given up root's rights can't use the path, but it has the directory.
    #[test]
    fn a_stopped_node_is_told_from_a_path_without_permission() {
        use std::io::ErrorKind::{ConnectionRefused, NotFound, PermissionDenied};
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.sock");
        let address = at(&path);
        let past = |why: io::ErrorKind| address.connect_fallback(&path, SOON, why.into()).unwrap_err().kind();
        assert_eq!([past(PermissionDenied), past(NotFound)], [PermissionDenied, NotFound]);
        address.open_directory(&path);
        assert_eq!(past(PermissionDenied), NotFound);
        // A daemon that is killed leaves its socket behind.
        drop(UnixListener::bind(&path).unwrap());
        assert_eq!([past(PermissionDenied), past(NotFound)], [ConnectionRefused; 2]);
    }

    #[test]
    fn a_directory_whose_descriptor_was_replaced_is_not_used() {
        let dir = tempfile::tempdir().unwrap();
        let _listener = UnixListener::bind(dir.path().join("node.sock")).unwrap();
        let address = at(&dir.path().join("node.sock"));
        address.open_directory(&dir.path().join("node.sock"));
        connect_in_directory(&address).unwrap();

        let mut folder = Guarded::new(Directory::open(dir.path()).unwrap()).unwrap();
        let elsewhere = tempfile::tempdir().unwrap();
        *folder = Directory::open(elsewhere.path()).unwrap();
        let address = at(&dir.path().join("node.sock"));
        address.directory.set(Arc::new(folder)).unwrap();
        let error = connect_in_directory(&address).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::PermissionDenied);
    }
}
