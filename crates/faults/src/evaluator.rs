//! Evaluates a plan: counts the calls that match each fault, and decides which fault fires on each call.
//!
//! A call *matches* a fault if it meets all conditions other than `nth`, `every`, `probability` and `times`.
//! Those four then *select* among the matching calls. Of the faults that select a call, only the first
//! *fires*, and it *preempts* the others.

use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use strongroom_model::{NodeId, UnusualAnswer};

use crate::call::InterceptedCall;
use crate::counting::{CallNumbers, Counter, Totals};
use crate::hiding::HiddenFault;
use crate::names::is_module_function;
use crate::outcome::{DueEvent, Outcome, Verdict};
use crate::plan::{Action, Conditions, Fault, Forgotten, MAX_DELAY, Plan};
use crate::queue::{Queue, QueueDecision};

/// The window over which a `rate` fault averages. After an idle period, a client can send the unused calls
/// of one such window in a burst.
const RATE_WINDOW: Duration = Duration::from_secs(1);
/// How long the evaluator waits before it retries a timed event that was impossible.
const EVENT_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum number of random numbers that a fault discards to catch up with another daemon's evaluator.
const MAX_SKIPPED_DRAWS: u64 = 10_000_000;

/// The evaluator of one plan, which counts calls and decides what happens to each of them.
///
/// Every parameter named `now` is the time that has passed since the plan was loaded.
#[derive(Debug)]
pub struct Evaluator {
    plan: Plan,
    /// The faults that can't fire because earlier faults hit their calls first. The analysis runs on first
    /// use, because only [`Self::problems`] needs the result.
    hidden: OnceLock<Vec<HiddenFault>>,
    state: Mutex<State>,
}

/// The counts of one fault, as `strongroom fault list` shows them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultStatus {
    /// The line of the plan at which the fault starts.
    pub line: usize,
    /// The fault's members as written in the plan, on one line.
    pub text: String,
    /// How many calls have matched the fault's conditions.
    pub matched: u64,
    /// How many times the fault has fired.
    pub happened: u64,
}

/// A snapshot of an evaluator's counts, from which another evaluator of the same plan can continue.
#[derive(Debug, Serialize, Deserialize)]
pub struct Progress {
    /// For each fault, how many calls it has matched and how many times it has fired.
    faults: Vec<(u64, u64)>,
    totals: Totals,
    /// The current outage of PKCS#11 calls: the index of its fault, and the number of calls that remain.
    ongoing: Option<(usize, u64)>,
}

#[derive(Debug)]
struct State {
    /// The state of each fault, in the order of the plan.
    faults: Vec<FaultState>,
    counter: Counter,
    /// The current outage of each API. APIs fail independently, so the key is the prefix of an AWS API, or
    /// `None` for PKCS#11.
    outages: HashMap<Option<&'static str>, Outage>,
    /// The processes that are still affected by a simulated restart of the HSM. The key is the process's
    /// ordinal number, and the value is the index of the fault that caused the restart.
    restarted_processes: HashMap<u64, usize>,
}

/// A fault with `onwards` or `burst` that has fired, and therefore also hits the following calls.
#[derive(Clone, Copy, Debug)]
struct Outage {
    /// The fault's index in the plan.
    fault: usize,
    remaining_calls: u64,
}

#[derive(Debug)]
struct FaultState {
    rng: Xoshiro256PlusPlus,
    matched: u64,
    fired: u64,
    /// For a `rate` fault, the rate limiter of each node.
    rate_limiters: HashMap<NodeId, Queue>,
    /// The daemon's last failed attempt to start the fault's event.
    failed_event: Option<FailedEvent>,
    /// The index of the fault that most recently preempted this fault.
    preempted_by: Option<usize>,
}

#[derive(Debug)]
struct FailedEvent {
    reason: String,
    retry_at: Duration,
}

/// A call that is being evaluated, with its numbers and its time.
#[derive(Clone, Copy)]
struct NumberedCall<'a> {
    call: &'a InterceptedCall<'a>,
    numbers: CallNumbers,
    now: Duration,
}

