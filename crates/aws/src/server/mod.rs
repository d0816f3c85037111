//! The HTTP server of the AWS APIs. This file starts and stops the server, and `dispatcher.rs` handles each
//! request.

mod dispatcher;
mod idempotency;
pub(crate) mod interceptor;
pub(crate) mod response;
mod unsupported;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use strongroom_http::{Server, Tls};
use thiserror::Error;

use crate::{Access, ApiConfig, ConfigError, Interceptor, Service};
use dispatcher::Dispatcher;

pub use strongroom_http::{Limits, MAX_BODY};

/// An HTTP server that serves several APIs at one address. Dropping the value stops the server.
#[derive(Debug)]
pub struct ApiServer(Server);

/// Why the server can't start.
#[derive(Debug, Error)]
pub enum StartError {
    /// The configuration is invalid.
    #[error("{0}")]
    Config(ConfigError),
    /// The server can't listen at the address.
    #[error("the AWS API can't listen on {address}: {source}")]
    Listen {
        /// The configured listening address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
}

impl ApiServer {
    /// Starts an HTTP server in the background, with the default limits. `services` must not be empty.
    ///
    /// # Errors
    ///
    /// Fails if the configuration is invalid, or if the server can't listen at the configured address.
    pub fn start(config: ApiConfig, services: Vec<Arc<dyn Service>>) -> Result<Self, StartError> {
        Self::start_with(config, services, Limits::default())
    }

    /// Like [`ApiServer::start`], but with custom limits.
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

    /// Like [`ApiServer::start_with`], but the server can also accept HTTPS and pass calls to an interceptor.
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
        config.validate().map_err(StartError::Config)?;

        let address = config.listen;
        let dispatcher = Arc::new(Dispatcher::new(Access::new(config), services, interceptor));
        let server = Server::start_with_tls("the AWS API", address, limits, tls, dispatcher);
        server.map(Self).map_err(|source| StartError::Listen { address, source })
    }

    /// Returns the address on which the server listens.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }

    /// Stops accepting calls, and waits a few seconds for the calls in progress to finish.
    pub fn stop(self) {
        drop(self);
    }
}
