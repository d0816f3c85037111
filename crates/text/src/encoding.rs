//! Encodings of text.

use zeroize::Zeroizing;

/// The encoding of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8.
    Utf8,
    /// UTF-16 with the low byte first, as Windows PowerShell saves it.
    Utf16Le,
    /// UTF-16 with the high byte first.
    Utf16Be,
}

/// The reason why bytes aren't text. It continues a sentence that begins with the name of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// The bytes aren't valid in the encoding.
    #[error("isn't text in UTF-8, or in UTF-16 with a byte-order mark: save it as UTF-8")]
    Malformed,
    /// The text has characters 0.
    #[error("has NUL characters, as UTF-16 without a byte-order mark has: save it as UTF-8")]
    Nul,
}

impl Encoding {
    /// Returns the encoding that the byte-order mark at the start of a text shows, and the length of that mark. Without a mark,
    /// the encoding is UTF-8.
    pub fn of(text: &[u8]) -> (Self, usize) {
        match text {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16Le, 2),
            [0xfe, 0xff, ..] => (Self::Utf16Be, 2),
            _ => (Self::Utf8, 0),
        }
    }

    /// Decodes a text without its byte-order mark.
    ///
    /// # Errors
    ///
    /// [`NotText`].
    pub fn decode(self, text: &[u8]) -> Result<Zeroizing<String>, NotText> {
        // A text in UTF-8 is at most half as long again as in UTF-16. The buffer never grows, so that no copy stays in memory.
        let mut decoded = Zeroizing::new(String::with_capacity(text.len() + text.len() / 2));
        let number = match self {
            Self::Utf8 => {
                decoded.push_str(str::from_utf8(text).map_err(|_| NotText::Malformed)?);
                None
            }
            Self::Utf16Le => Some(u16::from_le_bytes as fn([u8; 2]) -> u16),
            Self::Utf16Be => Some(u16::from_be_bytes as fn([u8; 2]) -> u16),
        };
        if let Some(number) = number {
            let (units, rest) = text.as_chunks::<2>();
            for character in char::decode_utf16(units.iter().map(|unit| number(*unit))) {
                decoded.push(character.map_err(|_| NotText::Malformed)?);
            }
            if !rest.is_empty() {
                return Err(NotText::Malformed);
            }
        }
        if decoded.contains('\0') { Err(NotText::Nul) } else { Ok(decoded) }
    }
}

/// Decodes a text file in UTF-8, or in UTF-16 with a byte-order mark. The text has no byte-order mark.
///
/// # Errors
///
/// [`NotText`].
pub fn decode(file: &[u8]) -> Result<Zeroizing<String>, NotText> {
    let (encoding, mark) = Encoding::of(file);
    encoding.decode(&file[mark..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn a_text_is_the_same_in_every_encoding() {
        let text = "name = \"Käse 🔑\"\r\n";
        for file in [
            text.as_bytes().to_vec(),
            format!("\u{feff}{text}").into_bytes(),
            utf16(text, u16::to_le_bytes),
            utf16(text, u16::to_be_bytes),
        ] {
            assert_eq!(*decode(&file).unwrap(), text);
        }
        assert_eq!(*decode(b"").unwrap(), "");
    }

    #[test]
    fn binary_input_is_refused_with_reason() {
        let mut odd = utf16("text", u16::to_le_bytes);
        odd.pop();
        let half = [0xff, 0xfe, 0x00, 0xd8];
        for bytes in [&b"K\xe4se"[..], &odd, &half] {
            assert_eq!(decode(bytes), Err(NotText::Malformed), "{bytes:?}");
        }
        assert_eq!(decode(&utf16("text", u16::to_le_bytes)[2..]), Err(NotText::Nul));
    }
}
