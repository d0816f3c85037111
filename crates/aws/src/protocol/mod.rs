//! The protocols: AWS JSON 1.1, Smithy RPC v2 with CBOR, and AWS query for STS.

pub(crate) mod parameters;
pub(crate) mod xml;

use std::borrow::Cow;

use base64ct::{Base64, Encoding};
use ciborium::Value as Cbor;
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use serde::Serialize;
use serde_json::{Map, Number, Value};
use strongroom_http::HttpRequest;

use crate::protocol::parameters::Parameters;
use crate::{Api, Exception, Member, Shape};

/// A wire protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// `X-Amz-Target: Service.Operation` with JSON.
    Json,
    /// `POST /service/Service/operation/Operation` with CBOR.
    Cbor,
    /// A form, or a URL with a query, and an answer in XML.
    Query,
}

/// The value of the header `smithy-protocol`.
pub(crate) const SMITHY: &str = "rpc-v2-cbor";
/// The content type of forms.
const FORM: &str = "application/x-www-form-urlencoded";
/// The parameter with the name of the operation.
const ACTION: &str = "Action";
/// The greatest depth of a document. Those of the APIs have a depth of eight.
const MAX_DEPTH: usize = 32;

impl Protocol {
    /// Returns the protocol of a request.
    pub(crate) fn of(path: &str, query: Option<&str>, headers: &HeaderMap) -> Self {
        let is_form = || {
            let kind = headers.get(CONTENT_TYPE).map(|kind| kind.as_bytes().to_ascii_lowercase());
            kind.is_some_and(|kind| kind.starts_with(FORM.as_bytes()))
        };
        let has_action =
            || query.is_some_and(|query| Parameters::read(query.as_bytes()).get(ACTION).is_some());
        if path.starts_with("/service/") || headers.contains_key("smithy-protocol") {
            Self::Cbor
        } else if !headers.contains_key("x-amz-target") && (is_form() || has_action()) {
            Self::Query
        } else {
            Self::Json
        }
    }

    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Self::Json => "application/x-amz-json-1.1",
            Self::Cbor => "application/cbor",
            Self::Query => "text/xml",
        }
    }

    /// Returns the name of the operation in a request.
    pub(crate) fn operation<'a>(
        self,
        request: &HttpRequest<'a>,
        api: &Api,
    ) -> Result<Cow<'a, str>, Exception> {
        if self == Self::Query {
            return action(request);
        }
        if request.method != "POST" {
            return Err(Exception::unknown_operation(format!(
                "Every call is a POST, and this is a {}. Point an AWS client at this address.",
                shown(request.method)
            )));
        }
        let target = if self == Self::Cbor { cbor_target(request, api) } else { json_target(request, api) };
        target.map(Cow::Borrowed)
    }

    /// Decodes a request.
    ///
    /// # Errors
    ///
    /// The exception for a body that isn't of this protocol.
    pub fn read(self, body: &[u8]) -> Result<Value, Exception> {
        self.read_input(body, &[])
    }

    /// Decodes the input of an operation. Those of its members that are bytes become Base64, as JSON has
    /// them.
    pub(crate) fn read_input(self, body: &[u8], members: &[Member]) -> Result<Value, Exception> {
        if body.is_empty() {
            return Ok(Value::Object(Map::new()));
        }
        let document = match self {
            Self::Json => serde_json::from_slice(body)
                .map_err(|error| Exception::unreadable(format!("The body is not JSON: {error}.")))?,
            Self::Cbor => read_cbor(body, members)?,
            Self::Query => Value::from_iter(Parameters::read(body).into_pairs()),
        };
        match document {
            Value::Object(_) => Ok(document),
            _ => Err(Exception::unreadable(
                "Unexpected value type in payload. The body must be one object with the operation's members.",
            )),
        }
    }

    /// Encodes a response.
    ///
    /// # Errors
    ///
    /// A message, if the document can't be encoded.
    pub fn write<T: Serialize>(self, document: &T) -> Result<Vec<u8>, String> {
        match self {
            Self::Json => serde_json::to_vec(document).map_err(|error| error.to_string()),
            Self::Query => Err("only STS answers in XML".to_owned()),
            Self::Cbor => {
                let mut body = Vec::new();
                ciborium::into_writer(document, &mut body).map(|()| body).map_err(|error| error.to_string())
            }
        }
        .map_err(|error| format!("The response can't be encoded: {error}."))
    }

    /// Encodes an exception.
    pub(crate) fn error(self, api: &Api, exception: &Exception, request_id: &str) -> Vec<u8> {
        if self == Self::Query {
            return xml::error(exception, request_id);
        }
        let Exception { name, message, .. } = exception;
        let kind = match (self, api.cbor_namespace) {
            (Self::Cbor, Some(namespace)) => format!("{namespace}#{name}"),
            _ => (*name).to_owned(),
        };

        // No model has these two, whose member AWS spells with a capital.
        let is_common = ["AccessDeniedException", "SerializationException"].contains(name);
        let member = if is_common { "Message" } else { api.message_member };
        let document = Value::from_iter([("__type", kind), (member, message.clone())]);
        self.write(&document).unwrap_or_default()
    }
}

