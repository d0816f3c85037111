//! A node's socket. Each client gets a thread.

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
mod statistics;
#[cfg(test)]
mod test_client;
mod tls;
mod token_policy;

use std::io;
use std::net::SocketAddrV4;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{Builder, sleep};
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_daemon_home::HomeError;
use strongroom_model::{Error, ReturnCode, is_service_cluster, limits};
use strongroom_monitor::{Clock, Moment};
use strongroom_node::Node;
use strongroom_os::socket::{self, Access, Listening, Stream};

use crate::budget::Budget;
use crate::busy_wait::Activity;
use crate::channel::Channel;
use crate::connections::ConnectionGuard;
use crate::handler::{Ended, converse, reject};
use crate::log_limiter::LogLimiter;
use crate::peer::Peer;
use crate::recorder::Recorder;
use crate::shared_memory::SharedMemoryPool;
use crate::tls::Handshakes;

pub use clients::{Clients, Incident};
pub use connections::Connections;
pub use faults::interceptor::{ClusterInterceptor, Interceptor, TokenPresence};
pub use faults::node::{InjectedFaults, MAX_DELAY_MS};
pub use faults::plan::{CONSOLE_PLAN, RunningPlan};
pub use tls::{AcceptError, TlsPolicy};
pub use token_policy::TokenPolicy;

/// The stack size of a connection's thread, in bytes. Generating an RSA-8192 key and checking a password need
/// less than a sixteenth of it. Only the part in use takes memory.
pub(crate) const STACK: usize = 256 * 1024;
/// The delay after the system had no descriptors or threads left.
pub(crate) const EXHAUSTION_DELAY: Duration = Duration::from_millis(50);

/// The state that the connections of all nodes share.
#[derive(Debug, Default)]
pub struct SharedState {
    pub(crate) activity: Activity,
    pub(crate) budget: Budget,
    pub(crate) memory_pool: SharedMemoryPool,
    /// The calls that modules report.
    pub recorder: Recorder,
    /// Converts moments to the system's time.
    pub clock: Clock,
    /// Set if the daemon serves a token in SoftHSM's place.
    pub token_policy: OnceLock<TokenPolicy>,
    /// Whether an application has connected to a node, or called an AWS API.
    pub is_used: AtomicBool,
    /// Whether requests are counted and measured, and since when.
    is_measured: AtomicBool,
    measured_since: Mutex<Option<Moment>>,
}

impl SharedState {
    /// Reports whether the console or the metrics want every call.
    pub fn is_measured(&self) -> bool {
        self.is_measured.load(Ordering::Relaxed)
    }

    /// Returns since when requests are counted and measured, if they are.
    pub fn measured_since(&self) -> Option<Moment> {
        *self.measured_since.lock()
    }

    /// Starts or stops counting and measuring requests.
    pub fn set_measured(&self, is_measured: bool) {
        let mut since = self.measured_since.lock();
        *since = is_measured.then(|| since.unwrap_or_else(Moment::now));
        self.is_measured.store(is_measured, Ordering::Relaxed);
    }
}

/// A listening node. Dropping this stops it.
pub struct Listener {
    context: Arc<ListenerContext>,
    /// `None` once the node has stopped.
    local: Option<Listening>,
    tls: Option<Listening>,
}

/// The state that the listeners of a node share.
pub(crate) struct ListenerContext {
    /// The names of cluster and node, for the log.
    pub(crate) name: String,
    node: Arc<Node>,
    interceptor: Arc<Interceptor>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) handshakes: Handshakes,
    common: Arc<SharedState>,
    refusals: LogLimiter,
}

impl Listener {
    /// Starts listening. The caller holds the lock of the home directory, so an existing socket is a dead
    /// daemon's.
    pub fn start(
        cluster: &str,
        node: &Arc<Node>,
        path: &Path,
        interceptor: &Arc<Interceptor>,
        common: &Arc<SharedState>,
    ) -> Result<Self, HomeError> {
        // Only the daemon itself is a client of its services' clusters.
        let access = if is_service_cluster(cluster) { Access::Owner } else { Access::Everybody };
        if let Some(policy) = common.token_policy.get() {
            node.replace_softhsm(Arc::clone(&policy.host));
        }
        let context = Arc::new(ListenerContext {
            name: format!("{cluster}-{}", node.id().0),
            node: Arc::clone(node),
            interceptor: Arc::clone(interceptor),
            connections: Arc::default(),
            handshakes: Handshakes::default(),
            common: Arc::clone(common),
            refusals: LogLimiter::default(),
        });
        let local = socket::Listener::local(path, access)
            .and_then(|listener| context.accept(listener, context.name.clone(), ListenerContext::take_in))
            .map_err(|error| HomeError::io("listen on", path, error))?;
        Ok(Self { context, local: Some(local), tls: None })
    }

    /// Starts listening for TLS, unless the node does already.
    pub fn start_tls(&mut self, address: SocketAddrV4, tls_policy: &Arc<TlsPolicy>) -> Result<(), HomeError> {
        if self.lacks_tls() {
            let started = tls::listen(address, &self.context, tls_policy);
            let started = started
                .map_err(|error| HomeError::io("listen on", Path::new(&address.to_string()), error))?;
            self.tls = Some(started);
        }
        Ok(())
    }

    /// Returns whether the node listens at its socket only.
    pub const fn lacks_tls(&self) -> bool {
        self.tls.is_none() && self.local.is_some()
    }

