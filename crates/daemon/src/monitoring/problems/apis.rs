//! Decides what is wrong with the AWS APIs: their records, their background work, their calls and their
//! trail.

use std::time::Instant;

use strongroom_aws::trail::Trail;
use strongroom_aws::{FailingCalls, ServiceTrouble};
use strongroom_daemon_control::{About, Part, Severity, Trouble};
use strongroom_daemon_home::AwsApi;
use strongroom_monitor::Moment;

use super::{MAX_OF_KIND, STILL_FAILS, begun, counted, plain};
use crate::manager::ClusterManager;

/// Returns a trouble for each API whose records can't be used.
pub(super) fn unserved(manager: &ClusterManager) -> Vec<Trouble> {
    let mut problems = Vec::new();
    for api in AwsApi::ALL {
        if let Some(problem) = manager.problem_of(&Part::Api(api)) {
            let text = format!("The daemon can't serve {}", api.title());
            problems.push(Trouble::of_daemon(Severity::Bad, text, problem));
        }
    }
    problems
}

/// Converts a trouble that an API reports itself.
pub(super) fn reported(manager: &ClusterManager, of_api: &ServiceTrouble, about: About) -> Trouble {
    let problem = Trouble::new(Severity::Warning, of_api.text.clone(), about).because(&of_api.cause);
    begun(manager, problem, of_api.since.map(Moment::of))
}

pub(super) fn lost_trail_records(manager: &ClusterManager) -> Option<Trouble> {
    let trail = Trail::at(&manager.home().trail());
    let loss = trail.recent_loss()?;
    let text = format!("The trail of AWS calls has lost {}", counted(trail.lost(), "record"));
    let problem = Trouble::of_daemon(Severity::Warning, text, loss.cause);
    Some(begun(manager, problem, Some(Moment::of(loss.since))))
}

pub(super) fn failing_calls(manager: &ClusterManager) -> Vec<Trouble> {
    let mut problems = Vec::new();
    for api in manager.hosted_services() {
        for calls in api.calls().iter().flat_map(|calls| calls.failing(Instant::now())).take(MAX_OF_KIND) {
            problems.push(begun(manager, of_calls(api.api().name, &calls), Some(Moment::of(calls.since))));
        }
    }
    problems
}

fn of_calls(api: &str, calls: &FailingCalls) -> Trouble {
    let FailingCalls { operation, exception, peer, count, last, .. } = calls;
    let severity =
        if calls.is_internal() && last.elapsed() < STILL_FAILS { Severity::Bad } else { Severity::Warning };
    let text = format!("{} of {api}:{operation} failed with {}", counted(*count, "call"), exception.name);
    let message = plain(exception.message.trim_end_matches('.'));
    Trouble::new(severity, text, About::AwsCalls).because(format!("The last came from {peer}: {message}"))
}
