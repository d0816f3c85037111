//! Refuses calls for AWS services that the daemon lacks. Under `strongroom run` they arrive here, so that
//! they don't reach AWS.

use strongroom_http::{HeaderMap, HttpResponse};

use crate::auth::authorization::Authorization;
use crate::protocol::parameters::Parameters;
use crate::server::dispatcher::{refused, target};
use crate::{Api, Exception, Protocol, request_id, s3, shown, sts};

/// The services beside S3 that answer in XML, although their requests are no forms.
const REST_XML: [&str; 2] = ["cloudfront", "route53"];

/// Returns the refusal of a request, unless it may be for STS or one of the `served` APIs.
pub(crate) fn refusal(
    served: &[&Api],
    path: &str,
    query: Option<&str>,
    headers: &HeaderMap,
) -> Option<HttpResponse> {
    let target = target(path, headers);
    if served.iter().any(|api| target == Some(api.target)) {
        return None;
    }

    let scopes: Vec<_> = served.iter().map(|api| api.scope).collect();
    let service = match signed_for(query, headers) {
        Some(scope) if scope != sts::SCOPE && !scopes.contains(&scope.as_str()) => scope,
        _ => target?.to_owned(),
    };
    if service == s3::SCOPE {
        return Some(s3::refusal(&Exception::new(501, "NotImplemented", no_buckets())));
    }

    let exception = Exception::unknown_operation(format!(
        "The call is for {}, a service that Strongroom lacks. This endpoint serves {} and sts. {}",
        shown(&service),
        scopes.join(", "),
        advice("AWS_ENDPOINT_URL")
    ));
    let protocol = if REST_XML.contains(&service.as_str()) {
        Protocol::Query
    } else {
        Protocol::of(path, query, headers)
    };
    Some(refused(protocol, &sts::API, &exception, request_id()))
}

/// Says how to get a call answered. `variable` names its endpoint.
pub(crate) fn advice(variable: &str) -> String {
    format!(
        "Set {variable} to the address of another emulator before you start the tests, or make the call \
         within moto's mock_aws: see \"Other AWS services\" in docs/guides/kms.md."
    )
}

/// Returns the message for a call that needs a real S3.
fn no_buckets() -> String {
    format!(
        "The daemon has no buckets. Of S3 it only serves GetObject and HeadObject, for the audit reports and \
         CRLs of Private CA. {}",
        advice("AWS_ENDPOINT_URL")
    )
}

/// Returns the service in the scope of a request's signature.
fn signed_for(query: Option<&str>, headers: &HeaderMap) -> Option<String> {
    let query = Parameters::read(query.unwrap_or_default().as_bytes());
    let authorization = match headers.get("authorization") {
        Some(header) => Authorization::parse(header.to_str().ok()?),
        None => Authorization::presigned(&query)?,
    };
    Some(authorization.ok()?.service.to_owned())
}
