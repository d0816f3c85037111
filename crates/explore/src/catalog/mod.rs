//! The catalog of failures that `explore` injects.
//!
//! A *failure* is a way in which an HSM can fail, such as a restart. A *plan* injects one failure into one
//! call. Failures are tried in three *rounds*, so that a short time budget covers the most revealing ones.
//!
//! Each [`FailureKind`] has one [`FailureSpec`] in `table.rs`. The planner, the evaluator and the runner take
//! the properties of a failure from that table.

mod actions;
mod table;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use strongroom_model::{AwsService, UnusualAnswer};

pub(crate) use self::actions::Action;
use crate::recording::RecordedCall;

/// Defines [`FailureKind`]. Each line of the invocation names a variant and its constant in `table.rs`.
macro_rules! kinds {
    ($($kind:ident = $row:ident,)*) => {
        /// A way in which real HSMs fail, or in which production differs from a test. The variants are
        /// sorted by round.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[expect(missing_docs, reason = "`meaning` describes each")]
        pub enum FailureKind {
            $($kind,)*
        }

        impl FailureKind {
            /// All kinds, sorted by round.
            pub const ALL: [Self; [$(Self::$kind),*].len()] = [$(Self::$kind),*];

            /// Returns the properties of this kind of failure.
            pub const fn spec(self) -> &'static FailureSpec {
                match self {
                    $(Self::$kind => &table::$row,)*
                }
            }
        }
    };
}

kinds! {
    Error = ERROR,
    Outage = OUTAGE,
    LostReply = LOST_REPLY,
    Logout = LOGOUT,
    Restart = RESTART,
    Throttled = THROTTLED,
    Stale = STALE,
    LeadingZero = LEADING_ZERO,
    ShortPage = SHORT_PAGE,
    OtherSlot = OTHER_SLOT,
    Repeated = REPEATED,
    Parallel = PARALLEL,
    Removed = REMOVED,
    NoSessionKeys = NO_SESSION_KEYS,
    NoKey = NO_KEY,
    Slow = SLOW,
    Reinitialize = REINITIALIZE,
    Busy = BUSY,
    Full = FULL,
    Denied = DENIED,
    Code = CODE,
    Node = NODE,
    Broken = BROKEN,
    Hang = HANG,
}

/// The properties of a kind of failure. No field has a default, so adding a kind forces a decision on each.
#[derive(Debug)]
pub struct FailureSpec {
    /// The name in options and reports.
    pub name: &'static str,
    /// The round in which the failure is tried, from 1 to 3. Earlier rounds find more bugs.
    pub round: u8,
    /// A lowercase clause that explains the failure to the user.
    pub meaning: &'static str,
    /// When the failure is tried if the user doesn't pass `--failures`.
    pub tried: Tried,
    pub(crate) targets: Targets,
    /// What the program experiences.
    pub effect: Effect,
    /// How long the effect lasts.
    pub span: Span,
    /// The state that the program must restore afterward. `None` if a retry is enough.
    pub(crate) loss: Option<Loss>,
    pub(crate) clean_error: CleanError,
    /// If some PKCS#11 modules never expose this failure, a clause for the report that describes such a
    /// module: `restores sessions and logins by itself`.
    pub(crate) hidden_by: Option<&'static str>,
    /// Returns the actions for a PKCS#11 call, given the number of nodes in the cluster.
    pkcs11: fn(&RecordedCall, usize) -> Vec<Action>,
    /// Returns the actions for an AWS call.
    aws: fn(&RecordedCall, &'static AwsService) -> Vec<Action>,
}

/// When a failure is tried by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tried {
    /// By `explore`, and by the test kits that explore a single test. Users' tests have assertions for each
    /// failure in this set, so adding a failure to the set would break those tests.
    ByAll,
    /// By `explore`, but not by the test kits.
    ByExplore,
    /// Only by `explore --server`.
    OnServers,
    /// Only if `--failures` names the failure.
    OnlyIfNamed,
}

/// Which calls get a plan for a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Targets {
    /// One call from each group of similar calls.
    EachGroup,
    /// At first only a few sample calls, with a plan for each return code. The remaining groups follow if the
    /// program turns out to treat the codes differently.
    Samples,
    /// The first call of each function, because the failure mostly tests the module and not the program.
    EachFunction,
    /// All calls of the function at once, so one plan is enough.
    AllCalls,
    /// No particular call: the plan applies to the whole run.
    WholeRun,
}

/// What a program experiences during a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// One call returns an error code, and nothing else happens.
    ReturnCode,
    /// The HSM or AWS rejects calls, with an error from which the program can learn the reason.
    Rejection,
    /// No HSM responds.
    Unreachable,
    /// The HSM executes the call, but the program gets an error.
    LostReply,
    /// AWS doesn't show a newly created resource yet.
    NotVisible,
    /// The module must reconnect, or switch to another node.
    Failover,
    /// The call is delayed by this duration.
    Delay(Duration),
    /// The call doesn't return.
    Block,
    /// The call succeeds with a response that is valid, but rare.
    UnusualResponse(UnusualAnswer),
    /// No call fails, but the program makes more calls, or its calls overlap.
    Load(Load),
}

