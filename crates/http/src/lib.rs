//! A small HTTP server. One thread reads and writes, and others answer the calls.
//!
//! It limits sizes, times and numbers, so that no client can take the daemon's memory or threads. [`Handler`]
//! has the rest.

#![forbid(unsafe_code)]

mod deferred;
mod header_case;
mod tls;

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use http_body_util::{BodyExt, Full, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONNECTION, CONTENT_LENGTH, HeaderName, HeaderValue};
use hyper::http::Extensions;
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, watch};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, timeout};

use crate::deferred::DeferredRequests;
use crate::tls::Accepted;

pub use deferred::{Continuation, Delay, Reply};
pub use hyper::HeaderMap;
pub use rustls::ServerConfig;
pub use tls::{CertificateSource, Tls};

/// The greatest length of a request's body, in bytes.
pub const MAX_BODY: usize = 1024 * 1024;
/// The greatest length of a request's head, in bytes.
const MAX_HEAD: usize = 32 * 1024;
/// The greatest number of a request's headers.
const MAX_HEADERS: usize = 64;
/// The time limit for a TLS handshake, for a head, and for an idle connection.
const HEAD_TIME: Duration = Duration::from_secs(20);
/// The time limit for a body.
const BODY_TIME: Duration = Duration::from_secs(10);
/// The greatest duration of a connection. Clients open another.
const CONNECTION_TIME: Duration = Duration::from_secs(10 * 60);
/// How long calls may take when the server stops.
const STOP_TIME: Duration = Duration::from_secs(10);
/// The greatest number of connections.
const MAX_CONNECTIONS: usize = 256;
/// The greatest number of calls at the same time. Others wait.
const MAX_CALLS: usize = 32;

/// Limits that tests change.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The time limit for a TLS handshake, for a head, and for an idle connection.
    pub head_time: Duration,
    /// The time limit for a body.
    pub body_time: Duration,
    /// The greatest number of connections.
    pub connections: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { head_time: HEAD_TIME, body_time: BODY_TIME, connections: MAX_CONNECTIONS }
    }
}

/// A complete request.
#[derive(Clone, Copy, Debug)]
pub struct HttpRequest<'a> {
    /// The client's address.
    pub peer: IpAddr,
    /// Its method.
    pub method: &'a str,
    /// Its path.
    pub path: &'a str,
    /// What follows the path's question mark.
    pub query: Option<&'a str>,
    /// Its headers.
    pub headers: &'a HeaderMap,
    /// Its body, at most [`MAX_BODY`] bytes.
    pub body: &'a [u8],
}

/// A response.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// Its status.
    pub status: u16,
    /// Its headers.
    pub headers: Vec<(&'static str, String)>,
    /// Its body.
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// Closes the connection instead of answering.
    pub const NONE: Self = Self { status: 0, headers: Vec::new(), body: Vec::new() };
}

/// Why a request has no answer of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpError {
    /// The body is longer than [`MAX_BODY`].
    TooLarge,
    /// The body ends too early.
    Incomplete,
    /// The body took too long to arrive.
    Slow,
    /// The handler panicked.
    Panicked,
}

/// Answers calls.
pub trait Handler: Send + Sync + 'static {
    /// Answers a call. This may block.
    fn handle(&self, request: &HttpRequest<'_>) -> Reply;

    /// Returns the response for a request that failed, of which the head is known.
    fn handle_error(&self, path: &str, headers: &HeaderMap, error: HttpError) -> HttpResponse;
}

