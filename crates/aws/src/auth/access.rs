//! Access control. If credentials are configured, calls must be signed with AWS Signature Version 4. Without
//! credentials, any client that reaches the port can call the APIs.

use std::net::IpAddr;

use hyper::HeaderMap;
use strongroom_http::HttpRequest;
use strongroom_model::{AwsService, DateTime};
use subtle::ConstantTimeEq;

use super::authorization::{Authorization, AuthorizationError};
use super::expected_signature::expected_signature;
use crate::caller::{BASE32, Origin};
use crate::config::{ApiConfig, Credential};
use crate::protocol::parameters::Parameters;
use crate::{AccountId, Api, Caller, Exception, Identity, Region, Timestamp, s3, sts};

/// The maximum difference between the time of a signature and the daemon's clock, in seconds.
const MAX_CLOCK_SKEW_SECONDS: i64 = 300;
/// How long a presigned URL is valid, in seconds. The value is fixed because STS ignores `X-Amz-Expires`.
const PRESIGNED_URL_LIFETIME_SECONDS: i64 = 900;

/// The configured rules that decide who can call the APIs.
pub struct Access {
    credentials: Vec<Credential>,
    default_account: AccountId,
    default_region: Region,
    host_names: Vec<String>,
}

impl Access {
    /// Takes the access rules from a configuration.
    pub fn new(config: ApiConfig) -> Self {
        Self {
            credentials: config.credentials,
            default_account: config.account,
            default_region: config.region,
            host_names: config.host_names,
        }
    }

    /// Checks that the sender of a request may call the API, and returns the sender's identity.
    ///
    /// # Errors
    ///
    /// Fails if the region is invalid, or if the signature is missing or wrong. Without configured
    /// credentials, the host name is checked instead of the signature.
    pub fn authorize(
        &self,
        request: &HttpRequest<'_>,
        api: &Api,
        request_id: &str,
    ) -> Result<Caller, Exception> {
        let query = Parameters::from_query(request.query);
        let parsed = match single_header(request.headers, "authorization")? {
            Some(header) => Some(Authorization::parse(header)),
            None => Authorization::presigned(&query),
        };
        // Treat a malformed signature as missing here. If credentials are configured, `verify` rejects it
        // below.
        let authorization = parsed.as_ref().and_then(|parsed| parsed.as_ref().ok());
        let access_key = authorization.map(|authorization| authorization.access_key);

        let (account, identity) = if self.credentials.is_empty() {
            self.check_host(request.headers, api)?;
            let account = access_key.and_then(|key| unverified_account(key, request.headers));
            (account.unwrap_or_else(|| self.default_account.clone()), None)
        } else {
            self.verify(request, api, parsed.as_ref(), Timestamp::now())
                .map_err(|error| adapt_for_kms(api, error))?
        };

        let origin = Origin {
            address: Some(request.peer),
            agent: single_header(request.headers, "user-agent")?.unwrap_or_default().to_owned(),
            access_key: access_key.unwrap_or_default().to_owned(),
        };
        let region = match authorization {
            Some(authorization) => authorization.region.parse::<Region>().map_err(|error| {
                api.invalid(format!("The region that the request is signed for: {error}."))
            })?,
            None => self.default_region.clone(),
        };

        Ok(Caller {
            account,
            region,
            identity,
            request_id: request_id.to_owned(),
            origin,
            chosen_signature: None,
        })
    }

    /// Checks the `Host` header of an unverified call. Without this check, a web page could call the API
    /// through a DNS name that resolves to the API's address (DNS rebinding).
    fn check_host(&self, headers: &HeaderMap, api: &Api) -> Result<(), Exception> {
        let host = single_header(headers, "host")?.unwrap_or_default();
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
            _ => host,
        };
        let name = name.to_ascii_lowercase();

        let is_address = name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        if is_address
            || name == "localhost"
            || name.ends_with(".localhost")
            || self.host_names.iter().any(|known| known.eq_ignore_ascii_case(&name))
        {
            return Ok(());
        }

