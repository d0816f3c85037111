//! Decides what is wrong with a served cluster: its nodes, its fault plan, its users and its calls.

use std::collections::BTreeMap;

use strongroom_aws::ServiceTrouble;
use strongroom_daemon_control::{About, NodeState, Severity, Trouble};
use strongroom_faults::Event;
use strongroom_model::{NodeId, Profile, ReturnCode};
use strongroom_monitor::{Errors, Moment, short};
use strongroom_node::state::Replica;

use super::clients::{refusals, with_failed_logins};
use super::{MAX_OF_KIND, STILL_FAILS, apis, begun, certificates, counted, labels, plain};
use crate::cluster::{ClusterService, Condition};
use crate::manager::{ClusterManager, expiry};

/// The codes by which a cluster fails. With other codes it refuses an application's mistake.
const OF_CLUSTER: [ReturnCode; 7] = [
    ReturnCode::DEVICE_ERROR,
    ReturnCode::DEVICE_MEMORY,
    ReturnCode::DEVICE_REMOVED,
    ReturnCode::TOKEN_NOT_PRESENT,
    ReturnCode::FUNCTION_FAILED,
    ReturnCode::GENERAL_ERROR,
    ReturnCode::HOST_MEMORY,
];

/// Returns the troubles of a cluster, the worst first.
pub(super) fn troubles(
    manager: &ClusterManager,
    service: &ClusterService,
    of_apis: &[ServiceTrouble],
) -> Vec<Trouble> {
    let now = Moment::now();
    let epoch = manager.common().clock.epoch();
    let since = |trouble, moment| begun(manager, trouble, moment);
    let cluster = service.cluster().name();
    let conditions = service.conditions();
    let unavailable = of_availability(service.cluster().read(Replica::profile), &conditions);
    let of_nodes = unavailable.into_iter().chain(of_nodes(conditions));
    let mut troubles: Vec<_> = of_nodes.map(|(trouble, moment)| since(trouble, moment)).collect();

    let plan = service.interceptor().plan.read().clone();
    for (event, begun, cause) in plan.iter().flat_map(|plan| plan.lasting()) {
        let (severity, text) = match event {
            Event::FullDisk => (Severity::Bad, "The disk has no space for changes"),
            Event::FullAuditLog => (Severity::Bad, "The disk has no space for the audit log"),
            Event::RemoveToken => (Severity::Bad, "The token is removed from its slot"),
            Event::DamageBackup => (Severity::Warning, "A backup is damaged"),
            Event::Clock(_) => (Severity::Warning, "The clock of the HSMs is wrong"),
            Event::Stop(_) | Event::Disconnect(_) => continue,
        };
        let trouble = Trouble { cause: Some(cause), ..Trouble::new(severity, text.to_owned(), About::Plan) };
        troubles.push(since(trouble, Some(begun)));
    }

    let errors = service.interceptor().timeline.errors(now);
    let clients = &service.interceptor().clients;
    let users = service.cluster().read(Replica::user_overview);
    for user in users.iter().filter(|user| user.is_locked()).take(MAX_OF_KIND) {
        let name = user.name.as_str().to_owned();
        let role = user.role.to_string();
        let text = format!("The user {name} is locked");
        let advice = service.cluster().read(|state| state.unlock_advice(cluster, user.role, &user.name));
        let cause = format!("{} logins failed; {advice}", user.failed_logins);
        let trouble = Trouble::new(Severity::Bad, text, About::User { name, role });
        let moment = service.interceptor().timeline.last_wrong_password(user.name.as_str(), now);
        troubles.push(since(
            with_failed_logins(trouble.because(cause), clients, Some(user.name.as_str())),
            moment,
        ));
    }
    for errors in errors.iter().take(MAX_OF_KIND) {
        let trouble = since(of_errors(errors, now), Some(errors.since));
        let is_login = matches!(errors.latest.result, ReturnCode::PIN_INCORRECT | ReturnCode::PIN_LOCKED);
        troubles.push(if is_login { with_failed_logins(trouble, clients, None) } else { trouble });
    }
    troubles.extend(refusals(clients));
    troubles.extend(labels::of_objects(service));

    let today = epoch.time(now) as u64 / 1000;
    troubles.extend(
        expiry::of_cluster(service.cluster())
            .iter()
            .filter_map(|end| certificates::trouble(end, Some(service.cluster()), today)),
    );
    let own = of_apis.iter().filter(|trouble| trouble.cluster == cluster);
    troubles.extend(own.map(|trouble| apis::reported(manager, trouble, About::Cluster)));
    if let Some(plan) = plan.filter(|plan| !plan.judge.plan().faults.is_empty()) {
        let trouble = Trouble::new(Severity::Warning, "A fault plan is loaded".to_owned(), About::Plan);
        let cause = Some(format!("It comes from {}", plan.origin()));
        troubles.push(since(Trouble { cause, ..trouble }, Some(plan.loaded())));
    }
    if service.allows_daemon_wide_faults() {
        let text = "Its clients can cause faults in the whole daemon".to_owned();
        let cause = "`up` had --daemon-wide-faults. The permission ends with the daemon";
        troubles.push(Trouble::new(Severity::Warning, text, About::Cluster).because(cause));
    }
    troubles.sort_by_key(|trouble| std::cmp::Reverse(trouble.severity));
    troubles
}

