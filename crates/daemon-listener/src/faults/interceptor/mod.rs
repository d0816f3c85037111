//! What happens to the requests of a node besides being carried out: faults, a fault plan, the capacity of an
//! HSM, statistics.
//!
//! [`Faults::now`] tells in one load whether there is anything of that but statistics.

mod causes;
mod token_presence;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use strongroom_faults::{Break, Capacity, Judge, Outcome, Queue};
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

/// The most announced calls with a fault that are remembered. A client can have no more calls at a time.
const MAX_ANNOUNCED: usize = 10_000;

/// The interceptor of a node.
#[derive(Debug)]
pub struct Interceptor {
    /// The faults that are injected into the node.
    pub faults: Faults,
    /// The counts and durations of the node's requests.
    pub statistics: Statistics,
    /// The work that waits for the HSM, if its capacity is limited.
    pub(crate) queue: Queue,
    /// The time from which `queue` counts.
    pub(crate) began: Instant,
    pub(crate) cluster: Arc<ClusterInterceptor>,
}

/// What the nodes of a cluster share.
#[derive(Debug, Default)]
pub struct ClusterInterceptor {
    pub(crate) name: String,
    /// The calls and events that the console shows.
    pub timeline: Timeline,
    /// Failed logins, refused clients, and the protocols of the others.
    pub clients: Clients,
    causes: Causes,
    /// The fault plan, if one is loaded.
    pub plan: RwLock<Option<Arc<RunningPlan>>>,
    /// What nested plans have replaced, the innermost last. These plans see no calls, but their events go on.
    pub suspended_plans: Mutex<Vec<Option<Arc<RunningPlan>>>>,
    /// The capacity of each node, if it is limited.
    pub capacity: RwLock<Option<Capacity>>,
    /// Whether the token is in its slot.
    pub token: TokenPresence,
    /// What the fault plan has for the next requests of sessions.
    announced: Mutex<HashMap<(InstanceId, u64), Announced>>,
    /// Numbers the calls of recordings while there is no plan.
    without_plan: RwLock<Judge>,
    /// What the plan has decided about calls whose clients haven't asked for the rest yet, by their numbers.
    waiting: Mutex<HashMap<(InstanceId, u64), Outcome>>,
    next_waiting: AtomicU64,
    /// The lines of the rates that have refused the present calls of sessions. Their clients announce these
    /// calls again.
    throttled: Mutex<HashMap<(InstanceId, u64), usize>>,
}

/// What a fault plan has for the request of an announced call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Announced {
    /// When its connection breaks.
    pub(crate) point: Option<Break>,
    /// How long the call has waited already.
    pub(crate) delay: Duration,
    /// The line of the fault.
    pub(crate) line: Option<usize>,
    /// The signature that the node must choose.
    pub(crate) signature: Option<UnusualAnswer>,
}

/// Reports whether a request isn't the application's, but announces or reports one of its calls, checks the
/// client's caches, or asks what AWS CloudHSM would answer. Such requests meet no faults and aren't counted,
/// so that applications and figures are the same with and without an observer.
pub(crate) fn is_observers(envelope: &Envelope) -> bool {
    matches!(envelope.request, Request::Announce(_))
        || envelope.request.is_beside_call(envelope.extras.as_deref())
}

impl Interceptor {
    /// Creates the interceptor of a node without faults.
    pub fn new(cluster: &Arc<ClusterInterceptor>) -> Self {
        Self {
            faults: Faults::default(),
            statistics: Statistics::default(),
            queue: Queue::default(),
            began: Instant::now(),
            cluster: Arc::clone(cluster),
        }
    }
}

impl ClusterInterceptor {
    /// Creates the interceptor of a cluster without a fault plan.
    pub fn new(name: &str) -> Self {
        Self { name: name.to_owned(), ..Self::default() }
    }

    /// Reports whether there is something that all requests must be checked for.
    pub fn is_active(&self) -> bool {
        self.plan.read().is_some() || self.capacity.read().is_some() || self.token.removed_at() != 0
    }

    /// Reports whether a plan is loaded or suspended.
    pub fn has_plan(&self, plan: &Arc<RunningPlan>) -> bool {
        let suspended = self.suspended_plans.lock();
        suspended.iter().chain([&*self.plan.read()]).flatten().any(|own| Arc::ptr_eq(own, plan))
    }

    /// Passes on the judge that numbers the cluster's calls, and its time.
    pub fn with_judge<T>(&self, plan: Option<&RunningPlan>, ask: impl FnOnce(&Judge, Duration) -> T) -> T {
        match plan {
            Some(plan) => plan.counting(|| ask(&plan.judge, plan.now())),
            None => ask(&self.without_plan.read(), Duration::ZERO),
        }
    }

    /// Notes what the plan has for the next request of a session, in place of what it had for an earlier call
    /// without a request.
    pub(crate) fn announce(&self, session: (InstanceId, u64), call: Announced) {
        let mut announced = self.announced.lock();
        if call != Announced::default() && announced.len() < MAX_ANNOUNCED {
            announced.insert(session, call);
        } else {
            announced.remove(&session);
        }
    }

    /// Returns what the plan has for the present request of a session.
    pub(crate) fn take_announced(&self, session: (InstanceId, u64)) -> Announced {
        self.announced.lock().remove(&session).unwrap_or_default()
    }

    /// Keeps a decision until the client asks for the rest, and returns its number; `None` if too many wait.
    pub(crate) fn keep_waiting(&self, instance: InstanceId, outcome: &Outcome) -> Option<u64> {
        let mut waiting = self.waiting.lock();
        (waiting.len() < MAX_ANNOUNCED).then(|| {
            let number = self.next_waiting.fetch_add(1, Ordering::Relaxed);
            waiting.insert((instance, number), outcome.clone());
            number
        })
    }

    /// Returns a decision that was kept, unless its plan has ended.
    pub(crate) fn take_waiting(&self, instance: InstanceId, number: u64) -> Option<Outcome> {
        self.waiting.lock().remove(&(instance, number))
    }

    /// Notes the line of the rate that has refused the call of a session.
    pub(crate) fn note_throttled(&self, session: (InstanceId, u64), line: usize) {
        let mut throttled = self.throttled.lock();
        if throttled.len() < MAX_ANNOUNCED {
            throttled.insert(session, line);
        }
    }

    /// Returns the line of the rate that has refused the present call of a session before.
    pub(crate) fn take_throttled(&self, session: (InstanceId, u64)) -> Option<usize> {
        self.throttled.lock().remove(&session)
    }

    /// Forgets what an ended plan had for calls, and the numbers of calls.
    pub fn forget_calls(&self) {
        self.announced.lock().clear();
        self.waiting.lock().clear();
        self.throttled.lock().clear();
        *self.without_plan.write() = Judge::default();
    }
}
