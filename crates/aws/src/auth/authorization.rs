//! What AWS signature version 4 adds to a request: the header `Authorization`, or parameters of a presigned
//! URL.

use std::fmt;

use crate::protocol::parameters::{Parameters, SIGNATURE};
use crate::signature::{ALGORITHM, TERMINATOR};

/// Who signed a request and how, which isn't verified yet.
pub(crate) struct Authorization<'a> {
    pub(crate) access_key: &'a str,
    /// The day of the signing key, `YYYYMMDD`.
    pub(crate) day: &'a str,
    pub(crate) region: &'a str,
    pub(crate) service: &'a str,
    /// The names of the signed headers, in lower case and sorted.
    pub(crate) signed_headers: Vec<&'a str>,
    /// The signature in hexadecimal.
    pub(crate) signature: &'a str,
    /// The query of a presigned URL.
    pub(crate) presigned: Option<&'a Parameters>,
}

impl<'a> Authorization<'a> {
    /// Parses the header.
    ///
    /// # Errors
    ///
    /// What is wrong with the header, in words that follow its name.
    pub(crate) fn parse(header: &'a str) -> Result<Self, String> {
        let fields =
            header.strip_prefix(ALGORITHM).ok_or_else(|| format!("doesn't begin with {ALGORITHM}"))?;
        let field = |name: &str| {
            fields
                .split(',')
                .find_map(|field| field.trim().strip_prefix(name)?.strip_prefix('='))
                .ok_or_else(|| format!("has no {name}"))
        };
        Self::of(field("Credential")?, field("SignedHeaders")?, field("Signature")?)
    }

    /// Reads the query of a presigned URL. Returns `None` if it has no signature.
    ///
    /// # Errors
    ///
    /// As [`Authorization::parse`].
    pub(crate) fn presigned(query: &'a Parameters) -> Option<Result<Self, String>> {
        let signature = query.get(SIGNATURE)?;
        let part = |name| query.get(name).unwrap_or_default();
        let read = Self::of(part("X-Amz-Credential"), part("X-Amz-SignedHeaders"), signature);
        Some(read.map(|read| Self { presigned: Some(query), ..read }))
    }

    fn of(credential: &'a str, signed_headers: &'a str, signature: &'a str) -> Result<Self, String> {
        let [access_key, day, region, service, TERMINATOR] = credential.split('/').collect::<Vec<_>>()[..]
        else {
            return Err(format!("has a Credential that isn't KEY/DAY/REGION/SERVICE/{TERMINATOR}"));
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

impl fmt::Debug for Authorization<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}/{}/{}", self.access_key, self.day, self.region, self.service)
    }
}
