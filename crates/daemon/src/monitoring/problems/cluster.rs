//! Collects the problems of a served cluster: its nodes, fault plan, users, calls and certificates.

use strongroom_aws::ServiceProblem;
use strongroom_daemon_control::{About, Problem, Severity};
use strongroom_faults::Event;
use strongroom_monitor::Moment;
use strongroom_node::UserOverview;
use strongroom_node::state::Replica;

use super::calls::{self, Circumstances};
use super::causes::{self, Cause, Observation, add_sentence};
use super::clients::{rejections, with_failed_logins};
use super::nodes::Nodes;
use super::{MAX_OF_KIND, apis, certificates, labels, session_objects, unix_seconds, with_start_time};
use crate::cluster::ClusterService;
use crate::manager::ClusterManager;
use crate::manager::certificates::expiry;

/// Returns the problems of a cluster, the most severe first. `api_problems` has the problems that the AWS
/// services have reported, for any cluster.
pub(super) fn problems(
    manager: &ClusterManager,
    service: &ClusterService,
    api_problems: &[ServiceProblem],
) -> Vec<Problem> {
    let mut problems = fault_and_call_problems(manager, service);
    problems.extend(rejections(&service.interceptor().clients));
    problems.extend(labels::object_collisions(service));
    problems.extend(session_objects::problem(service));

    let now = unix_seconds(manager);
    for expiry in expiry::cluster_expiries(service.cluster()) {
        problems.extend(certificates::problem(&expiry, Some(service.cluster()), now));
    }

    let own_api_problems = api_problems.iter().filter(|problem| problem.cluster == service.cluster().name());
    problems.extend(own_api_problems.map(|problem| apis::from_service(manager, problem, About::Cluster)));

    if service.allows_daemon_wide_faults() {
        let text = "This cluster's clients can cause faults in the whole daemon".to_owned();
        let cause = "`up` was run with --daemon-wide-faults. The permission lasts until the daemon stops";
        problems.push(Problem::new(Severity::Warning, text, About::Cluster).because(cause));
    }

    problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    problems
}

/// Returns the problems of the nodes, the plan, the users and the calls, merged into one problem for each
/// cause.
fn fault_and_call_problems(manager: &ClusterManager, service: &ClusterService) -> Vec<Problem> {
    let profile = service.cluster().read(Replica::profile);
    let nodes = Nodes { profile, conditions: service.refresh_conditions() };
    let plan = service.interceptor().plan.read().clone();
    let events = plan.as_ref().map(|plan| plan.active_events()).unwrap_or_default();
    let mut locked = service.cluster().read(Replica::user_overview);
    locked.retain(UserOverview::is_locked);
    locked.truncate(MAX_OF_KIND);

    let mut symptoms = nodes.symptoms();
    symptoms.extend(events.iter().filter_map(event_symptom));
    symptoms.extend(locked.iter().map(|user| locked_user_symptom(service, user)));

    let circumstances = Circumstances {
        nodes: &nodes,
        events: &events,
        plan_loaded: plan.as_ref().map(|plan| plan.loaded()),
        locked_users: locked.iter().map(|user| user.name.as_str()).collect(),
    };
    let origin = plan.as_ref().map(|plan| plan.origin()).unwrap_or_default();
    symptoms.extend(call_symptoms(service, &circumstances, &origin));

    // Warn that a fault plan is loaded, unless another problem already mentions the plan.
    if let Some(plan) = plan.filter(|plan| !plan.evaluator.plan().faults.is_empty())
        && !symptoms.iter().any(|symptom| matches!(symptom.cause, Some(Cause::PlanLine(_))))
        && !events.iter().any(|(event, _, cause)| is_reported(event, cause, &nodes))
    {
        let problem = Problem::new(Severity::Warning, "A fault plan is loaded".to_owned(), About::Plan);
        let problem = problem.because(format!("The plan comes from {origin}"));
        symptoms.push(Observation { cause: None, problem, since: Some(plan.loaded()) });
    }

    let timed = symptoms
        .into_iter()
        .map(|Observation { cause, problem, since }| (cause, with_start_time(manager, problem, since)));
    causes::join(timed.collect())
}

/// Describes an event of the fault plan, such as a full disk. Returns `None` for an event that stops or
/// disconnects nodes, because [`Nodes::symptoms`] reports those nodes.
fn event_symptom((event, start, cause): &(Event, Moment, String)) -> Option<Observation<'_>> {
    let (severity, text) = match event {
        Event::FullDisk => (Severity::Bad, "The disk has no space for changes"),
        Event::FullAuditLog => (Severity::Bad, "The disk has no space for the audit log"),
        Event::RemoveToken => (Severity::Bad, "The token is removed from its slot"),
        Event::DamageBackup => (Severity::Warning, "A backup is damaged"),
        Event::Clock(_) => (Severity::Warning, "The clock of the HSMs is wrong"),
        Event::Stop(_) | Event::Disconnect(_) => return None,
    };

    let problem = Problem::new(severity, text.to_owned(), About::Plan);
    Some(Observation { cause: Some(Cause::Stated(cause)), problem, since: Some(*start) })
}

/// Returns whether some problem mentions an event. An event that affects nodes is mentioned only while it's
/// the cause of a node's condition. That can end early, because a command can start a node that the plan has
/// stopped.
fn is_reported(event: &Event, cause: &str, nodes: &Nodes) -> bool {
    let affects_nodes = matches!(event, Event::Stop(_) | Event::Disconnect(_));
    !affects_nodes || nodes.conditions.values().any(|node| node.cause.as_deref() == Some(cause))
}

fn locked_user_symptom(service: &ClusterService, user: &UserOverview) -> Observation<'static> {
    let cluster = service.cluster();
    let name = user.name.as_str();
    let advice = cluster.read(|state| state.unlock_advice(cluster.name(), user.role, &user.name));

    let about = About::User { name: name.to_owned(), role: user.role.to_string() };
    let problem = Problem::new(Severity::Bad, format!("The user {name} is locked"), about)
        .because(format!("Too many logins failed in a row; {advice}"));
    let problem = with_failed_logins(problem, &service.interceptor().clients, Some(name));

    let since = service.interceptor().timeline.last_wrong_password(name, Moment::now());
    Observation { cause: None, problem, since }
}

/// Describes the recently failed calls. `origin` says where the active plan comes from.
fn call_symptoms<'a>(
    service: &ClusterService,
    circumstances: &Circumstances<'a>,
    origin: &str,
) -> Vec<Observation<'a>> {
    let now = Moment::now();
    let mut groups =
        service.interceptor().timeline.errors(now, |call, moment| circumstances.cause_of(call, moment));
    // Drop the failed logins of locked users, because the problem about the locked user already counts them.
    groups.retain(|(cause, _)| *cause != Some(Cause::LockedUser));

    let mut symptoms = Vec::new();
    for (cause, errors) in groups.into_iter().take(MAX_OF_KIND) {
        let mut problem = calls::problem(&errors, now);
        if let Some(Cause::PlanLine(line)) = cause {
            add_sentence(
                &mut problem,
                &format!("The call triggered line {line} of the fault plan from {origin}"),
            );
        } else if calls::is_wrong_login(errors.latest.result) {
            problem = with_failed_logins(problem, &service.interceptor().clients, None);
        }
        symptoms.push(Observation { cause, problem, since: Some(errors.since) });
    }
    symptoms
}
