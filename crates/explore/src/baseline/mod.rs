//! The behavior of the explored command without faults.
//!
//! A *baseline* is a run without a fault. The command gets several of them, and [`Baseline`] keeps what they
//! have in common. A run with a fault is only expected to repeat that common behavior.

mod output;
mod requests;
mod sites;
mod state;

use std::collections::{BTreeMap, BTreeSet};

use crate::caller_rules::add_broken_rules;
use crate::collections::keep_min_counts;
use crate::recording::RecordedCall;
use crate::report::CapturedOutput;
use crate::{BrokenRule, Observation, Recording, RuleChecker, ServerRun, digest, functions};
pub(crate) use output::{ExpectedOutput, Strictness};
use requests::ExpectedRequests;
use sites::Sites;
pub(crate) use state::{EXTRA_OBJECTS, ExpectedState};

/// A summary of all runs of one command without faults.
#[derive(Clone, Debug)]
pub struct Baseline {
    /// The duration of the slowest run, in seconds.
    pub seconds: f64,
    /// The highest number of calls in any run.
    pub(crate) call_count: usize,
    /// The output of the first run, shortened for reports.
    pub printed: CapturedOutput,
    /// A hash of the sequence of calls. `None` if the sequence differs between runs.
    pub outline_digest: Option<String>,
    pub(crate) output: ExpectedOutput,
    pub(crate) state: ExpectedState,
    pub(crate) sites: Sites,
    /// The state after running the command twice in a row. `None` if there was no successful second run.
    pub(crate) state_after_two_runs: Option<ExpectedState>,
    /// Whether the command fails when it runs a second time, for example because its key already exists.
    pub fails_second_run: bool,
    /// For each function, the lowest number of successful calls in any run.
    pub(crate) success_counts: BTreeMap<String, usize>,
    /// The products, such as signatures, whose number differs between runs. See [`functions::product_of`].
    pub(crate) varying_products: BTreeSet<&'static str>,
    /// The tests that have a failed call in the first run.
    pub(crate) tests_with_errors: BTreeSet<String>,
    /// Whether the command is a test runner. Its output describes tests, so it isn't compared.
    pub(crate) is_suite: bool,
    /// For each function, the highest number of failed calls in any run.
    pub(crate) failure_counts: BTreeMap<String, usize>,
    /// The function and the return code of each unsuccessful call in the first run.
    expected_errors: BTreeSet<(String, String)>,
    /// The call sites of the searches that find nothing in the first run.
    pub(crate) empty_searches: BTreeSet<String>,
    /// The violations of PKCS#11's rules for callers in all runs.
    pub broken_rules: Vec<BrokenRule>,
    pub(crate) requests: ExpectedRequests,
    /// The calls that only cancel an operation, by function and `nth`.
    pub(crate) cancellations: BTreeSet<(String, Option<u64>)>,
    /// For each product that the command obtains in a loop, the functions that every iteration calls.
    pub(crate) loops: BTreeMap<&'static str, BTreeSet<String>>,
    /// The highest number of crashed processes in any run. Some tests crash a process on purpose.
    pub(crate) crash_count: usize,
    /// The server's behavior in the first run, with the slowest times of all runs.
    pub server: Option<ServerRun>,
    /// Notes for the user about the calls of the first run.
    call_notes: Vec<String>,
    /// The highest number of sessions that any run left open.
    pub(crate) open_session_count: usize,
    /// The highest number of failed tests in any run.
    pub(crate) failed_test_count: usize,
    /// The whole output of the first run. A crash message that also appears here isn't caused by a fault.
    pub(crate) full_output: String,
}

/// A way in which a run differs from the baseline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Difference {
    /// A lowercase clause for the report, such as `out.sig is empty`.
    pub(crate) text: String,
    /// The name of the rule that found the difference, such as `a file is short`. Finding IDs up to version
    /// 0.4 are built from these names, and must stay valid, so the names must not change.
    pub(crate) rule: String,
    /// Whether the difference could be random variation that the baselines happened not to show.
    pub(crate) is_uncertain: bool,
}

