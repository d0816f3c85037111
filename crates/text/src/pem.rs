//! Reads PEM (RFC 7468) as leniently as OpenSSL does: blocks may be surrounded by other text, and their lines
//! may have any width.

use base64ct::{Base64, Encoding as _};
use strongroom_model::Blob;
use zeroize::Zeroizing;

use crate::encoding::{NotText, decode};

/// The maximum length of a block's label, in bytes. In a corrupt file without line breaks, a private key
/// could be mistaken for a label. Error messages quote labels, so the limit keeps such a key from being
/// printed.
const MAX_LABEL_BYTES: usize = 48;
/// The DER tag of a `SEQUENCE`.
const SEQUENCE_TAG: u8 = 0x30;
/// The bit in a DER length's first byte that selects the long form.
const LONG_FORM_BIT: usize = 0x80;
/// The maximum number of bytes in a long-form length that [`is_der`] accepts.
const MAX_LENGTH_BYTES: usize = 4;

/// One PEM block, which starts with `-----BEGIN LABEL-----`.
#[derive(Clone, Copy)]
pub struct Block<'a> {
    label: &'a str,
    /// The text between the `BEGIN` and `END` lines, or `None` if the matching `END` line is missing.
    body: Option<&'a str>,
}

/// The reason why a PEM file or block can't be decoded. Callers print the message after the name of the file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    /// The file is neither DER nor text.
    #[error(transparent)]
    NotText(#[from] NotText),
    /// A block has no matching `END` line.
    #[error("is truncated: it must end with -----END {label}-----")]
    Truncated {
        /// The block's label.
        label: String,
    },
    /// A block's content is empty or isn't valid Base64.
    #[error("doesn't have valid Base64 after -----BEGIN {label}-----")]
    InvalidBase64 {
        /// The block's label.
        label: String,
    },
}

impl<'a> Block<'a> {
    /// Returns the label, such as `CERTIFICATE`.
    pub const fn label(&self) -> &'a str {
        self.label
    }

    /// Returns whether the block's content is encrypted with a passphrase.
    pub fn is_encrypted(&self) -> bool {
        if self.label.starts_with("ENCRYPTED ") {
            return true;
        }

        // OpenSSL's traditional key formats keep their label, and mark encryption with a `Proc-Type` header.
        self.body
            .is_some_and(|body| body.trim_start().starts_with("Proc-Type:") && body.contains("ENCRYPTED"))
    }

    /// Decodes the block's Base64 content to DER.
    ///
    /// # Errors
    ///
    /// Fails if the block is truncated, or its content is empty or isn't valid Base64.
    pub fn der(&self) -> Result<Blob, PemError> {
        let Some(body) = self.body else {
            return Err(PemError::Truncated { label: self.label.to_owned() });
        };

        // Skip header lines such as `Comment:`. They are recognized by their colon, which Base64 never
        // contains.
        let mut base64 = Zeroizing::new(String::with_capacity(body.len()));
        for line in body.lines().filter(|line| !line.contains(':')) {
            base64.extend(line.chars().filter(|character| !character.is_whitespace()));
        }

        match Base64::decode_vec(&base64) {
            Ok(der) if !der.is_empty() => Ok(Blob::from(der)),
            _ => Err(PemError::InvalidBase64 { label: self.label.to_owned() }),
        }
    }
}

/// Decodes a PEM file to text.
///
/// The text around the blocks may be in any 8-bit encoding. For example, a CA bundle may have comments with
/// the CAs' names in Latin-1. If the file isn't valid Unicode, its non-ASCII bytes are replaced with `?`.
///
/// # Errors
///
/// Returns [`NotText`] if the file isn't text, and contains no PEM block even after that replacement.
pub fn decode_pem(file: &[u8]) -> Result<Zeroizing<String>, NotText> {
    let error = match decode(file) {
        Ok(text) => return Ok(text),
        Err(error) => error,
    };

    let ascii: Vec<u8> = file.iter().map(|&byte| if byte.is_ascii() { byte } else { b'?' }).collect();
    match decode(&Zeroizing::new(ascii)) {
        Ok(text) if !blocks(&text).is_empty() => Ok(text),
        _ => Err(error),
    }
}

/// Returns all PEM blocks in a text, including truncated blocks.
pub fn blocks(text: &str) -> Vec<Block<'_>> {
    text.split("-----BEGIN ").skip(1).filter_map(parse_block).collect()
}

/// Parses the text that follows a `-----BEGIN `. Returns `None` if the text doesn't start with a valid label.
fn parse_block(text: &str) -> Option<Block<'_>> {
    let (label, rest) = text.split_once("-----")?;
    if label.len() > MAX_LABEL_BYTES || label.contains('\n') {
        return None;
    }

    if let Some((body, end_line)) = rest.split_once("-----END ")
        && end_line.strip_prefix(label).is_some_and(|after_label| after_label.starts_with("-----"))
    {
        return Some(Block { label, body: Some(body) });
    }
    Some(Block { label, body: None })
}

