//! Parses and queries a recording: the file with one JSON line for each call that a run made.
//!
//! A position in a recording is a byte offset, because the runner marks the start and the end of a server's
//! requests by the file's length at that moment.

mod call;
mod resources;

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

use serde::Deserialize;
use strongroom_model::function::Stage;
use strongroom_model::{AwsService, Function};

use self::call::Outline;
pub use self::call::RecordedCall;
pub(crate) use self::call::{Timing, is_failure};
pub(crate) use self::resources::Leak;
pub use self::resources::{ObjectCounter, ObjectPeak};
use crate::collections::{distinct, tally};
use crate::stack::Depth;
use crate::{MAIN_CLUSTER, Plan, Stack, digest, functions};

/// The maximum size of a recording from which plans are created, in bytes.
pub const MAX_RECORDING: u64 = 128 << 20;
/// The number of calls that may be missing even from a complete recording. The daemon counts a call when it
/// starts, but the module records it only when it ends.
const MAX_UNFINISHED_CALLS: usize = 2;
/// The prefix of each [`plan_source`].
const SOURCE_PREFIX: &str = "explore";

/// The calls of a run, in the order in which they ended.
#[derive(Clone, Debug, Default)]
pub struct Recording {
    /// Sorted by `offset`, because parsing appends the calls in the order of their lines.
    pub(crate) calls: Vec<RecordedCall>,
    /// The calls that a server made after its last request, in a run without a fault. They aren't in `calls`.
    pub(crate) idle_calls: Vec<RecordedCall>,
    /// The index of the first call and the name of each test that a test kit reported. Parsing appends the
    /// tests in order, so they are sorted by that index.
    pub(crate) tests: Vec<(usize, String)>,
    /// The processes that are known to have exited with a nonzero exit code.
    pub failed_processes: HashSet<u64>,
    /// The processes of a server that were still running after its last request.
    pub running_processes: HashSet<u64>,
    /// The number of calls that the cluster has counted, but that are missing from the recording. It's only
    /// determined for runs without a fault.
    pub unrecorded_calls: usize,
    /// The byte offset at which a server completed its first request. 0 if the run has no server.
    pub ready_at: u64,
}

/// The line with which a test kit marks the start of a test.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TestLine {
    test: String,
}

/// Returns the name (`source`) under which the cluster with this number loads its fault plan. Each recorded
/// call repeats the name, which reveals the cluster that the call went to.
pub fn plan_source(cluster: u32) -> String {
    format!("{SOURCE_PREFIX}-{cluster}")
}

/// The inverse of [`plan_source`]. Returns `None` for a fault plan that `explore` didn't load.
fn cluster_from_source(source: &str) -> Option<u32> {
    source.strip_prefix(SOURCE_PREFIX)?.strip_prefix('-')?.parse().ok()
}

impl Recording {
    /// Parses the recording of a run of `explore`. Skips incomplete lines, which a killed process leaves
    /// behind.
    pub fn parse(text: &[u8]) -> Self {
        Self::parse_with(text, |call| cluster_from_source(call.plan.as_ref()?))
    }

    /// Parses a recording whose calls all went to one cluster. The names of its fault plans are ignored.
    pub fn parse_single_cluster(text: &[u8]) -> Self {
        Self::parse_with(text, |_| Some(MAIN_CLUSTER))
    }

    fn parse_with(text: &[u8], cluster_of: impl Fn(&RecordedCall) -> Option<u32>) -> Self {
        let mut recording = Self::default();
        let mut first_attempts = HashMap::new();
        let mut offset = 0;

        for (line, number) in text.split(|byte| *byte == b'\n').zip(1..) {
            if let Ok(mut call) = serde_json::from_slice::<RecordedCall>(line) {
                call.line = number;
                call.offset = offset;
                if call.is_counted() {
                    call.cluster = cluster_of(&call);
                }
                recording.push(call, &mut first_attempts);
            } else if let Ok(TestLine { test }) = serde_json::from_slice(line) {
                recording.tests.push((recording.calls.len(), test));
            }
            offset += line.len() as u64 + 1;
        }

        recording.set_stale_exceptions();
        recording
    }

    /// Appends a call. A retry by an AWS SDK is merged into the call's first attempt instead.
    ///
    /// `first_attempts` maps the cluster, function and `nth` of each AWS call to the call's index.
    fn push(
        &mut self,
        call: RecordedCall,
        first_attempts: &mut HashMap<(Option<u32>, String, Option<u64>), usize>,
    ) {
        let is_aws = call.attempt > 0;
        if is_aws {
            let id = (call.cluster, call.function.clone(), call.nth);
            let is_retry = call.attempt > 1;
            if is_retry && let Some(&first) = first_attempts.get(&id) {
                self.calls[first].merge_retry(call);
                return;
            }
            first_attempts.insert(id, self.calls.len());
        }
        self.calls.push(call);
    }

