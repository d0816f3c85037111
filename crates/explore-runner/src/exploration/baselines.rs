//! Performs the *baselines*: runs of the command without faults. Runs with faults are later compared with
//! them.

use std::ffi::OsString;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use strongroom_explore::{Baseline, Recording};

use super::diagnosis::baseline_problem;
use super::subject::{Subject, hang_timeout};
use crate::error::RunnerError;
use crate::job::{self, Job};
use crate::trial::{self, SecondRunPolicy, Trial, TrialResult};
use crate::workspace::template::Template;
use crate::{Context, softhsm};

/// How long a server may take to become ready, unless `--timeout` is given.
const SERVER_START_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the baselines of the whole command or of a single test.
pub(super) struct BaselineRunner<'a> {
    pub(super) context: &'a Context,
    pub(super) template: &'a Template,
}

impl BaselineRunner<'_> {
    /// Reports whether `--check` passes on the state after `--setup`, before the command has run.
    pub(super) fn passes_check(&self, job: &mut Job, subject: &Subject) -> Result<bool, RunnerError> {
        // With `--in-place`, the check would see the files that the baselines wrote, so it isn't tried.
        let options = &self.context.options;
        if options.check.is_none() || options.server.is_some() || options.in_place {
            return Ok(false);
        }

        // Run the shell's no-op instead of the real command, so that the check sees the initial state.
        let trial = Trial { argv: &job::shell_argv(":"), ..subject.trial(self.context, None) };
        let result = trial::run(self.context, self.template, job, trial)?;
        Ok(result.run.check.is_some_and(|check| check.is_success()))
    }

    /// Runs the whole test suite once, to learn which tests make which calls.
    pub(super) fn run_suite(&self, job: &mut Job) -> Result<TrialResult, RunnerError> {
        self.run_first(job, &self.context.argv, "the command", SecondRunPolicy::Never, None)
    }

    /// Runs the command or a test at least twice. Returns the resulting subject and the recordings of those
    /// runs.
    ///
    /// If runs turn out to interfere with each other, all jobs except the first are removed from `jobs`.
    /// `suite_run` is the result of [`Self::run_suite`], with `--test`.
    pub(super) fn run(
        &self,
        jobs: &mut Vec<Job>,
        test: Option<&str>,
        suite_run: Option<&TrialResult>,
    ) -> Result<(Subject, Vec<Recording>), RunnerError> {
        let context = self.context;
        let argv = context.argv_for(test);
        let name = test.map_or_else(|| "the command".to_owned(), |test| format!("the test {test}"));
        let first = self.run_first(&mut jobs[0], &argv, &name, SecondRunPolicy::AfterSuccess, suite_run)?;

        if !context.options.in_place && softhsm::has_shared_token(context, &jobs[0]) {
            jobs.truncate(1);
            context.add_note(softhsm::SHARED_NOTE);
        }
        if context.options.selection.skips_setup(&first.run.recording) {
            context.add_note(softhsm::SETUP_NOTE);
        }

        let baseline = RwLock::new(Baseline::new(&first.run));
        let mut recordings = vec![first.run.recording.clone()];
        let mut subject =
            Subject { test: test.map(str::to_owned), argv, baseline, seconds_per_run: 0.0, first };

        for result in self.run_again(jobs, &mut subject, &name)? {
            subject.baseline.get_mut().add(&result.run);
            recordings.push(result.run.recording);
        }
        Ok((subject, recordings))
    }

    /// Performs the first run, whose duration isn't known yet. `name` describes the command or test in
    /// messages.
    fn run_first(
        &self,
        job: &mut Job,
        argv: &[OsString],
        name: &str,
        second_run: SecondRunPolicy,
        suite_run: Option<&TrialResult>,
    ) -> Result<TrialResult, RunnerError> {
        let context = self.context;
        context.progress.set_activity(job.number, &format!("baseline of {name}"));

        let max_time = match suite_run {
            // Derive a test's limit from the whole suite's duration. The remaining budget is no guide,
            // because it can be nearly used up by the time the test runs.
            Some(suite) => hang_timeout(suite.run.ended.seconds + suite.check_seconds()),
            // Leave two thirds of the budget for a second run without faults, and for one run with a fault.
            None => context.time_left() / 3,
        };
        let time_limit = match context.options.timeout {
            Some(timeout) => timeout.min(max_time),
            None if context.options.server.is_some() => SERVER_START_TIMEOUT.min(max_time),
            None => max_time,
        };

        let trial = Trial { check_limit: max_time, second_run, ..Trial::new(argv, time_limit) };
        let result = trial::run(context, self.template, job, trial)?;
        match baseline_problem(context, &result, name) {
            Some(problem) => Err(self.reject(&result, problem)),
            None => Ok(result),
        }
    }

    /// Repeats the baseline, in two jobs at once if possible. If concurrent runs fail, falls back to one job.
    fn run_again(
        &self,
        jobs: &mut Vec<Job>,
        subject: &mut Subject,
        name: &str,
    ) -> Result<Vec<TrialResult>, RunnerError> {
        let context = self.context;
        let started_at = Instant::now();
        let results = self.run_concurrently(jobs, subject, name)?;
        subject.seconds_per_run = started_at.elapsed().as_secs_f64();

        let failure =
            results.iter().find_map(|result| Some((result, baseline_problem(context, result, name)?)));
        let Some((failed, problem)) = failure else { return Ok(results) };
        if jobs.len() == 1 {
            let message = format!(
                "{name} succeeds only sometimes, or only once, so runs with a fault would prove nothing. It \
                 may depend on time, randomness, or files outside its working directory. In a later run, \
                 {problem}"
            );
            return Err(self.reject(failed, message));
        }

        // Dropping the other jobs stops their supervisors.
        jobs.truncate(1);
        let results = self.run_again(jobs, subject, name)?;
        context.add_note(
            "Two runs at the same time made the command fail, so only one runs at a time. The command may \
             use a fixed port or a shared file. Each run has a free port in STRONGROOM_PORT, and its own \
             working directory and TMPDIR.",
        );
        Ok(results)
    }

    /// Runs a baseline in each of the first two jobs at the same time.
    fn run_concurrently(
        &self,
        jobs: &mut [Job],
        subject: &Subject,
        name: &str,
    ) -> Result<Vec<TrialResult>, RunnerError> {
        let context = self.context;
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for job in jobs.iter_mut().take(2) {
                threads.push(scope.spawn(move || {
                    context.progress.set_activity(job.number, &format!("baseline of {name}, again"));
                    let result = trial::run(context, self.template, job, subject.trial(context, None));
                    context.progress.clear_activity(job.number);
                    result
                }));
            }

            threads.into_iter().map(|thread| thread.join().expect("a run doesn't panic")).collect()
        })
    }

    /// Saves an unusable baseline for the user to inspect, and returns the error that ends the exploration.
    fn reject(&self, result: &TrialResult, problem: String) -> RunnerError {
        RunnerError::rejected(match self.context.output.save_baseline(result) {
            Ok(Some(directory)) => format!("{problem}. Its output and calls are in {}", directory.display()),
            // The problem is reported even if the baseline couldn't be saved.
            Ok(None) | Err(_) => problem,
        })
    }
}
