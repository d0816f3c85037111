//! Describes failed PKCS#11 calls as problems, and finds the fault or the event that has caused them.

use std::time::Duration;

use strongroom_daemon_control::{About, Problem, Severity};
use strongroom_faults::Event;
use strongroom_model::ReturnCode;
use strongroom_monitor::{ErrorGroup, ListedCall, Moment};
use strongroom_text::abbreviate;

use super::causes::Cause;
use super::nodes::Nodes;
use super::{RECENT_FAILURE_WINDOW, counted, neutralize_commands};

/// The return codes that mean a failure of the cluster. All other errors mean a mistake of the application.
const CLUSTER_FAILURES: [ReturnCode; 7] = [
    ReturnCode::DEVICE_ERROR,
    ReturnCode::DEVICE_MEMORY,
    ReturnCode::DEVICE_REMOVED,
    ReturnCode::TOKEN_NOT_PRESENT,
    ReturnCode::FUNCTION_FAILED,
    ReturnCode::GENERAL_ERROR,
    ReturnCode::HOST_MEMORY,
];
/// How long before the recorded start of a fault a call may fail, and still be attributed to the fault. The
/// margin is needed because stopping a node aborts its calls a moment before the daemon records the stop.
const ATTRIBUTION_WINDOW: Duration = Duration::from_secs(1);

/// The current conditions that can make the calls of a cluster fail.
pub(super) struct Circumstances<'a> {
    pub(super) nodes: &'a Nodes,
    /// The fault plan's events that are in effect, such as a full disk. Each has its start time, and the
    /// sentence that names its cause.
    pub(super) events: &'a [(Event, Moment, String)],
    /// When the active plan was loaded.
    pub(super) plan_loaded: Option<Moment>,
    pub(super) locked_users: Vec<&'a str>,
}

impl<'a> Circumstances<'a> {
    /// Returns the cause of a call that failed at `moment`. Returns `None` if the call matches no [`Cause`]
    /// that it could share with other problems.
    pub(super) fn cause_of(&self, call: &ListedCall, moment: Moment) -> Option<Cause<'a>> {
        for (event, start, cause) in self.events {
            if fails_with(event, call.result) && start.since(moment) <= ATTRIBUTION_WINDOW {
                return Some(Cause::Stated(cause));
            }
        }

        if let Some(line) = call.fault {
            // A fault plan has hit the call. Ignore the line number if the call predates the active plan,
            // because the number then refers to an earlier plan.
            if moment < self.plan_loaded? {
                return None;
            }
            return Some(Cause::PlanLine(line));
        }

        if is_wrong_login(call.result) && self.locked_users.contains(&call.user.as_deref()?) {
            return Some(Cause::LockedUser);
        }

        if matches!(call.result, ReturnCode::DEVICE_ERROR | ReturnCode::FUNCTION_FAILED) {
            return self.cause_of_node_fault(call, moment);
        }
        None
    }

    /// Returns the cause of the fault that a call's node had at `moment`, if the node still has that fault.
    fn cause_of_node_fault(&self, call: &ListedCall, moment: Moment) -> Option<Cause<'a>> {
        let conditions = &self.nodes.conditions;
        let node = match call.node {
            Some(node) => conditions.get(&node)?,
            // The call has reached no node. If none is running, attribute it to the node that failed last.
            None if self.nodes.running_count() == 0 => conditions.values().max_by_key(|node| node.since)?,
            None => return None,
        };

        let has_started_later = node.since.is_some_and(|start| start.since(moment) > ATTRIBUTION_WINDOW);
        if has_started_later {
            return None;
        }
        self.nodes.cause_of(node)
    }
}

pub(super) fn is_wrong_login(code: ReturnCode) -> bool {
    matches!(code, ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED)
}

/// Describes a group of calls that have failed with the same return code.
pub(super) fn problem(ErrorGroup { latest, last, count, .. }: &ErrorGroup, now: Moment) -> Problem {
    let code = latest.result;
    let is_severe = CLUSTER_FAILURES.contains(&code) && now.since(*last) < RECENT_FAILURE_WINDOW;
    let severity = if is_severe { Severity::Bad } else { Severity::Warning };

    let text = format!("{} failed with {code}", counted(*count, "call"));
    let user = latest.user.as_ref().map(|user| format!(" by {user}")).unwrap_or_default();
    let key = match latest.key.as_deref() {
        None => String::new(),
        Some("") => " with an unlabeled key".to_owned(),
        Some(label) => format!(" with the key {}", abbreviate(label)),
    };
    let reason = latest.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();

    Problem {
        cause: Some(neutralize_commands(&format!(
            "The last call was {}{user}{key}{reason}",
            latest.function
        ))),
        ..Problem::new(severity, text, About::Result(code))
    }
}

/// Returns whether an event makes calls fail with a return code.
fn fails_with(event: &Event, code: ReturnCode) -> bool {
    match event {
        Event::RemoveToken => matches!(code, ReturnCode::DEVICE_REMOVED | ReturnCode::TOKEN_NOT_PRESENT),
        Event::FullDisk | Event::FullAuditLog => code == ReturnCode::DEVICE_MEMORY,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use strongroom_daemon_control::NodeState;
    use strongroom_model::{NodeId, Profile};

    use super::*;
    use crate::cluster::Condition;

    #[test]
    fn call_has_only_a_cause_that_existed_when_it_failed() {
        let before = Moment::now();
        let after = Moment::from_instant(Instant::now() + Duration::from_secs(60));
        let stopped = Condition {
            state: NodeState::Stopped,
            has_lost_etcd: false,
            faults: Vec::new(),
            is_counted: false,
            since: Some(after),
            cause: Some("stop".to_owned()),
        };
        let circumstances = Circumstances {
            nodes: &Nodes { profile: Profile::Standard, conditions: [(NodeId(0), stopped)].into() },
            events: &[(Event::RemoveToken, after, "removal".to_owned())],
            plan_loaded: Some(after),
            locked_users: Vec::new(),
        };

        for (result, fault, cause) in [
            (ReturnCode::DEVICE_ERROR, None, Some(Cause::Stated("stop"))),
            (ReturnCode::DEVICE_ERROR, Some(2), Some(Cause::PlanLine(2))),
            (ReturnCode::DEVICE_REMOVED, None, Some(Cause::Stated("removal"))),
            (ReturnCode::KEY_HANDLE_INVALID, None, None),
        ] {
            let call = ListedCall { result, fault, ..ListedCall::new("C_Sign", Some(NodeId(0))) };

            assert_eq!(circumstances.cause_of(&call, after), cause, "{result}");
            assert_eq!(circumstances.cause_of(&call, before), None, "{result}");
        }
    }
}
