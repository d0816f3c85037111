//! Counts calls, and decides what happens to each.

use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;
use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use serde::{Deserialize, Serialize};
use strongroom_model::{
    Error, HANDLES_CHANGED, IDLE_SESSION_ENDED, MechanismType, NEEDS_REINITIALIZATION, NodeId, ReturnCode,
    UnusualAnswer,
};

use crate::counting::{Counter, Numbers};
use crate::hiding::HiddenFault;
use crate::plan::{Action, Break, Conditions, Delay, Event, Fault, Forgotten, MAX_DELAY, Plan};
use crate::queue::{Queue, Turn};
use crate::{AwsException, is_of_module};

/// How long the unused part of a rate can be used later.
const RATE_WINDOW: Duration = Duration::from_secs(1);
/// How long after an event was impossible it's due again.
const NEXT_TRY: Duration = Duration::from_secs(1);
/// The most random numbers that a fault skips to catch up with another judge.
const MAX_SKIPPED: u64 = 10_000_000;

/// A call of a PKCS#11 function or of an AWS API.
#[derive(Clone, Copy, Debug)]
pub struct InterceptedCall<'a> {
    /// The function's name.
    pub function: &'a str,
    /// Its mechanism, if it has one.
    pub mechanism: Option<MechanismType>,
    /// The name of the user who is logged in.
    pub user: Option<&'a str>,
    /// The label of the key that it uses, or else `id:` and the key's ID.
    pub key: Option<&'a str>,
    /// The other names of that key. For an AWS call, the IDs, ARNs and aliases of all keys that it uses.
    pub key_names: &'a [String],
    /// The node that gets the call.
    pub node: NodeId,
    /// The process.
    pub process: [u8; 16],
    /// The process's number of the session, or 0.
    pub session: u64,
    /// How long the session had no call, if the module has said so.
    pub idle: Option<Duration>,
}

/// What happens to a call.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// Nothing but the delay.
    GoOn,
    /// The function returns this error.
    Fail(Error),
    /// The AWS call fails with this exception.
    Throw(AwsException),
    /// It waits until the plan is cleared, or for this time.
    Hang(Duration),
    /// The connection breaks during the call's request.
    Drop(Break),
    /// The node is busy.
    Busy,
    /// The node forgets the login, the sessions, or all session keys. Then the call goes on.
    Forget(Forgotten),
    /// Something happens to the cluster. Then the call goes on.
    Event(DueEvent),
    /// The call goes on, and gives this answer.
    Answer(UnusualAnswer),
}

/// An event that is due. It counts as happened unless [`Judge::note_impossible`] is called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DueEvent {
    /// What happens.
    pub event: Event,
    /// How long it lasts. Without a time it lasts until the plan is cleared.
    pub lasts: Option<Duration>,
    /// The place of its fault in the plan, from 0.
    pub fault: usize,
}

/// A decision about a call.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// How long the call waits first.
    pub delay: Duration,
    /// What happens then.
    pub verdict: Verdict,
    /// The line of the plan whose fault happens.
    pub line: Option<usize>,
    /// The numbers by which plans name the call.
    pub numbers: Numbers,
    /// The place of the fault in the plan, from 0. Several faults can share a line.
    pub fault: Option<usize>,
}

impl Outcome {
    const fn without_fault(numbers: Numbers) -> Self {
        Self { delay: Duration::ZERO, verdict: Verdict::GoOn, line: None, fault: None, numbers }
    }
}

/// The state of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultStatus {
    /// The line of the plan where it begins.
    pub line: usize,
    /// Its members, as the plan has them.
    pub text: String,
    /// How many calls met its conditions.
    pub matched: u64,
    /// How often it happened.
    pub happened: u64,
}

