//! The answers of the protocol AWS query, which only STS has here.

use crate::Exception;

/// The namespace of STS's answers.
const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// Returns the answer of an operation: elements with a text.
pub(crate) fn answer(operation: &str, members: &[(&str, &str)], request_id: &str) -> Vec<u8> {
    let members: String = members.iter().map(|(name, text)| element(name, text)).collect();
    let id = element("RequestId", request_id);
    format!(
        "<{operation}Response xmlns=\"{NAMESPACE}\"><{operation}Result>{members}</{operation}Result>\
         <ResponseMetadata>{id}</ResponseMetadata></{operation}Response>"
    )
    .into_bytes()
}

/// Returns the answer to a call that failed.
pub(crate) fn error(exception: &Exception, request_id: &str) -> Vec<u8> {
    let kind = if exception.status < 500 { "Sender" } else { "Receiver" };
    let parts = [("Type", kind), ("Code", code(exception.name)), ("Message", &exception.message)];
    let parts: String = parts.iter().map(|(name, text)| element(name, text)).collect();
    let id = element("RequestId", request_id);
    format!("<ErrorResponse xmlns=\"{NAMESPACE}\"><Error>{parts}</Error>{id}</ErrorResponse>").into_bytes()
}

/// Returns the name that an exception has in this protocol. Clients look for some of them, such as that for
/// expired credentials.
pub(crate) fn code(name: &'static str) -> &'static str {
    match name {
        "IncompleteSignatureException" => "IncompleteSignature",
        "InvalidSignatureException" => "SignatureDoesNotMatch",
        "MissingAuthenticationTokenException" => "MissingAuthenticationToken",
        "UnknownOperationException" => "InvalidAction",
        "UnrecognizedClientException" => "InvalidClientTokenId",
        other => other,
    }
}

pub(crate) fn element(name: &str, text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            // XML 1.0 can't have other control characters.
            '\t' | '\n' => escaped.push(character),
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
