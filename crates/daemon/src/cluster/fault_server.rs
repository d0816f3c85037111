//! Accepts requests for a cluster's faults from all who can reach its nodes: at a socket beside theirs, and
//! over TLS at their addresses. It doesn't depend on a node, so it can start the last one again.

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

/// The most connections of one listener. It closes others at once.
const MAX_CONNECTIONS: usize = 32;

/// Carries out a request.
pub(crate) type Handler = dyn Fn(FaultRequest) -> Result<ControlResponse, RequestError> + Send + Sync;

/// The listeners of one cluster. Dropping this closes them.
pub(super) struct FaultServer {
    listeners: Vec<Listening>,
    is_daemon_wide: bool,
}

impl ClusterService {
    /// Reports whether its clients may cause faults that reach beyond it.
    pub(crate) fn allows_daemon_wide_faults(&self) -> bool {
        self.fault_server.lock().as_ref().is_some_and(|server| server.is_daemon_wide)
    }

    /// Starts the listeners, in place of earlier ones. Returns the port, if the nodes have addresses.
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
        running.take();
        let local = Listener::local(socket, Access::Everybody)
            .map_err(|error| io::Error::other(HomeError::io("listen on", socket, error)))?;
        let mut server = FaultServer { listeners: Vec::new(), is_daemon_wide };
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
        tracing::warn!("all clients of cluster {name} can cause its faults");
        Ok((!hosts.is_empty()).then_some(port))
    }
}

impl FaultServer {
    fn serve(
        &mut self,
        cluster: &str,
        listener: Listener,
        tls: Option<Weak<TlsPolicy>>,
        handler: &Arc<Handler>,
    ) -> io::Result<()> {
        let responder =
            Arc::new(Responder { cluster: cluster.to_owned(), tls, handler: Arc::clone(handler) });
        self.listeners.push(listener.spawn("faults".to_owned(), move |client| responder.take_in(client))?);
        Ok(())
    }
}

/// What the connections of a listener share. Each has a reference, which counts them.
struct Responder {
    cluster: String,
    /// A strong reference would keep the store of a deleted cluster open.
    tls: Option<Weak<TlsPolicy>>,
    handler: Arc<Handler>,
}

impl Responder {
    fn take_in(self: &Arc<Self>, client: io::Result<Stream>) {
        match client {
            Ok(_) if Arc::strong_count(self) > MAX_CONNECTIONS => {}
            Ok(stream) => {
                let responder = Arc::clone(self);
                // Without a thread the connection closes, which the client reports.
                let _ = thread::Builder::new().name("fault".to_owned()).spawn(move || {
                    if let Err(error) = responder.answer(stream) {
                        tracing::debug!("a request for a fault failed: {error}");
                    }
                });
            }
            Err(_) => thread::sleep(Duration::from_millis(100)),
        }
    }

    fn answer(&self, stream: Stream) -> io::Result<()> {
        let connection = match &self.tls {
            Some(policy) => {
                let tls = policy.upgrade().ok_or(io::ErrorKind::NotConnected)?();
                let session = tls.map_err(io::Error::other)?.session().map_err(io::Error::other)?;
                FaultConnection::open(stream, Some(session))
            }
            None => FaultConnection::open(stream, None),
        };
        connection?.answer(&self.cluster, &*self.handler)
    }
}
