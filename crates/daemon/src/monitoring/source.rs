//! Answers the console and the server for metrics.

use std::sync::{Arc, Weak};

use serde_json::{Value, json};
use strongroom_daemon_control::Fault;
use strongroom_daemon_listener::CONSOLE_PLAN;
use strongroom_model::NodeId;
use strongroom_monitor::{Action, Figures, Moment, Part, Source, SourceError, short};
use strongroom_text::CommandTarget;

use super::problems::problems;
use super::{inventory, metrics, overview};
use crate::cluster::ClusterService;
use crate::manager::faults::plans::{FaultScope, PlanError};
use crate::manager::{ClusterManager, ManagerError};
use crate::recovery::Consistency;

/// Looks into a daemon, as long as it runs.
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
        let mut problems = problems(&manager, &self.consistency);
        for of_cluster in &mut problems {
            of_cluster.complete_commands(&CommandTarget::of_home(manager.home().path()));
        }
        Ok(overview::of(&manager, &problems))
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
                inventory::objects(service.cluster(), search, user.as_deref(), *after, *limit)
            }
            Part::Object(handle) => inventory::object(service.cluster(), *handle)?,
            Part::Users => inventory::users(service.cluster()),
            Part::Plan => plan(&manager, &service),
        })
    }

    fn act(&self, cluster: &str, action: Action) -> Result<(), SourceError> {
        let manager = self.manager()?;
        let fault = |node, fault, button: &str| {
            let cause = format!("The console's user chose \"{button}\"");
            manager.cause_fault(cluster, NodeId(node), fault, &cause).map(drop)
        };
        let done = match action {
            Action::Stop { node } => fault(node, Fault::Stop, "Stop"),
            Action::Start { node } => fault(node, Fault::Start, "Start"),
            Action::Disconnect { node } => fault(node, Fault::Cut, "Disconnect"),
            Action::Reconnect { node } => fault(node, Fault::Heal, "Reconnect"),
            Action::Delay { node, ms } => fault(node, Fault::Delay { ms }, "Delay"),
            Action::Clear { node } => fault(node, Fault::Clear, "Clear faults"),
            Action::LoadPlan { plan } => manager
                .load_plan(cluster, CONSOLE_PLAN.to_owned(), plan.as_bytes(), FaultScope::Daemon)
                .map(drop),
            Action::CheckPlan { plan } => manager.check_plan(cluster, plan.as_bytes()).map(drop),
            Action::ClearPlan {} => manager.clear_plan(cluster).map(drop),
        };
        done.map_err(|error| match error {
            ManagerError::Plan(PlanError::Invalid(problem)) => SourceError::Mistake {
                message: problem.message,
                line: problem.place.line,
                column: problem.place.column,
            },
            error => SourceError::Failed(error.to_string()),
        })
    }

    fn figures(&self) -> Figures {
        self.manager
            .upgrade()
            .map(|manager| metrics::of(&manager, &problems(&manager, &self.consistency)))
            .unwrap_or_default()
    }
}

fn plan(manager: &ClusterManager, service: &ClusterService) -> Value {
    let plan = service.interceptor().plan.read().clone();
    let plan = plan.as_deref();
    json!({
        "source": plan.map(|plan| short(&plan.origin())),
        "text": plan.map(|plan| &plan.text),
        "loaded": plan.map(|plan| manager.shared_state().clock.epoch().time(plan.loaded())),
        "faults": plan.map(|plan| plan.judge.status()).unwrap_or_default(),
        "problems": service.plan_status().problems,
    })
}
