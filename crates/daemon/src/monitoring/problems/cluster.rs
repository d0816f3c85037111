//! Decides what is wrong with a served cluster: its nodes, its fault plan, its users and its calls.

use strongroom_aws::ServiceTrouble;
use strongroom_daemon_control::{About, Severity, Trouble};
use strongroom_faults::Event;
use strongroom_monitor::Moment;
use strongroom_node::UserOverview;
use strongroom_node::state::Replica;

use super::calls::{self, Circumstances};
use super::causes::{self, Cause, Symptom, add_sentence};
use super::clients::{refusals, with_failed_logins};
use super::nodes::Nodes;
use super::{MAX_OF_KIND, apis, begun, certificates, labels, session_objects};
use crate::cluster::ClusterService;
use crate::manager::ClusterManager;
use crate::manager::certificates::expiry;

/// Returns the troubles of a cluster, the worst first.
pub(super) fn problems(
    manager: &ClusterManager,
    service: &ClusterService,
    of_apis: &[ServiceTrouble],
) -> Vec<Trouble> {
    let mut problems = of_faults_and_calls(manager, service);
    problems.extend(refusals(&service.interceptor().clients));
    problems.extend(labels::of_objects(service));
    problems.extend(session_objects::problem(service));

    let today = manager.shared_state().clock.epoch().time(Moment::now()) as u64 / 1000;
    problems.extend(
        expiry::cluster_expiries(service.cluster())
            .iter()
            .filter_map(|end| certificates::problem(end, Some(service.cluster()), today)),
    );

    let own = of_apis.iter().filter(|problem| problem.cluster == service.cluster().name());
    problems.extend(own.map(|problem| apis::reported(manager, problem, About::Cluster)));

    if service.allows_daemon_wide_faults() {
        let text = "Its clients can cause faults in the whole daemon".to_owned();
        let cause = "`up` had --daemon-wide-faults. The permission ends with the daemon";
        problems.push(Trouble::new(Severity::Warning, text, About::Cluster).because(cause));
    }

    problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    problems
}

/// Returns the troubles of the nodes, the plan, the users and the calls, with one trouble for each cause.
fn of_faults_and_calls(manager: &ClusterManager, service: &ClusterService) -> Vec<Trouble> {
    let nodes = Nodes { profile: service.cluster().read(Replica::profile), conditions: service.conditions() };
    let plan = service.interceptor().plan.read().clone();
    let events = plan.as_ref().map(|plan| plan.lasting()).unwrap_or_default();
    let mut locked = service.cluster().read(Replica::user_overview);
    locked.retain(UserOverview::is_locked);
    locked.truncate(MAX_OF_KIND);

    let mut symptoms = nodes.symptoms();
    symptoms.extend(events.iter().filter_map(of_event));
    symptoms.extend(locked.iter().map(|user| of_locked_user(service, user)));

    let circumstances = Circumstances {
        nodes: &nodes,
        events: &events,
        plan_loaded: plan.as_ref().map(|plan| plan.loaded()),
        locked_users: locked.iter().map(|user| user.name.as_str()).collect(),
    };
    let origin = plan.as_ref().map(|plan| plan.origin()).unwrap_or_default();
    symptoms.extend(of_calls(service, &circumstances, &origin));

    // The plan needs a trouble of its own only while no other trouble names it.
    if let Some(plan) = plan.filter(|plan| !plan.judge.plan().faults.is_empty())
        && !symptoms.iter().any(|((cause, _), _)| matches!(cause, Some(Cause::PlanLine(_))))
        && !events.iter().any(|(event, _, cause)| is_shown(event, cause, &nodes))
    {
        let problem = Trouble::new(Severity::Warning, "A fault plan is loaded".to_owned(), About::Plan);
        symptoms.push(((None, problem.because(format!("It comes from {origin}"))), Some(plan.loaded())));
    }

    let timed =
        symptoms.into_iter().map(|((cause, problem), moment)| (cause, begun(manager, problem, moment)));
    causes::join(timed.collect())
}

/// Describes an event of the plan, unless it's a fault of nodes.
fn of_event((event, begun, cause): &(Event, Moment, String)) -> Option<(Symptom<'_>, Option<Moment>)> {
    let (severity, text) = match event {
        Event::FullDisk => (Severity::Bad, "The disk has no space for changes"),
        Event::FullAuditLog => (Severity::Bad, "The disk has no space for the audit log"),
        Event::RemoveToken => (Severity::Bad, "The token is removed from its slot"),
        Event::DamageBackup => (Severity::Warning, "A backup is damaged"),
        Event::Clock(_) => (Severity::Warning, "The clock of the HSMs is wrong"),
        Event::Stop(_) | Event::Disconnect(_) => return None,
    };
    let problem = Trouble::new(severity, text.to_owned(), About::Plan);
    Some(((Some(Cause::Stated(cause)), problem), Some(*begun)))
}

/// Reports whether an event has a trouble. A command can start a node that the plan has stopped.
fn is_shown(event: &Event, cause: &str, nodes: &Nodes) -> bool {
    let is_of_nodes = matches!(event, Event::Stop(_) | Event::Disconnect(_));
    !is_of_nodes || nodes.conditions.values().any(|node| node.cause.as_deref() == Some(cause))
}

fn of_locked_user(service: &ClusterService, user: &UserOverview) -> (Symptom<'static>, Option<Moment>) {
    let cluster = service.cluster();
    let name = user.name.as_str();
    let advice = cluster.read(|state| state.unlock_advice(cluster.name(), user.role, &user.name));

    let about = About::User { name: name.to_owned(), role: user.role.to_string() };
    let problem = Trouble::new(Severity::Bad, format!("The user {name} is locked"), about)
        .because(format!("Too many logins failed in a row; {advice}"));
    let problem = with_failed_logins(problem, &service.interceptor().clients, Some(name));

    ((None, problem), service.interceptor().timeline.last_wrong_password(name, Moment::now()))
}

/// Describes the failed calls. `origin` says where the plan comes from.
fn of_calls<'a>(
    service: &ClusterService,
    circumstances: &Circumstances<'a>,
    origin: &str,
) -> Vec<(Symptom<'a>, Option<Moment>)> {
    let now = Moment::now();
    let mut all =
        service.interceptor().timeline.errors(now, |call, moment| circumstances.cause_of(call, moment));
    // The trouble of a locked user counts the failed logins already.
    all.retain(|(cause, _)| *cause != Some(Cause::LockedUser));

    let mut symptoms = Vec::new();
    for (cause, errors) in all.into_iter().take(MAX_OF_KIND) {
        let mut problem = calls::problem(&errors, now);
        if let Some(Cause::PlanLine(line)) = cause {
            add_sentence(&mut problem, &format!("It met line {line} of the fault plan from {origin}"));
        } else if calls::is_wrong_login(errors.latest.result) {
            problem = with_failed_logins(problem, &service.interceptor().clients, None);
        }
        symptoms.push(((cause, problem), Some(errors.since)));
    }
    symptoms
}