impl Difference {
    pub(crate) fn new(text: String, rule: impl Into<String>) -> Self {
        Self { text, rule: rule.into(), is_uncertain: false }
    }

    pub(crate) fn uncertain(self) -> Self {
        Self { is_uncertain: true, ..self }
    }

    pub(crate) fn uncertain_if(self, is_uncertain: bool) -> Self {
        Self { is_uncertain, ..self }
    }
}

impl Baseline {
    /// Creates a baseline from the first run without a fault, which must have succeeded.
    pub fn new(run: &Observation) -> Self {
        let recording = &run.recording;
        let second = run.second.as_ref();
        let errors = recording.calls.iter().filter(|call| !call.is_ok());

        let mut requests = ExpectedRequests::default();
        if let Some(server) = &run.server {
            requests.add(recording, server);
        }

        Self {
            seconds: run.ended.seconds,
            call_count: recording.len(),
            printed: CapturedOutput::new(&run.ended),
            outline_digest: Some(outline_digest(recording)),
            output: ExpectedOutput::new(&run.ended),
            state: ExpectedState::new(&run.state),
            sites: Sites::new(recording),
            state_after_two_runs: second
                .filter(|second| second.ended.is_success())
                .map(|second| ExpectedState::new(&second.state)),
            fails_second_run: second.is_some_and(|second| !second.ended.is_success()),
            success_counts: recording.count_by_function(RecordedCall::is_ok),
            varying_products: BTreeSet::new(),
            tests_with_errors: tests_with_errors(recording),
            is_suite: !recording.tests.is_empty()
                || run.failed_tests.is_some()
                || output::has_test_summary(&run.ended),
            failure_counts: recording.count_by_function(RecordedCall::has_failed),
            expected_errors: errors.map(|call| (call.function.clone(), call.result.clone())).collect(),
            empty_searches: recording.empty_searches().map(RecordedCall::site).collect(),
            broken_rules: RuleChecker::check(recording),
            requests,
            cancellations: recording.cancellations(),
            loops: find_loops(recording),
            crash_count: run.crashes.len(),
            server: run.server.clone(),
            call_notes: call_notes(recording),
            open_session_count: recording.open_session_count(),
            failed_test_count: run.failed_tests.unwrap_or_default(),
            full_output: format!("{}\n{}", run.ended.stdout, run.ended.stderr),
        }
    }

    /// Adds another successful run without a fault, and drops the expectations that it contradicts.
    pub fn add(&mut self, run: &Observation) {
        self.seconds = self.seconds.max(run.ended.seconds);
        self.crash_count = self.crash_count.max(run.crashes.len());
        self.failed_test_count = self.failed_test_count.max(run.failed_tests.unwrap_or_default());

        self.output.add(&run.ended);
        self.state.add(&run.state);
        self.add_calls(&run.recording);

        if let (Some(server), Some(other)) = (&mut self.server, &run.server) {
            server.ready_after = server.ready_after.into_iter().chain(other.ready_after).reduce(f64::max);
            server.request_seconds = server.request_seconds.max(other.request_seconds);
            server.keeps_objects &= other.keeps_objects;
            self.requests.add(&run.recording, other);
        }
    }

    fn add_calls(&mut self, recording: &Recording) {
        self.call_count = self.call_count.max(recording.len());
        self.open_session_count = self.open_session_count.max(recording.open_session_count());
        self.outline_digest.take_if(|digest| *digest != outline_digest(recording));
        add_broken_rules(&mut self.broken_rules, RuleChecker::check(recording));

        let success_counts = recording.count_by_function(RecordedCall::is_ok);
        // A *product* is what a call obtains, such as a signature. A server's totals vary with the number of
        // requests, so its products aren't marked as varying. `self.requests` counts them for each request
        // instead.
        if self.server.is_none() {
            for function in success_counts.keys().chain(self.success_counts.keys()) {
                if success_counts.get(function) != self.success_counts.get(function) {
                    self.varying_products.extend(functions::product_of(function));
                }
            }
        }
        keep_min_counts(&mut self.success_counts, &success_counts);

        for (function, count) in recording.count_by_function(RecordedCall::has_failed) {
            let max = self.failure_counts.entry(function).or_default();
            *max = count.max(*max);
        }
    }

