//! Lists the faults that were injected with `strongroom fault node`.
//!
//! Node faults aren't part of the fault plan, so they remain after `strongroom fault clear`. For that reason,
//! `fault list` and `fault clear` print them below the plan.

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, FaultPlanCommand, FaultRequest, NodeStatus};

use super::target;
use crate::args::ClusterArgs;
use crate::error::{CliError, ErrorCode};
use crate::output::Text;

/// The nodes to list: those that have faults, and those on other machines, whose faults the queried daemon
/// doesn't know. If the query has failed, this holds the error instead.
pub(super) struct NodeFaults(Result<Vec<NodeStatus>, CliError>);

impl NodeFaults {
    /// Queries the daemon for the faults of the selected cluster's nodes.
    ///
    /// A failed query doesn't fail the command, because an older daemon may support fault plans but not this
    /// request.
    pub(super) fn query(selection: &ClusterArgs) -> Self {
        let request = FaultRequest::Plan(FaultPlanCommand::Nodes);
        let response = target::send::<ClusterStatus>(selection, &request, ErrorCode::Node);

        Self(response.map(|response| {
            let nodes = response.content.nodes.into_iter();
            nodes.filter(|node| !node.faults.is_empty() || node.machine.is_some()).collect()
        }))
    }

    /// Appends a line for each node, or a warning if the faults are unknown.
    pub(super) fn add_to_text(&self, text: Text) -> Text {
        match &self.0 {
            Ok(nodes) if nodes.is_empty() => text,
            Ok(nodes) => nodes.iter().fold(text.blank_line(), add_node),
            Err(error) => text.blank_line().warning(format!(
                "The nodes' faults are unknown; run `strongroom status` on the daemon's machine to see \
                 them. The daemon may be older than this command: {error}"
            )),
        }
    }

    /// Returns an array with an object for each node, or null if the daemon couldn't be queried.
    pub(super) fn to_json(&self) -> Value {
        match &self.0 {
            Ok(nodes) => nodes.iter().map(node_json).collect(),
            Err(_) => Value::Null,
        }
    }
}

fn node_json(node: &NodeStatus) -> Value {
    match &node.machine {
        Some(machine) => json!({ "node": node.node.0, "faults": null, "machine": machine }),
        None => json!({ "node": node.node.0, "faults": node.faults }),
    }
}

fn add_node(text: Text, node: &NodeStatus) -> Text {
    let number = node.node.0;
    if let Some(machine) = &node.machine {
        return text
            .paragraph(format!("The faults of node {number} are known only on its machine, {machine}."));
    }

    let faults = node.faults.join(", ");
    text.warning(format!("Node {number} {faults}. To undo that, run `strongroom fault node clear {number}`."))
}
