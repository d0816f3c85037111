//! Runs child processes until all questions are asked, and decides how to continue when a child fails.
//!
//! Only a child loads the probed module. It asks the questions group by group, and reports each answer at
//! once. If it crashes or hangs, the next child resumes at the same group, and retries or skips the question.

use std::collections::BTreeSet;
use std::process::Command;

use strongroom_twin::{Answer, Answers, Question, Subject};

use crate::process::Process;
use crate::protocol::{Report, Request, Task};
use crate::questions::Group;
use crate::{Options, ProbeError, TokenDescription};

/// Once this many questions of a subject have been skipped, its remaining questions are skipped, too.
const MAX_SKIPPED_PER_SUBJECT: usize = 3;
/// The probe gives up once this many consecutive children have failed without reporting a new answer.
const MAX_CHILDREN_WITHOUT_PROGRESS: usize = 8;

/// The callbacks through which the caller starts children, interrupts the probe, and follows its progress.
pub trait Observer {
    /// Returns a command that runs [`serve`](crate::serve).
    fn child(&self) -> Command;

    /// Returns whether the probe must clean up and stop.
    fn must_stop(&self) -> bool;

    /// Called when group `number` of `total` starts. The caller should save `answers` now, so that an
    /// interrupted probe can be continued.
    fn progress(&self, number: usize, total: usize, name: &str, answers: &Answers);
}

/// The results of a probe, whether or not it finished.
#[derive(Debug, Default)]
pub struct Outcome {
    /// All answers, including those of an earlier run that this probe continued.
    pub answers: Answers,
    /// The questions that were skipped because they made a child fail, each with the reason.
    pub unanswered: Vec<String>,
    /// The number of objects on the token before the probe, or `None` if it stopped before it could create
    /// any.
    pub objects_before: Option<usize>,
    /// The number of objects on the token after the probe, or `None` if it couldn't clean up.
    pub objects_after: Option<usize>,
    /// Whether the probe only read, either because of its options or because the token isn't empty.
    pub is_read_only: bool,
}

/// Probes one token through a sequence of child processes.
pub struct Supervisor<'a> {
    options: Options,
    observer: &'a dyn Observer,
    outcome: Outcome,
    /// The index of the current group of questions, at which a new child resumes.
    group: usize,
    child: ChildState,
}

/// What the latest child has reported.
#[derive(Default)]
struct ChildState {
    token: Option<TokenDescription>,
    /// A description of the child's current activity, for error messages.
    step: String,
    /// The subject and the question that the child is asking, if any.
    question: Option<[String; 2]>,
    is_logged_in: bool,
    /// The number of objects on the token that aren't the probe's.
    object_count: Option<usize>,
}

/// The failures of earlier children, which determine what the next child retries or skips.
#[derive(Default)]
struct Failures {
    /// The questions to skip, each as `[subject, question]`, or as `[subject]` for a whole subject.
    skipped: BTreeSet<Vec<String>>,
    /// The steps that have used up their one retry, as the group's index and the `[subject, question]`, if
    /// any.
    retried: BTreeSet<(usize, Option<[String; 2]>)>,
    children_without_progress: usize,
}

/// Whether [`Observer::must_stop`] can interrupt a child.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Interruptible {
    Yes,
    No,
}

impl<'a> Supervisor<'a> {
    /// Prepares a probe. Questions that `answers` already covers aren't asked again.
    pub fn new(options: &Options, answers: Answers, observer: &'a dyn Observer) -> Self {
        Self {
            options: options.clone(),
            observer,
            outcome: Outcome { answers, is_read_only: options.read_only, ..Outcome::default() },
            group: 0,
            child: ChildState::default(),
        }
    }

    /// Finds and describes the token, without logging in or changing anything.
    ///
    /// # Errors
    ///
    /// Returns the reason why the token can't be probed.
    pub fn inspect(&mut self) -> Result<TokenDescription, ProbeError> {
        let mut process = self.start_child(Task::Inspect, &[])?;
        let Err(error) = self.follow_child(&mut process, Interruptible::No) else {
            return self.child.token.take().ok_or(ProbeError::NoToken);
        };

        // Unlike the output of later children, this child's output is safe to show. The child never received
        // the PIN, so the module can't have printed it.
        let error = self.add_context(error);
        match process.into_last_output() {
            Some(output) => Err(ProbeError::WithOutput(error.into(), output)),
            None => Err(error),
        }
    }

    /// Asks all questions, and cleans up. An empty `pin` means that there is no PIN, as with a PIN pad.
    pub fn run(mut self, pin: &[u8]) -> (Outcome, Result<(), ProbeError>) {
        let mut result = self.ask_all(pin).map_err(|error| self.add_context(error));

        // The cleanup logs in again, so it runs only if the last login succeeded. Otherwise it could retry a
        // wrong PIN, and lock the user out.
        if self.child.is_logged_in && !self.outcome.is_read_only {
            let cleanup_result = self.clean_up(pin).map_err(|error| self.add_context(error));
            self.outcome.objects_after = self.child.object_count;
            result = result.and(cleanup_result);
        }

        if result.is_ok() {
            self.outcome.answers.unfinished = None;
        }
        (self.outcome, result)
    }

    /// Starts one child after another, until a child finishes the questions or a failure is final.
    fn ask_all(&mut self, pin: &[u8]) -> Result<(), ProbeError> {
        let mut failures = Failures::default();

        loop {
            let answers_before = self.outcome.answers.count();
            let task = Task::Ask { first_group: self.group, skipped: failures.skipped.clone() };
            let mut process = self.start_child(task, pin)?;
            let Err(error) = self.follow_child(&mut process, Interruptible::Yes) else { return Ok(()) };

            if self.outcome.answers.count() > answers_before {
                failures.children_without_progress = 0;
            } else {
                failures.children_without_progress += 1;
            }

            if !self.can_continue_after(&error, &failures) {
                return Err(error);
            }
            self.retry_or_skip(error, &mut failures)?;
        }
    }

