//! The errors that a caller gets if no node answered its request. `resend.rs` has the table of causes and
//! return codes.

use std::fmt::{self, Display, Write};
use std::io;

use strongroom_model::{Error, NodeId, ReturnCode};
use strongroom_wire::Request;

use crate::client::Client;
use crate::config::Endpoint;
use crate::nodes::node_pool::NodePool;

impl Client {
    /// Returns the error for a request that only one node can carry out, and no process listens there. The
    /// node's session objects and operations are lost, even if it restarts.
    pub(crate) fn node_stopped(&self, node: NodeId, request: &Request, reasons: &str) -> Error {
        let message = format!(
            "node {} of cluster {:?} has stopped; its session objects and unfinished operations are lost: {reasons}",
            node.0, self.config.name
        );
        Error::new(request.properties().node_gone, message)
    }

    /// Returns the error for a request that reached no suitable node. `reached_before`: this process has
    /// reached the cluster before.
    pub(crate) fn unreachable(
        &self,
        only: Option<NodeId>,
        request: &Request,
        reached_before: bool,
        reasons: &str,
    ) -> Error {
        let name = &self.config.name;
        match only {
            Some(node) if reasons.is_empty() => {
                let message = format!(
                    "node {} is no longer in cluster {name:?}; its session objects and unfinished operations are lost",
                    node.0
                );
                Error::new(request.properties().node_gone, message)
            }
            Some(node) if reached_before => {
                let message = format!("node {} of cluster {name:?} can't be reached: {reasons}", node.0);
                Error::new(ReturnCode::DEVICE_ERROR, message)
            }
            _ => {
                let code =
                    if reached_before { ReturnCode::DEVICE_ERROR } else { ReturnCode::TOKEN_NOT_PRESENT };
                let file = self.config.file.as_ref();
                let source = file.map(|file| format!("; the addresses are from {}", file.display()));
                let source = source.unwrap_or_default();
                let message = format!(
                    "no node of cluster {name:?} can be reached: {reasons}{source}; if the daemon isn't running, start it \
                     with `strongroom up`"
                );
                Error::new(code, message)
            }
        }
    }
}

/// Returns the error for a request that was sent, but whose answer never came.
pub(crate) fn outcome_unknown(node_pool: &NodePool, error: &io::Error) -> Error {
    let node = Named(node_pool);
    let message = if error.kind() == io::ErrorKind::TimedOut {
        format!(
            "{node} didn't answer within call_timeout_ms (client.toml); it is unknown whether the request was carried out"
        )
    } else {
        format!(
            "the connection to {node} broke before the response arrived ({error}); it is unknown whether the request was \
             carried out"
        )
    };
    Error::new(ReturnCode::DEVICE_ERROR, message)
}

/// Appends the reason why a node gave no answer.
pub(crate) fn describe(reasons: &mut String, node_pool: &NodePool, error: &dyn Display) {
    let separator = if reasons.is_empty() { "" } else { ", " };
    let _ = write!(reasons, "{separator}{}: {error}", address(node_pool));
}

fn address(node_pool: &NodePool) -> String {
    match node_pool.address.endpoint() {
        Endpoint::Unix(path) => path.display().to_string(),
        endpoint @ Endpoint::Tcp { .. } => endpoint.to_string(),
    }
}

/// Prints a node's number and address.
pub(crate) struct Named<'a>(pub(crate) &'a NodePool);

impl Display for Named<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(node) = self.0.node() {
            write!(f, "node {} at ", node.0)?;
        }
        f.write_str(&address(self.0))
    }
}
