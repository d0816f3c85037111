//! Distributes fault plans over the jobs, and confirms each new finding by repeating its run.
//!
//! A *job* is a worker that performs one run at a time. Runs are compared with the *baseline*, the behavior
//! without faults. A finding's *symptom* identifies the way in which the program is stuck.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use parking_lot::{Mutex, RwLock};
use strongroom_explore::{Cause, EvaluatedRun, Mistake, Observation, Plan, RunResult, Verdict};

use super::results::Results;
use super::subject::{Subject, find_subject};
use super::waits::holds_despite_short_limit;
use crate::Context;
use crate::cancellation::CancelReason;
use crate::error::RunnerError;
use crate::job::Job;
use crate::trial::{self, Trial, TrialResult};
use crate::workspace::template::Template;

/// How many consecutive repetitions must agree to confirm a finding that chance could explain. Other findings
/// need only one.
const UNCERTAIN_CONFIRMATIONS: usize = 3;
/// The maximum number of repetitions of a plan whose result keeps changing.
const MAX_REPETITIONS: usize = 6;

// The headings of the progress messages about a cause.
const SUSPECTED: &str = "suspected";
const FOUND: &str = "found";
const DISMISSED: &str = "dismissed";

/// Runs a batch of plans, with one thread for each job.
pub(super) struct Scheduler<'a> {
    context: &'a Context,
    template: &'a Template,
    subjects: &'a [Subject],
    /// All plans of the exploration. `queue` and `results` refer to plans by their index in this slice.
    plans: &'a [Plan],
    /// Ordinary runs hold this lock in shared mode. If the CPU load from other runs could have caused a
    /// finding, its confirmation holds the lock exclusively.
    machine_lock: RwLock<()>,
    results: Mutex<&'a mut Results>,
    queue: Mutex<VecDeque<usize>>,
    /// The number of plans that are queued or running.
    remaining: AtomicUsize,
}

impl<'a> Scheduler<'a> {
    pub(super) fn new(
        context: &'a Context,
        template: &'a Template,
        subjects: &'a [Subject],
        plans: &'a [Plan],
        results: &'a mut Results,
    ) -> Self {
        Self {
            context,
            template,
            subjects,
            plans,
            machine_lock: RwLock::new(()),
            results: Mutex::new(results),
            queue: Mutex::default(),
            remaining: AtomicUsize::new(0),
        }
    }

    /// Runs the plans with these indexes, until all are done or the exploration is canceled.
    pub(super) fn run(&self, jobs: &mut [Job], indexes: &[usize]) -> Result<(), RunnerError> {
        self.queue.lock().extend(indexes);
        self.remaining.store(indexes.len(), Ordering::Relaxed);
        self.update_counts();

        thread::scope(|scope| {
            let threads: Vec<_> = jobs.iter_mut().map(|job| scope.spawn(|| self.work(job))).collect();
            // Join all threads before returning the first error.
            let results: Vec<_> =
                threads.into_iter().map(|thread| thread.join().expect("a run doesn't panic")).collect();
            results.into_iter().collect()
        })
    }

    /// Runs queued plans in one job. An error cancels the other jobs, too.
    fn work(&self, job: &mut Job) -> Result<(), RunnerError> {
        let cancellation = &self.context.cancellation;

        while !cancellation.is_canceled() {
            let Some(index) = self.queue.lock().pop_front() else { break };
            let result = self.run_plan(job, index);
            self.context.progress.clear_activity(job.number);

            // After a cancellation, an error only means that the run was aborted, so it's ignored.
            if result.is_err() && !cancellation.is_canceled() {
                cancellation.cancel(CancelReason::Error);
                return result;
            }
        }
        Ok(())
    }

    fn run_plan(&self, job: &mut Job, index: usize) -> Result<(), RunnerError> {
        let plan = &self.plans[index];
        let shared = self.machine_lock.read();

        let result = self.first_run(job, plan)?;
        let (verdict, evaluated) = self.evaluate(plan, &result);
        if !self.needs_confirmation(index, &evaluated) {
            return self.finish(index, &verdict, evaluated, result);
        }

        // The run is stored as unconfirmed, so that it's reported even if the exploration is canceled now.
        self.print_cause(SUSPECTED, &verdict, plan);
        let confirmed = false;
        let unconfirmed = EvaluatedRun::new(plan, &result.run, &verdict, confirmed);
        self.results.lock().add(index, unconfirmed, result.clone());

        // A busy machine can't make a server reject every request promptly and in the same way, so such a
        // finding is confirmed without pausing the other jobs.
        if result.run.server.is_some() && verdict.result == RunResult::Lasting && !verdict.is_uncertain {
            return self.confirm(job, index, result, verdict.cause.as_ref());
        }

        drop(shared);
        self.context.progress.set_activity(job.number, &format!("waiting to confirm {}", plan.name));
        let _exclusive = self.machine_lock.write();

        // Evaluate the run again. While this job waited for the lock, another job may have confirmed the
        // cause or refined the baseline.
        let (verdict, evaluated) = self.evaluate(plan, &result);
        if !self.needs_confirmation(index, &evaluated) {
            return self.finish(index, &verdict, evaluated, result);
        }
        self.confirm(job, index, result, None)
    }

