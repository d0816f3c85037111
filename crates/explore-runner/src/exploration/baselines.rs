//! Runs the command without faults.

use std::ffi::OsString;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::RwLock;
use strongroom_explore::{Baseline, Recording};

use crate::Context;
use crate::error::RunnerError;
use crate::exploration::diagnosis::problem;
use crate::exploration::subject::{self, Subject};
use crate::job::{self, Job};
use crate::trial::{self, Again, Observed, Trial};
use crate::workspace::template::Template;

/// How long a server may take to get ready, without `--timeout`.
const START_LIMIT: Duration = Duration::from_secs(60);

/// Runs the baselines of the command or of a test.
pub(crate) struct Baselines<'a> {
    pub(crate) context: &'a Context,
    pub(crate) template: &'a Template,
}

impl Baselines<'_> {
    /// Reports whether `--check` succeeds with what `--setup` has left.
    pub(crate) fn passes_check(&self, job: &mut Job, subject: &Subject) -> Result<bool, RunnerError> {
        let options = &self.context.options;
        // In place, the check would see the baseline's files.
        if options.check.is_none() || options.server.is_some() || options.in_place {
            return Ok(false);
        }
        let trial = Trial { words: &job::shell(":"), ..subject.trial(self.context, None) };
        Ok(trial::observe(self.context, self.template, job, trial)?
            .run
            .check
            .is_some_and(|check| check.is_success()))
    }

    /// Runs the whole command once, to learn which tests make which calls.
    pub(crate) fn survey(&self, job: &mut Job) -> Result<Observed, RunnerError> {
        self.first(job, &self.context.words, "the command", Again::Never, None)
    }

    /// Runs the command or a test at least twice, and returns it with the recordings. Only the first job stays if runs can't be side
    /// by side.
    pub(crate) fn learn(
        &self,
        jobs: &mut Vec<Job>,
        test: Option<&str>,
        survey: Option<&Observed>,
    ) -> Result<(Subject, Vec<Recording>), RunnerError> {
        let words = self.context.words_for(test);
        let name = test.map_or_else(|| "the command".to_owned(), |test| format!("the test {test}"));
        let first = self.first(&mut jobs[0], &words, &name, Again::AfterSuccess, survey)?;
        if !self.context.options.in_place && crate::softhsm::are_shared(self.context, &jobs[0]) {
            jobs.truncate(1);
            self.context.note(crate::softhsm::SHARED_NOTE);
        }
        if self.context.options.selection.skips_setup(&first.run.recording) {
            self.context.note(crate::softhsm::SETUP_NOTE);
        }
        let baseline = RwLock::new(Baseline::new(&first.run));
        let mut recordings = vec![first.run.recording.clone()];
        let mut subject = Subject { test: test.map(str::to_owned), words, baseline, seconds: 0.0, first };
        for observed in self.later(jobs, &mut subject, &name)? {
            subject.baseline.get_mut().add(&observed.run);
            recordings.push(observed.run.recording);
        }
        Ok((subject, recordings))
    }

    fn first(
        &self,
        job: &mut Job,
        words: &[OsString],
        name: &str,
        again: Again,
        survey: Option<&Observed>,
    ) -> Result<Observed, RunnerError> {
        let context = self.context;
        context.progress.begin(job.number, &format!("baseline of {name}"));
        let part = match survey {
            // A test can be due at the end of the budget, which is no fault of its own.
            Some(survey) => subject::limit(survey.run.ended.seconds + survey.check_seconds()),
            // Another baseline and one run with a fault must fit, too.
            None => context.time_left() / 3,
        };
        let timeout = context.options.timeout.or(context.options.server.as_ref().map(|_| START_LIMIT));
        let time_limit = timeout.map_or(part, |timeout| timeout.min(part));
        let trial = Trial { check_limit: part, again, ..Trial::new(words, time_limit) };
        let observed = trial::observe(context, self.template, job, trial)?;
        let Some(problem) = problem(context, &observed, name) else { return Ok(observed) };
        Err(self.refuse(&observed, problem))
    }

    /// Runs the baseline again, side by side in two jobs if there are that many.
    fn later(
        &self,
        jobs: &mut Vec<Job>,
        subject: &mut Subject,
        name: &str,
    ) -> Result<Vec<Observed>, RunnerError> {
        let context = self.context;
        let begun = Instant::now();
        let observe = |job: &mut Job| {
            context.progress.begin(job.number, &format!("baseline of {name}, again"));
            let observed = trial::observe(context, self.template, job, subject.trial(context, None));
            context.progress.end(job.number);
            observed
        };
        let observed: Vec<Observed> = thread::scope(|scope| {
            let threads: Vec<_> = jobs.iter_mut().take(2).map(|job| scope.spawn(|| observe(job))).collect();
            threads
                .into_iter()
                .map(|thread| thread.join().expect("a run doesn't panic"))
                .collect::<Result<_, _>>()
        })?;
        subject.seconds = begun.elapsed().as_secs_f64();
        let Some((failed, problem)) =
            observed.iter().find_map(|one| Some((one, problem(context, one, name)?)))
        else {
            return Ok(observed);
        };
        if jobs.len() == 1 {
            let message = format!(
                "{name} succeeds only sometimes, or only once, so no failure would mean anything. It may depend on time, \
                 randomness, or files outside its working directory. In a later run, {problem}"
            );
            return Err(self.refuse(failed, message));
        }
        // Each is ended when it's dropped.
        jobs.truncate(1);
        let alone = self.later(jobs, subject, name)?;
        context.note(
            "Two runs at the same time made the command fail, so only one runs at a time. It may use a fixed port or a shared \
             file. Each run has a free port in STRONGROOM_PORT, and its own working directory and TMPDIR.",
        );
        Ok(alone)
    }

    /// Saves a baseline that can't be used, and returns the failure.
    fn refuse(&self, observed: &Observed, problem: String) -> RunnerError {
        RunnerError::refused(match self.context.out.save_baseline(observed) {
            Ok(Some(folder)) => format!("{problem}. Its output and calls are in {}", folder.display()),
            Ok(None) | Err(_) => problem,
        })
    }
}
