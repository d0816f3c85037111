//! Builds the HTTP responses of API calls, and generates their request IDs.

use rand::RngExt;
use strongroom_http::HttpResponse;
use strongroom_model::AWS_NO_REPLY;

use crate::protocol::RPC_V2_CBOR;
use crate::{Api, Exception, Protocol};

/// Returns the response to a successful call. `body` must already be encoded in `protocol`.
pub(super) fn success_response(protocol: Protocol, body: Vec<u8>, request_id: String) -> HttpResponse {
    HttpResponse { status: 200, headers: common_headers(protocol, request_id), body }
}

/// Logs a failed call, and returns its response. [`AWS_NO_REPLY`] isn't a real exception but an injected
/// fault, for which the connection is closed without a response.
pub(super) fn error_response(
    protocol: Protocol,
    api: &Api,
    exception: &Exception,
    request_id: String,
) -> HttpResponse {
    tracing::info!(request_id, error = exception.name, message = exception.message, "call refused");
    if exception.name == AWS_NO_REPLY {
        return HttpResponse::NONE;
    }

    let body = protocol.write_error(api, exception, &request_id);
    let mut headers = common_headers(protocol, request_id);
    if protocol != Protocol::Query {
        headers.push(("x-amzn-errortype", exception.name.to_owned()));
    }
    HttpResponse { status: exception.status, headers, body }
}

fn common_headers(protocol: Protocol, request_id: String) -> Vec<(&'static str, String)> {
    let mut headers =
        vec![("content-type", protocol.content_type().to_owned()), ("x-amzn-requestid", request_id)];
    if protocol == Protocol::Cbor {
        headers.push(("smithy-protocol", RPC_V2_CBOR.to_owned()));
    }
    headers
}

/// Generates a request ID, which is a random UUID.
pub fn request_id() -> String {
    uuid(rand::rng().random())
}

/// Formats 128 bits as a version 4 UUID. The six bits that encode the version and the variant are
/// overwritten.
pub fn uuid(bits: u128) -> String {
    const RESERVED_BITS: u128 = (0xf << 76) | (0x3 << 62);
    const VERSION_AND_VARIANT: u128 = (0x4 << 76) | (0x2 << 62);

    let hex = format!("{:032x}", (bits & !RESERVED_BITS) | VERSION_AND_VARIANT);
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}
