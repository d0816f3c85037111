//! Accepts clients at a node's TCP address, and performs their TLS handshakes.

use std::collections::BTreeMap;
use std::io;
use std::net::{Shutdown, SocketAddrV4};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_model::limits;
use strongroom_os::socket::{Listener, Listening, Stream};
use strongroom_tls::{HandshakeError, ServerTls, Session, TlsError};

use crate::ListenerContext;
use crate::channel::{Channel, WRITE_TIMEOUT};
use crate::connections::ConnectionGuard;
use crate::peer::Peer;

/// How long a client may take to complete the TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the node keeps reading from a client whose handshake has failed, so that the client can read the
/// reason before the connection is reset.
const LINGER_TIMEOUT: Duration = Duration::from_millis(500);

/// A callback that returns the cluster's current certificate and its rules for client certificates. The node
/// calls it for each handshake, and rejects the client if it returns an error.
pub type TlsPolicy = dyn Fn() -> Result<ServerTls, AcceptError> + Send + Sync;

/// The reason why a node can't establish a TLS session with a client.
#[derive(Debug, thiserror::Error)]
pub enum AcceptError {
    /// The cluster has no certificate, because it hasn't been initialized.
    #[error("cluster {cluster} has no certificate yet: run `strongroom cluster initialize`")]
    NoCertificate {
        /// The cluster's name.
        cluster: String,
    },
    /// The cluster's certificate or private key is invalid.
    #[error("cluster {cluster} can't accept clients over TLS: {error}")]
    UnusableCertificate {
        /// The cluster's name.
        cluster: String,
        /// The problem with the certificate or the key.
        error: TlsError,
    },
    /// The socket's timeout can't be set.
    #[error(transparent)]
    Socket(#[from] io::Error),
    /// The TLS session can't be created.
    #[error(transparent)]
    Session(#[from] TlsError),
    /// The TLS handshake failed or timed out.
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
}

/// The TLS handshakes that are in progress on one node.
#[derive(Debug, Default)]
pub(crate) struct Handshakes(Mutex<PendingHandshakes>);

#[derive(Debug, Default)]
struct PendingHandshakes {
    next_id: u64,
    /// The connection of each handshake. IDs only increase, so the first entry is the oldest handshake.
    connections: BTreeMap<u64, Arc<ConnectionGuard>>,
}

/// A guard that keeps a handshake registered in [`Handshakes`] until the guard is dropped.
struct HandshakeGuard<'a> {
    handshakes: &'a Handshakes,
    id: u64,
}

/// Binds `address`, and starts the thread that accepts TLS clients there.
pub(crate) fn listen(
    address: SocketAddrV4,
    context: &Arc<ListenerContext>,
    tls_policy: &Arc<TlsPolicy>,
) -> io::Result<Listening> {
    let (listener, _port) = Listener::tcp(address)?;
    let tls_policy = Arc::clone(tls_policy);
    let thread_name = format!("{}-tls", context.name);
    context.spawn_acceptor(listener, thread_name, move |context, stream| accept(stream, context, &tls_policy))
}

/// Starts a thread for a new client, unless the node has its maximum number of connections.
fn accept(stream: Stream, context: &Arc<ListenerContext>, tls_policy: &Arc<TlsPolicy>) {
    let peer = Peer::identify(&stream);
    let Ok(guard) = context.connections.try_add(stream, limits::MAX_CONNECTIONS) else {
        return context.report_connection_limit(&peer);
    };

    let thread_context = Arc::clone(context);
    let tls_policy = Arc::clone(tls_policy);
    context.spawn_connection_thread(move || serve(&thread_context, Arc::new(guard), peer, tls_policy));
}

/// Performs the handshake, and then serves the client until its connection closes.
fn serve(context: &ListenerContext, guard: Arc<ConnectionGuard>, peer: Peer, tls_policy: Arc<TlsPolicy>) {
    let session = handshake(context, &guard, &peer, &*tls_policy);
    // Drop the policy now, because it holds a reference to the cluster. Otherwise a long-lived connection
    // would keep the cluster open.
    drop(tls_policy);

    match session {
        Ok(session) => {
            let channel = Channel::with_tls(guard.stream(), session);
            context.serve(&guard, &channel, &Arc::new(peer));
        }
        Err(error) => context.log_disconnect(&peer, &error.to_string()),
    }
}

/// Performs the TLS handshake, and records a rejected client for the operator.
fn handshake(
    context: &ListenerContext,
    guard: &Arc<ConnectionGuard>,
    peer: &Peer,
    tls_policy: &TlsPolicy,
) -> Result<Session, AcceptError> {
    let _in_progress = context.handshakes.register(guard);
    let stream = guard.stream();
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;

    let clients = &context.interceptor.cluster.clients;
    let mut session = match tls_policy() {
        Ok(server_tls) => server_tls.session()?,
        Err(error) => {
            clients.record_rejection(peer, &error.to_string());
            return Err(error);
        }
    };

    if let Err(error) = session.handshake(stream, HANDSHAKE_TIMEOUT) {
        // Socket errors aren't recorded as rejections, because a health check that connects and then
        // disconnects causes them too.
        if let HandshakeError::Rejected(reason) | HandshakeError::RejectedByPeer(reason) = &error {
            clients.record_rejection(peer, &format!("the client {reason}"));
        }
        stream.linger(LINGER_TIMEOUT);
        return Err(error.into());
    }

    Ok(session)
}

impl Handshakes {
    /// Registers a handshake. If too many are in progress, closes the connection of the oldest handshake.
    /// That one is the most likely to be stalled, because a well-behaved client needs only milliseconds.
    fn register(&self, guard: &Arc<ConnectionGuard>) -> HandshakeGuard<'_> {
        let mut pending = self.0.lock();
        if pending.connections.len() >= limits::MAX_HANDSHAKES
            && let Some((_, oldest)) = pending.connections.pop_first()
        {
            oldest.stream().shutdown(Shutdown::Both);
        }

        let id = pending.next_id;
        pending.next_id += 1;
        pending.connections.insert(id, Arc::clone(guard));
        HandshakeGuard { handshakes: self, id }
    }
}

impl Drop for HandshakeGuard<'_> {
    fn drop(&mut self) {
        self.handshakes.0.lock().connections.remove(&self.id);
    }
}
