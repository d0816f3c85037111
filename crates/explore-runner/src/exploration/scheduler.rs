//! Runs the plans in all jobs, and confirms each new finding.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use parking_lot::{Mutex, RwLock};
use strongroom_explore::{Cause, EvaluatedRun, Mistake, Observation, Plan, RunResult, Verdict};

use crate::Context;
use crate::cancellation::Reason;
use crate::error::RunnerError;
use crate::exploration::results::Results;
use crate::exploration::subject::{self, Subject};
use crate::exploration::waits::holds_despite_short_limit;
use crate::job::Job;
use crate::trial::{self, Observed, Trial};
use crate::workspace::template::Template;

/// How often a finding must happen again if chance can explain it. Otherwise once is enough.
const REPEATS: usize = 3;
/// The most repetitions of a plan that goes wrong in another way each time.
const MAX_REPEATS: usize = 6;
/// The headings with which the progress tells of a cause.
const SUSPECTED: &str = "suspected";
const FOUND: &str = "found";
const DISMISSED: &str = "dismissed";

/// The runs of an exploration.
pub(crate) struct Schedule<'a> {
    context: &'a Context,
    template: &'a Template,
    subjects: &'a [Subject],
    /// All plans. Their places here order the runs.
    plans: &'a [Plan],
    /// Runs share it. A confirmation has it alone, if load could explain the finding.
    machine: RwLock<()>,
    results: Mutex<&'a mut Results>,
    waiting: Mutex<VecDeque<usize>>,
    /// The number of plans that wait or run.
    left: AtomicUsize,
}

