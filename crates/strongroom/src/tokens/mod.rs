//! The files that approvers and users with a second factor sign, in the format of AWS's cloudhsm-cli.

mod approval;
mod challenges;
mod encoding;
mod signing;
mod subject;

pub(crate) use approval::{QuorumToken, read_tokens, write_token};
pub(crate) use challenges::{Form, read_signed, write_challenges};
pub(crate) use encoding::{from_base64, meanings, to_base64, write_new};
pub(crate) use signing::{SigningKey, TokenFile};
