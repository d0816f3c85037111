//! Connects to a node over TCP or its Unix socket, even after the process lost access to the socket's path.
//!
//! A daemon such as NGINX initialises the module as root. Then it becomes a user that can't enter the
//! directories above the socket, or it changes its root directory. So the client keeps the socket's directory
//! open from the first connection on, and connects through that when the path fails. Only Linux can.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use strongroom_os::socket::{Directory, Stream};

use crate::config::Endpoint;
use crate::descriptor::Guarded;

/// A node's address. For a Unix socket also its directory, kept open.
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

    /// Connects within a time.
    pub(crate) fn connect(&self, within: Duration) -> io::Result<Stream> {
        match &self.endpoint {
            Endpoint::Unix(path) => self.connect_socket(path, within),
            Endpoint::Tcp { host, port } => connect_tcp(host, *port, within),
        }
    }

    fn connect_socket(&self, path: &Path, within: Duration) -> io::Result<Stream> {
        match Stream::connect_within(path, within) {
            Ok(stream) => {
                self.open_directory(path);
                Ok(stream)
            }
            Err(error) if strongroom_os::is_portable() => Err(error),
            Err(error) => self.connect_despite(path, within, error),
        }
    }

    /// Connects through the open directory if `error` says that the path doesn't lead to the socket.
    fn connect_despite(&self, path: &Path, within: Duration, error: io::Error) -> io::Result<Stream> {
        if !matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::NotFound) {
            return Err(error);
        }
        self.connect_in_directory(path, within).map_err(|in_directory| {
            match (in_directory.kind(), error.kind()) {
                // The directory can't be used either.
                (io::ErrorKind::PermissionDenied, io::ErrorKind::PermissionDenied) => denied(),
                (io::ErrorKind::PermissionDenied, io::ErrorKind::NotFound) => error,
                // The directory is where the node listens or used to listen, so this error is the relevant
                // one.
                _ => in_directory,
            }
        })
    }

    /// Opens the socket's directory, unless it's open.
    fn open_directory(&self, path: &Path) {
        let Some(parent) = path.parent() else { return };
        if self.directory.get().is_none()
            && let Ok(directory) = Directory::open(parent).and_then(Guarded::new)
        {
            let _ = self.directory.set(Arc::new(directory));
        }
    }

    fn connect_in_directory(&self, path: &Path, within: Duration) -> io::Result<Stream> {
        let (Some(directory), Some(file)) = (self.directory.get(), path.file_name()) else {
            return Err(io::ErrorKind::PermissionDenied.into());
        };
        if !directory.is_ours() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        Stream::connect_within(&directory.path().join(file), within)
    }
}

/// Connects to a host. Tries each address that its name resolves to.
fn connect_tcp(host: &str, port: u16, within: Duration) -> io::Result<Stream> {
    let addresses = match host.parse::<IpAddr>() {
        Ok(ip) => vec![(ip, port).into()],
        Err(_) => (host, port).to_socket_addrs()?.collect(),
    };
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the host name has no address");
    for address in addresses {
        match Stream::connect_tcp(address, within) {
            Ok(stream) => return Ok(stream),
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn denied() -> io::Error {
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
        let past = |why: io::ErrorKind| address.connect_despite(&path, SOON, why.into()).unwrap_err().kind();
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
