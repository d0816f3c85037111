//! The steps of an exploration: template, baselines, plans, runs, report.

pub(crate) mod agenda;
mod baselines;
pub(crate) mod diagnosis;
pub(crate) mod previous;
mod reporting;
mod results;
mod resume;
mod scheduler;
mod subject;
mod waits;

use std::collections::{BTreeSet, HashMap};

use strongroom_explore::report::{count, duration};
use strongroom_explore::{Effect, History, Planner, Plans, Recording, RunResult, Test};

use crate::cancellation::Reason;
use crate::error::RunnerError;
use crate::exploration::agenda::{Agenda, Need};
use crate::exploration::baselines::Baselines;
use crate::exploration::previous::Earlier;
use crate::exploration::results::Results;
use crate::exploration::scheduler::Schedule;
use crate::exploration::subject::Subject;
use crate::job::Job;
use crate::output_directory::Started;
use crate::trial::{self, Observed};
use crate::workspace::template::Template;
use crate::{Context, Outcome, Replay, supervisor};

/// An exploration that has its first baseline.
pub(crate) struct Exploration<'a> {
    pub(crate) context: &'a Context,
    template: Template,
    jobs: Vec<Job>,
    /// The command, or the tests whose plans have been due.
    pub(crate) subjects: Vec<Subject>,
    /// The run of the whole command, with `--test`.
    survey: Option<Observed>,
    pub(crate) agenda: Agenda,
    /// The tests that fail alone. They count as left, so the next start tries them again.
    skipped: Vec<Test>,
    pub(crate) results: Results,
    pub(crate) started: Started,
    pub(crate) history: History,
}

/// Explores the command, lists the plans, or replays a finding.
pub(crate) fn run(context: &Context) -> Result<Outcome, RunnerError> {
    let earlier = context.options.earlier.as_ref();
    supervisor::remove_abandoned();
    if let Some((debugger, earlier)) = context.options.debugger.as_ref().zip(earlier) {
        return trial::debug(context, debugger, &earlier.plans[0]).map(|()| Outcome::Debugged);
    }
    if earlier.is_none() && !context.options.list {
        context.out.remove_reports()?;
    }
    let mut this = Exploration::new(context, earlier)?;
    if let Some(finding) = earlier.and_then(|earlier| earlier.finding.as_ref()) {
        let (subject, plan) = (&this.subjects[0], &this.agenda.plans[0]);
        context.progress.begin(0, &plan.name);
        let observed =
            trial::observe(context, &this.template, &mut this.jobs[0], subject.trial(context, Some(plan)))?;
        let verdict = subject.judge(context, plan, &observed.run);
        if verdict.result == RunResult::NotReached {
            return Err(reporting::not_tried(&plan.name));
        }
        let replay = Replay { finding: finding.clone(), plan: plan.clone(), run: observed.run, verdict };
        return Ok(Outcome::Replayed(Box::new(replay)));
    }
    context.out.save_baseline(this.whole())?;
    if earlier.is_some() {
        context.note(
            "Only the plans of earlier findings run, so this says nothing about other calls and failures.",
        );
    }
    let seconds = this.announce();
    if context.options.list {
        return Ok(reporting::list(&this, seconds));
    }
    let ran = resume::begin(&mut this).and_then(|()| this.run_all());
    // A stop also ends the baselines of a test, and what has run until then still counts.
    if !matches!(context.stop.reason(), Some(Reason::Budget | Reason::Signal(_))) {
        ran?;
    }
    this.jobs.clear();
    this.agenda.tests.extend(this.skipped.drain(..));

    let report = reporting::report(&this)?;
    this.started.unfinished.take_if(|_| report.complete);
    context.out.save_started(&this.started)?;
    reporting::outcome(context, report)
}

fn job_count(context: &Context) -> usize {
    let options = &context.options;
    if options.in_place || options.is_replay() {
        return 1;
    }
    options.jobs.map_or_else(strongroom_os::cores::available, usize::from)
}

/// Reports whether a call has had different results with different return codes.
fn looks_at_codes(results: &Results) -> bool {
    let mut seen = HashMap::new();
    let runs = results.runs.values().map(|judged| &judged.run);
    let mut returns = runs.filter(|run| run.plan.failure.spec().effect == Effect::ReturnCode);
    returns.any(|run| *seen.entry(run.plan.place).or_insert(run.result) != run.result)
}

