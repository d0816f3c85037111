//! The HTTP server from which Prometheus scrapes the daemon's metrics.
//!
//! The module `snapshot` defines the values that the daemon supplies, `families` renders them as OpenMetrics
//! text, and `format` converts that text for clients that read only Prometheus' older format.

mod families;
mod format;
pub(crate) mod snapshot;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, Limits, Reply, Server};

use self::format::Format;
use crate::Source;

/// The running server that exposes the metrics at the path `/metrics`. Dropping the value stops the server.
#[derive(Debug)]
pub struct MetricsServer(Server);

impl MetricsServer {
    /// Starts the server, which reads the metrics from `source` for each scrape.
    ///
    /// # Errors
    ///
    /// Returns the operating system's error if the address can't be bound.
    pub fn start(listen: SocketAddr, source: Arc<dyn Source>) -> io::Result<Self> {
        let exporter = Arc::new(Exporter { source });
        Server::start("the server for metrics", listen, Limits::default(), exporter).map(Self)
    }

    /// Returns the address at which the server listens, with the actual port if port 0 was requested.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }
}

struct Exporter {
    source: Arc<dyn Source>,
}

impl Exporter {
    fn respond(&self, request: &HttpRequest<'_>) -> HttpResponse {
        if request.method != "GET" {
            return error_response(405, "metrics are read with GET\n");
        }
        if request.path != "/metrics" {
            return error_response(404, "the metrics are at /metrics\n");
        }

        let Ok(open_metrics) = families::render(self.source.metrics()) else {
            return error_response(500, "the metrics can't be written\n");
        };
        let format = Format::negotiate(request.headers);
        response(200, format.content_type(), format.convert(open_metrics))
    }
}

impl Handler for Exporter {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        Reply::Now(self.respond(request))
    }

    fn handle_error(&self, _: &str, _: &HeaderMap, error: HttpError) -> HttpResponse {
        error_response(400, &format!("the request can't be processed: {error:?}\n"))
    }
}

fn response(status: u16, content_type: &str, body: String) -> HttpResponse {
    HttpResponse { status, headers: vec![("content-type", content_type.to_owned())], body: body.into_bytes() }
}

fn error_response(status: u16, message: &str) -> HttpResponse {
    response(status, "text/plain; charset=utf-8", message.to_owned())
}
