//! Serves metrics for Prometheus, in OpenMetrics' format or in the older one ([`mod@format`]).

mod families;
mod format;
pub(crate) mod snapshot;

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, Limits, Reply, Server};

use self::format::Format;
use crate::Source;

/// The server of the metrics, at the path `/metrics`.
#[derive(Debug)]
pub struct Metrics(Server);

impl Metrics {
    /// Starts the server.
    ///
    /// # Errors
    ///
    /// The system's error if it can't listen at the address.
    pub fn start(listen: SocketAddr, source: Arc<dyn Source>) -> io::Result<Self> {
        Server::start("the server for metrics", listen, Limits::default(), Arc::new(Exporter(source)))
            .map(Self)
    }

    /// Returns its address.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }
}

struct Exporter(Arc<dyn Source>);

impl Exporter {
    fn respond(&self, request: &HttpRequest<'_>) -> HttpResponse {
        match (request.method, request.path) {
            ("GET", "/metrics") => match families::text(self.0.figures()) {
                Ok(text) => {
                    let format = Format::wanted(request.headers);
                    answer(200, format.content_type(), format.write(text))
                }
                Err(_) => refuse(500, "the metrics can't be written\n".to_owned()),
            },
            ("GET", _) => refuse(404, "the metrics are at /metrics\n".to_owned()),
            _ => refuse(405, "metrics are read with GET\n".to_owned()),
        }
    }
}

impl Handler for Exporter {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        Reply::Now(self.respond(request))
    }

    fn handle_error(&self, _: &str, _: &HeaderMap, error: HttpError) -> HttpResponse {
        refuse(400, format!("the request can't be answered: {error:?}\n"))
    }
}

fn refuse(status: u16, text: String) -> HttpResponse {
    answer(status, "text/plain; charset=utf-8", text)
}

fn answer(status: u16, kind: &str, text: String) -> HttpResponse {
    HttpResponse { status, headers: vec![("content-type", kind.to_owned())], body: text.into_bytes() }
}
