//! The URLs of a bucket's objects.

use strongroom_aws::percent_encoded;
use ureq::http::Uri;
use ureq::http::uri::InvalidUri;

/// The parts that the URLs of all objects share.
#[derive(Debug)]
pub(super) struct Location {
    pub(super) scheme: &'static str,
    /// The host, with the port unless it's the scheme's default. The HTTP client sends it so, and the
    /// signature covers it.
    pub(super) host: String,
    /// Ends with a slash.
    path: String,
}

/// Why an endpoint and a bucket's name make no URL.
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    #[error(
        "{0}: write a URL such as https://s3.eu-central-1.amazonaws.com, with an international name in Punycode"
    )]
    Invalid(#[from] InvalidUri),
    #[error("it must begin with https:// or http:// and a host")]
    Scheme,
    #[error("its port must be a number up to 65535")]
    Port,
    #[error(
        "with virtual_host, the bucket's name may only have lower-case letters, digits, dots and hyphens"
    )]
    BucketName,
}

impl Location {
    /// Ignores the credentials, the query and the fragment of the endpoint.
    pub(super) fn new(endpoint: &str, bucket: &str, virtual_host: bool) -> Result<Self, EndpointError> {
        let uri: Uri = endpoint.trim().parse()?;
        let (scheme, default_port) = match uri.scheme_str() {
            Some("https") => ("https", 443),
            Some("http") => ("http", 80),
            _ => return Err(EndpointError::Scheme),
        };
        let authority = uri.authority().filter(|authority| !authority.host().is_empty());
        let authority = authority.ok_or(EndpointError::Scheme)?;
        let mut host = authority.host().to_ascii_lowercase();
        match authority.port_u16() {
            Some(port) if port != default_port => host = format!("{host}:{port}"),
            None if !authority.as_str().trim_end_matches(':').ends_with(authority.host()) => {
                return Err(EndpointError::Port);
            }
            _ => {}
        }
        let path = uri.path().strip_suffix('/').unwrap_or(uri.path());
        if !virtual_host {
            return Ok(Self { scheme, host, path: format!("{path}/{}/", percent_encoded(bucket)) });
        }
        // Any other character could name another host, or another bucket.
        if !bucket.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'_')) {
            return Err(EndpointError::BucketName);
        }
        Ok(Self { scheme, host: format!("{bucket}.{host}"), path: format!("{path}/") })
    }

    /// Returns the percent-encoded path of an object. It has no dot segments (RFC 3986 section 5.2.4), since
    /// a proxy may remove them, which would break the signature.
    pub(super) fn path_of(&self, key: &str) -> String {
        let encoded: Vec<String> = key.split('/').map(percent_encoded).collect();
        let mut segments = Vec::new();
        for segment in self.path.split_terminator('/').skip(1).chain(encoded.iter().map(String::as_str)) {
            match segment {
                "." => {}
                ".." => drop(segments.pop()),
                _ => segments.push(segment),
            }
        }
        format!("/{}", segments.join("/"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(endpoint: &str, bucket: &str, virtual_host: bool, key: &str) -> Result<String, EndpointError> {
        let location = Location::new(endpoint, bucket, virtual_host)?;
        Ok(format!("{}://{}{}", location.scheme, location.host, location.path_of(key)))
    }

    #[test]
    fn endpoints_are_normalized() {
        for (endpoint, expected) in [
            ("https://s3.example", "https://s3.example/b/k"),
            (" HTTPS://S3.Example:443/ ", "https://s3.example/b/k"),
            ("http://s3.example:443", "http://s3.example:443/b/k"),
            ("http://[::1]:9000/", "http://[::1]:9000/b/k"),
            ("https://user:password@s3.example/v1/s3?tenant=1#top", "https://s3.example/v1/s3/b/k"),
        ] {
            assert_eq!(url(endpoint, "b", false, "k").unwrap(), expected);
        }
        assert_eq!(
            url("https://s3.example:8443/v1/", "b", true, "k").unwrap(),
            "https://b.s3.example:8443/v1/k"
        );
        assert_eq!(url("https://s3.example", "b", true, "k").unwrap(), "https://b.s3.example/k");
    }

    #[test]
    fn names_and_keys_are_escaped() {
        for (bucket, key, expected) in [
            ("tenant:b", "a b/é+?.image", "tenant%3Ab/a%20b/%C3%A9%2B%3F.image"),
            ("//other.example", "/k", "%2F%2Fother.example//k"),
            ("b", "./one/../two/k", "b/two/k"),
        ] {
            assert_eq!(url("http://s3", bucket, false, key).unwrap(), format!("http://s3/{expected}"));
        }
    }

    #[test]
    fn invalid_endpoints_name_their_cause() {
        let refusal = |endpoint, bucket| url(endpoint, bucket, true, "k").unwrap_err();
        assert!(matches!(refusal("s3.example", "b"), EndpointError::Scheme));
        assert!(matches!(refusal("ftp://s3.example", "b"), EndpointError::Scheme));
        assert!(matches!(refusal("https://s3 example", "b"), EndpointError::Invalid(_)));
        assert!(matches!(refusal("https://s3.example:70000", "b"), EndpointError::Port));
        assert!(matches!(refusal("https://s3.example", "other.example/"), EndpointError::BucketName));
    }
}