        Err(api.denied(
            "The AWS API doesn't accept this host name. Use its address or localhost, or add the name to host_names in \
             the section [aws] of the daemon's configuration.",
        ))
    }

    /// Verifies the signature of a request, and returns the account and the identity of its access key.
    fn verify(
        &self,
        request: &HttpRequest<'_>,
        api: &Api,
        authorization: Option<&Result<Authorization<'_>, AuthorizationError>>,
        now: Timestamp,
    ) -> Result<(AccountId, Option<Identity>), Exception> {
        let authorization = authorization.ok_or_else(missing_signature)?;
        let authorization = authorization.as_ref().map_err(incomplete_signature)?;

        let credential = self.credential(authorization.access_key)?;
        let session_token = signature_parameter(request, authorization, "X-Amz-Security-Token")?;
        check_session_token(credential, session_token)?;

        check_coverage(request, api, authorization)?;
        let amz_date = signature_parameter(request, authorization, "X-Amz-Date")?.unwrap_or_default();
        check_date(amz_date, authorization, now)?;

        let expected = expected_signature(request, authorization, amz_date, credential.secret_key.expose());
        if !bool::from(expected.as_bytes().ct_eq(authorization.signature.as_bytes())) {
            return Err(invalid_signature(
                "The request signature we calculated does not match the signature you provided. Check your AWS \
                 Secret Access Key and signing method. Consult the service documentation for details.",
            ));
        }

        let account = credential.account.clone().unwrap_or_else(|| self.default_account.clone());
        Ok((account, credential.identity.clone()))
    }

    fn credential(&self, access_key: &str) -> Result<&Credential, Exception> {
        self.credentials.iter().find(|known| known.access_key == access_key).ok_or_else(|| {
            unrecognized_client(
                "This access key is unknown. Use one from the section [aws] of the daemon's configuration.",
            )
        })
    }
}

/// Returns the account that an access key selects when no credentials are configured. The key can be an
/// account ID, or a temporary key from the AWS mocking library moto.
fn unverified_account(access_key: &str, headers: &HeaderMap) -> Option<AccountId> {
    access_key.parse().ok().or_else(|| moto_account(access_key, headers))
}

/// Returns the account of temporary credentials from moto's `AssumeRole`.
///
/// Like AWS, moto encodes the account in the access key, in Base32. The prefix of the session token
/// distinguishes moto's credentials from a developer's real ones. For real credentials, this function returns
/// `None`, so that they select the default account.
fn moto_account(access_key: &str, headers: &HeaderMap) -> Option<AccountId> {
    const TOKEN_PREFIX: &[u8] = b"FQoGZXIvYXdzEBYaD";
    if !headers.get("x-amz-security-token")?.as_bytes().starts_with(TOKEN_PREFIX) {
        return None;
    }

    // The nine digits after `ASIA` hold 45 bits: a leading 1, the 40 bits of the account, and 4 random bits.
    let mut digits = access_key.strip_prefix("ASIA")?.get(..9)?.chars();
    let bits = digits.try_fold(0_u64, |bits, digit| Some(bits << 5 | BASE32.find(digit)? as u64))?;
    format!("{:012}", (bits >> 4).checked_sub(1 << 40)?).parse().ok()
}

/// Converts an authentication error to the form that KMS returns, and leaves other APIs' errors unchanged.
/// AWS's API references specify status 403, but the real KMS was observed to respond with 400.
fn adapt_for_kms(api: &Api, error: Exception) -> Exception {
    if api.scope != AwsService::KMS.prefix {
        return error;
    }

    // KMS reports an expired signature as an invalid one.
    let error = if error.name == "RequestExpired" { invalid_signature(error.message) } else { error };
    Exception { status: 400, ..error }
}

/// Checks that a signature is for this API and covers the required headers. Only requests to STS and S3 may
/// have a query.
fn check_coverage(
    request: &HttpRequest<'_>,
    api: &Api,
    authorization: &Authorization<'_>,
) -> Result<(), Exception> {
    if authorization.service != api.scope {
        return Err(invalid_signature(format!(
            "The signature is for another service; this one is named {}.",
            api.scope
        )));
    }

    let accepts_query = [sts::SCOPE, s3::SCOPE].contains(&api.scope);
    if !accepts_query && request.query.is_some_and(|query| !query.is_empty()) {
        return Err(invalid_signature("The request has a query; no call of this API has one."));
    }

    for name in ["host", "x-amz-date", "x-amz-target", "x-amz-security-token"] {
        let is_mandatory = name == "host" || (name == "x-amz-date" && authorization.presigned.is_none());
        let must_be_signed = is_mandatory || request.headers.contains_key(name);
        if must_be_signed && !authorization.signed_headers.contains(&name) {
            return Err(invalid_signature(format!("The header {name} must be signed.")));
        }
    }
    Ok(())
}

