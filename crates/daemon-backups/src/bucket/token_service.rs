//! The HTTP client for the AWS Security Token Service (STS), which exchanges a web identity token for
//! temporary credentials.

use std::path::Path;

use bytes::Bytes;
use reqsign_core::{Error, HttpSend};
use strongroom_aws::https::{CaFileError, HandshakeFailure, handshake_failure};
use ureq::Agent;
use ureq::http::{Request, Response};

use super::agent;

/// The maximum length of a response body, in bytes.
const MAX_RESPONSE_LEN: u64 = 64 * 1024;

/// A client that trusts both the bucket's `ca_file` and the system's CAs. It needs both because a bucket
/// whose certificate comes from a private CA may still use credentials from the public STS.
#[derive(Debug)]
pub(super) struct TokenService {
    agent: Agent,
    /// The client that retries with the system's trust store if `agent` doesn't trust the server. It exists
    /// only if `agent` uses a `ca_file`, and the system's trust store can be loaded.
    fallback: Option<Agent>,
}

impl TokenService {
    pub(super) fn new(ca_file: Option<&Path>) -> Result<Self, CaFileError> {
        let agent = agent::new(ca_file)?;
        let fallback = if ca_file.is_some() { agent::new(None).ok() } else { None };
        Ok(Self { agent, fallback })
    }

    fn send(&self, request: Request<Vec<u8>>) -> Result<Response<Bytes>, ureq::Error> {
        let mut result = self.agent.run(request.clone());
        if let Err(error) = &result
            && let Some(fallback) = &self.fallback
            && matches!(handshake_failure(error), Some(HandshakeFailure::Trust))
        {
            result = fallback.run(request);
        }

        let (head, mut body) = result?.into_parts();
        let body = body.with_config().limit(MAX_RESPONSE_LEN).read_to_vec()?;
        Ok(Response::from_parts(head, body.into()))
    }
}

impl HttpSend for TokenService {
    async fn http_send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        self.send(request.map(|body| body.to_vec())).map_err(|error| Error::unexpected(error.to_string()))
    }
}
