//! Decides which calls a fault concerns.

use std::time::Duration;

use strongroom_model::function::Scope;
use strongroom_model::{AwsService, Function, NodeId, ReturnCode};

use crate::counting::Numbers;
use crate::evaluator::InterceptedCall;
use crate::names::is_of_module;
use crate::plan::{Action, Break, Conditions, Fault, Forgotten, Plan, Resource};

/// Something that a plan may not know of a call, so that a condition about it is never met.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part {
    Session,
    Key,
    Mechanism,
}

impl Part {
    /// Returns the first of the functions, if this part is unknown for all of them.
    pub(crate) fn unknown_for(self, functions: &[&'static str]) -> Option<&'static str> {
        if functions.iter().any(|name| self.is_known_for(name)) {
            return None;
        }
        functions.first().copied()
    }

    fn is_known_for(self, name: &str) -> bool {
        let Some(function) = Function::named(name) else { return true };

        match self {
            Self::Session => function.scope() == Scope::Session,
            Self::Key => function.uses_key() || function.manages_object(),
            Self::Mechanism => function.operation().is_some(),
        }
    }
}

impl Action {
    /// Returns the property of the only functions to which this can happen; `None` for all.
    pub(crate) fn functions(&self) -> Option<fn(Function) -> bool> {
        match self {
            Self::Full(Resource::Sessions) => Some(|function| function == Function::C_OpenSession),
            Self::Full(Resource::Keys) => Some(Function::creates),
            Self::Forget(Forgotten::User) => Some(Function::logs_in),
            _ => None,
        }
    }

    /// Reports whether this can happen only to a call that uses a key.
    pub(crate) const fn needs_key(&self) -> bool {
        matches!(self, Self::Forget(Forgotten::Key | Forgotten::Handles))
    }
}

impl Plan {
    /// Returns the only functions whose calls the plan must see, or `None` if it must see all calls.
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
        // Processes and sessions are numbered in the order of their first calls, of any function.
        let needs_numbers = process.is_some() || session.is_some();
        let outlasts_call = self.onwards
            || self.burst.is_some()
            || matches!(self.action, Some(Action::Forget(_) | Action::Event { .. }));

        functions.is_empty() || needs_numbers || outlasts_call
    }

    /// Reports whether the fault's action can happen to a call.
    pub(crate) fn concerns(&self, call: &InterceptedCall<'_>) -> bool {
        let Some(action) = &self.action else { return true };
        if self.event().is_some() && self.when.is_timed() {
            return false;
        }
        if let Action::Answer(answer) = action {
            return answer.suits_mechanism(call.mechanism);
        }
        (!action.needs_key() || call.key.is_some() || self.when.key.is_some())
            && action.functions().is_none_or(|applies| Function::named(call.function).is_some_and(applies))
    }

    /// Reports whether the fault lasts until a retry of an AWS call. The first retry is attempt 2.
    pub(crate) fn reaches_retry(&self, attempt: u32, now: Duration) -> bool {
        // The retry after a lost reply must get through: it's what creates a second key on AWS.
        let loses_reply = self.action == Some(Action::Drop(Break::After)) && !self.onwards;
        let attempts = self.attempts.or((loses_reply || self.event().is_some()).then_some(1));
        attempts.is_none_or(|attempts| u64::from(attempt) <= attempts)
            && self.when.until.is_none_or(|until| now < until)
    }

    /// Reports whether earlier calls or chance decide if it fires.
    pub(crate) fn depends_on_count(&self) -> bool {
        let Conditions { nth, every, probability, times, .. } = &self.when;
        !nth.is_empty()
            || every.or(*times).or(self.burst).is_some()
            || probability.is_some()
            || self.onwards
            || matches!(self.action, Some(Action::Rate(_)))
    }
}

impl Conditions {
    /// Reports whether a call meets the conditions, apart from those that count calls.
    pub(crate) fn include(&self, call: &InterceptedCall<'_>, numbers: Numbers, now: Duration) -> bool {
        let Self { functions, mechanisms, user, key, node, process, session, idle, from, until, .. } = self;
        let is_any = functions.is_empty() && !is_of_module(call.function) && call.service().is_none();
        (is_any || functions.contains(&call.function))
            && (mechanisms.is_empty()
                || call.mechanism.is_some_and(|mechanism| mechanisms.contains(&mechanism)))
            && user.as_ref().is_none_or(|user| call.user == Some(user))
            && key.as_ref().is_none_or(|key| call.uses_key(key))
            && node.is_none_or(|node| call.node == node)
            && (process.is_none() || numbers.process == *process)
            && (session.is_none() || numbers.session == *session)
            // Modules note the time of a call only under a plan, so earlier idle time is unknown.
            && idle.is_none_or(|least| call.idle.is_some_and(|idle| idle.min(now) >= least))
            && from.is_none_or(|from| from <= now)
            && until.is_none_or(|until| now < until)
    }
}

impl<'a> InterceptedCall<'a> {
    /// Describes an AWS call. `key` is the key, alias, CA or cluster that it names.
    pub const fn of_aws(function: &'a str, key: Option<&'a str>, key_names: &'a [String]) -> Self {
        Self {
            function,
            mechanism: None,
            user: None,
            key,
            key_names,
            node: NodeId(0),
            process: [0; 16],
            session: 0,
            idle: None,
        }
    }

    /// Returns whether the call uses the key that a plan names.
    fn uses_key(&self, named: &str) -> bool {
        let id = id_digits(named);
        let has_id =
            |name: &str| id.zip(id_digits(name)).is_some_and(|(id, own)| id.eq_ignore_ascii_case(own));

        self.key == Some(named) || self.key_names.iter().any(|name| name == named || has_id(name))
    }

    /// Returns the API of an AWS call.
    pub(crate) fn service(&self) -> Option<&'static AwsService> {
        AwsService::of(self.function)
    }

    /// Returns the code for a key that doesn't exist.
    pub(crate) fn no_key(&self) -> ReturnCode {
        if Function::named(self.function).is_some_and(Function::manages_object) {
            ReturnCode::OBJECT_HANDLE_INVALID
        } else {
            ReturnCode::KEY_HANDLE_INVALID
        }
    }
}

/// Returns the hexadecimal digits in a name such as `id:01ab`. The command prints IDs with `0x`, so that
/// prefix is allowed.
fn id_digits(name: &str) -> Option<&str> {
    let digits = name.strip_prefix("id:")?.trim();
    Some(digits.strip_prefix("0x").unwrap_or(digits))
}

impl Resource {
    /// Returns what a full HSM answers.
    pub(crate) const fn refusal(self) -> (ReturnCode, &'static str) {
        match self {
            Self::Sessions => (ReturnCode::SESSION_COUNT, "there is no room for another session"),
            Self::Keys => (ReturnCode::DEVICE_MEMORY, "there is no room for another key"),
        }
    }
}
