//! Loads and clears plans, limits the capacity of nodes, and carries out events.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::{fs, io};

use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_control::{
    ClusterStatus, ControlResponse, Fault, FaultPlanCommand, FaultPlanStatus, FaultRequest, RequestError,
    UnfiredFaults,
};
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_listener::RunningPlan;
use strongroom_faults::{Capacity, DueEvent, Event, InvalidPlan, Inventory, Neighbors, Nodes, Plan};
use strongroom_model::{HsmType, is_service_cluster};
use strongroom_monitor::{Mark, MarkKind, Moment};
use strongroom_os::files::{read_at, write_at};

use crate::cluster::fault_server::Handler;
use crate::cluster::{ClusterService, ServiceError, fault_command};
use crate::manager::{ClusterManager, ManagerError};

/// The most plans that nested ones can suspend.
const MAX_NESTED: usize = 32;

/// Why a plan can't be loaded, or its effects can't be shown.
#[derive(Debug, thiserror::Error)]
pub enum PlanError {
    #[error(
        "the daemon was started by `strongroom serve`, where faults can't be planned: write `fault_plans = true` to its \
         configuration and restart it, or test with `strongroom up` or `strongroom run`"
    )]
    NotAllowed,
    #[error("the fault plan: {0}")]
    Invalid(InvalidPlan),
    #[error("can't start a thread for the plan: {0}")]
    NoThread(io::Error),
    #[error("{MAX_NESTED} plans are nested already: run `strongroom fault clear`")]
    TooDeep,
    #[error("remote clients can nest plans only after `up --daemon-wide-faults`: leave --nested out")]
    RemoteNesting,
    #[error("remote faults: {0}")]
    Remote(io::Error),
    #[error(
        "can't list the objects of cluster {cluster}, since none of its nodes runs: run `strongroom fault clear`, or start a node"
    )]
    NoNode { cluster: String },
}

/// What somebody's faults may affect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FaultScope {
    /// Only the cluster of the plan.
    Cluster,
    /// Also the daemon's other clusters, and the AWS APIs.
    Daemon,
}

