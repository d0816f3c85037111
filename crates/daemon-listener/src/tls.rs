//! A node's TCP address, which accepts clients over TLS.

use std::collections::BTreeMap;
use std::io;
use std::net::{Shutdown, SocketAddrV4};
use std::sync::Arc;
use std::thread::{Builder, sleep};
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_model::limits;
use strongroom_os::socket::{Listener, Listening, Stream};
use strongroom_tls::{HandshakeError, ServerTls, Session, TlsError};

use crate::channel::Channel;
use crate::connections::ConnectionGuard;
use crate::handler::WRITE_TIMEOUT;
use crate::peer::Peer;
use crate::{EXHAUSTION_DELAY, ListenerContext, STACK};

/// How long a client may take for its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the node reads from a rejected client, so that the client can read the reason before the
/// connection is reset.
const LINGER: Duration = Duration::from_millis(500);

/// Returns the cluster's certificate and its rules for clients' certificates, or why there is no certificate.
pub type TlsPolicy = dyn Fn() -> Result<ServerTls, AcceptError> + Send + Sync;

/// Why a node doesn't accept a client.
#[derive(Debug, thiserror::Error)]
pub enum AcceptError {
    /// The cluster isn't initialized.
    #[error("cluster {cluster} has no certificate yet: run `strongroom cluster initialize`")]
    NoCertificate {
        /// The cluster's name.
        cluster: String,
    },
    /// The cluster's certificate or key is invalid.
    #[error("cluster {cluster} can't accept clients over TLS: {error}")]
    UnusableCertificate {
        /// The cluster's name.
        cluster: String,
        /// The cause.
        error: TlsError,
    },
    /// The socket failed.
    #[error(transparent)]
    Socket(#[from] io::Error),
    /// The TLS session can't be created.
    #[error(transparent)]
    Session(#[from] TlsError),
    /// The handshake failed.
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
}

/// The handshakes that aren't complete.
#[derive(Debug, Default)]
pub(crate) struct Handshakes(Mutex<Open>);

#[derive(Debug, Default)]
struct Open {
    next: u64,
    /// By number, so the oldest is first.
    guards: BTreeMap<u64, Arc<ConnectionGuard>>,
}

/// A handshake. Dropping this removes it.
struct Handshake<'a> {
    all: &'a Handshakes,
    number: u64,
}

/// Starts listening.
pub(crate) fn listen(
    address: SocketAddrV4,
    context: &Arc<ListenerContext>,
    tls_policy: &Arc<TlsPolicy>,
) -> io::Result<Listening> {
    let ((listener, _), tls_policy) = (Listener::tcp(address)?, Arc::clone(tls_policy));
    let name = format!("{}-tls", context.name);
    context.accept(listener, name, move |context, client| take_in(client, context, &tls_policy))
}

fn take_in(stream: Stream, context: &Arc<ListenerContext>, tls_policy: &Arc<TlsPolicy>) {
    let peer = Peer::of(&stream);
    let Ok(guard) = context.connections.admit(stream, limits::MAX_CONNECTIONS) else {
        return context.refuse_surplus(&peer);
    };
    let with = Arc::clone(context);
    let tls_policy = Arc::clone(tls_policy);
    let thread = Builder::new().name(context.name.clone()).stack_size(STACK);
    if let Err(error) = thread.spawn(move || serve(&with, Arc::new(guard), peer, tls_policy)) {
        context.refuse(&format!("the system can't start a thread: {error}"));
        sleep(EXHAUSTION_DELAY);
    }
}

fn serve(context: &ListenerContext, guard: Arc<ConnectionGuard>, peer: Peer, tls_policy: Arc<TlsPolicy>) {
    let shaken = shake_hands(context, &guard, &peer, &*tls_policy);
    // The policy holds the cluster, which a long connection must not keep open.
    drop(tls_policy);
    match shaken {
        Ok(session) => {
            let channel = Channel::secured(guard.stream(), session);
            context.serve(&guard, &channel, &Arc::new(peer));
        }
        Err(error) => context.log_disconnect(&peer, &error.to_string()),
    }
}

fn shake_hands(
    context: &ListenerContext,
    guard: &Arc<ConnectionGuard>,
    peer: &Peer,
    tls_policy: &TlsPolicy,
) -> Result<Session, AcceptError> {
    let stream = guard.stream();
    let under_way = context.handshakes.begin(guard);
    stream.set_write_timeout(Some(WRITE_TIMEOUT))?;
    let clients = &context.interceptor.cluster.clients;
    let mut session =
        tls_policy().inspect_err(|error| clients.note_refusal(peer, &error.to_string()))?.session()?;
    let done = session.handshake(stream, HANDSHAKE_TIMEOUT);
    // A health check that only connects ends with an error of the socket, and is no refused client.
    if let Err(HandshakeError::Refused(why) | HandshakeError::RefusedByPeer(why)) = &done {
        clients.note_refusal(peer, &format!("the client {why}"));
    }
    if done.is_err() {
        stream.linger(LINGER);
    }
    drop(under_way);
    done?;
    Ok(session)
}

impl Handshakes {
    /// Adds a handshake. If there are too many, closes the oldest: an honest client needs milliseconds.
    fn begin(&self, guard: &Arc<ConnectionGuard>) -> Handshake<'_> {
        let mut open = self.0.lock();
        if open.guards.len() >= limits::MAX_HANDSHAKES
            && let Some((_, oldest)) = open.guards.pop_first()
        {
            oldest.stream().shutdown(Shutdown::Both);
        }
        let number = open.next;
        open.next += 1;
        open.guards.insert(number, Arc::clone(guard));
        Handshake { all: self, number }
    }
}

impl Drop for Handshake<'_> {
    fn drop(&mut self) {
        self.all.0.lock().guards.remove(&self.number);
    }
}
