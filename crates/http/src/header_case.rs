//! Makes hyper capitalize response headers exactly as AWS does.
//!
//! Header names are case-insensitive in HTTP, but some clients look for a header only in AWS's spelling.

use std::cell::RefCell;
use std::convert::Infallible;
use std::future::ready;

use http_body_util::Empty;
use hyper::body::{Bytes, Incoming};
use hyper::http::Extensions;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;

/// The header names that AWS spells irregularly. It writes other names in title case, like `Content-Length`.
const IRREGULAR_NAMES: [&str; 3] = ["x-amzn-RequestId", "x-amzn-ErrorType", "smithy-protocol"];

/// Returns response extensions that make hyper write the [`IRREGULAR_NAMES`] with their exact capitalization.
///
/// hyper has an extension for the case of header names, but keeps its type private. It creates the extension
/// only while parsing a request, so that a proxy can forward the original case. This function therefore makes
/// hyper parse a synthetic request that contains the names, and takes the extensions from that request.
pub(crate) async fn aws_extensions() -> Extensions {
    let header_lines: String = IRREGULAR_NAMES.iter().map(|name| format!("{name}: 1\r\n")).collect();
    let request = format!("GET / HTTP/1.0\r\n{header_lines}\r\n");
    let connection = TokioIo::new(tokio::io::join(request.as_bytes(), tokio::io::sink()));

    let extensions = RefCell::default();
    let capture = service_fn(|request: Request<Incoming>| {
        extensions.replace(request.extensions().clone());
        ready(Ok::<_, Infallible>(Response::new(Empty::<Bytes>::new())))
    });

    // A failure is harmless. hyper then writes `X-Amzn-Requestid`, which most clients also understand.
    let _ = Builder::new().preserve_header_case(true).serve_connection(connection, capture).await;
    extensions.take()
}
