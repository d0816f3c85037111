//! The limits on the size, duration and number of requests, which protect the daemon from its clients.

use std::time::Duration;

/// The maximum size of a request's body, in bytes.
pub const MAX_BODY: usize = 1024 * 1024;
/// The maximum size of a request's head (the request line and the headers), in bytes.
pub(crate) const MAX_HEAD: usize = 32 * 1024;
/// The maximum number of headers in a request.
pub(crate) const MAX_HEADERS: usize = 64;
/// The default for [`Limits::connections`].
pub(crate) const MAX_CONNECTIONS: usize = 256;
/// The maximum number of requests that are handled concurrently. Further requests wait for a free thread.
pub(crate) const MAX_HANDLER_THREADS: usize = 32;

/// The default for [`Limits::head_time`].
const HEAD_TIMEOUT: Duration = Duration::from_secs(20);
/// The default for [`Limits::body_time`].
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
/// The age at which the server closes a connection gracefully. The client then opens a new connection.
pub(crate) const MAX_CONNECTION_AGE: Duration = Duration::from_secs(10 * 60);
/// How long requests in progress may take to finish when a connection or the whole server shuts down.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// The configurable limits of a server. Tests lower them, whereas production code uses the defaults.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The timeout for the TLS handshake, for receiving a request's head, and for an idle connection.
    pub head_time: Duration,
    /// The timeout for receiving a request's body.
    pub body_time: Duration,
    /// The maximum number of open connections, not counting connections whose request is deferred.
    pub connections: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { head_time: HEAD_TIMEOUT, body_time: BODY_TIMEOUT, connections: MAX_CONNECTIONS }
    }
}
