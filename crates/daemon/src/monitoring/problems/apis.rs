//! Finds the problems of the AWS APIs: unusable stores, failing background work, failing calls, and gaps in
//! the trail (the CloudTrail-style log of AWS calls).

use std::time::Instant;

use strongroom_aws::trail::Trail;
use strongroom_aws::{FailingCalls, ServiceProblem};
use strongroom_daemon_control::{About, Part, Problem, Severity};
use strongroom_daemon_home::AwsApi;
use strongroom_monitor::Moment;

use super::{MAX_OF_KIND, RECENT_FAILURE_WINDOW, counted, neutralize_commands, with_start_time};
use crate::manager::ClusterManager;

/// Returns a problem for each API whose store can't be used.
pub(super) fn unavailable(manager: &ClusterManager) -> Vec<Problem> {
    let mut problems = Vec::new();
    for api in AwsApi::ALL {
        if let Some(error) = manager.problem_of(&Part::Api(api)) {
            let text = format!("The daemon can't serve {}", api.title());
            problems.push(Problem::of_daemon(Severity::Bad, text, error));
        }
    }
    problems
}

/// Converts a problem that a service has reported about its own background work.
pub(super) fn from_service(manager: &ClusterManager, report: &ServiceProblem, about: About) -> Problem {
    let problem = Problem::new(Severity::Warning, report.text.clone(), about).because(&report.cause);
    with_start_time(manager, problem, report.since.map(Moment::from_instant))
}

/// Warns if the trail of AWS calls has recently lost records.
pub(super) fn lost_trail_records(manager: &ClusterManager) -> Option<Problem> {
    let trail = Trail::at(&manager.home().trail());
    let loss = trail.recent_loss()?;

    let text = format!("The trail of AWS calls has lost {}", counted(trail.lost(), "record"));
    let problem = Problem::of_daemon(Severity::Warning, text, loss.cause);
    Some(with_start_time(manager, problem, Some(Moment::from_instant(loss.since))))
}

/// Returns a problem for each kind of call that has recently failed, up to [`MAX_OF_KIND`] for each API.
pub(super) fn failing_calls(manager: &ClusterManager) -> Vec<Problem> {
    let mut problems = Vec::new();
    for api in manager.hosted_services() {
        for calls in api.calls().iter().flat_map(|calls| calls.failing(Instant::now())).take(MAX_OF_KIND) {
            let problem = describe_failing_calls(api.api().name, &calls);
            problems.push(with_start_time(manager, problem, Some(Moment::from_instant(calls.since))));
        }
    }
    problems
}

fn describe_failing_calls(api: &str, calls: &FailingCalls) -> Problem {
    let FailingCalls { operation, exception, peer, count, last, .. } = calls;
    // Only a recent internal error is severe. Any other exception may be the client's own mistake.
    let is_severe = calls.is_internal() && last.elapsed() < RECENT_FAILURE_WINDOW;
    let severity = if is_severe { Severity::Bad } else { Severity::Warning };

    let text = format!("{} of {api}:{operation} failed with {}", counted(*count, "call"), exception.name);
    let message = neutralize_commands(exception.message.trim_end_matches('.'));
    Problem::new(severity, text, About::AwsCalls)
        .because(format!("The last call came from {peer}: {message}"))
}