/// Applies a plan to calls. Times count from the loading of the plan.
#[derive(Debug)]
pub struct Judge {
    plan: Plan,
    /// The faults that can't fire for some functions. Only [`Self::problems`] needs them.
    hidden: OnceLock<Vec<HiddenFault>>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    faults: Vec<FaultState>,
    counter: Counter,
    /// The place of the fault with `onwards` or `burst` that goes on, and for how many more calls. Each AWS
    /// API fails by itself, so the key is its prefix, or `None` for PKCS#11.
    ongoing: HashMap<Option<&'static str>, (usize, u64)>,
    /// The processes that a restart still affects, each with the place of its fault.
    forgotten: HashMap<u64, usize>,
}

#[derive(Debug)]
struct FaultState {
    rng: Xoshiro256PlusPlus,
    matched: u64,
    happened: u64,
    rates: HashMap<NodeId, Queue>,
    /// Why its event was impossible the last time, and when to try again.
    impossible: Option<(String, Duration)>,
    /// The place of the last fault that fired on a call that this one would have hit.
    overtaken_by: Option<usize>,
}

/// The counts of a plan, from which another judge with the same plan can continue.
#[derive(Debug, Serialize, Deserialize)]
pub struct Progress {
    /// How often each fault has matched and happened.
    faults: Vec<(u64, u64)>,
    totals: (usize, BTreeMap<String, u64>),
    ongoing: Option<(usize, u64)>,
}

impl Default for Judge {
    /// Returns a judge without faults, which only numbers calls.
    fn default() -> Self {
        Self::new(Plan::default())
    }
}

impl Judge {
    /// Begins to count.
    pub fn new(plan: Plan) -> Self {
        let state = |index: usize| FaultState {
            // Each fault has its own numbers, so that a new fault in the plan doesn't change what the others do.
            rng: Xoshiro256PlusPlus::seed_from_u64(plan.seed.wrapping_add((index as u64) << 32)),
            matched: 0,
            happened: 0,
            rates: HashMap::new(),
            impossible: None,
            overtaken_by: None,
        };
        let faults = (0..plan.faults.len()).map(state).collect();
        let state =
            State { faults, counter: Counter::default(), ongoing: HashMap::new(), forgotten: HashMap::new() };
        Self { plan, hidden: OnceLock::new(), state: Mutex::new(state) }
    }

    /// Returns the plan.
    pub const fn plan(&self) -> &Plan {
        &self.plan
    }

    /// Returns the counts of PKCS#11 calls.
    pub fn progress(&self) -> Progress {
        let state = self.state.lock();
        Progress {
            faults: state.faults.iter().map(|fault| (fault.matched, fault.happened)).collect(),
            totals: state.counter.totals(),
            ongoing: state.ongoing.get(&None).copied(),
        }
    }

    /// Continues as if it had also seen the calls of another judge.
    pub fn resume(&self, progress: &Progress) {
        let mut state = self.state.lock();
        for (fault, &(matched, happened)) in state.faults.iter_mut().zip(&progress.faults) {
            for _ in 0..matched.saturating_sub(fault.matched).min(MAX_SKIPPED) {
                fault.rng.random::<f64>();
            }
            fault.matched = fault.matched.max(matched);
            fault.happened = fault.happened.max(happened);
        }

        state.counter.resume(&progress.totals);
        state.ongoing.extend(progress.ongoing.map(|ongoing| (None, ongoing)));
    }

