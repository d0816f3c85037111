//! Accepts clients at a node's local socket and TLS address, and serves each connection on its own thread.
//!
//! [`Listener`] accepts the connections. The module `handler` reads their requests and passes them to the
//! node, and the module `faults` holds the faults that are injected on the way.

#![forbid(unsafe_code)]

mod budget;
mod busy_wait;
mod channel;
mod clients;
mod connections;
mod faults;
mod handler;
mod log_limiter;
mod peer;
mod reader;
mod recorder;
mod shared_memory;
mod shared_state;
mod statistics;
#[cfg(test)]
mod test_client;
mod tls;
mod token_policy;

use std::io;
use std::net::SocketAddrV4;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{Builder, sleep};
use std::time::Duration;

use strongroom_daemon_home::HomeError;
use strongroom_model::{Error, ReturnCode, is_service_cluster, limits};
use strongroom_node::Node;
use strongroom_os::socket::{self, Access, Listening, Stream};

use crate::channel::Channel;
use crate::connections::ConnectionGuard;
use crate::handler::{ConnectionError, handle_connection, send_rejection};
use crate::log_limiter::LogLimiter;
use crate::peer::Peer;
use crate::tls::Handshakes;

pub use clients::{Clients, Incident};
pub use connections::Connections;
pub use faults::interceptor::{ClusterInterceptor, Interceptor, TokenPresence};
pub use faults::node::{InjectedFaults, MAX_DELAY_MS};
pub use faults::plan::{CONSOLE_PLAN, ImpossibleEvent, RunningPlan};
pub use shared_state::SharedState;
pub use tls::{AcceptError, TlsPolicy};
pub use token_policy::TokenPolicy;

/// The stack size of a connection's thread, in bytes. The size is generous: generating an RSA-8192 key and
/// checking a password each need less than a sixteenth of it. Pages that a thread never touches take no
/// memory.
const THREAD_STACK_SIZE: usize = 256 * 1024;
/// How long a listener waits before it accepts the next client when the system has run out of file
/// descriptors or threads.
const EXHAUSTION_DELAY: Duration = Duration::from_millis(50);

/// The sockets at which one node accepts clients. Dropping the listener stops it.
pub struct Listener {
    context: Arc<ListenerContext>,
    /// The local socket, or `None` once the node has stopped.
    local: Option<Listening>,
    /// The TCP socket for clients that use TLS, if the node has one.
    tls: Option<Listening>,
}

/// The state that a node's accepting threads and connection threads share.
struct ListenerContext {
    /// The cluster's name and the node's number, such as `default-0`. Logs and thread names use it.
    name: String,
    node: Arc<Node>,
    interceptor: Arc<Interceptor>,
    connections: Arc<Connections>,
    handshakes: Handshakes,
    shared: Arc<SharedState>,
    disconnect_limiter: LogLimiter,
}

impl Listener {
    /// Starts listening at the local socket `path`.
    ///
    /// The caller must hold the lock on the daemon's data directory. A socket that already exists at `path`
    /// was therefore left behind by a dead daemon, and is replaced.
    pub fn start(
        cluster: &str,
        node: &Arc<Node>,
        path: &Path,
        interceptor: &Arc<Interceptor>,
        shared: &Arc<SharedState>,
    ) -> Result<Self, HomeError> {
        // Only a daemon in SoftHSM mode has a token policy. Its nodes must follow SoftHSM's rules.
        if let Some(policy) = shared.token_policy.get() {
            node.replace_softhsm(Arc::clone(&policy.host));
        }

        let context = Arc::new(ListenerContext {
            name: format!("{cluster}-{}", node.id().0),
            node: Arc::clone(node),
            interceptor: Arc::clone(interceptor),
            connections: Arc::default(),
            handshakes: Handshakes::default(),
            shared: Arc::clone(shared),
            disconnect_limiter: LogLimiter::default(),
        });

        // The clusters that hold the keys of KMS and Private CA have no client other than the daemon itself,
        // so other users get no access to their sockets.
        let access = if is_service_cluster(cluster) { Access::Owner } else { Access::Everybody };
        let local = socket::Listener::local(path, access)
            .and_then(|listener| {
                context.spawn_acceptor(listener, context.name.clone(), ListenerContext::accept_local)
            })
            .map_err(|error| HomeError::io("listen on", path, error))?;
        Ok(Self { context, local: Some(local), tls: None })
    }

    /// Starts listening for TLS clients. Does nothing if the node is already listening for them, or has
    /// stopped.
    pub fn start_tls(&mut self, address: SocketAddrV4, tls_policy: &Arc<TlsPolicy>) -> Result<(), HomeError> {
        if self.is_local_only() {
            let listening = tls::listen(address, &self.context, tls_policy)
                .map_err(|error| HomeError::io("listen on", Path::new(&address.to_string()), error))?;
            self.tls = Some(listening);
        }
        Ok(())
    }

