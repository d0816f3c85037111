//! Encodes and writes the files that commands exchange with other tools: quorum tokens, signatures and
//! wrapped keys.

use std::io::{self, Write};
use std::path::Path;

use base64ct::{Base64, Encoding};
use serde_json::Value;
use strongroom_model::Blob;
use strongroom_os::files::{IfExists, create};

use super::SIGNATURE_LEN;
use crate::error::{CliError, ErrorCode};
use crate::input::without_bom;
use crate::system::{files, privileges};

/// Encodes bytes in base64 with padding (RFC 4648, section 4).
pub(crate) fn to_base64(bytes: &[u8]) -> String {
    Base64::encode_string(bytes)
}

/// Decodes base64. A byte-order mark is ignored. So is white space, because the `base64` and `openssl`
/// commands wrap their output into lines.
pub(crate) fn from_base64(text: &str) -> Option<Blob> {
    let compact: String =
        without_bom(text).chars().filter(|character| !character.is_ascii_whitespace()).collect();
    Base64::decode_vec(&compact).ok().map(Blob::from)
}

/// Decodes a signature from base64. Returns `None` unless it has the length of an RSA-2048 signature.
pub(super) fn decode_signature(text: &str) -> Option<Blob> {
    from_base64(text).filter(|signature| signature.len() == SIGNATURE_LEN)
}

/// Returns the possible contents of a file with a signature or a wrapped key: first the decoded bytes if the
/// file has base64, then the raw bytes.
///
/// The base64 can be the whole file, or the member `data.<member>` in the JSON output of another command.
///
/// Raw bytes can happen to be valid base64, so callers try each result in turn, and validate it like any
/// other input.
pub(crate) fn possible_decodings(file: Blob, member: &str) -> Vec<Blob> {
    match decode_base64_file(&file, member) {
        Some(decoded) if !decoded.is_empty() => vec![decoded, file],
        _ => vec![file],
    }
}

fn decode_base64_file(file: &[u8], member: &str) -> Option<Blob> {
    let text = strongroom_text::decode(file).ok()?;
    let command_output: Option<Value> = serde_json::from_str(&text).ok();
    let member_text = command_output.as_ref().and_then(|output| output["data"][member].as_str());
    from_base64(member_text.unwrap_or(&text))
}

/// Serializes a token file as indented JSON with a final newline.
pub(super) fn to_json(file: &impl serde::Serialize) -> Result<Vec<u8>, CliError> {
    let text = serde_json::to_string_pretty(file).map_err(|error| {
        CliError::new(ErrorCode::Internal, format!("the token can't be encoded: {error}"))
    })?;
    Ok(format!("{text}\n").into_bytes())
}

/// Creates a file with `content`. An existing file is never overwritten, because it could hold signatures or
/// a key.
pub(crate) fn write_new(path: &Path, mode: u32, content: &[u8]) -> Result<(), CliError> {
    let written = privileges::as_caller(path, || create(path, mode, IfExists::Fail))
        .and_then(|mut file| file.write_all(content).and_then(|()| file.sync_all()));

    written.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => CliError::new(
            ErrorCode::FileExists,
            format!("{} already exists: delete it, or choose another name", path.display()),
        ),
        _ => files::write_error(path, &error),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::files::read_small;

    #[test]
    fn base64_survives_lines_and_nothing_else() {
        assert_eq!(from_base64("AQID\nBA==\n").unwrap().as_slice(), [1, 2, 3, 4]);
        assert_eq!(from_base64("\u{feff}AQIDBA==\r\n").unwrap().as_slice(), [1, 2, 3, 4]);
        assert_eq!(to_base64(&[1, 2, 3, 4]), "AQIDBA==");
        for bad in ["AQIDBA", "AQID*A==", "QIDBA==", "é"] {
            assert!(from_base64(bad).is_none(), "{bad}");
        }
    }

    #[test]
    fn a_file_can_mean_its_bytes_or_what_they_encode() {
        let mean = |file: &[u8]| -> Vec<Vec<u8>> {
            possible_decodings(Blob::from(file), "signature").iter().map(|bytes| bytes.to_vec()).collect()
        };
        let raw = [0, 200, 3];
        assert_eq!(mean(&raw), [raw]);
        for file in ["AMgD", "\u{feff}AMgD\r\n", r#"{"error_code":0,"data":{"signature":"AMgD"}}"#] {
            assert_eq!(mean(file.as_bytes()), [&raw[..], file.as_bytes()], "{file}");
        }
        assert_eq!(mean(b""), [b""]);
    }

    #[test]
    fn a_file_is_written_once() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token.json");
        write_new(&path, 0o600, b"first").unwrap();
        assert!(write_new(&path, 0o600, b"second").unwrap_err().to_string().contains("already"));
        assert_eq!(read_small(&path).unwrap().as_slice(), b"first");
    }
}