    /// Runs a plan for the first time. The run is cut short if the program gets stuck with a symptom from
    /// which it didn't recover in another run.
    fn first_run(&self, job: &mut Job, plan: &Plan) -> Result<TrialResult, RunnerError> {
        let subject = self.subject(plan);

        // While a server keeps failing, the trial calls this closure with the run so far.
        let suspected = RefCell::new(None);
        let can_stop = |run: &Observation| {
            let verdict = subject.evaluate(self.context, plan, run);
            self.print_cause(SUSPECTED, &verdict, plan);
            let is_futile = verdict.cause.as_ref().is_some_and(|cause| self.is_waiting_futile(cause));
            suspected.replace(Some(verdict));
            is_futile
        };
        let trial = Trial { can_stop: Some(&can_stop), ..subject.trial(self.context, Some(plan)) };

        // Try a short time limit first if the plan will probably hit a known deadlock. If that result is
        // inconclusive, the plan runs again with the full limit.
        let short_limit = subject.short_timeout();
        if short_limit < trial.time_limit && self.expects_deadlock(plan) {
            let result = self.run_trial(job, Trial { time_limit: short_limit, ..trial }, &plan.name)?;
            let verdict = subject.evaluate(self.context, plan, &result.run);

            if verdict
                .cause
                .is_some_and(|cause| cause.mistake == Mistake::Deadlock && self.is_waiting_futile(&cause))
            {
                return Ok(TrialResult { is_cut_short: true, ..result });
            }
            if holds_despite_short_limit(verdict.result, result.has_timed_out) {
                self.dismiss_if_recovered(suspected.take(), plan, &result);
                return Ok(result);
            }
        }

        let result = self.run_trial(job, trial, &plan.name)?;
        self.dismiss_if_recovered(suspected.take(), plan, &result);
        Ok(result)
    }

    /// Withdraws the verdict that was `suspected` during a run, if the server recovered after all.
    fn dismiss_if_recovered(&self, suspected: Option<Verdict>, plan: &Plan, result: &TrialResult) {
        if let Some(verdict) = suspected
            && let Some(cause) = &verdict.cause
            && result.run.ended.is_success()
            && verdict.result != RunResult::Crash
        {
            self.results.lock().waits.record_recovery(&cause.symptom);
            self.print_cause(DISMISSED, &verdict, plan);
        }
    }

    /// Repeats a plan until its finding is confirmed or dismissed.
    ///
    /// A run without a fault follows each repetition, to expose changes that have nothing to do with the
    /// fault, such as a new date. If a server shows the symptom of the `expected` cause again, the repetition
    /// doesn't wait for a recovery.
    fn confirm(
        &self,
        job: &mut Job,
        index: usize,
        first: TrialResult,
        expected: Option<&Cause>,
    ) -> Result<(), RunnerError> {
        let plan = &self.plans[index];
        let subject = self.subject(plan);
        let activity = format!("confirming {}", plan.name);
        let (first_verdict, first_evaluated) = self.evaluate(plan, &first);

        let mut previous_result = first_verdict.result;
        let mut agreements = 0;
        let mut repetitions = 0;
        loop {
            let trial = Trial {
                can_stop: Some(&|run| self.shows_symptom(plan, run, expected)),
                ..subject.trial(self.context, Some(plan))
            };
            let repeated = self.run_trial(job, trial, &activity)?;
            let baseline_passes = self.run_baseline(job, subject, &activity)?;

            let (verdict, mut evaluated) = self.evaluate(plan, &repeated);
            evaluated.confirmed &= baseline_passes;
            if verdict.cause.is_none() {
                evaluated.unreproduced = self.describe_finding(plan, &first);
                self.print_cause(DISMISSED, &first_verdict, plan);
            }

            // The repetition was stopped early. Keep the first run as the example, because it waited the full
            // time.
            if evaluated.confirmed && repeated.is_cut_short {
                return self.finish(index, &first_verdict, first_evaluated, first);
            }

            repetitions += 1;
            agreements = if verdict.result == previous_result { agreements + 1 } else { 0 };
            previous_result = verdict.result;

            let needed = if verdict.is_uncertain { UNCERTAIN_CONFIRMATIONS } else { 1 };
            if !evaluated.confirmed || agreements >= needed || repetitions == MAX_REPETITIONS {
                return self.finish(index, &verdict, evaluated, repeated);
            }
        }
    }