impl Default for Evaluator {
    /// Returns an evaluator without faults, which only numbers calls.
    fn default() -> Self {
        Self::new(Plan::default())
    }
}

impl Evaluator {
    /// Creates an evaluator that hasn't seen any call yet.
    pub fn new(plan: Plan) -> Self {
        let state = State {
            faults: (0..plan.faults.len()).map(|index| FaultState::new(plan.seed, index)).collect(),
            counter: Counter::default(),
            outages: HashMap::new(),
            restarted_processes: HashMap::new(),
        };
        Self { plan, hidden: OnceLock::new(), state: Mutex::new(state) }
    }

    /// Returns the plan that is being evaluated.
    pub const fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns a snapshot of the counts of PKCS#11 calls, for [`Self::resume`] in another daemon.
    pub fn progress(&self) -> Progress {
        let state = self.state.lock();
        Progress {
            faults: state.faults.iter().map(|fault| (fault.matched, fault.fired)).collect(),
            totals: state.counter.totals(),
            ongoing: state.outages.get(&None).map(|outage| (outage.fault, outage.remaining_calls)),
        }
    }

    /// Advances the counts as if this evaluator had also seen the calls that `progress` covers.
    pub fn resume(&self, progress: &Progress) {
        let mut state = self.state.lock();
        for (fault, &(matched, fired)) in state.faults.iter_mut().zip(&progress.faults) {
            // A fault draws one random number for each matching call. Discard the numbers of the calls that
            // other daemons have seen, so that the next call gets the same number as with a single daemon.
            for _ in 0..matched.saturating_sub(fault.matched).min(MAX_SKIPPED_DRAWS) {
                fault.rng.random::<f64>();
            }
            fault.matched = fault.matched.max(matched);
            fault.fired = fault.fired.max(fired);
        }

        state.counter.resume(&progress.totals);
        if let Some((fault, remaining_calls)) = progress.ongoing {
            state.outages.insert(None, Outage { fault, remaining_calls });
        }
    }

    /// Counts a call, and decides what happens to it.
    ///
    /// Every fault that matches the call counts it, but only the first fault that applies fires. During an
    /// outage, which `onwards` or `burst` starts, only the outage's fault fires.
    pub fn decide(&self, call: &InterceptedCall<'_>, now: Duration) -> Outcome {
        let mut state = self.state.lock();
        let outage = state.advance_outage(call);
        let mut numbered = NumberedCall { call, numbers: state.counter.assign_numbers(call), now };

        // A client retries a call that was rejected as busy. Rate limits are applied before the call is
        // counted, so that the call counts only once, no matter how many times it's retried.
        if outage.is_none()
            && let Some(outcome) = state.apply_rate_limits(&self.plan, numbered)
        {
            return outcome;
        }

        numbered.numbers.nth = state.counter.count(call.function);
        let outcome = state.apply_faults(&self.plan, numbered, outage);
        state.apply_restart(&self.plan, numbered, outcome)
    }

    /// Decides what happens to an AWS SDK's retry of a call. A retry isn't counted as a new call.
    ///
    /// The fault that hit the previous attempt also hits the retry. If that fault no longer applies, the
    /// retry is hit by the first fault that matches it and doesn't depend on counts or chance. The first
    /// retry is `attempt` 2.
    pub fn decide_retry(
        &self,
        call: &InterceptedCall<'_>,
        previous: &Outcome,
        attempt: u32,
        now: Duration,
    ) -> Outcome {
        let faults = &self.plan.faults;
        if previous.fault.is_some_and(|index| faults[index].applies_to_retry(attempt, now)) {
            return previous.clone();
        }

        let next_fault = faults.iter().position(|fault| {
            !fault.depends_on_count()
                && fault.applies_to_retry(attempt, now)
                && fault.matches(call, previous.numbers, now)
        });
        let Some(index) = next_fault else { return Outcome::without_fault(previous.numbers) };

        let fault_state = &mut self.state.lock().faults[index];
        fault_state.fired += 1;
        // The retry isn't a new match, but the status must not show more firings than matches.
        fault_state.matched = fault_state.matched.max(fault_state.fired);
        fault_state.outcome(index, &faults[index], call, previous.numbers)
    }