/// Why an event of a plan can't begin or end.
#[derive(Debug, thiserror::Error)]
enum EventError {
    #[error("cluster {cluster} has its changes in etcd")]
    NoDisk { cluster: String },
    #[error("cluster {cluster} has no backup")]
    NoBackup { cluster: String },
    #[error(transparent)]
    Image(#[from] FileError),
    #[error(transparent)]
    Node(#[from] ServiceError),
}

impl ClusterManager {
    /// Carries out a command about a cluster's fault plan.
    pub(crate) fn plan_command(
        self: &Arc<Self>,
        cluster: &str,
        command: FaultPlanCommand,
        scope: FaultScope,
    ) -> Result<ControlResponse, ManagerError> {
        match command {
            FaultPlanCommand::Load { source, text } => self.load_plan(cluster, source, &text, scope),
            FaultPlanCommand::Status => self.plan_status(cluster),
            FaultPlanCommand::Clear => self.clear_plan(cluster),
            // `protect_new_cluster` knows only the last plan of a remote client.
            FaultPlanCommand::LoadNested { .. } | FaultPlanCommand::ClearNested
                if scope == FaultScope::Cluster =>
            {
                Err(PlanError::RemoteNesting.into())
            }
            FaultPlanCommand::LoadNested { source, text } => self.load_nested_plan(cluster, source, &text),
            FaultPlanCommand::ClearNested => self.clear_nested_plan(cluster),
            FaultPlanCommand::Nodes => {
                return Ok(ControlResponse::Cluster(self.service(cluster)?.status()));
            }
        }
        .map(ControlResponse::FaultPlan)
    }

    /// Lets all clients of a cluster cause its faults. Returns the port for TLS, if the nodes have addresses.
    pub(crate) fn allow_remote_faults(
        self: &Arc<Self>,
        cluster: &str,
        port: u16,
        scope: FaultScope,
    ) -> Result<Option<u16>, ManagerError> {
        self.check_allows_plans()?;
        let service = self.service(cluster)?;
        let (manager, allowed, name) = (Arc::downgrade(self), Arc::downgrade(&service), cluster.to_owned());
        let handler: Arc<Handler> = Arc::new(move |request| {
            // A later cluster with the same name doesn't inherit the permission.
            let manager = manager.upgrade().filter(|manager| {
                manager.service(&name).is_ok_and(|service| Arc::as_ptr(&service) == allowed.as_ptr())
            });
            let manager =
                manager.ok_or_else(|| RequestError::Failed(format!("cluster {name} has stopped")))?;
            Ok(match request {
                FaultRequest::Node(node, fault) => ControlResponse::Cluster(manager.cause_fault(
                    &name,
                    node,
                    fault,
                    &format!("A remote client ran {}", fault_command(fault)),
                )?),
                FaultRequest::Plan(command) => manager.plan_command(&name, command, scope)?,
            })
        });
        Ok(service
            .allow_remote_faults(
                &self.home.fault_socket(cluster),
                port,
                matches!(scope, FaultScope::Daemon),
                &handler,
            )
            .map_err(PlanError::Remote)?)
    }

    /// Loads a fault plan for a cluster, in place of the one that it has.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] with the place of the first mistake. Then the earlier plan stays.
    pub(crate) fn load_plan(
        self: &Arc<Self>,
        cluster: &str,
        source: String,
        text: &[u8],
        scope: FaultScope,
    ) -> Result<FaultPlanStatus, ManagerError> {
        let plan = self.check_plan(cluster, text)?;
        let service = self.service(cluster)?;
        if scope == FaultScope::Cluster {
            plan.check_confined(self.neighbors_of(cluster)).map_err(PlanError::Invalid)?;
            // An earlier plan of a remote client must not stay suspended, where nothing would check it.
            self.clear_plan(cluster)?;
        }

        self.end_plan(&service);
        // The plan may fill the log's disk at once.
        let loaded = format!("A fault plan from {} was loaded", strongroom_monitor::short(&source));
        self.audit(cluster, &OwnerAction::InjectFault(loaded));

        let (manager, of) = (Arc::downgrade(self), Arc::downgrade(&service));
        let act = move |plan: &RunningPlan, due: &DueEvent, begins| {
            // Without them, both are stopping.
            let (Some(manager), Some(service)) = (manager.upgrade(), of.upgrade()) else { return Ok(()) };
            let cause = if begins { plan.cause_of(due) } else { "The plan's fault has ended".to_owned() };
            manager.act(&service, &due.event, begins, &cause).map_err(|error| error.to_string())?;
            if begins {
                service.interceptor().note_happened(plan.fault_of(due));
            }
            Ok(())
        };
        let text = strongroom_text::decode(text).map(|text| text.to_string()).unwrap_or_default();
        let running = RunningPlan::start(plan, source, text, Box::new(act)).map_err(PlanError::NoThread)?;

        let mark = Mark::new(MarkKind::Plan, "A fault plan was loaded");
        let mark = mark.because(format!("It comes from {}", running.origin()));
        service.interceptor().timeline.mark(mark, running.loaded());
        if scope == FaultScope::Cluster {
            *service.confined_plan.lock() = Arc::downgrade(&running);
        }

        let other = service.interceptor().plan.write().replace(running);
        // Somebody may have loaded another plan since.
        if let Some(other) = other {
            self.retire_plan(&service, &other);
        }
        self.shared_state().recorder.count_plan();
        self.watch_requests();
        tracing::warn!("cluster {cluster} has a fault plan");
        Ok(service.plan_status())
    }

    /// Suspends a cluster's plan, and loads another until [`Self::clear_nested_plan`].
    fn load_nested_plan(
        self: &Arc<Self>,
        cluster: &str,
        source: String,
        text: &[u8],
    ) -> Result<FaultPlanStatus, ManagerError> {
        let service = self.service(cluster)?;
        {
            let mut suspended = service.interceptor().suspended_plans.lock();
            if suspended.len() >= MAX_NESTED {
                return Err(PlanError::TooDeep.into());
            }
            suspended.push(service.interceptor().plan.write().take());
        }

        self.load_plan(cluster, source, text, FaultScope::Daemon)
            .inspect_err(|_| _ = self.resume_plan(&service))
    }

    /// Ends a cluster's plan, and resumes the one that was suspended last, with its counts.
    fn clear_nested_plan(&self, cluster: &str) -> Result<FaultPlanStatus, ManagerError> {
        let service = self.service(cluster)?;
        self.end_plan(&service);
        self.resume_plan(&service);
        Ok(service.plan_status())
    }

    /// Puts the plan that was suspended last back. Returns false if none is suspended.
    fn resume_plan(&self, service: &ClusterService) -> bool {
        let Some(plan) = service.interceptor().suspended_plans.lock().pop() else { return false };

        let other = std::mem::replace(&mut *service.interceptor().plan.write(), plan);
        // Somebody may have loaded another plan since.
        if let Some(other) = other {
            self.retire_plan(service, &other);
        }
        self.watch_requests();
        true
    }

    /// Ends the plans of remote clients that would affect a cluster that is about to be served.
    pub(in crate::manager) fn protect_new_cluster(&self, name: &str) {
        for service in self.services() {
            let cluster = service.cluster().name();
            let Some(plan) = service.confined_plan.lock().upgrade() else { continue };
            let is_loaded = service.interceptor().has_plan(&plan);
            let neighbors = Neighbors { clusters: !is_service_cluster(name), ..self.neighbors_of(cluster) };
            if is_loaded && plan.judge.plan().check_confined(neighbors).is_err() {
                tracing::warn!(
                    "the remote fault plan of cluster {cluster} ends, because it would affect cluster {name}"
                );
                // This fails only if the cluster has gone, with its plan.
                let _ = self.clear_plan(cluster);
            }
        }
    }

    fn neighbors_of(&self, cluster: &str) -> Neighbors {
        let services = self.services();
        let mut names = services.iter().map(|service| service.cluster().name());
        let apis = self.apis().is_some_and(|apis| apis.address().is_some());
        Neighbors {
            clusters: names.any(|name| name != cluster && !is_service_cluster(name)),
            apis,
            apis_share_clock: apis && cluster == self.default_cluster(),
        }
    }

    /// Reads a plan, and checks that it fits a cluster.
    pub(crate) fn check_plan(&self, cluster: &str, text: &[u8]) -> Result<Plan, ManagerError> {
        self.check_allows_plans()?;
        let plan = Plan::parse(text).map_err(PlanError::Invalid)?;
        let service = self.service(cluster)?;
        let inventory = Inventory {
            cluster: cluster.to_owned(),
            nodes: service.node_ids(),
            has_backup: self.newest_archive(cluster).is_some(),
            uses_disk: !service.cluster().is_shared(),
        };
        plan.check(&inventory).map_err(PlanError::Invalid)?;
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

    /// Removes a cluster's fault plans, and ends everything that they cause. Calls are numbered from 1 again,
    /// also if there was no plan.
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

    /// Ends the plan that is in force, and leaves the suspended ones.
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
        service.interceptor().forget_calls();
    }

    /// Ends a plan that is no longer in force, and remembers its faults that never fired.
    fn retire_plan(&self, service: &ClusterService, plan: &RunningPlan) {
        plan.end();
        let status = service.status_of_plan(plan);
        self.unfired.lock().add(service.cluster().name(), status);
    }

    /// Remembers the faults that never fired in the plans of a cluster that is being deleted.
    pub(in crate::manager) fn record_unfired_faults(&self, service: &ClusterService) {
        for plan in service.suspended_plans().into_iter().chain([service.plan_status()]) {
            self.unfired.lock().add(service.cluster().name(), plan);
        }
    }

    /// Returns the faults that haven't fired, of all plans but those that are in force.
    pub(crate) fn unfired_faults(&self) -> UnfiredFaults {
        let mut unfired = self.unfired.lock().clone();
        for service in self.services() {
            for plan in service.suspended_plans() {
                unfired.add(service.cluster().name(), plan);
            }
        }
        unfired
    }

    /// Limits each node of a cluster to the capacity of one HSM of a type.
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

    /// Makes the nodes look at each request if something needs that, and tells modules whether to announce
    /// calls.
    pub(crate) fn watch_requests(&self) {
        self.shared_state().recorder.publish_plans(|| {
            self.services().iter().filter_map(|service| service.interceptor().plan.read().clone()).collect()
        });
        self.services().iter().for_each(|service| service.watch_requests());
    }

    /// Begins or ends an event.
    fn act(
        &self,
        service: &ClusterService,
        event: &Event,
        begins: bool,
        cause: &str,
    ) -> Result<(), EventError> {
        match event {
            Event::Stop(nodes) => {
                inject(service, nodes, if begins { Fault::Stop } else { Fault::Start }, cause)?
            }
            Event::Disconnect(nodes) => {
                inject(service, nodes, if begins { Fault::Cut } else { Fault::Heal }, cause)?
            }
            // The cluster may have moved to etcd since the plan was loaded.
            Event::FullDisk if begins && service.cluster().is_shared() => {
                return Err(EventError::NoDisk { cluster: service.cluster().name().to_owned() });
            }
            Event::FullDisk => self.disk_space.is_full.store(begins, Ordering::Relaxed),
            Event::FullAuditLog => self.logs.simulate_full_disk(begins),
            Event::Clock(seconds) => {
                let name = service.cluster().name();
                let is_first = name == self.default_cluster();
                self.clocks.move_by(name, is_first, if begins { *seconds } else { 0 });
                if is_first || is_service_cluster(name) {
                    self.finish_scheduled_work();
                }
            }
            Event::RemoveToken if begins => service.remove_token(),
            Event::RemoveToken => service.interceptor().token.insert(),
            Event::DamageBackup if begins => self.damage_backup(service.cluster().name())?,
            Event::DamageBackup => {}
        }
        Ok(())
    }

    /// Changes a byte in the middle of a cluster's newest backup.
    fn damage_backup(&self, cluster: &str) -> Result<(), EventError> {
        let newest = self
            .newest_archive(cluster)
            .ok_or_else(|| EventError::NoBackup { cluster: cluster.to_owned() })?;
        let damage = || {
            let file = fs::OpenOptions::new().read(true).write(true).open(&newest)?;
            let middle = file.metadata()?.len() / 2;
            let mut byte = [0];
            read_at(&file, &mut byte, middle)?;
            write_at(&file, &[!byte[0]], middle)
        };
        damage().map_err(|error| FileError::Change { path: newest, error }.into())
    }
}

/// Injects a fault into nodes. Returns the first error after it has tried all, so that a removed node doesn't
/// keep others stopped.
fn inject(service: &ClusterService, nodes: &Nodes, fault: Fault, cause: &str) -> Result<(), ServiceError> {
    let nodes = match nodes {
        Nodes::All => service.node_ids(),
        Nodes::Listed(nodes) => nodes.clone(),
    };
    let results: Vec<_> = nodes.into_iter().map(|node| service.fault(node, fault, cause)).collect();
    results.into_iter().collect()
}
