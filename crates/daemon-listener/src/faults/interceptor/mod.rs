//! The state that can affect a request before it reaches a node: injected faults, the fault plan, the
//! simulated capacity of an HSM, and statistics.
//!
//! A single atomic load, [`Faults::current`], tells a connection whether it needs any of this state other
//! than the statistics.
//!
//! A fault plan evaluates a PKCS#11 call when the client sends a *notification* that the call is about to
//! start. The call's request follows as a separate message, so [`ClusterInterceptor`] stores the plan's
//! decisions in between.

mod causes;
mod token_presence;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use strongroom_faults::{Capacity, DropPoint, Evaluator, Outcome, Queue};
use strongroom_model::UnusualAnswer;
use strongroom_monitor::Timeline;
use strongroom_wire::{Envelope, InstanceId, Request};

use self::causes::Causes;
pub use self::token_presence::TokenPresence;
pub(crate) use self::token_presence::removal_error;
use crate::clients::Clients;
use crate::faults::node::Faults;
use crate::faults::plan::RunningPlan;
use crate::statistics::Statistics;

/// The maximum number of entries in each map that clients can fill, such as the map of pending faults. A
/// well-behaved client has far fewer calls in progress at the same time.
const MAX_MAP_ENTRIES: usize = 10_000;

/// A session of a client: the ID of the client's process, and that process's number for the session.
pub(crate) type ClientSession = (InstanceId, u64);

/// The faults, statistics and capacity queue of one node.
#[derive(Debug)]
pub struct Interceptor {
    /// The faults that are injected into the node.
    pub faults: Faults,
    /// The counts and durations of the node's requests.
    pub statistics: Statistics,
    /// The requests that wait for the simulated HSM while the cluster's capacity is limited.
    pub(crate) queue: Queue,
    /// The instant from which the times in `queue` are measured.
    pub(crate) queue_epoch: Instant,
    pub(crate) cluster: Arc<ClusterInterceptor>,
}

/// The fault plan and the monitoring state that all nodes of a cluster share.
#[derive(Debug, Default)]
pub struct ClusterInterceptor {
    pub(crate) name: String,
    /// The calls and events that the console shows.
    pub timeline: Timeline,
    /// The cluster's failed logins, rejected connections and connected processes.
    pub clients: Clients,
    causes: Causes,
    /// The active fault plan, if one is loaded.
    pub plan: RwLock<Option<Arc<RunningPlan>>>,
    /// The plans that were suspended when a nested plan was loaded, most recently suspended last. An entry is
    /// `None` if no plan was active at that time. A suspended plan evaluates no calls, but its events
    /// continue.
    pub suspended_plans: Mutex<Vec<Option<Arc<RunningPlan>>>>,
    /// The simulated capacity of each node, or `None` if the capacity is unlimited.
    pub capacity: RwLock<Option<Capacity>>,
    /// Whether a fault has removed the token from its slot.
    pub token: TokenPresence,
    /// The faults that the plan has assigned to the next request of each session.
    pending_faults: Mutex<HashMap<ClientSession, PendingFault>>,
    /// An evaluator without faults. While no plan is loaded, it numbers the calls for
    /// `strongroom trace record`.
    default_evaluator: RwLock<Evaluator>,
    /// The outcomes that haven't been applied yet, keyed by client and outcome ID. See
    /// [`Self::defer_outcome`].
    deferred_outcomes: Mutex<HashMap<(InstanceId, u64), Outcome>>,
    next_deferred_id: AtomicU64,
    /// For each session whose current call was rejected by a `rate` fault, the line number of that fault in
    /// the plan. When the client's retry gets through, a recording of the call still shows that fault.
    throttled_calls: Mutex<HashMap<ClientSession, usize>>,
}

/// The part of a fault that is decided at a call's notification, but applies to the call's request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PendingFault {
    /// Whether the connection breaks before or after the node executes the request, if it breaks at all.
    pub(crate) drop_point: Option<DropPoint>,
    /// How long the fault has already delayed the call.
    pub(crate) delay: Duration,
    /// The line number of the fault in the plan.
    pub(crate) line: Option<usize>,
    /// The valid but rare kind of signature that the node must produce, such as one with a leading zero.
    pub(crate) signature: Option<UnusualAnswer>,
}

/// Returns whether a library has sent a request for its own purposes, and not on behalf of the application.
///
/// Examples are a call notification, a report about a finished call, a check of the client's caches, and a
/// query about how AWS CloudHSM would respond. Such a request is exempt from faults and isn't counted, so
/// that observing an application changes neither the application's behavior nor the metrics.
pub(crate) fn is_observer_request(envelope: &Envelope) -> bool {
    matches!(envelope.request, Request::Notify(_))
        || envelope.request.is_beside_call(envelope.extras.as_deref())
}