impl<'a> Exploration<'a> {
    /// Runs the setup and the first baselines, and makes the first plans.
    fn new(context: &'a Context, earlier: Option<&Earlier>) -> Result<Self, RunnerError> {
        let refuse = |message: &str| Err(RunnerError::refused(message));
        let mut jobs = (0..job_count(context))
            .map(|number| Job::start(context, number))
            .collect::<Result<Vec<_>, _>>()?;
        let template = Template::create(context, &mut jobs[0])?;
        let (subjects, survey, agenda, skipped, results, started) = Default::default();
        let history = History::new(&context.out.runs());
        let mut this =
            Self { history, context, template, jobs, subjects, survey, agenda, skipped, results, started };
        if let Some(earlier) = earlier {
            this.learn(earlier.plans[0].test.as_deref())?;
            this.agenda.add(context, Plans { required: earlier.plans.clone(), ..Plans::default() })?;
        } else if context.options.test.is_some() {
            let survey = Baselines { context, template: &this.template }.survey(&mut this.jobs[0])?;
            this.agenda.tests = Planner::new(&context.options.selection).tests(&survey.run.recording).into();
            this.survey = Some(survey);
            if this.agenda.tests.is_empty() {
                return refuse(
                    "the recording names no test that makes these calls: --test needs tests with one of Strongroom's \
                     kits, or a runner that appends the line {\"test\":\"NAME\"} to $STRONGROOM_TRACE before each test",
                );
            }
        } else {
            this.plan(None)?;
        }
        resume::recognize(&mut this);
        while this.agenda.tests_left() > 0 && (this.agenda.total == 0 || context.options.list) {
            this.plan_next_test()?;
        }
        if this.agenda.total == 0 {
            return refuse(
                "no call of the command fits --calls and --failures: run `strongroom explore --list` without them to see all plans",
            );
        }
        Ok(this)
    }

    /// Runs the baselines of the command or a test, and returns their recordings and the number of nodes.
    fn learn(&mut self, test: Option<&str>) -> Result<(Vec<Recording>, usize), RunnerError> {
        let baselines = Baselines { context: self.context, template: &self.template };
        let (subject, recordings) = baselines.learn(&mut self.jobs, test, self.survey.as_ref())?;
        if self.subjects.is_empty() {
            self.template.passes_check = baselines.passes_check(&mut self.jobs[0], &subject)?;
        }
        let nodes = subject.first.running_nodes;
        self.subjects.push(subject);
        Ok((recordings, nodes))
    }

    fn plan(&mut self, test: Option<&str>) -> Result<(), RunnerError> {
        let (recordings, nodes) = self.learn(test)?;
        let mut planner = Planner::new(&self.context.options.selection);
        planner.state = std::mem::take(&mut self.agenda.planned);
        planner.add(&recordings, test, nodes);
        let plans = planner.finish();
        self.agenda.planned = planner.state;
        self.agenda.add(self.context, plans)
    }

    fn plan_next_test(&mut self) -> Result<(), RunnerError> {
        let test = self.agenda.tests[0].clone();
        match self.plan(Some(&test.name)) {
            // One test must not cost the findings of all others.
            Err(error) if !self.results.runs.is_empty() && self.context.stop.reason().is_none() => {
                self.context.note(&format!("A test is skipped: {error}"));
                self.skipped.push(test);
            }
            planned => planned?,
        }
        self.agenda.tests.pop_front();
        self.started.agenda.insert(self.agenda.clone()).tests.extend(self.skipped.clone());
        Ok(())
    }

    /// Runs the required plans, and then the others as long as the budget lasts.
    fn run_all(&mut self) -> Result<(), RunnerError> {
        let context = self.context;
        while self.agenda.tests_left() > 0 {
            self.run_waiting(Need::Required, 1)?;
            self.plan_next_test()?;
            context.out.save_started(&self.started)?;
        }
        self.run_waiting(Need::Required, u8::MAX)?;
        if looks_at_codes(&self.results)
            && let more @ 1.. = self.agenda.require_optional()
        {
            let more = count(more, "more plan");
            context
                .progress
                .say("plans", &format!("{more}, because the return code changes what the command does"));
            self.run_waiting(Need::Required, u8::MAX)?;
        }
        if context.options.quick
            || (self.agenda.with(Need::Spare).next().is_none() && self.agenda.tests.is_empty())
        {
            return Ok(());
        }
        context.progress.say(
            "plans",
            "all have run; the rest of the budget goes to similar calls, unless you add --quick",
        );
        self.run_waiting(Need::Spare, u8::MAX)?;
        while !self.agenda.tests.is_empty() {
            self.plan_next_test()?;
            self.run_waiting(Need::Required, u8::MAX)?;
            self.run_waiting(Need::Spare, u8::MAX)?;
        }
        Ok(())
    }

