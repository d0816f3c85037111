//! The steps of an exploration: template, baselines, plans, runs, report.

use std::collections::{BTreeSet, HashMap};
use std::num::NonZero;
use std::thread;

use strongroom_explore::report::{count, duration};
use strongroom_explore::{FailureKind, MAX_CALLS, Plan, Planner, Plans};

use super::baselines::{self, Baselines};
use super::earlier::Earlier;
use super::job::Job;
use super::schedule::{Results, Schedule};
use super::subject::{self, Subject};
use super::template::Template;
use super::trial::{self, Observed};
use super::{Context, Outcome, reporting, resume, supervisor};
use crate::error::{CliError, ErrorCode};

/// What the baselines have shown.
pub(super) struct Prepared {
    pub(super) subjects: Vec<Subject>,
    /// The run of the whole command, with `--test`.
    survey: Option<Observed>,
    /// The plans of this shard. The optional ones come last.
    pub(super) plans: Vec<Plan>,
    /// The number of plans that must run.
    pub(super) required: usize,
}

/// Explores the command, lists the plans, or replays a finding.
pub(super) fn run(context: &Context, earlier: Option<&Earlier>) -> Result<Outcome, CliError> {
    let arguments = &context.arguments;
    supervisor::remove_abandoned();
    if earlier.is_none() && !arguments.list {
        context.out.remove_reports()?;
    }
    let mut jobs =
        (0..job_count(context)).map(|number| Job::start(context, number)).collect::<Result<Vec<_>, _>>()?;
    let template = Template::create(context, &mut jobs[0])?;
    let mut prepared = Prepared::new(context, &template, &mut jobs, earlier)?;
    if let Some(finding) = earlier.and_then(|earlier| earlier.finding.as_ref()) {
        let (subject, plan) = (&prepared.subjects[0], &prepared.plans[0]);
        context.progress.begin(0, &plan.name);
        let observed = trial::observe(context, &template, &mut jobs[0], subject.trial(context, Some(plan)))?;
        return Ok(reporting::replay(finding, plan, &observed, &subject.judge(context, plan, &observed)));
    }
    context.out.save_baseline(prepared.whole())?;
    let seconds = prepared.announce(context, jobs.len());
    if arguments.list {
        return Ok(reporting::list(context, &prepared, seconds));
    }

    let mut schedule = Schedule::new(context, &template, &prepared.subjects, &prepared.plans);
    let mut started = resume::begin(context, &prepared, earlier, &mut schedule, &mut jobs)?;
    let mut required = prepared.required;
    let waiting = waiting_plans(schedule.results(), required);
    schedule.run(&mut jobs, waiting)?;
    if required < prepared.plans.len() && looks_at_codes(schedule.results()) {
        let more = count(prepared.plans.len() - required, "more plan");
        context
            .progress
            .say("plans", &format!("{more}, because the return code changes what the command does"));
        required = prepared.plans.len();
        let waiting = waiting_plans(schedule.results(), required);
        schedule.run(&mut jobs, waiting)?;
    }
    let results = std::mem::take(schedule.results());
    drop(jobs);
    prepared.required = required;

    let report = reporting::report(context, &prepared, results)?;
    started.unfinished.take_if(|_| report.complete);
    context.out.save_started(&started)?;
    reporting::outcome(context, &report)
}

fn job_count(context: &Context) -> usize {
    let arguments = &context.arguments;
    // Copies of a cluster that listens have the same addresses.
    if arguments.in_place || arguments.new.listen || arguments.replay.is_some() {
        return 1;
    }
    arguments.jobs.map_or_else(|| thread::available_parallelism().map_or(1, NonZero::get), usize::from)
}

fn waiting_plans(results: &Results, required: usize) -> Vec<usize> {
    (0..required).filter(|place| !results.runs.contains_key(place)).collect()
}

/// Reports whether a call has had different results with different return codes.
fn looks_at_codes(results: &Results) -> bool {
    let mut seen = HashMap::new();
    let runs = results.runs.values().map(|judged| &judged.run);
    let mut returns = runs.filter(|run| matches!(run.plan.failure, FailureKind::Error | FailureKind::Code));
    returns.any(|run| *seen.entry(run.plan.place).or_insert(run.result) != run.result)
}

