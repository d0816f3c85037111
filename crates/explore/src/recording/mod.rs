//! The calls of a run.

mod call;
mod resources;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use serde::Deserialize;
use strongroom_model::AwsService;
use strongroom_model::function::Stage;

use self::call::Outline;
pub use self::call::RecordedCall;
pub(crate) use self::call::{Timing, is_failure};
pub(crate) use self::resources::Leak;
pub use self::resources::{ObjectCounter, ObjectPeak};
use crate::stack::Depth;
use crate::{Plan, Stack, digest, functions};

/// The longest recording from which plans are made, in bytes.
pub const MAX_RECORDING: u64 = 128 << 20;
/// A call is counted when it begins and recorded when it ends, so a recording may lack this many.
const MAX_UNFINISHED_CALLS: usize = 2;
/// The `source` of the plan in the run's own cluster.
const SOURCE: &str = "explore";

/// The calls of a run, in the order in which they ended.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    pub(crate) calls: Vec<RecordedCall>,
    /// The calls that a server has made after the last request of a baseline. They get no plans.
    pub(crate) idle_calls: Vec<RecordedCall>,
    /// The tests that a kit has named, each with the place of its first call.
    pub(crate) tests: Vec<(usize, String)>,
    /// The processes that are known to have ended with an exit code other than 0.
    pub failed_processes: HashSet<u64>,
    /// The processes of a server that still ran after its last request.
    pub running_processes: HashSet<u64>,
    /// The number of calls that the run's cluster got in a baseline, and that the recording lacks.
    pub unrecorded_calls: usize,
    /// The length of the recording when a server had answered its first request, in bytes.
    pub ready_at: u64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TestLine {
    test: String,
}

/// Returns the `source` under which a cluster gets its plan. Each recorded call has it, which tells the clusters apart.
pub fn plan_source(cluster: u32) -> String {
    format!("{SOURCE}-{cluster}")
}

impl Recording {
    /// Reads the recording of a run. It skips lines that aren't whole, which a killed process leaves.
    pub fn of_run(text: &[u8]) -> Self {
        Self::parse(text, |call| call.plan.as_ref()?.strip_prefix(SOURCE)?.strip_prefix('-')?.parse().ok())
    }

    /// Reads a recording whose calls all went to one cluster.
    pub fn of_one_cluster(text: &[u8]) -> Self {
        Self::parse(text, |_| Some(0))
    }

    fn parse(text: &[u8], cluster: impl Fn(&RecordedCall) -> Option<u32>) -> Self {
        let mut recording = Self::default();
        let mut first_attempts = HashMap::<_, Option<usize>>::new();
        let mut end = 0;
        for (at, line) in text.split(|byte| *byte == b'\n').enumerate() {
            let offset = end;
            end += line.len() as u64 + 1;
            if let Ok(mut call) = serde_json::from_slice::<RecordedCall>(line) {
                let cluster = call.nth.and_then(|_| cluster(&call));
                if call.attempt > 0 {
                    let first = first_attempts.entry((cluster, call.function.clone(), call.nth)).or_default();
                    match *first {
                        Some(first) if call.attempt > 1 => {
                            recording.calls[first].add_attempt(call);
                            continue;
                        }
                        _ => *first = Some(recording.calls.len()),
                    }
                }
                (call.cluster, call.line, call.offset) = (cluster, at + 1, offset);
                recording.calls.push(call);
            } else if let Ok(TestLine { test }) = serde_json::from_slice(line) {
                recording.tests.push((recording.calls.len(), test));
            }
        }
        recording.mark_stale();
        recording
    }

    fn mark_stale(&mut self) {
        let mut created = HashSet::new();
        let mut called = HashSet::new();
        for call in self.calls.iter_mut().filter(|call| call.attempt > 0 && call.is_ok()) {
            let in_progress =
                |earlier: &str| called.contains(earlier).then_some("RequestInProgressException");
            call.if_stale = match call.function.as_str() {
                "acm-pca:GetCertificate" => in_progress("acm-pca:IssueCertificate"),
                "acm-pca:GetCertificateAuthorityCsr" => in_progress("acm-pca:CreateCertificateAuthority"),
                _ => {
                    call.key.as_ref().filter(|key| created.contains(*key)).map(|_| AwsService::KMS.not_found)
                }
            };
            created.extend(call.created.clone());
            called.insert(call.function.clone());
        }
    }

    /// Gives each call the stack that its line names.
    pub fn attach_stacks(&mut self, mut find: impl FnMut(&str) -> Option<Arc<Stack>>) {
        let mut digests = HashMap::new();
        for call in &mut self.calls {
            call.frames = call.stack_name.as_deref().and_then(&mut find);
            if let Some(stack) = &call.frames {
                let known = digests.entry(call.stack_name.clone());
                call.site_digest.clone_from(known.or_insert_with(|| digest(&stack.site(Depth::Whole))));
            }
        }
    }

    /// Sets the calls aside that came when the recording had this length, and a server got no more requests.
    pub fn set_idle_from(&mut self, length: u64) {
        self.idle_calls = self.calls.split_off(self.during(&(0..length)).len());
    }

    /// Returns the call sites that a server uses once it's ready, or all those of a command.
    pub(crate) fn request_sites(&self) -> HashSet<String> {
        self.counted().filter(|call| call.offset >= self.ready_at).map(RecordedCall::site).collect()
    }

    /// Returns the processes, in the order of their first calls.
    pub fn processes(&self) -> Vec<u64> {
        crate::findings::distinct(self.calls.iter().map(|call| call.process))
    }

