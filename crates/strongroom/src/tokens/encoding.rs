//! Base64, and files that are written only once.

use std::io::{self, Write};
use std::path::Path;

use base64ct::{Base64, Encoding};
use serde_json::Value;
use strongroom_model::Blob;
use strongroom_os::files::{IfExists, create};

use crate::error::{CliError, ErrorCode};
use crate::input::without_bom;

/// Encodes bytes in base64 with padding (RFC 4648, section 4).
pub(crate) fn to_base64(bytes: &[u8]) -> String {
    Base64::encode_string(bytes)
}

/// Decodes base64. White space is ignored, because `base64` and `openssl` break lines, and so is a byte-order mark.
pub(crate) fn from_base64(text: &str) -> Option<Blob> {
    let compact: String =
        without_bom(text).chars().filter(|character| !character.is_ascii_whitespace()).collect();
    Base64::decode_vec(&compact).ok().map(Blob::from)
}

/// Returns what a file with a signature or a wrapped key can mean: what its base64 encodes, and its bytes as they are. The base64 stands
/// alone, or in the output of the command that made it, as the member `name`.
///
/// Bytes that are no text can look like base64, so callers try one after the other. Each is checked like any other input.
pub(crate) fn possible_decodings(file: Blob, name: &str) -> Vec<Blob> {
    let encoded = strongroom_text::decode(&file).ok().and_then(|text| {
        let output: Option<Value> = serde_json::from_str(&text).ok();
        match output.as_ref().and_then(|output| output["data"][name].as_str()) {
            Some(member) => from_base64(member),
            None => from_base64(&text),
        }
    });
    encoded.into_iter().filter(|bytes| !bytes.is_empty()).chain([file]).collect()
}

/// Returns the content of a token file.
pub(super) fn to_json(file: &impl serde::Serialize) -> Result<Vec<u8>, CliError> {
    let text = serde_json::to_string_pretty(file).map_err(|error| {
        CliError::new(ErrorCode::Internal, format!("the token can't be encoded: {error}"))
    })?;
    Ok(format!("{text}\n").into_bytes())
}

/// Creates a file. Never overwrites one, because it could have signatures or a key.
pub(crate) fn write_new(path: &Path, mode: u32, content: &[u8]) -> Result<(), CliError> {
    let written = crate::system::privileges::as_caller(path, || create(path, mode, IfExists::Fail))
        .and_then(|mut file| file.write_all(content).and_then(|()| file.sync_all()));
    written.map_err(|error| match error.kind() {
        io::ErrorKind::AlreadyExists => CliError::new(
            ErrorCode::FileExists,
            format!("{} already exists: delete it, or choose another name", path.display()),
        ),
        _ => CliError::new(ErrorCode::File, format!("{} can't be written: {error}", path.display())),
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