impl Prepared {
    fn new(
        context: &Context,
        template: &Template,
        jobs: &mut Vec<Job>,
        earlier: Option<&Earlier>,
    ) -> Result<Self, CliError> {
        let baselines = Baselines { context, template };
        let selection = context.arguments.choice.selection();
        let mut planner = Planner::new(&selection);
        let survey = (earlier.is_none() && context.arguments.test.is_some())
            .then(|| baselines.survey(&mut jobs[0]))
            .transpose()?;
        let tests: Vec<Option<String>> = match (earlier, &survey) {
            (Some(earlier), _) => earlier
                .plans
                .iter()
                .map(|plan| plan.test.clone())
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect(),
            (None, Some(survey)) => planner.tests(&survey.run.recording).into_iter().map(Some).collect(),
            (None, None) => vec![None],
        };
        if tests.is_empty() {
            let message = "the recording names no test that makes these calls: --test needs tests with one of Strongroom's kits";
            return Err(CliError::new(ErrorCode::Explore, message));
        }
        let mut subjects = Vec::new();
        for test in &tests {
            let (subject, recordings) = baselines.learn(jobs, test.as_deref())?;
            planner.add(&recordings, test.as_deref(), subject.first.running_nodes);
            subjects.push(subject);
        }
        let plans = match earlier {
            Some(earlier) => Plans { required: earlier.plans.clone(), ..Plans::default() },
            None => planner.finish(),
        };
        check(&plans)?;
        let (shard, shards) =
            context.arguments.shard.filter(|_| context.arguments.replay.is_none()).unwrap_or((1, 1));
        let own = |plans: Vec<Plan>| plans.into_iter().skip(shard - 1).step_by(shards);
        let mut all: Vec<Plan> = own(plans.required).collect();
        let required = all.len();
        all.extend(own(plans.optional));
        Ok(Self { subjects, survey, plans: all, required })
    }

    /// Returns a run of the whole command without a fault.
    pub(super) fn whole(&self) -> &Observed {
        self.survey.as_ref().unwrap_or(&self.subjects[0].first)
    }

    /// Reports whether the calls are the same in all baselines.
    pub(super) fn has_same_calls(&self) -> bool {
        self.subjects.iter().all(|subject| subject.baseline.read().outline.is_some())
    }

    /// Says what the baselines have shown, and what comes now. Returns the expected time.
    fn announce(&self, context: &Context, jobs: usize) -> f64 {
        let run = &self.whole().run;
        let same = if self.has_same_calls() { "the same each time" } else { "not the same each time" };
        let tests = self
            .survey
            .as_ref()
            .map(|_| format!(", in {}", count(self.subjects.len(), "test")))
            .unwrap_or_default();
        let calls = count(run.recording.len(), "call");
        context.progress.say("baseline", &format!("{}, {calls}{tests}, {same}", duration(run.ended.seconds)));
        self.subjects.iter().for_each(|subject| baselines::add_notes(context, subject));

        let plans = &self.plans[..self.required];
        let seconds =
            plans.iter().map(|plan| subject::of(&self.subjects, plan).expected_seconds(plan)).sum::<f64>()
                / jobs as f64;
        let rounds =
            count(plans.iter().map(|plan| plan.failure.round()).collect::<BTreeSet<_>>().len(), "round");
        let budget = duration(context.budget.as_secs_f64());
        let text = format!(
            "{} in {rounds}, about {} with {}; the budget is {budget}",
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

fn check(plans: &Plans) -> Result<(), CliError> {
    let message = if plans.is_cut {
        format!(
            "more than {MAX_CALLS} calls would get plans: leave out --thorough, or choose functions with --calls"
        )
    } else if plans.required.is_empty() {
        "no call of the command fits --calls and --failures: run `strongroom explore --list` without them to see all plans".to_owned()
    } else {
        return Ok(());
    };
    Err(CliError::new(ErrorCode::Explore, message))
}