/// Returns the operation that a form or a URL names.
fn action<'a>(request: &HttpRequest<'_>) -> Result<Cow<'a, str>, Exception> {
    let named = |text: &[u8]| Parameters::read(text).get(ACTION).map(|action| Cow::Owned(action.to_owned()));
    let action = named(request.query.unwrap_or_default().as_bytes()).or_else(|| named(request.body));
    action.ok_or_else(|| {
        let message = "The request has no Action, as calls of STS have, nor a header X-Amz-Target, as calls of the other APIs have.";
        Exception::new(400, "MissingAction", message)
    })
}

fn json_target<'a>(request: &HttpRequest<'a>, api: &Api) -> Result<&'a str, Exception> {
    let unknown = |what: &str| {
        let target = api.target;
        let cbor = match api.cbor_namespace {
            Some(_) => {
                format!(", or one to /service/{target}/operation/OPERATION with smithy-protocol: {SMITHY}")
            }
            None => String::new(),
        };
        Exception::unknown_operation(format!(
            "{what} A call is a POST to / with X-Amz-Target: {target}.OPERATION{cbor}."
        ))
    };
    if request.path != "/" {
        return Err(unknown("There is nothing at this path."));
    }
    let target =
        request.headers.get("x-amz-target").ok_or_else(|| unknown("The header X-Amz-Target is missing."))?;
    let target = target.to_str().map_err(|_| unknown("The header X-Amz-Target is not text."))?;
    let operation = target.strip_prefix(api.target).and_then(|rest| rest.strip_prefix('.'));
    operation.ok_or_else(|| unknown("The header X-Amz-Target is not for this service."))
}

/// Returns the operation in the path. Requires the header `smithy-protocol`, because web pages can't send it
/// without this server's permission.
fn cbor_target<'a>(request: &HttpRequest<'a>, api: &Api) -> Result<&'a str, Exception> {
    if api.cbor_namespace.is_none() {
        return Err(Exception::unknown_operation(format!(
            "The API {} has no protocol but AWS JSON 1.1.",
            api.name
        )));
    }
    if request.headers.get("smithy-protocol").is_none_or(|value| value != SMITHY) {
        return Err(Exception::unknown_operation(format!("The header smithy-protocol must be {SMITHY}.")));
    }
    match request.path.split('/').collect::<Vec<_>>()[..] {
        ["", "service", _, "operation", name] => Ok(name),
        _ => Err(Exception::unknown_operation(format!(
            "The path must be /service/{}/operation/OPERATION.",
            api.target
        ))),
    }
}

fn read_cbor(body: &[u8], members: &[Member]) -> Result<Value, Exception> {
    let mut rest = body;
    let mut value: Cbor =
        ciborium::de::from_reader_with_recursion_limit(&mut rest, MAX_DEPTH).map_err(|error| {
            Exception::unreadable(format!("The body is not CBOR: {}.", describe_cbor_error(&error)))
        })?;
    if !rest.is_empty() {
        return Err(Exception::unreadable("The body has trailing data after its CBOR map."));
    }
    // No API with CBOR has bytes in a nested member.
    let takes_bytes = |name: &Cbor| {
        members
            .iter()
            .any(|member| matches!(member.shape, Shape::Bytes(..)) && name.as_text() == Some(member.name))
    };
    for (name, content) in value.as_map_mut().into_iter().flatten() {
        if let Some(bytes) = content.as_bytes().filter(|_| takes_bytes(name)) {
            *content = Cbor::Text(Base64::encode_string(bytes));
        }
    }
    plain(value)
}

