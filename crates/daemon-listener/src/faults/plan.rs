//! Runs a cluster's fault plan: starts and ends its events on time, and blocks the calls that it delays.
//!
//! An *event* is a fault that changes the state of the cluster, such as by stopping a node, instead of
//! hitting a single call.

use std::fs::File;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use std::{fmt, io};

use parking_lot::{Condvar, Mutex};
use strongroom_faults::{DueEvent, Evaluator, Event, Fault, Outcome, Plan};
use strongroom_monitor::Moment;
use strongroom_text::abbreviate;
use tokio::sync::Notify;

use super::node::POLL_INTERVAL;
use super::shared_counts;

/// The value of [`RunningPlan::source`] for a plan that was loaded through the console.
pub const CONSOLE_PLAN: &str = "the console's plan";

/// The last argument of an [`EventHandler`] when the event starts.
const START_EVENT: bool = true;
/// The last argument of an [`EventHandler`] when the event ends.
const END_EVENT: bool = false;

/// The daemon's callback that starts or ends an event.
///
/// The callback returns an error if the action is impossible. Ending an event that isn't active must do
/// nothing.
pub(crate) type EventHandler =
    Box<dyn Fn(&RunningPlan, &DueEvent, bool) -> Result<(), ImpossibleEvent> + Send + Sync>;

/// The error that the daemon returns when it can't start or end an event of a fault plan.
#[derive(Debug, thiserror::Error)]
#[error("{reason}")]
pub struct ImpossibleEvent {
    /// The reason why the action failed, as the daemon's log quotes it.
    pub reason: String,
}

/// A fault plan that has been loaded into a cluster.
pub struct RunningPlan {
    /// The evaluator that counts calls and decides which of them the plan hits.
    pub evaluator: Evaluator,
    /// Where the plan came from: a file name, `-` for standard input, or [`CONSOLE_PLAN`].
    pub source: String,
    /// The plan's TOML text, as the user wrote it.
    pub text: String,
    loaded: Instant,
    event_handler: EventHandler,
    state: Mutex<State>,
    /// Notified when an event starts or the plan ends.
    changed: Condvar,
    /// Notified when the plan ends. Hanging AWS calls await this signal, because they are async tasks and
    /// have no thread to block on `changed`.
    end_signal: Notify,
    /// The file through which several daemons share the plan's counts, if they do.
    shared_counts: OnceLock<Mutex<File>>,
}

#[derive(Debug, Default)]
struct State {
    has_ended: bool,
    active_events: Vec<ActiveEvent>,
}

/// An event that has started and hasn't ended yet.
#[derive(Debug)]
struct ActiveEvent {
    due: DueEvent,
    started: Moment,
    /// When the event ends, as the time since the plan was loaded. `None` means that it ends with the plan.
    ends_at: Option<Duration>,
}

impl fmt::Debug for RunningPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunningPlan").field("source", &self.source).finish_non_exhaustive()
    }
}

impl RunningPlan {
    /// Activates a plan, and spawns the thread that starts and ends its timed events.
    pub fn start(
        plan: Plan,
        source: String,
        text: String,
        event_handler: EventHandler,
    ) -> io::Result<Arc<Self>> {
        let running = Arc::new(Self {
            evaluator: Evaluator::new(plan),
            source,
            text,
            loaded: Instant::now(),
            event_handler,
            state: Mutex::default(),
            changed: Condvar::new(),
            end_signal: Notify::new(),
            shared_counts: OnceLock::new(),
        });

        // Events without a start time must have taken effect by the time `strongroom fault load` returns.
        running.start_due_events();

        let plan = Arc::clone(&running);
        std::thread::Builder::new().name("fault-plan".to_owned()).spawn(move || plan.run_events())?;
        Ok(running)
    }

    /// Makes the plan share its call counts with all other daemons that run the same plan and use `file`.
    pub fn share_counts(&self, file: File) {
        self.shared_counts.get_or_init(|| Mutex::new(file));
        // Synchronize once, to pick up the calls that the other daemons have counted so far.
        self.with_shared_counts(|| ());
    }

    /// Runs `decide`, a closure that may count a call in the evaluator. If the plan shares its counts with
    /// other daemons, the counts are loaded before `decide` and saved afterward.
    pub(crate) fn with_shared_counts<T>(&self, decide: impl FnOnce() -> T) -> T {
        match self.shared_counts.get() {
            Some(file) => shared_counts::synchronize(&file.lock(), &self.evaluator, decide),
            None => decide(),
        }
    }

    /// Returns the time that has passed since the plan was loaded.
    pub fn elapsed(&self) -> Duration {
        self.loaded.elapsed()
    }

    /// Returns the moment at which the plan was loaded.
    pub fn loaded(&self) -> Moment {
        Moment::from_instant(self.loaded)
    }

    /// Returns the plan's source in a form that fits into a message after "the plan from".
    pub fn origin(&self) -> String {
        match self.source.as_str() {
            "-" => "standard input".to_owned(),
            CONSOLE_PLAN => "the console".to_owned(),
            // A client chooses the file name, and the console presents text in backticks as a command to run.
            file => abbreviate(file).replace('`', "\""),
        }
    }

