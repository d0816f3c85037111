//! Runs the command without faults, and says what to change if it can't be explored.

use std::ffi::OsString;
use std::thread;
use std::time::Instant;

use parking_lot::RwLock;
use strongroom_explore::report::{count, duration};
use strongroom_explore::{Baseline, Ended, Exit, Limit, Recording};

use super::Context;
use super::job::{self, Job};
use super::subject::Subject;
use super::supervisor::MAX_WRITTEN;
use super::template::Template;
use super::trial::{self, Again, Observed, Trial};
use crate::commands::trace::MAX_RECORDING;
use crate::error::{CliError, ErrorCode};
use crate::files::quoted;

/// How much of its last output a message about a program has, in characters.
const QUOTED: usize = 400;
const SERVER: &str = "If it's a server, write a script that starts it, uses it and stops it";
/// What programs print when they can't ask a person.
const WANTS_TERMINAL: [&str; 7] =
    ["tty", "terminal", "eoferror", "getpass", "ioctl", "no console", "standard input"];

/// Runs the baselines of the command or of a test.
pub(super) struct Baselines<'a> {
    pub(super) context: &'a Context,
    pub(super) template: &'a Template,
}

impl Baselines<'_> {
    /// Runs the whole command once, to learn which tests make which calls.
    pub(super) fn survey(&self, job: &mut Job) -> Result<Observed, CliError> {
        self.first(job, &self.context.words, "the command", Again::Never)
    }

    /// Runs the command or a test at least twice, and returns it with the recordings. Only the first job stays if runs can't be side
    /// by side.
    pub(super) fn learn(
        &self,
        jobs: &mut Vec<Job>,
        test: Option<&str>,
    ) -> Result<(Subject, Vec<Recording>), CliError> {
        let (words, name) = match (test, &self.context.arguments.test) {
            (Some(test), Some(line)) => (job::shell(&with_test(line, test)), format!("the test {test}")),
            _ => (self.context.words.clone(), "the command".to_owned()),
        };
        let first = self.first(&mut jobs[0], &words, &name, Again::AfterSuccess)?;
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
    ) -> Result<Observed, CliError> {
        let context = self.context;
        context.progress.begin(job.number, &format!("baseline of {name}"));
        // Another baseline and one run with a fault must fit, too.
        let part = context.time_left() / 3;
        let time_limit = context.arguments.timeout.map_or(part, |timeout| timeout.min(part));
        let trial =
            Trial { words, plan: None, time_limit, check_limit: part, recording_limit: MAX_RECORDING, again };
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
    ) -> Result<Vec<Observed>, CliError> {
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
                 chance, or files outside its working directory. In a later run, {problem}"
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
    fn refuse(&self, observed: &Observed, problem: String) -> CliError {
        let failure = CliError::new(ErrorCode::Explore, problem);
        match self.context.out.save_baseline(observed) {
            Ok(Some(folder)) => failure.then(&format!("Its output and calls are in {}", folder.display())),
            Ok(None) | Err(_) => failure,
        }
    }
}

/// Says what the user should know about a baseline, before it runs hundreds of times.
pub(super) fn add_notes(context: &Context, subject: &Subject) {
    let run = &subject.first.run;
    subject.baseline.read().notes().iter().for_each(|note| context.note(note));
    note_survivors(context, &run.ended, "The command", "Let it stop the servers that it starts.");
    if subject.first.has_changed_token && context.arguments.setup.is_none() {
        context.note(
            "The command changes the token, so many findings may be about that. If it only needs some keys, create them with \
             --setup.",
        );
    }
    let written: u64 = run.state.files.values().map(|file| file.size).sum();
    if written > MAX_WRITTEN / 10 {
        context.note(&format!(
            "Each run writes {} MiB to files. Smaller input makes runs faster.",
            written >> 20
        ));
    }
    if run.recording.foreign_calls() > 0 {
        context.note(&format!(
            "No fault is tried on {}, because the command loads or clears a fault plan itself, or uses another daemon.",
            count(run.recording.foreign_calls(), "call")
        ));
    }
}

/// Fails if `--setup` has.
pub(super) fn check_setup(context: &Context, ended: &Ended) -> Result<(), CliError> {
    if !ended.is_success() {
        return Err(CliError::new(ErrorCode::Explore, failed(context, "--setup", ended)));
    }
    note_survivors(
        context,
        ended,
        "--setup",
        "Each run has its own cluster, so the command must start and stop its server itself.",
    );
    Ok(())
}

