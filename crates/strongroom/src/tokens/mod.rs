//! The files that approvers and users with a second factor sign, in the format of AWS's cloudhsm-cli.

mod approval;
mod challenges;
mod encoding;
mod signing;
mod subject;

pub(crate) use approval::{QuorumToken, read_tokens, write_token};
pub(crate) use challenges::{ChallengeFormat, read_signed_challenges, write_challenges};
pub(crate) use encoding::{from_base64, possible_decodings, to_base64, write_new};
pub(crate) use signing::{SigningKey, TokenFile};

use crate::error::CliError;

/// Returns cloudhsm-cli's error for a token file without any signature.
pub(crate) fn no_signatures_error() -> CliError {
    CliError::verbatim("No token signatures provided")
}
