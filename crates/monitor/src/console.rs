//! The console: its page, and the answers that the page asks for.
//!
//! The page itself has no secrets. All else needs the token in a header that no page of another site can send. The names in `Host` and
//! `Origin` must be the console's own, so that a name that leads to the loopback address is no way around this.
//!
//! The token outlasts the daemon, and another user can listen at its port meanwhile. So the page doesn't send the token, but signs a
//! challenge with it, which is new for each server.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use hmac::{Hmac, KeyInit, Mac};
use serde_json::{Value, json};
use sha2::Sha256;
use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, Limits, Reply, Server};
use strongroom_model::hex;
use subtle::ConstantTimeEq;

use crate::page::FILES;
use crate::request::Query;
use crate::{Action, Part, Source, SourceError};

/// What the page may load: its own files.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; \
     form-action 'none'; frame-ancestors 'none'";

/// The server of the console.
#[derive(Debug)]
pub struct Console(Server);

impl Console {
    /// Starts the server. Whoever has the token can use the console. Nobody may be able to predict the challenge.
    ///
    /// # Errors
    ///
    /// `InvalidInput` for an address that other machines can reach, and the system's error if it can't listen there.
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
        let mac = Hmac::<Sha256>::new_from_slice(token.as_bytes()).expect("any key will do");
        let signature = hex(&mac.chain_update(&challenge).finalize().into_bytes());
        let page = Arc::new(Page { port: OnceLock::new(), challenge, bearers: [signature, token], source });
        let server = Server::start("the console", listen, Limits::default(), Arc::<Page>::clone(&page))?;
        let _ = page.port.set(server.local_addr().port());
        Ok(Self(server))
    }

    /// Returns its address.
    pub fn local_addr(&self) -> SocketAddr {
        self.0.local_addr()
    }
}

struct Page {
    port: OnceLock<u16>,
    challenge: String,
    /// The signature of the challenge, and the token itself for programs such as curl.
    bearers: [String; 2],
    source: Arc<dyn Source>,
}

impl Handler for Page {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        Reply::Now(self.respond(request))
    }

    fn handle_error(&self, _: &str, _: &HeaderMap, error: HttpError) -> HttpResponse {
        refuse(400, &format!("the request can't be answered: {error:?}"))
    }
}

impl Page {
    /// Checks `Host`, and `Origin` if the browser sent one.
    fn is_own_name(&self, headers: &HeaderMap) -> bool {
        let Some(port) = self.port.get() else { return false };
        let own = ["127.0.0.1", "localhost", "[::1]"].map(|name| format!("{name}:{port}"));
        let text = |name| headers.get(name).map(|value| value.to_str().unwrap_or_default());
        let is_own = |name: &str| own.iter().any(|own| own == name);
        text("host").is_some_and(is_own)
            && text("origin").is_none_or(|origin| origin.strip_prefix("http://").is_some_and(is_own))
    }

    fn has_token(&self, headers: &HeaderMap) -> bool {
        let given = headers.get("authorization").and_then(|value| value.as_bytes().strip_prefix(b"Bearer "));
        given.is_some_and(|given| self.bearers.iter().any(|bearer| given.ct_eq(bearer.as_bytes()).into()))
    }

    fn respond(&self, request: &HttpRequest<'_>) -> HttpResponse {
        if !self.is_own_name(request.headers) {
            return refuse(
                403,
                "this name or page isn't the console's: open the address that the command printed",
            );
        }
        if let ("GET", Some((_, kind, text))) =
            (request.method, FILES.iter().find(|(path, ..)| *path == request.path))
        {
            return answer(200, kind, (*text).to_owned());
        }
        if (request.method, request.path) == ("GET", "/challenge") {
            return data(200, &json!({ "challenge": self.challenge }));
        }
        if !self.has_token(request.headers) {
            return refuse(401, "the token is wrong: enter the one that the command printed");
        }
        let query = Query::read(request.query.unwrap_or_default());
        let cluster = query.text("cluster").unwrap_or_default();
        let result = match (request.method, request.path, Part::at(request.path, &query)) {
            ("GET", "/overview", _) => self.source.overview(),
            ("GET", _, Some(part)) => self.source.part(&cluster, &part),
            ("POST", "/act", _) => match serde_json::from_slice::<Action>(request.body) {
                Ok(action) => self.source.act(&cluster, action).map(|()| Value::Null),
                Err(error) => Err(SourceError::Failed(format!("the request can't be read: {error}"))),
            },
            _ => return refuse(404, "there is no such page"),
        };
        let (status, value) = result.map_or_else(SourceError::answer, |value| (200, value));
        data(status, &value)
    }
}

