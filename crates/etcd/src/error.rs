//! Defines the error for a failed connection to etcd, and classifies the errors that `etcd-client` returns.

use etcd_client::Error;
use strongroom_store::etcd::EtcdError;

use crate::{TlsError, UnsupportedVersionError};

/// A substring of etcd's message when the user's roles don't allow a call.
pub(crate) const PERMISSION_DENIED: &str = "permission denied";

/// Substrings of the other messages with which etcd rejects a request without executing it.
const REJECTIONS: [&str; 5] = [
    "too many operations",
    "request is too large",
    "duplicate key",
    "user name is empty",
    "invalid auth token",
];

/// The reason why a connection to etcd can't be opened.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ConnectError {
    /// No member of the etcd cluster responds.
    #[error(
        "etcd at {address} doesn't respond: {problem}; start etcd, or fix the address or the certificates"
    )]
    NoResponse {
        /// The address of the etcd cluster.
        address: String,
        /// The most informative of the members' errors.
        problem: String,
    },
    /// The TLS files can't be used.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// TLS is disabled, although a member isn't on the loopback interface.
    #[error(
        "etcd at {member} would be reached without TLS: start etcd with TLS, and pass its CA certificate \
         with --store-ca"
    )]
    TlsRequired {
        /// The member's address.
        member: String,
    },
    /// A member runs a version of etcd that is too old.
    #[error(transparent)]
    Version(#[from] UnsupportedVersionError),
    /// The asynchronous runtime or the client can't be created, for the given reason.
    #[error("etcd: {0}")]
    Setup(String),
}

/// Classifies the error of a call by etcd's message. An unknown error counts as [`EtcdError::NoResponse`],
/// because the request may have been executed.
pub(crate) fn classify(error: &Error) -> EtcdError {
    let message = describe(error);

    if message.contains("database space exceeded") {
        EtcdError::Full
    } else if message.contains("has been compacted") {
        EtcdError::Compacted
    } else if message.contains(PERMISSION_DENIED) {
        EtcdError::Rejected(format!(
            "{message}: give the user of this daemon's certificate read and write access to its keys"
        ))
    } else if REJECTIONS.iter().any(|rejection| message.contains(rejection)) {
        EtcdError::Rejected(message)
    } else {
        EtcdError::NoResponse(message)
    }
}

/// Returns the message of an error, without the wrapping of a gRPC status.
pub(crate) fn describe(error: &Error) -> String {
    let Error::GRpcStatus(status) = error else { return error.to_string() };

    // The root cause is more precise than the status's own message, which may just be "transport error".
    let causes = std::iter::successors(std::error::Error::source(status), |cause| cause.source());
    causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string)
}
