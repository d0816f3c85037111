//! The HTTPS client with which KMS calls the proxies of external key stores (AWS KMS External Keystore (XKS)
//! Proxy API Specification: <https://github.com/aws/aws-kms-xksproxy-api-spec>).
//!
//! API callers choose a proxy's host name. To keep them from directing requests to arbitrary servers, KMS
//! calls only the hosts in its configuration, at the addresses given there.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::Value;
use strongroom_aws::signature::{ALGORITHM, Signed, TERMINATOR};
use strongroom_aws::{Secret, Timestamp, quoted};
use ureq::config::Config;
use ureq::http::{Response, Uri};
use ureq::tls::TlsConfig;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Body, Error};

use super::SIGNING_SERVICE;
use super::error::ProxyError;
use crate::records::ProxyRecord;

/// The maximum length of a response body, in bytes.
const MAX_RESPONSE_LEN: u64 = 64 * 1024;

/// The configuration of an XKS proxy that KMS may call.
#[derive(Clone, Debug)]
pub struct ProxyAddress {
    /// The host name in the key store's `XksProxyUriEndpoint`.
    pub host: String,
    /// The address at which the proxy listens. KMS doesn't look `host` up in the DNS.
    pub address: SocketAddr,
    /// The TLS settings, including the root certificates that may certify the proxy.
    pub tls: TlsConfig,
    /// The timeout for each request. AWS's timeout is 250 milliseconds.
    pub time_limit: Duration,
}

/// The lowercase host name and the HTTP client of each configured proxy.
pub(crate) struct ProxyClients(Vec<(String, Agent)>);

impl ProxyClients {
    pub(crate) fn new(proxies: &[ProxyAddress]) -> Self {
        Self(proxies.iter().map(|proxy| (proxy.host.to_ascii_lowercase(), new_agent(proxy))).collect())
    }

    /// Posts a signed request to `path` below the proxy's URI path, and returns the JSON response.
    ///
    /// Retries once after a timeout, as AWS does (AWS KMS Developer Guide, "Monitor external key stores":
    /// <https://docs.aws.amazon.com/kms/latest/developerguide/xks-monitoring.html>).
    pub(super) fn call(
        &self,
        proxy: &ProxyRecord,
        secret: &Secret,
        region: &str,
        path: &str,
        body: &Value,
    ) -> Result<Value, ProxyError> {
        let mut result = self.call_once(proxy, secret, region, path, body);
        if result == Err(ProxyError::TimedOut) {
            result = self.call_once(proxy, secret, region, path, body);
        }

        if let Err(error) = &result {
            tracing::warn!(endpoint = proxy.endpoint, path, ?error, "an external key store's proxy failed");
        }
        result
    }

    fn call_once(
        &self,
        proxy: &ProxyRecord,
        secret: &Secret,
        region: &str,
        path: &str,
        body: &Value,
    ) -> Result<Value, ProxyError> {
        let host = proxy.endpoint.strip_prefix("https://").unwrap_or(&proxy.endpoint);
        let agent = self.agent_for(host).ok_or_else(|| ProxyError::Unknown(host.to_owned()))?;
        let path = format!("{}{path}", proxy.path);
        let body = body.to_string();

        // Sign the request with Signature Version 4. The credential scope starts with the timestamp's date,
        // `YYYYMMDD`.
        let timestamp = Timestamp::now().to_amz_date();
        let scope = [&timestamp[..8], region, SIGNING_SERVICE];
        let headers = [("host", host.to_owned()), ("x-amz-date", timestamp.clone())];
        let signed =
            Signed { method: "POST", path: &path, query: "", headers: &headers, body: body.as_bytes() };
        let signature = signed.signature(secret.expose(), scope, &timestamp);
        let authorization = format!(
            "{ALGORITHM} Credential={}/{}/{TERMINATOR}, SignedHeaders={}, Signature={signature}",
            proxy.access_key,
            scope.join("/"),
            signed.names()
        );

        let response = agent
            .post(format!("https://{host}{path}"))
            .header("content-type", "application/json")
            .header("x-amz-date", &timestamp)
            .header("authorization", &authorization)
            .send(body.as_bytes())
            .map_err(transport_error)?;
        read_response(response)
    }

    fn agent_for(&self, host: &str) -> Option<&Agent> {
        let (_, agent) = self.0.iter().find(|(configured, _)| configured.eq_ignore_ascii_case(host))?;
        Some(agent)
    }
}

/// Returns the JSON body of a successful response, or the error that the proxy reports.
fn read_response(response: Response<Body>) -> Result<Value, ProxyError> {
    let status = response.status().as_u16();
    let reader = response.into_body().into_with_config().limit(MAX_RESPONSE_LEN);
    let bytes = reader.read_to_vec().map_err(transport_error)?;
    let body: Value = serde_json::from_slice(&bytes).map_err(|_| ProxyError::Invalid)?;
    if status == 200 {
        return Ok(body);
    }

    let name = body["errorName"].as_str().unwrap_or_default();
    let message = body["errorMessage"].as_str().unwrap_or_default();
    // KMS doesn't pass the proxy's message on to its callers, so the log is the only place to find it.
    tracing::info!(status, "the proxy responds with {}: {}", quoted(name), quoted(message));
    Err(name.parse().map_or(ProxyError::Invalid, ProxyError::Refused))
}

/// Creates an HTTP client that connects only to the configured address: it follows no redirects, and ignores
/// HTTP proxies in the environment.
fn new_agent(proxy: &ProxyAddress) -> Agent {
    let config = Agent::config_builder()
        .tls_config(proxy.tls.clone())
        .http_status_as_error(false)
        .max_redirects(0)
        .max_redirects_will_error(false)
        .proxy(None)
        .timeout_global(Some(proxy.time_limit))
        .build();
    Agent::with_parts(config, DefaultConnector::default(), FixedResolver(proxy.address))
}

/// A resolver that returns the same address for every host name.
#[derive(Debug)]
struct FixedResolver(SocketAddr);

impl Resolver for FixedResolver {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let mut addresses = self.empty();
        addresses.push(self.0);
        Ok(addresses)
    }
}

fn transport_error(error: Error) -> ProxyError {
    match error {
        Error::Timeout(_) => ProxyError::TimedOut,
        Error::Io(io) if io.kind() == ErrorKind::TimedOut => ProxyError::TimedOut,
        // A certificate that the TLS handshake rejects arrives as an I/O error of the kind `InvalidData`.
        Error::Io(io) if io.kind() == ErrorKind::InvalidData => ProxyError::Tls,
        Error::Rustls(_) | Error::Tls(_) => ProxyError::Tls,
        Error::BodyExceedsLimit(_) | Error::Protocol(_) | Error::Http(_) => ProxyError::Invalid,
        _ => ProxyError::Unreachable,
    }
}