    /// Marks the AWS calls that use a resource which the same run has created. AWS is eventually consistent,
    /// so it could reject these calls because the resource isn't visible yet.
    fn set_stale_exceptions(&mut self) {
        const IN_PROGRESS: &str = "RequestInProgressException";
        let mut created = HashSet::new();
        let mut called = HashSet::new();

        for call in self.calls.iter_mut().filter(|call| call.attempt > 0 && call.is_ok()) {
            let (uses_new_resource, exception) = match call.function.as_str() {
                "acm-pca:GetCertificate" => (called.contains("acm-pca:IssueCertificate"), IN_PROGRESS),
                "acm-pca:GetCertificateAuthorityCsr" => {
                    (called.contains("acm-pca:CreateCertificateAuthority"), IN_PROGRESS)
                }
                _ => (call.key.as_ref().is_some_and(|key| created.contains(key)), AwsService::KMS.not_found),
            };
            if uses_new_resource {
                call.stale_exception = Some(exception);
            }

            created.extend(call.created.clone());
            called.insert(call.function.clone());
        }
    }

    /// Attaches a stack to each call. `find` returns the content of the stack file with a given name.
    pub fn attach_stacks(&mut self, mut find: impl FnMut(&str) -> Option<Arc<Stack>>) {
        let mut digests = HashMap::new();
        for call in &mut self.calls {
            call.frames = call.stack_name.as_deref().and_then(&mut find);
            if let Some(stack) = &call.frames {
                let cached = digests.entry(call.stack_name.clone());
                call.site_digest.clone_from(cached.or_insert_with(|| digest(&stack.site(Depth::Whole))));
            }
        }
    }

    /// Moves the calls from this byte offset on to `idle_calls`, because no request caused them.
    pub fn set_idle_from(&mut self, offset: u64) {
        self.idle_calls = self.calls.split_off(self.count_calls_before(offset));
    }

    /// Returns the call sites that a server uses after its first request. Without a server, returns all
    /// sites.
    pub(crate) fn request_sites(&self) -> HashSet<String> {
        self.targets().filter(|call| call.offset >= self.ready_at).map(RecordedCall::site).collect()
    }

    /// Returns the process IDs, in the order of their first calls.
    pub fn processes(&self) -> Vec<u64> {
        distinct(self.calls.iter().map(|call| call.process))
    }

    /// Returns the number of AWS calls.
    pub fn aws_calls(&self) -> usize {
        self.calls.iter().filter(|call| call.service().is_some()).count()
    }

    /// Reports whether any AWS call may have changed a resource.
    pub fn changes_aws(&self) -> bool {
        self.calls.iter().any(|call| call.service().is_some() && functions::changes_state(&call.function))
    }

    /// Returns the function and `nth` of each `Final` call that only cancels its operation, which is how
    /// PKCS#11 2.40 cancels. Such a call directly follows the `Init` call, or returns no data.
    pub(crate) fn cancellations(&self) -> BTreeSet<(String, Option<u64>)> {
        let mut cancellations = BTreeSet::new();
        let mut last_functions = HashMap::new();

        for call in self.targets() {
            let previous = last_functions.insert(call.session_id(), &call.function);
            if functions::stage(&call.function) != Stage::Final {
                continue;
            }

            let follows_init = previous.is_some_and(|previous| {
                functions::stage(previous) == Stage::Init
                    && functions::operation(previous) == functions::operation(&call.function)
            });
            if follows_init || call.arguments.returned_len == Some(0) {
                cancellations.insert((call.function.clone(), call.nth));
            }
        }
        cancellations
    }

    /// Returns the number of calls.
    pub fn len(&self) -> usize {
        self.calls.len()
    }

    /// Reports whether the recording has no calls.
    pub fn is_empty(&self) -> bool {
        self.calls.is_empty()
    }

    /// Returns the calls that a plan can fail.
    pub(crate) fn targets(&self) -> impl Iterator<Item = &RecordedCall> {
        self.indexed_targets().map(|(_, call)| call)
    }

    /// Returns the calls that a plan can fail, each with its index among all calls.
    pub(crate) fn indexed_targets(&self) -> impl Iterator<Item = (usize, &RecordedCall)> {
        self.calls.iter().enumerate().filter(|(_, call)| call.cluster.is_some())
    }

    /// Reports whether a plan can fail any call.
    pub fn has_targets(&self) -> bool {
        self.targets().next().is_some()
    }

    /// Sets [`Self::unrecorded_calls`], given the number of PKCS#11 calls that the main cluster has counted.
    pub fn detect_unrecorded_calls(&mut self, counted: usize) {
        let recorded =
            self.calls.iter().filter(|call| call.cluster == Some(MAIN_CLUSTER) && call.service().is_none());
        let missing = counted.saturating_sub(recorded.count());
        self.unrecorded_calls = if missing > MAX_UNFINISHED_CALLS { missing } else { 0 };
    }