impl<'a> Schedule<'a> {
    pub(crate) fn new(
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
            machine: RwLock::new(()),
            results: Mutex::new(results),
            waiting: Mutex::default(),
            left: AtomicUsize::new(0),
        }
    }

    /// Runs plans until all are done or the exploration stops.
    pub(crate) fn run(
        &mut self,
        jobs: &mut [Job],
        places: impl IntoIterator<Item = usize>,
    ) -> Result<(), RunnerError> {
        *self.waiting.get_mut() = places.into_iter().collect();
        *self.left.get_mut() = self.waiting.get_mut().len();
        self.show_counts();
        let this = &*self;
        thread::scope(|scope| {
            let threads: Vec<_> = jobs.iter_mut().map(|job| scope.spawn(|| this.work(job))).collect();
            let ends: Vec<_> =
                threads.into_iter().map(|thread| thread.join().expect("a run doesn't panic")).collect();
            ends.into_iter().collect()
        })
    }

    fn work(&self, job: &mut Job) -> Result<(), RunnerError> {
        let stop = &self.context.stop;
        while stop.reason().is_none() {
            let Some(place) = self.waiting.lock().pop_front() else { break };
            let done = self.run_plan(job, place);
            self.context.progress.end(job.number);
            // Runs that a stop ends don't count.
            if done.is_err() && stop.reason().is_none() {
                stop.now(Reason::Error);
                return done;
            }
        }
        Ok(())
    }

    fn subject(&self, plan: &Plan) -> &Subject {
        subject::of(self.subjects, plan).expect("a test has its baselines before its plans run")
    }

    fn run_plan(&self, job: &mut Job, place: usize) -> Result<(), RunnerError> {
        let plan = &self.plans[place];
        let shared = self.machine.read();
        let observed = self.first_run(job, plan)?;
        let (verdict, judged) = self.judge(plan, &observed);
        if self.needs_no_confirmation(place, &judged) {
            return self.finish(place, &verdict, judged, observed);
        }
        self.announce(SUSPECTED, &verdict, plan);
        // It stays unconfirmed if the exploration stops now.
        self.results.lock().add(
            place,
            EvaluatedRun::new(plan, &observed.run, &verdict, false),
            observed.clone(),
        );
        // Load can't make a server refuse every request promptly, and in the same way.
        if observed.run.server.is_some() && verdict.result == RunResult::Lasting && !verdict.is_uncertain {
            return self.confirm(job, place, observed, verdict.cause.as_ref());
        }
        drop(shared);
        self.context.progress.begin(job.number, &format!("waiting to confirm {}", plan.name));
        let _alone = self.machine.write();
        // Another confirmation may have settled it, or improved the baseline.
        let (verdict, judged) = self.judge(plan, &observed);
        if self.needs_no_confirmation(place, &judged) {
            return self.finish(place, &verdict, judged, observed);
        }
        self.confirm(job, place, observed, None)
    }

    /// Runs a plan, but doesn't wait for a recovery or an end that another run has waited for in vain.
    fn first_run(&self, job: &mut Job, plan: &Plan) -> Result<Observed, RunnerError> {
        let subject = self.subject(plan);
        let is_in_vain = |cause: &Cause| self.results.lock().waits.is_in_vain(&cause.symptom);
        let suspicion = RefCell::new(None);
        let can_stop = |run: &Observation| {
            let verdict = subject.judge(self.context, plan, run);
            self.announce(SUSPECTED, &verdict, plan);
            suspicion.borrow_mut().insert(verdict).cause.as_ref().is_some_and(is_in_vain)
        };
        let trial = Trial { can_stop: Some(&can_stop), ..subject.trial(self.context, Some(plan)) };
        let time_limit = subject.short_limit();
        let has_server = self.context.options.server.is_some();
        if time_limit < trial.time_limit
            && !plan.is_load()
            && self.results.lock().expects_deadlock(plan, has_server)
        {
            let observed = self.observe(job, Trial { time_limit, ..trial }, &plan.name)?;
            let verdict = subject.judge(self.context, plan, &observed.run);
            if verdict.cause.is_some_and(|cause| cause.mistake == Mistake::Deadlock && is_in_vain(&cause)) {
                return Ok(Observed { is_cut_short: true, ..observed });
            }
            if holds_despite_short_limit(verdict.result, observed.has_timed_out) {
                return Ok(self.review(suspicion.take(), plan, observed));
            }
        }
        let observed = self.observe(job, trial, &plan.name)?;
        Ok(self.review(suspicion.take(), plan, observed))
    }

    /// Withdraws a suspicion if the server has recovered after all.
    fn review(&self, suspicion: Option<Verdict>, plan: &Plan, observed: Observed) -> Observed {
        if let Some(verdict) =
            suspicion.filter(|verdict| observed.run.ended.is_success() && verdict.result != RunResult::Crash)
            && let Some(cause) = &verdict.cause
        {
            self.results.lock().waits.recovered(&cause.symptom);
            self.announce(DISMISSED, &verdict, plan);
        }
        observed
    }

    /// Judges a run as if its cause were confirmed.
    fn judge(&self, plan: &Plan, observed: &Observed) -> (Verdict, EvaluatedRun) {
        let verdict = self.subject(plan).judge(self.context, plan, &observed.run);
        let mut judged = EvaluatedRun::new(plan, &observed.run, &verdict, verdict.cause.is_some());
        judged.run.cut_short = observed.is_cut_short;
        (verdict, judged)
    }

    fn needs_no_confirmation(&self, place: usize, judged: &EvaluatedRun) -> bool {
        let results = self.results.lock();
        // A better example isn't worth another wait.
        results.is_settled(place, judged)
            || (judged.run.result == RunResult::Hang && results.is_confirmed(judged))
    }

    /// Repeats a plan. A run without a fault follows each repetition, and shows what has changed by itself,
    /// such as the date. A server that gets the `expected` symptom again isn't waited for.
    fn confirm(
        &self,
        job: &mut Job,
        place: usize,
        first: Observed,
        expected: Option<&Cause>,
    ) -> Result<(), RunnerError> {
        let plan = &self.plans[place];
        let subject = self.subject(plan);
        let what = format!("confirming {}", plan.name);
        let can_stop = |run: &Observation| {
            expected
                .zip(subject.judge(self.context, plan, run).cause)
                .is_some_and(|(one, other)| one.symptom == other.symptom)
        };
        let (suspected, as_first) = self.judge(plan, &first);
        let mut result = suspected.result;
        let mut repeats = 0;
        let mut agreed = 0;
        loop {
            let trial = Trial { can_stop: Some(&can_stop), ..subject.trial(self.context, Some(plan)) };
            let again = self.observe(job, trial, &what)?;
            let is_reliable = self.control(job, subject, &what)?;
            let (next, mut judged) = self.judge(plan, &again);
            if next.cause.is_none() {
                let (earlier, _) = self.judge(plan, &first);
                judged.unreproduced =
                    earlier.cause.is_some().then(|| format!("{}: {}", earlier.result, earlier.reason));
                self.announce(DISMISSED, &suspected, plan);
            }
            judged.confirmed &= is_reliable;
            if judged.confirmed && again.is_cut_short {
                return self.finish(place, &suspected, as_first, first);
            }
            repeats += 1;
            agreed = if next.result == result { agreed + 1 } else { 0 };
            result = next.result;
            if !judged.confirmed
                || agreed >= if next.is_uncertain { REPEATS } else { 1 }
                || repeats == MAX_REPEATS
            {
                return self.finish(place, &next, judged, again);
            }
        }
    }

    /// Runs the command without a fault. Returns false if it fails by itself.
    fn control(&self, job: &mut Job, subject: &Subject, what: &str) -> Result<bool, RunnerError> {
        let run = self.observe(job, subject.trial(self.context, None), what)?.run;
        let is_success = run.ended.is_success() && run.check.as_ref().is_none_or(|check| check.is_success());
        if is_success {
            subject.baseline.write().add(&run);
        } else {
            self.context.note("The command or its check sometimes fails without a fault, so some findings couldn't be confirmed.");
        }
        Ok(is_success)
    }

    fn observe(&self, job: &mut Job, trial: Trial<'_>, what: &str) -> Result<Observed, RunnerError> {
        self.context.stop.check()?;
        self.context.progress.begin(job.number, what);
        trial::observe(self.context, self.template, job, trial)
    }

    /// Tells of a cause once under each heading, until it's confirmed.
    fn announce(&self, heading: &'static str, verdict: &Verdict, plan: &Plan) {
        let Some(cause) = &verdict.cause else { return };
        let announced = &mut self.results.lock().announced;
        if !announced.contains(&(FOUND, cause.id.clone())) && announced.insert((heading, cause.id.clone())) {
            let result = verdict.result.name().to_uppercase();
            let what = if heading == SUSPECTED { verdict.headline() } else { cause.title.clone() };
            self.context.progress.say(heading, &format!("{result}: {what} ({})", plan.name));
        }
    }

    fn finish(
        &self,
        place: usize,
        verdict: &Verdict,
        judged: EvaluatedRun,
        observed: Observed,
    ) -> Result<(), RunnerError> {
        if judged.confirmed {
            self.announce(FOUND, verdict, &self.plans[place]);
        }
        if verdict.result == RunResult::Hang
            && observed.has_timed_out
            && self.context.options.timeout.is_none()
        {
            self.context.note("The expected time doesn't include runs that hang. A shorter --timeout makes them end sooner.");
        }
        let mut results = self.results.lock();
        let saved = self.context.out.append(&judged);
        results.add(place, judged, observed);
        drop(results);
        self.left.fetch_sub(1, Ordering::Relaxed);
        self.show_counts();
        saved
    }

    fn show_counts(&self) {
        let results = self.results.lock();
        let found = results.announced.iter().filter(|(heading, _)| *heading == FOUND).count();
        self.context.progress.count(self.left.load(Ordering::Relaxed), found);
    }
}
