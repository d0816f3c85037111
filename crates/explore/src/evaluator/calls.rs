//! The rules that examine the calls of a run, and the queries about calls that other rules share.

use std::collections::{BTreeMap, HashSet};

use strongroom_model::Function;
use strongroom_text::format::pluralize;

use super::{Evaluator, Verdict};
use crate::baseline::Difference;
use crate::recording::{RecordedCall, count_by_site};
use crate::{Effect, Exit, Limit, RunHint, RunResult, Span, functions};

/// The minimum number of calls that must fail after a fault before the failure counts as lasting.
const MIN_LASTING_FAILURES: usize = 3;
/// The minimum number of calls from one call site that count as a loop.
pub(super) const MIN_LOOP_CALLS: usize = 3;
/// A retry storm has more calls than three times the baseline's, plus this margin.
pub(super) const STORM_MARGIN: usize = 50;
/// The shortest gap between two calls that counts as a deliberate delay, in seconds.
const MIN_BACKOFF_SECONDS: f64 = 0.1;
/// The factor by which delays must grow to count as exponential backoff.
const MIN_BACKOFF_FACTOR: f64 = 1.3;

impl Evaluator<'_> {
    /// Returns the index of the first call that the fault hit.
    pub(super) fn fault_index(&self) -> Option<usize> {
        self.run.recording.calls.iter().position(|call| self.is_hit(call))
    }

    /// Returns the first call that the fault hit, and all later calls.
    pub(super) fn since_fault(&self) -> &[RecordedCall] {
        self.fault_index().map_or(&[], |index| &self.run.recording.calls[index..])
    }

    /// Returns the calls since the fault that failed, except cleanup steps and errors that the baseline has,
    /// too.
    pub(super) fn new_failures(&self) -> impl Iterator<Item = &RecordedCall> {
        self.since_fault()
            .iter()
            .filter(|call| call.has_failed() && !call.is_cleanup() && !self.baseline.expects_error(call))
    }

    /// Returns a hint if an AWS SDK may have retried the failed call itself, hiding the fault from the
    /// program.
    pub(super) fn unidentified_retry(&self) -> Option<RunHint> {
        let [fault, next, ..] = self.since_fault() else { return None };
        let has_no_invocation_id = fault.service().is_some() && fault.stack_name.is_none();
        let is_retried = fault.has_failed() && next.is_ok() && next.function == fault.function;
        if !has_no_invocation_id || !is_retried {
            return None;
        }

        Some(RunHint::new(
            "unidentified-retry",
            "A request without an invocation ID was retried. If the SDK did that, the program's error handling \
             wasn't tried: use the SDK's default number of retries",
        ))
    }

    fn is_hit(&self, call: &RecordedCall) -> bool {
        call.is_hit_by(self.plan, self.run.fault_line)
    }

    /// Reports whether a call had its intended effect on the HSM. A call whose reply was lost did.
    pub(super) fn took_effect(&self, call: &RecordedCall) -> bool {
        call.is_ok()
            || (self.failure.effect == Effect::LostReply && self.is_hit(call))
            || self.only_cancels(call)
    }

    /// Reports whether a call only cancels its operation, so that its failure loses no result. If an `Update`
    /// call failed, the operation did have data, and a result was lost.
    fn only_cancels(&self, call: &RecordedCall) -> bool {
        let mut calls = self.run.recording.calls.iter();
        self.baseline.cancellations.contains(&(call.function.clone(), call.nth))
            && !calls.any(|call| call.has_failed() && functions::is_update(&call.function))
    }

    /// Returns the call whose failure the program has probably mishandled.
    pub(super) fn culprit(&self, result: RunResult) -> Option<&RecordedCall> {
        let calls = self.since_fault();

        // In an outage, another thread's call can end before the call that the plan targets.
        self.later_culprit(result)
            .or_else(|| calls.iter().find(|call| self.is_hit(call) && call.function == self.plan.function))
            .or(calls.first())
    }

    /// Looks for a culprit among all calls since the fault. Returns `None` if the targeted call is to blame.
    fn later_culprit(&self, result: RunResult) -> Option<&RecordedCall> {
        let calls = self.since_fault().iter().filter(|call| !call.is_cleanup());
        if result == RunResult::Storm {
            return main_loop(calls.filter(|call| call.is_counted())).next();
        }
        if !self.failure.affects_later_calls() {
            return None;
        }

        let mut failed = calls.filter(|call| call.has_failed());
        match result {
            // Before a deadlock, which calls of other threads fail depends on timing. Finding IDs must not.
            RunResult::Hang if self.run.ended.exit == Exit::Stopped(Limit::Time) && !self.keeps_calling() => {
                None
            }
            RunResult::Crash => failed.next_back(),
            RunResult::Lasting if self.failure.is_outage() => None,
            RunResult::Hang | RunResult::Lasting => {
                main_loop(failed.clone()).next().or_else(|| failed.next())
            }
            _ => failed.next(),
        }
    }

    /// Returns the last failed call in the same thread as `fault`. An outage can start long before the error
    /// that blocks a program, and which calls fail in other threads depends on timing.
    pub(super) fn last_failure_of_thread(&self, fault: &RecordedCall) -> Option<&RecordedCall> {
        self.new_failures().filter(|call| (call.process, call.thread) == (fault.process, fault.thread)).last()
    }

    /// Returns the first call of a retry loop. The result doesn't depend on which call of the loop fails.
    pub(super) fn loop_head(&self) -> Option<&RecordedCall> {
        let calls = self.since_fault().iter().filter(|call| !call.is_cleanup());
        let sites: Vec<_> = main_loop(calls).map(RecordedCall::site).collect();
        self.run.recording.calls.iter().find(|call| sites.contains(&call.site()))
    }

    /// Returns the calls, except cleanup steps, that started after the fault had ended.
    fn calls_after_fault(&self, fault_index: usize) -> impl Iterator<Item = &RecordedCall> {
        let calls = &self.run.recording.calls;
        let last_affected = calls.iter().rposition(|call| match self.failure.span {
            Span::Burst => self.is_hit(call),
            Span::Time(_) => call.result == "CKR_TOKEN_NOT_PRESENT",
            Span::Call | Span::UntilRestored | Span::Run => false,
        });
        let last_affected = last_affected.unwrap_or(fault_index).max(fault_index);

        let fault = &calls[fault_index];
        let fault_seconds = if let Span::Time(time) = self.failure.span { time.as_secs_f64() } else { 0.0 };
        calls[last_affected + 1..]
            .iter()
            .filter(move |call| fault.seconds_until(call) >= fault_seconds && !call.is_cleanup())
    }

    /// Returns how many times the baseline produces each result.
    fn needed_results(&self) -> BTreeMap<&'static str, usize> {
        let mut needed = BTreeMap::<&str, usize>::new();
        for (function, count) in &self.baseline.successes {
            if let Some(result) = functions::result_of(function) {
                *needed.entry(result).or_default() += count;
            }
        }
        needed
    }

    /// Reports whether every function, except cleanup steps, succeeded at least as often as in the baseline.
    pub(super) fn has_done_all_work(&self) -> bool {
        let successes = self.run.recording.count_by_function(|call| self.took_effect(call));
        let mut needed = self.baseline.successes.iter().filter(|(function, _)| !functions::closes(function));
        needed.all(|(function, needed)| successes.get(function).is_some_and(|count| count >= needed))
    }

    /// Returns a difference for each result that the command obtained less often than the baseline did.
    pub(super) fn missing_results(&self) -> Vec<Difference> {
        let recording = &self.run.recording;

        // If the command's calls vary and none of them failed, a missing result isn't caused by the fault.
        let calls_vary = self.baseline.calls_vary();
        if calls_vary && recording.first_failure().is_none() {
            return Vec::new();
        }

        // A test that expects an error also passes with the injected error, and skips its remaining calls.
        let test = self.fault_index().and_then(|index| recording.test_of(index));
        if test.is_some_and(|test| self.baseline.tests_with_errors.contains(test)) {
            return Vec::new();
        }

        self.needed_results()
            .into_iter()
            .filter_map(|(result, needed)| self.missing_result(result, needed, &recording.calls))
            .map(|difference| difference.uncertain_if(calls_vary))
            .collect()
    }

    /// Returns a difference if the fault kept `calls`, which belong to a command or a request, from producing
    /// a result `needed` times. A retry restores the count, but a later call for another purpose doesn't.
    pub(super) fn missing_result<'c>(
        &self,
        result: &str,
        needed: usize,
        calls: impl IntoIterator<Item = &'c RecordedCall>,
    ) -> Option<Difference> {
        let calls: Vec<_> = calls.into_iter().filter(|call| call.is_counted()).collect();
        let attempts: Vec<_> = calls.iter().copied().filter(|call| call.produces() == Some(result)).collect();
        let obtained = attempts.iter().filter(|call| self.took_effect(call)).count();
        if obtained >= needed {
            return None;
        }

        // The program may compute a result that needs no HSM in software. Such a result only counts as
        // missing if one of its own calls failed.
        let needs_hsm = functions::needs_hsm(result);
        let is_missing = match attempts.last() {
            None => needs_hsm,
            Some(last) if !self.took_effect(last) && !is_negative_verification(last) => true,
            // A lower count proves nothing if the count also varies between the baselines.
            Some(_) if self.baseline.varying_results.contains(result) => false,
            Some(_) if needs_hsm => calls.iter().any(|call| self.failed_due_to_fault(call)),
            Some(_) => attempts.iter().any(|call| self.failed_due_to_fault(call)),
        };
        if !is_missing {
            return None;
        }

        let text = if obtained == 0 {
            format!("{result} never succeeded")
        } else {
            format!("{result} succeeded only {obtained} of {needed} times")
        };
        Some(Difference::new(text, format!("no {result}")))
    }

    /// Reports whether the fault, directly or indirectly, kept a call from doing its work.
    fn failed_due_to_fault(&self, call: &RecordedCall) -> bool {
        call.has_failed()
            && !self.took_effect(call)
            && !call.is_cleanup()
            && (self.is_hit(call) || !self.baseline.expects_error(call))
    }

    /// Returns the calls that show whether the command recovers from the fault.
    ///
    /// If the command reports failure, processes that started after the fault are ignored. They fail only
    /// because the failed step didn't produce their input.
    fn recovery_calls(&self, fault_index: usize) -> impl Iterator<Item = &RecordedCall> {
        let mut ignored_processes = HashSet::new();
        if !self.run.ended.is_success() {
            let (before, after) = self.run.recording.calls.split_at(fault_index + 1);
            let initializations = after.iter().filter(|call| call.is(Function::C_Initialize));
            ignored_processes.extend(initializations.map(|call| call.process));
            for call in before {
                ignored_processes.remove(&call.process);
            }
        }

        self.calls_after_fault(fault_index).filter(move |call| !ignored_processes.contains(&call.process))
    }

    /// Detects a command that continues after a temporary fault, but whose calls keep failing.
    pub(super) fn keeps_failing(&self) -> Option<Verdict> {
        if self.failure.span == Span::Run {
            return None;
        }
        let fault_index = self.fault_index()?;

        let calls = &self.run.recording.calls[..=fault_index];
        let fault = &calls[fault_index];
        let done = calls.iter().filter(|call| call.is_counted() && call.function == fault.function).count();
        let remaining = self.baseline.successes.get(&fault.function)?.checked_sub(done)?;
        if remaining < MIN_LASTING_FAILURES {
            return None;
        }

        // A few failures may just be the retries of a command that then gives up. So at least half of the
        // remaining work must fail.
        let (function, failed, code) = self.longest_failure_streak(fault_index)?;
        let baseline_failures = self.baseline.failures.get(function).copied().unwrap_or_default();
        if failed < baseline_failures + MIN_LASTING_FAILURES.max(remaining.div_ceil(2)) {
            return None;
        }

        Some(self.lasting_finding(format!(
            "the fault is over, but the next {failed} calls of {function} fail ({code}), and none succeeds"
        )))
    }

    /// Finds the function with the most failures since its last success. Returns its name, the number of
    /// failures, and the last return code.
    fn longest_failure_streak(&self, fault_index: usize) -> Option<(&str, usize, &str)> {
        let mut streaks = BTreeMap::<&str, (usize, &str)>::new();
        for call in self.recovery_calls(fault_index) {
            if call.has_failed() {
                let (length, code) = streaks.entry(&call.function).or_default();
                *length += 1;
                *code = &call.result;
            } else if call.is_counted() {
                streaks.remove(call.function.as_str());
            }
        }

        let (function, (length, code)) = streaks.into_iter().max_by_key(|(_, (length, _))| *length)?;
        Some((function, length, code))
    }

    /// Detects a command that finishes its loop after a temporary fault, but never obtains its result again.
    /// This can happen without any failed call, for example if the search for a key keeps finding nothing.
    pub(super) fn never_works_again(&self) -> Option<Verdict> {
        if self.failure.span == Span::Run || self.run.ended.is_success() {
            return None;
        }
        let fault_index = self.fault_index()?;

        // A command that gives up and deletes its keys also searches for them, which would look like its
        // loop.
        let (before, after) = self.run.recording.calls.split_at(fault_index);
        if after.iter().any(|call| call.is_ok() && functions::changes(&call.function)) {
            return None;
        }

        for (result, needed) in self.needed_results() {
            let remaining = needed.saturating_sub(count_successes(before, result));
            let Some(iterations) = self.iterations_after_fault(fault_index, result, needed) else { continue };

            // The command must have attempted at least three quarters of its remaining iterations.
            let finishes_loop = remaining > MIN_LASTING_FAILURES && 4 * iterations >= 3 * remaining;
            if finishes_loop && count_successes(after, result) == 0 {
                return Some(self.lasting_finding(format!(
                    "the fault is over and it keeps running, but {result} never succeeds again, \
                     instead of {remaining} times"
                )));
            }
        }
        None
    }

    /// Estimates how often the loop that produces `result` ran after the fault. In the baseline, the loop
    /// runs `needed` times. Returns `None` if the baseline has no such loop.
    fn iterations_after_fault(&self, fault_index: usize, result: &str, needed: usize) -> Option<usize> {
        let estimates = self.baseline.loops.get(result)?.iter().filter_map(|function| {
            let calls_per_iteration = (self.baseline.successes.get(function)? / needed).max(1);
            let calls = self
                .recovery_calls(fault_index)
                .filter(|call| call.is_counted() && call.function == *function);
            Some(calls.count() / calls_per_iteration)
        });
        estimates.max()
    }

    fn lasting_finding(&self, text: String) -> Verdict {
        let difference =
            Difference::new(text, "calls go on failing").uncertain_if(self.baseline.calls_vary());
        Verdict::finding(RunResult::Lasting, "", difference)
    }

    /// Reports whether the last three delays between calls grew exponentially.
    pub(super) fn backs_off(&self) -> bool {
        let gaps = self.run.recording.calls.windows(2).map(|pair| pair[0].seconds_until(&pair[1]));
        let delays: Vec<f64> = gaps.filter(|seconds| *seconds > MIN_BACKOFF_SECONDS).collect();

        let [.., first, second, third] = delays[..] else { return false };
        second > MIN_BACKOFF_FACTOR * first && third > MIN_BACKOFF_FACTOR * second
    }

    /// Detects a command that makes far more calls than the baseline.
    pub(super) fn retry_storm(&self) -> Option<Verdict> {
        let calls = self.run.recording.len();
        if calls <= self.storm_threshold() {
            return None;
        }

        // A command whose calls vary can make many calls without a fault, so it must also have many failures.
        if self.baseline.calls_vary() && self.run.recording.failed_calls() < STORM_MARGIN {
            return None;
        }

        let text = format!("{} instead of {}", pluralize(calls, "call"), self.baseline.calls);
        Some(Verdict::finding(RunResult::Storm, "", Difference::new(text, "too many calls")))
    }

    /// Returns the highest number of calls that isn't a retry storm.
    pub(super) const fn storm_threshold(&self) -> usize {
        3 * self.baseline.calls + STORM_MARGIN
    }

    /// Reports whether a command that was killed was still making calls about halfway through its running
    /// time.
    pub(super) fn keeps_calling(&self) -> bool {
        let calls = &self.run.recording.calls;
        let calling_seconds =
            calls.first().zip(calls.last()).map_or(0.0, |(first, last)| first.seconds_until(last));
        let extra_seconds = self.run.ended.seconds - self.baseline.seconds;
        calling_seconds > extra_seconds.max(self.baseline.seconds) / 2.0
    }
}

/// Finds the loop that makes most of these calls, and returns one call from each of its call sites. A site
/// belongs to the loop if it has more than two thirds as many calls as the busiest site, so the result
/// doesn't depend on where in the loop the fault started or the run ended.
fn main_loop<'a>(calls: impl Iterator<Item = &'a RecordedCall>) -> impl Iterator<Item = &'a RecordedCall> {
    let sites = count_by_site(calls);
    let max = sites.iter().map(|(count, _)| *count).max().unwrap_or(0);

    sites
        .into_iter()
        .filter(move |(count, _)| max >= MIN_LOOP_CALLS && 3 * count > 2 * max)
        .map(|(_, call)| call)
}

fn count_successes(calls: &[RecordedCall], result: &str) -> usize {
    calls.iter().filter(|call| call.is_counted() && call.is_ok() && call.produces() == Some(result)).count()
}

/// Reports whether a call found a signature or MAC to be invalid. Such an error is the verification's result.
fn is_negative_verification(call: &RecordedCall) -> bool {
    ["CKR_SIGNATURE_INVALID", "KMSInvalidSignatureException", "KMSInvalidMacException"]
        .contains(&call.result.as_str())
}