/// A heavier pattern of requests to a server than in a run without faults, which sends three in a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// Many requests in a row.
    Repeated,
    /// Several requests at once. For a command, the calls of its threads overlap instead.
    Parallel,
}

/// How long a failure lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Span {
    /// For one call.
    Call,
    /// For several calls in a row.
    Burst,
    /// For a fixed duration.
    Time(Duration),
    /// Until the program restores the state that it lost, or adapts to the change.
    UntilRestored,
    /// Until the end of the run, so the program has no way to recover.
    Run,
}

/// The state that a program loses in a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    SessionKeys,
    Login,
    /// All sessions, and with them the login.
    Sessions,
    /// The module's connection, and with it all sessions.
    Connection,
}

/// How to rate a clean error: a run in which the program fails, reports the failure, and does no damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CleanError {
    /// Never a finding, because no program can succeed without an HSM or without permission.
    Unavoidable,
    /// A finding only with `--expect success`.
    Allowed,
    /// A finding with `--expect success`. Otherwise the report shows this message as a hint, because the
    /// failure is part of normal operation and a program should cope with it.
    Suspicious(&'static str),
    /// Always a finding, because no call has failed.
    Finding,
    /// Never a finding, because the program's behavior may be intended. The same goes for every other bad
    /// result except a crash. The report shows this message as a hint instead.
    DesignChoice(&'static str),
}

impl FailureKind {
    /// Returns the name in options and reports.
    pub const fn name(self) -> &'static str {
        self.spec().name
    }

    /// Returns the round in which the failure is tried, from 1 to 3.
    pub const fn round(self) -> u8 {
        self.spec().round
    }

    /// Returns a lowercase clause that explains the failure to the user.
    pub const fn meaning(self) -> &'static str {
        self.spec().meaning
    }
}

impl FailureSpec {
    /// Returns the delay that the failure adds to a call. A run's time limit must grow by the same amount.
    pub const fn delay(&self) -> Duration {
        if let Effect::Delay(delay) = self.effect { delay } else { Duration::ZERO }
    }

    /// Returns the time after which the failure ends by itself, or zero if it doesn't depend on time.
    pub const fn duration(&self) -> Duration {
        if let Span::Time(time) = self.span { time } else { self.delay() }
    }

    /// Reports whether the failure outlasts the call that triggers it.
    pub fn affects_later_calls(&self) -> bool {
        self.span != Span::Call
    }

    /// Reports whether later calls fail no matter how long the program waits. This includes a burst, which
    /// ends after a number of calls and not after a time.
    pub fn outlasts_waiting(&self) -> bool {
        matches!(self.span, Span::Run | Span::Burst)
    }

    /// Reports whether the HSM stays unreachable until the end of the run.
    pub fn is_outage(&self) -> bool {
        self.effect == Effect::Unreachable && self.span == Span::Run
    }

    /// Returns the load pattern, if the failure adds load instead of failing a call.
    pub const fn load(&self) -> Option<Load> {
        if let Effect::Load(load) = self.effect { Some(load) } else { None }
    }

    pub(crate) fn ends_login(&self) -> bool {
        matches!(self.loss, Some(Loss::Login | Loss::Sessions | Loss::Connection))
    }

    /// Returns the [`Loss::description`], or the empty string if the program loses nothing.
    pub(crate) fn loss_description(&self) -> &'static str {
        self.loss.map_or("", Loss::description)
    }

    /// Returns one action for each plan that injects this failure into a call. The list is empty if the
    /// failure can't happen to the call.
    pub(crate) fn actions(&self, call: &RecordedCall, node_count: usize) -> Vec<Action> {
        match call.service() {
            Some(service) => (self.aws)(call, service),
            None => (self.pkcs11)(call, node_count),
        }
    }
}

impl Loss {
    /// Describes the lost state. Finding IDs are built from these strings, so they must not change.
    const fn description(self) -> &'static str {
        match self {
            Self::SessionKeys => "its session keys",
            Self::Login => "its login",
            Self::Sessions => "its sessions",
            Self::Connection => "the module's connection",
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.description())
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// A string isn't the name of a [`FailureKind`]. The message lists the valid names.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("the valid failures are {}", FailureKind::ALL.map(FailureKind::name).join(", "))]
pub struct UnknownFailureError;

impl FromStr for FailureKind {
    type Err = UnknownFailureError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let name = text.trim().replace('_', "-");
        let kind = Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(&name));
        kind.ok_or(UnknownFailureError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_the_names_of_reports_and_the_order_of_rounds() {
        for kind in FailureKind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
        }
        assert!(FailureKind::ALL.is_sorted_by_key(|kind| kind.round()));
    }

    #[test]
    fn reference_lists_each_failure_in_its_round() {
        let page = include_str!("../../../../docs/reference/explore.md");
        for kind in FailureKind::ALL {
            assert!(page.contains(&format!("| {} | `{kind}` |", kind.round())), "{kind}");
        }
    }
}
