//! Loads and clears fault plans, applies their events, and limits the capacity of nodes.
//!
//! A fault plan lists faults, and the calls that they hit. An *event* is a fault that changes the cluster for
//! a while, such as a stopped node. A cluster has at most one active plan. A *nested* plan suspends the
//! active plan until the nested plan is cleared. A *confined* plan comes from a remote client that may affect
//! only its own cluster (see [`FaultScope`]).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::{fs, io};

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::{
    ClusterStatus, ControlResponse, Fault, FaultPlanCommand, FaultPlanStatus, FaultRequest, RequestError,
    UnfiredFaults,
};
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_listener::{ImpossibleEvent, RunningPlan};
use strongroom_faults::{Capacity, ClusterResources, DueEvent, Event, InvalidPlan, Neighbors, Nodes, Plan};
use strongroom_model::{HsmType, is_service_cluster};
use strongroom_monitor::{Mark, MarkKind, Moment};
use strongroom_os::files::{read_at, write_at};

use crate::cluster::fault_server::Handler;
use crate::cluster::{ClusterService, ServiceError, fault_command};
use crate::manager::{ClusterManager, ManagerError};

/// The maximum number of plans that can be suspended by nested plans.
const MAX_SUSPENDED_PLANS: usize = 32;

/// Why a request for a fault plan, or for another feature that is only for tests, has failed.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error(
        "the daemon was started by `strongroom serve`, which doesn't allow fault plans by default: add \
         `fault_plans = true` to the daemon's configuration and restart it, or test with `strongroom up` or \
         `strongroom run`"
    )]
    NotAllowed,
    #[error("the fault plan: {0}")]
    Invalid(InvalidPlan),
    #[error("can't start a thread for the plan: {0}")]
    NoThread(io::Error),
    #[error("{MAX_SUSPENDED_PLANS} plans are nested already: run `strongroom fault clear`")]
    TooDeep,
    #[error(
        "remote clients can nest plans only if the cluster was started with `up --daemon-wide-faults`: omit \
         --nested"
    )]
    RemoteNesting,
    #[error("remote faults: {0}")]
    Remote(io::Error),
    #[error(
        "can't list the objects of cluster {cluster}, because none of its nodes is running: run `strongroom \
         fault clear`, or start a node"
    )]
    NoNode { cluster: String },
}

/// What the faults of a client may affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultScope {
    /// Only the cluster of the plan.
    Cluster,
    /// Also the daemon's other clusters, and the AWS APIs.
    Daemon,
}