    /// Decides about a call. All faults count it, and the first that applies happens. After a fault with `onwards`, only that one does.
    pub fn decide(&self, call: &InterceptedCall<'_>, now: Duration) -> Outcome {
        let State { faults: states, counter, ongoing, forgotten } = &mut *self.state.lock();
        let api = call.service().map(|service| service.prefix);
        let onwards = ongoing.get_mut(&api).and_then(|(at, left)| {
            *left = left.checked_sub(1)?;
            Some(*at)
        });
        let mut numbers = counter.number(call);
        let faults = self.plan.faults.iter().zip(states.iter_mut()).enumerate();
        // A client repeats a call that was answered with "busy". So that it's counted once, the rates decide first.
        let (rates, others): (Vec<_>, Vec<_>) =
            faults.partition(|(_, (fault, _))| matches!(fault.action, Some(Action::Rate(_))));
        for (at, (fault, state)) in rates.into_iter().filter(|_| onwards.is_none()) {
            if fault.when.include(call, numbers, now) && state.exceeds(fault, call.node, now) {
                return Outcome {
                    delay: Duration::ZERO,
                    verdict: Verdict::Busy,
                    line: Some(fault.line),
                    fault: Some(at),
                    numbers,
                };
            }
        }

        numbers.nth = counter.count(call.function);
        let mut outcome: Option<Outcome> = None;
        for (at, (fault, state)) in others {
            let goes_on = onwards == Some(at);
            if !(goes_on || (fault.concerns(call) && fault.when.include(call, numbers, now))) {
                continue;
            }

            state.matched += 1;
            let is_hit = goes_on || state.is_hit(&fault.when);
            let winner = onwards.or(outcome.as_ref().and_then(|outcome| outcome.fault)).unwrap_or(at);
            if is_hit && winner != at {
                state.overtaken_by = Some(winner);
            } else if is_hit {
                state.happened += 1;
                outcome = Some(state.outcome(at, fault, call, numbers));
                if let Some(calls) = fault.onwards.then_some(u64::MAX).or(fault.burst).filter(|_| !goes_on) {
                    ongoing.insert(api, (at, calls - 1));
                }
                if matches!(fault.action, Some(Action::Forget(Forgotten::Sessions | Forgotten::Clients))) {
                    forgotten.extend(counter.processes().map(|process| (process, at)));
                }
            }
        }
        // Each process notices a restart at its next call of a slot or session.
        if let Some(process) = numbers.process.filter(|_| !is_of_module(call.function))
            && let Some(&at) = forgotten.get(&process)
        {
            // A delay that hits every call must not keep the restart from the process.
            if outcome.as_ref().is_none_or(|outcome| outcome.verdict == Verdict::GoOn) {
                let restart = states[at].outcome(at, &self.plan.faults[at], call, numbers);
                let delay = outcome.map_or(restart.delay, |slow| slow.delay.max(restart.delay));
                outcome = Some(Outcome { delay, ..restart });
            }
            if outcome.as_ref().is_some_and(|outcome| outcome.verdict == Verdict::Forget(Forgotten::Sessions))
            {
                forgotten.remove(&process);
            }
        }
        outcome.unwrap_or(Outcome::without_fault(numbers))
    }

    /// Decides about an SDK's retry, which isn't counted as a call. It meets the fault of the previous
    /// attempt. If that has ended, it meets the first fault that would hit any such call now.
    pub fn decide_retry(
        &self,
        call: &InterceptedCall<'_>,
        previous: &Outcome,
        attempt: u32,
        now: Duration,
    ) -> Outcome {
        let faults = &self.plan.faults;
        if previous.fault.is_some_and(|at| faults[at].reaches_retry(attempt, now)) {
            return previous.clone();
        }
        let next = faults.iter().position(|fault| {
            !fault.depends_on_count()
                && fault.reaches_retry(attempt, now)
                && fault.concerns(call)
                && fault.when.include(call, previous.numbers, now)
        });
        let Some(at) = next else { return Outcome::without_fault(previous.numbers) };
        let state = &mut self.state.lock().faults[at];
        state.happened += 1;
        state.matched = state.matched.max(state.happened);
        state.outcome(at, &faults[at], call, previous.numbers)
    }

    /// Decides about a call that isn't counted, such as a query for a length. No fault hits it, except that
    /// the number of slots includes the other slots of the list.
    pub fn look_up(&self, call: &InterceptedCall<'_>, now: Duration) -> Outcome {
        let mut state = self.state.lock();
        let numbers = state.counter.look_up(call);
        let adds_slots = self.plan.faults.iter().position(|fault| {
            fault.action == Some(Action::Answer(UnusualAnswer::OtherSlot))
                && fault.when.include(call, numbers, now)
        });
        let Some(at) = adds_slots else { return Outcome::without_fault(numbers) };

        let state = &mut state.faults[at];
        state.matched += 1;
        state.happened += 1;
        state.outcome(at, &self.plan.faults[at], call, numbers)
    }