    /// Decides what happens to a call that isn't counted, such as a query for an output length.
    ///
    /// The only fault that hits such a call is `answer = "other-slot"`, which adds slots to the slot list.
    /// The query for the list's length has to agree with the list itself.
    pub fn decide_uncounted(&self, call: &InterceptedCall<'_>, now: Duration) -> Outcome {
        let mut state = self.state.lock();
        let numbers = state.counter.look_up(call);

        let slot_fault = self.plan.faults.iter().position(|fault| {
            fault.action == Some(Action::Answer(UnusualAnswer::OtherSlot))
                && fault.when.are_met_by(call, numbers, now)
        });
        let Some(index) = slot_fault else { return Outcome::without_fault(numbers) };

        let fault_state = &mut state.faults[index];
        fault_state.matched += 1;
        fault_state.fired += 1;
        fault_state.outcome(index, &self.plan.faults[index], call, numbers)
    }

    /// Returns the timed events (those that wait for a time and not for a call) whose start time has come.
    /// Marks them as fired, so that each event is returned only once.
    pub fn take_due_events(&self, now: Duration) -> Vec<DueEvent> {
        let mut state = self.state.lock();
        let mut events = Vec::new();

        for (index, (fault, fault_state)) in self.plan.faults.iter().zip(&mut state.faults).enumerate() {
            if let Some((event, lasts)) = fault.event()
                && fault_state.scheduled_time(fault).is_some_and(|time| time <= now)
            {
                fault_state.fired = 1;
                events.push(DueEvent { event: event.clone(), lasts, fault: index });
            }
        }
        events
    }

    /// Returns the start time of the next timed event, if any is left.
    pub fn next_event_time(&self) -> Option<Duration> {
        let state = self.state.lock();
        self.plan
            .faults
            .iter()
            .zip(&state.faults)
            .filter_map(|(fault, state)| state.scheduled_time(fault))
            .min()
    }

    /// Records that the daemon couldn't start an event, so that its fault doesn't count as fired. A timed
    /// event is scheduled again one second later.
    ///
    /// Returns whether `reason` differs from that of the previous attempt, so that the daemon can log each
    /// reason only once.
    pub fn record_impossible(&self, event: &DueEvent, reason: String, now: Duration) -> bool {
        let mut state = self.state.lock();
        let fault_state =
            state.faults.get_mut(event.fault).expect("the event belongs to this evaluator's plan");
        fault_state.fired = fault_state.fired.saturating_sub(1);

        let is_new_reason =
            fault_state.failed_event.as_ref().is_none_or(|previous| previous.reason != reason);
        fault_state.failed_event = Some(FailedEvent { reason, retry_at: now + EVENT_RETRY_DELAY });
        is_new_reason
    }

    /// Returns a warning for each fault that is kept from firing, either by another fault or because its
    /// event was impossible.
    pub fn problems(&self) -> Vec<String> {
        let hidden = self.hidden.get_or_init(|| self.plan.hidden_faults());
        let mut problems: Vec<_> = hidden.iter().map(|hidden| self.plan.describe_hidden(hidden)).collect();

        let mut preempted = Vec::new();
        let state = self.state.lock();
        for (index, unfired) in state.faults.iter().enumerate().filter(|(_, fault)| fault.fired == 0) {
            if let Some(FailedEvent { reason, .. }) = &unfired.failed_event {
                let line = self.plan.faults[index].line;
                problems.push(format!("the fault in line {line} hasn't fired: {reason}"));
            } else if let Some(winner) = unfired.preempted_by {
                preempted.push((index, winner));
            }
        }
        // Release the lock before describing the preempted faults. That is slow, and every call needs the
        // lock.
        drop(state);

        for (index, winner) in preempted {
            let is_reported = hidden.iter().any(|hidden| hidden.fault == index && hidden.hidden_by == winner);
            if !is_reported {
                problems.push(self.plan.describe_preempted(index, winner));
            }
        }
        problems
    }