fn answer(status: u16, kind: &str, text: String) -> HttpResponse {
    // The page needs one of its icons exactly when the daemon has gone, which may be months after it was opened.
    let caching = if kind == "image/svg+xml" { "max-age=31536000" } else { "no-store" };
    let headers = vec![
        ("content-type", kind.to_owned()),
        ("content-security-policy", POLICY.to_owned()),
        ("x-content-type-options", "nosniff".to_owned()),
        ("referrer-policy", "no-referrer".to_owned()),
        ("cache-control", caching.to_owned()),
    ];
    HttpResponse { status, headers, body: text.into_bytes() }
}

fn refuse(status: u16, message: &str) -> HttpResponse {
    data(status, &json!({ "message": message }))
}

fn data(status: u16, value: &Value) -> HttpResponse {
    answer(status, "application/json", value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Figures;

    struct Nothing;

    impl Source for Nothing {
        fn overview(&self) -> Result<Value, SourceError> {
            Ok(json!({ "clusters": [] }))
        }

        fn part(&self, cluster: &str, part: &Part) -> Result<Value, SourceError> {
            Err(SourceError::Failed(format!("{cluster} {part:?}")))
        }

        fn act(&self, _: &str, _: Action) -> Result<(), SourceError> {
            Ok(())
        }

        fn figures(&self) -> Figures {
            Figures::default()
        }
    }

    /// Returns the status and the text of an answer.
    fn ask(port: u16, path: &str, headers: &[(&str, &str)]) -> (u16, String) {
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
            // Test case 2 of RFC 4231 has the signature.
            let (token, challenge) = ("Jefe".to_owned(), "what do ya want for nothing?".to_owned());
            Console::start(address.parse().unwrap(), token, challenge, Arc::new(Nothing))
        };
        let console = start("127.0.0.1:0").unwrap();
        let port = console.local_addr().port();
        let token = ("authorization", "Bearer Jefe");
        let signature = "Bearer 5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843";
        assert!(ask(port, "/challenge", &[]).1.contains("for nothing?"));
        assert_eq!(ask(port, "/overview", &[("authorization", signature)]).0, 200);
        assert!(ask(port, "/", &[]).1.contains("<title>"));
        assert_eq!(ask(port, "/overview", &[]).0, 401);
        assert_eq!(ask(port, "/overview", &[("authorization", "Bearer Jef")]).0, 401);
        assert_eq!(ask(port, "/overview", &[token]), (200, "{\"clusters\":[]}".to_owned()));
        let own = format!("http://localhost:{port}");
        assert_eq!(ask(port, "/overview", &[token, ("origin", &own)]).0, 200);
        for (name, value) in [("origin", "http://example.com"), ("origin", "null"), ("host", "example.com:1")]
        {
            assert_eq!(ask(port, "/overview", &[token, (name, value)]).0, 403, "{name} {value}");
        }
        let (status, text) = ask(port, "/objects?cluster=a+b&after=5&search=%3Cb%3E%C3%A4", &[token]);
        assert_eq!(status, 400);
        assert!(text.contains("a b Objects") && text.contains("<b>ä"), "{text}");
        assert!(start("0.0.0.0:0").unwrap_err().to_string().contains("loopback"));
    }
}
