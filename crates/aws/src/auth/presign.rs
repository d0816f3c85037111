//! Presigned URLs for S3 (Amazon S3 API Reference, "Authenticating Requests: Using Query Parameters").

use std::time::Duration;

use crate::protocol::parameters::{Parameters, SIGNATURE};
use crate::signature::{ALGORITHM, Signed, TERMINATOR};
use crate::{Secret, Timestamp};

/// An access key, with a session token if it's temporary.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The access key ID.
    pub key: String,
    /// The secret access key.
    pub secret: Secret,
    /// The session token.
    pub token: Option<Secret>,
}

/// A request to S3. The signature doesn't cover its body.
#[derive(Clone, Copy, Debug)]
pub struct Presign<'a> {
    /// The method.
    pub method: &'a str,
    /// The value of the header `Host`.
    pub host: &'a str,
    /// The path, percent-encoded.
    pub path: &'a str,
    /// The parameters of the operation, not encoded.
    pub query: &'a [(&'a str, &'a str)],
    /// Further headers to sign, with names in lower case.
    pub headers: &'a [(&'a str, &'a str)],
    /// The region of the bucket.
    pub region: &'a str,
    /// How long the URL is valid.
    pub lifetime: Duration,
}

impl Presign<'_> {
    /// Returns the query of the URL, with the signature.
    pub fn signed_query(&self, credentials: &Credentials, now: Timestamp) -> String {
        let instant = now.to_instant();
        let scope = [&instant[.."20130524".len()], self.region, "s3"];
        let headers = self.headers.iter().copied().chain([("host", self.host)]);
        let mut headers: Vec<_> = headers.map(|(name, value)| (name, value.to_owned())).collect();
        headers.sort_unstable();
        let signed = Signed { method: self.method, path: self.path, query: "", headers: &headers, body: b"" };

        let credential = format!("{}/{}/{TERMINATOR}", credentials.key, scope.join("/"));
        let authentication = [
            ("X-Amz-Algorithm", ALGORITHM),
            ("X-Amz-Credential", &credential),
            ("X-Amz-Date", &instant),
            ("X-Amz-Expires", &self.lifetime.as_secs().to_string()),
            ("X-Amz-SignedHeaders", &signed.names()),
        ];
        let token = credentials.token.as_ref().map(|token| ("X-Amz-Security-Token", token.expose()));
        let all = authentication.iter().chain(&token).chain(self.query);
        let query = Parameters(all.map(|&(name, value)| (name.into(), value.into())).collect()).canonical();

        let signed = Signed { query: &query, ..signed };
        let signature = signed.signature_with(
            crate::signature::UNSIGNED_PAYLOAD,
            credentials.secret.expose(),
            scope,
            &instant,
        );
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