    /// Returns the line numbers of the faults that can fire only on a PKCS#11 call.
    pub fn lines_that_need_calls(&self) -> impl Iterator<Item = usize> {
        self.plan
            .faults
            .iter()
            .filter(|fault| !fault.is_timed_event() && fault.when.aws_function().is_none())
            .map(|fault| fault.line)
    }

    /// Returns the counts of each fault, in the order of the plan.
    pub fn status(&self) -> Vec<FaultStatus> {
        let state = self.state.lock();
        let faults = self.plan.faults.iter().zip(&state.faults);
        faults
            .map(|(fault, state)| FaultStatus {
                line: fault.line,
                text: fault.text.clone(),
                matched: state.matched,
                happened: state.fired,
            })
            .collect()
    }
}

impl State {
    /// Deducts a call from the current outage of the call's API. Returns the index of the outage's fault, or
    /// `None` if the API has no outage or the outage is over.
    fn advance_outage(&mut self, call: &InterceptedCall<'_>) -> Option<usize> {
        let outage = self.outages.get_mut(&api_prefix(call))?;
        outage.remaining_calls = outage.remaining_calls.checked_sub(1)?;
        Some(outage.fault)
    }

    /// Counts a call against each matching `rate` fault, until one of them rejects the call.
    fn apply_rate_limits(&mut self, plan: &Plan, numbered: NumberedCall<'_>) -> Option<Outcome> {
        let NumberedCall { call, numbers, now } = numbered;

        for (index, (fault, state)) in plan.faults.iter().zip(&mut self.faults).enumerate() {
            if let Some(Action::Rate(rate)) = fault.action
                && fault.when.are_met_by(call, numbers, now)
                && state.count_against_rate(rate, call.node, now)
            {
                return Some(state.outcome(index, fault, call, numbers));
            }
        }
        None
    }

    /// Counts a call in each matching fault other than rate limits, and fires the first fault that selects
    /// the call. If `outage` is the index of a fault, only that fault fires.
    fn apply_faults(&mut self, plan: &Plan, numbered: NumberedCall<'_>, outage: Option<usize>) -> Outcome {
        let NumberedCall { call, numbers, now } = numbered;
        let mut outcome = Outcome::without_fault(numbers);

        for (index, fault) in plan.faults.iter().enumerate().filter(|(_, fault)| !fault.is_rate_limit()) {
            let continues_outage = outage == Some(index);
            if !continues_outage && !fault.matches(call, numbers, now) {
                continue;
            }

            let state = &mut self.faults[index];
            state.matched += 1;
            if !continues_outage && !state.selects_call(&fault.when) {
                continue;
            }

            if let Some(winner) = outage.or(outcome.fault)
                && winner != index
            {
                state.preempted_by = Some(winner);
                continue;
            }

            state.fired += 1;
            outcome = state.outcome(index, fault, call, numbers);
            if !continues_outage {
                self.start_lasting_effects(index, fault, call);
            }
        }
        outcome
    }

    /// Starts the effects that a fault has on later calls: an outage, or a simulated restart of the HSM.
    fn start_lasting_effects(&mut self, index: usize, fault: &Fault, call: &InterceptedCall<'_>) {
        let outage_calls = if fault.onwards { Some(u64::MAX) } else { fault.burst };
        if let Some(calls) = outage_calls {
            self.outages.insert(api_prefix(call), Outage { fault: index, remaining_calls: calls - 1 });
        }

        if matches!(fault.action, Some(Action::Forget(Forgotten::Sessions | Forgotten::Clients))) {
            self.restarted_processes.extend(self.counter.processes().map(|process| (process, index)));
        }
    }