fn note_survivors(context: &Context, ended: &Ended, who: &str, advice: &str) {
    // The daemons of the kits end a moment after their tests.
    if let Some(name) = ended.survivors.iter().find(|name| *name != "strongroom") {
        context.note(&format!(
            "{who} leaves processes running, such as {name}. They are killed when it ends. {advice}"
        ));
    }
}

/// Returns why a run without a fault is of no use.
fn problem(context: &Context, observed: &Observed, name: &str) -> Option<String> {
    let run = &observed.run;
    if !run.ended.is_success() {
        let call = run
            .recording
            .last_failure()
            .map(|(function, code)| format!(". The last call that failed is {function} ({code})"));
        return Some(failed(context, name, &run.ended) + &call.unwrap_or_default());
    }
    if !run.recording.has_targets() {
        return Some(format!(
            "{name} makes no PKCS#11 call that can fail ({} in all, {}). It must load the module in $PKCS11_MODULE and keep the \
             variables STRONGROOM_CONFIG and STRONGROOM_TRACE, which sudo, containers and some servers remove",
            count(run.recording.len(), "call"),
            duration(run.ended.seconds),
        ));
    }
    run.check.as_ref().filter(|check| !check.is_success()).map(|check| failed(context, "--check", check))
}

/// Says why a program failed without a fault, and what to change.
fn failed(context: &Context, name: &str, ended: &Ended) -> String {
    let time = duration(ended.seconds);
    let text = if ended.stderr.trim().is_empty() { &ended.stdout } else { &ended.stderr };
    // Java prints the message of an exception before a long list of calls.
    let text = text.split_inclusive('\n').filter(|line| !line.starts_with("\tat ")).collect::<String>();
    let last: Vec<char> = text.trim().chars().rev().take(QUOTED).collect();
    let last: String = last.into_iter().rev().collect();
    let printed = if last.is_empty() { String::new() } else { format!(" and printed {last:?}") };
    match ended.exit {
        Exit::Stopped(Limit::Time)
            if context.arguments.timeout.is_some_and(|limit| ended.seconds > limit.as_secs_f64()) =>
        {
            format!("{name} didn't end within {time} without a fault: give a larger --timeout. {SERVER}")
        }
        Exit::Stopped(Limit::Time) => format!(
            "{name} didn't end within {time}, so too few runs fit into the budget of {}: a hundred would take more than {}. \
             Choose a shorter command or a larger --budget. {SERVER}",
            duration(context.budget.as_secs_f64()),
            duration(ended.seconds * 100.0),
        ),
        Exit::Stopped(Limit::Calls) => format!(
            "{name} made some 300,000 calls in {time} and was stopped: let it do each thing a few times"
        ),
        Exit::Stopped(Limit::Output) => format!(
            "{name} printed more than 1 GiB in {time} and was stopped: let it print less, or give it smaller input"
        ),
        Exit::Stopped(Limit::Files) => {
            format!("{name} wrote more than 1 GiB to files in {time} and was stopped: give it smaller input")
        }
        exit => {
            let arguments = &context.arguments;
            let advice = [
                (
                    WANTS_TERMINAL.iter().any(|word| last.to_lowercase().contains(word)),
                    ". It has no terminal and no input, so give it the PIN in $PKCS11_PIN instead of a prompt",
                ),
                (
                    !arguments.jce
                        && text.contains("com.amazonaws.cloudhsm.jce.jni.exception.AuthenticationException"),
                    ". The Java provider has no login, unless you add --jce",
                ),
                (arguments.setup.is_none(), ". The token is empty, unless --setup creates keys"),
                (
                    !arguments.in_place,
                    ". It runs in a copy of the working directory, unless you add --in-place",
                ),
            ];
            let advice: String =
                advice.into_iter().filter_map(|(fits, advice)| fits.then_some(advice)).collect();
            format!("{name} fails without a fault: it ended with {exit}{printed}{advice}")
        }
    }
}

/// Puts the name of a test into the line of `--test`.
fn with_test(line: &str, test: &str) -> String {
    // The name gets quotes here, so the user's must go.
    line.replace("'{}'", "{}").replace("\"{}\"", "{}").replace("{}", &quoted(test))
}
