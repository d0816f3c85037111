//! Implements [`Source`], through which the console and the metrics server read the daemon's state and inject
//! faults.

use std::sync::{Arc, Weak};

use serde_json::{Value, json};
use strongroom_daemon_control::Fault;
use strongroom_daemon_listener::CONSOLE_PLAN;
use strongroom_model::NodeId;
use strongroom_monitor::{Action, DaemonMetrics, Moment, Part, Source, SourceError};
use strongroom_text::CommandTarget;
use strongroom_text::abbreviate;

use super::problems::problems;
use super::{metrics, objects_and_users, overview};
use crate::cluster::ClusterService;
use crate::manager::faults::plans::{FaultScope, PlanError};
use crate::manager::{ClusterManager, ManagerError};
use crate::recovery::Consistency;

/// The view of the daemon that the console and the metrics server have. The reference to the manager is weak,
/// so that these servers don't keep the manager alive.
pub(super) struct ManagerSource {
    manager: Weak<ClusterManager>,
    pub(super) consistency: Consistency,
}

impl ManagerSource {
    pub(super) fn new(manager: &Arc<ClusterManager>) -> Self {
        Self { manager: Arc::downgrade(manager), consistency: Consistency::default() }
    }

    fn manager(&self) -> Result<Arc<ClusterManager>, SourceError> {
        self.manager.upgrade().ok_or_else(|| SourceError::Failed("the daemon is stopping".to_owned()))
    }
}

impl Source for ManagerSource {
    fn overview(&self) -> Result<Value, SourceError> {
        let manager = self.manager()?;

        // Add the data directory to the commands that the problems suggest, so that they work in any
        // terminal.
        let mut problems = problems(&manager, &self.consistency);
        for entry in &mut problems {
            entry.complete_commands(&CommandTarget::of_home(manager.home().path()));
        }
        Ok(overview::describe(&manager, &problems))
    }

    fn part(&self, cluster: &str, part: &Part) -> Result<Value, SourceError> {
        let manager = self.manager()?;
        let service = manager.service(cluster).map_err(|error| SourceError::Missing(error.to_string()))?;
        let timeline = &service.interceptor().timeline;
        let shared_state = manager.shared_state();
        let epoch = shared_state.clock.epoch();
        let now = Moment::now();

        Ok(match part {
            Part::Timeline { seconds } => timeline.plots(*seconds, shared_state.measured_since(), epoch, now),
            Part::Calls(filter) => timeline.list(filter, epoch, now),
            Part::Objects { search, user, after, limit } => {
                objects_and_users::objects(service.cluster(), search, user.as_deref(), *after, *limit)
            }
            Part::Object(handle) => objects_and_users::object(service.cluster(), *handle)?,
            Part::Users => objects_and_users::users(service.cluster()),
            Part::Plan => describe_plan(&manager, &service),
        })
    }

    fn act(&self, cluster: &str, action: Action) -> Result<(), SourceError> {
        let manager = self.manager()?;
        let result = match action {
            Action::Stop { node } => inject(&manager, cluster, node, Fault::Stop, "Stop"),
            Action::Start { node } => inject(&manager, cluster, node, Fault::Start, "Start"),
            Action::Disconnect { node } => inject(&manager, cluster, node, Fault::Cut, "Disconnect"),
            Action::Reconnect { node } => inject(&manager, cluster, node, Fault::Heal, "Reconnect"),
            Action::Delay { node, ms } => inject(&manager, cluster, node, Fault::Delay { ms }, "Delay"),
            Action::Clear { node } => inject(&manager, cluster, node, Fault::Clear, "Clear faults"),
            Action::LoadPlan { plan } => manager
                .load_plan(cluster, CONSOLE_PLAN.to_owned(), plan.as_bytes(), FaultScope::Daemon)
                .map(drop),
            Action::CheckPlan { plan } => manager.parse_and_check_plan(cluster, plan.as_bytes()).map(drop),
            Action::ClearPlan {} => manager.clear_plan(cluster).map(drop),
        };

        result.map_err(|error| match error {
            ManagerError::Plan(PlanError::Invalid(problem)) => SourceError::InvalidPlan {
                message: problem.message,
                line: problem.place.line,
                column: problem.place.column,
            },
            error => SourceError::Failed(error.to_string()),
        })
    }

    fn metrics(&self) -> DaemonMetrics {
        let Some(manager) = self.manager.upgrade() else { return DaemonMetrics::default() };
        metrics::collect(&manager, &problems(&manager, &self.consistency))
    }
}

/// Injects the fault that the console's user has chosen. `button` is the label of the button that was
/// clicked.
fn inject(
    manager: &ClusterManager,
    cluster: &str,
    node: u16,
    fault: Fault,
    button: &str,
) -> Result<(), ManagerError> {
    let cause = format!("The console's user chose \"{button}\"");
    manager.cause_fault(cluster, NodeId(node), fault, &cause)?;
    Ok(())
}

/// Describes a cluster's active fault plan as JSON. Most members are null if there is none.
fn describe_plan(manager: &ClusterManager, service: &ClusterService) -> Value {
    let plan = service.interceptor().plan.read().clone();
    let plan = plan.as_deref();
    json!({
        "source": plan.map(|plan| abbreviate(&plan.origin())),
        "text": plan.map(|plan| &plan.text),
        "loaded": plan.map(|plan| manager.shared_state().clock.epoch().time(plan.loaded())),
        "faults": plan.map(|plan| plan.evaluator.status()).unwrap_or_default(),
        "problems": service.plan_status().problems,
    })
}