    fn shows_symptom(&self, plan: &Plan, run: &Observation, expected: Option<&Cause>) -> bool {
        let Some(expected) = expected else { return false };
        let verdict = self.subject(plan).evaluate(self.context, plan, run);
        verdict.cause.is_some_and(|cause| cause.symptom == expected.symptom)
    }

    /// Describes the finding of a run. Returns `None` if the run is no finding according to the current
    /// baseline.
    fn describe_finding(&self, plan: &Plan, result: &TrialResult) -> Option<String> {
        let verdict = self.subject(plan).evaluate(self.context, plan, &result.run);
        verdict.cause.is_some().then(|| format!("{}: {}", verdict.result, verdict.reason))
    }

    /// Runs the command without a fault, and returns whether it succeeded. A successful run is added to the
    /// baseline.
    fn run_baseline(&self, job: &mut Job, subject: &Subject, activity: &str) -> Result<bool, RunnerError> {
        let run = self.run_trial(job, subject.trial(self.context, None), activity)?.run;

        let is_success = run.ended.is_success() && run.check.as_ref().is_none_or(|check| check.is_success());
        if is_success {
            subject.baseline.write().add(&run);
        } else {
            self.context.add_note(
                "The command or its check sometimes fails without a fault, so some findings couldn't be confirmed.",
            );
        }
        Ok(is_success)
    }

    fn run_trial(&self, job: &mut Job, trial: Trial<'_>, activity: &str) -> Result<TrialResult, RunnerError> {
        self.context.cancellation.check()?;
        self.context.progress.set_activity(job.number, activity);
        trial::run(self.context, self.template, job, trial)
    }

    fn subject(&self, plan: &Plan) -> &Subject {
        find_subject(self.subjects, plan).expect("a test has its baselines before its plans run")
    }

    /// Evaluates a run against the current baseline. A finding is provisionally marked as confirmed.
    fn evaluate(&self, plan: &Plan, result: &TrialResult) -> (Verdict, EvaluatedRun) {
        let verdict = self.subject(plan).evaluate(self.context, plan, &result.run);
        let mut evaluated = EvaluatedRun::new(plan, &result.run, &verdict, verdict.cause.is_some());
        evaluated.run.cut_short = result.is_cut_short;
        (verdict, evaluated)
    }

    /// Reports whether a run must be repeated, because it would become the example of its finding.
    fn needs_confirmation(&self, index: usize, evaluated: &EvaluatedRun) -> bool {
        let results = self.results.lock();
        // Don't repeat a hang whose cause is already confirmed. A better example isn't worth another timeout.
        let is_confirmed_hang =
            evaluated.run.result == RunResult::Hang && results.has_confirmed_cause(evaluated);
        results.is_best_example(index, evaluated) && !is_confirmed_hang
    }

    fn expects_deadlock(&self, plan: &Plan) -> bool {
        !plan.is_load() && self.results.lock().expects_deadlock(plan, self.context.options.server.is_some())
    }

    fn is_waiting_futile(&self, cause: &Cause) -> bool {
        self.results.lock().waits.is_futile(&cause.symptom)
    }

    /// Stores the final result of a plan, and appends it to `runs.jsonl`.
    fn finish(
        &self,
        index: usize,
        verdict: &Verdict,
        evaluated: EvaluatedRun,
        result: TrialResult,
    ) -> Result<(), RunnerError> {
        if evaluated.confirmed {
            self.print_cause(FOUND, verdict, &self.plans[index]);
        }
        if verdict.result == RunResult::Hang && result.has_timed_out && self.context.options.timeout.is_none()
        {
            self.context.add_note(
                "The expected time doesn't include runs that hang. A shorter --timeout stops them sooner.",
            );
        }

        // The lock also keeps two jobs from appending to the file at the same time.
        let mut results = self.results.lock();
        let saved = self.context.output.append_run(&evaluated);
        results.add(index, evaluated, result);
        drop(results);

        self.remaining.fetch_sub(1, Ordering::Relaxed);
        self.update_counts();
        saved
    }

    /// Prints a progress message about a verdict's cause. Each heading is printed once for a cause, and
    /// nothing more is printed after [`FOUND`].
    fn print_cause(&self, heading: &'static str, verdict: &Verdict, plan: &Plan) {
        let Some(cause) = &verdict.cause else { return };
        let mut results = self.results.lock();
        if results.printed.contains(&(FOUND, cause.id.clone()))
            || !results.printed.insert((heading, cause.id.clone()))
        {
            return;
        }

        let result = verdict.result.name().to_uppercase();
        let description = if heading == SUSPECTED { verdict.headline() } else { cause.title.clone() };
        self.context.progress.print(heading, &format!("{result}: {description} ({})", plan.name));
    }

    fn update_counts(&self) {
        let results = self.results.lock();
        let findings = results.printed.iter().filter(|(heading, _)| *heading == FOUND).count();
        self.context.progress.set_counts(self.remaining.load(Ordering::Relaxed), findings);
    }
}
