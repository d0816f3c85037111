//! Starts the console and the server for metrics, and tells them what the daemon does.

mod figures;

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use serde_json::{Value, json};
use strongroom_crypto::random;
use strongroom_model::{Handle, NodeId, ObjectClass, hex};
use strongroom_monitor::{Action, Console, Figures, Metrics, OperationFigures, Part, Source};

use crate::Daemon;
use crate::cluster_service::ClusterService;
use crate::control::{Fault, MonitorStatus};
use crate::statistics::BUCKETS;

/// The most token objects on a page.
const MAX_OBJECTS: usize = 100;
/// The console's message after the daemon has gone.
const STOPPING: &str = "the daemon is stopping";

/// The console or the server for metrics can't listen.
#[derive(Debug, thiserror::Error)]
#[error("{server} can't listen at {address}: {error}")]
pub struct MonitorError {
    server: &'static str,
    address: SocketAddr,
    error: io::Error,
}

/// The console and the server for metrics of a daemon, if they run.
#[derive(Debug, Default)]
pub(crate) struct Monitors {
    console: Mutex<Option<(Console, String)>>,
    metrics: Mutex<Option<Metrics>>,
}

impl Monitors {
    /// Starts what isn't running yet, and returns the addresses of both.
    pub(crate) fn start(
        &self,
        daemon: &Arc<Daemon>,
        console: Option<SocketAddr>,
        metrics: Option<SocketAddr>,
    ) -> Result<MonitorStatus, MonitorError> {
        let source = || Arc::new(Overview(Arc::downgrade(daemon)));
        let failed = |server, address, error| MonitorError { server, address, error };
        let mut running_console = self.console.lock();
        if let (Some(listen), None) = (console, &*running_console) {
            let token = hex(&random::bytes::<16>());
            let started = Console::start(listen, token.clone(), source());
            *running_console = Some((started.map_err(|error| failed("the console", listen, error))?, token));
        }
        let mut running_metrics = self.metrics.lock();
        if let (Some(listen), None) = (metrics, &*running_metrics) {
            let started = Metrics::start(listen, source());
            *running_metrics =
                Some(started.map_err(|error| failed("the server for metrics", listen, error))?);
        }
        if running_console.is_some() || running_metrics.is_some() {
            daemon.common().is_measured.store(true, Ordering::Relaxed);
            daemon.watch_requests();
        }
        Ok(MonitorStatus {
            console: running_console.as_ref().map(|(console, token)| (console.local_addr(), token.clone())),
            metrics: running_metrics.as_ref().map(Metrics::local_addr),
        })
    }

    /// Stops both.
    pub(crate) fn stop(&self) {
        self.console.lock().take();
        self.metrics.lock().take();
    }
}

/// Looks into a daemon, as long as it runs.
struct Overview(Weak<Daemon>);

impl Source for Overview {
    fn overview(&self) -> Value {
        let services = self.0.upgrade().map(|daemon| daemon.services()).unwrap_or_default();
        json!({ "clusters": services.iter().map(|service| cluster(service)).collect::<Vec<_>>() })
    }

    fn part(&self, cluster: &str, part: &Part) -> Result<Value, String> {
        let daemon = self.0.upgrade().ok_or(STOPPING)?;
        let service = daemon.cluster_of(cluster).map_err(|error| error.to_string())?;
        let nodes = service.cluster().nodes();
        let node = nodes.first().ok_or("all nodes of the cluster are stopped");
        Ok(match part {
            Part::Users => {
                let users = node?.user_overview().into_iter();
                users.map(|(role, name)| json!({ "name": name.as_str(), "role": role.to_string() })).collect()
            }
            Part::Objects { after, search } => {
                let objects = node?.object_overview(after.map(Handle), search, MAX_OBJECTS);
                let last = objects.last().map(|object| object.handle.0);
                let is_full = objects.len() == MAX_OBJECTS;
                let objects = objects.into_iter().map(|object| {
                    let key_type =
                        object.key_type.map(|key_type| format!("{key_type:?} ")).unwrap_or_default();
                    json!({
                        "label": object.label,
                        "kind": key_type.to_uppercase() + kind(object.class),
                        "owner": object.owner.as_ref().map(|owner| owner.as_str()),
                        "handle": object.handle.to_string(),
                    })
                });
                json!({ "objects": objects.collect::<Vec<_>>(), "last": last, "more": is_full })
            }
            Part::Calls { from } => {
                let calls = daemon.recorded_calls(cluster, *from).map_err(|error| error.to_string())?;
                json!({ "lines": calls.lines, "next": calls.next, "lost": calls.lost })
            }
        })
    }

    fn act(&self, cluster: &str, action: Action) -> Result<Value, String> {
        let daemon = self.0.upgrade().ok_or(STOPPING)?;
        let fault = |node, fault| daemon.fault(cluster, NodeId(node), fault).map(drop);
        let done = match action {
            Action::Stop { node } => fault(node, Fault::Stop),
            Action::Disconnect { node } => fault(node, Fault::Cut),
            Action::Delay { node, ms } => fault(node, Fault::Delay { ms }),
            Action::Restore { node } => fault(node, Fault::Clear),
            Action::LoadPlan { plan } => {
                daemon.load_plan(cluster, "the console's plan".to_owned(), plan.as_bytes()).map(drop)
            }
            Action::ClearPlan {} => daemon.clear_plan(cluster).map(drop),
        };
        done.map(|()| Value::Null).map_err(|error| error.to_string())
    }

    fn figures(&self) -> Figures {
        self.0.upgrade().map(|daemon| figures::of(&daemon)).unwrap_or_default()
    }
}

fn kind(class: ObjectClass) -> &'static str {
    match class {
        ObjectClass::PublicKey => "public key",
        ObjectClass::PrivateKey => "private key",
        ObjectClass::SecretKey => "secret key",
        ObjectClass::Certificate => "certificate",
        ObjectClass::Data => "data",
        _ => "object",
    }
}

/// Describes a cluster for the console.
fn cluster(service: &ClusterService) -> Value {
    let (status, plan) = (service.status(), service.plan_status());
    let nodes = status.nodes.iter().map(|node| {
        let operations = service.statistics(node.node);
        let sum = |count: fn(&OperationFigures) -> u64| operations.values().map(count).sum::<u64>();
        let bucket = |at: usize| operations.values().map(|operation| operation.buckets[at].1).sum::<u64>();
        let buckets: Vec<_> =
            BUCKETS.iter().enumerate().map(|(at, micros)| (*micros as f64 / 1e6, bucket(at))).collect();
        json!({
            "node": node.node.0,
            "state": node.state.to_string(),
            "faults": node.faults,
            "connections": node.connections,
            "requests": sum(|operation| operation.requests),
            "errors": sum(|operation| operation.errors),
            "buckets": buckets,
        })
    });
    json!({
        "name": status.name,
        "profile": status.profile.to_string(),
        "capacity": service.capacity().map(|hsm_type| hsm_type.to_string()),
        "revision": status.revision,
        "objects": status.objects,
        "nodes": nodes.collect::<Vec<_>>(),
        "plan": plan,
    })
}
