//! A minimal HTTP client for the AWS API, with limits on the duration of a call and the size of its response.

use std::env;
use std::net::ToSocketAddrs;
use std::path::Path;
use std::time::Duration;

use strongroom_aws::https::{self, HandshakeFailure};
use ureq::Agent;
use ureq::http::Uri;

use crate::error::{CliError, ErrorCode};

/// The time limit for a whole call, from connecting to reading the response.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum length of a response's body, in bytes.
const MAX_RESPONSE_LEN: u64 = 4 * 1024 * 1024;
/// The environment variable that names a file with the CAs to trust instead of the system's.
const CA_BUNDLE_VARIABLE: &str = "AWS_CA_BUNDLE";

/// The address of the AWS API.
#[derive(Debug)]
pub(super) struct Endpoint {
    /// The value of the `host` header: `HOST` or `HOST:PORT`.
    pub(super) authority: String,
    scheme: &'static str,
    /// The host name or IP address, without the brackets of IPv6.
    pub(super) host: String,
    port: u16,
}

impl Endpoint {
    /// Parses a URL of the form `http://HOST[:PORT][/]` or `https://HOST[:PORT][/]`.
    pub(super) fn parse(url: &str) -> Result<Self, CliError> {
        let uri: Uri = url.parse().map_err(|_| invalid_url(url, "because it isn't a URL"))?;
        let (scheme, default_port) = match uri.scheme_str() {
            Some("http") => ("http", 80),
            Some("https") => ("https", 443),
            _ => return Err(invalid_url(url, "because the AWS API is served over HTTP or HTTPS")),
        };
        let Some(host) = uri.host().filter(|host| !host.is_empty()) else {
            return Err(invalid_url(url, "because it has no host"));
        };

        // The authority is rebuilt from the host and the port. If the result differs from the original, the
        // URL has a user name or an invalid port, and is rejected.
        let authority = uri.port_u16().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"));
        let has_plain_authority = uri.authority().is_some_and(|original| original.as_str() == authority);
        if !has_plain_authority || uri.path_and_query().is_some_and(|path| path != "/") {
            return Err(invalid_url(url, "because it must contain only a host and a port up to 65535"));
        }

        let port = uri.port_u16().unwrap_or(default_port);
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        Ok(Self { authority, scheme, host, port })
    }

    /// Returns whether the host resolves only to loopback addresses.
    pub(super) fn is_loopback(&self) -> bool {
        (self.host.as_str(), self.port)
            .to_socket_addrs()
            .is_ok_and(|mut addresses| addresses.all(|address| address.ip().is_loopback()))
    }

    /// Sends a POST request to `/`, and returns the status code and the body of the response.
    pub(super) fn post(&self, headers: &[(String, String)], body: &str) -> Result<(u16, String), CliError> {
        let url = format!("{}://{}/", self.scheme, self.authority);
        let mut request = self.agent()?.post(url).header("host", &self.authority);
        for (name, value) in headers {
            request = request.header(name, value);
        }

        let mut response = request.send(body).map_err(|error| self.call_error(&error))?;
        let limited_body = response.body_mut().with_config().limit(MAX_RESPONSE_LEN);
        let text = limited_body.read_to_string().map_err(|error| self.call_error(&error))?;
        Ok((response.status().as_u16(), text))
    }

    fn agent(&self) -> Result<Agent, CliError> {
        // Redirects are off because the signature is valid only for this address. Proxies are off because
        // they would see the signed request.
        let mut config = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .max_redirects_will_error(false)
            .proxy(None)
            .timeout_global(Some(CALL_TIMEOUT));

        if self.scheme == "https" {
            let bundle = env::var(CA_BUNDLE_VARIABLE).unwrap_or_default();
            let bundle_file = Some(bundle.trim()).filter(|file| !file.is_empty()).map(Path::new);
            let tls = https::tls(bundle_file, CA_BUNDLE_VARIABLE)
                .map_err(|error| CliError::new(ErrorCode::File, error.to_string()))?;
            config = config.tls_config(tls);
        }
        Ok(Agent::from(config.build()))
    }

    /// Converts the error of a call into a message with advice for its likely cause.
    fn call_error(&self, error: &ureq::Error) -> CliError {
        let (problem, hint) = match https::handshake_failure(error) {
            Some(HandshakeFailure::Name) => (
                "has a certificate for other host names",
                "add this name to host_names in the [aws] section of its configuration, and restart the \
                 daemon",
            ),
            Some(HandshakeFailure::Trust) => (
                "isn't trusted",
                "set AWS_CA_BUNDLE to a copy of authorities/customerCA.crt from the daemon's data directory",
            ),
            Some(HandshakeFailure::NoTls) => (
                "doesn't speak TLS",
                "use http://, or set https = true in the [aws] section of its configuration, and restart \
                 the daemon",
            ),
            None => (
                "doesn't respond",
                "start the daemon there with --aws, or pass another address with --endpoint. With sudo, a \
                 temporary cluster is found only at the default address: use `strongroom run --aws \
                 127.0.0.1:5556`",
            ),
        };

        let message = format!("the AWS API at {} {problem} ({error}): {hint}", self.authority);
        CliError::new(ErrorCode::Aws, message)
    }
}

fn invalid_url(url: &str, reason: &str) -> CliError {
    let message = format!("--endpoint {url:?} can't be used, {reason}: write http://HOST:PORT");
    CliError::new(ErrorCode::Usage, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_read() {
        let read = |url: &str| Endpoint::parse(url).ok().map(|at| (at.host, at.port));
        assert_eq!(read("http://127.0.0.1:5556/"), Some(("127.0.0.1".to_owned(), 5556)));
        assert_eq!(read("http://[::1]:5"), Some(("::1".to_owned(), 5)));
        assert_eq!(read("http://host"), Some(("host".to_owned(), 80)));
        assert_eq!(read("https://host"), Some(("host".to_owned(), 443)));
        for wrong in [
            "127.0.0.1:5556",
            "ftp://h",
            "http://",
            "http://h:x",
            "http://h/path",
            "http://h/?query",
            "http://h:99999",
            "http://user@h",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
        assert!(Endpoint::parse("http://127.0.0.1:1").unwrap().is_loopback());
        assert!(!Endpoint::parse("http://192.0.2.1:1").unwrap().is_loopback());
    }
}
