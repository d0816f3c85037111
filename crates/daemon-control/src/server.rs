//! The daemon's end of the control socket: accepts connections, and passes each request to a [`Handler`].

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{self, SendError, Sender};
use std::thread::Builder;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use strongroom_daemon_home::files::PRIVATE;
use strongroom_daemon_home::{Home, HomeError, check_private, check_socket_path};
use strongroom_os::socket::{Access, Listener, Listening};
use strongroom_wire::{Frames, Stream, decode};

use super::codec::{MAX_REQUEST_LEN, Versioned, peek_version, send};
use super::message::{ControlRequest, ControlResponse, RequestError, VERSION};

/// How long a client may take to send its request, and to read the response.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping daemon waits for the requests that are in progress.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of requests that are handled concurrently. Further clients wait in the socket's
/// backlog.
const MAX_CONCURRENT_REQUESTS: usize = 32;
/// How long a new request waits for the worker thread to become idle before it gets its own thread. The
/// worker may have sent its previous response only a moment ago, and still be cleaning up.
const WORKER_IDLE_TIMEOUT: Duration = Duration::from_millis(2);
/// How long the server waits before it accepts the next connection after `accept` has failed.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The permission bits for the group and for other users, none of which the socket may have.
const GROUP_AND_OTHER_BITS: u32 = 0o077;

/// The part of the daemon that executes control requests.
pub trait Handler: Send + Sync {
    /// Executes a request and returns its response. Several threads may call this method concurrently.
    fn handle(&self, request: ControlRequest) -> Result<ControlResponse, RequestError>;
}

/// The server for a daemon's control socket. Dropping the value closes the socket.
///
/// Requests that arrive one after another all run on one worker thread, which saves memory: with a new thread
/// for every request, each of glibc's malloc arenas would end up holding the memory of the largest request. A
/// request that arrives while another is in progress gets its own thread instead of waiting, because the
/// other request can be slow. Removing a node, for example, can take half a minute.
pub struct ControlServer {
    listening: Option<Listening>,
    in_flight: Arc<InFlight>,
}

/// The number of requests that are in progress.
#[derive(Default)]
struct InFlight {
    count: Mutex<usize>,
    /// Notified whenever `count` decreases.
    decreased: Condvar,
}

/// A guard that counts one request as in progress until the guard is dropped.
struct InFlightGuard(Arc<InFlight>);

/// The state of the thread that accepts connections and assigns each of them to a thread.
struct Acceptor {
    socket_path: Arc<Path>,
    handler: Arc<dyn Handler>,
    in_flight: Arc<InFlight>,
    worker: Sender<Job>,
}

type Job = Box<dyn FnOnce() + Send>;

impl ControlServer {
    /// Starts listening at the control socket of `home`.
    ///
    /// The caller must hold the lock on the data directory. A socket that already exists was therefore left
    /// behind by a dead daemon, and is replaced.
    pub fn start(home: &Home, handler: Arc<dyn Handler>) -> Result<Self, HomeError> {
        let path = home.control();
        check_socket_path(&path)?;

        Self::listen(&path, handler).map_err(|error| HomeError::io("listen on", &path, error))
    }

    fn listen(path: &Path, handler: Arc<dyn Handler>) -> io::Result<Self> {
        let (worker, jobs) = mpsc::channel::<Job>();
        command_thread().spawn(move || {
            for job in jobs {
                job();
            }
        })?;

        let in_flight = Arc::default();
        let acceptor =
            Acceptor { socket_path: path.into(), handler, in_flight: Arc::clone(&in_flight), worker };
        let listener = Listener::local(path, Access::Owner)?;
        let listening = listener.spawn("control".to_owned(), move |accepted| acceptor.accept(accepted))?;
        Ok(Self { listening: Some(listening), in_flight })
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        // Close the socket first, so that no new request arrives during the wait.
        self.listening = None;
        self.in_flight.wait_until_idle(SHUTDOWN_TIMEOUT);
    }
}

