//! Messages for missing and wrong approvals. The constants are the messages of AWS CloudHSM's command line.

use strongroom_model::{Error, ReturnCode, Role, Service, UserName};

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

/// Returns the error for a wrong signature.
pub(super) fn invalid_pair() -> Error {
    Error::verbatim(REJECTED, Service::INVALID_PAIR)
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
    Error::new(REJECTED, format!("the quorum token has expired: {GET_ANOTHER}"))
}

/// Returns the error for a token of this cluster that no longer exists. The cluster keeps no trace of it.
pub(super) fn ended() -> Error {
    let cause =
        "the quorum token was used already, or a deletion, a logout, a new password or a restart ended it";
    Error::new(REJECTED, format!("{cause}: {GET_ANOTHER}"))
}

/// Returns the error for a token that this cluster hasn't created.
pub(super) fn other_cluster() -> Error {
    Error::new(
        REJECTED,
        format!("the quorum token is for another cluster, or was edited: check --cluster, or {GET_ANOTHER}"),
    )
}

/// Returns the error for another user's token.
pub(super) fn other_requester(role: Role, user: &UserName) -> Error {
    Error::new(
        REJECTED,
        format!("the quorum token is for another requester: log in as {role} {user}, or {GET_ANOTHER}"),
    )
}

/// Returns the error for a token that is bound to another process of the caller.
pub(super) fn other_program() -> Error {
    Error::new(
        REJECTED,
        format!("only the program that generated the quorum token can use it: {GET_ANOTHER}"),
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

/// The remedy for a token that can't be used.
const GET_ANOTHER: &str = "get another with `strongroom quorum request FILE`, and have it approved";
/// The code of all errors about approvals.
const REJECTED: ReturnCode = ReturnCode::FUNCTION_REJECTED;
