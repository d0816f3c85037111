//! Presigned URLs for S3 (Amazon S3 API Reference, "Authenticating Requests: Using Query Parameters").

use std::time::Duration;

use super::signature::{ALGORITHM, Signed, TERMINATOR, UNSIGNED_PAYLOAD};
use crate::protocol::parameters::{Parameters, SIGNATURE};
use crate::{Secret, Timestamp};

/// The AWS credentials with which a client signs its requests.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The access key ID.
    pub key: String,
    /// The secret access key.
    pub secret: Secret,
    /// The session token, if the credentials are temporary.
    pub token: Option<Secret>,
}

/// A request to S3 that is to be presigned. The signature doesn't cover the request's body.
#[derive(Clone, Copy, Debug)]
pub struct Presign<'a> {
    /// The HTTP method, such as `GET`.
    pub method: &'a str,
    /// The value of the `Host` header.
    pub host: &'a str,
    /// The path, percent-encoded.
    pub path: &'a str,
    /// The query parameters of the S3 operation, without percent-encoding.
    pub query: &'a [(&'a str, &'a str)],
    /// The headers to sign in addition to `Host`, with names in lower case.
    pub headers: &'a [(&'a str, &'a str)],
    /// The region of the bucket.
    pub region: &'a str,
    /// How long the URL is valid.
    pub lifetime: Duration,
}

impl Presign<'_> {
    /// Returns the complete query of the presigned URL, including the signature.
    pub fn signed_query(&self, credentials: &Credentials, now: Timestamp) -> String {
        let amz_date = now.to_amz_date();
        let day = &amz_date[.."YYYYMMDD".len()];
        let scope = [day, self.region, "s3"];

        let headers = self.headers.iter().copied().chain([("host", self.host)]);
        let mut headers: Vec<_> = headers.map(|(name, value)| (name, value.to_owned())).collect();
        headers.sort_unstable();
        // The query contains the names of the signed headers, so it's built afterward and filled in below.
        let signed = Signed { method: self.method, path: self.path, query: "", headers: &headers, body: b"" };

        let credential = format!("{}/{}/{TERMINATOR}", credentials.key, scope.join("/"));
        let authentication = [
            ("X-Amz-Algorithm", ALGORITHM),
            ("X-Amz-Credential", &credential),
            ("X-Amz-Date", &amz_date),
            ("X-Amz-Expires", &self.lifetime.as_secs().to_string()),
            ("X-Amz-SignedHeaders", &signed.names()),
        ];
        let token = credentials.token.as_ref().map(|token| ("X-Amz-Security-Token", token.expose()));
        let pairs = authentication.iter().chain(&token).chain(self.query);
        let query = Parameters(pairs.map(|&(name, value)| (name.into(), value.into())).collect()).canonical();

        let signed = Signed { query: &query, ..signed };
        let secret = credentials.secret.expose();
        let signature = signed.signature_with_hash(UNSIGNED_PAYLOAD, secret, scope, &amz_date);
        format!("{query}&{SIGNATURE}={signature}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The request of the example in the reference.
    const EXAMPLE: Presign<'_> = Presign {
        method: "GET",
        host: "examplebucket.s3.amazonaws.com",
        path: "/test.txt",
        query: &[],
        headers: &[],
        region: "us-east-1",
        lifetime: Duration::from_secs(86_400),
    };

    fn sign(request: Presign<'_>, token: Option<&str>) -> String {
        let credentials = Credentials {
            key: "AKIAIOSFODNN7EXAMPLE".to_owned(),
            secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned().into(),
            token: token.map(|token| token.to_owned().into()),
        };
        request.signed_query(&credentials, Timestamp::from_seconds(1_369_353_600))
    }

    #[test]
    fn signature_matches_published_example() {
        assert_eq!(
            sign(EXAMPLE, None),
            "X-Amz-Algorithm=AWS4-HMAC-SHA256\
             &X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20130524%2Fus-east-1%2Fs3%2Faws4_request\
             &X-Amz-Date=20130524T000000Z&X-Amz-Expires=86400&X-Amz-SignedHeaders=host\
             &X-Amz-Signature=aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404"
        );
    }

    /// Presigned by botocore.
    #[test]
    fn signature_covers_token_parameters_and_headers() {
        let request = Presign {
            method: "DELETE",
            path: "/a%20b/%C3%A9.image",
            query: &[("versionId", "3/L4+x")],
            headers: &[("content-md5", "kAFQmDzST7DWlj99KOF/cg==")],
            ..EXAMPLE
        };
        let query = sign(request, Some("TOKEN/+="));
        assert!(
            query.ends_with("=3b96a06ef3d664cc94621c21516ccc95bee663c0348cc2ee518e14c062a18b2d"),
            "{query}"
        );
    }
}