    /// Returns the events that are due without a call, each once.
    pub fn due(&self, now: Duration) -> Vec<DueEvent> {
        let mut state = self.state.lock();
        let mut due = Vec::new();
        for (at, (fault, state)) in self.plan.faults.iter().zip(&mut state.faults).enumerate() {
            if let Some((event, lasts)) = fault.event()
                && state.due_at(fault).is_some_and(|time| time <= now)
            {
                state.happened = 1;
                due.push(DueEvent { event: event.clone(), lasts, fault: at });
            }
        }
        due
    }

    /// Notes that a due event was impossible, so that it doesn't count. Without a call, it's due again in a second. Returns false if
    /// the problem is the same as before.
    pub fn note_impossible(&self, due: &DueEvent, problem: String, now: Duration) -> bool {
        let mut state = self.state.lock();
        let state = state.faults.get_mut(due.fault).expect("the event is of this judge's plan");
        state.happened = state.happened.saturating_sub(1);
        let is_new = state.impossible.as_ref().is_none_or(|(known, _)| *known != problem);
        state.impossible = Some((problem, now + NEXT_TRY));
        is_new
    }

    /// Returns what keeps faults from firing, with their lines: other faults that hide them, and events that
    /// were impossible.
    pub fn problems(&self) -> Vec<String> {
        let hidden = self.hidden.get_or_init(|| self.plan.hidden_faults());
        let mut problems: Vec<_> = hidden.iter().map(|hidden| self.plan.describe_hidden(hidden)).collect();

        // The descriptions are written after the lock is released, because each call waits for it.
        let mut overtaken = Vec::new();
        for (at, state) in
            self.state.lock().faults.iter().enumerate().filter(|(_, state)| state.happened == 0)
        {
            if let Some((problem, _)) = &state.impossible {
                let line = self.plan.faults[at].line;
                problems.push(format!("the fault in line {line} hasn't fired: {problem}"));
            } else if let Some(by) = state.overtaken_by {
                overtaken.push((at, by));
            }
        }

        overtaken.retain(|&(at, by)| !hidden.iter().any(|known| known.fault == at && known.by == by));
        problems.extend(overtaken.into_iter().map(|(at, by)| self.plan.describe_overtaken(at, by)));
        problems
    }

    /// Returns the lines of the faults that only a PKCS#11 call can cause.
    pub fn lines_that_need_calls(&self) -> impl Iterator<Item = usize> {
        self.plan
            .faults
            .iter()
            .filter(|fault| fault.event().is_none() || !fault.when.is_timed())
            .filter(|fault| fault.when.aws_function().is_none())
            .map(|fault| fault.line)
    }

    /// Returns when the next event without a call is due.
    pub fn next_due(&self) -> Option<Duration> {
        let state = self.state.lock();
        self.plan.faults.iter().zip(&state.faults).filter_map(|(fault, state)| state.due_at(fault)).min()
    }

    /// Returns the state of each fault.
    pub fn status(&self) -> Vec<FaultStatus> {
        let state = self.state.lock();
        let of = |(fault, state): (&Fault, &FaultState)| FaultStatus {
            line: fault.line,
            text: fault.text.clone(),
            matched: state.matched,
            happened: state.happened,
        };
        self.plan.faults.iter().zip(&state.faults).map(of).collect()
    }
}

impl FaultState {
    fn exceeds(&mut self, fault: &Fault, node: NodeId, now: Duration) -> bool {
        let Some(Action::Rate(rate)) = fault.action else { unreachable!("only rates are asked") };
        self.matched += 1;
        let cost = Duration::from_secs_f64((1.0 / rate).min(MAX_DELAY.as_secs_f64()));
        let burst = RATE_WINDOW.saturating_sub(cost);
        let is_full =
            self.rates.entry(node).or_default().enter(now, cost, Duration::ZERO, burst) == Turn::Never;
        self.happened += u64::from(is_full);
        is_full
    }

