//! The rules that look at the calls of a run.

use std::collections::BTreeMap;

use super::Case;
use crate::baseline::Difference;
use crate::catalogue::REMOVAL;
use crate::recording::Call;
use crate::report::count;
use crate::{FailureKind, functions};

/// From how many failed calls on a failure lasts.
const LASTING: usize = 3;
/// A storm has more calls than three times the baseline's and this number.
const STORM: usize = 50;

impl Case<'_> {
    /// Returns the place of the first call that the fault happened to.
    pub(super) fn fault(&self) -> Option<usize> {
        self.run.recording.calls.iter().position(|call| self.is_fault(call))
    }

    fn is_fault(&self, call: &Call) -> bool {
        call.is_fault_of(self.plan, self.run.fault_line)
    }

    /// Reports whether the HSM did what a call asked for. It did if only the reply was lost.
    fn has_worked(&self, call: &Call) -> bool {
        call.is_ok() || (self.plan.failure == FailureKind::LostReply && self.is_fault(call))
    }

    /// Reports whether every function that matters has succeeded as often as in the baseline.
    pub(super) fn has_done_all_work(&self) -> bool {
        let successes = self.run.recording.tally(|call| self.has_worked(call));
        let mut needed = self.baseline.successes.iter().filter(|(function, _)| !functions::closes(function));
        needed.all(|(function, count)| successes.get(function).is_some_and(|has| has >= count))
    }

    /// Returns the results that the command can't have: a call failed, and no later call did the same.
    pub(super) fn results_never_obtained(&self) -> Vec<Difference> {
        let mut needed = BTreeMap::<&str, usize>::new();
        for (function, count) in &self.baseline.successes {
            if let Some(result) = functions::result_of(function) {
                *needed.entry(result).or_default() += count;
            }
        }
        // A command whose calls vary can leave one out by itself.
        let has_cause = self.baseline.outline.is_some() || self.run.recording.last_failure().is_some();
        let differences = needed.into_iter().filter_map(|(result, needed)| {
            let of_result =
                |call: &&Call| call.nth.is_some() && functions::result_of(&call.function) == Some(result);
            let calls: Vec<&Call> = self.run.recording.calls.iter().filter(of_result).collect();
            let obtained = calls.iter().filter(|call| self.has_worked(call)).count();
            // Without a failed call, the command may have computed the result itself.
            let is_lacking = calls
                .last()
                .map_or(functions::needs_hsm(result), |last| !self.has_worked(last) && !is_answer(last));
            let text = if obtained == 0 {
                format!("{result} never succeeded")
            } else {
                format!("{result} failed, and no later one succeeded")
            };
            (obtained < needed && is_lacking && has_cause).then(|| {
                Difference::new(text, format!("no {result}")).uncertain_if(self.baseline.outline.is_none())
            })
        });
        differences.collect()
    }

    /// Finds a command that goes on with its work after a single fault, and fails at all of it.
    pub(super) fn lasting(&self) -> Option<Difference> {
        let calls = &self.run.recording.calls;
        let at = self.fault().filter(|_| !self.plan.failure.is_permanent())?;
        let fault = &calls[at];
        let done =
            calls[..=at].iter().filter(|call| call.nth.is_some() && call.function == fault.function).count();
        let remaining = self
            .baseline
            .successes
            .get(&fault.function)?
            .checked_sub(done)
            .filter(|left| *left >= LASTING)?;
        let lasts = if self.plan.failure == FailureKind::Removed { REMOVAL.as_secs_f64() } else { 0.0 };
        let later = calls[at + 1..]
            .iter()
            .filter(|call| fault.seconds_until(call) >= lasts && !functions::closes(&call.function));
        // The failures of each function since its last success.
        let mut failures = BTreeMap::<&str, (usize, &str)>::new();
        for call in later {
            if call.has_failed() {
                let (count, code) = failures.entry(&call.function).or_default();
                (*count, *code) = (*count + 1, &call.result);
            } else if call.nth.is_some() {
                failures.remove(call.function.as_str());
            }
        }
        let (function, (failed, code)) = failures.into_iter().max_by_key(|(_, (count, _))| *count)?;
        let usual = self.baseline.failures.get(function).copied().unwrap_or_default();
        // Fewer failures are the attempts of a command that then gives up.
        (failed >= usual + LASTING.max(remaining.div_ceil(2))).then(|| {
            let text = format!("the fault is over, but the next {failed} calls of {function} fail ({code}), and none succeeds");
            Difference::new(text, "calls go on failing").uncertain_if(self.baseline.outline.is_none())
        })
    }

    pub(super) fn storm(&self) -> Option<Difference> {
        let (calls, usual) = (self.run.recording.len(), self.baseline.calls);
        let failed = self.run.recording.calls.iter().filter(|call| call.has_failed()).count();
        // A command whose calls vary can make many by itself.
        let is_storm = calls > 3 * usual + STORM && (self.baseline.outline.is_some() || failed >= STORM);
        is_storm.then(|| {
            Difference::new(format!("{} instead of {usual}", count(calls, "call")), "too many calls")
        })
    }

    /// Reports whether a command that didn't end still made calls in the second half of its time.
    pub(super) fn goes_on_calling(&self) -> bool {
        let calls = &self.run.recording.calls;
        let span = calls.first().zip(calls.last()).map_or(0.0, |(first, last)| first.seconds_until(last));
        span > (self.run.ended.seconds - self.baseline.seconds).max(self.baseline.seconds) / 2.0
    }
}

/// Reports whether a call that didn't succeed has told the program what it wanted to know.
fn is_answer(call: &Call) -> bool {
    call.result == "CKR_SIGNATURE_INVALID"
}
