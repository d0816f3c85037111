//! Injects faults into a cluster's nodes, clears them, and reports the active faults and fault plans.

use std::collections::BTreeMap;

use strongroom_daemon_control::{Fault, FaultPlanStatus};
use strongroom_daemon_listener::{
    ClusterInterceptor, InjectedFaults, Interceptor, MAX_DELAY_MS, RunningPlan,
};
use strongroom_model::{HsmType, NodeId};
use strongroom_monitor::OperationMetrics;

use super::conditions::{DISCONNECTED, STOPPED};
use super::{ClusterService, NodeEntry, ServiceError};

impl ClusterService {
    /// Injects a fault into a node, or clears one. `cause` is the sentence with which the console reports who
    /// requested the fault.
    pub(crate) fn apply_fault(&self, id: NodeId, fault: Fault, cause: &str) -> Result<(), ServiceError> {
        let _change_guard = self.change_lock()?;
        let _injecting = self.injecting.lock();

        // Record earlier changes first, so that they aren't attributed to `cause`.
        self.update_conditions(None);
        let injected = self.inject(id, fault);
        self.update_conditions(Some(cause));
        injected
    }

    fn inject(&self, id: NodeId, fault: Fault) -> Result<(), ServiceError> {
        if !self.has_node(id) {
            return Err(self.no_such_node(id));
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
            Fault::Delay { ms } => self.update_faults(id, |injected| injected.delay_ms = ms),
            Fault::Drop { percent } => self.update_faults(id, |injected| injected.drop_percent = percent),
            Fault::Throttle { percent } => {
                self.update_faults(id, |injected| injected.throttle_percent = percent)
            }
            Fault::Hang => self.update_faults(id, |injected| injected.hangs = true),
            Fault::Clear => self.clear_faults(id)?,
        }

        self.log_faults(id);
        Ok(())
    }

    /// Clears all faults of a node, which includes starting and reconnecting it.
    fn clear_faults(&self, id: NodeId) -> Result<(), ServiceError> {
        self.update_faults(id, |injected| {
            *injected = InjectedFaults { is_watched: injected.is_watched, ..InjectedFaults::default() };
        });
        self.start_node(id)?;
        self.set_disconnected(id, false)?;

        // Listening fails if another program uses the port. The faults are cleared anyway, so only log the
        // error. `strongroom status` reports it too.
        if let Err(error) = self.listen_for_tls(id) {
            tracing::warn!("{}: {error}", self.describe_node(id));
        }
        Ok(())
    }

    fn log_faults(&self, id: NodeId) {
        let name = self.describe_node(id);
        let faults = self.node_entries.lock().get(&id).map(NodeEntry::fault_descriptions).unwrap_or_default();
        if faults.is_empty() {
            tracing::info!("{name} has no faults");
        } else {
            tracing::warn!("{name} has injected faults: it {}", faults.join(", "));
        }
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
        let is_added = false;
        let started =
            self.logs.attach(self.cluster.name(), &node, is_added).and_then(|()| self.start_listening(node));
        if let Err(error) = started {
            self.stop_unreachable_node(id);
            return Err(error.into());
        }
        Ok(())
    }

    /// Starts listening on a node's TCP address, if the node has one and doesn't listen there yet.
    fn listen_for_tls(&self, id: NodeId) -> Result<(), ServiceError> {
        let Some(address) = self.address(id) else { return Ok(()) };
        let mut node_entries = self.node_entries.lock();
        let Some(running) = node_entries.get_mut(&id).and_then(|entry| entry.running.as_mut()) else {
            return Ok(());
        };

        let started = running.listener.start_tls(address, &self.tls_policy);
        started.map_err(|error| ServiceError::PortTaken { node: id, error: Box::new(error) })
    }

    /// Stops a node that can't listen. Otherwise the cluster would count the node as running, and would never
    /// start it again.
    pub(super) fn stop_unreachable_node(&self, id: NodeId) {
        if let Err(problem) = self.cluster.stop_node(id) {
            tracing::error!("{} can't listen and can't be stopped: {problem}", self.describe_node(id));
        }
    }

    fn set_disconnected(&self, id: NodeId, disconnected: bool) -> Result<(), ServiceError> {
        match self.node_entries.lock().get_mut(&id) {
            Some(entry) if entry.is_disconnected != disconnected => entry.is_disconnected = disconnected,
            _ => return Ok(()),
        }

        if disconnected {
            self.cluster.cut(id)?;
        } else {
            self.cluster.heal(id)?;
        }
        Ok(())
    }

