//! The errors for missing and invalid quorum approvals. In this module, a *token* is a quorum token: the data
//! that approvers sign to allow one operation.
//!
//! Errors that are created with `Error::verbatim` have the exact message of AWS's cloudhsm-cli.

use strongroom_model::{Error, ReturnCode, Role, Service, UserName};

/// The return code of all errors about approvals.
const REJECTED: ReturnCode = ReturnCode::FUNCTION_REJECTED;
/// The hint that ends the message for an unusable token.
const GET_ANOTHER: &str = "get another with `strongroom quorum request FILE`, and have it approved";

/// Returns the error for a request without an approval.
pub(super) fn missing(service: Service) -> Error {
    Error::verbatim(REJECTED, service.refusal())
}

/// Returns the error for a wrong signature, or for a signer who can't approve the operation. AWS's message
/// calls both an invalid pair of user and signature.
pub(super) fn invalid_signer() -> Error {
    Error::verbatim(REJECTED, Service::INVALID_PAIR)
}

/// Returns the error for a malformed approval: its data can't be a token, or it has too many signatures. A
/// request with too many approvals gets the same error.
pub(super) fn malformed() -> Error {
    Error::verbatim(REJECTED, "InvalidQuorumSignature")
}

/// Returns the error for a token without signatures.
pub(super) fn unsigned() -> Error {
    Error::verbatim(REJECTED, "No token signatures provided")
}

/// Returns the error for too few valid signatures.
pub(super) fn too_few(count: usize, required: u8) -> Error {
    let message = format!(
        "{}: currently {count} approvals, but {required} approvals required",
        Service::TOO_FEW_APPROVALS
    );
    Error::verbatim(REJECTED, message)
}

/// Returns the error for a token that the caller requested for another service or another key.
pub(super) fn mismatch(token_service: Service, requested_service: Service) -> Error {
    let message = if token_service == requested_service {
        format!("the quorum token is for another key: generate one for this key and {requested_service}")
    } else {
        format!("the quorum token is for the service {token_service}: generate one for {requested_service}")
    };
    Error::new(REJECTED, message)
}

/// Returns the error for an expired token.
pub(super) fn expired() -> Error {
    Error::new(REJECTED, format!("the quorum token has expired: {GET_ANOTHER}"))
}

/// Returns the error for a token of this cluster that no longer exists. The message lists all possible
/// causes, because the cluster keeps no trace of deleted tokens.
pub(super) fn deleted() -> Error {
    let cause = "the quorum token was already used, or was invalidated by a deletion, a logout, a password \
        change or a restart";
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

/// Returns the error for the caller's own token, if it's bound to another process.
pub(super) fn other_process() -> Error {
    Error::new(
        REJECTED,
        format!("only the program that generated the quorum token can use it: {GET_ANOTHER}"),
    )
}

/// Returns the error for a user who already has a token for the service.
pub(super) fn second_token(user: &UserName, service: Service) -> Error {
    let message = format!(
        "{user} already has a quorum token for {service}: use it, or delete it with `quorum token-sign delete \
         --scope user`"
    );
    Error::new(REJECTED, message)
}

/// Returns the error for a quorum value that is out of range, or higher than the number of users who can
/// approve.
pub(crate) fn invalid_quorum_value() -> Error {
    Error::verbatim(ReturnCode::ARGUMENTS_BAD, "Invalid quorum value provided.")
}
