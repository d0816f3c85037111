//! The console's HTTP server, which serves the web page and the JSON that the page requests.
//!
//! The page's files contain no secrets and need no authentication. All data and actions require a bearer
//! credential in the `Authorization` header, which a page from another site can't send. `Host` and `Origin`
//! must name the console itself, so that DNS rebinding to the loopback address doesn't bypass that
//! protection.
//!
//! The credential is derived from the console's secret token. The token stays valid across restarts of the
//! daemon, and another user could listen at the console's port while the daemon is down. The page therefore
//! never sends the token itself. It fetches a challenge, which is different for each start of the server, and
//! sends the HMAC of that challenge with the token as the key.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};
use sha2::Sha256;
use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, Limits, Reply, Server};
use strongroom_model::hex;
use subtle::ConstantTimeEq;

use crate::page::{FILES, SVG};
use crate::request::Query;
use crate::{Action, Part, Source, SourceError};

/// The page's Content Security Policy, which allows the page to load only its own files.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; \
    connect-src 'self'; img-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// The running server of the console. Dropping the value stops the server.
#[derive(Debug)]
pub struct Console(Server);

impl Console {
    /// Starts the server. Anyone who has `token` can use the console. `challenge` must be unpredictable.
    ///
    /// # Errors
    ///
    /// Returns `InvalidInput` if `listen` isn't a loopback address, and the operating system's error if the
    /// address can't be bound.
    pub fn start(
        listen: SocketAddr,
        token: String,
        challenge: String,
        source: Arc<dyn Source>,
    ) -> io::Result<Self> {
        if !listen.ip().is_loopback() {
            let message =
                "the console listens only on the loopback interface: use `ssh -L` from other machines";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }

        let mac = Hmac::<Sha256>::new_from_slice(token.as_bytes()).expect("HMAC accepts keys of any length");
        let challenge_hmac = hex(&mac.chain_update(&challenge).finalize().into_bytes());
        let credentials = [challenge_hmac, token];
        let handler = Arc::new(ConsoleHandler { port: OnceLock::new(), challenge, credentials, source });

        let server =
            Server::start("the console", listen, Limits::default(), Arc::<ConsoleHandler>::clone(&handler))?;
        // `set` can't fail, because the port is set only here. Until then, the handler rejects all requests.
        let _ = handler.port.set(server.local_addr().port());
        Ok(Self(server))
    }

    /// Returns the address at which the console listens, with the actual port if port 0 was requested.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }
}

struct ConsoleHandler {
    /// The server's port, which is known only after the server has started.
    port: OnceLock<u16>,
    challenge: String,
    /// The accepted bearer credentials: the HMAC of the challenge for the page, and the token itself for
    /// programs such as curl.
    credentials: [String; 2],
    source: Arc<dyn Source>,
}

impl Handler for ConsoleHandler {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        Reply::Now(self.respond(request))
    }

    fn handle_error(&self, _: &str, _: &HeaderMap, error: HttpError) -> HttpResponse {
        error_response(400, &format!("the request can't be processed: {error:?}"))
    }
}

impl ConsoleHandler {
    fn respond(&self, request: &HttpRequest<'_>) -> HttpResponse {
        if !self.is_same_origin(request.headers) {
            let message = "the request's host name or origin isn't the console's: open the address that \
                `strongroom console` prints";
            return error_response(403, message);
        }

        if request.method == "GET" {
            if let Some((_, content_type, content)) = FILES.iter().find(|(path, ..)| *path == request.path) {
                return response(200, content_type, (*content).to_owned());
            }
            if request.path == "/challenge" {
                return json_response(200, &json!({ "challenge": self.challenge }));
            }
        }

        if !self.is_authorized(request.headers) {
            return error_response(
                401,
                "the token is wrong: enter the token that `strongroom console` prints",
            );
        }
        self.respond_to_authorized(request)
    }

    /// Routes a request that has valid credentials to the daemon's [`Source`].
    fn respond_to_authorized(&self, request: &HttpRequest<'_>) -> HttpResponse {
        let query = Query::parse(request.query.unwrap_or_default());
        let cluster = query.string("cluster").unwrap_or_default();

        let result = match (request.method, request.path) {
            ("GET", "/overview") => self.source.overview(),
            ("GET", path) if let Some(part) = Part::from_request(path, &query) => {
                self.source.part(&cluster, &part)
            }
            ("POST", "/act") => match serde_json::from_slice::<Action>(request.body) {
                Ok(action) => self.source.act(&cluster, action).map(|()| Value::Null),
                Err(error) => Err(SourceError::Failed(format!("the request can't be read: {error}"))),
            },
            _ => return error_response(404, "there is no such page"),
        };

        match result {
            Ok(value) => json_response(200, &value),
            Err(SourceError::Missing(message)) => error_response(404, &message),
            Err(SourceError::Failed(message)) => error_response(400, &message),
            Err(SourceError::InvalidPlan { message, line, column }) => {
                json_response(400, &json!({ "message": message, "line": line, "column": column }))
            }
        }
    }