    /// Returns the number of calls that went to a cluster whose fault plan `explore` doesn't control.
    pub fn foreign_calls(&self) -> usize {
        self.calls.iter().filter(|call| call.is_counted() && call.cluster.is_none()).count()
    }

    /// Returns the number of failed calls.
    pub(crate) fn failed_calls(&self) -> usize {
        self.calls.iter().filter(|call| call.has_failed()).count()
    }

    /// Returns the function and the return code of the first call that failed.
    pub fn first_failure(&self) -> Option<(&str, &str)> {
        self.calls.iter().find(|call| call.has_failed()).map(|call| (&*call.function, &*call.result))
    }

    /// Returns the name of the test that made the call with this index.
    pub(crate) fn test_of(&self, call_index: usize) -> Option<&str> {
        // `tests` is sorted by the index of each test's first call.
        let started = self.tests.partition_point(|(first_call, _)| *first_call <= call_index);
        self.tests[..started].last().map(|(_, name)| name.as_str())
    }

    /// Returns the reason for the last call that a *twin*, a cluster that imitates another device, rejected.
    /// The reason is a line of that device's description.
    pub fn last_twin_rejection(&self) -> Option<&str> {
        self.calls.iter().rev().find_map(|call| call.twin.first()).map(String::as_str)
    }

    /// Reports whether the plan's fault hit any call. `fault_line` is its line in the loaded fault plan.
    pub fn is_hit_by(&self, plan: &Plan, fault_line: usize) -> bool {
        self.calls.iter().any(|call| call.is_hit_by(plan, fault_line))
    }

    /// Returns the [`Outline`] of each call, which shows whether two runs made the same calls.
    pub(crate) fn outline(&self) -> Vec<Outline<'_>> {
        self.calls.iter().map(RecordedCall::outline).collect()
    }

    /// Returns the outlines of each session's calls. The map's key is `[cluster, process, session]`.
    pub(crate) fn session_outlines(&self) -> BTreeMap<[Option<u64>; 3], Vec<Outline<'_>>> {
        let mut sessions = BTreeMap::<_, Vec<_>>::new();
        for call in self.targets().filter(|call| call.session_number.is_some()) {
            let session = [call.cluster.map(u64::from), call.process_number, call.session_number];
            sessions.entry(session).or_default().push(call.outline());
        }
        sessions
    }

    /// Returns the calls whose lines start within a byte range of the recording.
    pub(crate) fn during(&self, bytes: &Range<u64>) -> &[RecordedCall] {
        &self.calls[self.count_calls_before(bytes.start)..self.count_calls_before(bytes.end)]
    }

    /// Returns the calls that a server made after its first request. Without a server, returns all calls.
    pub(crate) fn since_ready(&self) -> &[RecordedCall] {
        self.during(&(self.ready_at..u64::MAX))
    }

    fn count_calls_before(&self, offset: u64) -> usize {
        // `calls` is in the order of the recording's lines, so the offsets ascend.
        self.calls.partition_point(|call| call.offset < offset)
    }

    /// Returns the first `C_FindObjects` call of each search that finds nothing.
    pub(crate) fn empty_searches(&self) -> impl Iterator<Item = &RecordedCall> {
        let mut last_calls = HashMap::new();
        self.calls.iter().filter(move |call| {
            let previous = last_calls.insert(call.session_id(), *call);
            previous.is_some_and(|previous| previous.is(Function::C_FindObjectsInit))
                && call.arguments.returned_count == Some(0)
        })
    }

    /// Returns, for each function, the number of counted calls that satisfy the predicate.
    pub(crate) fn count_by_function(
        &self,
        predicate: impl Fn(&RecordedCall) -> bool,
    ) -> BTreeMap<String, usize> {
        let calls = self.calls.iter().filter(|call| call.is_counted() && predicate(call));
        tally(calls.map(|call| call.function.clone()))
    }
}

/// Reports whether any one process made these calls from more than one thread.
pub(crate) fn is_multithreaded<'a>(calls: impl Iterator<Item = &'a RecordedCall>) -> bool {
    let threads: BTreeSet<_> = calls.map(|call| (call.process, call.thread)).collect();
    let processes: BTreeSet<_> = threads.iter().map(|(process, _)| process).collect();
    threads.len() > processes.len()
}

/// Returns the number of calls and the first call for each call site, in a deterministic order.
pub(crate) fn count_by_site<'a>(
    calls: impl Iterator<Item = &'a RecordedCall>,
) -> Vec<(usize, &'a RecordedCall)> {
    let mut sites = BTreeMap::new();
    for call in calls {
        let (count, _) = sites.entry(call.site()).or_insert((0, call));
        *count += 1;
    }
    sites.into_values().collect()
}