impl InFlight {
    /// Blocks until no request is in progress, or `timeout` has passed. Returns whether the server is idle.
    fn wait_until_idle(&self, timeout: Duration) -> bool {
        let mut count = self.count.lock();
        self.decreased.wait_while_for(&mut count, |count| *count > 0, timeout);
        *count == 0
    }

    /// Blocks until the server may start another request.
    fn wait_for_capacity(&self) {
        self.decreased.wait_while(&mut self.count.lock(), |count| *count >= MAX_CONCURRENT_REQUESTS);
    }
}

impl InFlightGuard {
    fn new(in_flight: &Arc<InFlight>) -> Self {
        *in_flight.count.lock() += 1;
        Self(Arc::clone(in_flight))
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        *self.0.count.lock() -= 1;
        self.0.decreased.notify_all();
    }
}

impl Acceptor {
    /// Starts serving a new connection, and returns once the server has capacity for the next connection.
    fn accept(&self, accepted: io::Result<Stream>) {
        let stream = match accepted {
            Ok(stream) => stream,
            Err(error) => {
                tracing::warn!("can't accept a connection to the control socket: {error}");
                return std::thread::sleep(ACCEPT_RETRY_DELAY);
            }
        };

        let is_worker_idle = self.in_flight.wait_until_idle(WORKER_IDLE_TIMEOUT);
        let job = self.new_job(stream);
        if !is_worker_idle {
            run_on_new_thread(job);
        } else if let Err(SendError(job)) = self.worker.send(job) {
            // The worker thread has exited, so the job needs its own thread after all.
            run_on_new_thread(job);
        }

        self.in_flight.wait_for_capacity();
    }

    /// Returns a job that serves a connection. Its request counts as in progress from this point on.
    fn new_job(&self, stream: Stream) -> Job {
        let socket_path = Arc::clone(&self.socket_path);
        let handler = Arc::clone(&self.handler);
        let guard = InFlightGuard::new(&self.in_flight);

        Box::new(move || {
            if let Err(error) = serve(stream, &socket_path, &*handler) {
                tracing::info!("a connection to the control socket failed: {error}");
            }
            drop(guard);
        })
    }
}

fn run_on_new_thread(job: Job) {
    if let Err(error) = command_thread().spawn(job) {
        tracing::warn!("can't start a thread for a command: {error}");
    }
}

fn command_thread() -> Builder {
    Builder::new().name("command".to_owned())
}

/// Reads one request from a connection, and sends the response.
fn serve(mut stream: Stream, socket_path: &Path, handler: &dyn Handler) -> io::Result<()> {
    stream.set_read_timeout(Some(TRANSFER_TIMEOUT))?;
    stream.set_write_timeout(Some(TRANSFER_TIMEOUT))?;

    let mut frames = Frames::new();
    let Some(message) = frames.next(&mut stream, MAX_REQUEST_LEN)? else { return Ok(()) };

    // Only the socket's file mode keeps other users out, so reject every request while that mode is too open.
    // The daemon can't check the peer's credentials instead, because only Unix sockets provide them, and
    // Windows and macOS use a loopback port. Other errors of the check don't block the request.
    let permissions = check_private(socket_path, GROUP_AND_OTHER_BITS, PRIVATE);
    let result = if let Err(exposed @ HomeError::Exposed { .. }) = permissions {
        Err(RequestError::Failed(exposed.to_string()))
    } else if peek_version(message) == Some(VERSION) {
        let request: Versioned<ControlRequest> = decode(message)?;
        handle_catching_panics(handler, request.body)
    } else {
        Err(RequestError::version_mismatch())
    };
    frames.wipe();

    send(&mut stream, &Versioned { version: VERSION, body: result })
}

fn handle_catching_panics(
    handler: &dyn Handler,
    request: ControlRequest,
) -> Result<ControlResponse, RequestError> {
    catch_unwind(AssertUnwindSafe(|| handler.handle(request))).unwrap_or_else(|_| {
        let message = "the daemon panicked, which is a bug in Strongroom: see the daemon's log";
        Err(RequestError::Failed(message.to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use strongroom_model::NodeId;

    use super::*;
    use crate::{AuditHead, call};

    /// A handler whose response is longer than the maximum size of a request.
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
