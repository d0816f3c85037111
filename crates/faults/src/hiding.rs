//! Finds the faults in a plan that are *hidden*: they can never fire, because an earlier fault hits all their
//! calls.
//!
//! Only the first fault that applies to a call fires. A test with a hidden fault therefore passes without
//! exercising that fault, and the user should get a warning. The analysis looks only at the plan. A fault
//! that merely happened to lose its calls to another fault at run time is called *preempted*.

use std::time::Duration;

use strongroom_model::AwsService;

use crate::matching::CallProperty;
use crate::names::fallible_functions;
use crate::plan::{Action, Conditions, Fault, MAX_FAULTS, Plan};

/// The maximum number of functions that a warning lists by name.
const MAX_LISTED_FUNCTIONS: usize = 4;

/// A fault that can't fire for some or all of its functions, whatever calls the application makes.
#[derive(Debug)]
pub(crate) struct HiddenFault {
    /// The index of the hidden fault in the plan.
    pub(crate) fault: usize,
    /// The index of the earlier fault that hits the calls first.
    pub(crate) hidden_by: usize,
    /// The functions for which the fault is hidden.
    functions: Vec<&'static str>,
    /// Whether `functions` covers all functions of the fault, so that the fault can't fire at all.
    is_fully_hidden: bool,
}

/// A fault, with the set of functions whose calls it can hit.
struct Candidate<'a> {
    fault: &'a Fault,
    /// For each of the [`fallible_functions`], whether the fault can hit calls of that function.
    hits: Vec<bool>,
}

impl Plan {
    /// Returns the faults that are certain to be hidden, in the order of the plan. The result has at most
    /// [`MAX_FAULTS`] entries.
    pub(crate) fn hidden_faults(&self) -> Vec<HiddenFault> {
        let candidates: Vec<_> = self.faults.iter().map(Candidate::new).collect();
        (0..candidates.len())
            .flat_map(|index| find_hiding_faults(&candidates, index))
            .take(MAX_FAULTS)
            .collect()
    }

    /// Returns the warning about a hidden fault, including a hint on how to correct the plan.
    pub(crate) fn describe_hidden(&self, hidden: &HiddenFault) -> String {
        let earlier = &self.faults[hidden.hidden_by];
        let later = &self.faults[hidden.fault];
        let functions = if hidden.is_fully_hidden {
            String::new()
        } else {
            format!(" for {}", list_functions(&hidden.functions))
        };

        format!(
            "{} never fires{functions}, because {} hits those calls first: {}",
            self.fault_name(later),
            self.fault_name(earlier),
            self.correction_hint(earlier, later, hidden.is_fully_hidden)
        )
    }

    /// Returns the warning that the fault at `index` hasn't fired, because the fault at `winner_index` has
    /// hit all its calls so far.
    pub(crate) fn describe_preempted(&self, index: usize, winner_index: usize) -> String {
        let fault = &self.faults[index];
        let winner = &self.faults[winner_index];
        let cause = format!(
            "{} hasn't fired, because {} hit its calls first",
            self.fault_name(fault),
            self.fault_name(winner)
        );

        // The advice to swap the two faults is left out where it wouldn't help: an outage takes precedence in
        // either order, and after some swaps `winner` would be the fault that never fires.
        let is_outage = winner.onwards || winner.burst.is_some();
        if is_outage || !can_swap(winner, fault) {
            return cause;
        }
        format!("{cause}: swap them, unless you want that order")
    }

    /// Returns a hint on how to change the plan so that `earlier` no longer hides `later`.
    fn correction_hint(&self, earlier: &Fault, later: &Fault, is_fully_hidden: bool) -> String {
        let can_move_delay = earlier.action.is_none() && later.can_take_delay();

        if can_swap(earlier, later) {
            if can_move_delay {
                let later = self.fault_name(later);
                return format!("swap them, and repeat `delay` in {later} to slow its calls, too");
            }
            return "swap them".to_owned();
        }

        let alternative = if can_move_delay {
            format!("move `delay` into {}", self.fault_name(later))
        } else if !is_fully_hidden {
            format!("list only other functions in {}", self.fault_name(later))
        } else if later.action.is_none() && earlier.can_take_delay() {
            format!("move `delay` into {}", self.fault_name(earlier))
        } else {
            "choose different calls for them, for example with `nth` or `times`".to_owned()
        };
        format!("swapping them would hide the other fault, so {alternative}")
    }

