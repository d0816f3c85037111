//! The wire protocols: AWS JSON 1.1, Smithy RPC v2 with CBOR, and the AWS query protocol for STS.

mod cbor;
pub(crate) mod parameters;
pub(crate) mod xml;

use std::borrow::Cow;
use std::io;

use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use serde::Serialize;
use serde_json::{Map, Value};
use strongroom_http::HttpRequest;

use crate::{Api, Exception, Member, quoted};
use parameters::Parameters;

/// The value of the `smithy-protocol` header in CBOR requests and responses.
pub(crate) const RPC_V2_CBOR: &str = "rpc-v2-cbor";
/// The content type of a request body in the query protocol.
const FORM_CONTENT_TYPE: &str = "application/x-www-form-urlencoded";
/// The parameter that names the operation in the query protocol.
const ACTION: &str = "Action";

/// The wire protocol of a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// JSON bodies, with the operation in the header `X-Amz-Target: Service.Operation`.
    Json,
    /// CBOR bodies, with the operation in the path `/service/Service/operation/Operation`.
    Cbor,
    /// Parameters in a form or in the URL's query, and a response in XML.
    Query,
}

/// Why a response body can't be encoded.
#[derive(Debug, thiserror::Error)]
pub enum EncodeError {
    /// The JSON serializer failed.
    #[error("The response can't be encoded: {0}.")]
    Json(serde_json::Error),
    /// The CBOR serializer failed.
    #[error("The response can't be encoded: {0}.")]
    Cbor(ciborium::ser::Error<io::Error>),
    /// The query protocol has no serializer, because STS builds its own XML.
    #[error("The response can't be encoded: only STS responds in XML.")]
    Query,
}

impl Protocol {
    /// Detects the protocol of a request. JSON is the default.
    pub(crate) fn detect(path: &str, query: Option<&str>, headers: &HeaderMap) -> Self {
        if path.starts_with("/service/") || headers.contains_key("smithy-protocol") {
            return Self::Cbor;
        }
        if headers.contains_key("x-amz-target") {
            return Self::Json;
        }

        if is_form(headers) || Parameters::from_query(query).get(ACTION).is_some() {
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

    /// Returns the name of the operation that a request calls.
    pub(crate) fn operation_name<'a>(
        self,
        request: &HttpRequest<'a>,
        api: &Api,
    ) -> Result<Cow<'a, str>, Exception> {
        match self {
            Self::Query => query_operation(request).map(Cow::Owned),
            _ if request.method != "POST" => Err(Exception::unknown_operation(format!(
                "Every call is a POST, and this is a {}. Point an AWS client at this address.",
                quoted(request.method)
            ))),
            Self::Cbor => cbor_operation(request, api).map(Cow::Borrowed),
            Self::Json => json_operation(request, api).map(Cow::Borrowed),
        }
    }

    /// Decodes a request body into a JSON object, without knowledge of the operation's members.
    ///
    /// # Errors
    ///
    /// Returns a `SerializationException` if the body isn't one object in this protocol's encoding.
    pub fn read(self, body: &[u8]) -> Result<Value, Exception> {
        self.read_input(body, &[])
    }

    /// Decodes the input of an operation into a JSON object. `members` describes the input, so that blobs
    /// become Base64 strings in CBOR too.
    pub(crate) fn read_input(self, body: &[u8], members: &[Member]) -> Result<Value, Exception> {
        if body.is_empty() {
            return Ok(Value::Object(Map::new()));
        }

        let document = match self {
            Self::Json => serde_json::from_slice(body)
                .map_err(|error| Exception::serialization(format!("The body is not JSON: {error}.")))?,
            Self::Cbor => cbor::decode(body, members)?,
            Self::Query => Value::from_iter(Parameters::parse(body).into_pairs()),
        };

        if !document.is_object() {
            return Err(Exception::serialization(
                "Unexpected value type in payload. The body must be one object with the operation's members.",
            ));
        }
        Ok(document)
    }

    /// Encodes a response body in JSON or CBOR.
    ///
    /// # Errors
    ///
    /// Fails if the serializer fails, and always for [`Protocol::Query`], whose responses STS builds itself.
    pub fn write<T: Serialize>(self, document: &T) -> Result<Vec<u8>, EncodeError> {
        match self {
            Self::Json => serde_json::to_vec(document).map_err(EncodeError::Json),
            Self::Query => Err(EncodeError::Query),
            Self::Cbor => {
                let mut body = Vec::new();
                ciborium::into_writer(document, &mut body).map_err(EncodeError::Cbor)?;
                Ok(body)
            }
        }
    }

