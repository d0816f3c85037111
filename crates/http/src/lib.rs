//! A small HTTP/1 server for the daemon's console, metrics and AWS APIs.
//!
//! One thread does all network I/O, and a bounded pool of threads runs the [`Handler`], which may block. The
//! server limits the size, duration and number of requests, so that no client can exhaust the daemon's memory
//! or threads.
//!
//! A handler can *defer* a request, which then waits without occupying a thread (see [`Reply::Deferred`]).

#![forbid(unsafe_code)]

mod deferred;
mod handler;
mod header_case;
mod limits;
mod tls;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::http::Extensions;
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::deferred::DeferredRequests;
use crate::handler::{ReceivedRequest, read_body};
use crate::limits::{
    MAX_CONNECTION_AGE, MAX_CONNECTIONS, MAX_HANDLER_THREADS, MAX_HEAD, MAX_HEADERS, SHUTDOWN_TIMEOUT,
};
use crate::tls::Accepted;

pub use deferred::Delay;
pub use handler::{Continuation, Handler, HttpError, HttpRequest, HttpResponse, Reply};
pub use hyper::HeaderMap;
pub use limits::{Limits, MAX_BODY};
pub use rustls::ServerConfig;
pub use tls::{CertificateSource, Tls};

/// How long the server waits before it accepts the next connection after `accept` has failed.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

/// An HTTP server that runs on a background thread. Dropping the value stops the server.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

/// The configuration and the shared limits of a running server. Each connection has a clone.
#[derive(Clone)]
struct ServerState {
    name: &'static str,
    limits: Limits,
    tls: Tls,
    handler: Arc<dyn Handler>,
    /// The response extensions that make hyper capitalize header names as AWS does.
    header_case: Extensions,
    /// One permit for each connection that the server can still accept.
    connection_permits: Arc<Semaphore>,
    deferred: DeferredRequests,
}

/// The state of one client's connection.
struct Connection {
    peer_ip: IpAddr,
    server: ServerState,
    /// Becomes true when the server stops.
    stopped: watch::Receiver<bool>,
    /// The connection's share of the connection limit. A connection gives up its permit while its request is
    /// deferred.
    permit: Mutex<Option<OwnedSemaphorePermit>>,
}

impl Server {
    /// Starts a plain HTTP server. `name` identifies the server in log messages, such as "the console".
    ///
    /// # Errors
    ///
    /// Returns the operating system's error if the address can't be bound or the thread can't be started.
    pub fn start(
        name: &'static str,
        listen: SocketAddr,
        limits: Limits,
        handler: Arc<dyn Handler>,
    ) -> io::Result<Self> {
        Self::start_with_tls(name, listen, limits, Tls::Off, handler)
    }

    /// Starts a server like [`Self::start`], which speaks HTTP, HTTPS or both, depending on `tls`.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error if the address can't be bound or the thread can't be started.
    pub fn start_with_tls(
        name: &'static str,
        listen: SocketAddr,
        limits: Limits,
        tls: Tls,
        handler: Arc<dyn Handler>,
    ) -> io::Result<Self> {
        let listener = std::net::TcpListener::bind(listen)?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;

        let state = ServerState {
            name,
            limits,
            tls,
            handler,
            // This is empty until `run` replaces it, because creating the real value needs the Tokio runtime.
            header_case: Extensions::new(),
            connection_permits: Arc::new(Semaphore::new(limits.connections)),
            deferred: DeferredRequests::new(),
        };

        let runtime =
            Builder::new_current_thread().enable_all().max_blocking_threads(MAX_HANDLER_THREADS).build()?;
        let (stop, stopped) = watch::channel(false);
        let thread = std::thread::Builder::new()
            .name("http".to_owned())
            .spawn(move || run(runtime, listener, state, stopped))?;
        Ok(Self { address, stop, thread: Some(thread) })
    }

