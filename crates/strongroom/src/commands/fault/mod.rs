//! `strongroom fault ...`.

mod nodes;
mod target;

use std::io::{self, Read};
use std::path::Path;

use serde_json::json;
use strongroom_daemon_control::{
    ClusterStatus, ControlRequest, Fault, FaultPlanCommand, FaultPlanStatus, FaultRequest, call,
};
use strongroom_daemon_home::Home;
use strongroom_explore::report::{count, duration};
use strongroom_faults::{InvalidPlan, Inventory, Judge, MAX_PLAN, Plan};
use strongroom_model::NodeId;

use self::nodes::NodeFaults;
use super::node::show;
use crate::args::{FaultCommand, NodeArgs, NodeFault};
use crate::daemon::map_rejection;
use crate::error::{CliError, ErrorCode};
use crate::output::Column::{Fixed, Optional, Wrapped};
use crate::output::{Output, Row, Text, paragraph};
use crate::system::files;

/// Injects or ends a fault of a node, or manages the fault plan.
pub(crate) fn run(command: &FaultCommand) -> Result<Output, CliError> {
    let plan = |selection, command| {
        target::request::<FaultPlanStatus>(selection, &FaultRequest::Plan(command), ErrorCode::FaultPlan)
    };
    match command {
        FaultCommand::Node(fault) => node(fault),
        FaultCommand::Load { file, nested, selection } => {
            let FaultPlanFile { source, text, .. } = FaultPlanFile::read(file)?;
            let load = if *nested {
                FaultPlanCommand::LoadNested { source, text }
            } else {
                FaultPlanCommand::Load { source, text }
            };
            let (cluster, status) = plan(selection, load)?;
            let faults = count(status.faults.len(), "fault");
            let text = paragraph(format!("Loaded a plan with {faults} for cluster {cluster}."));
            Ok(describe(text, &status).with_json(json!(status)))
        }
        FaultCommand::List(selection) => {
            let (cluster, status) = plan(selection, FaultPlanCommand::Status)?;
            let sentence = match status.source.as_deref() {
                None => {
                    format!("Cluster {cluster} has no fault plan. `strongroom fault load FILE` loads one.")
                }
                Some(source) => format!(
                    "Cluster {cluster} has a fault plan from {}, loaded {} ago.",
                    if source == "-" { "standard input" } else { source },
                    duration((status.age_ms / 1000) as f64)
                ),
            };
            Ok(with_nodes(paragraph(sentence), &status, &NodeFaults::of(selection)))
        }
        FaultCommand::Clear { nested, selection } => {
            let clear = if *nested { FaultPlanCommand::ClearNested } else { FaultPlanCommand::Clear };
            let (cluster, status) = plan(selection, clear)?;
            let has =
                if status.source.is_some() { "its former fault plan again" } else { "no fault plan now" };
            Ok(with_nodes(
                paragraph(format!("Cluster {cluster} has {has}.")),
                &status,
                &NodeFaults::of(selection),
            ))
        }
    }
}

/// A fault plan without mistakes.
pub(super) struct FaultPlanFile {
    pub(super) source: String,
    text: Vec<u8>,
    plan: Plan,
}

impl FaultPlanFile {
    /// Reads a plan. `-` is standard input.
    pub(super) fn read(file: &Path) -> Result<Self, CliError> {
        let text = if file == Path::new("-") {
            let mut text = Vec::new();
            let read = io::stdin().take(MAX_PLAN as u64 + 1).read_to_end(&mut text);
            read.map_err(|error| {
                CliError::new(ErrorCode::Input, format!("standard input can't be read: {error}"))
            })?;
            text
        } else {
            files::read_small(file)?.to_vec()
        };
        let source = file.display().to_string();
        match Plan::parse(&text) {
            Ok(plan) => Ok(Self { source, text, plan }),
            Err(problem) => Err(wrong(&source, &problem)),
        }
    }

    /// Checks that the plan's faults can happen to a cluster that doesn't exist yet.
    pub(super) fn check_for_new(&self, cluster: &str, nodes: u16) -> Result<(), CliError> {
        let nodes = (0..nodes).map(NodeId).collect();
        let inventory = Inventory { cluster: cluster.to_owned(), nodes, has_backup: false, uses_disk: true };
        self.plan.check(&inventory).map_err(|problem| wrong(&self.source, &problem))
    }

