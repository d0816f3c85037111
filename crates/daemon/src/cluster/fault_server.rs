//! Accepts fault requests from any client that can reach a cluster's nodes: on a socket beside the nodes'
//! sockets, and over TLS on the nodes' IP addresses. The server is independent of the nodes, so a client can
//! use it to start a node after all nodes have stopped.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use std::{io, thread};

use strongroom_daemon_control::{ControlResponse, FaultConnection, FaultRequest, RequestError};
use strongroom_daemon_home::HomeError;
use strongroom_daemon_listener::TlsPolicy;
use strongroom_os::socket::{Access, Listener, Listening, Stream};

use super::ClusterService;

/// The maximum number of connections to one listener. Further connections are closed immediately.
const MAX_CONNECTIONS: usize = 32;
/// How long a listener waits after it has failed to accept a connection.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// Executes a client's fault request.
pub(crate) type Handler = dyn Fn(FaultRequest) -> Result<ControlResponse, RequestError> + Send + Sync;

/// The listeners of one cluster. Dropping the server closes them.
pub(super) struct FaultServer {
    listeners: Vec<Listening>,
    /// Whether the clients' faults may also affect other clusters and the AWS APIs.
    is_daemon_wide: bool,
}

impl ClusterService {
    /// Returns whether the cluster's clients may cause faults that affect the whole daemon.
    pub(crate) fn allows_daemon_wide_faults(&self) -> bool {
        self.fault_server.lock().as_ref().is_some_and(|server| server.is_daemon_wide)
    }

    /// Starts the fault server on the local `socket` and on the TCP `port`, replacing any earlier server.
    /// Returns the port that was bound, or `None` if the nodes have no TCP addresses.
    pub(crate) fn allow_remote_faults(
        &self,
        socket: &Path,
        mut port: u16,
        is_daemon_wide: bool,
        handler: &Arc<Handler>,
    ) -> io::Result<Option<u16>> {
        let name = self.cluster.name();
        let hosts: BTreeSet<Ipv4Addr> =
            self.node_ids().into_iter().filter_map(|id| Some(*self.address(id)?.ip())).collect();

        let mut running = self.fault_server.lock();
        // Close the earlier server first, because the new one may need the same socket and port.
        *running = None;
        let local = Listener::local(socket, Access::Everybody)
            .map_err(|error| io::Error::other(HomeError::io("listen on", socket, error)))?;
        let mut server = FaultServer { listeners: Vec::new(), is_daemon_wide };

        // If `port` is 0, the first listener picks a free port, and the others use the same one.
        for host in &hosts {
            let listener;
            (listener, port) = Listener::tcp(SocketAddrV4::new(*host, port)).map_err(|error| {
                io::Error::other(format!(
                    "can't listen on {host}:{port} ({error}): choose another with --remote-faults=PORT"
                ))
            })?;
            server.serve(name, listener, Some(Arc::downgrade(&self.tls_policy)), handler)?;
        }
        server.serve(name, local, None, handler)?;

        *running = Some(server);
        tracing::warn!("all clients of cluster {name} can inject faults into it");
        Ok(if hosts.is_empty() { None } else { Some(port) })
    }
}

impl FaultServer {
    /// Starts accepting connections on `listener`. `tls` is `None` for the local socket.
    fn serve(
        &mut self,
        cluster: &str,
        listener: Listener,
        tls: Option<Weak<TlsPolicy>>,
        handler: &Arc<Handler>,
    ) -> io::Result<()> {
        let responder =
            Arc::new(Responder { cluster: cluster.to_owned(), tls, handler: Arc::clone(handler) });
        self.listeners.push(listener.spawn("faults".to_owned(), move |client| responder.accept(client))?);
        Ok(())
    }
}

/// The state that the connections of one listener share. Each connection holds an `Arc` of it, so the
/// reference count serves as the connection count.
struct Responder {
    cluster: String,
    /// The cluster's TLS policy. The reference is weak, because a strong one would keep the store of a
    /// deleted cluster open.
    tls: Option<Weak<TlsPolicy>>,
    handler: Arc<Handler>,
}

impl Responder {
    /// Handles a new connection in a thread of its own, unless there are too many connections.
    fn accept(self: &Arc<Self>, client: io::Result<Stream>) {
        let Ok(stream) = client else {
            thread::sleep(ACCEPT_RETRY_DELAY);
            return;
        };
        if Arc::strong_count(self) > MAX_CONNECTIONS {
            return;
        }

        // Ignore a failure to start the thread. The connection is then closed, and the client reports the
        // error.
        let responder = Arc::clone(self);
        let _ = thread::Builder::new().name("fault".to_owned()).spawn(move || {
            if let Err(error) = responder.respond(stream) {
                tracing::debug!("a request for a fault failed: {error}");
            }
        });
    }

    fn respond(&self, stream: Stream) -> io::Result<()> {
        let connection = match &self.tls {
            Some(policy) => {
                // Drop the strong reference before the handshake, so that a slow client can't keep the store
                // of a deleted cluster open.
                let tls = policy.upgrade().map(|current_tls| current_tls());
                let tls = tls.ok_or(io::ErrorKind::NotConnected)?.map_err(io::Error::other)?;
                let session = tls.session().map_err(io::Error::other)?;
                FaultConnection::open(stream, Some(session))
            }
            None => FaultConnection::open(stream, None),
        };
        connection?.answer(&self.cluster, &*self.handler)
    }
}
