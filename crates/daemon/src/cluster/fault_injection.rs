//! Injects faults into nodes, and ends them.

use std::collections::BTreeMap;

use strongroom_daemon_control::{Fault, FaultPlanStatus};
use strongroom_daemon_listener::{
    ClusterInterceptor, InjectedFaults, Interceptor, MAX_DELAY_MS, RunningPlan,
};
use strongroom_model::{HsmType, NodeId};
use strongroom_monitor::OperationFigures;

use super::conditions::{DISCONNECTED, STOPPED};
use super::{ClusterService, NodeEntry, ServiceError};

impl ClusterService {
    /// Injects a fault into a node, or ends one. `cause` says who wants that, for the console.
    pub(crate) fn fault(&self, id: NodeId, fault: Fault, cause: &str) -> Result<(), ServiceError> {
        let _change_guard = self.change_lock()?;
        let _injecting = self.injecting.lock();
        // What has happened before has another cause.
        self.update_conditions(None);
        let injected = self.inject(id, fault);
        self.update_conditions(Some(cause));
        injected
    }

    fn inject(&self, id: NodeId, fault: Fault) -> Result<(), ServiceError> {
        let name = self.name_of(id);
        if !self.has(id) {
            return Err(self.no_such(id));
        }
        match fault {
            Fault::Stop => self.stop_node(id)?,
            Fault::Start => {
                self.start_node(id)?;
                self.listen_for_tls(id)?;
            }
            Fault::Cut => self.set_disconnected(id, true)?,
            Fault::Heal => self.set_disconnected(id, false)?,
            Fault::Delay { ms } if ms > MAX_DELAY_MS => {
                return Err(ServiceError::DelayTooLong { ms });
            }
            Fault::Drop { percent } | Fault::Throttle { percent } if percent > 100 => {
                return Err(ServiceError::PercentTooHigh { percent });
            }
            Fault::Delay { ms } => self.change(id, |injected| injected.delay_ms = ms),
            Fault::Drop { percent } => self.change(id, |injected| injected.drop_percent = percent),
            Fault::Throttle { percent } => self.change(id, |injected| injected.throttle_percent = percent),
            Fault::Hang => self.change(id, |injected| injected.hangs = true),
            Fault::Clear => {
                self.change(id, |injected| {
                    *injected =
                        InjectedFaults { is_watched: injected.is_watched, ..InjectedFaults::default() };
                });
                self.start_node(id)?;
                self.set_disconnected(id, false)?;
                // Another program uses the port. `strongroom status` shows that.
                if let Err(problem) = self.listen_for_tls(id) {
                    tracing::warn!("{name}: {problem}");
                }
            }
        }
        let what = self.node_entries.lock().get(&id).map(NodeEntry::fault_descriptions).unwrap_or_default();
        if what.is_empty() {
            tracing::info!("{name} has no faults");
        } else {
            tracing::warn!("{name} has injected faults: it {}", what.join(", "));
        }
        Ok(())
    }

    fn stop_node(&self, id: NodeId) -> Result<(), ServiceError> {
        let running = self.node_entries.lock().get_mut(&id).and_then(|node_entry| node_entry.running.take());
        if let Some(running) = running {
            running.node.crash();
            running.listener.crash();
            self.cluster.stop_node(id)?;
        }
        Ok(())
    }

    fn start_node(&self, id: NodeId) -> Result<(), ServiceError> {
        if self.node_entries.lock().get(&id).is_some_and(|node_entry| node_entry.running.is_some()) {
            return Ok(());
        }
        let node = self.cluster.start_node(id)?;
        let started =
            self.logs.attach(self.cluster.name(), &node, false).and_then(|()| self.start_listening(node));
        started.map_err(|error| {
            self.give_up(id);
            error.into()
        })
    }

    /// Starts listening at a node's TCP address, if it has one and doesn't listen there yet.
    fn listen_for_tls(&self, id: NodeId) -> Result<(), ServiceError> {
        let Some(address) = self.address(id) else { return Ok(()) };
        let mut node_entries = self.node_entries.lock();
        match node_entries.get_mut(&id).and_then(|node_entry| node_entry.running.as_mut()) {
            Some(running) => running
                .listener
                .start_tls(address, &self.tls_policy)
                .map_err(|error| ServiceError::PortTaken { node: id, error: Box::new(error) }),
            None => Ok(()),
        }
    }

    /// Stops a node that can't listen. Otherwise the cluster would count it as running and never start it
    /// again.
    pub(super) fn give_up(&self, id: NodeId) {
        if let Err(problem) = self.cluster.stop_node(id) {
            tracing::error!("{} can't listen and can't be stopped: {problem}", self.name_of(id));
        }
    }

    fn set_disconnected(&self, id: NodeId, disconnected: bool) -> Result<(), ServiceError> {
        match self
            .node_entries
            .lock()
            .get_mut(&id)
            .filter(|node_entry| node_entry.is_disconnected != disconnected)
        {
            Some(node_entry) => node_entry.is_disconnected = disconnected,
            None => return Ok(()),
        }
        let done = if disconnected { self.cluster.cut(id) } else { self.cluster.heal(id) };
        Ok(done?)
    }

