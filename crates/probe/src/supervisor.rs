//! Runs children until all questions are asked, and decides what a child's failure means.

use std::collections::BTreeSet;
use std::process::Command;

use strongroom_twin::{Answer, Answers, Question, Subject};

use crate::process::Process;
use crate::protocol::{Order, Report, Task};
use crate::questions::Group;
use crate::{Options, ProbeError, TokenDescription};

/// After so many lost questions of a subject, its other questions are left out, too.
const MAX_LOST_IN_SUBJECT: usize = 3;
/// After so many children in a row without a new answer, the device counts as exhausted.
const MAX_FUTILE_CHILDREN: usize = 8;

/// The caller's part in a probe.
pub trait Observer {
    /// Returns a command that runs [`serve`](crate::serve).
    fn child(&self) -> Command;

    /// Reports whether the probe must clean up and end.
    fn must_stop(&self) -> bool;

    /// Announces group `number` of `total`. This is the time to save the answers.
    fn progress(&self, number: usize, total: usize, name: &str, answers: &Answers);
}

/// What a probe has found, whether or not it has reached its end.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The answers.
    pub answers: Answers,
    /// The questions that ended a child, each with the reason.
    pub unanswered: Vec<String>,
    /// The number of the token's objects before the probe; `None` if it ended before it could create any.
    pub objects_before: Option<usize>,
    /// The same afterward; `None` if the probe couldn't clean up.
    pub objects_after: Option<usize>,
    /// True if the probe has only read: by its options, or because the token isn't empty.
    pub is_read_only: bool,
}

/// A probe of one token.
pub struct Supervisor<'a> {
    options: Options,
    observer: &'a dyn Observer,
    outcome: Outcome,
    group: usize,
    child: ChildState,
}

/// What the latest child has reported.
#[derive(Default)]
struct ChildState {
    token: Option<TokenDescription>,
    step: String,
    asking: Option<[String; 2]>,
    is_logged_in: bool,
    objects: Option<usize>,
}

impl<'a> Supervisor<'a> {
    /// Prepares a probe that continues unfinished answers.
    pub fn new(options: &Options, answers: Answers, observer: &'a dyn Observer) -> Self {
        Self {
            options: options.clone(),
            observer,
            outcome: Outcome { answers, is_read_only: options.read_only, ..Outcome::default() },
            group: 0,
            child: ChildState::default(),
        }
    }

    /// Finds the token, without logging in or changing anything.
    ///
    /// # Errors
    ///
    /// The reason why the token can't be probed.
    pub fn inspect(&mut self) -> Result<TokenDescription, ProbeError> {
        let mut process = self.start(Task::Inspect, &[])?;
        let Err(error) = self.follow(&mut process, false) else {
            return self.child.token.take().ok_or(ProbeError::NoToken);
        };
        // Only this child's output is shown: it never had the PIN, so the module can't have printed that.
        Err(match (self.located(error), process.into_last_output()) {
            (error, Some(output)) => ProbeError::WithOutput(error.into(), output),
            (error, None) => error,
        })
    }

    /// Asks all questions, and cleans up. An empty PIN is none, as for a PIN pad.
    pub fn run(mut self, pin: &[u8]) -> (Outcome, Result<(), ProbeError>) {
        let mut result = self.ask_all(pin).map_err(|error| self.located(error));
        // Unless the last login is known to have succeeded, the PIN isn't sent again.
        if self.child.is_logged_in && !self.outcome.is_read_only {
            // Only a new process sees what has really stayed on the token.
            let cleaned =
                self.start(Task::CleanUp, pin).and_then(|mut process| self.follow(&mut process, false));
            self.outcome.objects_after = self.child.objects;
            result = result.and(cleaned.map_err(|error| self.located(error)));
        }
        if result.is_ok() {
            self.outcome.answers.unfinished = None;
        }
        (self.outcome, result)
    }