    /// Returns the number of AWS calls.
    pub fn aws_calls(&self) -> usize {
        self.calls.iter().filter(|call| call.service().is_some()).count()
    }

    /// Reports whether an AWS call may have changed something.
    pub fn changes_aws(&self) -> bool {
        self.calls.iter().any(|call| call.service().is_some() && functions::changes(&call.function))
    }

    /// Returns the calls of `Final` functions that only cancel an operation: it got no data, or they return
    /// none. PKCS#11 2.40 has no other way to cancel.
    pub(crate) fn cancellations(&self) -> BTreeSet<(String, Option<u64>)> {
        let mut latest = HashMap::new();
        let cancellations = self.counted().filter(|call| {
            let before = latest.insert((call.process, call.arguments.session), call.function.clone());
            if functions::stage(&call.function) != Stage::Final {
                return false;
            }

            let follows_init = before.is_some_and(|before| {
                functions::stage(&before) == Stage::Init
                    && functions::operation(&before) == functions::operation(&call.function)
            });
            follows_init || call.arguments.returned_len == Some(0)
        });
        cancellations.map(|call| (call.function.clone(), call.nth)).collect()
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        self.calls.len()
    }

    /// Reports whether there is no call.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Returns the calls that a plan can fail.
    pub(crate) fn counted(&self) -> impl Iterator<Item = &RecordedCall> {
        self.calls.iter().filter(|call| call.cluster.is_some())
    }

    /// Compares the recording with the number of PKCS#11 calls that the run's cluster has counted.
    pub fn note_counted_calls(&mut self, counted: usize) {
        let recorded = self.calls.iter().filter(|call| call.cluster == Some(0) && call.service().is_none());
        let missing = counted.saturating_sub(recorded.count());
        self.unrecorded_calls = if missing > MAX_UNFINISHED_CALLS { missing } else { 0 };
    }

    /// Returns the number of calls that went to a cluster with another plan than ours, or with none.
    pub fn foreign_calls(&self) -> usize {
        self.calls.iter().filter(|call| call.nth.is_some() && call.cluster.is_none()).count()
    }

    /// Returns the function and the return code of the first call that failed.
    pub fn first_failure(&self) -> Option<(&str, &str)> {
        self.calls.iter().find(|call| call.has_failed()).map(|call| (&*call.function, &*call.result))
    }

    /// Returns the name of the test that made the call with this index.
    pub(crate) fn test_of(&self, call: usize) -> Option<&str> {
        let begun = self.tests.partition_point(|(first, _)| *first <= call);
        self.tests[..begun].last().map(|(_, name)| name.as_str())
    }

    /// Returns the line of a twin's file that was the last to refuse a call.
    pub fn last_twin_refusal(&self) -> Option<&str> {
        self.calls.iter().rev().find_map(|call| call.twin.first()).map(String::as_str)
    }

    /// Reports whether a plan's fault has hit a call. `line` is the fault's line in the text that was loaded.
    pub fn has_fault_of(&self, plan: &Plan, line: usize) -> bool {
        self.calls.iter().any(|call| call.is_fault_of(plan, line))
    }

    /// Reports whether a plan can fail any call.
    pub fn has_targets(&self) -> bool {
        self.counted().next().is_some()
    }

    /// Returns what each call does, without what differs by itself, such as handles.
    pub(crate) fn outline(&self) -> Vec<Outline<'_>> {
        self.calls.iter().map(RecordedCall::outline).collect()
    }

    /// Returns the outline of each session, by the numbers with which a plan names it.
    pub(crate) fn sessions(&self) -> BTreeMap<[Option<u64>; 3], Vec<Outline<'_>>> {
        let mut sessions = BTreeMap::<_, Vec<_>>::new();
        for call in self.counted().filter(|call| call.session_number.is_some()) {
            let session = [call.cluster.map(u64::from), call.process_number, call.session_number];
            sessions.entry(session).or_default().push(call.outline());
        }
        sessions
    }

    /// Returns the calls whose lines begin in these bytes of the recording.
    pub(crate) fn during(&self, bytes: &Range<u64>) -> &[RecordedCall] {
        let [first, end] =
            [bytes.start, bytes.end].map(|at| self.calls.partition_point(|call| call.offset < at));
        &self.calls[first..end]
    }

    /// Returns the calls of `C_FindObjects` that begin a search, and find nothing.
    pub(crate) fn empty_searches(&self) -> impl Iterator<Item = &RecordedCall> {
        let mut latest = HashMap::new();
        self.calls.iter().filter(move |call| {
            let before = latest.insert((call.process, call.arguments.session), call.function.as_str());
            before == Some("C_FindObjectsInit") && call.arguments.returned_count == Some(0)
        })
    }

    /// Counts the calls by their functions.
    pub(crate) fn tally(&self, counts: impl Fn(&RecordedCall) -> bool) -> BTreeMap<String, usize> {
        let mut tally = BTreeMap::new();
        for call in self.calls.iter().filter(|call| call.nth.is_some() && counts(call)) {
            *tally.entry(call.function.clone()).or_default() += 1;
        }
        tally
    }
}

/// Reports whether a process makes these calls with several threads.
pub(crate) fn has_threads<'a>(calls: impl Iterator<Item = &'a RecordedCall>) -> bool {
    let threads: BTreeSet<_> = calls.map(|call| (call.process, call.thread)).collect();
    let processes: BTreeSet<_> = threads.iter().map(|(process, _)| process).collect();
    threads.len() > processes.len()
}
