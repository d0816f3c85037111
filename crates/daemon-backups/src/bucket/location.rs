//! Builds the URLs of a bucket's objects from the configured endpoint.

use strongroom_aws::percent_encoded;
use ureq::http::Uri;
use ureq::http::uri::{Authority, InvalidUri};

/// The parts that the URLs of all objects in a bucket share.
#[derive(Debug)]
pub(super) struct Location {
    pub(super) scheme: &'static str,
    /// The host, followed by the port unless that is the scheme's default. This must equal the `Host` header
    /// that the HTTP client sends, because the signature covers that header.
    pub(super) host: String,
    /// The path before the object key. It ends with a slash.
    base_path: String,
}

/// The reasons why an endpoint and a bucket name don't form a valid URL.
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
    /// Parses an endpoint, ignoring its user information, query and fragment. The bucket's name becomes part
    /// of the host if `virtual_host` is true, and part of the path otherwise.
    pub(super) fn new(endpoint: &str, bucket: &str, virtual_host: bool) -> Result<Self, EndpointError> {
        let uri: Uri = endpoint.trim().parse()?;
        let (scheme, default_port) = match uri.scheme_str() {
            Some("https") => ("https", 443),
            Some("http") => ("http", 80),
            _ => return Err(EndpointError::Scheme),
        };

        let Some(authority) = uri.authority().filter(|authority| !authority.host().is_empty()) else {
            return Err(EndpointError::Scheme);
        };
        let host = host_header(authority, default_port)?;
        let path = uri.path().strip_suffix('/').unwrap_or(uri.path());

        if !virtual_host {
            return Ok(Self { scheme, host, base_path: format!("{path}/{}/", percent_encoded(bucket)) });
        }

        // Allow only characters that are safe in a host name. Others could redirect the URL to another host
        // or another bucket.
        if !bucket.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-' | b'_')) {
            return Err(EndpointError::BucketName);
        }
        Ok(Self { scheme, host: format!("{bucket}.{host}"), base_path: format!("{path}/") })
    }

    /// Returns the percent-encoded path of an object. Dot segments are resolved here (RFC 3986 section
    /// 5.2.4), because a proxy that resolved them later would invalidate the signature.
    pub(super) fn object_path(&self, key: &str) -> String {
        // Skip the empty segment before the leading slash.
        let base_segments = self.base_path.split_terminator('/').skip(1);
        let key_segments: Vec<String> = key.split('/').map(percent_encoded).collect();

        let mut segments = Vec::new();
        for segment in base_segments.chain(key_segments.iter().map(String::as_str)) {
            match segment {
                "." => {}
                ".." => {
                    segments.pop();
                }
                _ => segments.push(segment),
            }
        }
        format!("/{}", segments.join("/"))
    }
}

/// Returns the host in lowercase, followed by the port unless that is `default_port`.
fn host_header(authority: &Authority, default_port: u16) -> Result<String, EndpointError> {
    let host = authority.host().to_ascii_lowercase();
    let has_port_text = !authority.as_str().trim_end_matches(':').ends_with(authority.host());

    match authority.port_u16() {
        Some(port) if port != default_port => Ok(format!("{host}:{port}")),
        // `port_u16` also returns `None` for an invalid port, which must not be treated as the default port.
        None if has_port_text => Err(EndpointError::Port),
        _ => Ok(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(endpoint: &str, bucket: &str, virtual_host: bool, key: &str) -> Result<String, EndpointError> {
        let location = Location::new(endpoint, bucket, virtual_host)?;
        Ok(format!("{}://{}{}", location.scheme, location.host, location.object_path(key)))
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
