//! The steps of an exploration:
//!
//! 1. Create the *template*: the cluster and the files that all runs start from.
//! 2. Perform the *baselines*: runs of the command without faults (`baselines.rs`).
//! 3. Create the fault plans (`agenda.rs`), and reuse the runs of an unfinished exploration (`resume.rs`).
//! 4. Run the plans, and confirm their findings (`scheduler.rs`).
//! 5. Write the report (`reporting.rs`).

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

use strongroom_explore::report::Finding;
use strongroom_explore::{Effect, History, Plan, Planner, Plans, Recording, RunResult, Test};
use strongroom_text::format::{human_duration, pluralize};

use self::agenda::{Agenda, Priority};
use self::baselines::BaselineRunner;
use self::results::Results;
use self::scheduler::Scheduler;
use self::subject::{Subject, find_subject};
use crate::error::RunnerError;
use crate::job::Job;
use crate::output_directory::Invocation;
use crate::trial::{self, TrialResult};
use crate::workspace::template::Template;
use crate::{Context, Options, Outcome, Replay, supervisor};

/// Plans run in numbered rounds. The first round has the most revealing failures.
const FIRST_ROUND: u8 = 1;
/// The value for `last_round` that includes the plans of every round.
const ALL_ROUNDS: u8 = u8::MAX;

/// The state of a running exploration.
struct Exploration<'a> {
    context: &'a Context,
    template: Template,
    jobs: Vec<Job>,
    /// What is being explored: the whole command, or with `--test` the tests whose baselines have run so far.
    subjects: Vec<Subject>,
    /// With `--test`, the run of the whole test suite.
    suite_run: Option<TrialResult>,
    agenda: Agenda,
    /// The tests that fail when they run alone. They count as unexplored, so a resumed exploration retries
    /// them.
    skipped_tests: Vec<Test>,
    results: Results,
    /// The state that is saved for resuming or replaying this exploration.
    invocation: Invocation,
    /// What the previous exploration found, which decides the order of the plans.
    history: History,
}

/// Explores the command, lists its plans, or replays a finding, depending on the options.
pub(crate) fn run(context: &Context) -> Result<Outcome, RunnerError> {
    let options = &context.options;
    let previous = options.previous.as_ref();
    supervisor::remove_abandoned();

    if let Some(debugger) = &options.debugger
        && let Some(previous) = previous
    {
        trial::debug(context, debugger, &previous.plans[0])?;
        return Ok(Outcome::Debugged);
    }
    if previous.is_none() && !options.list {
        context.output.remove_reports()?;
    }

    let mut exploration = Exploration::new(context)?;
    exploration.create_first_plans()?;
    if let Some(finding) = previous.and_then(|previous| previous.finding.as_ref()) {
        return exploration.replay(finding);
    }

    context.output.save_baseline(exploration.whole_command_run())?;
    if previous.is_some() {
        context.add_note(
            "Only the plans of earlier findings run, so this report says nothing about other calls and \
             failures.",
        );
    }
    exploration.print_baseline();
    let expected_seconds = exploration.expected_seconds();
    exploration.print_estimate(expected_seconds);

    if options.list {
        return Ok(Outcome::Listed(exploration.listing(expected_seconds)));
    }
    exploration.explore()
}

impl<'a> Exploration<'a> {
    /// Starts the jobs, and creates the template.
    fn new(context: &'a Context) -> Result<Self, RunnerError> {
        let mut jobs = (0..job_count(&context.options))
            .map(|number| Job::start(context, number))
            .collect::<Result<Vec<_>, _>>()?;
        let template = Template::create(context, &mut jobs[0])?;

        Ok(Self {
            context,
            template,
            jobs,
            subjects: Vec::new(),
            suite_run: None,
            agenda: Agenda::default(),
            skipped_tests: Vec::new(),
            results: Results::default(),
            invocation: Invocation::default(),
            history: History::new(&context.output.read_runs()),
        })
    }

