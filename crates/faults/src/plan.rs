//! The data model of a fault plan. `docs/reference/fault-plans.md` describes the TOML syntax for users.

use std::time::Duration;

use strongroom_model::{AwsService, MechanismType, NodeId, ReturnCode, UnusualAnswer};

use crate::exceptions::{AwsException, FailedCall};

/// The maximum size of a plan's text, in bytes.
pub const MAX_PLAN: usize = 512 * 1024;
/// The maximum number of faults in a plan.
pub const MAX_FAULTS: usize = 1000;
/// The maximum for any duration in a plan: delays, hangs and time windows.
pub const MAX_DELAY: Duration = Duration::from_secs(24 * 3600);

/// A parsed fault plan. The default plan has no faults.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The seed for the random numbers behind probabilities and delays.
    pub seed: u64,
    /// The faults, in the order in which the plan lists them.
    pub faults: Vec<Fault>,
}

/// One `[[fault]]` table of a plan: the conditions under which the fault fires, and its effect.
#[derive(Clone, Debug, PartialEq)]
pub struct Fault {
    /// The fault's ordinal number in the plan, starting at 1.
    pub number: usize,
    /// The line of the plan at which the fault starts.
    pub line: usize,
    /// The fault's members (TOML keys and their values) as written in the plan, on one line.
    pub text: String,
    /// The name of each member with the position of its value, for error messages.
    pub places: Vec<(String, Place)>,
    /// The conditions that a call must meet for the fault to fire.
    pub when: Conditions,
    /// The delay before the action. A fault without an action only delays the call.
    pub delay: Option<Delay>,
    /// The effect of the fault, apart from the delay.
    pub action: Option<Action>,
    /// Whether the fault, once it has fired, also hits all later calls regardless of its conditions.
    pub onwards: bool,
    /// How many consecutive calls the fault hits each time that it fires. Only the first of those calls has
    /// to meet the conditions.
    pub burst: Option<u64>,
    /// How many attempts of one AWS call the fault hits. `None` means all attempts.
    pub attempts: Option<u64>,
    /// The message for the AWS exception, if the plan overrides the default message.
    pub exception_message: Option<String>,
}

/// A position in the text of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
}

/// The conditions of a fault. A call must meet all of them.
///
/// The fields `nth`, `every`, `probability` and `times` select among the *matching* calls, which are the
/// calls that meet all other conditions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Conditions {
    /// The functions to match, such as `C_Sign` or `kms:Sign`. An empty list matches every PKCS#11 function
    /// that has a slot or a session.
    pub functions: Vec<&'static str>,
    /// The mechanisms to match. An empty list matches every call.
    pub mechanisms: Vec<MechanismType>,
    /// The name of the user who must be logged in.
    pub user: Option<String>,
    /// The key that the call must use, named by its label or by `id:` and its ID.
    pub key: Option<String>,
    /// The node that must receive the call.
    pub node: Option<NodeId>,
    /// The number of the calling process. Processes are numbered from 1, in the order of their first calls.
    pub process: Option<u64>,
    /// The number of the call's session. The sessions of each process are numbered from 1, in the order of
    /// their first calls.
    pub session: Option<u64>,
    /// The minimum time for which the session must have had no call.
    pub idle: Option<Duration>,
    /// The ordinal numbers of the matching calls to hit, starting at 1. An empty list selects all of them.
    pub nth: Vec<u64>,
    /// The interval N, if the fault hits only every Nth matching call.
    pub every: Option<u64>,
    /// The probability that the fault hits a matching call, greater than 0 and at most 1.
    pub probability: Option<f64>,
    /// The maximum number of times that the fault fires.
    pub times: Option<u64>,
    /// When the fault becomes active, as the time since the plan was loaded.
    pub from: Option<Duration>,
    /// When the fault stops being active, as the time since the plan was loaded.
    pub until: Option<Duration>,
}

/// The probability distribution of a fault's delay.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Delay {
    /// Every call gets the same delay.
    Fixed(Duration),
    /// The delay is uniformly distributed between a minimum and a maximum.
    Uniform(Duration, Duration),
    /// The delay follows a log-logistic distribution, whose long tail resembles real latencies.
    LongTail {
        /// The delay that half of the calls stay below.
        median: Duration,
        /// The delay that one call in a hundred exceeds.
        p99: Duration,
    },
}

/// The effect of a fault on a call or on the cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// The PKCS#11 function returns this code without being executed.
    Return(ReturnCode),
    /// The AWS call fails with this exception without being executed.
    Throw(AwsException),
    /// The call blocks for this duration, or until the plan is cleared.
    Hang(Duration),
    /// The connection to the node breaks.
    Drop(DropPoint),
    /// Each node serves this many calls per second, and rejects further calls as busy.
    Rate(f64),
    /// The node has lost state that the call needs.
    Forget(Forgotten),
    /// The HSMs have run out of a resource that the call needs.
    Full(Resource),
    /// The call succeeds with a result that is correct but rare.
    Answer(UnusualAnswer),
    /// An event changes the state of the cluster, such as by stopping a node.
    Event {
        /// The event to start.
        event: Event,
        /// How long the event lasts. `None` means that it lasts until the plan is cleared.
        lasts: Option<Duration>,
    },
}

/// The point in a request at which a `drop` fault breaks the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropPoint {
    /// The connection breaks before the node executes the request.
    Before,
    /// The connection breaks after the node has executed the request, but before the reply is sent.
    After,
}