    /// Returns whether the node listens at its local socket, but not for TLS clients.
    pub const fn is_local_only(&self) -> bool {
        self.tls.is_none() && self.local.is_some()
    }

    /// Returns the number of open connections.
    pub fn connection_count(&self) -> usize {
        self.context.connections.count()
    }

    /// Returns the number of requests since the node started.
    pub fn request_count(&self) -> u64 {
        self.context.connections.request_count()
    }

    /// Stops accepting clients and requests. Requests that have already arrived still get their replies.
    pub fn stop(&mut self) {
        self.shut_down(Connections::close);
    }

    /// Closes all connections immediately, without further replies, as a crash would.
    pub fn crash(mut self) {
        self.shut_down(Connections::sever);
    }

    fn shut_down(&mut self, close_connections: impl Fn(&Connections)) {
        let Some(local) = self.local.take() else { return };

        // Remove the socket file before closing the connections. A client that tries to reconnect then finds
        // no socket, and so learns that the node has stopped.
        local.remove_file();
        self.tls = None;
        close_connections(&self.context.connections);
    }

    /// Returns the node's connections, so that the caller can wait for them to close after [`Self::stop`].
    pub fn connections(&self) -> Arc<Connections> {
        Arc::clone(&self.context.connections)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.stop();
    }
}

impl ListenerContext {
    /// Starts the thread that accepts connections at `listener`, and passes each of them to `accept`.
    fn spawn_acceptor(
        self: &Arc<Self>,
        listener: socket::Listener,
        thread_name: String,
        accept: impl Fn(&Arc<Self>, Stream) + Send + 'static,
    ) -> io::Result<Listening> {
        let context = Arc::clone(self);
        listener.spawn(thread_name, move |accepted| match accepted {
            Ok(stream) => accept(&context, stream),
            Err(error) => context.back_off(&format!("the system can't accept a connection: {error}")),
        })
    }

    /// Starts serving a client of the local socket, or rejects the client.
    fn accept_local(self: &Arc<Self>, stream: Stream) {
        let peer = Arc::new(Peer::identify(&stream));
        if let Some(policy) = self.shared.token_policy.get()
            && !policy.is_authorized(&peer)
        {
            let reason =
                "the client's operating system user hasn't proved that it can read the token's directory";
            send_rejection(&Channel::plain(&stream), &Error::new(ReturnCode::TOKEN_NOT_PRESENT, reason));
            return self.log_disconnect(&peer, reason);
        }

        let guard = match self.connections.try_add(stream, limits::MAX_CONNECTIONS) {
            Ok(guard) => guard,
            Err(stream) => {
                let message = format!(
                    "node {} already has {} connections, the maximum: stop programs with idle connections",
                    self.name,
                    limits::MAX_CONNECTIONS
                );
                send_rejection(&Channel::plain(&stream), &Error::new(ReturnCode::DEVICE_MEMORY, message));
                return self.report_connection_limit(&peer);
            }
        };

        let context = Arc::clone(self);
        self.spawn_connection_thread(move || context.serve(&guard, &Channel::plain(guard.stream()), &peer));
    }

    /// Runs `serve` on a new thread. If the system can't start a thread, `serve` is dropped, which closes the
    /// connection that it owns.
    fn spawn_connection_thread(&self, serve: impl FnOnce() + Send + 'static) {
        let thread = Builder::new().name(self.name.clone()).stack_size(THREAD_STACK_SIZE);
        if let Err(error) = thread.spawn(serve) {
            self.back_off(&format!("the system can't start a thread: {error}"));
        }
    }

    /// Serves a client until its connection closes, and logs the cause if that wasn't an orderly close.
    fn serve(&self, guard: &ConnectionGuard, channel: &Channel<'_>, peer: &Arc<Peer>) {
        // The clients of the clusters behind KMS and Private CA are the daemon itself, not applications.
        if !is_service_cluster(&self.interceptor.cluster.name) {
            self.shared.is_used.store(true, Ordering::Relaxed);
        }

        match handle_connection(guard, channel, peer, &self.node, &self.interceptor, &self.shared) {
            Ok(()) => channel.finish(),
            Err(error) => self.log_connection_error(peer, error),
        }
    }

    fn log_connection_error(&self, peer: &Peer, error: ConnectionError) {
        match error {
            ConnectionError::InjectedFault => {
                tracing::debug!("node {}: an injected fault broke a connection", self.name);
            }
            ConnectionError::Io(error) => {
                tracing::debug!("node {}: a client's connection broke: {error}", self.name);
            }
            ConnectionError::OutOfMemory(error) => self.log_disconnect(peer, &error.to_string()),
            ConnectionError::TimedOut => self.log_disconnect(peer, "it was too slow"),
            ConnectionError::InvalidMessage(error) => {
                self.log_disconnect(peer, &format!("it sent an invalid message: {error}"));
            }
            ConnectionError::Rejected(error) => self.log_disconnect(peer, &error.message),
            ConnectionError::Panicked => {
                tracing::error!(
                    "node {}: a request caused a panic, and its connection was closed",
                    self.name
                );
            }
        }
    }