/// Checks that the value of `X-Amz-Date` matches the day in the signature's scope, and is close to `now`.
fn check_date(amz_date: &str, authorization: &Authorization<'_>, now: Timestamp) -> Result<(), Exception> {
    let signed_at = parse_amz_date(amz_date)
        .ok_or_else(|| invalid_signature("X-Amz-Date must look like 20261122T034059Z."))?;
    if !amz_date.starts_with(authorization.day) || authorization.day.len() != "YYYYMMDD".len() {
        return Err(invalid_signature("The day in the signature's scope isn't the day of X-Amz-Date."));
    }

    let age = now.whole_seconds() - signed_at;
    let max_age = if authorization.presigned.is_some() {
        PRESIGNED_URL_LIFETIME_SECONDS
    } else {
        MAX_CLOCK_SKEW_SECONDS
    };
    if !(-MAX_CLOCK_SKEW_SECONDS..=max_age).contains(&age) {
        let message = format!(
            "Signature expired: it's dated {amz_date}, and valid for {max_age} seconds. Synchronize the clocks."
        );
        return Err(Exception::new(400, "RequestExpired", message));
    }
    Ok(())
}

/// Checks the session token of a request. Temporary credentials require their token, and other credentials
/// must come without a token.
fn check_session_token(credential: &Credential, sent: Option<&str>) -> Result<(), Exception> {
    let is_valid = match (&credential.session_token, sent) {
        (None, None) => true,
        (Some(expected), Some(sent)) => bool::from(expected.expose().as_bytes().ct_eq(sent.as_bytes())),
        _ => false,
    };

    if !is_valid {
        return Err(unrecognized_client("The session token doesn't belong to this access key."));
    }
    Ok(())
}

/// Returns a parameter of the signature, such as `X-Amz-Date`. A presigned URL carries these parameters in
/// its query, and any other request in its headers.
fn signature_parameter<'a>(
    request: &HttpRequest<'a>,
    authorization: &Authorization<'a>,
    name: &str,
) -> Result<Option<&'a str>, Exception> {
    match authorization.presigned {
        Some(query) => Ok(query.get(name)),
        None => single_header(request.headers, name),
    }
}

/// Returns the value of a header that may occur at most once.
fn single_header<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, Exception> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(invalid_signature(format!("The request has the header {name} more than once.")));
    }

    value.to_str().map(Some).map_err(|_| invalid_signature(format!("The header {name} is not text.")))
}

/// Converts a time such as `20261122T034059Z` into seconds since 1970.
fn parse_amz_date(text: &str) -> Option<i64> {
    let bytes = text.as_bytes();
    if bytes.len() != 16 || bytes[8] != b'T' || bytes[15] != b'Z' {
        return None;
    }

    let time = DateTime {
        year: parse_digits(&bytes[0..4])?,
        month: parse_digits(&bytes[4..6])?,
        day: parse_digits(&bytes[6..8])?,
        hour: parse_digits(&bytes[9..11])?,
        minute: parse_digits(&bytes[11..13])?,
        second: parse_digits(&bytes[13..15])?,
    };
    i64::try_from(time.to_unix()?).ok()
}

/// Parses a decimal number. Unlike [`str::parse`], this function rejects a leading `+`.
fn parse_digits<T: std::str::FromStr>(digits: &[u8]) -> Option<T> {
    if !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    str::from_utf8(digits).ok()?.parse().ok()
}

fn missing_signature() -> Exception {
    Exception::new(
        403,
        "MissingAuthenticationTokenException",
        "The request isn't signed. Configure the client with an access key from the section [aws] of the daemon's configuration.",
    )
}

fn incomplete_signature(error: &AuthorizationError) -> Exception {
    let message = format!("The header Authorization, or the query of the presigned URL, {error}.");
    Exception::new(403, "IncompleteSignatureException", message)
}

fn invalid_signature(message: impl Into<String>) -> Exception {
    Exception::new(403, "InvalidSignatureException", message)
}

fn unrecognized_client(cause: &str) -> Exception {
    let message = format!("The security token included in the request is invalid. {cause}");
    Exception::new(403, "UnrecognizedClientException", message)
}

#[cfg(test)]
mod tests;
