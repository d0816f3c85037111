//! Access control. If credentials are configured, calls must be signed; otherwise everybody who reaches the
//! port can call.

use hyper::HeaderMap;
use strongroom_http::HttpRequest;
use strongroom_model::{AwsService, DateTime};
use subtle::ConstantTimeEq;

use crate::auth::authorization::Authorization;
use crate::auth::expected_signature::signature;
use crate::caller::Origin;
use crate::config::{ApiConfig, Credential};
use crate::protocol::parameters::Parameters;
use crate::{AccountId, Api, Caller, Exception, Identity, Region, Timestamp, s3, sts};

/// The greatest difference between a request's time and the daemon's, in seconds.
const MAX_SKEW: i64 = 300;
/// How long a presigned URL is valid, in seconds. STS doesn't heed `X-Amz-Expires`.
const PRESIGNED: i64 = 900;

/// The access rules from the configuration.
pub struct Access {
    credentials: Vec<Credential>,
    account: AccountId,
    region: Region,
    host_names: Vec<String>,
}

impl Access {
    /// Takes the access rules from a configuration.
    pub fn new(config: ApiConfig) -> Self {
        Self {
            credentials: config.credentials,
            account: config.account,
            region: config.region,
            host_names: config.host_names,
        }
    }

    /// Returns the caller, or an error if they aren't allowed to call.
    ///
    /// # Errors
    ///
    /// The exception for the caller.
    pub fn admit(&self, request: &HttpRequest<'_>, api: &Api, request_id: &str) -> Result<Caller, Exception> {
        let query = Parameters::read(request.query.unwrap_or_default().as_bytes());
        let authorization = match text(request.headers, "authorization")? {
            Some(header) => Some(Authorization::parse(header)),
            None => Authorization::presigned(&query),
        };
        let access_key =
            authorization.as_ref().and_then(|read| read.as_ref().ok()).map(|read| read.access_key);
        let (account, identity) = if self.credentials.is_empty() {
            self.check_host(request.headers, api)?;
            let account =
                access_key.and_then(|key| key.parse().ok().or_else(|| account_of_moto(key, request.headers)));
            (account.unwrap_or_else(|| self.account.clone()), None)
        } else {
            self.verify(request, api, authorization.as_ref(), Timestamp::now())
                .map_err(|error| as_answered_by(api, error))?
        };
        let origin = Origin {
            address: Some(request.peer),
            agent: text(request.headers, "user-agent")?.unwrap_or_default().to_owned(),
            access_key: access_key.unwrap_or_default().to_owned(),
        };
        let region = match authorization {
            Some(Ok(read)) => read.region.parse().map_err(|violation: String| {
                api.invalid(format!("The region that the request is signed for: {violation}."))
            })?,
            _ => self.region.clone(),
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

    /// Checks the host name of an unsigned call. Otherwise a web page could call the API through a DNS name
    /// that resolves to this address.
    fn check_host(&self, headers: &HeaderMap, api: &Api) -> Result<(), Exception> {
        let host = text(headers, "host")?.unwrap_or_default();
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
            _ => host,
        };
        let name = name.to_ascii_lowercase();
        let is_address = name.trim_matches(['[', ']']).parse::<std::net::IpAddr>().is_ok();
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

    fn verify(
        &self,
        request: &HttpRequest<'_>,
        api: &Api,
        authorization: Option<&Result<Authorization<'_>, String>>,
        now: Timestamp,
    ) -> Result<(AccountId, Option<Identity>), Exception> {
        let authorization = match authorization {
            Some(Ok(authorization)) => authorization,
            Some(Err(violation)) => {
                return Err(Exception::new(
                    403,
                    "IncompleteSignatureException",
                    format!("The header Authorization, or the query of the presigned URL, {violation}."),
                ));
            }
            None => {
                return Err(Exception::new(
                    403,
                    "MissingAuthenticationTokenException",
                    "The request isn't signed. Configure the client with an access key from the section [aws] of the daemon's configuration.",
                ));
            }
        };
        let credential = self
            .credentials
            .iter()
            .find(|known| known.access_key == authorization.access_key)
            .ok_or_else(|| {
            unrecognized(
                "This access key is unknown. Use one from the section [aws] of the daemon's configuration.",
            )
        })?;
        session_token(credential, beside(request, authorization, "X-Amz-Security-Token")?)?;
        let instant = scope(request, api, authorization, now)?;
        let right = signature(request, authorization, instant, credential.secret_key.expose());
        if bool::from(right.as_bytes().ct_eq(authorization.signature.as_bytes())) {
            let account = credential.account.clone().unwrap_or_else(|| self.account.clone());
            return Ok((account, credential.identity.clone()));
        }
        Err(invalid(
            "The request signature we calculated does not match the signature you provided. Check your AWS \
             Secret Access Key and signing method. Consult the service documentation for details.",
        ))
    }
}

/// Returns the account of credentials from moto's `AssumeRole`. Their access key has it in Base32, as AWS's
/// have. The session token tells them from a developer's real ones, which act as the default account.
fn account_of_moto(access_key: &str, headers: &HeaderMap) -> Option<AccountId> {
    const TOKEN_PREFIX: &[u8] = b"FQoGZXIvYXdzEBYaD";
    const BASE32: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    if !headers.get("x-amz-security-token")?.as_bytes().starts_with(TOKEN_PREFIX) {
        return None;
    }

    // These 45 bits are a 1, the account, and four random ones.
    let mut digits = access_key.strip_prefix("ASIA")?.get(..9)?.chars();
    let bits = digits.try_fold(0_u64, |bits, digit| Some(bits << 5 | BASE32.find(digit)? as u64))?;
    format!("{:012}", (bits >> 4).checked_sub(1 << 40)?).parse().ok()
}

/// Adapts an error about credentials. The API references have status 403, but KMS was measured with 400.
fn as_answered_by(api: &Api, error: Exception) -> Exception {
    if api.scope != AwsService::KMS.prefix {
        return error;
    }
    let error = if error.name == "RequestExpired" { invalid(error.message) } else { error };
    Exception { status: 400, ..error }
}

/// Checks the service, the headers and the time of a signature. Returns the time as it was signed.
fn scope<'a>(
    request: &HttpRequest<'a>,
    api: &Api,
    authorization: &Authorization<'a>,
    now: Timestamp,
) -> Result<&'a str, Exception> {
    if authorization.service != api.scope {
        return Err(invalid(format!(
            "The signature is for another service; this one is named {}.",
            api.scope
        )));
    }
    if ![sts::SCOPE, s3::SCOPE].contains(&api.scope) && request.query.is_some_and(|query| !query.is_empty()) {
        return Err(invalid("The request has a query; no call of this API has one."));
    }
    for name in ["host", "x-amz-date", "x-amz-target", "x-amz-security-token"] {
        let needed = name == "host" || (name == "x-amz-date" && authorization.presigned.is_none());
        let needed = needed || request.headers.contains_key(name);
        if needed && !authorization.signed_headers.contains(&name) {
            return Err(invalid(format!("The header {name} must be signed.")));
        }
    }
    let instant = beside(request, authorization, "X-Amz-Date")?.unwrap_or_default();
    let signed = seconds(instant).ok_or_else(|| invalid("X-Amz-Date must look like 20261122T034059Z."))?;
    if !instant.starts_with(authorization.day) || authorization.day.len() != 8 {
        return Err(invalid("The day in the signature's scope isn't the day of X-Amz-Date."));
    }
    let limit = if authorization.presigned.is_some() { PRESIGNED } else { MAX_SKEW };
    if !(-MAX_SKEW..=limit).contains(&(now.millis() / 1000 - signed)) {
        return Err(Exception::new(
            400,
            "RequestExpired",
            format!(
                "Signature expired: it's dated {instant}, and valid for {limit} seconds. Synchronize the \
                 clocks."
            ),
        ));
    }
    Ok(instant)
}

