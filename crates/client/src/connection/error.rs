//! The ways in which an attempt to send a request to a node can fail.

use std::io;

use strongroom_model::Error;

/// The reason why an attempt got no usable reply. `send/retry.rs` decides which variants allow a retry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    /// The node didn't read the complete request, so it can't have executed the request.
    #[error(transparent)]
    NotSent(io::Error),
    /// The request was sent, and the node may have executed it.
    #[error(transparent)]
    OutcomeUnknown(io::Error),
    /// The node is disconnected from its cluster, and didn't start the request.
    #[error(transparent)]
    Disconnected(Error),
    /// The node is overloaded, and didn't start the request.
    #[error(transparent)]
    Busy(Error),
    /// A retry wouldn't help, for example because the request is too large.
    #[error(transparent)]
    Fatal(Error),
}

impl SendError {
    /// Returns whether the request may be sent on another connection to the same node. That is worth trying,
    /// because the failed connection may be left over from before a restart of the node.
    pub(crate) fn allows_other_connection(&self) -> bool {
        matches!(self, Self::NotSent(_)) && !self.is_timeout()
    }

    /// Returns whether the node failed to read the request or to reply in time.
    pub(crate) fn is_timeout(&self) -> bool {
        match self {
            Self::NotSent(error) | Self::OutcomeUnknown(error) => error.kind() == io::ErrorKind::TimedOut,
            Self::Disconnected(_) | Self::Busy(_) | Self::Fatal(_) => false,
        }
    }

    /// Returns whether the node's socket doesn't exist, or no process listens on it.
    pub(crate) fn is_node_stopped(&self) -> bool {
        matches!(self, Self::NotSent(error) if strongroom_os::socket::is_absent(error))
    }

    /// Given the error of one request in a batch, returns the error for the batch's other requests.
    pub(crate) fn for_batched_request(&self) -> Self {
        match self {
            Self::NotSent(error) => Self::NotSent(clone_io_error(error)),
            Self::OutcomeUnknown(error) => Self::OutcomeUnknown(clone_io_error(error)),
            // A rejection applies to the whole batch: the node either rejected the connection before the
            // batch was sent, or it rejected each request.
            Self::Disconnected(error) => Self::Disconnected(error.clone()),
            Self::Busy(error) => Self::Busy(error.clone()),
            // A malformed reply could belong to any request in the batch, so all their outcomes are unknown.
            Self::Fatal(_) => Self::OutcomeUnknown(io::Error::other("an earlier response was malformed")),
        }
    }
}

/// Copies an `io::Error`, which doesn't implement `Clone`. The copy has the same kind and message.
fn clone_io_error(error: &io::Error) -> io::Error {
    match error.raw_os_error() {
        Some(code) => io::Error::from_raw_os_error(code),
        None => io::Error::new(error.kind(), error.to_string()),
    }
}