fn describe_cbor_error(error: &ciborium::de::Error<std::io::Error>) -> String {
    match error {
        ciborium::de::Error::Io(_) => "it ends too early".to_owned(),
        ciborium::de::Error::Syntax(at) => format!("bad byte at {at}"),
        ciborium::de::Error::Semantic(_, what) => what.clone(),
        ciborium::de::Error::RecursionLimitExceeded => "it nests too deep".to_owned(),
    }
}

/// Converts CBOR into JSON. Bytes that are left are in the wrong place, so they become a value that no member
/// accepts.
fn plain(value: Cbor) -> Result<Value, Exception> {
    Ok(match value {
        Cbor::Bool(yes) => Value::Bool(yes),
        Cbor::Integer(number) => whole(i128::from(number)),
        Cbor::Float(number) => Number::from_f64(number).map_or(Value::Array(Vec::new()), Value::Number),
        Cbor::Text(text) => Value::String(text),
        Cbor::Bytes(_) => Value::Array(vec![Value::Array(Vec::new())]),
        Cbor::Tag(_, inner) => plain(*inner)?,
        Cbor::Array(items) => Value::Array(items.into_iter().map(plain).collect::<Result<_, _>>()?),
        Cbor::Map(members) => {
            let member = |(key, value)| match key {
                Cbor::Text(key) => Ok((key, plain(value)?)),
                _ => Err(Exception::unreadable("The keys of CBOR maps must be text.")),
            };
            Value::Object(members.into_iter().map(member).collect::<Result<_, _>>()?)
        }
        _ => Value::Null,
    })
}

fn whole(number: i128) -> Value {
    i64::try_from(number).map(Value::from).or_else(|_| u64::try_from(number).map(Value::from)).unwrap_or_else(
        |_| {
            // No member accepts a number with more than 64 bits, nor this one.
            Value::from(i64::MIN)
        },
    )
}

/// Quotes a caller's text for a message, and shortens it.
pub fn shown(text: &str) -> String {
    const LONGEST: usize = 64;
    match text.char_indices().nth(LONGEST) {
        None => format!("{text:?}"),
        Some((end, _)) => format!("{:?}...", &text[..end]),
    }
}

/// Returns a caller's text as AWS's messages have it, without quotes. A text that is longer than any name
/// is shortened.
pub fn echoed(text: &str) -> String {
    const LONGEST: usize = 260;
    const KEPT: usize = 32;
    if text.chars().nth(LONGEST).is_none() {
        return text.escape_debug().to_string();
    }
    format!("{}...", text.chars().take(KEPT).collect::<String>().escape_debug())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::validation::check;
    use crate::optional;

    const INPUT: &[Member] = &[optional("B", Shape::Bytes(1, 9)), optional("T", Shape::Choice(&["YQ=="]))];

    #[test]
    fn byte_strings_are_accepted_only_for_blob_members() {
        let cases: [(Protocol, &[u8], bool); 6] = [
            (Protocol::Cbor, b"\xa1\x61B\x41a", true),
            (Protocol::Cbor, b"\xa1\x61T\x41a", false),
            (Protocol::Cbor, b"\xa1\x61B\x81\x81\x64YQ==", false),
            (Protocol::Json, br#"{"B": "YQ=="}"#, true),
            (Protocol::Json, br#"{"B": [["YQ=="]]}"#, false),
            (Protocol::Json, br#"{"B": {"0": {"0": "YQ=="}}}"#, false),
        ];
        for (protocol, body, is_valid) in cases {
            let mut input = protocol.read_input(body, INPUT).unwrap();
            assert_eq!(check(INPUT, &mut input).is_ok(), is_valid, "{input}");
            assert!(!is_valid || input["B"] == "YQ==", "{input}");
        }
    }
}