    /// Runs the plans with a need that haven't run, up to a round.
    fn run_waiting(&mut self, need: Need, last_round: u8) -> Result<(), RunnerError> {
        self.run_plans(&self.waiting(need, last_round))
    }

    /// Returns the places of those plans, in the order in which they run.
    pub(crate) fn waiting(&self, need: Need, last_round: u8) -> Vec<usize> {
        let due = self.agenda.with(need).filter(|(_, plan)| plan.failure.round() <= last_round);
        let mut places: Vec<_> =
            due.map(|(place, _)| place).filter(|place| !self.results.runs.contains_key(place)).collect();
        self.history.sort(&mut places, &self.agenda.plans, self.context.options.server.is_some());
        places
    }

    /// Runs plans. A test gets its baselines when its first plan is due. Fails after a stop.
    pub(crate) fn run_plans(&mut self, mut places: &[usize]) -> Result<(), RunnerError> {
        loop {
            let plans = &self.agenda.plans;
            let ready =
                places.iter().take_while(|place| subject::of(&self.subjects, &plans[**place]).is_some());
            let (now, later) = places.split_at(ready.count());
            Schedule::new(self.context, &self.template, &self.subjects, plans, &mut self.results)
                .run(&mut self.jobs, now.iter().copied())?;
            self.context.stop.check()?;
            let Some(next) = later.first() else { return Ok(()) };
            self.learn(plans[*next].test.clone().as_deref())?;
            places = later;
        }
    }

    /// Returns a run of the whole command without a fault.
    pub(crate) fn whole(&self) -> &Observed {
        self.survey.as_ref().unwrap_or_else(|| &self.subjects[0].first)
    }

    /// Reports whether the calls are the same in all baselines.
    pub(crate) fn has_same_calls(&self) -> bool {
        self.subjects.iter().all(|subject| subject.baseline.read().outline.is_some())
    }

    /// Says what the baselines have shown, and what comes now. Returns the expected time.
    fn announce(&self) -> f64 {
        let (context, jobs) = (self.context, self.jobs.len());
        let run = &self.whole().run;
        let same = if self.has_same_calls() { "the same each time" } else { "not the same each time" };
        let tests = self
            .survey
            .as_ref()
            .map(|_| format!(", in {}", count(self.subjects.len() + self.agenda.tests_left(), "test")))
            .unwrap_or_default();
        let calls = count(run.recording.len(), "call");
        context.progress.say("baseline", &format!("{}, {calls}{tests}, {same}", duration(run.ended.seconds)));
        self.subjects.iter().for_each(|subject| diagnosis::add_notes(context, subject));

        let plans: Vec<_> = self.agenda.with(Need::Required).map(|(_, plan)| plan).collect();
        let seconds = plans
            .iter()
            .filter_map(|plan| {
                Some(subject::of(&self.subjects, plan).or(self.subjects.first())?.expected_seconds(plan))
            })
            .sum::<f64>()
            / jobs as f64;
        let rounds =
            count(plans.iter().map(|plan| plan.failure.round()).collect::<BTreeSet<_>>().len(), "round");
        let budget = duration(context.options.budget.as_secs_f64());
        let more = match context.options.server {
            Some(_) => format!(
                ", and {} for each state in which the server is stuck",
                duration(context.options.recovery.as_secs_f64())
            ),
            None if self.agenda.tests_left() > 0 => ", and more for each further test".to_owned(),
            None => String::new(),
        };
        let text = format!(
            "{} in {rounds}, about {} with {}{more}; the budget is {budget}",
            plans.len(),
            duration(seconds),
            count(jobs, "job")
        );
        context.progress.say("plans", &text);
        let left = context.time_left().as_secs_f64();
        if seconds > left {
            context.note(&format!(
                "All plans need about {}, so the budget of {budget} is enough for about {:.0} of them. The same command then \
                 continues. A larger --budget, --shard, --test or a shorter command cover more.",
                duration(seconds),
                plans.len() as f64 * left / seconds
            ));
        }
        seconds
    }
}