    /// Reports whether the call's function returns the same error even without a fault.
    pub(crate) fn expects_error(&self, call: &RecordedCall) -> bool {
        self.expected_errors.contains(&(call.function.clone(), call.result.clone()))
    }

    /// Reports whether the command's sequence of calls differs between runs without a fault.
    pub(crate) const fn calls_vary(&self) -> bool {
        self.outline_digest.is_none()
    }

    /// Returns notes for the user about what the exploration can't compare or locate.
    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.calls_vary() {
            notes.push(
                "The command's calls differ from run to run, so plans also select a call by its mechanism \
                 and key, and some faults may not fire. To make runs repeatable, use fixed input and a \
                 single thread."
                    .to_owned(),
            );
        }

        notes.extend(self.output_note().map(str::to_owned));
        notes.extend_from_slice(&self.call_notes);
        notes
    }

    fn output_note(&self) -> Option<&'static str> {
        // A server's output is never compared, so it needs no note.
        if self.server.is_some() {
            return None;
        }
        if self.is_suite {
            return Some(
                "The command runs tests, so its output isn't compared. Exploring a command that does one \
                 real task usually finds more bugs.",
            );
        }
        self.output.note()
    }
}

fn tests_with_errors(recording: &Recording) -> BTreeSet<String> {
    let failed = recording.calls.iter().enumerate().filter(|(_, call)| call.has_failed());
    failed.filter_map(|(index, _)| recording.test_of(index)).map(str::to_owned).collect()
}

/// Computes [`Baseline::loops`]. A function belongs to a product's loop if the command calls that function
/// between every two consecutive calls that obtain the product.
fn find_loops(recording: &Recording) -> BTreeMap<&'static str, BTreeSet<String>> {
    let mut last_call = BTreeMap::<&str, usize>::new();
    let mut last_success = BTreeMap::new();
    let mut loops = BTreeMap::<_, BTreeSet<String>>::new();

    for (index, call) in recording.targets().enumerate().filter(|(_, call)| !call.is_cleanup()) {
        last_call.insert(&call.function, index);

        if call.is_ok()
            && let Some(product) = call.product()
            && let Some(previous_success) = last_success.insert(product, index)
        {
            // Start with all functions called so far, and drop those that this iteration didn't call.
            let functions = loops
                .entry(product)
                .or_insert_with(|| last_call.keys().map(|name| (*name).to_owned()).collect());
            functions.retain(|function| last_call[function.as_str()] > previous_success);
        }
    }
    loops
}

/// Returns notes about calls that have no source location, and about a server whose requests make no calls.
fn call_notes(recording: &Recording) -> Vec<String> {
    let mut notes = Vec::new();

    let mut callers = recording.targets().filter_map(|call| call.frames.as_ref()?.caller());
    if let Some(caller) = callers.find(|caller| caller.line.is_none() && !caller.is_runtime()) {
        let binary = caller.file.rsplit_once("+0x").map(|(binary, _)| binary).or(caller.function.as_deref());
        notes.push(format!(
            "{} has no debug symbols, so findings can't show its source lines. If it's your own code, build \
             it with -g.",
            binary.unwrap_or("The program")
        ));
    }

    if recording.targets().any(RecordedCall::is_identified_by_key) {
        notes.push(
            "Findings can't show the source lines of these AWS calls. Source lines are available only with \
             boto3."
                .to_owned(),
        );
    }

    if recording.targets().all(|call| call.offset < recording.ready_at) {
        notes.push(
            "The server makes calls only during startup, so no fault is tried during a request. Send a \
             request that uses the HSM every time."
                .to_owned(),
        );
    }
    notes
}

fn outline_digest(recording: &Recording) -> String {
    digest(&format!("{:?}", recording.outline()))
}
