//! Builds the errors for requests that got no response from any node. `retry.rs` has the table of causes and
//! return codes.

use std::fmt::{self, Display, Write};
use std::io;

use strongroom_model::{Error, NodeId, ReturnCode};
use strongroom_wire::Request;

use super::PendingRequest;
use crate::client::Client;
use crate::connection::SendError;
use crate::nodes::node_pool::NodePool;

/// The failed attempts of one round. It displays as a list of addresses and causes.
#[derive(Default)]
pub(super) struct NodeFailures {
    description: String,
    /// Whether some failure came from a node that may still be running.
    any_running: bool,
}

impl NodeFailures {
    pub(super) fn add(&mut self, node_pool: &NodePool, error: &SendError) {
        self.any_running |= !error.is_node_stopped();

        let separator = if self.is_empty() { "" } else { ", " };
        // Writing to a `String` can't fail.
        let _ = write!(self.description, "{separator}{}: {error}", node_pool.address);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.description.is_empty()
    }

    /// Returns whether there were failures, and each one shows that no process listens at the node's address.
    pub(super) fn all_stopped(&self) -> bool {
        !self.is_empty() && !self.any_running
    }
}

impl Display for NodeFailures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)
    }
}

impl Client {
    /// Returns the error for a request that only one node can execute, if that node has stopped. The node's
    /// session objects and operations are lost, even if it restarts.
    pub(super) fn node_stopped_error(
        &self,
        node: NodeId,
        request: &Request,
        failures: &NodeFailures,
    ) -> Error {
        let message = format!(
            "node {} of cluster {:?} has stopped; its session objects and unfinished operations are lost: {failures}",
            node.0, self.config.name
        );
        Error::new(request.properties().node_gone_code, message)
    }

    /// Returns the error for a request that reached no eligible node. `was_reachable` selects between
    /// `CKR_DEVICE_ERROR`, for a cluster that has become unreachable, and `CKR_TOKEN_NOT_PRESENT`.
    pub(super) fn unreachable_error(
        &self,
        pending: &PendingRequest<'_>,
        was_reachable: bool,
        failures: &NodeFailures,
    ) -> Error {
        let name = &self.config.name;

        if let Some(NodeId(node)) = pending.pinned_node {
            // If no attempt failed, there was no node to try, so the pinned node has left the cluster.
            if failures.is_empty() {
                let message = format!(
                    "node {node} is no longer in cluster {name:?}; its session objects and unfinished operations are lost"
                );
                return Error::new(pending.request.properties().node_gone_code, message);
            }
            if was_reachable {
                let message = format!("node {node} of cluster {name:?} can't be reached: {failures}");
                return Error::new(ReturnCode::DEVICE_ERROR, message);
            }
        }

        let code = if was_reachable { ReturnCode::DEVICE_ERROR } else { ReturnCode::TOKEN_NOT_PRESENT };
        let source = match &self.config.file {
            Some(file) => format!("; the addresses are from {}", file.display()),
            None => String::new(),
        };
        let message = format!(
            "no node of cluster {name:?} can be reached: {failures}{source}; if the daemon isn't running, start it \
             with `strongroom up`"
        );
        Error::new(code, message)
    }
}

/// Returns the error for a request that was sent, but whose response never arrived.
pub(super) fn outcome_unknown_error(node: &NodePool, error: &io::Error) -> Error {
    let message = if error.kind() == io::ErrorKind::TimedOut {
        format!(
            "{node} didn't respond within call_timeout_ms (client.toml); it is unknown whether the request \
             was carried out"
        )
    } else {
        format!(
            "the connection to {node} broke before the response arrived ({error}); it is unknown whether the request was \
             carried out"
        )
    };
    Error::new(ReturnCode::DEVICE_ERROR, message)
}
