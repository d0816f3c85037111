//! Runs the plans in all jobs, and confirms each new finding with no other run beside it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::thread;

use parking_lot::{Mutex, RwLock};
use strongroom_explore::{Judged, Plan, RunResult, Verdict};

use crate::Context;
use crate::error::RunnerError;
use crate::job::Job;
use crate::stop::Reason;
use crate::subject::{self, Subject};
use crate::template::Template;
use crate::trial::{self, Observed};

/// How often a finding must happen again if chance can explain it. Otherwise once is enough.
const REPEATS: usize = 3;
/// The most repetitions of a plan that goes wrong in another way each time.
const MAX_REPEATS: usize = 6;

/// Orders the runs of a finding: the worst first, then by the places of their plans.
type Rank = (Reverse<usize>, usize);

/// The runs of an exploration.
pub(crate) struct Schedule<'a> {
    context: &'a Context,
    template: &'a Template,
    subjects: &'a [Subject],
    /// All plans. Their places here order the runs.
    plans: &'a [Plan],
    /// Runs share it. A confirmation has it alone.
    machine: RwLock<()>,
    results: Mutex<&'a mut Results>,
}

/// What has run so far.
#[derive(Default)]
pub(crate) struct Results {
    /// The runs, by the places of their plans.
    pub(crate) runs: BTreeMap<usize, Judged>,
    /// For each cause, the rank of the best example that has happened twice, and its last run.
    pub(crate) examples: HashMap<String, (Rank, Observed)>,
    waiting: VecDeque<usize>,
    /// The number of plans that wait or run.
    left: usize,
}

impl<'a> Schedule<'a> {
    pub(crate) fn new(
        context: &'a Context,
        template: &'a Template,
        subjects: &'a [Subject],
        plans: &'a [Plan],
        results: &'a mut Results,
    ) -> Self {
        Self { context, template, subjects, plans, machine: RwLock::new(()), results: Mutex::new(results) }
    }

    /// Runs plans until all are done or the exploration stops.
    pub(crate) fn run(
        &mut self,
        jobs: &mut [Job],
        places: impl IntoIterator<Item = usize>,
    ) -> Result<(), RunnerError> {
        let results = self.results.get_mut();
        results.waiting = places.into_iter().collect();
        results.left = results.waiting.len();
        self.context.progress.count(results.left, results.examples.len());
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
            let Some(place) = self.results.lock().waiting.pop_front() else { break };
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
        let subject = self.subject(plan);
        let observed = {
            let _shared = self.machine.read();
            self.observe(job, subject, Some(plan), &plan.name)?
        };
        let verdict = subject.judge(self.context, plan, &observed);
        if self.is_settled(place, &verdict) {
            return self.finish(place, Judged::new(plan, &observed.run, &verdict, verdict.cause.is_some()));
        }
        self.context.progress.begin(job.number, &format!("waiting to confirm {}", plan.name));
        let _alone = self.machine.write();
        // Another confirmation may have settled it, or improved the baseline.
        let verdict = subject.judge(self.context, plan, &observed);
        if self.is_settled(place, &verdict) {
            return self.finish(place, Judged::new(plan, &observed.run, &verdict, verdict.cause.is_some()));
        }
        // It stays unconfirmed if the exploration stops now.
        self.results.lock().runs.insert(place, Judged::new(plan, &observed.run, &verdict, false));
        let judged = self.confirm(job, place, &observed, verdict)?;
        self.finish(place, judged)
    }

    /// Reports whether a run is no finding, or one that an earlier plan has confirmed.
    fn is_settled(&self, place: usize, verdict: &Verdict) -> bool {
        // The rank decides about the example, whichever job is faster. So the report is the same with any number of jobs.
        verdict.cause.as_ref().is_none_or(|cause| {
            self.results
                .lock()
                .examples
                .get(cause)
                .is_some_and(|(first, _)| *first < (Reverse(verdict.severity()), place))
        })
    }

    /// Repeats a plan. A run without a fault follows each repetition, and shows what has changed by itself, such as the date.
    fn confirm(
        &self,
        job: &mut Job,
        place: usize,
        first: &Observed,
        mut verdict: Verdict,
    ) -> Result<Judged, RunnerError> {
        let plan = &self.plans[place];
        let subject = self.subject(plan);
        let what = format!("confirming {}", plan.name);
        let (mut repeats, mut agreed) = (0, 0);
        loop {
            let again = self.observe(job, subject, Some(plan), &what)?;
            let is_reliable = self.control(job, subject, &what)?;
            let next = subject.judge(self.context, plan, &again);
            if next.cause.is_none() || !is_reliable {
                let earlier = subject.judge(self.context, plan, first);
                let mut judged = Judged::new(plan, &again.run, &next, false);
                judged.once = (earlier.cause.is_some() && next.cause.is_none())
                    .then(|| format!("{}: {}", earlier.result, earlier.reason));
                return Ok(judged);
            }
            (repeats, agreed) = (repeats + 1, if next.result == verdict.result { agreed + 1 } else { 0 });
            verdict = next;
            if agreed >= if verdict.is_uncertain { REPEATS } else { 1 } || repeats == MAX_REPEATS {
                let judged = Judged::new(plan, &again.run, &verdict, true);
                self.keep_example(place, &verdict, again);
                return Ok(judged);
            }
        }
    }

    /// Runs the command without a fault. Returns false if it fails by itself.
    fn control(&self, job: &mut Job, subject: &Subject, what: &str) -> Result<bool, RunnerError> {
        let run = self.observe(job, subject, None, what)?.run;
        let is_success = run.ended.is_success() && run.check.as_ref().is_none_or(|check| check.is_success());
        if is_success {
            subject.baseline.write().add(&run);
        } else {
            self.context.note("The command or its check sometimes fails without a fault, so some findings couldn't be confirmed.");
        }
        Ok(is_success)
    }

    fn keep_example(&self, place: usize, verdict: &Verdict, observed: Observed) {
        let Some(cause) = &verdict.cause else { return };
        let examples = &mut self.results.lock().examples;
        let earlier = examples.get(cause).map(|(first, _)| *first);
        if earlier.is_none() {
            let result = verdict.result.name().to_uppercase();
            self.context
                .progress
                .say("found", &format!("{result}: {} ({})", verdict.reason, self.plans[place].name));
        }
        if verdict.result == RunResult::Hang && self.context.options.timeout.is_none() {
            self.context.note("The expected time doesn't include runs that hang. A shorter --timeout makes them end sooner.");
        }
        let rank = (Reverse(verdict.severity()), place);
        if earlier.is_none_or(|first| rank < first) {
            examples.insert(cause.clone(), (rank, observed));
        }
    }

    fn observe(
        &self,
        job: &mut Job,
        subject: &Subject,
        plan: Option<&Plan>,
        what: &str,
    ) -> Result<Observed, RunnerError> {
        self.context.stop.check()?;
        self.context.progress.begin(job.number, what);
        trial::observe(self.context, self.template, job, subject.trial(self.context, plan))
    }

    fn finish(&self, place: usize, judged: Judged) -> Result<(), RunnerError> {
        let mut results = self.results.lock();
        let saved = self.context.out.append(&judged);
        results.runs.insert(place, judged);
        results.left -= 1;
        self.context.progress.count(results.left, results.examples.len());
        saved
    }
}
