//! What the command does without faults. Only what all such runs have in common is expected of a run with a fault.

mod output;
mod requests;
mod sites;
mod state;

use std::collections::{BTreeMap, BTreeSet};

use crate::caller_rules::add_broken;
use crate::recording::RecordedCall;
use crate::report::Printed;
use crate::report::detail;
use crate::{BrokenRule, Observation, Recording, RuleChecker, ServerRun, digest, functions};
pub(crate) use output::{ExpectedOutput, Strictness, data};
use requests::ExpectedRequests;
use sites::Sites;
pub(crate) use state::{EXTRA_OBJECTS, ExpectedState};

/// The runs of one command without faults.
#[derive(Clone, Debug)]
pub struct Baseline {
    /// The time of the longest run.
    pub seconds: f64,
    /// The number of calls in the run with the most.
    pub calls: usize,
    /// What the first run printed.
    pub printed: Printed,
    /// A hash of the calls, if they are the same in all runs.
    pub outline: Option<String>,
    pub(crate) output: ExpectedOutput,
    pub(crate) state: ExpectedState,
    pub(crate) sites: Sites,
    /// The state after two runs, if a second run succeeds.
    pub(crate) after_two: Option<ExpectedState>,
    /// Whether the command fails if it runs twice, as one does that refuses to create a key again.
    pub refuses_second_run: bool,
    /// The fewest successful calls of each function.
    pub(crate) successes: BTreeMap<String, usize>,
    /// The results that the runs obtain different numbers of times.
    pub(crate) varying_results: BTreeSet<&'static str>,
    /// The tests in which a call fails in the first run.
    pub(crate) tests_with_errors: BTreeSet<String>,
    /// Whether the command is a test runner, whose output isn't the application's result.
    pub(crate) is_suite: bool,
    /// The most failed calls of each function.
    pub(crate) failures: BTreeMap<String, usize>,
    /// The functions that don't succeed in the first run, with their codes.
    usual_errors: BTreeSet<(String, String)>,
    /// The sites of the searches that find nothing in the first run.
    pub(crate) empty_searches: BTreeSet<String>,
    /// The rules for callers that the runs break.
    pub broken_rules: Vec<BrokenRule>,
    pub(crate) requests: ExpectedRequests,
    /// The calls that only cancel an operation, by function and number.
    pub(crate) cancellations: BTreeSet<(String, Option<u64>)>,
    /// For each result that the command obtains repeatedly, the functions that it calls each time.
    pub(crate) loops: BTreeMap<&'static str, BTreeSet<String>>,
    /// The most processes that crash. Some tests expect a crash.
    pub(crate) crashes: usize,
    /// What the server did in the first run, with the longest times of all.
    pub server: Option<ServerRun>,
    /// Sentences about the calls of the first run.
    call_notes: Vec<String>,
    pub(crate) open_sessions: usize,
    pub(crate) failed_tests: usize,
    /// Everything that the first run printed, in which a message of a crash means nothing.
    pub(crate) messages: String,
}

/// A way in which a run differs from the baseline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    /// The clause for the report.
    pub(crate) text: String,
    /// The same without names and numbers.
    pub(crate) cause: String,
    /// Whether the baselines may have agreed by chance.
    pub(crate) is_uncertain: bool,
}

impl Difference {
    pub(crate) fn new(text: String, cause: impl Into<String>) -> Self {
        Self { text, cause: cause.into(), is_uncertain: false }
    }

    pub(crate) fn uncertain_if(self, is_uncertain: bool) -> Self {
        Self { is_uncertain, ..self }
    }
}

impl Baseline {
    /// Learns from the first run, which has succeeded.
    pub fn new(run: &Observation) -> Self {
        let second = run.second.as_ref();
        let failed = run.recording.calls.iter().filter(|call| !call.is_ok());
        let mut requests = ExpectedRequests::default();
        if let Some(server) = &run.server {
            requests.add(&run.recording, server);
        }

        Self {
            seconds: run.ended.seconds,
            calls: run.recording.len(),
            printed: detail::printed(&run.ended),
            outline: Some(outline(run)),
            output: ExpectedOutput::new(&run.ended),
            state: ExpectedState::new(&run.state),
            sites: Sites::new(&run.recording),
            after_two: second
                .filter(|second| second.ended.is_success())
                .map(|second| ExpectedState::new(&second.state)),
            refuses_second_run: second.is_some_and(|second| !second.ended.is_success()),
            successes: run.recording.tally(|call| call.is_ok()),
            varying_results: BTreeSet::new(),
            tests_with_errors: tests_with_errors(&run.recording),
            is_suite: !run.recording.tests.is_empty()
                || run.failed_tests.is_some()
                || output::has_test_summary(&run.ended),
            failures: run.recording.tally(|call| call.has_failed()),
            usual_errors: failed.map(|call| (call.function.clone(), call.result.clone())).collect(),
            empty_searches: run.recording.empty_searches().map(RecordedCall::site).collect(),
            broken_rules: RuleChecker::check(&run.recording, None),
            requests,
            cancellations: run.recording.cancellations(),
            loops: loops(&run.recording),
            crashes: run.crashes.len(),
            server: run.server.clone(),
            call_notes: call_notes(&run.recording),
            open_sessions: run.recording.open_sessions(),
            failed_tests: run.failed_tests.unwrap_or_default(),
            messages: format!("{}\n{}", run.ended.stdout, run.ended.stderr),
        }
    }