/// Returns the trouble of a cluster that has lost all nodes but one, where clients by default need a key on
/// two.
fn of_availability(
    profile: Profile,
    conditions: &BTreeMap<NodeId, Condition>,
) -> Option<(Trouble, Option<Moment>)> {
    let running = conditions.values().filter(|node| node.state == NodeState::Running).count();
    if profile != Profile::CloudHsm || running != 1 || conditions.len() == 1 {
        return None;
    }
    let trouble = Trouble::new(Severity::Bad, "No token key can be used".to_owned(), About::Nodes).because(
        "CloudHSM's clients need each on two nodes, and only one is up: start another, or add a third"
            .to_owned(),
    );
    Some((trouble, conditions.values().filter_map(|node| node.since).max()))
}

fn of_nodes(conditions: BTreeMap<NodeId, Condition>) -> Vec<(Trouble, Option<Moment>)> {
    let of = |(node, Condition { state, faults, since, cause, .. }): (NodeId, Condition)| {
        let (severity, what) = match state {
            NodeState::Running if faults.is_empty() => return None,
            NodeState::Running => (Severity::Warning, faults.join(", and ")),
            NodeState::Stopped => (Severity::Bad, "is stopped".to_owned()),
            NodeState::Disconnected => (Severity::Bad, "is disconnected".to_owned()),
        };
        let trouble = Trouble::new(severity, format!("Node {} {what}", node.0), About::Node(node));
        Some((Trouble { cause, ..trouble }, since))
    };
    let has_none_up =
        conditions.len() > 1 && conditions.values().all(|node| node.state != NodeState::Running);
    let last = conditions.values().filter_map(|node| node.since).max();
    let of_all =
        has_none_up.then(|| (Trouble::new(Severity::Bad, "No node is up".to_owned(), About::Nodes), last));
    of_all.into_iter().chain(conditions.into_iter().filter_map(of)).collect()
}

fn of_errors(Errors { latest, last, count, .. }: &Errors, now: Moment) -> Trouble {
    let code = latest.result;
    let is_bad = OF_CLUSTER.contains(&code) && now.since(*last) < STILL_FAILS;
    let text = format!("{} failed with {code}", counted(*count, "call"));
    let user = latest.user.as_ref().map(|user| format!(" of {user}")).unwrap_or_default();
    let key = match latest.key.as_deref() {
        None => String::new(),
        Some("") => " with a key without a label".to_owned(),
        Some(label) => format!(" with the key {}", short(label)),
    };
    let why = latest.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
    let severity = if is_bad { Severity::Bad } else { Severity::Warning };
    Trouble {
        cause: Some(plain(&format!("The last was {}{user}{key}{why}", latest.function))),
        ..Trouble::new(severity, text, About::Result(code))
    }
}
