//! Reports audit logs that are corrupt or can't be written.

use strongroom_daemon_audit::LogProblem;
use strongroom_daemon_control::{Problem, Severity};

use super::MAX_OF_KIND;
use crate::manager::ClusterManager;

/// Returns up to [`MAX_OF_KIND`] problems, starting with the logs that can't be written.
pub(super) fn problems(manager: &ClusterManager) -> impl Iterator<Item = Problem> {
    let mut problems = manager.logs().problems();
    problems.sort_by_key(|problem| !problem.is_unwritable);
    problems.into_iter().take(MAX_OF_KIND).map(describe)
}

fn describe(problem: LogProblem) -> Problem {
    let LogProblem { cluster, node, is_unwritable, what, advice } = problem;
    let (severity, state) =
        if is_unwritable { (Severity::Bad, "can't be written") } else { (Severity::Warning, "is damaged") };

    let text = format!("The audit log of node {} of cluster {cluster} {state}", node.0);
    let cause = format!("{what}. {}", advice.trim_end_matches('.'));
    Problem::of_daemon(severity, text, cause)
}