    /// Returns whether to start another child after the latest has failed with `error`.
    fn can_continue_after(&self, error: &ProbeError, failures: &Failures) -> bool {
        let may_be_transient =
            is_crash_or_hang(error) || matches!(error, ProbeError::Unhealthy(_) | ProbeError::NoSpace);

        may_be_transient
            && !self.outcome.is_read_only
            && self.child.is_logged_in
            && failures.children_without_progress < MAX_CHILDREN_WITHOUT_PROGRESS
            && !self.observer.must_stop()
    }

    /// Arranges for the next child to retry or skip the step that failed. Returns `error` if neither is
    /// possible.
    fn retry_or_skip(&mut self, error: ProbeError, failures: &mut Failures) -> Result<(), ProbeError> {
        let current = self.child.question.clone();

        // Some modules leak resources, and work again in a new process, so each step gets one retry. But a
        // question that crashed or hung the module is never repeated.
        let question_killed_child = is_crash_or_hang(&error) && current.is_some();
        if !question_killed_child {
            let is_first_failure = failures.retried.insert((self.group, current.clone()));
            if is_first_failure {
                return Ok(());
            }
        }

        // Only a question can be skipped, and skipping doesn't help on a full token.
        let Some([subject, question]) = current else { return Err(error) };
        if error == ProbeError::NoSpace {
            return Err(error);
        }

        self.outcome.unanswered.push(format!("{subject}: {question} ({error})"));
        failures.skipped.insert(vec![subject.clone(), question]);

        let skipped_in_subject = failures.skipped.iter().filter(|skipped| skipped[0] == subject).count();
        if skipped_in_subject == MAX_SKIPPED_PER_SUBJECT {
            self.outcome.unanswered.push(format!("{subject}: the remaining checks"));
            failures.skipped.insert(vec![subject]);
        }
        Ok(())
    }

    /// Deletes the probe's objects in a new child, because only a new process sees what really remains on the
    /// token.
    fn clean_up(&mut self, pin: &[u8]) -> Result<(), ProbeError> {
        let mut process = self.start_child(Task::CleanUp, pin)?;
        self.follow_child(&mut process, Interruptible::No)
    }

    fn start_child(&mut self, task: Task, pin: &[u8]) -> Result<Process, ProbeError> {
        self.child = ChildState::default();

        let request = Request {
            options: self.options.clone(),
            task,
            answers: self.outcome.answers.to_string(),
            pin_length: pin.len(),
        };
        Process::start(self.observer.child(), &request, pin)
            .map_err(|error| ProbeError::System(format!("no child process can be started: {error}")))
    }

    /// Processes a child's reports until it exits, and returns the result of its task.
    fn follow_child(
        &mut self,
        process: &mut Process,
        interruptible: Interruptible,
    ) -> Result<(), ProbeError> {
        loop {
            match process.next_report(|| interruptible == Interruptible::Yes && self.observer.must_stop())? {
                Report::Step(step) => {
                    self.child.step = step;
                    self.child.question = None;
                }
                Report::Asking(question) => {
                    self.child.step = question.join(": ");
                    self.child.question = Some(question);
                }
                Report::Token(token) => self.child.token = Some(token),
                Report::LoggedIn => self.child.is_logged_in = true,
                Report::Objects(count) => {
                    self.child.object_count = Some(count);
                    self.outcome.objects_before.get_or_insert(count);
                }
                Report::ReadsOnly => self.outcome.is_read_only = true,
                Report::Group(index) => self.enter_group(index),
                Report::Answer(fields) => {
                    let Some((subject, question, answer)) = parse_answer(&fields) else {
                        return Err(ProbeError::Crash("it corrupted a probe result".to_owned()));
                    };
                    self.outcome.answers.insert(subject, question, answer);
                }
                Report::Hang => return Err(ProbeError::Timeout(self.options.call_timeout.as_secs())),
                Report::End(result) => {
                    // Let the child clean up and call `C_Finalize`. A failure there doesn't change the
                    // result.
                    process.wait_for_exit();
                    return result;
                }
            }
        }
    }

    fn enter_group(&mut self, index: usize) {
        // A child starts a group only if the token was empty enough. Later children skip that check, because
        // an object that they find may be left over from one of the probe's own rejected calls.
        self.options.allow_non_empty = true;
        self.group = index;

        let groups = Group::all(self.options.quick);
        let name = groups.get(index).map(Group::to_string).unwrap_or_default();
        self.observer.progress(index + 1, groups.len(), &name, &self.outcome.answers);
    }

    /// Adds the child's current step to an error that the module caused.
    fn add_context(&self, error: ProbeError) -> ProbeError {
        match error {
            ProbeError::Crash(_) | ProbeError::Timeout(_) | ProbeError::Unhealthy(_) => {
                ProbeError::During(error.into(), self.child.step.clone())
            }
            _ => error,
        }
    }
}

fn is_crash_or_hang(error: &ProbeError) -> bool {
    matches!(error, ProbeError::Crash(_) | ProbeError::Timeout(_))
}

fn parse_answer([subject, question, answer]: &[String; 3]) -> Option<(Subject, Question, Answer)> {
    Some((Subject::parse(subject)?, Question::parse(question)?, Answer::parse(answer)?))
}