    /// Returns the address at which the server listens, with the actual port if port 0 was requested.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Server {
    /// Stops accepting connections, and waits a limited time for the requests that are in progress.
    fn drop(&mut self) {
        // Both calls fail only if the server's thread has already exited, and then there is nothing to stop.
        let _ = self.stop.send(true);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl ServerState {
    fn try_acquire_permit(&self) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.connection_permits).try_acquire_owned().ok()
    }

    fn error_response(&self, head: &Parts, error: HttpError) -> HttpResponse {
        self.handler.handle_error(head.uri.path(), &head.headers, error)
    }
}

impl Connection {
    /// Makes sure that the connection has a permit, which it needs to stay open for another request. Returns
    /// false if the connection gave up its permit for a deferred request and can't get a new one.
    async fn try_regain_permit(&self) -> bool {
        let server = &self.server;
        let mut permit = self.permit.lock().await;

        // Take a permit only while more than half of them are free. Otherwise, when many deferred requests
        // finish together, their idle connections could take all permits and lock out new clients.
        if permit.is_none() && server.connection_permits.available_permits() > server.limits.connections / 2 {
            *permit = server.try_acquire_permit();
        }
        permit.is_some()
    }
}

/// Runs the server on the current thread until `stopped` changes.
fn run(
    runtime: Runtime,
    listener: std::net::TcpListener,
    mut server: ServerState,
    stopped: watch::Receiver<bool>,
) {
    runtime.block_on(async {
        server.header_case = header_case::aws_extensions().await;
        match TcpListener::from_std(listener) {
            Ok(listener) => accept_connections(&listener, &server, stopped).await,
            Err(error) => tracing::error!(%error, "{} can't listen", server.name),
        }
    });
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
}

/// Spawns a task for each new connection. When the server stops, waits for the open connections to finish.
async fn accept_connections(
    listener: &TcpListener,
    server: &ServerState,
    mut stopped: watch::Receiver<bool>,
) {
    let mut tasks = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = stopped.changed() => break,
            // Reap finished connections, so that `tasks` doesn't grow without bound.
            Some(_) = tasks.join_next() => continue,
        };
        let (stream, peer) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                // Errors such as "too many open files" persist for a while, so sleep instead of spinning.
                tracing::warn!(%error, "{} can't accept a connection", server.name);
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };

        let Some(permit) = server.try_acquire_permit() else {
            reject_connection(&stream, server.name);
            continue;
        };

        let connection = Connection {
            peer_ip: peer.ip(),
            server: server.clone(),
            stopped: stopped.clone(),
            permit: Mutex::new(Some(permit)),
        };
        tasks.spawn(handle_connection(stream, connection));
    }

    // A deferred request can outlive its connection, so it's awaited separately. Whatever is still running
    // after the timeout is abandoned.
    let drained = async {
        while tasks.join_next().await.is_some() {}
        server.deferred.drain().await;
    };
    let _ = timeout(SHUTDOWN_TIMEOUT, drained).await;
}

/// Responds with status 503 to a connection beyond the limit, without waiting for its request.
fn reject_connection(stream: &TcpStream, server_name: &str) {
    tracing::warn!("{server_name} has the maximum of {MAX_CONNECTIONS} connections, so it rejected one");
    // The response is best effort, because the accepting task must not wait for this client.
    let _ = stream
        .try_write(b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
}

/// Performs the TLS handshake if the connection needs one, and then serves its requests.
async fn handle_connection(stream: TcpStream, connection: Connection) {
    let server = &connection.server;
    let mut stopped = connection.stopped.clone();
    // `TCP_NODELAY` only reduces latency, so a failure to set it is ignored.
    let _ = stream.set_nodelay(true);

    let accepted = tokio::select! {
        // Poll the handshake first, so that a connection that is ready is served even if the server is
        // stopping.
        biased;
        accepted = timeout(server.limits.head_time, server.tls.accept(stream)) => accepted,
        _ = stopped.wait_for(|stopped| *stopped) => return,
    };

    match accepted.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(Accepted::Plain(stream)) => serve_http(stream, Arc::new(connection)).await,
        Ok(Accepted::Encrypted(stream)) => serve_http(stream, Arc::new(connection)).await,
        Err(error) => tracing::debug!(%error, "a TLS handshake with {} failed", server.name),
    }
}

