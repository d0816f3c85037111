//! The HTTP server of the APIs.

pub(crate) mod dispatcher;
pub(crate) mod idempotency;
pub(crate) mod interceptor;
pub(crate) mod unsupported;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, Reply, Server, Tls};
use thiserror::Error;

use crate::auth::access::Access;
use crate::config::ApiConfig;
use crate::server::dispatcher::{Front, refused, request_id};
use crate::{Exception, Interceptor, Protocol, Service};

pub use strongroom_http::{Limits, MAX_BODY};

/// The server of several APIs at one address. Dropping this stops it.
#[derive(Debug)]
pub struct ApiServer(Server);

/// Why the server can't start.
#[derive(Debug, Error)]
pub enum StartError {
    /// The configuration has an error.
    #[error("{0}")]
    Config(String),
    /// The server can't listen at the address.
    #[error("the AWS API can't listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The system's error.
        source: io::Error,
    },
}

impl ApiServer {
    /// Starts the server in the background.
    ///
    /// # Errors
    ///
    /// [`StartError`] says what to change.
    pub fn start(config: ApiConfig, services: Vec<Arc<dyn Service>>) -> Result<Self, StartError> {
        Self::start_with(config, services, Limits::default())
    }

    /// Starts the server with other limits than [`ApiServer::start`].
    ///
    /// # Errors
    ///
    /// See [`ApiServer::start`].
    pub fn start_with(
        config: ApiConfig,
        services: Vec<Arc<dyn Service>>,
        limits: Limits,
    ) -> Result<Self, StartError> {
        Self::start_with_tls(config, services, limits, Tls::Off, None)
    }

    /// Starts a server that can speak HTTPS, and pass its calls through an interceptor.
    ///
    /// # Errors
    ///
    /// See [`ApiServer::start`].
    pub fn start_with_tls(
        config: ApiConfig,
        services: Vec<Arc<dyn Service>>,
        limits: Limits,
        tls: Tls,
        interceptor: Option<Arc<dyn Interceptor>>,
    ) -> Result<Self, StartError> {
        if let Some(problem) = config.problem() {
            return Err(StartError::Config(problem));
        }
        let address = config.listen;
        let front = Arc::new(Front::new(Access::new(config), services, interceptor));
        let server = Server::start_with_tls("the AWS API", address, limits, tls, front);
        server.map(Self).map_err(|source| StartError::Listen { address, source })
    }

    /// Returns its address.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    /// Stops accepting calls, and waits some seconds for those that it has.
    pub fn stop(self) {
        drop(self);
    }
}

impl Handler for Front {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        match self
            .fetch(request)
            .or_else(|| self.refuse_foreign(request.path, request.query, request.headers))
        {
            Some(response) => Reply::Now(response),
            None => self.call(request),
        }
    }

    fn handle_error(&self, path: &str, headers: &HeaderMap, error: HttpError) -> HttpResponse {
        if let Some(refusal) = self.refuse_foreign(path, None, headers) {
            return refusal;
        }

        let protocol = Protocol::of(path, None, headers);
        let api = self.service(protocol, path, headers).api();
        let exception = match error {
            HttpError::TooLarge => Exception::new(
                413,
                "RequestEntityTooLargeException",
                format!("A request's body has at most {MAX_BODY} bytes."),
            ),
            HttpError::Incomplete => {
                Exception::new(400, "SerializationException", "The body ends too early.")
            }
            HttpError::Slow => {
                Exception::new(408, "RequestTimeoutException", "The body took too long to arrive.")
            }
            HttpError::Panicked => api.internal("The AWS API failed. See the daemon's log."),
        };
        refused(protocol, api, &exception, request_id())
    }
}
