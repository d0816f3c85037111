//! Computes the signature (AWS Signature Version 4) that a received request must have.

use strongroom_http::{HeaderMap, HttpRequest};

use super::authorization::Authorization;
use super::signature::{Signed, UNSIGNED_PAYLOAD};
use crate::protocol::parameters::Parameters;

/// Returns the correct signature of a request, in hexadecimal. `amz_date` is the value of `X-Amz-Date`.
pub(super) fn expected_signature(
    request: &HttpRequest<'_>,
    authorization: &Authorization<'_>,
    amz_date: &str,
    secret: &str,
) -> String {
    let headers: Vec<_> = authorization
        .signed_headers
        .iter()
        .map(|&name| (name, canonical_header(request.headers, name)))
        .collect();
    let signed = Signed {
        method: request.method,
        path: request.path,
        query: &Parameters::from_query(request.query).canonical(),
        headers: &headers,
        body: request.body,
    };
    let scope = [authorization.day, authorization.region, authorization.service];

    // S3 lets a client sign the text `UNSIGNED-PAYLOAD` instead of the body's hash. The daemon's S3 serves
    // only downloads, so it accepts that text only with an empty body.
    let is_unsigned = canonical_header(request.headers, "x-amz-content-sha256") == UNSIGNED_PAYLOAD;
    if is_unsigned && authorization.service == "s3" && request.body.is_empty() {
        return signed.signature_with_hash(UNSIGNED_PAYLOAD, secret, scope, amz_date);
    }

    signed.signature(secret, scope, amz_date)
}

/// Returns all values of a header in the form that is signed: joined by commas, with whitespace collapsed.
fn canonical_header(headers: &HeaderMap, name: &str) -> String {
    let values = headers.get_all(name).iter().map(|value| collapse_whitespace(value.as_bytes()));
    values.collect::<Vec<_>>().join(",")
}

fn collapse_whitespace(value: &[u8]) -> String {
    String::from_utf8_lossy(value).split_ascii_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use hyper::HeaderMap;
    use hyper::header::{HeaderName, HeaderValue};

    use super::*;

    const SECRET: &str = "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY";

    /// Returns whether a request has the computed signature.
    fn verifies(
        method: &str,
        path: &str,
        query: Option<&str>,
        headers: &[(&'static str, &str)],
        body: &[u8],
    ) -> bool {
        let headers: HeaderMap = headers
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_str(value).unwrap()))
            .collect();
        let header = headers["authorization"].to_str().unwrap().to_owned();
        let instant = headers["x-amz-date"].to_str().unwrap().to_owned();
        let authorization = Authorization::parse(&header).unwrap();
        let peer = std::net::Ipv4Addr::LOCALHOST.into();
        let request = HttpRequest { peer, method, path, query, headers: &headers, body };
        expected_signature(&request, &authorization, &instant, SECRET) == authorization.signature
    }

    /// The example in AWS's documentation of signatures.
    #[test]
    fn signature_matches_published_example() {
        let headers = [
            ("content-type", "application/x-www-form-urlencoded; charset=utf-8"),
            ("host", "iam.amazonaws.com"),
            ("x-amz-date", "20150830T123600Z"),
            (
                "authorization",
                "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/iam/aws4_request, \
                 SignedHeaders=content-type;host;x-amz-date, \
                 Signature=5d672d79c15b13162d9279b0855cfba6789a8edb4c82c400e06b5924a6f2b5d7",
            ),
        ];
        assert!(verifies("GET", "/", Some("Action=ListUsers&Version=2010-05-08"), &headers, b""));
        assert!(!verifies("GET", "/", Some("Action=ListUsers&Version=2010-05-09"), &headers, b""));
    }

    /// Presigned by botocore 1.43.11.
    #[test]
    fn presigned_url_matches_boto3() {
        let text = "Action=GetCallerIdentity&Version=2011-06-15&X-Amz-Algorithm=AWS4-HMAC-SHA256\
                    &X-Amz-Credential=AKIDEXAMPLE%2F20261122%2Feu-west-1%2Fsts%2Faws4_request&X-Amz-Date=20261122T034059Z\
                    &X-Amz-Expires=60&X-Amz-SignedHeaders=host%3Bx-k8s-aws-id&X-Amz-Security-Token=TOKEN%2F%2B%3D\
                    &X-Amz-Signature=7dfd0c37992c0844bffbf28d3eca36f3eea230d1f24d0a565727a789d8b2946e";
        let mut headers = HeaderMap::new();
        headers.insert("host", HeaderValue::from_static("127.0.0.1:5556"));
        headers.insert("x-k8s-aws-id", HeaderValue::from_static("cluster one"));
        let peer = std::net::Ipv4Addr::LOCALHOST.into();
        let request =
            HttpRequest { peer, method: "GET", path: "/", query: Some(text), headers: &headers, body: b"" };
        let query = Parameters::parse(text.as_bytes());
        let authorization = Authorization::presigned(&query).expect("a signature").expect("a credential");
        let expected = |request: &HttpRequest<'_>| {
            expected_signature(request, &authorization, "20261122T034059Z", SECRET)
        };
        assert_eq!(expected(&request), authorization.signature);
        let other = text.replace("GetCallerIdentity", "AssumeRole");
        assert_ne!(expected(&HttpRequest { query: Some(&other), ..request }), authorization.signature);
    }

    /// Signed by botocore 1.43.11.
    #[test]
    fn signature_matches_boto3() {
        let json = [
            ("content-type", "application/x-amz-json-1.1"),
            ("host", "127.0.0.1:5556"),
            ("x-amz-date", "20261122T034059Z"),
            ("x-amz-target", "BaldrApiService.DescribeClusters"),
            (
                "authorization",
                "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20261122/eu-west-1/cloudhsm/aws4_request, \
                 SignedHeaders=content-type;host;x-amz-date;x-amz-target, \
                 Signature=0f55680ecef968a68ddd21a8538f4fed3ec8037b8a0e71e9c8c95ecac96e5c77",
            ),
        ];
        assert!(verifies("POST", "/", None, &json, b"{\"MaxResults\": 5}"));
        assert!(!verifies("POST", "/", None, &json, b"{\"MaxResults\": 6}"));
        let cbor = [
            ("accept", "application/cbor"),
            ("content-type", "application/cbor"),
            ("host", "127.0.0.1:5556"),
            ("smithy-protocol", "rpc-v2-cbor"),
            ("x-amz-date", "20261122T034059Z"),
            ("x-amz-security-token", "TOKENTOKEN"),
            (
                "authorization",
                "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20261122/eu-west-1/cloudhsm/aws4_request, \
                 SignedHeaders=accept;content-type;host;smithy-protocol;x-amz-date;x-amz-security-token, \
                 Signature=24d389d4e402945d95639970c63df50f0f335eb6c8197f6b7c2b8ca14d371b81",
            ),
        ];
        let path = "/service/BaldrApiService/operation/DescribeClusters";
        assert!(verifies("POST", path, None, &cbor, b"\xa0"));
        assert!(!verifies("POST", "/service/BaldrApiService/operation/DeleteCluster", None, &cbor, b"\xa0"));
    }
}