    /// Replaces the outcome of a call if the calling process has yet to notice a simulated restart of the
    /// HSM. A process notices the restart at its next call that takes a slot or a session, unless another
    /// fault's action hits that call.
    fn apply_restart(&mut self, plan: &Plan, numbered: NumberedCall<'_>, mut outcome: Outcome) -> Outcome {
        let NumberedCall { call, numbers, .. } = numbered;
        let Some(process) = numbers.process else { return outcome };
        let Some(&index) = self.restarted_processes.get(&process) else { return outcome };
        if is_module_function(call.function) {
            return outcome;
        }

        // `Proceed` includes a call that another fault only delays. Such a call notices the restart too.
        // Otherwise, a delay on every call would hide the restart from the process forever.
        if outcome.verdict == Verdict::Proceed {
            let restart = self.faults[index].outcome(index, &plan.faults[index], call, numbers);
            outcome = Outcome { delay: outcome.delay.max(restart.delay), ..restart };
        }

        // A process loses its sessions only once, so its entry is removed. With `forget = "clients"`, the
        // entry is kept, because all further calls of the process must fail.
        if outcome.verdict == Verdict::Forget(Forgotten::Sessions) {
            self.restarted_processes.remove(&process);
        }
        outcome
    }
}

impl FaultState {
    fn new(plan_seed: u64, index: usize) -> Self {
        // Each fault has its own generator, so that appending a fault to the plan doesn't change which calls
        // the other faults hit.
        let seed = plan_seed.wrapping_add((index as u64) << 32);
        Self {
            rng: Xoshiro256PlusPlus::seed_from_u64(seed),
            matched: 0,
            fired: 0,
            rate_limiters: HashMap::new(),
            failed_event: None,
            preempted_by: None,
        }
    }

    /// Counts a call against a limit of `rate` calls per second on `node`. Returns whether the call exceeds
    /// the limit.
    fn count_against_rate(&mut self, rate: f64, node: NodeId, now: Duration) -> bool {
        self.matched += 1;

        // The limiter is a queue in which each call takes `1 / rate` seconds, and no call may wait.
        let cost = Duration::from_secs_f64((1.0 / rate).min(MAX_DELAY.as_secs_f64()));
        let max_wait = Duration::ZERO;
        let burst = RATE_WINDOW.saturating_sub(cost);
        let limiter = self.rate_limiters.entry(node).or_default();
        let is_exceeded = limiter.try_enqueue(now, cost, max_wait, burst) == QueueDecision::Rejected;

        self.fired += u64::from(is_exceeded);
        is_exceeded
    }

    /// Returns when the fault's timed event should start. Returns `None` if the fault has no timed event, or
    /// has already fired.
    fn scheduled_time(&self, fault: &Fault) -> Option<Duration> {
        if !fault.is_timed_event() || self.fired > 0 {
            return None;
        }

        let retry_at = self.failed_event.as_ref().map_or(Duration::ZERO, |failed| failed.retry_at);
        Some(retry_at.max(fault.when.from.unwrap_or_default()))
    }

    /// Returns whether `nth`, `every`, `probability` and `times` select the call that was just counted.
    fn selects_call(&mut self, when: &Conditions) -> bool {
        // A number is drawn for every matching call, so that the other conditions don't change which random
        // number a call gets.
        let random = self.rng.random::<f64>();

        let Conditions { nth, probability, times, .. } = when;
        (nth.is_empty() || nth.contains(&self.matched))
            && when.every_selects(self.matched)
            && probability.is_none_or(|probability| random < probability)
            && times.is_none_or(|times| self.fired < times)
    }

    /// Builds the outcome for a call on which the fault fires, and draws the delay if the fault has one.
    fn outcome(
        &mut self,
        index: usize,
        fault: &Fault,
        call: &InterceptedCall<'_>,
        numbers: CallNumbers,
    ) -> Outcome {
        Outcome {
            delay: fault.delay.map_or(Duration::ZERO, |delay| delay.quantile(self.rng.random())),
            verdict: fault.verdict(index, call),
            line: Some(fault.line),
            fault: Some(index),
            numbers,
        }
    }
}

/// Returns the prefix of the AWS API that a call belongs to, or `None` for a PKCS#11 call.
fn api_prefix(call: &InterceptedCall<'_>) -> Option<&'static str> {
    call.service().map(|service| service.prefix)
}
