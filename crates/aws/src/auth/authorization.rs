//! Parses the fields that Signature Version 4 adds to a request, in the `Authorization` header or in the
//! query of a presigned URL.

use std::fmt;

use thiserror::Error;

use super::signature::{ALGORITHM, TERMINATOR};
use crate::protocol::parameters::{Parameters, SIGNATURE};

/// A request's claim about who signed it, and with which scope. Parsing doesn't verify the claim.
pub(crate) struct Authorization<'a> {
    pub(crate) access_key: &'a str,
    /// The day for which the signing key was derived, as `YYYYMMDD`.
    pub(crate) day: &'a str,
    pub(crate) region: &'a str,
    pub(crate) service: &'a str,
    /// The names of the signed headers, in lower case and sorted.
    pub(crate) signed_headers: Vec<&'a str>,
    /// The signature in hexadecimal.
    pub(crate) signature: &'a str,
    /// The query, if the request is a presigned URL.
    pub(crate) presigned: Option<&'a Parameters>,
}

/// A syntax error in an `Authorization` header or a presigned URL. The message has no subject, because the
/// caller prefixes it with "The header Authorization, or the query of the presigned URL,".
#[derive(Debug, Error)]
pub(crate) enum AuthorizationError {
    #[error("doesn't begin with {ALGORITHM}")]
    UnknownAlgorithm,
    #[error("has no {0}")]
    MissingField(&'static str),
    #[error("has a Credential that isn't KEY/DAY/REGION/SERVICE/{TERMINATOR}")]
    MalformedCredential,
}

impl<'a> Authorization<'a> {
    /// Parses the value of an `Authorization` header, which has the form
    /// `ALGORITHM Credential=KEY/DAY/REGION/SERVICE/aws4_request, SignedHeaders=NAME;NAME, Signature=HEX`.
    pub(crate) fn parse(header: &'a str) -> Result<Self, AuthorizationError> {
        let fields = header.strip_prefix(ALGORITHM).ok_or(AuthorizationError::UnknownAlgorithm)?;

        let credential = header_field(fields, "Credential")?;
        let signed_headers = header_field(fields, "SignedHeaders")?;
        let signature = header_field(fields, "Signature")?;
        Self::from_fields(credential, signed_headers, signature)
    }

    /// Parses the query of a presigned URL. Returns `None` if the query has no signature.
    pub(crate) fn presigned(query: &'a Parameters) -> Option<Result<Self, AuthorizationError>> {
        let signature = query.get(SIGNATURE)?;
        let credential = query.get("X-Amz-Credential").unwrap_or_default();
        let signed_headers = query.get("X-Amz-SignedHeaders").unwrap_or_default();

        let parsed = Self::from_fields(credential, signed_headers, signature);
        Some(parsed.map(|authorization| Self { presigned: Some(query), ..authorization }))
    }

    fn from_fields(
        credential: &'a str,
        signed_headers: &'a str,
        signature: &'a str,
    ) -> Result<Self, AuthorizationError> {
        let parts: Vec<_> = credential.split('/').collect();
        let [access_key, day, region, service, TERMINATOR] = parts[..] else {
            return Err(AuthorizationError::MalformedCredential);
        };

        Ok(Self {
            access_key,
            day,
            region,
            service,
            signed_headers: signed_headers.split(';').collect(),
            signature,
            presigned: None,
        })
    }
}

/// Returns the value of a field in a comma-separated list of `Name=value` pairs.
fn header_field<'a>(fields: &'a str, name: &'static str) -> Result<&'a str, AuthorizationError> {
    fields
        .split(',')
        .find_map(|field| field.trim().strip_prefix(name)?.strip_prefix('='))
        .ok_or(AuthorizationError::MissingField(name))
}

/// Shows only the access key and the scope, so that the signature stays out of debug output.
impl fmt::Debug for Authorization<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}/{}/{}", self.access_key, self.day, self.region, self.service)
    }
}