/// Serves requests until the client closes the connection, the connection gets too old, or the server stops.
async fn serve_http<S: AsyncRead + AsyncWrite + Unpin>(stream: S, connection: Arc<Connection>) {
    let ServerState { name, limits, .. } = connection.server;
    let mut stopped = connection.stopped.clone();

    let service = service_fn(move |request| {
        let connection = Arc::clone(&connection);
        async move {
            let header_case = connection.server.header_case.clone();
            let mut response = respond(request, connection).await?;
            *response.extensions_mut() = header_case;
            Ok::<_, io::Error>(response)
        }
    });
    let http = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_time)
        .max_header_size(MAX_HEAD)
        .max_headers(MAX_HEADERS)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(stream), service);
    tokio::pin!(http);

    tokio::select! {
        result = http.as_mut() => {
            if let Err(error) = result {
                tracing::debug!(%error, "a connection to {name} broke");
            }
            return;
        }
        _ = stopped.wait_for(|stopped| *stopped) => {}
        () = sleep(MAX_CONNECTION_AGE) => {}
    }

    // The server is stopping or the connection is too old. Let a request in progress finish before closing.
    http.as_mut().graceful_shutdown();
    let _ = timeout(SHUTDOWN_TIMEOUT, http).await;
}

/// Reads the body of a request, and returns the handler's response. An error makes hyper close the connection
/// without a response.
async fn respond(
    request: Request<Incoming>,
    connection: Arc<Connection>,
) -> io::Result<Response<Full<Bytes>>> {
    let server = &connection.server;
    let (head, body) = request.into_parts();
    let request = match read_body(&head, body, server.limits.body_time).await {
        Ok(body) => Arc::new(ReceivedRequest { peer: connection.peer_ip, head, body }),
        Err(error) => {
            // The rest of the body may be unread, so the connection can't carry another request.
            let keep_alive = false;
            return Ok(server.error_response(&head, error).into_hyper(keep_alive));
        }
    };

    // The handler runs in its own task, so that the request takes effect even if the client times out and
    // hyper drops this future.
    let task = tokio::spawn(run_handler(Arc::clone(&request), Arc::clone(&connection)));
    let result = task.await.unwrap_or(Err(HttpError::Panicked));
    let response = result.unwrap_or_else(|error| server.error_response(&request.head, error));

    let keep_alive = connection.try_regain_permit().await;
    if response.status == HttpResponse::NONE.status {
        return Err(io::ErrorKind::ConnectionAborted.into());
    }
    Ok(response.into_hyper(keep_alive))
}

/// Passes a request to the handler. If the handler defers the request, waits and then runs the continuation.
async fn run_handler(
    request: Arc<ReceivedRequest>,
    connection: Arc<Connection>,
) -> Result<HttpResponse, HttpError> {
    let server = &connection.server;
    let handler = Arc::clone(&server.handler);
    let reply = Arc::clone(&request).run_blocking(move |request| handler.handle(request)).await?;
    let (delay, continuation) = match reply {
        Reply::Now(response) => return Ok(response),
        Reply::Deferred(delay, continuation) => (delay, continuation),
    };

    let Some(_deferred_permit) = server.deferred.try_acquire(request.body.len()) else {
        tracing::warn!("{} has too many delayed calls, so it rejected one", server.name);
        return Ok(HttpResponse { status: 503, headers: Vec::new(), body: Vec::new() });
    };

    // Release the connection's permit, so that waiting requests can't lock out new clients.
    *connection.permit.lock().await = None;
    delay.elapse(connection.stopped.clone()).await;
    request.run_blocking(continuation).await
}
