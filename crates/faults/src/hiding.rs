//! Finds the faults that an earlier one hides. Only the first fault that applies to a call fires, so a test
//! with a hidden fault passes without it.

use std::time::Duration;

use strongroom_model::{AwsService, Function};

use crate::matching::Part;
use crate::names::{failing, is_of_module};
use crate::plan::{Action, Conditions, Fault, MAX_FAULTS, Plan};

/// The most functions that a warning names.
const MAX_NAMED: usize = 4;

/// A fault that no call of some functions can fire, whatever the application does.
#[derive(Debug)]
pub(crate) struct HiddenFault {
    /// Its place in the plan, from 0.
    pub(crate) fault: usize,
    /// The place of the earlier fault that hits those calls.
    pub(crate) by: usize,
    /// The functions.
    functions: Vec<&'static str>,
    /// Whether the fault has no other functions.
    is_complete: bool,
}

/// A fault, with the functions whose calls it can hit.
struct Candidate<'a> {
    fault: &'a Fault,
    /// One flag for each function of [`failing`].
    hits: Vec<bool>,
}

impl Plan {
    /// Returns the faults that are hidden for certain, in the order of the plan, and at most [`MAX_FAULTS`].
    pub(crate) fn hidden_faults(&self) -> Vec<HiddenFault> {
        let candidates: Vec<_> = self.faults.iter().map(Candidate::new).collect();
        (0..candidates.len()).flat_map(|at| hidden_at(&candidates, at)).take(MAX_FAULTS).collect()
    }

    /// Returns the warning about a hidden fault, with its correction.
    pub(crate) fn describe_hidden(&self, hidden: &HiddenFault) -> String {
        let earlier = &self.faults[hidden.by];
        let later = &self.faults[hidden.fault];
        let functions =
            if hidden.is_complete { String::new() } else { format!(" for {}", list(&hidden.functions)) };

        format!(
            "{} never fires{functions}, because {} hits those calls first: {}",
            self.name(later),
            self.name(earlier),
            self.correction(earlier, later, hidden.is_complete)
        )
    }

    /// Explains that the fault at `at` hasn't fired, because the one at `by` has hit its calls so far.
    pub(crate) fn describe_overtaken(&self, at: usize, by: usize) -> String {
        let winner = &self.faults[by];
        let fault = &self.faults[at];
        let cause =
            format!("{} hasn't fired, because {} hit its calls first", self.name(fault), self.name(winner));

        // An outage also hits the calls of earlier faults, so the order doesn't matter.
        if winner.onwards || winner.burst.is_some() || !can_swap(winner, fault) {
            return cause;
        }
        format!("{cause}: swap them, unless you want that order")
    }

    fn correction(&self, earlier: &Fault, later: &Fault, is_complete: bool) -> String {
        let takes_delay = |fault: &Fault| fault.delay.is_none() && fault.event().is_none();
        let has_delay_to_move = earlier.action.is_none() && takes_delay(later);

        if can_swap(earlier, later) {
            if has_delay_to_move {
                return format!(
                    "swap them, and repeat `delay` in {} to slow its calls, too",
                    self.name(later)
                );
            }
            return "swap them".to_owned();
        }

        let instead = if has_delay_to_move {
            format!("move `delay` into {}", self.name(later))
        } else if !is_complete {
            format!("name only other functions in {}", self.name(later))
        } else if later.action.is_none() && takes_delay(earlier) {
            format!("move `delay` into {}", self.name(earlier))
        } else {
            "choose different calls for them, for example with `nth` or `times`".to_owned()
        };
        format!("swapping them would hide the other one, so {instead}")
    }

    /// Names a fault by its line. The faults of an inline list can share one.
    fn name(&self, fault: &Fault) -> String {
        if self.faults.iter().any(|other| other.line == fault.line && other.number != fault.number) {
            return format!("fault {} in line {}", fault.number, fault.line);
        }
        format!("the fault in line {}", fault.line)
    }
}

impl<'a> Candidate<'a> {
    fn new(fault: &'a Fault) -> Self {
        Self { fault, hits: failing().map(|function| fault.can_hit(function)).collect() }
    }

    /// Reports whether this fault hits each call that a later one would, in the functions that both have.
    fn covers(&self, later: &Self) -> bool {
        let earlier = self.fault;
        if !earlier.when.follow_from(&later.fault.when) || !earlier.concerns_all_calls_of(later.fault) {
            return false;
        }
        if earlier.when.probability.is_some_and(|probability| probability < 1.0) {
            return false;
        }

        let Conditions { nth, every, times, .. } = &earlier.when;
        if nth.is_empty() && every.is_none_or(|every| every == 1) && times.is_none() {
            return true;
        }

        // Each fault counts the calls that it matches, and a burst adds others. The numbers of two faults can
        // be compared only if both count the same calls.
        self.hits == later.hits
            && earlier.burst.is_none()
            && later.fault.when.follow_from(&earlier.when)
            && later.fault.concerns_all_calls_of(earlier)
            && earlier.when.has_all_numbers_of(&later.fault.when)
    }