    /// Returns whether the `Host` header names the console. If there is an `Origin` header, it must name the
    /// console too.
    fn is_same_origin(&self, headers: &HeaderMap) -> bool {
        let host = headers.get("host").and_then(|host| host.to_str().ok());
        if !host.is_some_and(|host| self.is_own_host(host)) {
            return false;
        }

        let Some(origin) = headers.get("origin") else { return true };
        let origin_host = origin.to_str().ok().and_then(|origin| origin.strip_prefix("http://"));
        origin_host.is_some_and(|host| self.is_own_host(host))
    }

    /// Returns whether `host` consists of a loopback name and the console's port.
    fn is_own_host(&self, host: &str) -> bool {
        let Some(port) = self.port.get() else { return false };
        ["127.0.0.1", "localhost", "[::1]"].iter().any(|name| host == format!("{name}:{port}"))
    }

    /// Returns whether the request has a valid bearer credential. The comparison takes constant time.
    fn is_authorized(&self, headers: &HeaderMap) -> bool {
        let bearer = headers.get("authorization").and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        bearer
            .is_some_and(|bearer| self.credentials.iter().any(|valid| bearer.ct_eq(valid.as_bytes()).into()))
    }
}

fn response(status: u16, content_type: &str, body: String) -> HttpResponse {
    // Icons are cached for a year. The page shows one of them when it can't reach the daemon, and so can't
    // fetch the icon at that time, which may be months after the page was opened.
    let cache_control = if content_type == SVG { "max-age=31536000" } else { "no-store" };

    let headers = vec![
        ("content-type", content_type.to_owned()),
        ("content-security-policy", CONTENT_SECURITY_POLICY.to_owned()),
        ("x-content-type-options", "nosniff".to_owned()),
        ("referrer-policy", "no-referrer".to_owned()),
        ("cache-control", cache_control.to_owned()),
    ];
    HttpResponse { status, headers, body: body.into_bytes() }
}

fn json_response(status: u16, value: &Value) -> HttpResponse {
    response(status, "application/json", value.to_string())
}

fn error_response(status: u16, message: &str) -> HttpResponse {
    json_response(status, &json!({ "message": message }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DaemonMetrics;

    struct EmptySource;

    impl Source for EmptySource {
        fn overview(&self) -> Result<Value, SourceError> {
            Ok(json!({ "clusters": [] }))
        }

        fn part(&self, cluster: &str, part: &Part) -> Result<Value, SourceError> {
            Err(SourceError::Failed(format!("{cluster} {part:?}")))
        }

        fn act(&self, _: &str, _: Action) -> Result<(), SourceError> {
            Ok(())
        }

        fn metrics(&self) -> DaemonMetrics {
            DaemonMetrics::default()
        }
    }

    /// Sends a GET request to the console, and returns the status and the body of the response.
    fn get(port: u16, path: &str, headers: &[(&str, &str)]) -> (u16, String) {
        let agent =
            ureq::Agent::new_with_config(ureq::Agent::config_builder().http_status_as_error(false).build());
        let request = agent.get(format!("http://127.0.0.1:{port}{path}"));
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let mut response = request.call().unwrap();
        (response.status().as_u16(), response.body_mut().read_to_string().unwrap())
    }

    #[test]
    fn console_requires_token_and_same_origin() {
        let start = |address: &str| {
            // The token, the challenge and their HMAC are test case 2 of RFC 4231.
            let (token, challenge) = ("Jefe".to_owned(), "what do ya want for nothing?".to_owned());
            Console::start(address.parse().unwrap(), token, challenge, Arc::new(EmptySource))
        };
        let console = start("127.0.0.1:0").unwrap();
        let port = console.local_addr().port();
        let token = ("authorization", "Bearer Jefe");
        let signature = "Bearer 5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843";
        assert!(get(port, "/challenge", &[]).1.contains("for nothing?"));
        assert_eq!(get(port, "/overview", &[("authorization", signature)]).0, 200);
        assert!(get(port, "/", &[]).1.contains("<title>"));
        assert_eq!(get(port, "/overview", &[]).0, 401);
        assert_eq!(get(port, "/overview", &[("authorization", "Bearer Jef")]).0, 401);
        assert_eq!(get(port, "/overview", &[token]), (200, "{\"clusters\":[]}".to_owned()));
        let own = format!("http://localhost:{port}");
        assert_eq!(get(port, "/overview", &[token, ("origin", &own)]).0, 200);
        for (name, value) in [("origin", "http://example.com"), ("origin", "null"), ("host", "example.com:1")]
        {
            assert_eq!(get(port, "/overview", &[token, (name, value)]).0, 403, "{name} {value}");
        }
        let (status, text) = get(port, "/objects?cluster=a+b&after=5&search=%3Cb%3E%C3%A4", &[token]);
        assert_eq!(status, 400);
        assert!(text.contains("a b Objects") && text.contains("<b>ä"), "{text}");
        assert!(start("0.0.0.0:0").unwrap_err().to_string().contains("loopback"));
    }
}
