//! Decides whether a call matches a fault, leaving aside the conditions that count calls.

use std::time::Duration;

use strongroom_model::function::Scope;
use strongroom_model::{AwsService, Function};

use crate::call::InterceptedCall;
use crate::counting::CallNumbers;
use crate::names::is_module_function;
use crate::plan::{Action, Conditions, DropPoint, Fault, Forgotten, Plan, Resource};

/// A property that the calls of some functions have, and those of other functions don't. A condition on the
/// property never matches a call that doesn't have it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum CallProperty {
    Session,
    Key,
    Mechanism,
}

impl CallProperty {
    /// Returns the noun for the property in error messages.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Session => "session",
            Self::Key => "key",
            Self::Mechanism => "mechanism",
        }
    }

    /// Returns whether the calls of a PKCS#11 function have this property. Returns true for AWS operations,
    /// whose conditions are validated separately.
    pub(crate) fn is_known_for(self, function: &str) -> bool {
        let Some(function) = Function::named(function) else { return true };

        match self {
            Self::Session => function.scope() == Scope::Session,
            Self::Key => function.uses_key() || function.manages_object(),
            Self::Mechanism => function.operation().is_some(),
        }
    }
}

impl Action {
    /// Returns a predicate for the PKCS#11 functions to which this action is restricted, or `None` if the
    /// action is possible for all functions.
    pub(crate) fn function_filter(&self) -> Option<fn(Function) -> bool> {
        match self {
            Self::Full(Resource::Sessions) => Some(|function| function == Function::C_OpenSession),
            Self::Full(Resource::Keys) => Some(Function::creates),
            Self::Forget(Forgotten::User) => Some(Function::logs_in),
            _ => None,
        }
    }

    pub(crate) fn applies_to_function(&self, function: &str) -> bool {
        self.function_filter().is_none_or(|filter| Function::named(function).is_some_and(filter))
    }

    /// Returns whether this action is possible only for a call that uses a key.
    pub(crate) const fn needs_key(&self) -> bool {
        matches!(self, Self::Forget(Forgotten::Key | Forgotten::Handles))
    }
}

impl Plan {
    /// Returns the functions whose calls the plan has to evaluate, or `None` if it has to evaluate all calls.
    /// For any other function, a local PKCS#11 module skips the round trip to the daemon.
    pub fn watched_functions(&self) -> Option<Vec<&'static str>> {
        if self.faults.iter().any(Fault::watches_all_calls) {
            return None;
        }
        Some(self.faults.iter().flat_map(|fault| fault.when.functions.iter().copied()).collect())
    }
}

impl Fault {
    fn watches_all_calls(&self) -> bool {
        let Conditions { functions, process, session, .. } = &self.when;

        // Processes and sessions are numbered in the order of their first calls, which can be calls of any
        // function. A condition on those numbers therefore needs all calls.
        let needs_numbers = process.is_some() || session.is_some();
        let affects_later_calls = self.onwards
            || self.burst.is_some()
            || matches!(self.action, Some(Action::Forget(_) | Action::Event { .. }));

        functions.is_empty() || needs_numbers || affects_later_calls
    }

    /// Returns whether a call matches the fault, so that the fault counts the call and may fire on it.
    pub(crate) fn matches(&self, call: &InterceptedCall<'_>, numbers: CallNumbers, now: Duration) -> bool {
        self.is_possible_for(call) && self.when.are_met_by(call, numbers, now)
    }

    /// Returns whether the fault's action makes sense for a call, regardless of the fault's conditions.
    fn is_possible_for(&self, call: &InterceptedCall<'_>) -> bool {
        let Some(action) = &self.action else { return true };
        if self.is_timed_event() {
            return false;
        }
        if let Action::Answer(answer) = action {
            return answer.suits_mechanism(call.mechanism);
        }

        // Some actions need a call that uses a key. If the fault has a `key` condition, that can be assumed
        // here, because `are_met_by` checks that the call uses the named key.
        let has_key = call.key.is_some() || self.when.key.is_some();
        (has_key || !action.needs_key()) && action.applies_to_function(call.function)
    }

    /// Returns whether the fault still applies to a retry of an AWS call. The first retry is attempt 2.
    pub(crate) fn applies_to_retry(&self, attempt: u32, now: Duration) -> bool {
        // By default, a lost reply hits only the first attempt, so that the retry is executed too. That is
        // how a lost reply creates a duplicate key on AWS. An event also fires only once per call.
        let loses_reply = self.action == Some(Action::Drop(DropPoint::After)) && !self.onwards;
        let default_attempts = if loses_reply || self.event().is_some() { 1 } else { u64::MAX };
        let max_attempts = self.attempts.unwrap_or(default_attempts);

        u64::from(attempt) <= max_attempts && self.when.until.is_none_or(|until| now < until)
    }

    /// Returns whether earlier calls or chance influence which calls the fault hits.
    pub(crate) fn depends_on_count(&self) -> bool {
        self.when.has_counting_condition() || self.burst.is_some() || self.onwards || self.is_rate_limit()
    }
}

impl Conditions {
    /// Returns whether a call meets the conditions, except for `nth`, `every`, `probability` and `times`.
    pub(crate) fn are_met_by(&self, call: &InterceptedCall<'_>, numbers: CallNumbers, now: Duration) -> bool {
        let Self { mechanisms, user, key, node, process, session, idle, from, until, .. } = self;

        // Cap the idle time at the age of the plan. Modules track the time of a session's last call only
        // while a plan is loaded, so they can't know how long the session was idle before that.
        let idle_time = call.idle.map(|idle_time| idle_time.min(now));

        self.includes_function(call.function)
            && (mechanisms.is_empty() || call.mechanism.is_some_and(|kind| mechanisms.contains(&kind)))
            && user.as_ref().is_none_or(|user| call.user == Some(user))
            && key.as_ref().is_none_or(|key| call.uses_key(key))
            && node.is_none_or(|node| call.node == node)
            && (process.is_none() || numbers.process == *process)
            && (session.is_none() || numbers.session == *session)
            && idle.is_none_or(|min| idle_time.is_some_and(|idle_time| idle_time >= min))
            && from.is_none_or(|from| from <= now)
            && until.is_none_or(|until| now < until)
    }

    /// Returns whether the `function` condition matches a function. A fault without that condition matches
    /// the PKCS#11 functions that take a slot or a session.
    pub(crate) fn includes_function(&self, function: &str) -> bool {
        if self.functions.is_empty() {
            return !is_module_function(function) && AwsService::of(function).is_none();
        }
        self.functions.contains(&function)
    }

    /// Returns whether any of `nth`, `every`, `probability` and `times` is set.
    pub(crate) fn has_counting_condition(&self) -> bool {
        !self.nth.is_empty() || self.every.is_some() || self.probability.is_some() || self.times.is_some()
    }

    /// Returns whether the `every` condition selects the matching call with the ordinal `number`.
    pub(crate) fn every_selects(&self, number: u64) -> bool {
        self.every.is_none_or(|interval| number.is_multiple_of(interval))
    }
}