/// Why an event of a plan can't start or end.
#[derive(Debug, thiserror::Error)]
enum EventError {
    #[error("cluster {cluster} is stored in etcd, not on this machine's disk")]
    NoDisk { cluster: String },
    #[error("cluster {cluster} has no backup")]
    NoBackup { cluster: String },
    #[error(transparent)]
    Archive(#[from] FileError),
    #[error(transparent)]
    Node(#[from] ServiceError),
}

impl ClusterManager {
    /// Executes a command for a cluster's fault plan.
    pub(crate) fn plan_command(
        self: &Arc<Self>,
        cluster: &str,
        command: FaultPlanCommand,
        scope: FaultScope,
    ) -> Result<ControlResponse, ManagerError> {
        let status = match command {
            FaultPlanCommand::Load { source, text } => self.load_plan(cluster, source, &text, scope)?,
            FaultPlanCommand::Status => self.plan_status(cluster)?,
            FaultPlanCommand::Clear => self.clear_plan(cluster)?,
            // A client whose faults must stay in its cluster can't nest plans, because nesting suspends the
            // earlier plan. `end_plans_that_affect`, which protects a new cluster from such a client's
            // faults, checks only the client's last plan.
            FaultPlanCommand::LoadNested { .. } | FaultPlanCommand::ClearNested
                if scope == FaultScope::Cluster =>
            {
                return Err(PlanError::RemoteNesting.into());
            }
            FaultPlanCommand::LoadNested { source, text } => self.load_nested_plan(cluster, source, &text)?,
            FaultPlanCommand::ClearNested => self.clear_nested_plan(cluster)?,
            FaultPlanCommand::Nodes => return Ok(ControlResponse::Cluster(self.service(cluster)?.status())),
        };
        Ok(ControlResponse::FaultPlan(status))
    }

    /// Lets all clients of a cluster cause faults within `scope`. Returns the port for TLS, if the nodes have
    /// TCP addresses.
    pub(crate) fn allow_remote_faults(
        self: &Arc<Self>,
        cluster: &str,
        port: u16,
        scope: FaultScope,
    ) -> Result<Option<u16>, ManagerError> {
        self.check_allows_plans()?;
        let service = self.service(cluster)?;

        let manager = Arc::downgrade(self);
        let allowed_service = Arc::downgrade(&service);
        let name = cluster.to_owned();
        let handler: Arc<Handler> = Arc::new(move |request| {
            // Remote faults were allowed for one cluster, not for its name. Compare the pointers, so that a
            // later cluster with the same name doesn't accept them.
            if let Some(manager) = manager.upgrade()
                && manager
                    .service(&name)
                    .is_ok_and(|service| Arc::as_ptr(&service) == allowed_service.as_ptr())
            {
                return Ok(manager.handle_remote_request(&name, request, scope)?);
            }
            Err(RequestError::Failed(format!("cluster {name} has stopped")))
        });

        let socket = self.home.fault_socket(cluster);
        let is_daemon_wide = scope == FaultScope::Daemon;
        Ok(service.allow_remote_faults(&socket, port, is_daemon_wide, &handler).map_err(PlanError::Remote)?)
    }

    fn handle_remote_request(
        self: &Arc<Self>,
        cluster: &str,
        request: FaultRequest,
        scope: FaultScope,
    ) -> Result<ControlResponse, ManagerError> {
        match request {
            FaultRequest::Node(node, fault) => {
                let cause = format!("A remote client ran {}", fault_command(fault));
                self.cause_fault(cluster, node, fault, &cause).map(ControlResponse::Cluster)
            }
            FaultRequest::Plan(command) => self.plan_command(cluster, command, scope),
        }
    }

    /// Loads a fault plan for a cluster, replacing the active plan. `source` says where the plan's `text`
    /// comes from, such as a file name.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] with the position of the first mistake. The active plan is unchanged in that case.
    pub(crate) fn load_plan(
        self: &Arc<Self>,
        cluster: &str,
        source: String,
        text: &[u8],
        scope: FaultScope,
    ) -> Result<FaultPlanStatus, ManagerError> {
        let plan = self.parse_and_check_plan(cluster, text)?;
        let service = self.service(cluster)?;
        if scope == FaultScope::Cluster {
            plan.check_confined(self.neighbors_of(cluster)).map_err(PlanError::Invalid)?;
            // Clear the suspended plans too. When a new cluster starts, `end_plans_that_affect` checks only
            // the plan that is loaded here, and would miss an earlier one that affects that cluster.
            self.clear_plan(cluster)?;
        }

        self.end_plan(&service);
        // Write the audit record before the plan starts, because the plan may fill the log's disk
        // immediately.
        let message = format!("A fault plan from {} was loaded", strongroom_text::abbreviate(&source));
        self.audit(cluster, &OwnerAction::InjectFault(message));

        let text = strongroom_text::decode(text).map(|text| text.to_string()).unwrap_or_default();
        let running = self.start_plan(&service, plan, source, text).map_err(PlanError::NoThread)?;

        let mark = Mark::new(MarkKind::Plan, "A fault plan was loaded");
        let mark = mark.because(format!("The plan comes from {}", running.origin()));
        service.interceptor().timeline.mark(mark, running.loaded());
        if scope == FaultScope::Cluster {
            *service.confined_plan.lock() = Arc::downgrade(&running);
        }

        // If another request has loaded a plan in the meantime, that plan must be ended.
        let replaced = service.interceptor().plan.write().replace(running);
        if let Some(replaced) = replaced {
            self.retire_plan(&service, &replaced);
        }

        self.shared_state().recorder.count_plan();
        self.watch_requests();
        tracing::warn!("cluster {cluster} has a fault plan");
        Ok(service.plan_status())
    }

    /// Starts a plan. From then on, the plan applies each of its events to the cluster, and ends it on time.
    fn start_plan(
        self: &Arc<Self>,
        service: &Arc<ClusterService>,
        plan: Plan,
        source: String,
        text: String,
    ) -> io::Result<Arc<RunningPlan>> {
        let manager = Arc::downgrade(self);
        let service = Arc::downgrade(service);

        let on_event = Box::new(move |plan: &RunningPlan, due: &DueEvent, is_start| {
            // There is nothing to do if the daemon or the cluster is shutting down.
            let Some(manager) = manager.upgrade() else { return Ok(()) };
            let Some(service) = service.upgrade() else { return Ok(()) };

            let cause = if is_start { plan.cause_of(due) } else { "The plan's fault has ended".to_owned() };
            manager
                .apply_event(&service, &due.event, is_start, &cause)
                .map_err(|error| ImpossibleEvent { reason: error.to_string() })?;
            if is_start {
                service.interceptor().record_fired(plan.fault_of(due));
            }
            Ok(())
        });
        RunningPlan::start(plan, source, text, on_event)
    }

    /// Suspends a cluster's plan, and loads another one, which is active until [`Self::clear_nested_plan`].
    fn load_nested_plan(
        self: &Arc<Self>,
        cluster: &str,
        source: String,
        text: &[u8],
    ) -> Result<FaultPlanStatus, ManagerError> {
        let service = self.service(cluster)?;
        {
            let mut suspended = service.interceptor().suspended_plans.lock();
            if suspended.len() >= MAX_SUSPENDED_PLANS {
                return Err(PlanError::TooDeep.into());
            }
            suspended.push(service.interceptor().plan.write().take());
        }

        let loaded = self.load_plan(cluster, source, text, FaultScope::Daemon);
        if loaded.is_err() {
            self.resume_plan(&service);
        }
        loaded
    }

    /// Ends a cluster's plan, and resumes the most recently suspended plan with its call counts.
    fn clear_nested_plan(&self, cluster: &str) -> Result<FaultPlanStatus, ManagerError> {
        let service = self.service(cluster)?;
        self.end_plan(&service);
        self.resume_plan(&service);
        Ok(service.plan_status())
    }

    /// Undoes the most recent suspension, which reactivates the plan that was active then, if there was one.
    /// Returns false if nothing is suspended.
    fn resume_plan(&self, service: &ClusterService) -> bool {
        let Some(plan) = service.interceptor().suspended_plans.lock().pop() else { return false };

        // If another request has loaded a plan in the meantime, that plan must be ended.
        let replaced = std::mem::replace(&mut *service.interceptor().plan.write(), plan);
        if let Some(replaced) = replaced {
            self.retire_plan(service, &replaced);
        }

        self.watch_requests();
        true
    }

    /// Ends each confined plan that would affect the cluster `name`, which is about to be served. Such a plan
    /// was accepted only because that cluster wasn't served yet.
    pub(in crate::manager) fn end_plans_that_affect(&self, name: &str) {
        for service in self.services() {
            let cluster = service.cluster().name();
            let Some(plan) = service.confined_plan.lock().upgrade() else { continue };

            let is_loaded = service.interceptor().has_plan(&plan);
            let neighbors = Neighbors { clusters: !is_service_cluster(name), ..self.neighbors_of(cluster) };
            if is_loaded && plan.evaluator.plan().check_confined(neighbors).is_err() {
                tracing::warn!(
                    "the remote fault plan of cluster {cluster} was cleared, because it would affect \
                     cluster {name}"
                );
                // Ignore an error. Clearing fails only if the cluster is gone, and then its plan is gone too.
                let _ = self.clear_plan(cluster);
            }
        }
    }

    /// Returns which other clusters and services of this daemon the faults of `cluster` could affect.
    fn neighbors_of(&self, cluster: &str) -> Neighbors {
        let services = self.services();
        let mut names = services.iter().map(|service| service.cluster().name());
        let serves_apis = self.apis().is_some_and(|apis| apis.address().is_some());
        Neighbors {
            clusters: names.any(|name| name != cluster && !is_service_cluster(name)),
            apis: serves_apis,
            apis_share_clock: serves_apis && cluster == self.default_cluster(),
        }
    }

    /// Parses a plan, and checks that the cluster has the nodes, the backup and the disk that the plan needs.
    pub(crate) fn parse_and_check_plan(&self, cluster: &str, text: &[u8]) -> Result<Plan, ManagerError> {
        self.check_allows_plans()?;
        let plan = Plan::parse(text).map_err(PlanError::Invalid)?;

        let service = self.service(cluster)?;
        let resources = ClusterResources {
            cluster: cluster.to_owned(),
            nodes: service.node_ids(),
            has_backup: self.newest_archive(cluster).is_some(),
            uses_disk: !service.cluster().is_shared(),
        };
        plan.check(&resources).map_err(PlanError::Invalid)?;
        Ok(plan)
    }

    /// Returns the state of a cluster's fault plan.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster.
    pub fn plan_status(&self, cluster: &str) -> Result<FaultPlanStatus, ManagerError> {
        Ok(self.service(cluster)?.plan_status())
    }

    /// Removes a cluster's active and suspended fault plans, and ends all their effects. Call numbers restart
    /// at 1, even if there was no plan.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster.
    pub fn clear_plan(&self, cluster: &str) -> Result<FaultPlanStatus, ManagerError> {
        let service = self.service(cluster)?;
        self.end_plan(&service);
        while self.resume_plan(&service) {
            self.end_plan(&service);
        }
        Ok(service.plan_status())
    }

    /// Ends the active plan, and resets the call numbers. The suspended plans are unaffected.
    fn end_plan(&self, service: &ClusterService) {
        let cluster = service.cluster().name();
        let ended = service.interceptor().plan.write().take();
        if let Some(ended) = ended {
            let mark = Mark::new(MarkKind::Plan, "The fault plan was cleared");
            service.interceptor().timeline.mark(mark, Moment::now());
            self.retire_plan(service, &ended);
            self.watch_requests();
            self.audit(cluster, &OwnerAction::InjectFault("The fault plan was cleared".to_owned()));
        }
        service.interceptor().reset_calls();
    }

    /// Ends a plan that is no longer active, and records its faults that never fired.
    fn retire_plan(&self, service: &ClusterService, plan: &RunningPlan) {
        plan.end();
        let status = service.status_of_plan(plan);
        self.unfired.lock().add(service.cluster().name(), status);
    }

    /// Records the faults that never fired in a cluster's plans. Call this when the cluster is being deleted.
    pub(in crate::manager) fn record_unfired_faults(&self, service: &ClusterService) {
        for plan in service.suspended_plans().into_iter().chain([service.plan_status()]) {
            self.unfired.lock().add(service.cluster().name(), plan);
        }
    }

    /// Returns the faults that haven't fired in ended or suspended plans. Active plans aren't included.
    pub(crate) fn unfired_faults(&self) -> UnfiredFaults {
        let mut unfired = self.unfired.lock().clone();
        for service in self.services() {
            for plan in service.suspended_plans() {
                unfired.add(service.cluster().name(), plan);
            }
        }
        unfired
    }

    /// Limits each node of a cluster to the capacity of one HSM of the given type. `None` removes the limit.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if there is no such cluster.
    pub fn limit_capacity(
        &self,
        cluster: &str,
        hsm_type: Option<HsmType>,
    ) -> Result<ClusterStatus, ManagerError> {
        self.check_allows_plans()?;
        let service = self.service(cluster)?;

        *service.interceptor().capacity.write() = hsm_type.map(Capacity);
        self.watch_requests();
        Ok(service.status())
    }

    /// Publishes the active plans, from which the PKCS#11 modules learn which calls to notify the daemon of.
    /// Also turns the nodes' interception of requests on or off as needed.
    pub(crate) fn watch_requests(&self) {
        self.shared_state().recorder.publish_plans(|| {
            self.services().iter().filter_map(|service| service.interceptor().plan.read().clone()).collect()
        });

        for service in self.services() {
            service.watch_requests();
        }
    }

    /// Starts the effect of an event if `is_start` is true, and otherwise ends it.
    fn apply_event(
        &self,
        service: &ClusterService,
        event: &Event,
        is_start: bool,
        cause: &str,
    ) -> Result<(), EventError> {
        match event {
            Event::Stop(nodes) if is_start => inject(service, nodes, Fault::Stop, cause)?,
            Event::Stop(nodes) => inject(service, nodes, Fault::Start, cause)?,
            Event::Disconnect(nodes) if is_start => inject(service, nodes, Fault::Cut, cause)?,
            Event::Disconnect(nodes) => inject(service, nodes, Fault::Heal, cause)?,
            // A full disk can't be simulated for a cluster in etcd. Check that again here, because the
            // cluster may have moved to etcd since the plan was loaded.
            Event::FullDisk if is_start && service.cluster().is_shared() => {
                return Err(EventError::NoDisk { cluster: service.cluster().name().to_owned() });
            }
            Event::FullDisk => self.disk_space.is_full.store(is_start, Ordering::Relaxed),
            Event::FullAuditLog => self.logs.simulate_full_disk(is_start),
            Event::Clock(seconds) => {
                let name = service.cluster().name();
                let is_default = name == self.default_cluster();
                self.clocks.set_offset(name, is_default, if is_start { *seconds } else { 0 });
                // KMS and Private CA follow this clock, so wait for the work that has become due, such as
                // deletions.
                if is_default || is_service_cluster(name) {
                    self.finish_scheduled_work();
                }
            }
            Event::RemoveToken if is_start => service.remove_token(),
            Event::RemoveToken => service.interceptor().token.insert(),
            Event::DamageBackup if is_start => self.corrupt_backup(service.cluster().name())?,
            // The end of this event undoes nothing: the backup stays corrupt.
            Event::DamageBackup => {}
        }
        Ok(())
    }

    /// Corrupts the archive of a cluster's newest backup.
    fn corrupt_backup(&self, cluster: &str) -> Result<(), EventError> {
        let newest = self
            .newest_archive(cluster)
            .ok_or_else(|| EventError::NoBackup { cluster: cluster.to_owned() })?;
        flip_middle_byte(&newest).map_err(|error| FileError::Change { path: newest, error }.into())
    }
}

fn flip_middle_byte(path: &Path) -> io::Result<()> {
    let file = fs::OpenOptions::new().read(true).write(true).open(path)?;
    let middle = file.metadata()?.len() / 2;

    let mut byte = [0];
    read_at(&file, &mut byte, middle)?;
    write_at(&file, &[!byte[0]], middle)
}

/// Injects a fault into several nodes. Tries all nodes before it returns the first error. Otherwise one node
/// that was removed could keep the remaining nodes from being started again.
fn inject(service: &ClusterService, nodes: &Nodes, fault: Fault, cause: &str) -> Result<(), ServiceError> {
    let nodes = match nodes {
        Nodes::All => service.node_ids(),
        Nodes::Listed(nodes) => nodes.clone(),
    };

    let results: Vec<_> = nodes.into_iter().map(|node| service.apply_fault(node, fault, cause)).collect();
    results.into_iter().collect()
}