    /// Runs the first baselines, and creates at least one plan.
    fn create_first_plans(&mut self) -> Result<(), RunnerError> {
        let options = &self.context.options;
        if let Some(previous) = &options.previous {
            self.add_subject(previous.plans[0].test.as_deref())?;
            self.agenda.add(options, Plans { required: previous.plans.clone(), ..Plans::default() })?;
        } else if options.test.is_some() {
            self.discover_tests()?;
        } else {
            self.plan(None)?;
        }
        self.prepare_resume();

        // Each test is normally planned just before its plans run. Plan ahead only until there is a first
        // plan, or for `--list`, which needs all of them now.
        while self.agenda.required_tests_left() > 0 && (self.agenda.total == 0 || options.list) {
            self.plan_next_test()?;
        }

        if self.agenda.total == 0 {
            return Err(RunnerError::rejected(
                "none of the command's calls matches --calls and --failures: run `strongroom explore \
                 --list` without them to see all plans",
            ));
        }
        Ok(())
    }

    /// Runs the whole test suite, and puts the tests that make selected calls on the agenda.
    fn discover_tests(&mut self) -> Result<(), RunnerError> {
        let runner = BaselineRunner { context: self.context, template: &self.template };
        let suite_run = runner.run_suite(&mut self.jobs[0])?;
        self.agenda.tests =
            Planner::new(&self.context.options.selection).tests(&suite_run.run.recording).into();
        self.suite_run = Some(suite_run);

        if self.agenda.tests.is_empty() {
            return Err(RunnerError::rejected(
                "the trace lists no test that makes these calls: --test needs tests that use one of \
                 Strongroom's test fixtures, or a test runner that appends the line {\"test\":\"NAME\"} to \
                 $STRONGROOM_TRACE before each test",
            ));
        }
        Ok(())
    }

    /// Runs the baselines of the command or of a test. Returns their recordings, and the number of nodes that
    /// were running at the end of the first baseline.
    fn add_subject(&mut self, test: Option<&str>) -> Result<(Vec<Recording>, usize), RunnerError> {
        let runner = BaselineRunner { context: self.context, template: &self.template };
        let (subject, recordings) = runner.run(&mut self.jobs, test, self.suite_run.as_ref())?;
        if self.subjects.is_empty() {
            self.template.passes_check = runner.passes_check(&mut self.jobs[0], &subject)?;
        }

        let node_count = subject.first.running_node_count;
        self.subjects.push(subject);
        Ok((recordings, node_count))
    }

    /// Runs the baselines of the command or of a test, and adds the plans for its calls to the agenda.
    fn plan(&mut self, test: Option<&str>) -> Result<(), RunnerError> {
        let (recordings, node_count) = self.add_subject(test)?;

        let mut planner = Planner::new(&self.context.options.selection);
        planner.state = std::mem::take(&mut self.agenda.planner_state);
        planner.add(&recordings, test, node_count);
        let plans = planner.finish();
        self.agenda.planner_state = planner.state;

        self.agenda.add(&self.context.options, plans)
    }

    fn plan_next_test(&mut self) -> Result<(), RunnerError> {
        let test = self.agenda.tests[0].clone();
        if let Err(error) = self.plan(Some(&test.name)) {
            if self.results.runs.is_empty() || self.context.cancellation.is_canceled() {
                return Err(error);
            }
            // Skip the test, because one broken test must not discard the results of all other tests.
            self.context.add_note(&format!("A test is skipped: {error}"));
            self.skipped_tests.push(test);
        }
        self.agenda.tests.pop_front();

        // Skipped tests go back on the saved agenda, so that a resumed exploration retries them.
        let mut saved_agenda = self.agenda.clone();
        saved_agenda.tests.extend(self.skipped_tests.clone());
        self.invocation.agenda = Some(saved_agenda);
        Ok(())
    }

    /// Runs the plan of an earlier finding once.
    fn replay(&mut self, finding: &Finding) -> Result<Outcome, RunnerError> {
        let context = self.context;
        let subject = &self.subjects[0];
        let plan = &self.agenda.plans[0];

        context.progress.set_activity(0, &plan.name);
        let result =
            trial::run(context, &self.template, &mut self.jobs[0], subject.trial(context, Some(plan)))?;
        let verdict = subject.evaluate(context, plan, &result.run);
        if verdict.result == RunResult::NotReached {
            return Err(reporting::untried_finding_error(&plan.name));
        }

        let replay = Replay { finding: finding.clone(), plan: plan.clone(), run: result.run, verdict };
        Ok(Outcome::Replayed(Box::new(replay)))
    }