    /// Encodes the body of an error response.
    pub(crate) fn write_error(self, api: &Api, exception: &Exception, request_id: &str) -> Vec<u8> {
        if self == Self::Query {
            return xml::error(exception, request_id);
        }

        let Exception { name, message, .. } = exception;
        let error_type = match api.cbor_namespace {
            Some(namespace) if self == Self::Cbor => format!("{namespace}#{name}"),
            _ => (*name).to_owned(),
        };

        // These two exceptions belong to no API's model. AWS spells their member `Message`, even in APIs
        // whose own exceptions have `message`.
        let is_common = ["AccessDeniedException", "SerializationException"].contains(name);
        let message_member = if is_common { "Message" } else { api.message_member };

        let document = Value::from_iter([("__type", error_type), (message_member, message.clone())]);
        self.write(&document).unwrap_or_default()
    }
}

/// Returns the name of the service that a JSON or CBOR request is for, for comparison with [`Api::target`].
pub(crate) fn target_service<'a>(path: &'a str, headers: &'a HeaderMap) -> Option<&'a str> {
    match path.strip_prefix("/service/") {
        Some(rest) => rest.split('/').next(),
        None => headers.get("x-amz-target")?.to_str().ok()?.split('.').next(),
    }
}

fn is_form(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|content_type| {
        content_type.as_bytes().to_ascii_lowercase().starts_with(FORM_CONTENT_TYPE.as_bytes())
    })
}

/// Returns the `Action` parameter from the URL's query, or else from the form in the body.
fn query_operation(request: &HttpRequest<'_>) -> Result<String, Exception> {
    for source in [request.query.unwrap_or_default().as_bytes(), request.body] {
        if let Some(action) = Parameters::parse(source).get(ACTION) {
            return Ok(action.to_owned());
        }
    }

    let message = "The request has neither an Action, which STS calls need, nor an X-Amz-Target header, \
        which calls to the other APIs need.";
    Err(Exception::new(400, "MissingAction", message))
}

/// Returns the operation in the `X-Amz-Target` header.
fn json_operation<'a>(request: &HttpRequest<'a>, api: &Api) -> Result<&'a str, Exception> {
    if request.path != "/" {
        return Err(malformed_json_call(api, "There is nothing at this path."));
    }

    let Some(target) = request.headers.get("x-amz-target") else {
        return Err(malformed_json_call(api, "The header X-Amz-Target is missing."));
    };
    let Ok(target) = target.to_str() else {
        return Err(malformed_json_call(api, "The header X-Amz-Target is not text."));
    };

    let operation = target.strip_prefix(api.target).and_then(|rest| rest.strip_prefix('.'));
    operation.ok_or_else(|| malformed_json_call(api, "The header X-Amz-Target is not for this service."))
}

/// Returns an exception that states `problem`, and then describes a correct call of the API.
fn malformed_json_call(api: &Api, problem: &str) -> Exception {
    let target = api.target;
    let cbor_alternative = if api.cbor_namespace.is_some() {
        format!(", or one to /service/{target}/operation/OPERATION with smithy-protocol: {RPC_V2_CBOR}")
    } else {
        String::new()
    };

    Exception::unknown_operation(format!(
        "{problem} A call is a POST to / with X-Amz-Target: {target}.OPERATION{cbor_alternative}."
    ))
}

/// Returns the operation in the path of a CBOR request.
fn cbor_operation<'a>(request: &HttpRequest<'a>, api: &Api) -> Result<&'a str, Exception> {
    if api.cbor_namespace.is_none() {
        return Err(Exception::unknown_operation(format!(
            "The API {} has no protocol but AWS JSON 1.1.",
            api.name
        )));
    }

    // Requiring this header keeps web pages from calling the API. A browser sends a custom header to another
    // origin only with that server's permission (CORS).
    if request.headers.get("smithy-protocol").is_none_or(|value| value != RPC_V2_CBOR) {
        return Err(Exception::unknown_operation(format!(
            "The header smithy-protocol must be {RPC_V2_CBOR}."
        )));
    }

    match request.path.split('/').collect::<Vec<_>>()[..] {
        ["", "service", _, "operation", name] => Ok(name),
        _ => Err(Exception::unknown_operation(format!(
            "The path must be /service/{}/operation/OPERATION.",
            api.target
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::validation::validate;
    use crate::{Shape, optional};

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
            assert_eq!(validate(INPUT, &mut input).is_ok(), is_valid, "{input}");
            assert!(!is_valid || input["B"] == "YQ==", "{input}");
        }
    }
}