    /// Returns the plan's text.
    pub(super) fn text(&self) -> String {
        strongroom_text::decode(&self.text).expect("the plan was parsed").to_string()
    }

    /// Loads the plan for a cluster. Returns a warning for each of its problems.
    pub(super) fn load(&self, home: &Home, cluster: &str) -> Result<Vec<String>, CliError> {
        let load = FaultPlanCommand::Load { source: self.source.clone(), text: self.text.clone() };
        Ok(self.warnings(&send(home, cluster, load)?.problems))
    }

    /// Returns a warning for each fault that an earlier one hides. It needs no daemon.
    pub(super) fn hidden_fault_warnings(&self) -> Vec<String> {
        self.warnings(&Judge::new(self.plan.clone()).problems())
    }

    fn warnings(&self, problems: &[String]) -> Vec<String> {
        let plan = named(&self.source);
        problems.iter().map(|problem| format!("In {plan}, {problem}")).collect()
    }
}

fn wrong(source: &str, problem: &InvalidPlan) -> CliError {
    CliError::new(ErrorCode::FaultPlan, format!("{}: {problem}", named(source)))
}

fn named(source: &str) -> String {
    // The test kits write to standard input, so their users know of no file.
    if source == "-" { "the fault plan".to_owned() } else { format!("the fault plan {source}") }
}

/// Sends a command about the fault plan of a cluster.
pub(super) fn send(
    home: &Home,
    cluster: &str,
    command: FaultPlanCommand,
) -> Result<FaultPlanStatus, CliError> {
    let request = ControlRequest::FaultPlan { cluster: cluster.to_owned(), command };
    call(home, request).map_err(map_rejection(ErrorCode::FaultPlan))
}

/// Describes the faults of a plan, below a text.
fn describe(mut text: Text, status: &FaultPlanStatus) -> Text {
    if !status.faults.is_empty() {
        let faults = status.faults.iter();
        let rows = faults.map(|fault| Row::new(&[&fault.line, &fault.text, &fault.happened, &fault.matched]));
        text = text
            .blank_line()
            .table(&[Fixed("line"), Wrapped("fault"), Fixed("fired"), Optional("calls")], rows);
    }
    status
        .problems
        .iter()
        .fold(text, |text, problem| text.blank_line().warning(format!("warning: {problem}")))
}

/// Describes the faults of a plan and those of the nodes, below a text.
fn with_nodes(text: Text, status: &FaultPlanStatus, nodes: &NodeFaults) -> Output {
    let mut data = json!(status);
    data["node_faults"] = nodes.json();
    nodes.describe(describe(text, status)).with_json(data)
}

/// Injects or ends a fault of a node, and returns the state of the cluster's nodes.
fn node(fault: &NodeFault) -> Result<Output, CliError> {
    let (of, fault, done) = translate(fault);
    let (_, cluster): (_, ClusterStatus) =
        target::request(&of.selection, &FaultRequest::Node(NodeId(of.node), fault), ErrorCode::Node)?;
    Ok(show(paragraph(format!("{done} node {} of cluster {}.", of.node, cluster.name)), &cluster))
}

/// Returns the node, the request, and the words with which the sentence about it begins.
fn translate(fault: &NodeFault) -> (&NodeArgs, Fault, &'static str) {
    const CHANGED: &str = "Changed the faults of";
    match fault {
        NodeFault::Stop(of) => (of, Fault::Stop, "Stopped"),
        NodeFault::Start(of) => (of, Fault::Start, "Started"),
        NodeFault::Cut(of) => (of, Fault::Cut, "Disconnected"),
        NodeFault::Heal(of) => (of, Fault::Heal, "Reconnected"),
        NodeFault::Delay { node, ms } => (node, Fault::Delay { ms: *ms }, CHANGED),
        NodeFault::Drop { node, percent } => (node, Fault::Drop { percent: *percent }, CHANGED),
        NodeFault::Throttle { node, percent } => (node, Fault::Throttle { percent: *percent }, CHANGED),
        NodeFault::Hang(of) => (of, Fault::Hang, CHANGED),
        NodeFault::Clear(of) => (of, Fault::Clear, "Ended all faults of"),
    }
}
