//! Reads input from the user: lines of standard input in UTF-8 or UTF-16, [`password`]s, and the replies to
//! other [`prompt`]s.

pub(crate) mod password;
pub(crate) mod prompt;

use std::cell::Cell;
use std::io::{self, BufRead, Read};

use strongroom_text::Encoding;
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};

/// The initial capacity of a line buffer, in bytes. A line can contain a password, and growing the buffer
/// would leave a copy in freed memory, so the capacity is enough for nearly all lines.
const LINE_CAPACITY: usize = 1024;
/// The maximum length of a line in bytes, including its line ending. It's large because a line of interactive
/// mode can contain data in base64.
const MAX_LINE_LEN: usize = 16 << 20;

thread_local! {
    /// The encoding of standard input, once it has been detected from the first line.
    ///
    /// A thread-local needs no lock, but it relies on one thread reading all lines. Another thread would
    /// detect the encoding anew, from a line without a byte-order mark.
    static ENCODING: Cell<Option<Encoding>> = const { Cell::new(None) };
}

/// Returns the next line of standard input without its line ending, or `None` at the end of the input.
///
/// A UTF-8 byte-order mark is kept, because the line can be a password that version 0.1.0 stored with the
/// mark.
pub(crate) fn next_line() -> Result<Option<Zeroizing<String>>, CliError> {
    let mut encoding = ENCODING.get();
    let line = read_line(&mut io::stdin().lock(), &mut encoding);
    ENCODING.set(encoding);
    line.map_err(|error| CliError::new(ErrorCode::Input, format!("standard input can't be read: {error}")))
}

/// Removes a byte-order mark from the start of a line that isn't a password.
pub(crate) fn without_bom(line: &str) -> &str {
    line.strip_prefix('\u{feff}').unwrap_or(line)
}

/// Reads and decodes one line. `detected_encoding` is set by the first line, and applies to all later ones.
fn read_line(
    reader: &mut impl BufRead,
    detected_encoding: &mut Option<Encoding>,
) -> io::Result<Option<Zeroizing<String>>> {
    let bytes = read_line_bytes(reader, detected_encoding)?;
    if bytes.is_empty() {
        return Ok(None);
    }

    let encoding = detected_encoding.unwrap_or(Encoding::Utf8);

    // A UTF-8 byte-order mark is kept (see `next_line`), and a UTF-16 one is skipped. Bytes that look like
    // another encoding's mark are ordinary text in UTF-16.
    let (bom_encoding, bom_len) = Encoding::detect(&bytes);
    let text_start = if encoding != Encoding::Utf8 && bom_encoding == encoding { bom_len } else { 0 };

    // A decoding error's message has no subject, as in "isn't text in UTF-8", so "it" is put in front.
    let mut line = encoding
        .decode(&bytes[text_start..])
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, format!("it {error}")))?;

    let length = line.trim_end_matches(['\n', '\r']).len();
    line.truncate(length);
    Ok(Some(line))
}

/// Reads the bytes of one line, including its line ending. In UTF-16, the byte 0x0a can also be half of
/// another character, so a line can take several reads.
fn read_line_bytes(
    reader: &mut impl BufRead,
    detected_encoding: &mut Option<Encoding>,
) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(LINE_CAPACITY));
    loop {
        // The limit keeps endless input without a line feed from exhausting the memory.
        let read_limit = (MAX_LINE_LEN + 1 - bytes.len()) as u64;
        if reader.by_ref().take(read_limit).read_until(b'\n', &mut bytes)? == 0 {
            break;
        }
        if bytes.len() > MAX_LINE_LEN {
            let message = format!("a line has more than {} MiB", MAX_LINE_LEN >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }

        let encoding = *detected_encoding.get_or_insert_with(|| {
            let (encoding, _bom_len) = Encoding::detect(&bytes);
            encoding
        });
        if encoding == Encoding::Utf16Le && bytes.len() % 2 == 1 {
            // The read has stopped in the middle of a UTF-16 code unit, so read the unit's second byte.
            reader.by_ref().take(1).read_to_end(&mut bytes)?;
        }

        let is_complete = match encoding {
            Encoding::Utf8 => true,
            Encoding::Utf16Le => bytes.ends_with(b"\n\0"),
            Encoding::Utf16Be => bytes.len().is_multiple_of(2) && bytes.ends_with(b"\0\n"),
        };
        if is_complete {
            break;
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(mut input: &[u8]) -> io::Result<Vec<String>> {
        let mut encoding = None;
        let mut lines = Vec::new();
        while let Some(line) = read_line(&mut input, &mut encoding)? {
            lines.push(line.to_string());
        }
        Ok(lines)
    }

    #[test]
    fn lines_are_read_without_their_ends_in_every_encoding() {
        // Half of the second character is a line end in either order of bytes.
        let text = "first \r\na\u{a0a}b\u{10a}\u{a01}\n\nlast";
        let expected = ["first ", "a\u{a0a}b\u{10a}\u{a01}", "", "last"];
        assert_eq!(lines(text.as_bytes()).unwrap(), expected);
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let wide: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(order).collect();
            assert_eq!(lines(&wide).unwrap(), expected);
        }
        assert!(lines(b"").unwrap().is_empty());
    }

    #[test]
    fn utf_16_line_that_starts_like_a_utf_8_mark_stays_whole() {
        // The second line starts with the bytes EF BB BF.
        let input: Vec<u8> = "\u{feff}a\n\u{bbef}\u{bf}b".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(lines(&input).unwrap(), ["a", "\u{bbef}\u{bf}b"]);
    }

    #[test]
    fn line_of_maximum_length_is_accepted() {
        let mut input = io::BufReader::new(io::repeat(b'x').take(MAX_LINE_LEN as u64));
        assert_eq!(read_line_bytes(&mut input, &mut None).unwrap().len(), MAX_LINE_LEN);
    }

    #[test]
    fn only_a_password_keeps_the_mark_of_utf_8() {
        let line = lines("\u{feff}secret\r\n".as_bytes()).unwrap().remove(0);
        assert_eq!((line.as_str(), without_bom(&line)), ("\u{feff}secret", "secret"));
    }

    #[test]
    fn a_line_that_isnt_text_is_refused_by_its_cause() {
        assert!(lines(b"K\xe4se\n").unwrap_err().to_string().contains("save it as UTF-8"));
        assert!(lines(b"\0a\0b\0\n").unwrap_err().to_string().contains("NUL"));
        let endless = read_line(&mut io::BufReader::new(io::repeat(b'x')), &mut None);
        assert!(endless.unwrap_err().to_string().contains("more than 16 MiB"));
    }
}
