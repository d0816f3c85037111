//! Fault plans of clusters: a plan that is loaded, and the events that it causes.

use std::fs::File;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use std::{fmt, io};

use parking_lot::{Condvar, Mutex};
use strongroom_faults::{DueEvent, Event, Fault, Judge, Outcome, Plan};
use strongroom_monitor::{Moment, short};
use tokio::sync::Notify;

use super::shared_counts;

/// How often a thread that a plan delays checks whether its connection was closed.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The source of a plan that the console has loaded.
pub const CONSOLE_PLAN: &str = "the console's plan";

/// Begins or ends an event, or says why that is impossible. Ending one that has ended does nothing.
pub(crate) type Act = Box<dyn Fn(&RunningPlan, &DueEvent, bool) -> Result<(), String> + Send + Sync>;

/// A plan that is loaded.
pub struct RunningPlan {
    /// Decides which calls the plan fails.
    pub judge: Judge,
    /// The file or other source of the plan.
    pub source: String,
    /// The plan as it was written.
    pub text: String,
    loaded: Instant,
    act: Act,
    state: Mutex<State>,
    changed: Condvar,
    /// Wakes the AWS calls that hang, which have no thread.
    ending: Notify,
    shared_counts: OnceLock<Mutex<File>>,
}

#[derive(Debug, Default)]
struct State {
    is_ended: bool,
    /// The events that last, with their beginnings and ends.
    lasting: Vec<(DueEvent, Moment, Option<Duration>)>,
}

impl fmt::Debug for RunningPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RunningPlan").field("source", &self.source).finish_non_exhaustive()
    }
}

impl RunningPlan {
    /// Starts a plan, and the thread for its events.
    pub fn start(plan: Plan, source: String, text: String, act: Act) -> io::Result<Arc<Self>> {
        let running = Arc::new(Self {
            judge: Judge::new(plan),
            source,
            text,
            loaded: Instant::now(),
            act,
            state: Mutex::default(),
            changed: Condvar::new(),
            ending: Notify::new(),
            shared_counts: OnceLock::new(),
        });
        // What is due at once has happened when the command returns.
        running.cause_due();
        let of_thread = Arc::clone(&running);
        std::thread::Builder::new().name("fault-plan".to_owned()).spawn(move || of_thread.run())?;
        Ok(running)
    }

    /// Counts calls together with the other daemons that have this plan and this file.
    pub fn share_counts(&self, file: File) {
        self.shared_counts.get_or_init(|| Mutex::new(file));
        self.counting(|| ());
    }

    /// Calls a function that lets the judge count a call.
    pub(crate) fn counting<T>(&self, decide: impl FnOnce() -> T) -> T {
        match self.shared_counts.get() {
            Some(file) => shared_counts::with(&file.lock(), &self.judge, decide),
            None => decide(),
        }
    }

    /// Returns the time since the plan was loaded.
    pub fn now(&self) -> Duration {
        self.loaded.elapsed()
    }

    /// Returns when the plan was loaded.
    pub fn loaded(&self) -> Moment {
        Moment::of(self.loaded)
    }

    /// Returns where the plan comes from, for a sentence.
    pub fn origin(&self) -> String {
        match self.source.as_str() {
            "-" => "standard input".to_owned(),
            CONSOLE_PLAN => "the console".to_owned(),
            // The console shows text in backticks as a command to run, and a client chooses the file's name.
            file => short(file).replace('`', "\""),
        }
    }

    /// Returns the fault that has caused an outcome.
    pub fn fired(&self, outcome: &Outcome) -> Option<&Fault> {
        // A call may have waited while another plan was loaded.
        self.judge.plan().faults.get(outcome.fault?)
    }

    /// Returns the events that last, with their beginnings and causes.
    pub fn lasting(&self) -> Vec<(Event, Moment, String)> {
        let state = self.state.lock();
        state.lasting.iter().map(|(due, begun, _)| (due.event.clone(), *begun, self.cause_of(due))).collect()
    }

    /// Returns the fault that causes an event.
    pub fn fault_of(&self, due: &DueEvent) -> &Fault {
        &self.judge.plan().faults[due.fault]
    }

    /// Returns the sentence that explains an event in the console.
    pub fn cause_of(&self, due: &DueEvent) -> String {
        format!("Line {} of the fault plan from {} says so", self.fault_of(due).line, self.origin())
    }

    /// Returns how the log names an event.
    fn name_of(&self, due: &DueEvent) -> String {
        format!("the fault {{ {} }} of the plan from {}", short(&self.fault_of(due).text), self.origin())
    }

    /// Causes events at their times until the plan ends.
    fn run(&self) {
        loop {
            self.cause_due();
            self.end_due();
            let mut state = self.state.lock();
            if state.is_ended {
                return;
            }
            let ends = state.lasting.iter().filter_map(|(.., end)| *end);
            match ends.chain(self.judge.next_due()).min() {
                Some(next) => _ = self.changed.wait_for(&mut state, next.saturating_sub(self.now())),
                None => self.changed.wait(&mut state),
            }
        }
    }

    fn cause_due(&self) {
        self.judge.due(self.now()).iter().for_each(|due| _ = self.cause(due));
    }

    fn end_due(&self) {
        let now = self.now();
        let is_due = |(.., end): &mut (DueEvent, Moment, Option<Duration>)| end.is_some_and(|end| end <= now);
        let due: Vec<_> = self.state.lock().lasting.extract_if(.., is_due).collect();
        due.into_iter().for_each(|(due, ..)| self.finish(&due));
    }

    /// Causes an event, and returns when it has happened. Returns false if it's impossible.
    pub fn cause(&self, due: &DueEvent) -> bool {
        if let Err(problem) = (self.act)(self, due, true) {
            // It may have happened in part.
            let _ = (self.act)(self, due, false);
            if self.judge.note_impossible(due, problem.clone(), self.now()) {
                tracing::error!("{} is impossible: {problem}", self.name_of(due));
            }
            return false;
        }
        tracing::warn!("{} has fired", self.name_of(due));
        let mut state = self.state.lock();
        // Another thread may have cleared the plan since.
        if state.is_ended {
            drop(state);
            self.finish(due);
            return true;
        }
        state.lasting.push((due.clone(), Moment::now(), due.lasts.map(|lasts| self.now() + lasts)));
        self.changed.notify_all();
        true
    }

    fn finish(&self, due: &DueEvent) {
        if let Err(problem) = (self.act)(self, due, false) {
            tracing::error!("{} can't be ended: {problem}", self.name_of(due));
        }
    }

    /// Ends the plan, its events, and the calls that hang.
    pub fn end(&self) {
        let lasting = {
            let mut state = self.state.lock();
            state.is_ended = true;
            std::mem::take(&mut state.lasting)
        };
        self.changed.notify_all();
        self.ending.notify_waiters();
        lasting.into_iter().for_each(|(due, ..)| self.finish(&due));
    }

    /// Waits for the end of the plan.
    pub async fn ended(self: Arc<Self>) {
        // It's created first, so that it misses no end after the check.
        let ending = self.ending.notified();
        if !self.state.lock().is_ended {
            ending.await;
        }
    }

    /// Blocks for a time, until the plan ends or `has_ended` returns true.
    pub(crate) fn delay(&self, delay: Duration, has_ended: impl Fn() -> bool) {
        let until = Instant::now() + delay;
        let mut state = self.state.lock();
        while !state.is_ended && !has_ended() {
            let left = until.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            self.changed.wait_for(&mut state, left.min(POLL_INTERVAL));
        }
    }
}
