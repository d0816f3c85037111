//! The client of external key stores' proxies (AWS KMS External Keystore (XKS) Proxy API Specification:
//! <https://github.com/aws/aws-kms-xksproxy-api-spec>).
//!
//! Callers of the API choose a proxy's host name, so KMS only calls those in the configuration, at the
//! addresses given there.

use std::fmt;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use serde_json::{Value, json};
use strongroom_aws::signature::{ALGORITHM, Signed, TERMINATOR};
use strongroom_aws::{Caller, Secret, Timestamp, request_id, shown};
use ureq::config::Config;
use ureq::http::Uri;
use ureq::tls::TlsConfig;
use ureq::unversioned::resolver::{ResolvedSocketAddrs, Resolver};
use ureq::unversioned::transport::{DefaultConnector, NextTimeout};
use ureq::{Agent, Error};

use crate::records::ProxyRecord;

use super::error::ProxyError;

/// The greatest length of an answer, in bytes.
const MAX_ANSWER: u64 = 64 * 1024;
/// The name of the service in the scope of signatures.
const SERVICE: &str = "kms-xks-proxy";

/// A proxy that KMS may call.
#[derive(Clone, Debug)]
pub struct ProxyAddress {
    /// The host name in the key store's `XksProxyUriEndpoint`.
    pub host: String,
    /// Where it listens.
    pub address: SocketAddr,
    /// Who can certify it.
    pub tls: TlsConfig,
    /// The time limit for each call. AWS has 250 milliseconds.
    pub time_limit: Duration,
}

/// The clients of all proxies.
pub(crate) struct Proxies(Vec<(String, Agent)>);

impl Proxies {
    pub(crate) fn new(proxies: &[ProxyAddress]) -> Self {
        Self(proxies.iter().map(|proxy| (proxy.host.to_ascii_lowercase(), agent(proxy))).collect())
    }

    /// Calls an operation of a proxy, and calls once more if it's late, as AWS does (AWS KMS Developer Guide,
    /// "Monitor external key stores":
    /// <https://docs.aws.amazon.com/kms/latest/developerguide/xks-monitoring.html>).
    pub(crate) fn call(
        &self,
        proxy: &ProxyRecord,
        secret: &Secret,
        region: &str,
        path: &str,
        body: &Value,
    ) -> Result<Value, ProxyError> {
        let call = || self.call_once(proxy, secret, region, path, body);
        let answer = match call() {
            Err(ProxyError::TimedOut) => call(),
            answer => answer,
        };
        answer.inspect_err(|error| {
            tracing::warn!(endpoint = proxy.endpoint, path, ?error, "an external key store's proxy failed");
        })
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
        let known = self.0.iter().find(|(known, _)| known.eq_ignore_ascii_case(host));
        let (_, agent) = known.ok_or_else(|| ProxyError::Unknown(host.to_owned()))?;
        let (path, body) = (format!("{}{path}", proxy.path), body.to_string());
        let instant = Timestamp::now().to_instant();
        let headers = [("host", host.to_owned()), ("x-amz-date", instant.clone())];
        let signed =
            Signed { method: "POST", path: &path, query: "", headers: &headers, body: body.as_bytes() };
        let scope = [&instant[..8], region, SERVICE];
        let signature = signed.signature(secret.expose(), scope, &instant);
        let authorization = format!(
            "{ALGORITHM} Credential={}/{}/{TERMINATOR}, SignedHeaders={}, Signature={signature}",
            proxy.access_key,
            scope.join("/"),
            signed.names()
        );
        let answer = agent
            .post(format!("https://{host}{path}"))
            .header("content-type", "application/json")
            .header("x-amz-date", &instant)
            .header("authorization", &authorization)
            .send(body.as_bytes())
            .map_err(|error| failure(&error))?;
        let status = answer.status().as_u16();
        let text = answer
            .into_body()
            .into_with_config()
            .limit(MAX_ANSWER)
            .read_to_vec()
            .map_err(|error| failure(&error))?;
        let answer: Value = serde_json::from_slice(&text).map_err(|_| ProxyError::Invalid)?;
        if status == 200 {
            return Ok(answer);
        }
        let text = |member: &str| answer[member].as_str().unwrap_or_default();
        let (name, message) = (text("errorName"), text("errorMessage"));
        // KMS doesn't pass the message on to its callers.
        tracing::info!(status, "the proxy answers {}: {}", shown(name), shown(message));
        Err(name.parse().map_or(ProxyError::Invalid, ProxyError::Refused))
    }
}

/// Returns `requestMetadata` for a call.
pub(crate) fn metadata(operation: &str, caller: Option<&Caller>, key: Option<&str>) -> Value {
    let mut metadata = json!({"kmsRequestId": request_id(), "kmsOperation": operation});
    if let Some(caller) = caller {
        metadata["awsPrincipalArn"] = caller.arn().into();
        metadata["kmsRequestId"] = caller.request_id.as_str().into();
    }
    if let Some(key) = key {
        metadata["kmsKeyArn"] = key.into();
    }
    metadata
}

fn agent(proxy: &ProxyAddress) -> Agent {
    let config = Agent::config_builder()
        .tls_config(proxy.tls.clone())
        .http_status_as_error(false)
        .max_redirects(0)
        .max_redirects_will_error(false)
        .proxy(None)
        .timeout_global(Some(proxy.time_limit))
        .build();
    Agent::with_parts(config, DefaultConnector::default(), At(proxy.address))
}

/// Resolves every name to one address.
#[derive(Clone, Copy)]
struct At(SocketAddr);

impl Resolver for At {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        let mut addresses = self.empty();
        addresses.push(self.0);
        Ok(addresses)
    }
}

impl fmt::Debug for At {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "At({})", self.0)
    }
}

fn failure(error: &Error) -> ProxyError {
    match error {
        Error::Timeout(_) => ProxyError::TimedOut,
        Error::Io(io) if io.kind() == ErrorKind::TimedOut => ProxyError::TimedOut,
        // rustls reports a certificate that it rejects as invalid data.
        Error::Io(io) if io.kind() == ErrorKind::InvalidData => ProxyError::Tls,
        Error::Rustls(_) | Error::Tls(_) => ProxyError::Tls,
        Error::BodyExceedsLimit(_) | Error::Protocol(_) | Error::Http(_) => ProxyError::Invalid,
        _ => ProxyError::Unreachable,
    }
}
