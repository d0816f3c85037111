//! Who is admitted: signed calls with known credentials, or all calls that don't come through a foreign host
//! name.

use hyper::header::{HeaderName, HeaderValue};

use super::*;
use crate::Service;
use crate::sts::Sts;

static API: Api = Api {
    name: "kms",
    target: "TrentService",
    scope: "kms",
    cbor_namespace: None,
    invalid: "ValidationException",
    denied: "AccessDeniedException",
    internal: "KMSInternalException",
    message_member: "message",
};

const INSTANT: &str = "20261122T034059Z";
const NOW: i64 = 1_795_318_859;

/// A request, which is signed when it's sent.
#[derive(Clone)]
struct Request {
    headers: Vec<(&'static str, String)>,
    query: Option<&'static str>,
    access_key: &'static str,
    secret: &'static str,
    /// Day, region and service.
    scope: [&'static str; 3],
    signed: &'static str,
    now: i64,
}

impl Request {
    fn new() -> Self {
        let headers =
            [("host", "127.0.0.1:5556"), ("x-amz-date", INSTANT), ("x-amz-target", "TrentService.ListKeys")];
        Self {
            headers: headers.map(|(name, value)| (name, value.to_owned())).into(),
            query: None,
            access_key: "ANN",
            secret: "of ann",
            scope: ["20261122", "eu-west-1", "kms"],
            signed: "host;x-amz-date;x-amz-target",
            now: NOW,
        }
    }

    fn with(mut self, change: impl FnOnce(&mut Self)) -> Self {
        change(&mut self);
        self
    }

    fn header(self, name: &'static str, value: &str) -> Self {
        self.with(|request| {
            request.headers.retain(|(known, _)| *known != name);
            request.headers.push((name, value.to_owned()));
        })
    }

    fn headers(&self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in &self.headers {
            headers.append(HeaderName::from_static(name), HeaderValue::from_str(value).unwrap());
        }
        headers
    }

    /// Returns the account and the name of the caller, or the name of the exception.
    fn verify(&self) -> Result<(String, Option<String>), &'static str> {
        let headers = self.headers();
        let peer = std::net::Ipv4Addr::LOCALHOST.into();
        let request = HttpRequest {
            peer,
            method: "POST",
            path: "/",
            query: self.query,
            headers: &headers,
            body: b"{}",
        };
        let [day, region, service] = self.scope;
        let header = |signature: &str| {
            format!(
                "AWS4-HMAC-SHA256 Credential={}/{day}/{region}/{service}/aws4_request, SignedHeaders={}, Signature={signature}",
                self.access_key, self.signed
            )
        };
        let unsigned = header("0");
        let instant = headers.get("x-amz-date").map_or("", |value| value.to_str().unwrap());
        let right =
            expected_signature(&request, &Authorization::parse(&unsigned).unwrap(), instant, self.secret);
        let signed = header(&right);
        let now = Timestamp::from_millis(self.now * 1000);
        let caller = access().verify(&request, &API, Some(&Authorization::parse(&signed)), now);
        let text = |identity: Identity| identity.as_str().to_owned();
        caller
            .map(|(account, identity)| (account.to_string(), identity.map(text)))
            .map_err(|error| error.name)
    }
}

fn access() -> Access {
    let credential =
        |key: &str, token: Option<&str>, account: Option<&str>, identity: Option<&str>| Credential {
            access_key: key.to_owned(),
            secret_key: format!("of {}", key.to_ascii_lowercase()).into(),
            session_token: token.map(|token| token.to_owned().into()),
            account: account.map(|account| account.parse().unwrap()),
            identity: identity.map(|identity| identity.to_owned().try_into().unwrap()),
        };
    let credentials = vec![
        credential("ANN", None, Some("222222222222"), Some("user/ann")),
        credential("APP", Some("token"), None, None),
    ];
    Access::new(ApiConfig { credentials, ..ApiConfig::default() })
}

#[test]
#[expect(clippy::too_many_lines, reason = "a flat table of cases")]
fn only_right_signatures_are_accepted() {
    let ann = || Ok(("222222222222".to_owned(), Some("user/ann".to_owned())));
    let right = Request::new();
    let app = right.clone().with(|request| (request.access_key, request.secret) = ("APP", "of app"));
    let signed_token = "host;x-amz-date;x-amz-security-token;x-amz-target";
    let with_token = |request: Request, token: &str| {
        request.header("x-amz-security-token", token).with(|request| request.signed = signed_token)
    };
    for (what, request, result) in [
        ("right", right.clone(), ann()),
        ("an empty query", right.clone().with(|request| request.query = Some("")), ann()),
        (
            "a query",
            right.clone().with(|request| request.query = Some("a=b")),
            Err("InvalidSignatureException"),
        ),
        (
            "another secret",
            right.clone().with(|request| request.secret = "x"),
            Err("InvalidSignatureException"),
        ),
        (
            "an unknown key",
            right.clone().with(|request| request.access_key = "BOB"),
            Err("UnrecognizedClientException"),
        ),
        (
            "another service",
            right.clone().with(|request| request.scope[2] = "s3"),
            Err("InvalidSignatureException"),
        ),
        (
            "another day",
            right.clone().with(|request| request.scope[0] = "20261123"),
            Err("InvalidSignatureException"),
        ),
        (
            "a part of the day",
            right.clone().with(|request| request.scope[0] = "2026112"),
            Err("InvalidSignatureException"),
        ),
        (
            "no signed host",
            right.clone().with(|request| request.signed = "x-amz-date;x-amz-target"),
            Err("InvalidSignatureException"),
        ),
        (
            "no host",
            right.clone().with(|request| {
                request.headers.retain(|(name, _)| *name != "host");
                request.signed = "x-amz-date;x-amz-target";
            }),
            Err("InvalidSignatureException"),
        ),
        (
            "no signed date",
            right.clone().with(|request| request.signed = "host;x-amz-target"),
            Err("InvalidSignatureException"),
        ),
        (
            "no signed target",
            right.clone().with(|request| request.signed = "host;x-amz-date"),
            Err("InvalidSignatureException"),
        ),
        ("no date", right.clone().header("x-amz-date", "today"), Err("InvalidSignatureException")),
        (
            "two dates",
            right.clone().with(|request| request.headers.push(("x-amz-date", INSTANT.to_owned()))),
            Err("InvalidSignatureException"),
        ),
        ("5 minutes later", right.clone().with(|request| request.now += 300), ann()),
        ("5 minutes earlier", right.clone().with(|request| request.now -= 300), ann()),
        (
            "more than 5 minutes later",
            right.clone().with(|request| request.now += 301),
            Err("RequestExpired"),
        ),
        (
            "more than 5 minutes earlier",
            right.clone().with(|request| request.now -= 301),
            Err("RequestExpired"),
        ),
        ("a token that ann has not", with_token(right, "token"), Err("UnrecognizedClientException")),
        ("the token", with_token(app.clone(), "token"), Ok(("123456789012".to_owned(), None))),
        ("another token", with_token(app.clone(), "x"), Err("UnrecognizedClientException")),
        ("no token", app, Err("UnrecognizedClientException")),
    ] {
        assert_eq!(request.verify(), result, "{what}");
    }
}

/// Signs the query of a URL with the right secret. Returns the account of the caller, or the name of the
/// exception.
fn verify_url(
    api: &Api,
    query: &str,
    headers: &[(&'static str, &str)],
    now: i64,
) -> Result<String, &'static str> {
    let headers = map(headers);
    let peer = std::net::Ipv4Addr::LOCALHOST.into();
    let unsigned = format!("{query}&X-Amz-Signature=0");
    let request =
        HttpRequest { peer, method: "GET", path: "/", query: Some(&unsigned), headers: &headers, body: b"" };
    let parameters = Parameters::parse(unsigned.as_bytes());
    let authorization = Authorization::presigned(&parameters).unwrap().unwrap();
    let secret = format!("of {}", authorization.access_key.to_ascii_lowercase());
    let signature = expected_signature(&request, &authorization, INSTANT, &secret);
    let signed = format!("{query}&X-Amz-Signature={signature}");
    let parameters = Parameters::parse(signed.as_bytes());
    let authorization = Authorization::presigned(&parameters);
    let request = HttpRequest { query: Some(&signed), ..request };
    let caller = access().verify(&request, api, authorization.as_ref(), Timestamp::from_millis(now * 1000));
    caller.map(|(account, _)| account.to_string()).map_err(|error| error.name)
}

/// Tools prove with such a URL who they are: whoever gets it sends it to STS.
#[test]
fn a_presigned_url_is_for_sts_and_valid_for_15_minutes() {
    let of = |key: &str, service: &str, headers: &str| {
        format!(
            "X-Amz-Credential={key}%2F20261122%2Feu-west-1%2F{service}%2Faws4_request&X-Amz-Date={INSTANT}&X-Amz-SignedHeaders={headers}"
        )
    };
    let (ann, app) = (of("ANN", "sts", "host"), of("APP", "sts", "host"));
    let host = ("host", "127.0.0.1:5556");
    let date = ("x-amz-date", INSTANT);
    let accounts = (Ok("222222222222".to_owned()), Ok("123456789012".to_owned()));
    let (invalid, unknown) = (Err("InvalidSignatureException"), Err("UnrecognizedClientException"));
    for (api, query, headers, later, result) in [
        (Sts.api(), &ann, &[host][..], 0, &accounts.0),
        (Sts.api(), &ann, &[host], 900, &accounts.0),
        (Sts.api(), &ann, &[host], 901, &Err("RequestExpired")),
        (Sts.api(), &ann, &[host], -300, &accounts.0),
        (Sts.api(), &ann, &[host], -301, &Err("RequestExpired")),
        (Sts.api(), &of("ANN", "sts", "x-a"), &[host], 0, &invalid),
        (Sts.api(), &ann, &[host, date], 0, &invalid),
        (Sts.api(), &of("ANN", "sts", "host;x-amz-date"), &[host, date], 0, &accounts.0),
        (Sts.api(), &format!("{app}&X-Amz-Security-Token=token"), &[host], 0, &accounts.1),
        (Sts.api(), &format!("{app}&X-Amz-Security-Token=x"), &[host], 0, &unknown),
        (Sts.api(), &app, &[host], 0, &unknown),
        (&API, &of("ANN", "kms", "host"), &[host], 0, &invalid),
    ] {
        assert_eq!(verify_url(api, query, headers, NOW + later), *result, "{query} {headers:?} {later}");
    }
}

fn map(headers: &[(&'static str, &str)]) -> HeaderMap {
    let header = |(name, value): &(&'static str, &str)| {
        (HeaderName::from_static(name), HeaderValue::from_str(value).unwrap())
    };
    headers.iter().map(header).collect()
}

fn admit(access: &Access, headers: &[(&'static str, &str)]) -> Result<Caller, Exception> {
    let map = map(headers);
    let peer = std::net::Ipv4Addr::new(127, 0, 0, 2).into();
    let request = HttpRequest { peer, method: "POST", path: "/", query: None, headers: &map, body: b"" };
    access.authorize(&request, &API, "id")
}

#[test]
fn with_credentials_calls_must_be_signed() {
    let host = ("host", "127.0.0.1");
    for (header, name) in
        [(None, "MissingAuthenticationTokenException"), (Some("Basic x"), "IncompleteSignatureException")]
    {
        let headers: Vec<_> =
            [host].into_iter().chain(header.map(|value| ("authorization", value))).collect();
        assert_eq!(admit(&access(), &headers).unwrap_err().name, name);
    }
}

#[test]
fn without_credentials_the_host_name_decides() {
    let access =
        Access::new(ApiConfig { host_names: vec!["Hsm.example".to_owned()], ..ApiConfig::default() });
    for (host, is_admitted) in [
        ("127.0.0.1:5556", true),
        ("[::1]:5556", true),
        ("[::1]", true),
        ("localhost", true),
        ("LOCALHOST:1", true),
        ("kms.localhost:1", true),
        ("hsm.example:1", true),
        ("evil.example", false),
        ("notlocalhost", false),
        ("localhost:x", false),
        ("", false),
    ] {
        let result = admit(&access, &[("host", host)]);
        assert_eq!(result.is_ok(), is_admitted, "{host}");
        assert!(result.is_ok() || result.is_err_and(|error| error.name == "AccessDeniedException"));
    }
}

#[test]
fn without_credentials_the_access_key_is_the_account() {
    let access = Access::new(ApiConfig::default());
    let scope = |key: &str, region: &str| {
        format!(
            "AWS4-HMAC-SHA256 Credential={key}/20261122/{region}/kms/aws4_request, SignedHeaders=host, Signature=0"
        )
    };
    let call = |authorization: Option<&str>| {
        let headers = [("host", "localhost"), ("user-agent", "boto3")];
        let more = authorization.map(|value| ("authorization", value));
        admit(&access, &headers.into_iter().chain(more).collect::<Vec<_>>())
    };
    for (authorization, account, region, access_key) in [
        (None, "123456789012", "us-east-1", ""),
        (Some(scope("222222222222", "eu-west-1")), "222222222222", "eu-west-1", "222222222222"),
        (Some(scope("AKID", "eu-west-1")), "123456789012", "eu-west-1", "AKID"),
        (Some("Basic x".to_owned()), "123456789012", "us-east-1", ""),
    ] {
        let caller = call(authorization.as_deref()).unwrap();
        let origin = Origin {
            address: Some([127, 0, 0, 2].into()),
            agent: "boto3".to_owned(),
            access_key: access_key.to_owned(),
        };
        assert_eq!((caller.account.as_str(), caller.region.as_str()), (account, region));
        assert_eq!((caller.identity, caller.request_id.as_str(), caller.origin), (None, "id", origin));
    }
    assert_eq!(call(Some(&scope("AKID", "nowhere"))).unwrap_err().name, "ValidationException");
}

#[test]
fn x_amz_date_is_parsed_strictly() {
    for (text, right) in [
        ("19700101T000000Z", Some(0)),
        ("20000229T120000Z", Some(951_825_600)),
        ("20261122T034059Z", Some(NOW)),
        ("20150830T123600Z", Some(1_440_938_160)),
        ("20151330T123600Z", None),
        ("20150830 123600Z", None),
        ("20150830T123600+", None),
        ("2015-08-30T12:36", None),
        ("+0150830T123600Z", None),
        ("", None),
    ] {
        assert_eq!(parse_amz_date(text), right, "{text}");
    }
}
