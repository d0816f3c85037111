//! The daemon's side of the handshake that precedes each connection to a SoftHSM token's nodes.
//!
//! Client and daemon prove to each other that they can read the token's files:
//!
//! 1. The daemon sends a [`Greeting`] with its proof.
//! 2. The client sends a [`Request`] with its own proof. Root and the daemon's own user are trusted, and
//!    their proofs aren't checked.
//! 3. The daemon sends a [`Response`], which authorizes the client's user to connect, or rejects it.
//!
//! The messages are defined in `crates/wire/src/token_gate.rs`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use strongroom_os::socket::{Access, Listener, Listening, Stream};
use strongroom_softhsm_files::{AccessSecret, Prover};
use strongroom_wire::token_gate::{AuthorizationError, Greeting, Request, Response, receive, send};

use super::Daemon;

/// How long a client may take to send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit on concurrent handshakes of untrusted users. It doesn't apply to root and the daemon's own user,
/// so other users can't lock those two out.
const MAX_UNTRUSTED_HANDSHAKES: usize = 256;
/// The delay after `accept` has failed, which happens when the process has run out of file descriptors.
const ACCEPT_ERROR_DELAY: Duration = Duration::from_millis(50);

/// Accepts handshakes on `socket`, each in its own thread, until the returned value is dropped.
pub(super) fn listen(socket: &Path, daemon: Arc<Daemon>) -> io::Result<Listening> {
    // Each running handshake of an untrusted user holds a clone of this `Arc`, so its reference count tracks
    // the number of such handshakes.
    let untrusted_handshakes = Arc::new(());

    Listener::local(socket, Access::Everybody)?.spawn("gate".to_owned(), move |stream| {
        let Ok(mut stream) = stream else { return thread::sleep(ACCEPT_ERROR_DELAY) };
        let Some(uid) = stream.peer_process().map(|peer| peer.uid) else { return };

        let permit =
            if AccessSecret::is_exempt(uid) { None } else { Some(Arc::clone(&untrusted_handshakes)) };
        if permit.is_some() && Arc::strong_count(&untrusted_handshakes) > MAX_UNTRUSTED_HANDSHAKES {
            return;
        }

        // Errors are ignored, because a client retries a failed handshake.
        let daemon = Arc::clone(&daemon);
        let _ = thread::Builder::new().spawn(move || {
            let _permit = permit;
            handshake(&mut stream, uid, &daemon)
        });
    })
}

/// Performs one handshake. A daemon that is shutting down closes the connection without a response, and the
/// client then starts a new daemon.
fn handshake(stream: &mut Stream, uid: u32, daemon: &Daemon) -> io::Result<()> {
    // The greeting proves to the client that this daemon knows the token's secret. If the token's files were
    // replaced, that secret could be outdated, and the client would treat this daemon as an impostor.
    if daemon.shut_down_if_outdated() {
        return Ok(());
    }

    let secret = daemon.secret();
    send(stream, &Greeting { proof: secret.prove(Prover::Daemon) })?;

    let Some(request) = receive::<Request>(stream, REQUEST_TIMEOUT)? else { return Ok(()) };
    if !AccessSecret::is_exempt(uid) && !secret.verify(Prover::Client, uid, &request.proof) {
        return send(
            stream,
            &Response::Err(AuthorizationError("this user can't read strongroom.key".to_owned())),
        );
    }

    match daemon.authorize(uid, request) {
        Ok(Some(authorization)) => send(stream, &Response::Ok(authorization)),
        // The daemon is shutting down.
        Ok(None) => Ok(()),
        Err(error) => send(stream, &Response::Err(AuthorizationError(error.message().to_owned()))),
    }
}
