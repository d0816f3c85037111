//! Decodes text files in UTF-8 or UTF-16. The decoded text is wiped when it's dropped, because such files can
//! contain secrets.

use zeroize::Zeroizing;

/// The character encoding of a text file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// UTF-8, with or without a byte-order mark.
    Utf8,
    /// Little-endian UTF-16, which Windows PowerShell writes.
    Utf16Le,
    /// Big-endian UTF-16.
    Utf16Be,
}

/// The reason why a file can't be decoded as text. Callers print the message after the name of the file, as
/// in "plan.toml isn't text in UTF-8".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotText {
    /// The bytes aren't valid in the file's encoding.
    #[error("isn't text in UTF-8, or in UTF-16 with a byte-order mark: save it as UTF-8")]
    Malformed,
    /// The text contains NUL characters, which suggests UTF-16 without a byte-order mark.
    #[error("contains NUL characters, so it may be UTF-16 without a byte-order mark: save it as UTF-8")]
    Nul,
}

impl Encoding {
    /// Detects the encoding from the byte-order mark at the start of a file, and also returns the length of
    /// that mark. A file without a mark is treated as UTF-8.
    pub fn detect(file: &[u8]) -> (Self, usize) {
        match file {
            [0xef, 0xbb, 0xbf, ..] => (Self::Utf8, 3),
            [0xff, 0xfe, ..] => (Self::Utf16Le, 2),
            [0xfe, 0xff, ..] => (Self::Utf16Be, 2),
            _ => (Self::Utf8, 0),
        }
    }

    /// Decodes bytes in this encoding. The caller must already have removed the byte-order mark.
    ///
    /// # Errors
    ///
    /// Returns [`NotText`] if the bytes are invalid in this encoding, or contain a NUL character.
    pub fn decode(self, bytes: &[u8]) -> Result<Zeroizing<String>, NotText> {
        // Reserve the worst case, in which UTF-16 becomes 1.5 times as long in UTF-8. Growing the buffer
        // later would leave an unwiped copy of the text in memory.
        let mut text = Zeroizing::new(String::with_capacity(bytes.len() + bytes.len() / 2));
        match self {
            Self::Utf8 => text.push_str(str::from_utf8(bytes).map_err(|_| NotText::Malformed)?),
            Self::Utf16Le => append_utf16(&mut text, bytes, u16::from_le_bytes)?,
            Self::Utf16Be => append_utf16(&mut text, bytes, u16::from_be_bytes)?,
        }

        if text.contains('\0') {
            return Err(NotText::Nul);
        }
        Ok(text)
    }
}

/// Decodes a text file in UTF-8, or in UTF-16 with a byte-order mark. The result has no byte-order mark.
///
/// # Errors
///
/// Returns [`NotText`] if the file is invalid in its encoding, or contains a NUL character.
pub fn decode(file: &[u8]) -> Result<Zeroizing<String>, NotText> {
    let (encoding, mark_len) = Encoding::detect(file);
    encoding.decode(&file[mark_len..])
}

/// Decodes UTF-16 and appends it to `text`. `read_unit` determines the byte order.
fn append_utf16(text: &mut String, bytes: &[u8], read_unit: fn([u8; 2]) -> u16) -> Result<(), NotText> {
    let (units, []) = bytes.as_chunks::<2>() else { return Err(NotText::Malformed) };

    for character in char::decode_utf16(units.iter().copied().map(read_unit)) {
        text.push(character.map_err(|_| NotText::Malformed)?);
    }
    Ok(())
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