    /// Runs the plans, and writes the report.
    fn explore(&mut self) -> Result<Outcome, RunnerError> {
        let context = self.context;

        // An interruption causes an error here, but the runs that finished before it still get a report.
        let result = self.resume().and_then(|()| self.run_all_plans());
        if !context.cancellation.is_interrupted() {
            result?;
        }

        // Dropping the jobs stops their supervisors, and deletes their temporary files.
        self.jobs.clear();
        self.agenda.tests.extend(self.skipped_tests.drain(..));

        let report = self.write_report()?;
        if report.complete {
            self.invocation.resume_fingerprint = None;
        }
        context.output.save_invocation(&self.invocation)?;

        reporting::check_faults_fired(context, &report)?;
        Ok(Outcome::Explored(Box::new(report)))
    }

    fn run_all_plans(&mut self) -> Result<(), RunnerError> {
        self.run_required_plans()?;
        if self.context.options.quick {
            return Ok(());
        }
        self.run_spare_plans()
    }

    fn run_required_plans(&mut self) -> Result<(), RunnerError> {
        // Run only each test's first round before planning the next test, so that a short budget covers as
        // many tests as possible. Later rounds run after all required tests have been planned.
        while self.agenda.required_tests_left() > 0 {
            self.run_pending(Priority::Required, FIRST_ROUND)?;
            self.plan_next_test()?;
            self.context.output.save_invocation(&self.invocation)?;
        }
        self.run_pending(Priority::Required, ALL_ROUNDS)?;

        if !distinguishes_return_codes(&self.results) {
            return Ok(());
        }
        let added = self.agenda.require_optional();
        if added > 0 {
            let added = pluralize(added, "more plan");
            let message = format!("{added}, because the return code changes what the command does");
            self.context.progress.print("plans", &message);
            self.run_pending(Priority::Required, ALL_ROUNDS)?;
        }
        Ok(())
    }

    /// Spends the rest of the budget on the spare plans, and on the tests that aren't required.
    fn run_spare_plans(&mut self) -> Result<(), RunnerError> {
        if self.agenda.with_priority(Priority::Spare).next().is_none() && self.agenda.tests.is_empty() {
            return Ok(());
        }
        self.context.progress.print(
            "plans",
            "all have run; the rest of the budget goes to similar calls, unless you add --quick",
        );

        self.run_pending(Priority::Spare, ALL_ROUNDS)?;
        while !self.agenda.tests.is_empty() {
            self.plan_next_test()?;
            self.run_pending(Priority::Required, ALL_ROUNDS)?;
            self.run_pending(Priority::Spare, ALL_ROUNDS)?;
        }
        Ok(())
    }

    fn run_pending(&mut self, priority: Priority, last_round: u8) -> Result<(), RunnerError> {
        self.run_plans(&self.pending_plans(priority, last_round))
    }

    /// Returns the indexes of the plans with this priority, up to `last_round`, that haven't run yet. The
    /// indexes are in the order in which the plans should run.
    fn pending_plans(&self, priority: Priority, last_round: u8) -> Vec<usize> {
        let mut indexes: Vec<_> = self
            .agenda
            .with_priority(priority)
            .filter(|(index, plan)| {
                plan.failure.round() <= last_round && !self.results.runs.contains_key(index)
            })
            .map(|(index, _)| index)
            .collect();

        self.history.sort(&mut indexes, &self.agenda.plans, self.context.options.server.is_some());
        indexes
    }

    /// Runs the plans with these indexes. If a plan's test has had no baselines yet, they run just before
    /// that plan. Returns an error if the exploration is canceled.
    fn run_plans(&mut self, mut indexes: &[usize]) -> Result<(), RunnerError> {
        loop {
            let plans = &self.agenda.plans;
            let with_baselines =
                indexes.iter().take_while(|&&index| find_subject(&self.subjects, &plans[index]).is_some());
            let (ready, later) = indexes.split_at(with_baselines.count());

            Scheduler::new(self.context, &self.template, &self.subjects, plans, &mut self.results)
                .run(&mut self.jobs, ready)?;
            self.context.cancellation.check()?;

            let Some(&next) = later.first() else { return Ok(()) };
            let test = plans[next].test.clone();
            self.add_subject(test.as_deref())?;
            indexes = later;
        }
    }

