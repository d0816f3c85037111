//! The daemon's side of the handshake (`crates/wire/src/token_gate.rs`).

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use strongroom_os::socket::{Access, Listener, Listening, Stream};
use strongroom_softhsm_files::{AccessSecret, Prover};
use strongroom_wire::token_gate::{Answer, Greeting, Request, receive, send};

use super::Daemon;

/// How long a client may take for its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The most handshakes of other users at a time. They can't keep the daemon's own user out.
const MAX_STRANGERS: usize = 256;
/// The pause after the system had no descriptors left.
const EXHAUSTION_DELAY: Duration = Duration::from_millis(50);

/// Answers handshakes until the result is dropped.
pub(super) fn listen(socket: &Path, daemon: Arc<Daemon>) -> io::Result<Listening> {
    let strangers = Arc::new(());
    Listener::local(socket, Access::Everybody)?.spawn("gate".to_owned(), move |stream| {
        let Ok(mut stream) = stream else { return thread::sleep(EXHAUSTION_DELAY) };
        let Some(user) = stream.peer_process().map(|peer| peer.uid) else { return };
        let counted = (!AccessSecret::is_exempt(user)).then(|| Arc::clone(&strangers));
        if counted.is_some() && Arc::strong_count(&strangers) > MAX_STRANGERS {
            return;
        }
        let daemon = Arc::clone(&daemon);
        // A client whose handshake fails tries again.
        let _ = thread::Builder::new().spawn(move || {
            let _counted = counted;
            handshake(&mut stream, user, &daemon)
        });
    })
}

fn handshake(stream: &mut Stream, user: u32, daemon: &Daemon) -> io::Result<()> {
    // The key of replaced files would make this daemon look like an impostor.
    if daemon.end_if_outdated() {
        return Ok(());
    }
    let secret = daemon.secret();
    send(stream, &Greeting { proof: secret.prove(Prover::Daemon) })?;
    let Some(request) = receive::<Request>(stream, REQUEST_TIMEOUT)? else { return Ok(()) };
    let answer: Answer =
        if AccessSecret::is_exempt(user) || secret.verify(Prover::Client, user, &request.proof) {
            let Some(answer) = daemon.admit(user, request).transpose() else { return Ok(()) };
            answer.map_err(|error| error.message().to_owned())
        } else {
            Err("this user can't read strongroom.key".to_owned())
        };
    send(stream, &answer)
}