    /// Returns the phrase that identifies a fault in a warning. The line is enough, unless several faults of
    /// an inline list share that line.
    fn fault_name(&self, fault: &Fault) -> String {
        if self.faults.iter().any(|other| other.line == fault.line && other.number != fault.number) {
            return format!("fault {} in line {}", fault.number, fault.line);
        }
        format!("the fault in line {}", fault.line)
    }
}

impl<'a> Candidate<'a> {
    fn new(fault: &'a Fault) -> Self {
        Self { fault, hits: fallible_functions().map(|function| fault.can_hit(function)).collect() }
    }

    /// Returns whether this fault hits every call that `later` would hit, among the functions that both
    /// faults have.
    fn covers(&self, later: &Self) -> bool {
        let earlier = self.fault;
        if !earlier.when.are_implied_by(&later.fault.when) || !earlier.applies_to_all_calls_of(later.fault) {
            return false;
        }
        if earlier.when.probability.is_some_and(|probability| probability < 1.0) {
            return false;
        }

        let Conditions { nth, every, times, .. } = &earlier.when;
        let hits_every_match = nth.is_empty() && every.is_none_or(|every| every == 1) && times.is_none();
        if hits_every_match {
            return true;
        }

        // `nth`, `every` and `times` refer to each fault's own count of matching calls. Their values can be
        // compared only if both faults count the same calls. A burst rules that out, because its fault also
        // counts the calls in the burst.
        let count_same_calls = self.hits == later.hits
            && earlier.burst.is_none()
            && later.fault.when.are_implied_by(&earlier.when)
            && later.fault.applies_to_all_calls_of(earlier);
        count_same_calls && earlier.when.selects_all_calls_of(&later.fault.when)
    }

    /// Returns the functions for which this fault hides `later`, each with its index in
    /// [`fallible_functions`].
    fn hidden_functions(&self, later: &Self) -> Vec<(usize, &'static str)> {
        if !self.covers(later) {
            return Vec::new();
        }

        // If this fault ends before an AWS SDK stops retrying, the later fault hits the remaining retries. In
        // that case, it isn't hidden for AWS operations.
        let hits_all_retries = self.fault.applies_to_retry(u32::MAX, Duration::ZERO);
        fallible_functions()
            .enumerate()
            .filter(|(index, _)| self.hits[*index] && later.hits[*index])
            .filter(|(_, function)| hits_all_retries || AwsService::of(function).is_none())
            .collect()
    }
}

impl Fault {
    /// Returns whether the fault competes with the other faults for calls of `function`.
    fn can_hit(&self, function: &'static str) -> bool {
        // Rate limits are applied before all other faults, and timed events need no call.
        if self.is_rate_limit() || self.is_timed_event() {
            return false;
        }

        let needs_session = self.when.session.is_some() || self.when.idle.is_some();
        let needs_mechanism = !self.when.mechanisms.is_empty();
        self.when.includes_function(function)
            && self.action.as_ref().is_none_or(|action| action.applies_to_function(function))
            && (!needs_session || CallProperty::Session.is_known_for(function))
            && (!needs_mechanism || CallProperty::Mechanism.is_known_for(function))
            && (!self.needs_key() || CallProperty::Key.is_known_for(function))
    }

    fn needs_key(&self) -> bool {
        self.when.key.is_some() || self.action.as_ref().is_some_and(Action::needs_key)
    }

    /// Returns whether a `delay` member could be added to the fault.
    fn can_take_delay(&self) -> bool {
        self.delay.is_none() && self.event().is_none()
    }