    fn ask_all(&mut self, pin: &[u8]) -> Result<(), ProbeError> {
        let mut skipped = BTreeSet::new();
        let mut retried = BTreeSet::new();
        let mut futile = 0;
        loop {
            let known = self.outcome.answers.count();
            let mut process =
                self.start(Task::Ask { first_group: self.group, skipped: skipped.clone() }, pin)?;
            let Err(error) = self.follow(&mut process, true) else { return Ok(()) };
            futile = if self.outcome.answers.count() > known { 0 } else { futile + 1 };
            let has_died = matches!(error, ProbeError::Crash(_) | ProbeError::Timeout(_));
            let may_pass = has_died || matches!(error, ProbeError::Unhealthy(_) | ProbeError::NoSpace);
            if !may_pass
                || self.outcome.is_read_only
                || !self.child.is_logged_in
                || futile == MAX_FUTILE_CHILDREN
                || self.observer.must_stop()
            {
                return Err(error);
            }
            // Some modules leak, and work again in a new process. A question that crashes one isn't repeated.
            let asking = self.child.asking.clone();
            if !(has_died && asking.is_some()) && retried.insert((self.group, asking.clone())) {
                continue;
            }
            let Some([subject, question]) = asking.filter(|_| error != ProbeError::NoSpace) else {
                return Err(error);
            };
            self.outcome.unanswered.push(format!("{subject}: {question} ({error})"));
            skipped.insert(vec![subject.clone(), question]);
            if skipped.iter().filter(|lost| lost[0] == subject).count() == MAX_LOST_IN_SUBJECT {
                self.outcome.unanswered.push(format!("{subject}: the remaining questions"));
                skipped.insert(vec![subject]);
            }
        }
    }

    fn start(&mut self, task: Task, pin: &[u8]) -> Result<Process, ProbeError> {
        self.child = ChildState::default();
        let order = Order {
            options: self.options.clone(),
            task,
            answers: self.outcome.answers.to_string(),
            pin_length: pin.len(),
        };
        Process::start(self.observer.child(), &order, pin)
            .map_err(|error| ProbeError::System(format!("no child process can be started: {error}")))
    }

    /// Takes a child's reports until it ends.
    fn follow(&mut self, process: &mut Process, is_asking: bool) -> Result<(), ProbeError> {
        let groups = Group::all(self.options.quick);
        loop {
            match process.next(|| is_asking && self.observer.must_stop())? {
                Report::Step(step) => (self.child.step, self.child.asking) = (step, None),
                Report::Asking(asking) => {
                    (self.child.step, self.child.asking) = (asking.join(": "), Some(asking))
                }
                Report::Token(token) => self.child.token = Some(token),
                Report::LoggedIn => self.child.is_logged_in = true,
                Report::Objects(count) => {
                    self.child.objects = Some(count);
                    self.outcome.objects_before.get_or_insert(count);
                }
                Report::ReadsOnly => self.outcome.is_read_only = true,
                Report::Group(group) => {
                    // What a later child finds may be the leftover of a refused call.
                    self.options.allow_non_empty = true;
                    self.group = group;
                    let name = groups.get(group).map(Group::to_string).unwrap_or_default();
                    self.observer.progress(group + 1, groups.len(), &name, &self.outcome.answers);
                }
                Report::Answer([subject, question, answer]) => {
                    let parsed =
                        Subject::parse(&subject).zip(Question::parse(&question)).zip(Answer::parse(&answer));
                    let ((subject, question), answer) =
                        parsed.ok_or_else(|| ProbeError::Crash("it damaged an answer".to_owned()))?;
                    self.outcome.answers.insert(subject, question, answer);
                }
                Report::Hang => return Err(ProbeError::Timeout(self.options.call_timeout.as_secs())),
                Report::End(result) => {
                    // The child still cleans up and calls `C_Finalize`. How that ends changes nothing.
                    while process.next(|| false).is_ok_and(|report| !matches!(report, Report::Hang)) {}
                    return result;
                }
            }
        }
    }

    /// Adds to a failure of the module what the child was doing.
    fn located(&self, error: ProbeError) -> ProbeError {
        match error {
            ProbeError::Crash(_) | ProbeError::Timeout(_) | ProbeError::Unhealthy(_) => {
                ProbeError::During(error.into(), self.child.step.clone())
            }
            _ => error,
        }
    }
}
