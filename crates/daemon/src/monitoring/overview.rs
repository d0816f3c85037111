//! Describes all clusters for the console's first lines.

use serde_json::{Value, json};
use strongroom_daemon_control::{About, ClusterTroubles, NodeState, Trouble};
use strongroom_monitor::{Moment, Recent, Totals};

use super::metrics::last_backup;
use crate::cluster::ClusterService;
use crate::manager::ClusterManager;

pub(super) fn of(manager: &ClusterManager, problems: &[ClusterTroubles]) -> Value {
    let (shared_state, now) = (manager.shared_state(), Moment::now());
    let epoch = shared_state.clock.epoch();
    let (own, of_clusters): (Vec<_>, Vec<_>) = problems.iter().partition(|problems| problems.is_of_daemon());
    let mut clusters: Vec<_> = of_clusters.iter().map(|problems| cluster(manager, problems, now)).collect();
    for configured in manager.configured_clusters() {
        if let Some(file) = configured.twin.as_ref().and_then(|path| path.file_name())
            && let Some(described) =
                clusters.iter_mut().find(|described| described["name"] == configured.name)
        {
            described["twin"] = file.to_string_lossy().into();
        }
    }
    json!({
        "now": epoch.time(now),
        "started": epoch.time(Moment::default()),
        "measured_since": shared_state.measured_since().map(|since| epoch.time(since)),
        "version": env!("CARGO_PKG_VERSION"),
        "home": manager.home().path().to_string_lossy(),
        "allows_plans": manager.check_allows_plans().is_ok(),
        "insecure_fast_password_hashes": manager.has_fast_password_hashes(),
        "troubles": own.iter().flat_map(|own| &own.troubles).map(problem).collect::<Vec<_>>(),
        "clusters": clusters,
    })
}

fn cluster(manager: &ClusterManager, problems: &ClusterTroubles, now: Moment) -> Value {
    let mut described = match manager.service(&problems.name) {
        Ok(service) => served(manager, &service, now),
        Err(_) => json!({ "is_served": false, "objects": 0, "revision": 0, "faults": 0, "nodes": [] }),
    };
    described["last_backup"] =
        last_backup(&manager.backups_of(&problems.name)).map(|time| time.saturating_mul(1000)).into();
    described["name"] = problems.name.as_str().into();
    described["health"] = problems.severity().map_or("good".into(), |severity| json!(severity));
    described["troubles"] = problems.troubles.iter().map(problem).collect();
    described
}

fn served(manager: &ClusterManager, service: &ClusterService, now: Moment) -> Value {
    let (status, conditions, shared_state) = (service.status(), service.conditions(), manager.shared_state());
    let recent = service.interceptor().timeline.recent(shared_state.measured_since().unwrap_or(now), now);
    let nodes = status.nodes.iter().filter_map(|node| {
        let condition = conditions.get(&node.node)?;
        let mut described = json!({
            "node": node.node.0,
            "state": match condition.state {
                NodeState::Running => "running",
                NodeState::Stopped => "stopped",
                NodeState::Disconnected => "disconnected",
            },
            "lacks_etcd": condition.has_lost_etcd,
            "faults": condition.faults,
            "delay_ms": service.delay_ms(node.node),
            "since": condition.since.map(|since| shared_state.clock.epoch().time(since)),
            "machine": node.machine,
            "connections": node.connections,
        });
        if condition.is_counted
            && let Some(Recent { nodes, seconds, .. }) = &recent
        {
            add_rates(&mut described, nodes.get(&node.node).unwrap_or(&Totals::default()), *seconds);
        }
        Some(described)
    });

    let mut described = json!({
        "is_served": true,
        "profile": status.profile.to_string(),
        "capacity": service.capacity().map(|hsm_type| hsm_type.to_string()),
        "objects": status.objects,
        "revision": status.revision,
        "faults": service.active_faults(),
        "nodes": nodes.collect::<Vec<_>>(),
    });
    if let Some(Recent { all, seconds, .. }) = &recent {
        add_rates(&mut described, all, *seconds);
    }
    described
}

/// Adds the rates of a cluster or a node. Without them, the page says that its errors are unknown.
fn add_rates(described: &mut Value, totals: &Totals, seconds: u64) {
    let rate = |count: u64| Value::from(count as f64 / seconds as f64);
    described["calls"] = rate(totals.calls);
    described["errors"] = rate(totals.errors());
    described["p99"] = totals.percentile(0.99).into();
}

fn problem(Trouble { severity, text, cause, since_ms, about }: &Trouble) -> Value {
    let about = match about {
        About::Cluster | About::Daemon | About::AwsCalls => json!({}),
        About::Nodes => json!({ "nodes": true }),
        About::Node(node) => json!({ "node": node.0 }),
        About::Result(code) => json!({ "result": code.to_string() }),
        About::User { name, role } => json!({ "user": name, "role": role }),
        About::Plan => json!({ "plan": true }),
    };
    json!({ "severity": severity, "text": text, "cause": cause, "since": since_ms, "about": about })
}
