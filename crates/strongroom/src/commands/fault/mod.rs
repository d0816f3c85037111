//! `strongroom fault`: injects faults into nodes, and loads, lists and clears a cluster's fault plan.
//!
//! A *fault plan* is a list of simulated failures, and of the calls that they hit. A *nested* plan replaces
//! the current plan temporarily: `fault clear --nested` resumes the previous plan.

mod nodes;
mod plan_file;
mod target;

use std::path::Path;

use serde_json::json;
use strongroom_daemon_control::{
    ClusterStatus, ControlRequest, Fault, FaultPlanCommand, FaultPlanStatus, FaultRequest, call,
};
use strongroom_daemon_home::Home;
use strongroom_model::NodeId;
use strongroom_text::format::{human_duration, pluralize};

use self::nodes::NodeFaults;
pub(super) use self::plan_file::FaultPlanFile;
use super::node::nodes_output;
use crate::args::{ClusterArgs, FaultCommand, NodeArgs, NodeFault};
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Optional, Wrapped};
use crate::output::{Output, Row, Text, paragraph};

/// Runs a subcommand of `strongroom fault`.
pub(crate) fn run(command: &FaultCommand) -> Result<Output, CliError> {
    match command {
        FaultCommand::Node(fault) => change_node(fault),
        FaultCommand::Load { file, nested, selection } => load(selection, file, *nested),
        FaultCommand::List(selection) => list(selection),
        FaultCommand::Clear { nested, selection } => clear(selection, *nested),
    }
}

/// Sends a command about a cluster's fault plan to the daemon of a data directory.
pub(super) fn send_plan_command(
    home: &Home,
    cluster: &str,
    command: FaultPlanCommand,
) -> Result<FaultPlanStatus, CliError> {
    let request = ControlRequest::FaultPlan { cluster: cluster.to_owned(), command };
    call(home, request).map_err(map_rejection(ErrorCode::FaultPlan))
}

fn load(selection: &ClusterArgs, file: &Path, is_nested: bool) -> Result<Output, CliError> {
    let FaultPlanFile { source, content: text, .. } = FaultPlanFile::read(file)?;
    let command = if is_nested {
        FaultPlanCommand::LoadNested { source, text }
    } else {
        FaultPlanCommand::Load { source, text }
    };
    let (cluster, status) = request_plan(selection, command)?;

    let faults = pluralize(status.faults.len(), "fault");
    let heading = paragraph(format!("Loaded a plan with {faults} for cluster {cluster}."));
    Ok(add_plan(heading, &status).with_json(json!(status)))
}

fn list(selection: &ClusterArgs) -> Result<Output, CliError> {
    let (cluster, status) = request_plan(selection, FaultPlanCommand::Status)?;

    let heading = match status.source.as_deref() {
        None => format!("Cluster {cluster} has no fault plan. `strongroom fault load FILE` loads one."),
        Some(source) => format!(
            "Cluster {cluster} has a fault plan from {}, loaded {} ago.",
            if source == "-" { "standard input" } else { source },
            human_duration((status.age_ms / 1000) as f64)
        ),
    };
    Ok(describe_all_faults(paragraph(heading), &status, &NodeFaults::query(selection)))
}

fn clear(selection: &ClusterArgs, is_nested: bool) -> Result<Output, CliError> {
    let command = if is_nested { FaultPlanCommand::ClearNested } else { FaultPlanCommand::Clear };
    let (cluster, status) = request_plan(selection, command)?;

    // If the cluster still has a plan, a nested plan was cleared, and the previous plan applies again.
    let remaining =
        if status.source.is_some() { "its previous fault plan again" } else { "no fault plan now" };
    let heading = paragraph(format!("Cluster {cluster} has {remaining}."));
    Ok(describe_all_faults(heading, &status, &NodeFaults::query(selection)))
}

/// Sends a command about the fault plan to the selected cluster, which may be on another machine. Returns the
/// cluster's name and the status of its plan.
fn request_plan(
    selection: &ClusterArgs,
    command: FaultPlanCommand,
) -> Result<(String, FaultPlanStatus), CliError> {
    target::request(selection, &FaultRequest::Plan(command), ErrorCode::FaultPlan)
}

/// Appends a table of the plan's faults, and a warning for each problem that the daemon has found in the
/// plan.
fn add_plan(mut text: Text, status: &FaultPlanStatus) -> Text {
    if !status.faults.is_empty() {
        let columns = [Fixed("line"), Wrapped("fault"), Fixed("fired"), Optional("calls")];
        let rows = status
            .faults
            .iter()
            .map(|fault| Row::new(&[&fault.line, &fault.text, &fault.happened, &fault.matched]));
        text = text.blank_line().table(&columns, rows);
    }

    for problem in &status.problems {
        text = text.blank_line().warning(format!("warning: {problem}"));
    }
    text
}

/// Builds the output that lists both the faults of the plan and the faults of the nodes.
fn describe_all_faults(heading: Text, status: &FaultPlanStatus, node_faults: &NodeFaults) -> Output {
    let mut data = json!(status);
    data["node_faults"] = node_faults.to_json();
    node_faults.add_to_text(add_plan(heading, status)).with_json(data)
}

/// Injects or ends a fault of a node, and returns the state of the cluster's nodes.
fn change_node(subcommand: &NodeFault) -> Result<Output, CliError> {
    let (NodeArgs { node, selection }, fault, action) = resolve_node_fault(subcommand);
    let request = FaultRequest::Node(NodeId(*node), fault);
    let (_, cluster): (_, ClusterStatus) = target::request(selection, &request, ErrorCode::Node)?;

    Ok(nodes_output(paragraph(format!("{action} node {node} of cluster {}.", cluster.name)), &cluster))
}

/// Returns the node that a subcommand selects, the fault to request, and the verb phrase that starts the
/// success message.
fn resolve_node_fault(subcommand: &NodeFault) -> (&NodeArgs, Fault, &'static str) {
    const CHANGED: &str = "Changed the faults of";

    match subcommand {
        NodeFault::Stop(node) => (node, Fault::Stop, "Stopped"),
        NodeFault::Start(node) => (node, Fault::Start, "Started"),
        NodeFault::Cut(node) => (node, Fault::Cut, "Disconnected"),
        NodeFault::Heal(node) => (node, Fault::Heal, "Reconnected"),
        NodeFault::Delay { node, ms } => (node, Fault::Delay { ms: *ms }, CHANGED),
        NodeFault::Drop { node, percent } => (node, Fault::Drop { percent: *percent }, CHANGED),
        NodeFault::Throttle { node, percent } => (node, Fault::Throttle { percent: *percent }, CHANGED),
        NodeFault::Hang(node) => (node, Fault::Hang, CHANGED),
        NodeFault::Clear(node) => (node, Fault::Clear, "Removed all faults from"),
    }
}
