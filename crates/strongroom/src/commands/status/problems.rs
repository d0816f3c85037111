//! Queries the daemon for the problems that `strongroom status` lists, and evaluates them for `--check`. A
//! [`Problem`] is a condition that needs the operator's attention, such as a stopped node.

use strongroom_daemon_control::{
    About, ClusterProblems, ClusterStatus, ControlRequest, NodeState, NodeStatus, Problem, Severity, Status,
    UnavailableCluster, call,
};
use strongroom_daemon_home::{AwsApi, Home};
use strongroom_text::CommandTarget;

use crate::commands::node;
use crate::error::{CliError, ErrorCode};

/// Returns the problems of the daemon and of all its clusters.
pub(super) fn query(home: &Home, status: &Status) -> Vec<ClusterProblems> {
    if let Ok(problems) = call::<Vec<ClusterProblems>>(home, ControlRequest::Troubles) {
        return problems;
    }

    // An older daemon doesn't support the request, so derive as many problems as possible from its status.
    let unavailable = status.unserved.iter().map(unavailable_cluster_problems);
    unavailable.chain(status.clusters.iter().map(node_problems)).collect()
}

fn unavailable_cluster_problems(cluster: &UnavailableCluster) -> ClusterProblems {
    let problem = Problem {
        severity: Severity::Bad,
        text: "The daemon can't serve the cluster".to_owned(),
        cause: Some(cluster.problem.clone()),
        since_ms: None,
        about: About::Nodes,
    };
    ClusterProblems { name: cluster.name.clone(), troubles: vec![problem] }
}

fn node_problems(cluster: &ClusterStatus) -> ClusterProblems {
    ClusterProblems {
        name: cluster.name.clone(),
        troubles: cluster.nodes.iter().filter_map(node_problem).collect(),
    }
}

fn node_problem(node: &NodeStatus) -> Option<Problem> {
    let faults = node::describe_faults(node);
    if faults.is_empty() {
        return None;
    }

    Some(Problem {
        severity: if node.state == NodeState::Running { Severity::Warning } else { Severity::Bad },
        text: format!("Node {} {faults}", node.node.0),
        cause: None,
        since_ms: None,
        about: About::Nodes,
    })
}

/// Pairs each problem with the name of its cluster, or with `None` if it concerns the daemon itself.
pub(super) fn flatten(problems: &[ClusterProblems]) -> impl Iterator<Item = (Option<&str>, &Problem)> {
    problems.iter().flat_map(|group| {
        let cluster = if group.is_of_daemon() { None } else { Some(group.name.as_str()) };
        group.troubles.iter().map(move |problem| (cluster, problem))
    })
}

/// Returns an error for the first problem that fails `status --check`.
pub(super) fn check(problems: &[ClusterProblems]) -> Result<(), CliError> {
    let Some((cluster, problem)) = flatten(problems).find(|(_, problem)| problem.fails_check()) else {
        return Ok(());
    };

    let (code, subject) = match cluster {
        Some(name) => (ErrorCode::Cluster, format!("cluster {name}")),
        None => (ErrorCode::Daemon, "the daemon".to_owned()),
    };
    let cause = problem.cause.as_deref().unwrap_or("Run `strongroom status`");
    Err(CliError::new(code, format!("{subject} has a critical problem: {}. {cause}", problem.text)))
}

/// Marks this machine's running nodes as disconnected if the daemon can't reach etcd. The daemon's status
/// lists such nodes as running, and reports the outage only as a problem.
pub(super) fn mark_disconnected_nodes(status: &mut Status, problems: &[ClusterProblems]) {
    let is_etcd_unreachable = flatten(problems)
        .any(|(cluster, problem)| cluster.is_none() && problem.text == Problem::ETCD_UNREACHABLE);
    if !is_etcd_unreachable {
        return;
    }

    for node in status.clusters.iter_mut().flat_map(|cluster| &mut cluster.nodes) {
        if node.machine.is_none() && node.state == NodeState::Running {
            node.state = NodeState::Disconnected;
        }
    }
}

/// Returns a warning if the data directory has KMS or Private CA keys, but the daemon doesn't serve the AWS
/// APIs through which clients reach them.
pub(crate) fn inactive_apis_warning(home: &Home) -> Option<String> {
    let apis: Vec<AwsApi> = call(home, ControlRequest::InactiveApis).ok()?;
    if apis.is_empty() {
        return None;
    }

    let titles: Vec<_> = apis.iter().map(|api| api.title()).collect();
    let target = CommandTarget::of_home(home.path());
    Some(format!(
        "The data directory contains keys for {}, but the daemon doesn't serve the AWS APIs. To serve them, \
         run `{}` and `{}`",
        titles.join(" and "),
        target.command("down"),
        target.command("up --aws")
    ))
}

/// Returns a warning if another machine that shares this daemon's etcd has a different cluster with the same
/// name.
pub(crate) fn name_conflict_warning(home: &Home, cluster: &str) -> Option<String> {
    let problems: Vec<ClusterProblems> = call(home, ControlRequest::Troubles).ok()?;
    let conflict_text = Problem::name_conflict_text(cluster);
    let (_, conflict) = flatten(&problems).find(|(_, problem)| problem.text == conflict_text)?;
    Some(format!("{}. {}", conflict.text, conflict.cause.as_deref()?))
}
