//! Describes the faults of nodes beside a plan. They aren't part of it, so they outlast `fault clear`.

use serde_json::{Value, json};
use strongroom_daemon_control::{ClusterStatus, FaultPlanCommand, FaultRequest, NodeStatus};

use super::target;
use crate::args::ClusterArgs;
use crate::error::{CliError, ErrorCode};
use crate::output::Text;

/// The nodes that have faults or may have some, or why they are unknown.
pub(super) struct NodeFaults(Result<Vec<NodeStatus>, CliError>);

impl NodeFaults {
    /// Asks the daemon. One of an earlier version doesn't know the request, but has answered about the plan.
    pub(super) fn of(selection: &ClusterArgs) -> Self {
        let request = FaultRequest::Plan(FaultPlanCommand::Nodes);
        let response = target::send::<ClusterStatus>(selection, &request, ErrorCode::Node);

        Self(response.map(|response| {
            let nodes = response.content.nodes.into_iter();
            nodes.filter(|node| !node.faults.is_empty() || node.machine.is_some()).collect()
        }))
    }

    /// Adds a line for each node to a text.
    pub(super) fn describe(&self, text: Text) -> Text {
        match &self.0 {
            Ok(nodes) if nodes.is_empty() => text,
            Ok(nodes) => nodes.iter().fold(text.blank_line(), describe_node),
            Err(error) => text.blank_line().warning(format!(
                "The faults of the nodes are unknown; `strongroom status` shows them where the daemon runs. It \
                 may be older than this command: {error}"
            )),
        }
    }

    /// Returns the list for programs. What is unknown is null.
    pub(super) fn json(&self) -> Value {
        let Ok(nodes) = &self.0 else { return Value::Null };

        let of_node = |node: &NodeStatus| match &node.machine {
            Some(machine) => json!({ "node": node.node.0, "faults": null, "machine": machine }),
            None => json!({ "node": node.node.0, "faults": node.faults }),
        };
        nodes.iter().map(of_node).collect()
    }
}

fn describe_node(text: Text, node: &NodeStatus) -> Text {
    let number = node.node.0;
    if let Some(machine) = &node.machine {
        return text
            .paragraph(format!("The faults of node {number} are known only on its machine, {machine}."));
    }

    let faults = node.faults.join(", ");
    text.warning(format!("Node {number} {faults}. `strongroom fault node clear {number}` ends that."))
}