    /// Logs that the system had no resources for a client, and delays the next attempt to accept one.
    fn back_off(&self, reason: &str) {
        self.disconnect_limiter.warn(format_args!("node {}: a client was disconnected: {reason}", self.name));
        sleep(EXHAUSTION_DELAY);
    }

    /// Logs why a client was rejected or disconnected, with the client's address or process. The number of
    /// these log lines is rate-limited.
    fn log_disconnect(&self, peer: &Peer, reason: &str) {
        self.disconnect_limiter
            .warn(format_args!("node {}: a client was disconnected: {reason}; from {peer}", self.name));
    }

    /// Records and logs that a client was rejected because the node has its maximum number of connections.
    fn report_connection_limit(&self, peer: &Peer) {
        // A node that is stopping also rejects new connections, but not because of the limit.
        if self.connections.is_closed() {
            return;
        }

        let reason = format!("the node already has {} connections, the maximum", limits::MAX_CONNECTIONS);
        self.interceptor.cluster.clients.record_rejection(peer, &reason);
        self.log_disconnect(peer, &reason);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;
    use std::sync::atomic::AtomicBool;
    use std::time::Instant;

    use strongroom_cluster::{Cluster, CreateOptions, SystemClock};
    use strongroom_crypto::password::HashCost;
    use strongroom_crypto::seal::SealingKey;
    use strongroom_model::{Blob, Profile};
    use strongroom_store::{MemoryStore, Revision, Snapshot, Store, StoreError};
    use strongroom_wire::Request;

    use super::test_client::Client;
    use super::*;

    /// A store that panics in each commit once `panics` is set.
    #[derive(Default)]
    struct Buggy {
        memory: MemoryStore,
        panics: AtomicBool,
    }

    impl Store for Buggy {
        fn copy(
            &self,
            base: Revision,
            writes: Vec<strongroom_store::Write>,
            revision: Revision,
        ) -> Result<(), StoreError> {
            self.memory.copy(base, writes, revision)
        }

        fn load(&self) -> Result<Snapshot, StoreError> {
            self.memory.load()
        }

        fn commit(
            &self,
            base: Revision,
            changes: &[Vec<strongroom_store::Write>],
        ) -> Result<Revision, StoreError> {
            assert!(!self.panics.load(Ordering::Relaxed), "a bug");
            self.memory.commit(base, changes)
        }
    }

    fn cluster(store: &Arc<Buggy>) -> Cluster {
        let options = CreateOptions {
            name: "default".to_owned(),
            label: None,
            nodes: 1,
            first_node: 0,
            profile: Profile::Standard,
            cloudhsm_options: Default::default(),
            officer_password: None,
            officers: Default::default(),
            crypto_users: Vec::new(),
            uninitialized: true,
            password_reset: None,
            certificates: Default::default(),
        };
        let root = SealingKey::generate();
        Cluster::create(Arc::<Buggy>::clone(store), &options, &root, Arc::new(SystemClock), HashCost::Fast)
            .unwrap()
    }

    #[test]
    fn only_the_socket_of_a_service_cluster_is_private() {
        let (cluster, dir) = (cluster(&Arc::default()), tempfile::tempdir().unwrap());
        let interceptor = Arc::new(Interceptor::new(&Arc::default()));
        for (name, mode) in [("default", 0o666), ("aws-kms", 0o600), ("aws-private-ca", 0o600)] {
            let path = dir.path().join(name);
            let _listener =
                Listener::start(name, &cluster.nodes()[0], &path, &interceptor, &Arc::default()).unwrap();
            assert_eq!(path.metadata().unwrap().mode() & 0o777, mode, "{name}");
        }
    }

    #[test]
    fn panic_closes_only_its_connection() {
        let store = Arc::new(Buggy::default());
        let cluster = cluster(&store);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.sock");
        let interceptor = Arc::new(Interceptor::new(&Arc::default()));
        let mut listener =
            Listener::start("default", &cluster.nodes()[0], &path, &interceptor, &Arc::default()).unwrap();
        let (mut good, mut bad) = (Client::connect(&path), Client::connect(&path));

        store.panics.store(true, Ordering::Relaxed);
        let init = || Request::InitToken { password: Blob::from(*b"password"), label: "t".to_owned() };
        assert!(bad.ask(init()).is_none(), "the connection is dropped");
        assert!(good.ask(Request::Info).unwrap().result.is_ok());
        assert!(Client::connect(&path).ask(Request::Info).unwrap().result.is_ok());

        listener.stop();
        assert!(!path.exists());
        assert!(good.1.next(&mut good.0, usize::MAX).unwrap().is_none());
        assert_eq!(listener.connections().wait(Instant::now() + Duration::from_secs(10)), 0);
    }
}
