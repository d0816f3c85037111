//! Conversions between bytes and hexadecimal text.

/// Formats bytes as lower-case hexadecimal digits, two for each byte.
pub fn hex(bytes: &[u8]) -> String {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";

    let nibbles = bytes.iter().flat_map(|byte| [byte >> 4, byte & 0x0f]);
    let digits = nibbles.map(|nibble| DIGITS[usize::from(nibble)]);
    String::from_utf8(digits.collect()).expect("digits are ASCII")
}

/// Parses hexadecimal digits of either case, two for each byte. Returns `None` for any other text.
pub fn parse_hex(text: &str) -> Option<Vec<u8>> {
    text.as_bytes().chunks(2).map(parse_byte).collect()
}

fn parse_byte(digits: &[u8]) -> Option<u8> {
    let &[high, low] = digits else { return None };

    let high = char::from(high).to_digit(16)?;
    let low = char::from(low).to_digit(16)?;
    u8::try_from(high << 4 | low).ok()
}

/// Converts a hexadecimal literal, such as a test vector, to bytes. Ignores white space.
///
/// # Panics
///
/// If the text isn't hexadecimal. Use [`parse_hex`] for text that comes from outside the program.
#[track_caller]
pub fn unhex(literal: &str) -> Vec<u8> {
    let digits: String = literal.split_whitespace().collect();
    parse_hex(&digits).unwrap_or_else(|| panic!("{literal:?} isn't hexadecimal"))
}

#[cfg(test)]
mod tests {
    #[test]
    fn each_byte_has_two_digits() {
        assert_eq!(super::hex(&[0, 0x0f, 0xa0, 0xff]), "000fa0ff");
    }

    #[test]
    fn parse_hex_accepts_only_pairs_of_digits() {
        assert_eq!(super::parse_hex("000fA0ff"), Some(vec![0, 0x0f, 0xa0, 0xff]));
        for text in ["0", "0g", "+1", "00 11 ", "é"] {
            assert_eq!(super::parse_hex(text), None, "{text}");
        }
    }
}
