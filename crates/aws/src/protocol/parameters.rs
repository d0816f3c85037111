//! Parses and encodes the parameters in a URL's query or in an `application/x-www-form-urlencoded` body.

use std::fmt::Write;

/// The query parameter that holds the signature of a presigned URL. The signature covers all other
/// parameters.
pub(crate) const SIGNATURE: &str = "X-Amz-Signature";

/// Decoded names and values, in their original order.
#[derive(Debug, Default)]
pub(crate) struct Parameters(pub(crate) Vec<(String, String)>);

impl Parameters {
    /// Parses `name=value&...`. Invalid UTF-8 is replaced with U+FFFD.
    pub(crate) fn parse(text: &[u8]) -> Self {
        let pairs = text.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
        Self(pairs.map(parse_pair).collect())
    }

    /// Parses the query of a request. A request without a query has no parameters.
    pub(crate) fn from_query(query: Option<&str>) -> Self {
        Self::parse(query.unwrap_or_default().as_bytes())
    }

    /// Returns the value of the first parameter with this name.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns the parameters as `(name, value)` pairs.
    pub(crate) fn into_pairs(self) -> Vec<(String, String)> {
        self.0
    }

    /// Returns the canonical query string, which is the form that signatures cover (IAM User Guide, "Create a
    /// signed AWS API request":
    /// <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv-create-signed-request.html>).
    pub(crate) fn canonical(&self) -> String {
        let signed = self.0.iter().filter(|(name, _)| name != SIGNATURE);
        let mut pairs: Vec<_> =
            signed.map(|(name, value)| (percent_encoded(name), percent_encoded(value))).collect();
        pairs.sort_unstable();

        pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
    }
}

/// Decodes `name=value` into the name and the value. Without `=`, the value is empty.
fn parse_pair(pair: &[u8]) -> (String, String) {
    match pair.iter().position(|byte| *byte == b'=') {
        Some(equals) => (form_decoded(&pair[..equals]), form_decoded(&pair[equals + 1..])),
        None => (form_decoded(pair), String::new()),
    }
}

/// Decodes a parameter's name or value, in which a plus sign stands for a space.
fn form_decoded(text: &[u8]) -> String {
    let with_spaces: Vec<_> = text.iter().map(|&byte| if byte == b'+' { b' ' } else { byte }).collect();
    percent_decoded(&with_spaces)
}

/// Decodes the escapes in a part of a URL, such as `%2F`. A malformed escape is copied unchanged, and invalid
/// UTF-8 is replaced with U+FFFD.
pub fn percent_decoded(text: &[u8]) -> String {
    let mut decoded = Vec::with_capacity(text.len());
    let mut rest = text;
    while let [first, tail @ ..] = rest {
        if let [b'%', high, low, after_escape @ ..] = rest
            && let Some(byte) = hex_byte(*high, *low)
        {
            decoded.push(byte);
            rest = after_escape;
        } else {
            decoded.push(*first);
            rest = tail;
        }
    }

    String::from_utf8_lossy(&decoded).into_owned()
}

fn hex_byte(high: u8, low: u8) -> Option<u8> {
    u8::try_from(char::from(high).to_digit(16)? * 16 + char::from(low).to_digit(16)?).ok()
}

/// Escapes all but the unreserved characters of RFC 3986, as signatures require.
pub fn percent_encoded(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            // Writing to a string can't fail.
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_are_decoded_and_sorted() {
        let read = Parameters::parse(b"b=x+y%2Bz&a&X-Amz-Signature=1&&%C3%A9=100%&a=%zz%4");
        assert_eq!(read.get("b"), Some("x y+z"));
        assert_eq!((read.get("a"), read.get("\u{e9}"), read.get("c")), (Some(""), Some("100%"), None));
        assert_eq!(read.canonical(), "%C3%A9=100%25&a=&a=%25zz%254&b=x%20y%2Bz");
        assert_eq!(Parameters::parse(b"").canonical(), "");
    }
}