    /// Returns the fault that produced an outcome, or `None` if no fault fired.
    pub fn fired(&self, outcome: &Outcome) -> Option<&Fault> {
        // The index can be out of range: another plan may have been loaded while the call was waiting.
        self.evaluator.plan().faults.get(outcome.fault?)
    }

    /// Returns the events that are currently active, each with its start time and the message that explains
    /// it.
    pub fn active_events(&self) -> Vec<(Event, Moment, String)> {
        let state = self.state.lock();
        state
            .active_events
            .iter()
            .map(|active| (active.due.event.clone(), active.started, self.cause_of(&active.due)))
            .collect()
    }

    /// Returns the fault that defines an event of this plan.
    pub fn fault_of(&self, event: &DueEvent) -> &Fault {
        &self.evaluator.plan().faults[event.fault]
    }

    /// Returns the message with which the console attributes an event to its line in the plan.
    pub fn cause_of(&self, event: &DueEvent) -> String {
        format!("Caused by line {} of the fault plan from {}", self.fault_of(event).line, self.origin())
    }

    /// Returns the phrase that identifies an event in the daemon's log.
    fn log_name(&self, event: &DueEvent) -> String {
        format!(
            "the fault {{ {} }} of the plan from {}",
            abbreviate(&self.fault_of(event).text),
            self.origin()
        )
    }

    /// Starts and ends events at their scheduled times. Returns when the plan has ended.
    fn run_events(&self) {
        loop {
            self.start_due_events();
            self.end_expired_events();

            let mut state = self.state.lock();
            if state.has_ended {
                return;
            }

            let end_times = state.active_events.iter().filter_map(|active| active.ends_at);
            if let Some(next_change) = end_times.chain(self.evaluator.next_event_time()).min() {
                self.changed.wait_for(&mut state, next_change.saturating_sub(self.elapsed()));
            } else {
                self.changed.wait(&mut state);
            }
        }
    }

    fn start_due_events(&self) {
        for event in self.evaluator.take_due_events(self.elapsed()) {
            self.start_event(&event);
        }
    }

    fn end_expired_events(&self) {
        let now = self.elapsed();
        let expired: Vec<_> = {
            let mut state = self.state.lock();
            state
                .active_events
                .extract_if(.., |active| active.ends_at.is_some_and(|end| end <= now))
                .collect()
        };

        for active in expired {
            self.end_event(&active.due);
        }
    }

    /// Starts an event, and blocks until it has taken effect. Returns false if the event is impossible, for
    /// example because its node has been removed.
    pub fn start_event(&self, event: &DueEvent) -> bool {
        if let Err(problem) = (self.event_handler)(self, event, START_EVENT) {
            // The event may have taken effect in part, so roll it back. Only the first error is reported.
            let _ = (self.event_handler)(self, event, END_EVENT);

            // The event may be retried many times, so an unchanged reason is logged only once.
            let is_new_reason = self.evaluator.record_impossible(event, problem.to_string(), self.elapsed());
            if is_new_reason {
                tracing::error!("{} is impossible: {problem}", self.log_name(event));
            }
            return false;
        }
        tracing::warn!("{} has fired", self.log_name(event));

        // If another thread has ended the plan in the meantime, end the event here, because nothing else
        // would.
        let mut state = self.state.lock();
        if state.has_ended {
            drop(state);
            self.end_event(event);
            return true;
        }

        state.active_events.push(ActiveEvent {
            due: event.clone(),
            started: Moment::now(),
            ends_at: event.lasts.map(|duration| self.elapsed() + duration),
        });
        self.changed.notify_all();
        true
    }

    fn end_event(&self, event: &DueEvent) {
        if let Err(problem) = (self.event_handler)(self, event, END_EVENT) {
            tracing::error!("{} can't be ended: {problem}", self.log_name(event));
        }
    }

    /// Ends the plan: releases the calls that it blocks, and ends its active events.
    pub fn end(&self) {
        let active_events = {
            let mut state = self.state.lock();
            state.has_ended = true;
            std::mem::take(&mut state.active_events)
        };
        self.changed.notify_all();
        self.end_signal.notify_waiters();

        for active in active_events {
            self.end_event(&active.due);
        }
    }

    /// Completes when the plan has ended.
    pub async fn ended(self: Arc<Self>) {
        // The future is created before the check, so that a plan that ends in between still wakes it.
        let notified = self.end_signal.notified();
        if !self.state.lock().has_ended {
            notified.await;
        }
    }

    /// Blocks for `delay`. Returns early if the plan ends or `should_stop` returns true.
    pub(crate) fn delay(&self, delay: Duration, should_stop: impl Fn() -> bool) {
        let deadline = Instant::now() + delay;
        let mut state = self.state.lock();

        while !state.has_ended && !should_stop() {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                break;
            }
            self.changed.wait_for(&mut state, remaining.min(POLL_INTERVAL));
        }
    }
}
