//! The console: its page, and the answers that the page asks for.
//!
//! The page itself has no secrets. All else needs the token in a header that no page of another site can send. The names in `Host` and
//! `Origin` must be the console's own, so that a name that leads to the loopback address is no way around this.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use serde_json::json;
use strongroom_http::{Answer, Call, Failure, Handler, HeaderMap, Limits, Server};
use subtle::ConstantTimeEq;

use crate::page::FILES;
use crate::{Action, Part, Source};

/// What the page may load: its own two files.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; base-uri 'none'; \
     form-action 'none'; frame-ancestors 'none'";
/// The longest text to search for, in bytes.
const MAX_SEARCH: usize = 256;

/// The server of the console.
#[derive(Debug)]
pub struct Console(Server);

impl Console {
    /// Starts the server. Whoever has the token can use the console.
    ///
    /// # Errors
    ///
    /// `InvalidInput` for an address that other machines can reach, and the system's error if it can't listen there.
    pub fn start(listen: SocketAddr, token: String, source: Arc<dyn Source>) -> io::Result<Self> {
        if !listen.ip().is_loopback() {
            let message = "the console listens only on the loopback: use `ssh -L` from other machines";
            return Err(io::Error::new(io::ErrorKind::InvalidInput, message));
        }
        let page = Arc::new(Page { port: OnceLock::new(), token, source });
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
    token: String,
    source: Arc<dyn Source>,
}

impl Handler for Page {
    fn answer(&self, call: &Call<'_>) -> Answer {
        if !self.is_own_name(call.headers) {
            return refuse(
                403,
                "this name or page isn't the console's: open the address that the command printed",
            );
        }
        if let ("GET", Some((_, kind, text))) =
            (call.method, FILES.iter().find(|(path, ..)| *path == call.path))
        {
            return answer(200, kind, (*text).to_owned());
        }
        if !self.has_token(call.headers) {
            return refuse(401, "the token is wrong: enter the one that the command printed");
        }
        let query = Query::read(call.query.unwrap_or_default());
        let cluster = query.cluster.as_str();
        let result = match (call.method, call.path) {
            ("GET", "/overview") => Ok(self.source.overview()),
            ("GET", "/users") => self.source.part(cluster, &Part::Users),
            ("GET", "/objects") => {
                self.source.part(cluster, &Part::Objects { after: query.number, search: query.search })
            }
            ("GET", "/calls") => self.source.part(cluster, &Part::Calls { from: query.number }),
            ("POST", "/act") => match serde_json::from_slice::<Action>(call.body) {
                Ok(action) => self.source.act(cluster, action),
                Err(error) => Err(format!("the request can't be read: {error}")),
            },
            _ => return refuse(404, "there is no such page"),
        };
        match result {
            Ok(value) => answer(200, "application/json", value.to_string()),
            Err(message) => refuse(400, &message),
        }
    }

    fn fail(&self, _: &str, _: &HeaderMap, failure: Failure) -> Answer {
        refuse(400, &format!("the request can't be answered: {failure:?}"))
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
        given.is_some_and(|given| given.ct_eq(self.token.as_bytes()).into())
    }
}

/// The parameters of a request.
#[derive(Debug, Default)]
struct Query {
    cluster: String,
    number: Option<u64>,
    search: String,
}

impl Query {
    fn read(text: &str) -> Self {
        let mut query = Self::default();
        for (name, value) in text.split('&').filter_map(|pair| pair.split_once('=')) {
            match name {
                "cluster" => query.cluster = decoded(value),
                "from" => query.number = value.parse().ok(),
                "search" => query.search = decoded(value),
                _ => {}
            }
        }
        query
    }
}

/// Decodes what `encodeURIComponent` has encoded.
fn decoded(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text.bytes().take(3 * MAX_SEARCH);
    while let Some(byte) = rest.next() {
        let mut digits = || Some([rest.next()?, rest.next()?]);
        bytes.push(match byte {
            b'%' => digits()
                .and_then(|digits| u8::from_str_radix(std::str::from_utf8(&digits).ok()?, 16).ok())
                .unwrap_or(b'?'),
            byte => byte,
        });
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn answer(status: u16, kind: &str, text: String) -> Answer {
    let headers = vec![
        ("content-type", kind.to_owned()),
        ("content-security-policy", POLICY.to_owned()),
        ("x-content-type-options", "nosniff".to_owned()),
        ("referrer-policy", "no-referrer".to_owned()),
        ("cache-control", "no-store".to_owned()),
    ];
    Answer { status, headers, body: text.into_bytes() }
}

fn refuse(status: u16, message: &str) -> Answer {
    answer(status, "application/json", json!({ "message": message }).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::Figures;

    struct Nothing;

    impl Source for Nothing {
        fn overview(&self) -> Value {
            json!({ "clusters": [] })
        }

        fn part(&self, cluster: &str, part: &Part) -> Result<Value, String> {
            Err(format!("{cluster} {part:?}"))
        }

        fn act(&self, _: &str, action: Action) -> Result<Value, String> {
            Ok(json!(format!("{action:?}")))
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
    fn only_the_page_itself_with_the_token_gets_answers() {
        let console =
            Console::start("127.0.0.1:0".parse().unwrap(), "secret".to_owned(), Arc::new(Nothing)).unwrap();
        let port = console.local_addr().port();
        let token = ("authorization", "Bearer secret");
        assert!(ask(port, "/", &[]).1.contains("<title>"));
        assert_eq!(ask(port, "/overview", &[]).0, 401);
        assert_eq!(ask(port, "/overview", &[("authorization", "Bearer secre")]).0, 401);
        assert_eq!(ask(port, "/overview", &[token]), (200, "{\"clusters\":[]}".to_owned()));
        let own = format!("http://localhost:{port}");
        assert_eq!(ask(port, "/overview", &[token, ("origin", &own)]).0, 200);
        for (name, value) in [("origin", "http://example.com"), ("origin", "null"), ("host", "example.com:1")]
        {
            assert_eq!(ask(port, "/overview", &[token, (name, value)]).0, 403, "{name} {value}");
        }
        let (status, text) = ask(port, "/objects?cluster=a%20b&from=5&search=%3Cb%3E%C3%A4", &[token]);
        assert_eq!(status, 400);
        assert!(text.contains("a b Objects") && text.contains("<b>ä"), "{text}");
        let outside = Console::start("0.0.0.0:0".parse().unwrap(), String::new(), Arc::new(Nothing));
        assert!(outside.unwrap_err().to_string().contains("loopback"));
    }
}