    /// Returns a run of the whole command without a fault. With `--test`, that is the run of the test suite.
    fn whole_command_run(&self) -> &TrialResult {
        self.suite_run.as_ref().unwrap_or_else(|| &self.subjects[0].first)
    }

    /// Reports whether each subject makes the same calls in all of its baselines.
    fn has_same_calls(&self) -> bool {
        self.subjects.iter().all(|subject| subject.baseline.read().outline_digest.is_some())
    }

    fn required_plans(&self) -> impl Iterator<Item = &Plan> {
        self.agenda.with_priority(Priority::Required).map(|(_, plan)| plan)
    }

    /// Estimates the time that all jobs together need for the required plans.
    fn expected_seconds(&self) -> f64 {
        let estimates = self.required_plans().filter_map(|plan| {
            // A test without baselines is assumed to take as long as the first test.
            let subject = find_subject(&self.subjects, plan).or(self.subjects.first())?;
            Some(subject.expected_seconds(plan))
        });
        estimates.sum::<f64>() / self.jobs.len() as f64
    }

    /// Prints a summary of the baselines, followed by the notes about them.
    fn print_baseline(&self) {
        let run = &self.whole_command_run().run;
        let calls = pluralize(run.recording.len(), "call");
        let tests = if self.suite_run.is_some() {
            format!(", in {}", pluralize(self.subjects.len() + self.agenda.required_tests_left(), "test"))
        } else {
            String::new()
        };
        let same = if self.has_same_calls() { "the same each time" } else { "not the same each time" };
        self.context
            .progress
            .print("baseline", &format!("{}, {calls}{tests}, {same}", human_duration(run.ended.seconds)));

        for subject in &self.subjects {
            diagnosis::add_baseline_notes(self.context, subject);
        }
    }

    /// Prints the number of plans and their expected time, and adds a note if the budget is too short for
    /// them.
    fn print_estimate(&self, expected_seconds: f64) {
        let context = self.context;
        let plan_count = self.required_plans().count();
        let rounds: BTreeSet<_> = self.required_plans().map(|plan| plan.failure.round()).collect();
        let time = human_duration(expected_seconds);
        let budget = human_duration(context.options.budget.as_secs_f64());

        let extra_time = if context.options.server.is_some() {
            let recovery = human_duration(context.options.recovery.as_secs_f64());
            format!(", and {recovery} for each state in which the server is stuck")
        } else if self.agenda.required_tests_left() > 0 {
            ", and more for each additional test".to_owned()
        } else {
            String::new()
        };
        let message = format!(
            "{plan_count} in {}, about {time} with {}{extra_time}; the budget is {budget}",
            pluralize(rounds.len(), "round"),
            pluralize(self.jobs.len(), "job")
        );
        context.progress.print("plans", &message);

        let seconds_left = context.time_left().as_secs_f64();
        if expected_seconds > seconds_left {
            context.add_note(&format!(
                "All plans need about {time}, so the budget of {budget} is enough for about {:.0} of them. \
                 Run the same command again to continue. To cover more in one go, use a larger --budget, \
                 --shard, --test or a shorter command.",
                plan_count as f64 * seconds_left / expected_seconds
            ));
        }
    }
}

fn job_count(options: &Options) -> usize {
    if options.in_place || options.is_replay() {
        return 1;
    }
    options.jobs.map_or_else(strongroom_os::cores::available, usize::from)
}

/// Reports whether injecting different return codes into the same call has produced different results.
fn distinguishes_return_codes(results: &Results) -> bool {
    let mut first_results = HashMap::new();
    results
        .runs
        .values()
        .map(|evaluated| &evaluated.run)
        .filter(|run| run.plan.failure.spec().effect == Effect::ReturnCode)
        .any(|run| *first_results.entry(run.plan.place).or_insert(run.result) != run.result)
}
