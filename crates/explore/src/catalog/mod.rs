//! The failures that `explore` tries. Each has one row in `table.rs`, which planner, judge and runner read.

mod actions;
mod table;

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use strongroom_model::{AwsService, UnusualAnswer};

pub(crate) use self::actions::Action;
use crate::recording::RecordedCall;

macro_rules! kinds {
    ($($kind:ident = $row:ident,)*) => {
        /// A way in which real HSMs fail, or in which production differs from a test. The order is that of
        /// the rounds.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        #[expect(missing_docs, reason = "`meaning` describes each")]
        pub enum FailureKind {
            $($kind,)*
        }

        impl FailureKind {
            /// All kinds.
            pub const ALL: [Self; [$(Self::$kind),*].len()] = [$(Self::$kind),*];

            /// Returns its row.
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

/// All that is known about a kind of failure. No member has a default, so a new kind must decide each.
#[derive(Debug)]
pub struct FailureSpec {
    /// The name in options and reports.
    pub name: &'static str,
    /// The round, from 1 to 3. Earlier rounds find more.
    pub round: u8,
    /// What happens, as a clause.
    pub meaning: &'static str,
    /// Who tries it without `--failures`.
    pub tried: Tried,
    pub(crate) targets: Targets,
    /// What the program meets.
    pub effect: Effect,
    /// How long that lasts.
    pub span: Span,
    /// What the program must restore; `None` if a retry is enough.
    pub(crate) loss: Option<Loss>,
    pub(crate) clean_error: CleanError,
    /// What a PKCS#11 module does that never shows this failure, if there are such modules.
    pub(crate) hidden_by: Option<&'static str>,
    /// Returns the actions for a PKCS#11 call, in a cluster with so many nodes.
    pkcs11: fn(&RecordedCall, usize) -> Vec<Action>,
    /// Returns the actions for an AWS call.
    aws: fn(&RecordedCall, &'static AwsService) -> Vec<Action>,
}

/// Who tries a failure without being asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tried {
    /// `explore` and the kits. Users' tests assert what they expect of each of these, so none can be added.
    ByAll,
    /// `explore`.
    ByExplore,
    /// `explore --server`.
    OnServers,
    /// Nobody.
    OnRequest,
}

/// Which calls get a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Targets {
    /// One of each group of similar calls.
    EachGroup,
    /// A few, with a plan for each return code. The other groups follow if a code changes a result.
    Probes,
    /// The first of each function, because the failure mostly tests the module.
    EachFunction,
    /// All calls of the function, in one plan.
    AllCalls,
    /// None: the plan is for the whole run.
    WholeRun,
}

/// What a program meets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// One call returns an error code, and nothing else happens.
    ReturnCode,
    /// The HSM or AWS refuses calls, for a reason that a program can learn from the error.
    Refusal,
    /// No HSM answers.
    Unreachable,
    /// The call fails, but is carried out.
    LostReply,
    /// AWS doesn't show a new resource yet.
    NotVisible,
    /// The module must find another way to an HSM.
    Failover,
    /// The call takes this much longer.
    Delay(Duration),
    /// The call doesn't return.
    Block,
    /// The call succeeds with an answer that is correct, but rare.
    Answer(UnusualAnswer),
    /// No call fails, but there are more of them, or they overlap.
    Load(Load),
}

/// Requests beyond the three of a baseline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// Many in a row.
    Repeated,
    /// Several at once. A command has threads instead.
    Parallel,
}

/// How long a failure lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Span {
    /// For one call.
    Call,
    /// For several calls in a row.
    Burst,
    /// For this time.
    Time(Duration),
    /// Until the program has restored what it has lost, or has adapted.
    UntilRestored,
    /// To the end of the run, so that no program can repair anything.
    Run,
}

/// What a failure takes from a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    SessionKeys,
    Login,
    /// The sessions, and with them the login.
    Sessions,
    /// The module's connection, and with it the sessions.
    Connection,
}

/// How it counts if a program fails, says so, and leaves nothing wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CleanError {
    /// It's never a finding: no program succeeds without an HSM, or without permission.
    Excused,
    /// It's a finding with `--expect success`.
    Allowed,
    /// The same, and otherwise it gives this hint, because the failure is normal operation.
    Suspicious(&'static str),
    /// It's always a finding, because no call has failed.
    Finding,
    /// It gives this hint, like all else but a crash, because the program may have chosen to work in this
    /// way.
    Choice(&'static str),
}

impl FailureKind {
    /// Returns the name in options and reports.
    pub const fn name(self) -> &'static str {
        self.spec().name
    }

    /// Returns the round, from 1 to 3.
    pub const fn round(self) -> u8 {
        self.spec().round
    }

    /// Returns what happens, as a clause.
    pub const fn meaning(self) -> &'static str {
        self.spec().meaning
    }
}

impl FailureSpec {
    /// Returns how much longer a run must be allowed to take.
    pub const fn delay(&self) -> Duration {
        if let Effect::Delay(delay) = self.effect { delay } else { Duration::ZERO }
    }

    /// Returns how long the failure lasts, if it ends by itself.
    pub const fn duration(&self) -> Duration {
        if let Span::Time(time) = self.span { time } else { self.delay() }
    }

    /// Reports whether the failure affects later calls, too.
    pub fn lingers(&self) -> bool {
        self.span != Span::Call
    }

    /// Reports whether later calls meet the failure however long the program waits. A burst counts calls.
    pub fn outlasts_waiting(&self) -> bool {
        matches!(self.span, Span::Run | Span::Burst)
    }

    /// Reports whether no HSM answers to the end of the run.
    pub fn is_outage(&self) -> bool {
        self.effect == Effect::Unreachable && self.span == Span::Run
    }

    /// Returns the load, if the failure is one.
    pub const fn load(&self) -> Option<Load> {
        if let Effect::Load(load) = self.effect { Some(load) } else { None }
    }

    /// Reports whether the failure ends the login.
    pub(crate) fn disconnects(&self) -> bool {
        matches!(self.loss, Some(Loss::Login | Loss::Sessions | Loss::Connection))
    }

    /// Returns the action of each plan that makes a call fail in this way.
    pub(crate) fn actions(&self, call: &RecordedCall, nodes: usize) -> Vec<Action> {
        match call.service() {
            Some(service) => (self.aws)(call, service),
            None => (self.pkcs11)(call, nodes),
        }
    }
}

impl Loss {
    /// Returns the text that the IDs of findings hash. It must not change.
    pub(crate) const fn id(loss: Option<Self>) -> &'static str {
        match loss {
            None => "",
            Some(Self::SessionKeys) => "its session keys",
            Some(Self::Login) => "its login",
            Some(Self::Sessions) => "its sessions",
            Some(Self::Connection) => "the module's connection",
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::id(Some(*self)))
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl FromStr for FailureKind {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = text.trim().replace('_', "-");
        let found = Self::ALL.into_iter().find(|kind| kind.name().eq_ignore_ascii_case(&name));
        found.ok_or_else(|| format!("the failures are {}", Self::ALL.map(Self::name).join(", ")))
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