    /// Removes the token from its slot. That ends the sessions of all processes, and with them all session
    /// keys and multi-part operations.
    pub(crate) fn remove_token(&self) {
        self.interceptor.token.remove();
        self.watch_requests();
        self.shared_state.recorder.count_removal();

        for running in self.node_entries.lock().values().filter_map(|entry| entry.running.as_ref()) {
            running.node.lose_session_state();
        }
    }

    /// Returns what the nodes share about intercepted requests.
    pub(crate) fn interceptor(&self) -> &ClusterInterceptor {
        &self.interceptor
    }

    /// Makes the nodes look at each request if something needs that.
    pub(crate) fn watch_requests(&self) {
        let node_entries = self.node_entries.lock();
        for node_entry in node_entries.values() {
            self.watch_requests_of(&node_entry.interceptor);
            if let Some(running) = &node_entry.running {
                running.node.set_limited(self.capacity().is_some());
            }
        }
    }

    pub(super) fn watch_requests_of(&self, interceptor: &Interceptor) {
        let is_watched = self.interceptor.is_active() || self.shared_state.recorder.is_on();
        interceptor.faults.change(|injected| injected.is_watched = is_watched);
    }

    /// Returns the statistics of a node, by the names of the operations.
    pub(crate) fn statistics(&self, id: NodeId) -> BTreeMap<&'static str, OperationFigures> {
        let node_entries = self.node_entries.lock();
        let statistics = node_entries.get(&id).map(|node_entry| node_entry.interceptor.statistics.read());
        statistics.unwrap_or_default()
    }

    /// Returns how often faults of each kind have happened.
    pub(crate) fn faults_happened(&self) -> BTreeMap<&'static str, u64> {
        self.interceptor.faults_happened()
    }

    /// Returns the number of faults that its nodes and its plan have.
    pub(crate) fn active_faults(&self) -> u64 {
        let of_nodes: usize =
            self.node_entries.lock().values().map(|entry| entry.fault_descriptions().len()).sum();
        let of_plan = self.interceptor.plan.read().as_ref().map_or(0, |plan| plan.judge.plan().faults.len());
        (of_nodes + of_plan) as u64
    }

    /// Returns by how many milliseconds a node delays its answers.
    pub(crate) fn delay_ms(&self, id: NodeId) -> u32 {
        let injected = self.node_entries.lock().get(&id).and_then(|entry| entry.interceptor.faults.now());
        injected.map_or(0, |injected| injected.delay_ms)
    }

    /// Returns the type of HSM whose capacity each node has; `None` without a limit.
    pub(crate) fn capacity(&self) -> Option<HsmType> {
        self.interceptor.capacity.read().map(|capacity| capacity.0)
    }

    /// Returns the numbers of its nodes, also of those that are stopped.
    pub(crate) fn node_ids(&self) -> Vec<NodeId> {
        self.node_entries.lock().keys().copied().collect()
    }

    /// Returns the state of the fault plan.
    pub(crate) fn plan_status(&self) -> FaultPlanStatus {
        let Some(plan) = self.interceptor.plan.read().clone() else { return FaultPlanStatus::default() };
        self.status_of_plan(&plan)
    }

    /// Returns the states of the plans that nested ones have suspended.
    pub(crate) fn suspended_plans(&self) -> Vec<FaultPlanStatus> {
        let plans = self.interceptor.suspended_plans.lock().clone();
        plans.iter().flatten().map(|plan| self.status_of_plan(plan)).collect()
    }

    /// Returns the state of a plan that is in force, is suspended, or has ended.
    pub(crate) fn status_of_plan(&self, plan: &RunningPlan) -> FaultPlanStatus {
        let mut problems = plan.judge.problems();
        if strongroom_model::is_service_cluster(self.cluster.name()) {
            problems.extend(plan.judge.lines_that_need_calls().map(|line| {
                format!(
                    "the fault in line {line} waits for a PKCS#11 call, and the AWS API makes none: name an AWS \
                     call, such as `function = \"kms:Sign\"`, or use an event without a condition, such as `stop = \"all\"`"
                )
            }));
        }
        FaultPlanStatus {
            source: Some(plan.source.clone()),
            age_ms: u64::try_from(plan.now().as_millis()).unwrap_or(u64::MAX),
            faults: plan.judge.status(),
            problems,
        }
    }

    fn change(&self, id: NodeId, change: impl FnOnce(&mut InjectedFaults)) {
        if let Some(node_entry) = self.node_entries.lock().get(&id) {
            node_entry.interceptor.faults.change(change);
        }
    }
}

impl NodeEntry {
    /// Describes the node's faults. Each text continues a sentence that begins with "it".
    pub(super) fn fault_descriptions(&self) -> Vec<String> {
        let stopped = self.running.is_none().then(|| STOPPED.to_owned());
        let disconnected = self.is_disconnected.then(|| DISCONNECTED.to_owned());
        let injected = self.interceptor.faults.now().map(InjectedFaults::describe).unwrap_or_default();
        stopped.into_iter().chain(disconnected).chain(injected).collect()
    }
}