    /// Returns whether this fault's action is possible for every call that `other` can hit.
    fn applies_to_all_calls_of(&self, other: &Self) -> bool {
        match &self.action {
            Some(action) if action.needs_key() => other.needs_key(),
            // Only ECDSA can return an unusual signature. This fault therefore covers `other` only if `other`
            // hits nothing but ECDSA calls.
            Some(Action::Answer(answer)) if answer.is_signature() => {
                if matches!(other.action, Some(Action::Answer(other)) if other.is_signature()) {
                    return true;
                }

                let mechanisms = &other.when.mechanisms;
                !mechanisms.is_empty() && mechanisms.iter().all(|kind| answer.suits_mechanism(Some(*kind)))
            }
            _ => true,
        }
    }
}

impl Conditions {
    /// Returns whether every call that meets `other` also meets these conditions. The comparison ignores the
    /// functions and the conditions that count calls.
    fn are_implied_by(&self, other: &Self) -> bool {
        // The pattern lists every field, so that adding a condition causes a compile error here.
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

        let includes_mechanisms = !other.mechanisms.is_empty()
            && other.mechanisms.iter().all(|mechanism| mechanisms.contains(mechanism));
        (mechanisms.is_empty() || includes_mechanisms)
            && (user.is_none() || *user == other.user)
            && (key.is_none() || *key == other.key)
            && (node.is_none() || *node == other.node)
            && (process.is_none() || *process == other.process)
            && (session.is_none() || *session == other.session)
            && idle.is_none_or(|idle| other.idle.is_some_and(|other| idle <= other))
            && from.unwrap_or_default() <= other.from.unwrap_or_default()
            && until.is_none_or(|until| other.until.is_some_and(|other| other <= until))
    }

    /// Returns whether `nth`, `every` and `times` select every call number that `other` can select.
    fn selects_all_calls_of(&self, other: &Self) -> bool {
        let Self { nth, times, .. } = self;
        if other.nth.is_empty() {
            // With `every = n`, `other` selects the calls number n, 2n, 3n and so on. `self` selects them all
            // if its own `every` selects call n, and neither `nth` nor `times` limits it.
            let includes_interval = other.every.is_some_and(|interval| self.every_selects(interval));
            return nth.is_empty() && times.is_none() && includes_interval;
        }

        other.nth.iter().all(|&number| {
            (nth.is_empty() || nth.contains(&number))
                && self.every_selects(number)
                && times.is_none_or(|times| number <= times)
        })
    }
}

/// Finds the earlier faults that hide the fault at `index`. Each hidden function is attributed to the first
/// fault that hides it.
fn find_hiding_faults(candidates: &[Candidate<'_>], index: usize) -> Vec<HiddenFault> {
    let later = &candidates[index];
    let function_count = later.hits.iter().filter(|hits| **hits).count();
    // For each function, whether its calls still reach the later fault.
    let mut is_reachable = later.hits.clone();
    let mut found = Vec::new();

    for (hidden_by, earlier) in candidates[..index].iter().enumerate() {
        if !is_reachable.contains(&true) {
            break;
        }

        let mut functions = Vec::new();
        for (function_index, function) in earlier.hidden_functions(later) {
            if is_reachable[function_index] {
                is_reachable[function_index] = false;
                functions.push(function);
            }
        }

        if !functions.is_empty() {
            let is_fully_hidden = functions.len() == function_count;
            found.push(HiddenFault { fault: index, hidden_by, functions, is_fully_hidden });
        }
    }
    found
}

/// Returns whether the two faults can change places without `later` hiding `earlier` for any function.
fn can_swap(earlier: &Fault, later: &Fault) -> bool {
    Candidate::new(later).hidden_functions(&Candidate::new(earlier)).is_empty()
}

/// Joins function names for a warning, and abbreviates a long list.
fn list_functions(functions: &[&str]) -> String {
    if functions.len() <= MAX_LISTED_FUNCTIONS {
        return functions.join(", ");
    }

    let (listed, omitted) = functions.split_at(MAX_LISTED_FUNCTIONS - 1);
    format!("{} and {} other functions", listed.join(", "), omitted.len())
}

#[cfg(test)]
mod tests;
