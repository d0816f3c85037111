//! Rejects calls for AWS services that the daemon doesn't implement. `strongroom run` directs such calls to
//! the daemon too, so that they don't reach the real AWS.

use strongroom_http::{HeaderMap, HttpResponse};

use super::response::{error_response, request_id};
use crate::auth::authorization::Authorization;
use crate::exception::other_emulator_hint;
use crate::protocol::parameters::Parameters;
use crate::protocol::target_service;
use crate::{Api, Exception, Protocol, quoted, s3, sts};

/// The services, other than S3, that use AWS's REST-XML protocol. Their clients expect errors in XML, which
/// [`Protocol::detect`] can't tell from the request.
const REST_XML_SERVICES: [&str; 2] = ["cloudfront", "route53"];

/// Returns an error response for a request to an unsupported service. Returns `None` if the request may be
/// for STS or for one of the `served` APIs.
pub(super) fn reject(
    served: &[&Api],
    path: &str,
    query: Option<&str>,
    headers: &HeaderMap,
) -> Option<HttpResponse> {
    let target = target_service(path, headers);
    if served.iter().any(|api| target == Some(api.target)) {
        return None;
    }

    // Identify the unsupported service by the signature's scope, or else by the request's target. A request
    // that has neither an unsupported scope nor a target isn't rejected here.
    let scopes: Vec<_> = served.iter().map(|api| api.scope).collect();
    let service = match signed_service(query, headers) {
        Some(scope) if scope != sts::SCOPE && !scopes.contains(&scope.as_str()) => scope,
        _ => target?.to_owned(),
    };

    let hint = other_emulator_hint("AWS_ENDPOINT_URL");
    if service == s3::SCOPE {
        let message = format!(
            "The daemon has no buckets. Of S3 it only serves GetObject and HeadObject, for the audit reports and \
             CRLs of Private CA. {hint}"
        );
        return Some(s3::error_response(&Exception::new(501, "NotImplemented", message)));
    }

    let exception = Exception::unknown_operation(format!(
        "The call is for {}, a service that Strongroom doesn't provide. This endpoint serves {} and sts. \
         {hint}",
        quoted(&service),
        scopes.join(", "),
    ));
    let protocol = if REST_XML_SERVICES.contains(&service.as_str()) {
        Protocol::Query
    } else {
        Protocol::detect(path, query, headers)
    };
    // Encoding an error takes an `Api`. The unsupported service has none, so pass that of STS.
    Some(error_response(protocol, &sts::API, &exception, request_id()))
}

/// Returns the service name in the scope of a request's signature.
fn signed_service(query: Option<&str>, headers: &HeaderMap) -> Option<String> {
    let query = Parameters::from_query(query);
    let authorization = match headers.get("authorization") {
        Some(header) => Authorization::parse(header.to_str().ok()?),
        None => Authorization::presigned(&query)?,
    };
    Some(authorization.ok()?.service.to_owned())
}