    /// Returns the functions in which this fault hides a later one, each with its place in [`failing`].
    fn hides(&self, later: &Self) -> Vec<(usize, &'static str)> {
        if !self.covers(later) {
            return Vec::new();
        }

        // An SDK's retry that outlasts this fault meets the later one.
        let outlasts_retries = self.fault.reaches_retry(u32::MAX, Duration::ZERO);
        let shared = failing().enumerate().filter(|(index, _)| self.hits[*index] && later.hits[*index]);
        shared.filter(|(_, function)| outlasts_retries || AwsService::of(function).is_none()).collect()
    }
}

impl Fault {
    /// Reports whether the fault can hit a call of a function, in its turn among the other faults.
    fn can_hit(&self, function: &'static str) -> bool {
        // Rates decide before all other faults, and timed events need no call.
        if matches!(self.action, Some(Action::Rate(_))) || (self.event().is_some() && self.when.is_timed()) {
            return false;
        }

        let is_named = match self.when.functions.as_slice() {
            [] => !is_of_module(function) && AwsService::of(function).is_none(),
            functions => functions.contains(&function),
        };
        let applies = self.action.as_ref().and_then(Action::functions);
        let has = |part: Part| part.unknown_for(&[function]).is_none();
        is_named
            && applies.is_none_or(|applies| Function::named(function).is_some_and(applies))
            && ((self.when.session.is_none() && self.when.idle.is_none()) || has(Part::Session))
            && (self.when.mechanisms.is_empty() || has(Part::Mechanism))
            && (!self.needs_key() || has(Part::Key))
    }

    fn needs_key(&self) -> bool {
        self.when.key.is_some() || self.action.as_ref().is_some_and(Action::needs_key)
    }

    /// Reports whether the action can happen to each call that another fault can hit.
    fn concerns_all_calls_of(&self, other: &Self) -> bool {
        match &self.action {
            Some(action) if action.needs_key() => other.needs_key(),
            Some(Action::Answer(answer)) if answer.is_signature() => {
                let mechanisms = &other.when.mechanisms;
                matches!(other.action, Some(Action::Answer(other)) if other.is_signature())
                    || (!mechanisms.is_empty()
                        && mechanisms.iter().all(|mechanism| answer.suits_mechanism(Some(*mechanism))))
            }
            _ => true,
        }
    }
}

impl Conditions {
    /// Reports whether a call that meets the other conditions also meets these, apart from the functions and
    /// the conditions that count calls.
    fn follow_from(&self, other: &Self) -> bool {
        // The pattern names each field, so that a new condition can't be forgotten here.
        let Self {
            mechanisms,
            user,
            key,
            node,
            process,
            session,
            idle,
            from,
            until,
            functions: _,
            nth: _,
            every: _,
            probability: _,
            times: _,
        } = self;

        let has_mechanisms = !other.mechanisms.is_empty()
            && other.mechanisms.iter().all(|mechanism| mechanisms.contains(mechanism));
        (mechanisms.is_empty() || has_mechanisms)
            && (user.is_none() || *user == other.user)
            && (key.is_none() || *key == other.key)
            && (node.is_none() || *node == other.node)
            && (process.is_none() || *process == other.process)
            && (session.is_none() || *session == other.session)
            && idle.is_none_or(|idle| other.idle.is_some_and(|other| idle <= other))
            && from.unwrap_or_default() <= other.from.unwrap_or_default()
            && until.is_none_or(|until| other.until.is_some_and(|other| other <= until))
    }

    /// Reports whether `nth`, `every` and `times` choose each call that the other conditions can choose.
    fn has_all_numbers_of(&self, other: &Self) -> bool {
        let Self { nth, every, times, .. } = self;
        let is_multiple = |number: u64| every.is_none_or(|every| number.is_multiple_of(every));
        if other.nth.is_empty() {
            return nth.is_empty() && times.is_none() && other.every.is_some_and(is_multiple);
        }

        other.nth.iter().all(|&number| {
            (nth.is_empty() || nth.contains(&number))
                && is_multiple(number)
                && times.is_none_or(|times| number <= times)
        })
    }
}

/// Returns how the fault at `at` is hidden. Each function is reported with the first fault that hides it.
fn hidden_at(candidates: &[Candidate<'_>], at: usize) -> Vec<HiddenFault> {
    let later = &candidates[at];
    let count = later.hits.iter().filter(|hits| **hits).count();
    let mut is_open = later.hits.clone();
    let mut found = Vec::new();

    for (by, earlier) in candidates[..at].iter().enumerate() {
        if !is_open.contains(&true) {
            break;
        }

        let mut functions = Vec::new();
        for (index, function) in earlier.hides(later) {
            if is_open[index] {
                is_open[index] = false;
                functions.push(function);
            }
        }
        if !functions.is_empty() {
            found.push(HiddenFault { fault: at, by, is_complete: functions.len() == count, functions });
        }
    }
    found
}

/// Reports whether the earlier fault could still fire behind the later one.
fn can_swap(earlier: &Fault, later: &Fault) -> bool {
    Candidate::new(later).hides(&Candidate::new(earlier)).is_empty()
}

fn list(functions: &[&str]) -> String {
    if functions.len() <= MAX_NAMED {
        return functions.join(", ");
    }

    let (named, others) = functions.split_at(MAX_NAMED - 1);
    format!("{} and {} other functions", named.join(", "), others.len())
}

#[cfg(test)]
mod tests;
