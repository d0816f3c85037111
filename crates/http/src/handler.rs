//! The [`Handler`] trait with its request and response types, and their conversion from and to hyper's types.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONNECTION, CONTENT_LENGTH, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Response, StatusCode};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::deferred::Delay;
use crate::limits::MAX_BODY;

/// The application behind a [`Server`](crate::Server).
pub trait Handler: Send + Sync + 'static {
    /// Responds to a request. The method runs on a pool thread, and may block.
    fn handle(&self, request: &HttpRequest<'_>) -> Reply;

    /// Returns the response for a request whose body couldn't be read or whose handler panicked. The method
    /// runs on the server's I/O thread, and must not block.
    fn handle_error(&self, path: &str, headers: &HeaderMap, error: HttpError) -> HttpResponse;
}

/// A request whose body has been received completely.
#[derive(Clone, Copy, Debug)]
pub struct HttpRequest<'a> {
    /// The client's IP address.
    pub peer: IpAddr,
    /// The HTTP method, such as `POST`.
    pub method: &'a str,
    /// The path of the URI, without the query string.
    pub path: &'a str,
    /// The query string, without the leading `?`.
    pub query: Option<&'a str>,
    /// The request's header fields.
    pub headers: &'a HeaderMap,
    /// The body, which has at most [`MAX_BODY`] bytes.
    pub body: &'a [u8],
}

/// A complete response to a request.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// The HTTP status code.
    pub status: u16,
    /// The header fields. A name that isn't lowercase causes a panic. A field with an invalid value is
    /// omitted.
    pub headers: Vec<(&'static str, String)>,
    /// The body, from which the server derives `Content-Length`.
    pub body: Vec<u8>,
}

/// The result of [`Handler::handle`].
pub enum Reply {
    /// The server sends this response immediately.
    Now(HttpResponse),
    /// The server waits for the delay and then runs the continuation, even if the client has disconnected in
    /// the meantime.
    Deferred(Delay, Continuation),
}

/// The part of a handler's work that runs after a delay. The function gets the original request, and may
/// block.
pub type Continuation = Box<dyn FnOnce(&HttpRequest<'_>) -> HttpResponse + Send>;

/// The reason why [`Handler::handle`] produced no response for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpError {
    /// The body is longer than [`MAX_BODY`].
    TooLarge,
    /// The connection ended or failed before the body was complete.
    Incomplete,
    /// The body didn't arrive within the timeout.
    Slow,
    /// The handler panicked.
    Panicked,
}

/// The owned data that an [`HttpRequest`] borrows.
pub(crate) struct ReceivedRequest {
    pub(crate) peer: IpAddr,
    pub(crate) head: Parts,
    pub(crate) body: Bytes,
}

impl HttpResponse {
    /// A sentinel that makes the server close the connection without sending a response. The server
    /// recognizes it by the status 0, which no real response has.
    pub const NONE: Self = Self { status: 0, headers: Vec::new(), body: Vec::new() };

    /// Converts the response for hyper. Unless `keep_alive` is set, the connection closes after the response.
    pub(crate) fn into_hyper(self, keep_alive: bool) -> Response<Full<Bytes>> {
        let mut response = Response::new(Full::new(Bytes::from(self.body)));
        *response.status_mut() =
            StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);

        let headers = response.headers_mut();
        for (name, value) in self.headers {
            if let Ok(value) = HeaderValue::try_from(value) {
                headers.insert(HeaderName::from_static(name), value);
            }
        }
        if !keep_alive {
            headers.insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }
}

impl ReceivedRequest {
    /// Calls `handle` with the request on a pool thread, where `handle` may block.
    pub(crate) async fn run_blocking<T: Send + 'static>(
        self: Arc<Self>,
        handle: impl FnOnce(&HttpRequest<'_>) -> T + Send + 'static,
    ) -> Result<T, HttpError> {
        let task = spawn_blocking(move || {
            handle(&HttpRequest {
                peer: self.peer,
                method: self.head.method.as_str(),
                path: self.head.uri.path(),
                query: self.head.uri.query(),
                headers: &self.head.headers,
                body: &self.body,
            })
        });
        task.await.map_err(|_| HttpError::Panicked)
    }
}

/// Reads a request's whole body. A body whose declared length is too large is rejected without being read.
pub(crate) async fn read_body(
    head: &Parts,
    body: Incoming,
    body_timeout: Duration,
) -> Result<Bytes, HttpError> {
    let content_length =
        head.headers.get(CONTENT_LENGTH).and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
    if content_length.is_some_and(|length| length > MAX_BODY as u64) {
        return Err(HttpError::TooLarge);
    }

    // `Limited` enforces the limit on a chunked body, which has no declared length.
    match timeout(body_timeout, Limited::new(body, MAX_BODY).collect()).await {
        Ok(Ok(collected)) => Ok(collected.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(HttpError::TooLarge),
        Ok(Err(_)) => Err(HttpError::Incomplete),
        Err(_) => Err(HttpError::Slow),
    }
}