    /// Returns the number of open connections.
    pub fn connection_count(&self) -> usize {
        self.context.connections.count()
    }

    /// Returns the number of requests since the node's start.
    pub fn request_count(&self) -> u64 {
        self.context.connections.requests()
    }

    /// Stops accepting clients and requests.
    pub fn stop(&mut self) {
        self.end(Connections::close);
    }

    /// Closes all connections at once, as a crash does.
    pub fn crash(mut self) {
        self.end(Connections::sever);
    }

    fn end(&mut self, end: impl Fn(&Connections)) {
        let Some(local) = self.local.take() else { return };
        // Removed first, so that a client without a socket knows that the node doesn't run.
        local.remove_file();
        self.tls = None;
        end(&self.context.connections);
    }

    /// Returns the connections, to wait for their end after [`Self::stop`].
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
    /// Starts the thread of a listener.
    pub(crate) fn accept(
        self: &Arc<Self>,
        listener: socket::Listener,
        name: String,
        take_in: impl Fn(&Arc<Self>, Stream) + Send + 'static,
    ) -> io::Result<Listening> {
        let context = Arc::clone(self);
        listener.spawn(name, move |client| match client {
            Ok(client) => take_in(&context, client),
            Err(error) => {
                context.refuse(&format!("the system can't accept a connection: {error}"));
                sleep(EXHAUSTION_DELAY);
            }
        })
    }

    fn take_in(self: &Arc<Self>, stream: Stream) {
        let peer = Arc::new(Peer::of(&stream));
        if self.common.token_policy.get().is_some_and(|policy| !policy.admits(&peer)) {
            let why = "its user hasn't shown that it can read the token's directory";
            reject(&Channel::plain(&stream), &Error::new(ReturnCode::TOKEN_NOT_PRESENT, why));
            return self.log_disconnect(&peer, why);
        }
        let guard = match self.connections.admit(stream, limits::MAX_CONNECTIONS) {
            Ok(guard) => guard,
            Err(stream) => {
                let message = format!(
                    "node {} already has {} connections, the maximum: stop programs with idle connections",
                    self.name,
                    limits::MAX_CONNECTIONS
                );
                reject(&Channel::plain(&stream), &Error::new(ReturnCode::DEVICE_MEMORY, message));
                return self.refuse_surplus(&peer);
            }
        };
        let context = Arc::clone(self);
        let thread = Builder::new().name(self.name.clone()).stack_size(STACK);
        if let Err(error) =
            thread.spawn(move || context.serve(&guard, &Channel::plain(guard.stream()), &peer))
        {
            self.refuse(&format!("the system can't start a thread: {error}"));
            sleep(EXHAUSTION_DELAY);
        }
    }

    /// Serves a client until its connection ends.
    pub(crate) fn serve(&self, guard: &ConnectionGuard, channel: &Channel<'_>, peer: &Arc<Peer>) {
        if !is_service_cluster(&self.interceptor.cluster.name) {
            self.common.is_used.store(true, Ordering::Relaxed);
        }
        match converse(guard, channel, peer, &self.node, &self.interceptor, &self.common) {
            Ok(()) => channel.finish(),
            Err(Ended::Broken) => tracing::debug!("node {}: an injected fault broke a connection", self.name),
            Err(Ended::Gone(error)) => {
                tracing::debug!("node {}: a client's connection broke: {error}", self.name)
            }
            Err(Ended::Full(error)) => self.log_disconnect(peer, &error.to_string()),
            Err(Ended::Slow) => self.log_disconnect(peer, "it was too slow"),
            Err(Ended::Garbage(error)) => {
                self.log_disconnect(peer, &format!("it sent an invalid message: {error}"))
            }
            Err(Ended::Refused(error)) => self.log_disconnect(peer, &error.message),
            Err(Ended::Panicked) => {
                tracing::error!(
                    "node {}: a request caused a panic, and its connection was closed",
                    self.name
                );
            }
        }
    }

    /// Logs why a client was rejected or disconnected, at a limited rate.
    pub(crate) fn refuse(&self, why: &str) {
        self.refusals.warn(format_args!("node {}: a client was disconnected: {why}", self.name));
    }

    /// Logs as [`Self::refuse`] does, with the client's address.
    pub(crate) fn log_disconnect(&self, peer: &Peer, why: &str) {
        self.refusals.warn(format_args!("node {}: a client was disconnected: {why}; from {peer}", self.name));
    }

    /// Reports a client for which the node has no connection left.
    pub(crate) fn refuse_surplus(&self, peer: &Peer) {
        // A node that is stopping admits nobody, either.
        if self.connections.is_closed() {
            return;
        }
        let why = format!("the node already has {} connections, the maximum", limits::MAX_CONNECTIONS);
        self.interceptor.cluster.clients.note_refusal(peer, &why);
        self.log_disconnect(peer, &why);
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;
    use std::time::Instant;

    use strongroom_cluster::{Cluster, CreateOptions, SystemClock};
    use strongroom_crypto::password::HashCost;
    use strongroom_crypto::seal::SealingKey;
    use strongroom_model::{Blob, Profile};
    use strongroom_store::{MemoryStore, Revision, Snapshot, Store, StoreError};
    use strongroom_wire::Request;

    use super::test_client::Client;
    use super::*;

    /// A store with a bug.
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
