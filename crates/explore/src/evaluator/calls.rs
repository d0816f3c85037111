//! The rules that examine the calls of a run, and the queries about calls that other rules share.
//!
//! The *baseline* is the command's behavior without faults. A *product* is something that the command needs
//! from the HSM, such as a signature, and is named after its function: `C_Sign`.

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
/// A retry storm has more than this many times the baseline's calls, plus [`STORM_MARGIN`].
const STORM_FACTOR: usize = 3;
/// The number of additional calls that a command may always make without counting as a retry storm.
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

    /// Returns the failed calls since the fault, except cleanup steps and errors that also occur in the
    /// baseline.
    pub(super) fn new_failures(&self) -> impl Iterator<Item = &RecordedCall> {
        self.since_fault()
            .iter()
            .filter(|call| call.has_failed() && !call.is_cleanup() && !self.baseline.expects_error(call))
    }

    /// Returns a hint if the failed call was retried, and it's unknown whether the program or its AWS SDK did
    /// that. A retry by the SDK would have hidden the fault from the program.
    pub(super) fn unidentified_retry(&self) -> Option<RunHint> {
        let [hit, next, ..] = self.since_fault() else { return None };
        // For an AWS call, `stack_name` is the invocation ID, by which an SDK's retries are recognized.
        let has_no_invocation_id = hit.service().is_some() && hit.stack_name.is_none();
        let is_retried = hit.has_failed() && next.is_ok() && next.function == hit.function;
        if !has_no_invocation_id || !is_retried {
            return None;
        }

        Some(RunHint::new(
            "unidentified-retry",
            "A request without an invocation ID was retried. If the SDK made that retry, the program's own \
             error handling wasn't tested. Use the SDK's default number of retries",
        ))
    }

    fn is_hit(&self, call: &RecordedCall) -> bool {
        call.is_hit_by(self.plan, self.run.fault_line)
    }

    /// Reports whether a call had its intended effect on the HSM. That includes a call whose reply was lost.
    pub(super) fn took_effect(&self, call: &RecordedCall) -> bool {
        call.is_ok()
            || (self.fault_spec.effect == Effect::LostReply && self.is_hit(call))
            || self.only_cancels(call)
    }

    /// Reports whether a call only cancels its operation, so that its failure loses no product.
    ///
    /// If any `Update` call of the run failed, no call counts as a mere cancellation, because that operation
    /// had data and its product was lost.
    fn only_cancels(&self, call: &RecordedCall) -> bool {
        let mut calls = self.run.recording.calls.iter();
        self.baseline.cancellations.contains(&(call.function.clone(), call.nth))
            && !calls.any(|call| call.has_failed() && functions::is_update(&call.function))
    }

    /// Returns the call whose failure the program has probably mishandled.
    pub(super) fn culprit(&self, result: RunResult) -> Option<&RecordedCall> {
        let calls = self.since_fault();

        // Prefer the targeted function to the first call that the fault hit. An outage also hits other
        // threads, and their calls can be recorded before the targeted call.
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
        if !self.fault_spec.affects_later_calls() {
            return None;
        }

        let mut failed = calls.filter(|call| call.has_failed());
        match result {
            // This is a deadlock. Blame the targeted call, because it depends on timing which calls of other
            // threads fail, and finding IDs must be reproducible.
            RunResult::Hang if self.run.ended.exit == Exit::Stopped(Limit::Time) && !self.keeps_calling() => {
                None
            }
            RunResult::Crash => failed.next_back(),
            RunResult::Lasting if self.fault_spec.is_outage() => None,
            RunResult::Hang | RunResult::Lasting => {
                main_loop(failed.clone()).next().or_else(|| failed.next())
            }
            _ => failed.next(),
        }
    }

    /// Returns the last failed call in the thread that made the call `hit`.
    ///
    /// The last failure is the one that blocks a program, because an outage can start long before. Other
    /// threads are ignored, because their failures depend on timing.
    pub(super) fn last_failure_of_thread(&self, hit: &RecordedCall) -> Option<&RecordedCall> {
        self.new_failures().filter(|call| (call.process, call.thread) == (hit.process, hit.thread)).last()
    }

    /// Returns the first call of a retry loop. It's the same call no matter where in the loop the fault hit.
    pub(super) fn loop_head(&self) -> Option<&RecordedCall> {
        let calls = self.since_fault().iter().filter(|call| !call.is_cleanup());
        let sites: Vec<_> = main_loop(calls).map(RecordedCall::site).collect();
        self.run.recording.calls.iter().find(|call| sites.contains(&call.site()))
    }

    /// Returns the calls, except cleanup steps, that started after the fault had ended.
    fn calls_after_fault(&self, fault_index: usize) -> impl Iterator<Item = &RecordedCall> {
        let calls = &self.run.recording.calls;
        let last_affected = calls.iter().rposition(|call| match self.fault_spec.span {
            Span::Burst => self.is_hit(call),
            Span::Time(_) => call.result == "CKR_TOKEN_NOT_PRESENT",
            Span::Call | Span::UntilRestored | Span::Run => false,
        });
        let last_affected = last_affected.unwrap_or(fault_index).max(fault_index);

        let hit = &calls[fault_index];
        let fault_seconds =
            if let Span::Time(time) = self.fault_spec.span { time.as_secs_f64() } else { 0.0 };
        calls[last_affected + 1..]
            .iter()
            .filter(move |call| hit.seconds_until(call) >= fault_seconds && !call.is_cleanup())
    }

    /// Returns how many of each product the baseline obtains.
    fn needed_products(&self) -> BTreeMap<&'static str, usize> {
        let mut needed = BTreeMap::<&str, usize>::new();
        for (function, count) in &self.baseline.success_counts {
            if let Some(product) = functions::product_of(function) {
                *needed.entry(product).or_default() += count;
            }
        }
        needed
    }

    /// Reports whether every function, except cleanup steps, succeeded at least as often as in the baseline.
    pub(super) fn has_done_all_work(&self) -> bool {
        let successes = self.run.recording.count_by_function(|call| self.took_effect(call));
        let mut needed =
            self.baseline.success_counts.iter().filter(|(function, _)| !functions::is_cleanup(function));
        needed.all(|(function, needed)| successes.get(function).is_some_and(|count| count >= needed))
    }

    /// Returns a difference for each product that the command obtained fewer times than the baseline did.
    pub(super) fn missing_products(&self) -> Vec<Difference> {
        let recording = &self.run.recording;

        // If the command's calls vary and none of them failed, chance explains a missing product.
        let calls_vary = self.baseline.calls_vary();
        if calls_vary && recording.first_failure().is_none() {
            return Vec::new();
        }

        // A test that expects an error also passes with the injected error, and then rightly skips its
        // remaining calls. So products aren't counted if the fault hit such a test.
        let test = self.fault_index().and_then(|index| recording.test_of(index));
        if test.is_some_and(|test| self.baseline.tests_with_errors.contains(test)) {
            return Vec::new();
        }

        self.needed_products()
            .into_iter()
            .filter_map(|(product, needed)| self.missing_product(product, needed, &recording.calls))
            .map(|difference| difference.uncertain_if(calls_vary))
            .collect()
    }

    /// Returns a difference if the fault kept a command or a request from obtaining a product `needed` times.
    /// `calls` are the calls of that command or request. A successful retry makes up for a failed call.
    pub(super) fn missing_product<'c>(
        &self,
        product: &str,
        needed: usize,
        calls: impl IntoIterator<Item = &'c RecordedCall>,
    ) -> Option<Difference> {
        let calls: Vec<_> = calls.into_iter().filter(|call| call.is_counted()).collect();
        let attempts: Vec<_> = calls.iter().copied().filter(|call| call.product() == Some(product)).collect();
        let obtained = attempts.iter().filter(|call| self.took_effect(call)).count();
        if obtained >= needed {
            return None;
        }

        // A program may fall back to software for a product that needs no HSM, such as a digest. So such a
        // product only counts as missing if one of the attempts to obtain it failed.
        let needs_hsm = functions::needs_hsm(product);
        let is_missing = match attempts.last() {
            None => needs_hsm,
            Some(last) if !self.took_effect(last) && !is_negative_verification(last) => true,
            // A lower count proves nothing if the count also varies between the runs without a fault.
            Some(_) if self.baseline.varying_products.contains(product) => false,
            Some(_) if needs_hsm => calls.iter().any(|call| self.failed_due_to_fault(call)),
            Some(_) => attempts.iter().any(|call| self.failed_due_to_fault(call)),
        };
        if !is_missing {
            return None;
        }

        let text = if obtained == 0 {
            format!("{product} never succeeded")
        } else {
            format!("{product} succeeded only {obtained} of {needed} times")
        };
        Some(Difference::new(text, format!("no {product}")))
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
    /// If the command reports failure, processes that started after the fault are ignored. They may fail just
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
    pub(super) fn detect_lasting_failure(&self) -> Option<Verdict> {
        if self.fault_spec.span == Span::Run {
            return None;
        }
        let fault_index = self.fault_index()?;

        // Count how many more calls of the hit function the command makes in the baseline.
        let calls = &self.run.recording.calls[..=fault_index];
        let hit = &calls[fault_index];
        let done = calls.iter().filter(|call| call.is_counted() && call.function == hit.function).count();
        let remaining = self.baseline.success_counts.get(&hit.function)?.checked_sub(done)?;
        if remaining < MIN_LASTING_FAILURES {
            return None;
        }

        // A few failures may just be the retries of a command that then gives up. So at least half of the
        // remaining work must fail.
        let (function, failed, code) = self.longest_failure_streak(fault_index)?;
        let baseline_failures = self.baseline.failure_counts.get(function).copied().unwrap_or_default();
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

    /// Detects a command that finishes its loop after a temporary fault, but never obtains its product again.
    /// This can happen without any failed call, for example if the search for a key keeps finding nothing.
    pub(super) fn detect_lost_product(&self) -> Option<Verdict> {
        if self.fault_spec.span == Span::Run || self.run.ended.is_success() {
            return None;
        }
        let fault_index = self.fault_index()?;

        // Report nothing if the program under test changes state after the fault. It may have given up and
        // deleted its keys, and its searches for those keys would look like further attempts to use them.
        let (before, after) = self.run.recording.calls.split_at(fault_index);
        if after.iter().any(|call| call.is_ok() && functions::changes_state(&call.function)) {
            return None;
        }

        for (product, needed) in self.needed_products() {
            let remaining = needed.saturating_sub(count_obtained(before, product));
            let Some(iterations) = self.iterations_after_fault(fault_index, product, needed) else {
                continue;
            };

            // The command must have attempted at least three quarters of its remaining iterations.
            let finishes_loop = remaining > MIN_LASTING_FAILURES && 4 * iterations >= 3 * remaining;
            if finishes_loop && count_obtained(after, product) == 0 {
                return Some(self.lasting_finding(format!(
                    "the fault is over and the program keeps running, but {product} never succeeds again, \
                     instead of {remaining} times"
                )));
            }
        }
        None
    }

    /// Estimates how many times the loop that obtains `product` ran after the fault. In the baseline, the
    /// loop runs `needed` times. Returns `None` if the baseline has no such loop.
    fn iterations_after_fault(&self, fault_index: usize, product: &str, needed: usize) -> Option<usize> {
        let estimates = self.baseline.loops.get(product)?.iter().filter_map(|function| {
            let calls_per_iteration = (self.baseline.success_counts.get(function)? / needed).max(1);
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
        Verdict::finding(RunResult::Lasting, difference)
    }

    /// Reports whether the last three delays between calls grew exponentially.
    pub(super) fn backs_off(&self) -> bool {
        let gaps = self.run.recording.calls.windows(2).map(|pair| pair[0].seconds_until(&pair[1]));
        let delays: Vec<f64> = gaps.filter(|seconds| *seconds > MIN_BACKOFF_SECONDS).collect();

        let [.., first, second, third] = delays[..] else { return false };
        second > MIN_BACKOFF_FACTOR * first && third > MIN_BACKOFF_FACTOR * second
    }

    /// Detects a command that makes far more calls than the baseline.
    pub(super) fn detect_retry_storm(&self) -> Option<Verdict> {
        let calls = self.run.recording.len();
        if calls <= self.storm_threshold() {
            return None;
        }

        // A command whose calls vary can make many calls without a fault, so it must also have many failures.
        if self.baseline.calls_vary() && self.run.recording.failed_calls() < STORM_MARGIN {
            return None;
        }

        let text = format!("{} instead of {}", pluralize(calls, "call"), self.baseline.call_count);
        Some(Verdict::finding(RunResult::Storm, Difference::new(text, "too many calls")))
    }

    /// Returns the highest number of calls that isn't a retry storm.
    pub(super) const fn storm_threshold(&self) -> usize {
        STORM_FACTOR * self.baseline.call_count + STORM_MARGIN
    }

    /// Reports whether a command that was killed had been busy making calls, rather than waiting. That is
    /// assumed if its calls span about half of its running time or more.
    pub(super) fn keeps_calling(&self) -> bool {
        let calls = &self.run.recording.calls;
        let calling_seconds =
            calls.first().zip(calls.last()).map_or(0.0, |(first, last)| first.seconds_until(last));
        let extra_seconds = self.run.ended.seconds - self.baseline.seconds;
        calling_seconds > extra_seconds.max(self.baseline.seconds) / 2.0
    }
}

/// Finds the loop that makes most of these calls, and returns one call from each of its call sites.
///
/// A site belongs to the loop if it has more than two thirds as many calls as the busiest site. With that
/// tolerance, it doesn't matter where in the loop the fault started or the run ended.
fn main_loop<'a>(calls: impl Iterator<Item = &'a RecordedCall>) -> impl Iterator<Item = &'a RecordedCall> {
    let sites = count_by_site(calls);
    let max = sites.iter().map(|(count, _)| *count).max().unwrap_or(0);

    sites
        .into_iter()
        .filter(move |(count, _)| max >= MIN_LOOP_CALLS && 3 * count > 2 * max)
        .map(|(_, call)| call)
}

fn count_obtained(calls: &[RecordedCall], product: &str) -> usize {
    calls.iter().filter(|call| call.is_counted() && call.is_ok() && call.product() == Some(product)).count()
}

/// Reports whether a call found a signature or MAC to be invalid. Despite its error, such a call did its
/// work.
fn is_negative_verification(call: &RecordedCall) -> bool {
    ["CKR_SIGNATURE_INVALID", "KMSInvalidSignatureException", "KMSInvalidMacException"]
        .contains(&call.result.as_str())
}