    /// Returns when the fault's event is due without a call; `None` if it has happened or needs one.
    fn due_at(&self, fault: &Fault) -> Option<Duration> {
        if fault.event().is_none() || !fault.when.is_timed() || self.happened > 0 {
            return None;
        }
        let next_try = self.impossible.as_ref().map(|(_, next_try)| *next_try);
        Some(next_try.unwrap_or_default().max(fault.when.from.unwrap_or_default()))
    }

    /// Reports whether the fault happens to the call that was just counted.
    fn is_hit(&mut self, when: &Conditions) -> bool {
        let Conditions { nth, every, probability, times, .. } = when;
        // Drawn for each call, so that the other conditions don't change which numbers a call gets.
        let drawn = self.rng.random::<f64>();
        (nth.is_empty() || nth.contains(&self.matched))
            && every.is_none_or(|every| self.matched.is_multiple_of(every))
            && probability.is_none_or(|probability| drawn < probability)
            && times.is_none_or(|times| self.happened < times)
    }

    fn outcome(&mut self, at: usize, fault: &Fault, call: &InterceptedCall<'_>, numbers: Numbers) -> Outcome {
        let delay = fault.delay.map_or(Duration::ZERO, |delay| delay.at(self.rng.random()));
        let fail = |code: ReturnCode, message: &str| {
            Verdict::Fail(Error::new(code, format!("{message} (fault plan)")))
        };
        let verdict = match &fault.action {
            None | Some(Action::Rate(_)) => Verdict::GoOn,
            Some(Action::Return(code)) => Verdict::Fail(Error::new(*code, fault.message())),
            Some(Action::Throw(exception)) => Verdict::Throw(*exception),
            Some(Action::Hang(limit)) => Verdict::Hang(*limit),
            Some(Action::Drop(point)) => Verdict::Drop(*point),
            Some(Action::Full(resource)) => {
                let (code, message) = resource.refusal();
                fail(code, message)
            }
            Some(Action::Forget(Forgotten::Key)) => match call.service() {
                Some(service) => Verdict::Throw(AwsException { name: service.not_found, status: 400 }),
                None => fail(call.no_key(), "the node doesn't have the key"),
            },
            Some(Action::Forget(Forgotten::Handles)) => {
                Verdict::Fail(Error::new(call.no_key(), HANDLES_CHANGED))
            }
            Some(Action::Forget(Forgotten::Clients)) => {
                Verdict::Fail(Error::new(ReturnCode::DEVICE_ERROR, NEEDS_REINITIALIZATION))
            }
            Some(Action::Forget(Forgotten::IdleSession)) => {
                Verdict::Fail(Error::new(ReturnCode::SESSION_HANDLE_INVALID, IDLE_SESSION_ENDED))
            }
            Some(Action::Forget(Forgotten::User)) => {
                fail(ReturnCode::PIN_INCORRECT, "the node doesn't have the user")
            }
            Some(Action::Forget(what)) => Verdict::Forget(*what),
            Some(Action::Answer(answer)) => Verdict::Answer(*answer),
            Some(Action::Event { event, lasts }) => {
                Verdict::Event(DueEvent { event: event.clone(), lasts: *lasts, fault: at })
            }
        };
        Outcome { delay, verdict, line: Some(fault.line), fault: Some(at), numbers }
    }
}

impl Delay {
    /// Returns the delay for a random number from 0 to 1.
    fn at(self, random: f64) -> Duration {
        match self {
            Self::Fixed(delay) => delay,
            Self::Uniform(from, to) => from + (to - from).mul_f64(random),
            // The quantile function of the log-logistic distribution, which has a long tail, as delays do.
            Self::LongTail { median, p99 } => {
                let exponent = (p99.as_secs_f64() / median.as_secs_f64()).ln() / 99_f64.ln();
                let seconds = median.as_secs_f64() * (random / (1.0 - random)).powf(exponent);
                Duration::from_secs_f64(seconds.min(MAX_DELAY.as_secs_f64()))
            }
        }
    }
}