/// A server. Dropping this stops it.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    stop: watch::Sender<bool>,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Starts a server in the background. `name` is for the log, such as "the console".
    ///
    /// # Errors
    ///
    /// The system's error if it can't listen at the address, or can't start a thread.
    pub fn start(
        name: &'static str,
        listen: SocketAddr,
        limits: Limits,
        handler: Arc<dyn Handler>,
    ) -> io::Result<Self> {
        Self::start_with_tls(name, listen, limits, Tls::Off, handler)
    }

    /// Starts a server as [`Self::start`] does, which can speak HTTPS.
    ///
    /// # Errors
    ///
    /// See [`Self::start`].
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
        let runtime = Builder::new_current_thread().enable_all().max_blocking_threads(MAX_CALLS).build()?;
        let (stop, stopped) = watch::channel(false);
        let site = Site {
            name,
            limits,
            tls,
            handler,
            spelling: Extensions::new(),
            connections: Arc::new(Semaphore::new(limits.connections)),
            deferred: DeferredRequests::new(),
        };
        let thread = std::thread::Builder::new()
            .name("http".to_owned())
            .spawn(move || run(runtime, listener, site, stopped))?;
        Ok(Self { address, stop, thread: Some(thread) })
    }

    /// Returns its address.
    pub fn local_addr(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Server {
    /// Stops accepting calls, and waits some seconds for those that it has.
    fn drop(&mut self) {
        let _ = self.stop.send(true);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// What a server serves.
#[derive(Clone)]
struct Site {
    name: &'static str,
    limits: Limits,
    tls: Tls,
    handler: Arc<dyn Handler>,
    /// See [`header_case::of_aws`].
    spelling: Extensions,
    connections: Arc<Semaphore>,
    deferred: DeferredRequests,
}

/// A client's connection.
struct Connection {
    peer: IpAddr,
    site: Site,
    stopped: watch::Receiver<bool>,
    /// `None` while its request is deferred.
    permit: Mutex<Option<OwnedSemaphorePermit>>,
}

/// The owner of what an [`HttpRequest`] borrows.
struct ReceivedRequest {
    peer: IpAddr,
    head: Parts,
    body: Bytes,
}

impl ReceivedRequest {
    /// Passes the request to a handler, in a thread that may block.
    async fn pass_to<T: Send + 'static>(
        self: Arc<Self>,
        handler: impl FnOnce(&HttpRequest<'_>) -> T + Send + 'static,
    ) -> Result<T, HttpError> {
        let handled = spawn_blocking(move || {
            handler(&HttpRequest {
                peer: self.peer,
                method: self.head.method.as_str(),
                path: self.head.uri.path(),
                query: self.head.uri.query(),
                headers: &self.head.headers,
                body: &self.body,
            })
        });
        handled.await.map_err(|_| HttpError::Panicked)
    }
}

fn run(runtime: Runtime, listener: std::net::TcpListener, mut site: Site, stopped: watch::Receiver<bool>) {
    runtime.block_on(async {
        site.spelling = header_case::of_aws().await;
        match TcpListener::from_std(listener) {
            Ok(listener) => accept(&listener, &site, stopped).await,
            Err(error) => tracing::error!(%error, "{} can't listen", site.name),
        }
    });
    runtime.shutdown_timeout(STOP_TIME);
}

async fn accept(listener: &TcpListener, site: &Site, mut stopped: watch::Receiver<bool>) {
    let mut connections = JoinSet::new();
    loop {
        let stream = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = stopped.changed() => break,
            Some(_) = connections.join_next() => continue,
        };
        match (stream, Arc::clone(&site.connections).try_acquire_owned()) {
            (Ok((stream, peer)), Ok(permit)) => {
                let client = Connection {
                    peer: peer.ip(),
                    site: site.clone(),
                    stopped: stopped.clone(),
                    permit: Mutex::new(Some(permit)),
                };
                connections.spawn(connect(stream, client));
            }
            (Ok((stream, _)), Err(_)) => reject(&stream, site.name),
            (Err(error), _) => {
                // Errors such as too many open files last for a while, and must not make this loop spin.
                tracing::warn!(%error, "{} can't accept a connection", site.name);
                sleep(Duration::from_millis(100)).await;
            }
        }
    }

    let answered = async {
        while connections.join_next().await.is_some() {}
        site.deferred.drain().await;
    };
    let _ = timeout(STOP_TIME, answered).await;
}

fn reject(stream: &TcpStream, name: &str) {
    tracing::warn!("{name} has the maximum of {MAX_CONNECTIONS} connections, so it rejected one");
    let _ = stream
        .try_write(b"HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
}

async fn connect(stream: TcpStream, client: Connection) {
    let site = &client.site;
    let mut stopped = client.stopped.clone();
    let _ = stream.set_nodelay(true);
    let accepted = tokio::select! {
        biased;
        accepted = timeout(site.limits.head_time, site.tls.accept(stream)) => accepted,
        _ = stopped.wait_for(|stopped| *stopped) => return,
    };
    match accepted.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(Accepted::Plain(stream)) => converse(stream, Arc::new(client)).await,
        Ok(Accepted::Encrypted(stream)) => converse(stream, Arc::new(client)).await,
        Err(error) => tracing::debug!(%error, "a TLS handshake with {} failed", site.name),
    }
}

async fn converse<S: AsyncRead + AsyncWrite + Unpin>(stream: S, client: Arc<Connection>) {
    let Site { name, limits, .. } = client.site;
    let mut stopped = client.stopped.clone();
    let service = service_fn(move |request| {
        let client = Arc::clone(&client);
        async move {
            let spelling = client.site.spelling.clone();
            let mut response = serve(request, client).await.ok_or(io::ErrorKind::ConnectionAborted)?;
            *response.extensions_mut() = spelling;
            Ok::<_, io::Error>(response)
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.head_time)
        .max_header_size(MAX_HEAD)
        .max_headers(MAX_HEADERS)
        .title_case_headers(true)
        .serve_connection(TokioIo::new(stream), service);
    tokio::pin!(connection);
    tokio::select! {
        result = connection.as_mut() => {
            if let Err(error) = result {
                tracing::debug!(%error, "a connection to {name} broke");
            }
            return;
        }
        _ = stopped.wait_for(|stopped| *stopped) => {}
        () = sleep(CONNECTION_TIME) => {}
    }
    connection.as_mut().graceful_shutdown();
    let _ = timeout(STOP_TIME, connection).await;
}

async fn serve(request: Request<Incoming>, client: Arc<Connection>) -> Option<Response<Full<Bytes>>> {
    let site = &client.site;
    let (head, body) = request.into_parts();
    let fail = |head: &Parts, error| site.handler.handle_error(head.uri.path(), &head.headers, error);
    let request = match read(&head, body, site.limits).await {
        Ok(body) => Arc::new(ReceivedRequest { peer: client.peer, head, body }),
        Err(error) => return Some(response(fail(&head, error), true)),
    };

    // In a task of its own, a call takes effect although its client has timed out.
    let answered = tokio::spawn(handle(Arc::clone(&request), Arc::clone(&client))).await;
    let answer =
        answered.unwrap_or(Err(HttpError::Panicked)).unwrap_or_else(|error| fail(&request.head, error));

    // When many deferred requests end together, their idle connections must leave room for new clients.
    let mut permit = client.permit.lock().await;
    if permit.is_none() && site.connections.available_permits() > site.limits.connections / 2 {
        *permit = Arc::clone(&site.connections).try_acquire_owned().ok();
    }
    (answer.status != HttpResponse::NONE.status).then(|| response(answer, permit.is_none()))
}

async fn handle(request: Arc<ReceivedRequest>, client: Arc<Connection>) -> Result<HttpResponse, HttpError> {
    let site = &client.site;
    let handler = Arc::clone(&site.handler);
    let (delay, continuation) =
        match Arc::clone(&request).pass_to(move |request| handler.handle(request)).await? {
            Reply::Now(response) => return Ok(response),
            Reply::Deferred(delay, continuation) => (delay, continuation),
        };

    let Some(_deferred) = site.deferred.admit(request.body.len()) else {
        tracing::warn!("{} has too many delayed calls, so it rejected one", site.name);
        return Ok(HttpResponse { status: 503, headers: Vec::new(), body: Vec::new() });
    };
    *client.permit.lock().await = None;
    delay.elapse(client.stopped.clone()).await;
    request.pass_to(continuation).await
}

/// Reads a body, if it isn't too large.
async fn read(head: &Parts, body: Incoming, limits: Limits) -> Result<Bytes, HttpError> {
    let announced =
        head.headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    if announced.is_some_and(|length| length > MAX_BODY as u64) {
        return Err(HttpError::TooLarge);
    }
    match timeout(limits.body_time, Limited::new(body, MAX_BODY).collect()).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) if error.is::<http_body_util::LengthLimitError>() => Err(HttpError::TooLarge),
        Ok(Err(_)) => Err(HttpError::Incomplete),
        Err(_) => Err(HttpError::Slow),
    }
}

fn response(answer: HttpResponse, close: bool) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(answer.body)));
    *response.status_mut() = StatusCode::from_u16(answer.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let headers = response.headers_mut();
    for (name, value) in answer.headers {
        if let Ok(value) = HeaderValue::try_from(value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    if close {
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}
