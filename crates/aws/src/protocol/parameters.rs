//! The parameters of a URL's query, or of a body of the type `application/x-www-form-urlencoded`.

use std::fmt::Write;

/// The parameter with the signature of a presigned URL, which doesn't sign itself.
pub(crate) const SIGNATURE: &str = "X-Amz-Signature";

/// Names and values, in their order.
#[derive(Debug, Default)]
pub(crate) struct Parameters(pub(crate) Vec<(String, String)>);

impl Parameters {
    /// Reads `name=value&...`. Bytes that aren't UTF-8 are replaced.
    pub(crate) fn read(text: &[u8]) -> Self {
        let pairs = text.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty());
        let pair = |pair: &[u8]| match pair.iter().position(|byte| *byte == b'=') {
            Some(end) => (decoded(&pair[..end]), decoded(&pair[end + 1..])),
            None => (decoded(pair), String::new()),
        };
        Self(pairs.map(pair).collect())
    }

    /// Returns the first value with a name.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns all names and values.
    pub(crate) fn into_pairs(self) -> Vec<(String, String)> {
        self.0
    }

    /// Returns the query as signatures cover it (IAM User Guide, "Create a signed AWS API request", canonical
    /// query string:
    /// <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv-create-signed-request.html>).
    pub(crate) fn canonical(&self) -> String {
        let signed = self.0.iter().filter(|(name, _)| name != SIGNATURE);
        let mut pairs: Vec<_> =
            signed.map(|(name, value)| (percent_encoded(name), percent_encoded(value))).collect();
        pairs.sort_unstable();
        pairs.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
    }
}

/// Decodes a name or a value, in which a plus sign stands for a space.
fn decoded(text: &[u8]) -> String {
    percent_decoded(&text.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect::<Vec<_>>())
}

/// Decodes the escapes in a part of a URL, such as `%2F`. Bytes that aren't UTF-8 are replaced.
pub fn percent_decoded(text: &[u8]) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    let mut at = 0;
    while let Some(byte) = text.get(at) {
        let escaped = text.get(at + 1..at + 3).filter(|_| *byte == b'%').and_then(from_hex);
        bytes.push(escaped.unwrap_or(*byte));
        at += if escaped.is_some() { 3 } else { 1 };
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

fn from_hex(digits: &[u8]) -> Option<u8> {
    let value = |digit: u8| char::from(digit).to_digit(16);
    u8::try_from(value(digits[0])? * 16 + value(digits[1])?).ok()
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
        let read = Parameters::read(b"b=x+y%2Bz&a&X-Amz-Signature=1&&%C3%A9=100%&a=%zz%4");
        assert_eq!(read.get("b"), Some("x y+z"));
        assert_eq!((read.get("a"), read.get("\u{e9}"), read.get("c")), (Some(""), Some("100%"), None));
        assert_eq!(read.canonical(), "%C3%A9=100%25&a=&a=%25zz%254&b=x%20y%2Bz");
        assert_eq!(Parameters::read(b"").canonical(), "");
    }
}
