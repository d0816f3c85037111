//! The rules that look at the calls of a run.

use std::collections::{BTreeMap, HashSet};

use super::Case;
use crate::baseline::Difference;
use crate::recording::RecordedCall;
use crate::report::count;
use crate::{Effect, Exit, Limit, RunResult, Span, Suspicion, functions};

/// From how many failed calls on a failure lasts.
const LASTING: usize = 3;
/// So many calls from one place are a loop.
pub(super) const MIN_LOOP_CALLS: usize = 3;
/// A storm has more calls than three times the baseline's and this number.
pub(super) const STORM: usize = 50;

impl Case<'_> {
    /// Returns the place of the first call that the fault happened to.
    pub(super) fn fault(&self) -> Option<usize> {
        self.run.recording.calls.iter().position(|call| self.is_fault(call))
    }

    /// Returns that call and all later ones.
    pub(super) fn since_fault(&self) -> &[RecordedCall] {
        self.fault().map_or(&[], |at| &self.run.recording.calls[at..])
    }

    /// Returns those of them that fail in a way that the baseline doesn't, and that a program can't ignore.
    pub(super) fn new_failures(&self) -> impl Iterator<Item = &RecordedCall> {
        self.since_fault().iter().filter(|call| {
            call.has_failed() && !functions::closes(&call.function) && !self.baseline.has_result_of(call)
        })
    }

    /// Returns a hint if an SDK's own retry may have kept the fault from the program.
    pub(super) fn unidentified_retry(&self) -> Option<Suspicion> {
        let [fault, next, ..] = self.since_fault() else { return None };
        let is_anonymous = fault.service().is_some() && fault.stack_name.is_none();
        if !is_anonymous || !fault.has_failed() || !next.is_ok() || next.function != fault.function {
            return None;
        }

        Some(Suspicion::new(
            "unidentified-retry",
            "A request without an invocation ID was retried. If the SDK did that, the program's error handling \
             wasn't tried: use the SDK's default number of retries",
        ))
    }

    fn is_fault(&self, call: &RecordedCall) -> bool {
        call.is_fault_of(self.plan, self.run.fault_line)
    }

    /// Reports whether the HSM did what a call asked for. It did if only the reply was lost.
    pub(super) fn has_worked(&self, call: &RecordedCall) -> bool {
        call.is_ok()
            || (self.failure.effect == Effect::LostReply && self.is_fault(call))
            || self.only_cancels(call)
    }

    /// Reports whether a failed call had no result to give. After a failed update, its operation had one.
    fn only_cancels(&self, call: &RecordedCall) -> bool {
        self.baseline.cancellations.contains(&(call.function.clone(), call.nth))
            && !self
                .run
                .recording
                .calls
                .iter()
                .any(|call| call.has_failed() && functions::takes_part(&call.function))
    }

    /// Returns the call whose failure the program has probably mishandled.
    pub(super) fn culprit(&self, result: RunResult) -> Option<&RecordedCall> {
        let calls = self.since_fault();
        let mut failed = calls.iter().filter(|call| call.has_failed() && !functions::closes(&call.function));
        let found = match result {
            RunResult::Storm => most_repeated(
                calls.iter().filter(|call| call.nth.is_some() && !functions::closes(&call.function)),
            )
            .next(),
            _ if !self.failure.lingers() => None,
            // Which calls of other threads fail before a deadlock is a race, and ids must not depend on it.
            RunResult::Hang
                if self.run.ended.exit == Exit::Stopped(Limit::Time) && !self.goes_on_calling() =>
            {
                None
            }
            RunResult::Crash => failed.next_back(),
            RunResult::Lasting if self.failure.is_outage() => None,
            RunResult::Hang | RunResult::Lasting => {
                most_repeated(failed.clone()).next().or_else(|| failed.next())
            }
            _ => failed.next(),
        };
        // In an outage, another thread's call can end before the one that the plan names.
        let planned = || calls.iter().find(|call| self.is_fault(call) && call.function == self.plan.function);
        found.or_else(planned).or(calls.first())
    }

    /// Returns the last call that failed in the fault's thread. An outage can begin long before the error
    /// that blocks a program, and which calls of other threads fail is a race.
    pub(super) fn last_failure_of_thread(&self, fault: &RecordedCall) -> Option<&RecordedCall> {
        self.new_failures().filter(|call| (call.process, call.thread) == (fault.process, fault.thread)).last()
    }

    /// Returns the first call of a retry loop. It's the same whichever of the loop's calls fails.
    pub(super) fn loop_head(&self) -> Option<&RecordedCall> {
        let repeated =
            most_repeated(self.since_fault().iter().filter(|call| !functions::closes(&call.function)));
        let sites: Vec<_> = repeated.map(RecordedCall::site).collect();
        self.run.recording.calls.iter().find(|call| sites.contains(&call.site()))
    }

    /// Returns the calls that began when the HSM worked again.
    fn after_fault(&self, at: usize) -> impl Iterator<Item = &RecordedCall> {
        let calls = &self.run.recording.calls;
        let is_part = |call: &RecordedCall| match self.failure.span {
            Span::Burst => self.is_fault(call),
            Span::Time(_) => call.result == "CKR_TOKEN_NOT_PRESENT",
            Span::Call | Span::UntilRestored | Span::Run => false,
        };
        let end = calls.iter().rposition(is_part).unwrap_or(at).max(at);
        let lasts = if let Span::Time(time) = self.failure.span { time.as_secs_f64() } else { 0.0 };
        let later = calls[end + 1..].iter().filter(move |call| calls[at].seconds_until(call) >= lasts);
        later.filter(|call| !functions::closes(&call.function))
    }

    /// Returns how often the baseline obtains each result.
    fn needed_results(&self) -> BTreeMap<&'static str, usize> {
        let mut needed = BTreeMap::<&str, usize>::new();
        for (function, count) in &self.baseline.successes {
            if let Some(result) = functions::result_of(function) {
                *needed.entry(result).or_default() += count;
            }
        }
        needed
    }

    /// Reports whether every function that matters has succeeded as often as in the baseline.
    pub(super) fn has_done_all_work(&self) -> bool {
        let successes = self.run.recording.tally(|call| self.has_worked(call));
        let mut needed = self.baseline.successes.iter().filter(|(function, _)| !functions::closes(function));
        needed.all(|(function, count)| successes.get(function).is_some_and(|has| has >= count))
    }

    /// Returns the results that the command can't have.
    pub(super) fn results_never_obtained(&self) -> Vec<Difference> {
        // A command whose calls vary can leave one out by itself.
        let calls_vary = self.baseline.outline.is_none();
        if calls_vary && self.run.recording.first_failure().is_none() {
            return Vec::new();
        }

        // A test that expects an error also passes with ours, and skips the rest of its calls.
        let test = self.fault().and_then(|at| self.run.recording.test_of(at));
        if test.is_some_and(|test| self.baseline.tests_with_errors.contains(test)) {
            return Vec::new();
        }

        let needed = self.needed_results().into_iter();
        let lacking =
            needed.filter_map(|(result, count)| self.lacking(result, count, &self.run.recording.calls));
        lacking.map(|difference| difference.uncertain_if(calls_vary)).collect()
    }

    /// Finds out whether the calls of a command or a request lack a result that it needs so many times. A
    /// retry makes up for a failed call, so it restores the count. A later call for another purpose doesn't.
    pub(super) fn lacking<'c>(
        &self,
        result: &str,
        needed: usize,
        calls: impl IntoIterator<Item = &'c RecordedCall>,
    ) -> Option<Difference> {
        let calls: Vec<_> = calls.into_iter().filter(|call| call.nth.is_some()).collect();
        let gives_result = |call: &RecordedCall| functions::result_of(&call.function) == Some(result);
        let obtained = calls.iter().filter(|call| gives_result(call) && self.has_worked(call)).count();
        if obtained >= needed {
            return None;
        }

        // The program may compute other results itself, if none of their calls has failed.
        let needs_hsm = functions::needs_hsm(result);
        let is_lacking = match calls.iter().rfind(|call| gives_result(call)) {
            None => needs_hsm,
            Some(last) if !self.has_worked(last) && !is_answer(last) => true,
            // A count that varies by itself proves nothing.
            Some(_) if self.baseline.varying_results.contains(result) => false,
            Some(_) => calls.iter().any(|call| (needs_hsm || gives_result(call)) && self.is_setback(call)),
        };
        if !is_lacking {
            return None;
        }

        let text = if obtained == 0 {
            format!("{result} never succeeded")
        } else {
            format!("{result} succeeded only {obtained} of {needed} times")
        };
        Some(Difference::new(text, format!("no {result}")))
    }

    /// Reports whether the fault has kept a call from doing its work.
    fn is_setback(&self, call: &RecordedCall) -> bool {
        call.has_failed()
            && !self.has_worked(call)
            && !functions::closes(&call.function)
            && (self.is_fault(call) || !self.baseline.has_result_of(call))
    }

    /// Returns the calls after a fault that show whether the command recovers. If it reports its failure,
    /// programs that have started since don't count: they only lack what the failed step should have made.
    fn recovery(&self, at: usize) -> impl Iterator<Item = &RecordedCall> {
        let (before, after) = self.run.recording.calls.split_at(at + 1);
        let starts =
            after.iter().filter(|call| call.function == "C_Initialize" && !self.run.ended.is_success());
        let mut later: HashSet<u64> = starts.map(|call| call.process).collect();
        for call in before {
            later.remove(&call.process);
        }

        self.after_fault(at).filter(move |call| !later.contains(&call.process))
    }

    /// Finds a command that goes on with its work after a single fault, and fails at all of it.
    pub(super) fn lasting(&self) -> Option<Difference> {
        let calls = &self.run.recording.calls;
        let at = self.fault().filter(|_| self.failure.span != Span::Run)?;
        let fault = &calls[at];
        let done =
            calls[..=at].iter().filter(|call| call.nth.is_some() && call.function == fault.function).count();
        let remaining = self
            .baseline
            .successes
            .get(&fault.function)?
            .checked_sub(done)
            .filter(|left| *left >= LASTING)?;
        // The failures of each function since its last success.
        let mut failures = BTreeMap::<&str, (usize, &str)>::new();
        for call in self.recovery(at) {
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

    /// Finds a command that goes through the rest of its loop after a fault, and never obtains its result
    /// again. No call needs to fail for that: a search can find nothing.
    pub(super) fn never_works_again(&self) -> Option<Difference> {
        let at = self.fault().filter(|_| self.failure.span != Span::Run && !self.run.ended.is_success())?;
        let (before, after) = self.run.recording.calls.split_at(at);
        // A command that gives up and cleans up searches for its keys, too.
        if after.iter().any(|call| call.is_ok() && functions::changes(&call.function)) {
            return None;
        }
        self.needed_results().into_iter().find_map(|(result, needed)| {
            let obtains = |call: &&RecordedCall| {
                call.nth.is_some() && call.is_ok() && functions::result_of(&call.function) == Some(result)
            };
            let remaining = needed.saturating_sub(before.iter().filter(obtains).count());
            let rounds = self.baseline.loops.get(result)?.iter().filter_map(|function| {
                let calls = self.recovery(at).filter(|call| call.nth.is_some() && call.function == *function);
                Some(calls.count() / (self.baseline.successes.get(function)? / needed).max(1))
            });
            let goes_on = remaining > LASTING && 4 * rounds.max()? >= 3 * remaining;
            (goes_on && !after.iter().any(|call| obtains(&call))).then(|| {
                let text = format!(
                    "the fault is over and it keeps running, but {result} never succeeds again, \
                     instead of {remaining} times"
                );
                Difference::new(text, "calls go on failing").uncertain_if(self.baseline.outline.is_none())
            })
        })
    }

    /// Reports whether the last three pauses between the calls have grown.
    pub(super) fn backs_off(&self) -> bool {
        let pauses = self.run.recording.calls.windows(2).map(|pair| pair[0].seconds_until(&pair[1]));
        let pauses: Vec<f64> = pauses.filter(|seconds| *seconds > 0.1).collect();
        matches!(pauses[..], [.., first, second, third] if second > 1.3 * first && third > 1.3 * second)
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

/// Returns a call from each site of the loop that makes most of these calls, if there is one. They are the
/// same wherever in the loop the fault began and the run ended.
fn most_repeated<'a>(
    calls: impl Iterator<Item = &'a RecordedCall>,
) -> impl Iterator<Item = &'a RecordedCall> {
    let mut sites = BTreeMap::new();
    calls.for_each(|call| sites.entry(call.site()).or_insert((0, call)).0 += 1);
    let most = sites.values().map(|(count, _)| *count).max().unwrap_or(0);
    sites
        .into_values()
        .filter(move |(count, _)| most >= MIN_LOOP_CALLS && 3 * count > 2 * most)
        .map(|(_, call)| call)
}

/// Reports whether a call that didn't succeed has told the program what it wanted to know.
fn is_answer(call: &RecordedCall) -> bool {
    ["CKR_SIGNATURE_INVALID", "KMSInvalidSignatureException", "KMSInvalidMacException"]
        .contains(&&*call.result)
}