impl Interceptor {
    /// Creates the interceptor for a node of `cluster`. The node starts without faults.
    pub fn new(cluster: &Arc<ClusterInterceptor>) -> Self {
        Self {
            faults: Faults::default(),
            statistics: Statistics::default(),
            queue: Queue::default(),
            queue_epoch: Instant::now(),
            cluster: Arc::clone(cluster),
        }
    }
}

impl ClusterInterceptor {
    /// Creates the interceptor for the cluster `name`. The cluster starts without a fault plan.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Returns whether every request must be intercepted, because the cluster has a fault plan or a capacity
    /// limit, or its token has ever been removed.
    pub fn is_active(&self) -> bool {
        // Removing the token ends the sessions of all processes, but an idle process learns of that only at
        // its next call. So requests are still intercepted after the token is back.
        self.plan.read().is_some() || self.capacity.read().is_some() || self.token.removed_at() != 0
    }

    /// Returns whether `plan` is the cluster's active plan, or one of its suspended plans.
    pub fn has_plan(&self, plan: &Arc<RunningPlan>) -> bool {
        let suspended = self.suspended_plans.lock();
        let active = self.plan.read();
        suspended.iter().chain([&*active]).flatten().any(|loaded| Arc::ptr_eq(loaded, plan))
    }

    /// Calls `evaluate` with the evaluator of `plan` and the time since the plan was loaded. Without a plan,
    /// `evaluate` gets an evaluator that only numbers calls.
    pub fn with_evaluator<T>(
        &self,
        plan: Option<&RunningPlan>,
        evaluate: impl FnOnce(&Evaluator, Duration) -> T,
    ) -> T {
        match plan {
            Some(plan) => plan.with_shared_counts(|| evaluate(&plan.evaluator, plan.elapsed())),
            None => evaluate(&self.default_evaluator.read(), Duration::ZERO),
        }
    }

    /// Assigns a fault to the next request of a session. The fault replaces any fault that is still pending
    /// because an earlier call sent no request. Passing `PendingFault::default()` only clears that fault.
    pub(crate) fn set_pending_fault(&self, session: ClientSession, fault: PendingFault) {
        let mut pending_faults = self.pending_faults.lock();
        if fault != PendingFault::default() && pending_faults.len() < MAX_MAP_ENTRIES {
            pending_faults.insert(session, fault);
        } else {
            pending_faults.remove(&session);
        }
    }

    /// Removes and returns the fault for a session's current request. The default value means no fault.
    pub(crate) fn take_pending_fault(&self, session: ClientSession) -> PendingFault {
        self.pending_faults.lock().remove(&session).unwrap_or_default()
    }

    /// Stores an outcome that takes time to apply, so that the node can reply to the notification first. The
    /// client then sends `CallQuery::Rest` with the returned ID to have the outcome applied.
    ///
    /// Returns `None` if too many outcomes are stored already.
    pub(crate) fn defer_outcome(&self, instance: InstanceId, outcome: &Outcome) -> Option<u64> {
        let mut deferred_outcomes = self.deferred_outcomes.lock();
        if deferred_outcomes.len() >= MAX_MAP_ENTRIES {
            return None;
        }

        let id = self.next_deferred_id.fetch_add(1, Ordering::Relaxed);
        deferred_outcomes.insert((instance, id), outcome.clone());
        Some(id)
    }

    /// Removes and returns an outcome that [`Self::defer_outcome`] has stored. Returns `None` if the
    /// outcome's plan has ended in the meantime.
    pub(crate) fn take_deferred_outcome(&self, instance: InstanceId, id: u64) -> Option<Outcome> {
        self.deferred_outcomes.lock().remove(&(instance, id))
    }

    /// Records that the `rate` fault in `line` of the plan has rejected the current call of a session.
    pub(crate) fn record_throttled(&self, session: ClientSession, line: usize) {
        let mut throttled_calls = self.throttled_calls.lock();
        if throttled_calls.len() < MAX_MAP_ENTRIES {
            throttled_calls.insert(session, line);
        }
    }

    /// Removes and returns the line number of the `rate` fault that rejected an earlier attempt at a
    /// session's current call.
    pub(crate) fn take_throttled(&self, session: ClientSession) -> Option<usize> {
        self.throttled_calls.lock().remove(&session)
    }

    /// Discards the decisions that an ended plan has left for calls in progress, and restarts the numbering
    /// of calls.
    pub fn reset_calls(&self) {
        self.pending_faults.lock().clear();
        self.deferred_outcomes.lock().clear();
        self.throttled_calls.lock().clear();
        *self.default_evaluator.write() = Evaluator::default();
    }
}