/// Returns whether the bytes are exactly one DER `SEQUENCE`, as every key and certificate is. Only the outer
/// tag and length are checked.
pub fn is_der(bytes: &[u8]) -> bool {
    let [SEQUENCE_TAG, length_byte, rest @ ..] = bytes else { return false };
    let length_byte = usize::from(*length_byte);

    // In the short form, the byte is the length itself.
    if length_byte < LONG_FORM_BIT {
        return length_byte == rest.len();
    }

    // In the long form, the byte's low bits give the size of the big-endian length that follows.
    let Some((length, content)) = rest.split_at_checked(length_byte - LONG_FORM_BIT) else { return false };
    length.len() <= MAX_LENGTH_BYTES
        && length.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)) == content.len()
}

/// Returns the DER content of the file's PEM blocks for which `select` returns true. If the file is itself in
/// DER, returns the whole file as a single object, without calling `select`.
///
/// # Errors
///
/// Fails if the file isn't text, or a selected block can't be decoded.
pub fn objects(file: &[u8], select: impl Fn(&Block<'_>) -> bool) -> Result<Vec<Blob>, PemError> {
    if is_der(file) {
        return Ok(vec![Blob::from(file)]);
    }

    let text = decode_pem(file)?;
    blocks(&text).iter().filter(|block| select(block)).map(Block::der).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const DER: [u8; 5] = [0x30, 3, 2, 1, 7];
    const PEM: &str = "-----BEGIN PUBLIC KEY-----\nMAMCAQc=\n-----END PUBLIC KEY-----\n";

    fn read(file: &[u8]) -> Result<Vec<Blob>, PemError> {
        objects(file, |block| block.label() == "PUBLIC KEY")
    }

    #[test]
    fn pem_accepted_by_openssl_is_accepted() {
        for file in [
            PEM.to_owned(),
            format!("\u{feff}{PEM}"),
            PEM.replace('\n', "\r\n"),
            PEM.replace('\n', "  \n\n"),
            PEM.replace("MAMC", "MAMC\n"),
            PEM.replace('\n', " "),
            format!(
                "Bag Attributes\n    friendlyName: x\nKey Attributes: <No Attributes>\n{PEM}sent by mail"
            ),
            format!("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n{PEM}"),
            format!("{PEM}-----BEGIN CERTIFICATE-----\ncut"),
            PEM.replace("MAMC", "Comment: a key\n\nMAMC"),
        ] {
            assert_eq!(read(file.as_bytes()).unwrap(), [Blob::from(DER)], "{file}");
        }
        let wide: Vec<u8> = format!("\u{feff}{PEM}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&wide).unwrap(), [Blob::from(DER)]);
        assert_eq!(read(&DER).unwrap(), [Blob::from(DER)]);
        assert_eq!(read(format!("{PEM}{PEM}").as_bytes()).unwrap().len(), 2);
        assert!(read(b"text").unwrap().is_empty());
    }

    #[test]
    fn comment_in_latin_1_is_ignored() {
        assert_eq!(read(&[b"# Ra\xedz\n", PEM.as_bytes()].concat()).unwrap(), [Blob::from(DER)]);
        assert!(read(b"# Ra\xedz\n").is_err());
    }

    #[test]
    fn malformed_block_is_refused_with_reason() {
        for (file, why) in [
            (PEM[..PEM.len() - 8].to_owned(), "truncated"),
            (PEM.replace("END PUBLIC", "END PRIVATE"), "truncated"),
            (PEM.replace('M', "?"), "Base64"),
            (PEM.replace("MAMCAQc=", ""), "Base64"),
        ] {
            let said = read(file.as_bytes()).unwrap_err().to_string();
            assert!(said.contains(why), "{file}: {said}");
        }
    }

    #[test]
    fn content_is_never_taken_for_a_label() {
        let content = "MC4CAQAwBQYDK2VwBCIEIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
        assert!(
            blocks(&format!("-----BEGIN PRIVATE KEY---- {content} -----END PRIVATE KEY-----")).is_empty()
        );
    }

    #[test]
    fn encrypted_blocks_are_recognised() {
        let old = "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-256-CBC,00\n\nAAAA\n\
                   -----END RSA PRIVATE KEY-----";
        let new = "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----";
        assert!(blocks(old)[0].is_encrypted() && blocks(new)[0].is_encrypted());
        assert!(!blocks(PEM)[0].is_encrypted());
    }

    #[test]
    fn der_is_one_sequence() {
        assert!(is_der(&DER) && is_der(&[&[0x30, 0x81, 200][..], &[0; 200]].concat()));
        for other in
            [&b""[..], b"0", b"0\n", b"0\x01", b"0\x85\0\0\0\0\0", &[0x30, 3, 2, 1], &[0x30, 0x82, 1]]
        {
            assert!(!is_der(other), "{other:?}");
        }
    }
}