/// Returns what belongs to a signature, which is in a header, or in the query of a presigned URL.
fn beside<'a>(
    request: &HttpRequest<'a>,
    authorization: &Authorization<'a>,
    name: &str,
) -> Result<Option<&'a str>, Exception> {
    match authorization.presigned {
        Some(query) => Ok(query.get(name)),
        None => text(request.headers, name),
    }
}

/// Checks the session token, which only temporary credentials have.
fn session_token(credential: &Credential, sent: Option<&str>) -> Result<(), Exception> {
    let fits = match (&credential.session_token, sent) {
        (None, None) => true,
        (Some(right), Some(sent)) => bool::from(right.expose().as_bytes().ct_eq(sent.as_bytes())),
        _ => false,
    };
    if fits { Ok(()) } else { Err(unrecognized("The session token doesn't belong to this access key.")) }
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> Result<Option<&'a str>, Exception> {
    let mut values = headers.get_all(name).iter();
    let (first, second) = (values.next(), values.next());
    if second.is_some() {
        return Err(invalid(format!("The request has the header {name} more than once.")));
    }
    let text =
        first.map(|value| value.to_str().map_err(|_| invalid(format!("The header {name} is not text."))));
    text.transpose()
}

fn invalid(message: impl Into<String>) -> Exception {
    Exception::new(403, "InvalidSignatureException", message)
}

fn unrecognized(cause: &str) -> Exception {
    let message = format!("The security token included in the request is invalid. {cause}");
    Exception::new(403, "UnrecognizedClientException", message)
}

/// Converts a time such as `20261122T034059Z` into seconds since 1970.
fn seconds(text: &str) -> Option<i64> {
    let bytes = text.as_bytes();
    if bytes.len() != 16 || bytes[8] != b'T' || bytes[15] != b'Z' {
        return None;
    }
    let number = |from: usize, to: usize| -> Option<u16> {
        let digits = &bytes[from..to];
        digits.iter().all(u8::is_ascii_digit).then(|| std::str::from_utf8(digits).ok()?.parse().ok())?
    };
    let two_digits = |from: usize| u8::try_from(number(from, from + 2)?).ok();
    let time = DateTime {
        year: number(0, 4)?,
        month: two_digits(4)?,
        day: two_digits(6)?,
        hour: two_digits(9)?,
        minute: two_digits(11)?,
        second: two_digits(13)?,
    };
    i64::try_from(time.to_unix()?).ok()
}

#[cfg(test)]
mod tests;
