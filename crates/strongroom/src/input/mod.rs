//! Reads lines of standard input, in any encoding that editors save.

pub(crate) mod password;
pub(crate) mod prompt;

use std::cell::Cell;
use std::io::{self, BufRead, Read};

use strongroom_text::Encoding;
use zeroize::Zeroizing;

use crate::error::{CliError, ErrorCode};

/// The first capacity for a line, which can have a password. Few lines are longer, so few leave a copy in memory.
const LINE_CAPACITY: usize = 1024;
/// The longest line, in bytes. One of interactive mode can have data in Base64.
const MAX_LINE: usize = 16 << 20;

thread_local! {
    /// The encoding of standard input, which its first line shows.
    static ENCODING: Cell<Option<Encoding>> = const { Cell::new(None) };
}

/// Returns the next line without its end, or `None` after the last one.
///
/// The first line keeps the byte-order mark of UTF-8, because it can be a password that version 0.1.0 set with this mark.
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

fn read_line(from: &mut impl BufRead, known: &mut Option<Encoding>) -> io::Result<Option<Zeroizing<String>>> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(LINE_CAPACITY));
    while from.by_ref().take((MAX_LINE + 1 - bytes.len()) as u64).read_until(b'\n', &mut bytes)? > 0 {
        if bytes.len() >= MAX_LINE {
            let message = format!("a line has more than {} MiB", MAX_LINE >> 20);
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        let encoding = *known.get_or_insert_with(|| Encoding::of(&bytes).0);
        if encoding == Encoding::Utf16Le && bytes.len() % 2 == 1 {
            // The second half of the line end, or of another character.
            from.by_ref().take(1).read_to_end(&mut bytes)?;
        }
        let is_whole = match encoding {
            Encoding::Utf8 => true,
            Encoding::Utf16Le => bytes.ends_with(b"\n\0"),
            Encoding::Utf16Be => bytes.len().is_multiple_of(2) && bytes.ends_with(b"\0\n"),
        };
        if is_whole {
            break;
        }
    }
    if bytes.is_empty() {
        return Ok(None);
    }
    let encoding = known.unwrap_or(Encoding::Utf8);
    let mark = if encoding == Encoding::Utf8 { 0 } else { Encoding::of(&bytes).1 };
    let mut line = encoding
        .decode(&bytes[mark..])
        .map_err(|why| io::Error::new(io::ErrorKind::InvalidData, format!("it {why}")))?;
    let length = line.trim_end_matches(['\n', '\r']).len();
    line.truncate(length);
    Ok(Some(line))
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
