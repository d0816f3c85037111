//! The types of a plan. `docs/reference/fault-plans.md` describes each for users.

use std::time::Duration;

use strongroom_model::{AwsService, MechanismType, NodeId, ReturnCode, UnusualAnswer};

use crate::{AwsException, FailedCall};

/// The longest plan, in bytes.
pub const MAX_PLAN: usize = 512 * 1024;
/// The most faults in a plan.
pub const MAX_FAULTS: usize = 1000;
/// The longest delay, hang and time window.
pub const MAX_DELAY: Duration = Duration::from_secs(24 * 3600);

/// A fault plan. The default has no faults.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The start of the random numbers for probabilities and delays.
    pub seed: u64,
    /// The faults, in the order of the plan.
    pub faults: Vec<Fault>,
}

/// A fault: when it happens, and what.
#[derive(Clone, Debug, PartialEq)]
pub struct Fault {
    /// Its position in the plan, from 1.
    pub number: usize,
    /// The line of the plan where it begins.
    pub line: usize,
    /// Its members, as the plan has them.
    pub text: String,
    /// Where the plan has the value of each member.
    pub places: Vec<(String, Place)>,
    /// When it happens.
    pub when: Conditions,
    /// The delay before the action, or instead of one.
    pub delay: Option<Delay>,
    /// What happens.
    pub action: Option<Action>,
    /// Whether it happens to all later calls once it has happened, whatever the conditions say.
    pub onwards: bool,
    /// To how many calls in a row it happens each time, whatever the conditions say about the later ones.
    pub burst: Option<u64>,
    /// How many attempts of an AWS call it hits; `None` for all.
    pub attempts: Option<u64>,
    /// The message of its AWS exception, if the plan sets one.
    pub exception_message: Option<String>,
}

/// A place in the text of a plan.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The line, from 1.
    pub line: usize,
    /// The column, from 1, in characters.
    pub column: usize,
}

/// The conditions of a fault. A call must meet all of them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Conditions {
    /// The functions, such as `C_Sign` or `kms:Sign`; any of a slot or session if it's empty.
    pub functions: Vec<&'static str>,
    /// The mechanisms; any if it's empty.
    pub mechanisms: Vec<MechanismType>,
    /// The name of the user who is logged in.
    pub user: Option<String>,
    /// The label of the key that the call uses, or `id:` and the key's ID.
    pub key: Option<String>,
    /// The node that gets the call.
    pub node: Option<NodeId>,
    /// The number of the process, from 1, in the order of their first calls.
    pub process: Option<u64>,
    /// The number of the session in its process, from 1, in the order of their first calls.
    pub session: Option<u64>,
    /// How long the session had no call, at least.
    pub idle: Option<Duration>,
    /// Which of the calls that meet the conditions above, from 1; all if it's empty.
    pub nth: Vec<u64>,
    /// Every so many of them.
    pub every: Option<u64>,
    /// The share of them, from 0 to 1.
    pub probability: Option<f64>,
    /// How often the fault happens at most.
    pub times: Option<u64>,
    /// The earliest time, counted from the loading of the plan.
    pub from: Option<Duration>,
    /// The latest time.
    pub until: Option<Duration>,
}

/// A distribution of delays.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Delay {
    /// Always the same.
    Fixed(Duration),
    /// Each time between the two is equally likely.
    Uniform(Duration, Duration),
    /// Half of the delays are shorter than `median`, and one in a hundred is longer than `p99`.
    LongTail {
        /// The median.
        median: Duration,
        /// The 99th percentile.
        p99: Duration,
    },
}

/// What a fault does.
#[derive(Clone, Debug, PartialEq)]
pub enum Action {
    /// The function returns this code and does nothing.
    Return(ReturnCode),
    /// The AWS call fails with this exception and does nothing.
    Throw(AwsException),
    /// The function doesn't return before the plan is cleared, or this time has passed.
    Hang(Duration),
    /// The connection to the node breaks.
    Drop(Break),
    /// More calls per second than this are answered with "busy".
    Rate(f64),
    /// The node has lost something that the call needs.
    Forget(Forgotten),
    /// The HSMs have run out of something that the call needs.
    Full(Resource),
    /// The call succeeds with an answer that is correct, but rare.
    Answer(UnusualAnswer),
    /// Something happens to the cluster.
    Event {
        /// What happens.
        event: Event,
        /// How long it lasts. Without a time it lasts until the plan is cleared.
        lasts: Option<Duration>,
    },
}

/// When a connection breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Break {
    /// Before the node carries out the request.
    Before,
    /// After that, but before the answer.
    After,
}

/// What a node has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forgotten {
    /// The key: its handle is invalid on this node.
    Key,
    /// The handles that the process has for token objects. A new search finds the objects again.
    Handles,
    /// The user: the login fails on this node.
    User,
    /// The login of the process.
    Login,
    /// All session keys and multi-part operations of the node.
    SessionKeys,
    /// The sessions and logins of all processes, as in a restart.
    Sessions,
    /// The session of the call. It's what `forget = "sessions"` means in a fault with `idle`.
    IdleSession,
    /// All processes: their calls fail until they finalize the module and initialize it again.
    Clients,
}

/// What the HSMs have run out of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Sessions.
    Sessions,
    /// Room for keys.
    Keys,
}

/// The nodes of an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Nodes {
    /// All that the cluster has at that time.
    All,
    /// These, each once.
    Listed(Vec<NodeId>),
}

/// Something that happens to a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Nodes stop, as in a crash.
    Stop(Nodes),
    /// Nodes are disconnected from their cluster.
    Disconnect(Nodes),
    /// The disk has no space for changes.
    FullDisk,
    /// The disk has no space for the audit log.
    FullAuditLog,
    /// The HSMs' clock moves by so many seconds.
    Clock(i64),
    /// The token is removed from its slot.
    RemoveToken,
    /// The newest backup of the cluster is damaged.
    DamageBackup,
}

impl Fault {
    /// Returns the member of the plan that says what happens: one of [`FAULT_KINDS`](crate::FAULT_KINDS).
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
}

impl Conditions {
    /// Returns the first of the functions that belongs to an AWS API.
    pub fn aws_function(&self) -> Option<&'static str> {
        self.functions.iter().copied().find(|function| AwsService::of(function).is_some())
    }

    /// Reports whether the fault happens at a time, without a call.
    pub fn is_timed(&self) -> bool {
        let of_time = Self { from: self.from, until: self.until, ..Self::default() };
        *self == of_time
    }
}

impl Fault {
    /// Returns the message of a call that it fails. It names no line, because a test that builds its plan
    /// from dictionaries knows none.
    pub fn message(&self) -> String {
        format!("injected fault {} makes the call fail (fault plan)", self.number)
    }

    /// Returns the message of an AWS call that it fails.
    pub fn aws_message(&self, call: &FailedCall<'_>) -> String {
        if let Some(message) = &self.exception_message {
            return message.clone();
        }
        match call.usual_message() {
            Some(usual) => format!("{usual} [{}]", self.message()),
            None => self.message(),
        }
    }

    /// Returns the event and its length, if the fault causes one.
    pub fn event(&self) -> Option<(&Event, Option<Duration>)> {
        match &self.action {
            Some(Action::Event { event, lasts }) => Some((event, *lasts)),
            _ => None,
        }
    }
}
