//! Reads and writes certificates and certificate requests in PEM (RFC 7468). Reading tolerates the changes
//! that editors and mail programs make to such files, such as rewrapped lines and surrounding text.

use pem_rfc7468::{LineEnding, encode_string};
use strongroom_model::{Error, Result, ReturnCode};
use strongroom_text::blocks;

/// The maximum number of characters of an unexpected label that an error message quotes.
const MAX_QUOTED_LABEL_LEN: usize = 40;

/// The kind of content in a PEM block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PemKind {
    /// An X.509 certificate, with the label `CERTIFICATE`.
    Certificate,
    /// A PKCS #10 certificate request, with the label `CERTIFICATE REQUEST`.
    Request,
}

impl PemKind {
    const fn label(self) -> &'static str {
        match self {
            Self::Certificate => "CERTIFICATE",
            Self::Request => "CERTIFICATE REQUEST",
        }
    }

    /// Returns the legacy label that some programs write, such as Java's keytool.
    const fn legacy_label(self) -> &'static str {
        match self {
            Self::Certificate => "X509 CERTIFICATE",
            Self::Request => "NEW CERTIFICATE REQUEST",
        }
    }
}

/// Encodes DER data as a PEM block that ends with a newline.
pub fn to_pem(kind: PemKind, der: &[u8]) -> String {
    encode_string(kind.label(), LineEnding::LF, der).expect("both labels are valid")
}

/// Decodes the only PEM block of the given kind in `text`.
///
/// Like OpenSSL, this function ignores any text around the block. Several blocks of the given kind are an
/// error, because it would be unclear which one the user meant.
///
/// # Errors
/// `ARGUMENTS_BAD`. The message has no subject ("is empty"), so that the caller can put the name of the file
/// or the parameter before it.
pub fn from_pem(kind: PemKind, text: &str) -> Result<Vec<u8>> {
    let mut encodings = all_from_pem(kind, text)?;
    if encodings.len() > 1 {
        return Err(invalid(format!(
            "contains {} PEM blocks: provide only one {}",
            encodings.len(),
            kind.label()
        )));
    }
    Ok(encodings.remove(0))
}

/// Decodes all PEM blocks of the given kind in `text`. The result is never empty.
///
/// # Errors
/// `ARGUMENTS_BAD` if there is no such block, or if a block is malformed. The message has the form that
/// [`from_pem`] describes.
pub fn all_from_pem(kind: PemKind, text: &str) -> Result<Vec<Vec<u8>>> {
    let label = kind.label();
    let (matching, others): (Vec<_>, Vec<_>) =
        blocks(text).into_iter().partition(|block| [label, kind.legacy_label()].contains(&block.label()));
    if !matching.is_empty() {
        return matching.iter().map(|block| block.der().map(|der| der.to_vec()).map_err(invalid)).collect();
    }

    // No block matches, so describe what the text contains instead.
    let problem = if let Some(block) = others.first() {
        let found: String = block.label().chars().take(MAX_QUOTED_LABEL_LEN).collect();
        format!("is a PEM block of {found:?}, not of {label:?}")
    } else if text.trim_matches(is_blank).is_empty() {
        "is empty".to_owned()
    } else {
        format!("isn't PEM: it has no -----BEGIN {label}-----")
    };
    Err(invalid(problem))
}

fn invalid(problem: impl ToString) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, problem.to_string())
}

/// Returns whether a character counts as whitespace around a PEM block. A byte-order mark counts too, even in
/// the middle of the text, because each of several concatenated files can start with one.
pub fn is_blank(character: char) -> bool {
    character.is_whitespace() || character == '\u{feff}'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pem_round_trips_at_any_line_width() {
        for len in [1usize, 47, 48, 49, 96, 1000] {
            let der: Vec<u8> = (0..len).map(|at| at as u8).collect();
            let pem = to_pem(PemKind::Certificate, &der);
            assert!(pem.lines().all(|line| line.len() <= 64));
            let saved = [
                pem.clone(),
                pem.replace('\n', "\r\n"),
                format!("\n  {pem}\n\n"),
                format!("\u{feff}{pem}"),
                pem.replace('\n', "  \r\n\r\n"),
                pem.replace('\n', " "),
                format!("subject=CN\n{pem}sent by mail"),
                format!("{pem}{}", to_pem(PemKind::Request, &der)),
                pem.replace("CERTIFICATE", "X509 CERTIFICATE"),
            ];
            for text in saved {
                assert_eq!(from_pem(PemKind::Certificate, &text).unwrap(), der);
            }
            let lines: Vec<_> = pem.lines().collect();
            let middle = lines[1..lines.len() - 1].concat();
            let long = format!("{}\n{middle}\n{}", lines[0], lines[lines.len() - 1]);
            assert_eq!(from_pem(PemKind::Certificate, &long).unwrap(), der);
        }
    }

    #[test]
    fn malformed_pem_is_refused_with_reason() {
        let pem = to_pem(PemKind::Certificate, b"content");
        let request = to_pem(PemKind::Request, b"content");
        for (text, why) in [
            (String::new(), "empty"),
            (" \n".to_owned(), "empty"),
            (format!("{pem}{pem}"), "2 PEM blocks"),
            (request, "CERTIFICATE REQUEST"),
            (pem[..pem.len() - 3].to_owned(), "must end with"),
            (pem.replace('Y', "?"), "Base64"),
            (pem.replace("Y29udGVudA==", ""), "Base64"),
            (pem.replace("END CERTIFICATE", "END CERTIFICATE REQUEST"), "must end with"),
            ("garbage".to_owned(), "isn't PEM"),
        ] {
            let error = from_pem(PemKind::Certificate, &text).unwrap_err();
            assert!(error.message.contains(why), "{text:?}: {}", error.message);
        }
    }
}
