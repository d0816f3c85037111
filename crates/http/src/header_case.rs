//! The spelling of header names. HTTP ignores their case, but some clients don't: they look for
//! `Content-Length` as AWS writes it.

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

/// The names that AWS doesn't write like `Content-Length`.
const NAMES: [&str; 3] = ["x-amzn-RequestId", "x-amzn-ErrorType", "smithy-protocol"];

/// Returns what makes hyper write these names as they are here, if a response has it.
///
/// hyper keeps that private, and creates it only for requests, so that a proxy can pass it on. So this lets
/// it read one.
pub(crate) async fn of_aws() -> Extensions {
    let lines: String = NAMES.iter().map(|name| format!("{name}: 1\r\n")).collect();
    let request = format!("GET / HTTP/1.0\r\n{lines}\r\n");
    let spelling = RefCell::default();
    let read = service_fn(|request: Request<Incoming>| {
        spelling.replace(request.extensions().clone());
        ready(Ok::<_, Infallible>(Response::new(Empty::<Bytes>::new())))
    });
    let connection = TokioIo::new(tokio::io::join(request.as_bytes(), tokio::io::sink()));
    // Without it, hyper writes `X-Amzn-Requestid`, which most clients understand as well.
    let _ = Builder::new().preserve_header_case(true).serve_connection(connection, read).await;
    spelling.take()
}
