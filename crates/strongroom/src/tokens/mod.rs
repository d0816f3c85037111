//! Token files: the JSON files that users sign to approve an operation, to register a key, or to prove a
//! second factor. They have the format of AWS's cloudhsm-cli, and are unrelated to PKCS#11 tokens.
//!
//! There are two kinds. A quorum token (`approval.rs`) collects the signatures of several approvers. A
//! challenge file (`challenges.rs`) has one challenge from each node, and a single user signs all of them.

mod approval;
mod challenges;
mod encoding;
mod signing;
mod subject;

use std::path::Path;

pub(crate) use self::approval::{QuorumToken, read_tokens, write_token};
pub(crate) use self::challenges::{ChallengeFormat, read_signed_challenges, write_challenges};
pub(crate) use self::encoding::{from_base64, possible_decodings, to_base64, write_new};
pub(crate) use self::signing::{SigningKey, TokenFile};
use crate::error::{CliError, ErrorCode};

/// The `version` member of both kinds of token file.
const FILE_VERSION: &str = "2.0";
/// The length of an RSA-2048 signature in bytes.
const SIGNATURE_LEN: usize = 256;

/// Returns cloudhsm-cli's error for a token file without any signature.
pub(crate) fn no_signatures_error() -> CliError {
    CliError::verbatim("No token signatures provided")
}

fn token_file_error(message: String) -> CliError {
    CliError::new(ErrorCode::TokenFile, message)
}

fn check_version(path: &Path, version: &str) -> Result<(), CliError> {
    if version != FILE_VERSION {
        return Err(token_file_error(format!(
            "{} has version {version:?}, but this command reads version {FILE_VERSION:?}",
            path.display()
        )));
    }
    Ok(())
}