    /// Learns from another run that has succeeded.
    pub fn add(&mut self, run: &Observation) {
        self.seconds = self.seconds.max(run.ended.seconds);
        self.calls = self.calls.max(run.recording.len());
        self.outline.take_if(|known| *known != outline(run));
        self.output.add(&run.ended);
        self.state.add(&run.state);

        let successes = run.recording.tally(|call| call.is_ok());
        let functions = successes.keys().chain(self.successes.keys());
        let varying = functions.filter(|function| successes.get(*function) != self.successes.get(*function));
        // The requests of a server are compared one by one, and their number may differ.
        if self.server.is_none() {
            self.varying_results.extend(varying.filter_map(|function| functions::result_of(function)));
        }
        keep_common(&mut self.successes, &successes);

        for (function, count) in run.recording.tally(|call| call.has_failed()) {
            let most = self.failures.entry(function).or_default();
            *most = count.max(*most);
        }
        self.crashes = self.crashes.max(run.crashes.len());
        if let (Some(server), Some(other)) = (&mut self.server, &run.server) {
            server.ready_after = server.ready_after.into_iter().chain(other.ready_after).reduce(f64::max);
            server.request_seconds = server.request_seconds.max(other.request_seconds);
            server.keeps_objects &= other.keeps_objects;
            self.requests.add(&run.recording, other);
        }
        add_broken(&mut self.broken_rules, RuleChecker::check(&run.recording, None));
        self.open_sessions = self.open_sessions.max(run.recording.open_sessions());
        self.failed_tests = self.failed_tests.max(run.failed_tests.unwrap_or_default());
    }

    /// Reports whether a call's function gets the same error without a fault.
    pub(crate) fn has_result_of(&self, call: &RecordedCall) -> bool {
        self.usual_errors.contains(&(call.function.clone(), call.result.clone()))
    }

    /// Returns sentences about what can't be compared.
    pub fn notes(&self) -> Vec<String> {
        let calls = self.outline.is_none().then_some(
            "The command's calls differ from run to run. So plans also name the mechanism and the key of a call, and some \
             faults may not happen. Fixed input and one thread make runs the same.",
        );
        // The output of a server is never compared.
        let output = match &self.server {
            Some(_) => None,
            None if self.is_suite => Some(
                "The command runs tests, so its output isn't compared. A command that does one real task finds more.",
            ),
            None => self.output.note(),
        };
        calls.into_iter().chain(output).map(str::to_owned).chain(self.call_notes.clone()).collect()
    }
}

fn tests_with_errors(recording: &Recording) -> BTreeSet<String> {
    let failed = recording.calls.iter().enumerate().filter(|(_, call)| call.has_failed());
    failed.filter_map(|(at, _)| recording.test_of(at)).map(str::to_owned).collect()
}

fn loops(recording: &Recording) -> BTreeMap<&'static str, BTreeSet<String>> {
    let (mut last_call, mut last_result) = (BTreeMap::<&str, usize>::new(), BTreeMap::new());
    let mut loops = BTreeMap::<_, BTreeSet<String>>::new();
    for (at, call) in recording.counted().enumerate().filter(|(_, call)| !functions::closes(&call.function)) {
        last_call.insert(&call.function, at);
        if let Some(result) = functions::result_of(&call.function).filter(|_| call.is_ok())
            && let Some(previous) = last_result.insert(result, at)
        {
            let common = loops
                .entry(result)
                .or_insert_with(|| last_call.keys().map(|name| (*name).to_owned()).collect());
            common.retain(|function| last_call[function.as_str()] > previous);
        }
    }
    loops
}

fn call_notes(recording: &Recording) -> Vec<String> {
    let mut callers = recording.counted().filter_map(|call| call.frames.as_ref()?.caller());
    let stripped = callers.find(|caller| caller.line.is_none() && !caller.is_runtime()).map(|caller| {
        let binary = caller.file.rsplit_once("+0x").map(|(binary, _)| binary).or(caller.function.as_deref());
        format!(
            "{} has no debug symbols, so findings can't name its lines. If it's your own code, build it with -g.",
            binary.unwrap_or("The program")
        )
    });
    let aws = recording.counted().any(|call| call.is_known_by_key());
    let aws = aws
        .then(|| "Findings can't name the lines of these AWS calls: that works only with boto3.".to_owned());
    let idle = recording.counted().all(|call| call.offset < recording.ready_at).then(|| {
        "Only the server's start makes calls, so no fault is tried during a request. Send one that needs the HSM each time."
            .to_owned()
    });
    stripped.into_iter().chain(aws).chain(idle).collect()
}

fn outline(run: &Observation) -> String {
    digest(&format!("{:?}", run.recording.outline()))
}

/// Counts equal things.
fn tally<T: Ord>(things: impl IntoIterator<Item = T>) -> BTreeMap<T, usize> {
    let mut counts = BTreeMap::new();
    for thing in things {
        *counts.entry(thing).or_default() += 1;
    }
    counts
}

/// Lowers each count to that of another tally.
fn keep_common<T: Ord>(counts: &mut BTreeMap<T, usize>, other: &BTreeMap<T, usize>) {
    counts.retain(|thing, count| {
        *count = other.get(thing).map_or(0, |other| *other.min(count));
        *count > 0
    });
}
