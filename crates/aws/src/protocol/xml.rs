//! Encodes the XML responses of the AWS query protocol. STS is the only API here that uses this protocol.

use crate::Exception;

/// The XML namespace of STS responses.
const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// Encodes the response to a successful call. Each of `members` is the name and the text of an element.
pub(crate) fn response(operation: &str, members: &[(&str, &str)], request_id: &str) -> Vec<u8> {
    let members: String = members.iter().map(|(name, text)| element(name, text)).collect();
    let id = element("RequestId", request_id);

    format!(
        "<{operation}Response xmlns=\"{NAMESPACE}\"><{operation}Result>{members}</{operation}Result>\
         <ResponseMetadata>{id}</ResponseMetadata></{operation}Response>"
    )
    .into_bytes()
}

/// Encodes the response to a failed call.
pub(crate) fn error(exception: &Exception, request_id: &str) -> Vec<u8> {
    let party_at_fault = if exception.status < 500 { "Sender" } else { "Receiver" };
    let parts =
        [("Type", party_at_fault), ("Code", error_code(exception.name)), ("Message", &exception.message)];
    let parts: String = parts.iter().map(|(name, text)| element(name, text)).collect();
    let id = element("RequestId", request_id);

    format!("<ErrorResponse xmlns=\"{NAMESPACE}\"><Error>{parts}</Error>{id}</ErrorResponse>").into_bytes()
}

/// Returns the code under which an exception is reported in XML. The codes must be AWS's, because clients act
/// on some of them, such as the code for expired credentials.
pub(crate) fn error_code(name: &'static str) -> &'static str {
    match name {
        "IncompleteSignatureException" => "IncompleteSignature",
        "InvalidSignatureException" => "SignatureDoesNotMatch",
        "MissingAuthenticationTokenException" => "MissingAuthenticationToken",
        "UnknownOperationException" => "InvalidAction",
        "UnrecognizedClientException" => "InvalidClientTokenId",
        _ => name,
    }
}

/// Returns `<name>text</name>`, with the text escaped.
pub(crate) fn element(name: &str, text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '\t' | '\n' => escaped.push(character),
            // Replace the other control characters, because XML 1.0 forbids most of them even as escapes.
            character if character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}') => {
                escaped.push('\u{fffd}')
            }
            character => escaped.push(character),
        }
    }

    format!("<{name}>{escaped}</{name}>")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_have_the_codes_of_the_protocol_and_no_markup() {
        let exception = Exception::unknown_operation("no \"<b>\" & \u{1}");
        let text = String::from_utf8(error(&exception, "1-2")).unwrap();
        let inner =
            "<Type>Sender</Type><Code>InvalidAction</Code><Message>no \"&lt;b&gt;\" &amp; \u{fffd}</Message>";
        assert!(text.contains(&format!("<Error>{inner}</Error><RequestId>1-2</RequestId>")), "{text}");
    }
}
