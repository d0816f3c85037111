//! `strongroom fault ...`.

use std::io::{self, Read};
use std::path::Path;

use serde_json::json;
use strongroom_faults::{Inventory, MAX_PLAN, Plan, Problem};
use strongroom_model::NodeId;
use strongroom_server::Home;
use strongroom_server::control::{
    ControlRequest, ControlResponse, Fault, FaultPlanCommand, FaultPlanStatus, call,
};

use super::node::{cluster_of, show};
use crate::args::{FaultCommand, NodeArgs, NodeFault};
use crate::daemon::{self, refused};
use crate::failure::{ErrorCode, Failure};
use crate::files;
use crate::output::{Output, table, visible};

/// Injects or ends a fault of a node, or manages the fault plan.
pub(crate) fn run(command: &FaultCommand) -> Result<Output, Failure> {
    let (selection, request) = match command {
        FaultCommand::Node(fault) => return node(fault),
        FaultCommand::Load { file, selection } => {
            let (home, cluster) = cluster_of(selection)?;
            return Ok(describe(&FaultPlanFile::read(file)?.load(&home, &cluster)?, selection.human));
        }
        FaultCommand::List(selection) => (selection, FaultPlanCommand::Status),
        FaultCommand::Clear(selection) => (selection, FaultPlanCommand::Clear),
    };
    let (home, cluster) = cluster_of(selection)?;
    Ok(describe(&send(&home, &cluster, request)?, selection.human))
}

/// A fault plan without mistakes.
pub(super) struct FaultPlanFile {
    source: String,
    text: Vec<u8>,
    plan: Plan,
}

impl FaultPlanFile {
    /// Reads a plan. `-` is standard input.
    pub(super) fn read(file: &Path) -> Result<Self, Failure> {
        let text = if file == Path::new("-") {
            let mut text = Vec::new();
            let read = io::stdin().take(MAX_PLAN as u64 + 1).read_to_end(&mut text);
            read.map_err(|error| {
                Failure::new(ErrorCode::Input, format!("standard input can't be read: {error}"))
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
    pub(super) fn check_for_new(&self, cluster: &str, nodes: u16) -> Result<(), Failure> {
        let nodes = (0..nodes).map(NodeId).collect();
        let inventory = Inventory { cluster: cluster.to_owned(), nodes, has_backup: false, uses_disk: true };
        self.plan.check(&inventory).map_err(|problem| wrong(&self.source, &problem))
    }

    /// Returns the plan's text.
    pub(super) fn text(&self) -> String {
        strongroom_text::decode(&self.text).expect("the plan was parsed").to_string()
    }

    /// Loads the plan for a cluster.
    pub(super) fn load(self, home: &Home, cluster: &str) -> Result<FaultPlanStatus, Failure> {
        send(home, cluster, FaultPlanCommand::Load { source: self.source, text: self.text })
    }
}

fn wrong(source: &str, problem: &Problem) -> Failure {
    // The test kits write to standard input, so their users know of no file.
    let named = if source == "-" { String::new() } else { format!(" {source}") };
    Failure::new(ErrorCode::FaultPlan, format!("the fault plan{named}: {problem}"))
}

/// Sends a command about the fault plan of a cluster.
pub(super) fn send(
    home: &Home,
    cluster: &str,
    command: FaultPlanCommand,
) -> Result<FaultPlanStatus, Failure> {
    let request = ControlRequest::FaultPlan { cluster: cluster.to_owned(), command };
    match call(home.path(), request).map_err(refused(ErrorCode::FaultPlan))? {
        ControlResponse::FaultPlan(status) => Ok(status),
        _ => Err(daemon::unexpected()),
    }
}

fn describe(status: &FaultPlanStatus, human: bool) -> Output {
    if !human {
        return Output::Data(json!(status));
    }
    let Some(source) = &status.source else { return Output::Text("There is no fault plan.\n".to_owned()) };
    let rows: Vec<_> = status
        .faults
        .iter()
        .map(|fault| {
            vec![
                fault.line.to_string(),
                fault.text.clone(),
                fault.matched.to_string(),
                fault.happened.to_string(),
            ]
        })
        .collect();
    let source = if source == "-" { "Standard input".to_owned() } else { visible(source) };
    let age = status.age_ms / 1000;
    let table = table(&["line", "fault", "calls", "happened"], &rows);
    let problems: String = status.problems.iter().map(|problem| format!("\n{problem}\n")).collect();
    Output::Text(format!("{source}, loaded {age} s ago\n\n{table}{problems}"))
}

/// Injects or ends a fault of a node, and returns the state of the cluster's nodes.
fn node(fault: &NodeFault) -> Result<Output, Failure> {
    let (of, fault) = translate(fault);
    let (home, cluster) = cluster_of(&of.selection)?;
    match call(home.path(), ControlRequest::Fault { cluster, node: NodeId(of.node), fault })
        .map_err(refused(ErrorCode::Node))?
    {
        ControlResponse::Cluster(cluster) => Ok(show(&cluster, of.selection.human)),
        _ => Err(daemon::unexpected()),
    }
}

fn translate(fault: &NodeFault) -> (&NodeArgs, Fault) {
    match fault {
        NodeFault::Stop(of) => (of, Fault::Stop),
        NodeFault::Start(of) => (of, Fault::Start),
        NodeFault::Cut(of) => (of, Fault::Cut),
        NodeFault::Heal(of) => (of, Fault::Heal),
        NodeFault::Delay { node, ms } => (node, Fault::Delay { ms: *ms }),
        NodeFault::Drop { node, percent } => (node, Fault::Drop { percent: *percent }),
        NodeFault::Throttle { node, percent } => (node, Fault::Throttle { percent: *percent }),
        NodeFault::Hang(of) => (of, Fault::Hang),
        NodeFault::Clear(of) => (of, Fault::Clear),
    }
}
