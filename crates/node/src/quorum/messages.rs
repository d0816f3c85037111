//! Messages for missing and wrong approvals. The constants are the messages of AWS CloudHSM's command line.

use strongroom_model::{Error, ReturnCode, Service, UserName};

/// The token doesn't exist or is another user's, or a signature is wrong.
const INVALID_PAIR: &str = "Invalid username-signature pair for quorum authorization";
/// The quorum value is out of range, or higher than the number of users who can approve.
const INVALID_VALUE: &str = "Invalid quorum value provided.";
/// The approved data can't be a token, or there are too many signatures.
const INVALID_SIGNATURE: &str = "InvalidQuorumSignature";
/// The token has no signatures.
const UNSIGNED: &str = "No token signatures provided";

/// Returns the error for a request without an approval.
pub(super) fn missing(service: Service) -> Error {
    Error::verbatim(REJECTED, service.refusal())
}

/// Returns the error for a wrong token or signature.
pub(super) fn invalid_pair() -> Error {
    Error::verbatim(REJECTED, INVALID_PAIR)
}

/// Returns the error for something that isn't an approval.
pub(super) fn malformed() -> Error {
    Error::verbatim(REJECTED, INVALID_SIGNATURE)
}

/// Returns the error for a token without signatures.
pub(super) fn unsigned() -> Error {
    Error::verbatim(REJECTED, UNSIGNED)
}

/// Returns the error for too few valid signatures.
pub(super) fn too_few(count: usize, needed: u8) -> Error {
    Error::verbatim(
        REJECTED,
        format!(
            "{}: currently {count} approvals, but {needed} approvals required",
            Service::TOO_FEW_APPROVALS
        ),
    )
}

/// Returns the error for the caller's own token that is for another service or key.
pub(super) fn mismatch(made_for: Service, used_for: Service) -> Error {
    Error::new(
        REJECTED,
        if made_for == used_for {
            format!("the quorum token is for another key: generate one for this key and {used_for}")
        } else {
            format!("the quorum token is for the service {made_for}: generate one for {used_for}")
        },
    )
}

/// Returns the error for an expired token.
pub(super) fn expired() -> Error {
    Error::new(
        REJECTED,
        "the quorum token has expired: get another with `quorum request` or `quorum token-sign generate`, and have it signed",
    )
}

/// Returns the error for a user who has a token for the service already.
pub(super) fn second_token(user: &UserName, service: Service) -> Error {
    Error::new(
        REJECTED,
        format!(
            "{user} already has a quorum token for {service}: use it, or delete it with `quorum token-sign delete --scope user`"
        ),
    )
}

/// Returns the error for an invalid quorum value.
pub(crate) fn invalid_value() -> Error {
    Error::verbatim(ReturnCode::ARGUMENTS_BAD, INVALID_VALUE)
}

/// The code of all errors about approvals.
const REJECTED: ReturnCode = ReturnCode::FUNCTION_REJECTED;
