//! The server of the control socket.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::Builder;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use strongroom_daemon_home::files::PRIVATE;
use strongroom_daemon_home::{Home, HomeError, check_private, check_socket_path};
use strongroom_os::socket::{Access, Listener, Listening};
use strongroom_wire::{Frames, Stream, decode};

use super::client::{send, version};
use super::message::{ControlRequest, ControlResponse, MAX_REQUEST, RequestError, VERSION, Versioned};

/// How long a client may take to send its request or to read the answer.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long requests may take when the daemon stops.
const STOP_GRACE: Duration = Duration::from_secs(10);
/// The most requests that are handled at the same time. Others wait.
const MAX_COMMANDS: usize = 32;
/// How long a request waits for the worker, which may have only just sent its last answer.
const WORKER_WAIT: Duration = Duration::from_millis(2);

/// Carries out requests.
pub trait Handler: Send + Sync {
    /// Carries out a request, and returns its response.
    fn handle(&self, request: ControlRequest) -> Result<ControlResponse, RequestError>;
}

/// The control socket of a daemon. Dropping this closes it.
///
/// One worker handles requests that come one after the other. With a new thread for each, glibc would keep
/// the memory of the largest request once in each of its arenas. Concurrent requests get threads of their
/// own, because removing a node can take half a minute.
pub struct ControlServer {
    listening: Option<Listening>,
    in_flight: Arc<InFlight>,
}

/// The number of requests that aren't answered yet.
#[derive(Default)]
struct InFlight {
    count: Mutex<usize>,
    fewer: Condvar,
}

/// A request that is counted until this is dropped.
struct Command(Arc<InFlight>);

type Job = Box<dyn FnOnce() + Send>;

impl ControlServer {
    /// Starts listening. The caller holds the lock of the home directory, so an existing socket is a dead
    /// daemon's.
    pub fn start(home: &Home, handler: Arc<dyn Handler>) -> Result<Self, HomeError> {
        let path = home.control();
        check_socket_path(&path)?;
        let in_flight = Arc::default();
        let at = Arc::from(path.as_path());
        let commands = Arc::clone(&in_flight);
        let (worker, jobs) = mpsc::channel::<Job>();
        let serve = move |client| take_in(client, &at, &handler, &commands, &worker);
        let listening = command_thread()
            .spawn(move || jobs.into_iter().for_each(|job| job()))
            .and_then(|_| Listener::local(&path, Access::Owner))
            .and_then(|listener| listener.spawn("control".to_owned(), serve))
            .map_err(|error| HomeError::io("listen on", &path, error))?;
        Ok(Self { listening: Some(listening), in_flight })
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        self.listening = None;
        self.in_flight.wait(0, Some(STOP_GRACE));
    }
}

impl InFlight {
    /// Waits until there are at most `most` requests, or until `timeout` has passed.
    fn wait(&self, most: usize, timeout: Option<Duration>) {
        let mut count = self.count.lock();
        match timeout {
            Some(timeout) => drop(self.fewer.wait_while_for(&mut count, |count| *count > most, timeout)),
            None => self.fewer.wait_while(&mut count, |count| *count > most),
        }
    }
}

impl Command {
    fn begin(in_flight: &Arc<InFlight>) -> Self {
        *in_flight.count.lock() += 1;
        Self(Arc::clone(in_flight))
    }
}

impl Drop for Command {
    fn drop(&mut self) {
        *self.0.count.lock() -= 1;
        self.0.fewer.notify_all();
    }
}

fn take_in(
    client: io::Result<Stream>,
    at: &Arc<Path>,
    handler: &Arc<dyn Handler>,
    in_flight: &Arc<InFlight>,
    worker: &Sender<Job>,
) {
    let stream = match client {
        Ok(stream) => stream,
        Err(error) => {
            tracing::warn!("can't accept a connection to the control socket: {error}");
            return std::thread::sleep(Duration::from_millis(100));
        }
    };
    let at = Arc::clone(at);
    let handler = Arc::clone(handler);
    in_flight.wait(0, Some(WORKER_WAIT));
    let is_worker_idle = *in_flight.count.lock() == 0;
    let command = Command::begin(in_flight);
    let job: Job = Box::new(move || {
        if let Err(error) = answer(stream, &at, &*handler) {
            tracing::info!("a connection to the control socket failed: {error}");
        }
        drop(command);
    });
    let unsent = if is_worker_idle { worker.send(job).err().map(|unsent| unsent.0) } else { Some(job) };
    if let Some(Err(error)) = unsent.map(|job| command_thread().spawn(job)) {
        tracing::warn!("can't start a thread for a command: {error}");
    }
    in_flight.wait(MAX_COMMANDS - 1, None);
}

fn command_thread() -> Builder {
    Builder::new().name("command".to_owned())
}

fn answer(mut stream: Stream, at: &Path, handler: &dyn Handler) -> io::Result<()> {
    stream.set_read_timeout(Some(TRANSFER_TIMEOUT))?;
    stream.set_write_timeout(Some(TRANSFER_TIMEOUT))?;
    let mut frames = Frames::new();
    let Some(body) = frames.next(&mut stream, MAX_REQUEST)? else { return Ok(()) };
    // With this mode only the daemon's user and root can connect. The daemon can't check the peer's
    // credentials instead, because only Unix sockets have them.
    let result = if let Err(exposed @ HomeError::Exposed { .. }) = check_private(at, 0o077, PRIVATE) {
        Err(RequestError::Failed(exposed.to_string()))
    } else if version(body) == Some(VERSION) {
        let call: Versioned<ControlRequest> = decode(body)?;
        let handled = catch_unwind(AssertUnwindSafe(|| handler.handle(call.body)));
        handled.unwrap_or_else(|_| {
            Err(RequestError::Failed(
                "the daemon panicked, which is a bug in Strongroom: see the daemon's log".to_owned(),
            ))
        })
    } else {
        Err(RequestError::other_version())
    };
    frames.wipe();
    send(&mut stream, &Versioned { version: VERSION, body: result })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use strongroom_model::NodeId;

    use super::*;
    use crate::{AuditHead, call};

    /// Returns a long answer.
    struct Talkative;

    const HEADS: usize = 20_000;

    impl Handler for Talkative {
        fn handle(&self, _: ControlRequest) -> Result<ControlResponse, RequestError> {
            let last = Some((1, "0".repeat(64)));
            let head =
                AuditHead { cluster: "default".to_owned(), node: NodeId(0), hsm: "hsm".to_owned(), last };
            Ok(ControlResponse::AuditHeads(vec![head; HEADS]))
        }
    }

    #[test]
    fn an_answer_may_be_longer_than_a_request() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        let _control = ControlServer::start(&home, Arc::new(Talkative)).unwrap();
        let heads: Vec<AuditHead> = call(&home, ControlRequest::AuditHeads).unwrap();
        assert_eq!(heads.len(), HEADS);
        let mistyped = call::<bool>(&home, ControlRequest::AuditHeads);
        assert!(matches!(mistyped, Err(crate::ControlError::UnexpectedResponse)));
    }

    #[test]
    fn exposed_control_socket_only_returns_advice() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("home"));
        home.prepare().unwrap();
        let _control = ControlServer::start(&home, Arc::new(Talkative)).unwrap();
        fs::set_permissions(home.control(), fs::Permissions::from_mode(0o666)).unwrap();
        let refused = call::<()>(&home, ControlRequest::AuditHeads).unwrap_err().to_string();
        assert!(refused.contains("chmod 600"), "{refused}");
    }
}