    /// Simulates removing the PKCS#11 token from its slot. This closes the sessions of all processes, which
    /// destroys their session keys and multi-part operations.
    pub(crate) fn remove_token(&self) {
        self.interceptor.token.remove();
        self.watch_requests();
        self.shared_state.recorder.count_removal();

        for running in self.node_entries.lock().values().filter_map(|entry| entry.running.as_ref()) {
            running.node.lose_session_state();
        }
    }

    /// Returns the fault plan, the timeline and the other interception state that all nodes share.
    pub(crate) fn interceptor(&self) -> &ClusterInterceptor {
        &self.interceptor
    }

    /// Turns the nodes' interception of requests on or off, depending on whether a fault plan, a capacity
    /// limit or a recording needs it. Also tells each node whether its capacity is limited.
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

    /// Returns the statistics of a node, keyed by operation name.
    pub(crate) fn statistics(&self, id: NodeId) -> BTreeMap<&'static str, OperationMetrics> {
        let node_entries = self.node_entries.lock();
        let statistics = node_entries.get(&id).map(|node_entry| node_entry.interceptor.statistics.read());
        statistics.unwrap_or_default()
    }

    /// Returns how many times each kind of fault has fired.
    pub(crate) fn fired_fault_counts(&self) -> BTreeMap<&'static str, u64> {
        self.interceptor.fired_fault_counts()
    }

    /// Returns the number of faults in the cluster's nodes and in its fault plan.
    pub(crate) fn active_fault_count(&self) -> u64 {
        let in_nodes: usize =
            self.node_entries.lock().values().map(|entry| entry.fault_descriptions().len()).sum();
        let in_plan =
            self.interceptor.plan.read().as_ref().map_or(0, |plan| plan.evaluator.plan().faults.len());
        (in_nodes + in_plan) as u64
    }

    /// Returns the injected delay of a node's responses, in milliseconds.
    pub(crate) fn delay_ms(&self, id: NodeId) -> u32 {
        let injected = self.node_entries.lock().get(&id).and_then(|entry| entry.interceptor.faults.current());
        injected.map_or(0, |injected| injected.delay_ms)
    }

    /// Returns the HSM type to whose capacity each node is limited, or `None` if there is no limit.
    pub(crate) fn capacity(&self) -> Option<HsmType> {
        self.interceptor.capacity.read().map(|capacity| capacity.0)
    }

    /// Returns the IDs of the cluster's nodes on this machine, including stopped nodes.
    pub(crate) fn node_ids(&self) -> Vec<NodeId> {
        self.node_entries.lock().keys().copied().collect()
    }

    /// Returns the state of the fault plan.
    pub(crate) fn plan_status(&self) -> FaultPlanStatus {
        let Some(plan) = self.interceptor.plan.read().clone() else { return FaultPlanStatus::default() };
        self.status_of_plan(&plan)
    }

    /// Returns the states of the plans that are suspended by nested plans.
    pub(crate) fn suspended_plans(&self) -> Vec<FaultPlanStatus> {
        let plans = self.interceptor.suspended_plans.lock().clone();
        plans.iter().flatten().map(|plan| self.status_of_plan(plan)).collect()
    }

    /// Returns the state of a plan, whether the plan is active, is suspended or has ended.
    pub(crate) fn status_of_plan(&self, plan: &RunningPlan) -> FaultPlanStatus {
        let mut problems = plan.evaluator.problems();
        if strongroom_model::is_service_cluster(self.cluster.name()) {
            problems.extend(plan.evaluator.lines_that_need_calls().map(|line| {
                format!(
                    "the fault in line {line} waits for a PKCS#11 call, but the AWS API makes no PKCS#11 \
                     calls: specify an AWS call, such as `function = \"kms:Sign\"`, or use an event without \
                     a condition, such as `stop = \"all\"`"
                )
            }));
        }

        FaultPlanStatus {
            source: Some(plan.source.clone()),
            age_ms: u64::try_from(plan.elapsed().as_millis()).unwrap_or(u64::MAX),
            faults: plan.evaluator.status(),
            problems,
        }
    }

    fn update_faults(&self, id: NodeId, update: impl FnOnce(&mut InjectedFaults)) {
        if let Some(node_entry) = self.node_entries.lock().get(&id) {
            node_entry.interceptor.faults.change(update);
        }
    }
}

impl NodeEntry {
    /// Describes the node's faults, each as a phrase that completes a sentence like "Node 1 …".
    pub(super) fn fault_descriptions(&self) -> Vec<String> {
        let mut descriptions = Vec::new();
        if self.running.is_none() {
            descriptions.push(STOPPED.to_owned());
        }
        if self.is_disconnected {
            descriptions.push(DISCONNECTED.to_owned());
        }
        if let Some(injected) = self.interceptor.faults.current() {
            descriptions.extend(injected.describe());
        }
        descriptions
    }
}