/// The state that a `forget` fault makes a node lose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forgotten {
    /// The call's key, so that its handle is invalid on this node.
    Key,
    /// All handles that the process has for token objects. A new search finds the objects again.
    Handles,
    /// The user who logs in, so that the login fails on this node.
    User,
    /// The login of the calling process.
    Login,
    /// All session keys and multi-part operations on the node.
    SessionKeys,
    /// The sessions and logins of all processes, as after a restart of the HSM.
    Sessions,
    /// Only the call's own session. This is what `forget = "sessions"` means in a fault with an `idle`
    /// condition.
    IdleSession,
    /// All client processes, whose calls then fail until they finalize the module and initialize it again.
    Clients,
}

/// The resource that a `full` fault exhausts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The HSMs can't open another session.
    Sessions,
    /// The HSMs can't store another key.
    Keys,
}

/// The nodes that an event affects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Nodes {
    /// All nodes that the cluster has when the event starts.
    All,
    /// The listed nodes, sorted and without duplicates.
    Listed(Vec<NodeId>),
}

/// A fault that changes the state of the cluster or the daemon, instead of hitting a single call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The nodes stop abruptly, as in a crash.
    Stop(Nodes),
    /// The nodes are disconnected from their cluster.
    Disconnect(Nodes),
    /// The daemon's disk has no space for changes.
    FullDisk,
    /// The daemon's disk has no space for the audit log.
    FullAuditLog,
    /// The HSMs' clock is shifted by this number of seconds.
    Clock(i64),
    /// The token is removed from its slot.
    RemoveToken,
    /// One byte in the cluster's newest backup is corrupted.
    DamageBackup,
}

impl Fault {
    /// Returns the name of the member that defines the fault's effect. The name is one of
    /// [`FAULT_KINDS`](crate::FAULT_KINDS).
    pub const fn kind(&self) -> &'static str {
        match &self.action {
            None => "delay",
            Some(Action::Return(_) | Action::Throw(_)) => "return",
            Some(Action::Hang(_)) => "hang",
            Some(Action::Drop(_)) => "drop",
            Some(Action::Rate(_)) => "rate",
            Some(Action::Forget(_)) => "forget",
            Some(Action::Full(_)) => "full",
            Some(Action::Answer(_)) => "answer",
            Some(Action::Event { event, .. }) => match event {
                Event::Stop(_) => "stop",
                Event::Disconnect(_) => "disconnect",
                Event::FullDisk | Event::FullAuditLog => "full",
                Event::Clock(_) => "clock",
                Event::RemoveToken => "remove_token",
                Event::DamageBackup => "damage",
            },
        }
    }

    /// Returns the error message for a call that fails because of this fault.
    ///
    /// The message names the fault by its number and not by its line, because a test may have generated the
    /// plan from a data structure, in which case its author has never seen the lines.
    pub fn message(&self) -> String {
        format!("injected fault {} makes the call fail (fault plan)", self.number)
    }

    /// Returns the exception message for an AWS call that fails because of this fault.
    ///
    /// Unless the plan sets a message, the result is AWS's own wording where that is known, followed by
    /// [`Self::message`].
    pub fn aws_message(&self, call: &FailedCall<'_>) -> String {
        if let Some(message) = &self.exception_message {
            return message.clone();
        }

        match call.default_message() {
            Some(default) => format!("{default} [{}]", self.message()),
            None => self.message(),
        }
    }

    /// Returns the fault's event and the event's duration, or `None` if the fault isn't an event.
    pub fn event(&self) -> Option<(&Event, Option<Duration>)> {
        match &self.action {
            Some(Action::Event { event, lasts }) => Some((event, *lasts)),
            _ => None,
        }
    }

    /// Returns whether the fault is an event that starts at a given time, without waiting for a call.
    pub(crate) fn is_timed_event(&self) -> bool {
        self.event().is_some() && self.when.is_time_only()
    }

    pub(crate) const fn is_rate_limit(&self) -> bool {
        matches!(self.action, Some(Action::Rate(_)))
    }
}

impl Conditions {
    /// Returns the first function in the conditions that is an AWS operation.
    pub fn aws_function(&self) -> Option<&'static str> {
        self.functions.iter().copied().find(|function| AwsService::of(function).is_some())
    }

    /// Returns whether there are no conditions other than `from` and `until`.
    pub fn is_time_only(&self) -> bool {
        let only_times = Self { from: self.from, until: self.until, ..Self::default() };
        *self == only_times
    }
}

impl Delay {
    /// Evaluates the distribution's quantile function at `probability`, a number from 0 to 1. Passing a
    /// uniform random number samples the distribution.
    pub(crate) fn quantile(self, probability: f64) -> Duration {
        match self {
            Self::Fixed(delay) => delay,
            Self::Uniform(min, max) => min + (max - min).mul_f64(probability),
            Self::LongTail { median, p99 } => {
                // The quantile function is `median * odds ^ exponent`. The 99th percentile has odds of 99 to
                // 1, so the exponent is chosen to map those odds to `p99`.
                let exponent = (p99.as_secs_f64() / median.as_secs_f64()).ln() / 99_f64.ln();
                let odds = probability / (1.0 - probability);
                let seconds = median.as_secs_f64() * odds.powf(exponent);
                Duration::from_secs_f64(seconds.min(MAX_DELAY.as_secs_f64()))
            }
        }
    }
}
