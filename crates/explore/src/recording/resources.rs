//! Tracks the sessions and session objects that each process holds, and detects leaks.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use strongroom_model::Function;
use strongroom_model::ck::CK_INVALID_HANDLE;

use super::{RecordedCall, Recording, count_by_site};

/// A growing count is only a leak if it rises by at least one in this many requests. Slower growth is noise
/// from a server that cleans up late.
const MAX_REQUESTS_PER_LEAK: usize = 10;

/// A resource on the HSM that a process must release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resource {
    Session,
    SessionObject,
}

/// A resource whose count keeps growing while a server handles requests.
#[derive(Debug)]
pub(crate) struct Leak<'a> {
    pub(crate) resource: Resource,
    /// The count after each third of the requests.
    pub(crate) counts: [usize; 3],
    /// A call from the call site that acquired most of the resources. `None` if the recording has no handles.
    pub(crate) call: Option<&'a RecordedCall>,
}

/// The moment at which a process holds the most session objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObjectPeak {
    /// The number of the process's session objects.
    pub objects: usize,
    /// The number of the process's open sessions.
    pub sessions: usize,
    /// The line of the recording at which the peak was reached, from 1.
    pub line: usize,
}

/// Finds the [`ObjectPeak`] of a recording in one pass, without keeping its calls in memory.
#[derive(Debug, Default)]
pub struct ObjectCounter {
    processes: HashMap<u64, ProcessResources<()>>,
    peak: ObjectPeak,
}

/// The resources of one process. `Source` is the call that acquired a resource, or `()` for mere counting.
#[derive(Debug)]
struct ProcessResources<Source> {
    /// One entry for each session that the process has opened, including the closed sessions.
    opened: Vec<Source>,
    /// The handles of the sessions that the process has closed or lost.
    closed: BTreeSet<u64>,
    /// The existing session objects, by handle.
    objects: HashMap<u64, Source>,
    /// The handles of the session objects that each session has created.
    objects_by_session: HashMap<u64, Vec<u64>>,
}

impl Recording {
    /// Returns the number of sessions that were never closed. A `C_Initialize` resets the count of its
    /// process.
    pub(crate) fn open_session_count(&self) -> usize {
        self.resources_at(u64::MAX).values().map(|process| process.count(Resource::Session)).sum()
    }

    /// Returns, for the end of each request, the highest number of open sessions in any one process. A
    /// request to a server is given as the byte range of its calls in the recording.
    pub(crate) fn session_counts_after(&self, requests: &[Range<u64>]) -> Vec<usize> {
        requests.iter().map(|request| self.max_sessions_at(request.end)).collect()
    }

    /// Reports whether a process keeps accumulating sessions or session objects during these requests.
    pub fn has_leak(&self, requests: &[Range<u64>]) -> bool {
        self.find_leak(requests).is_some()
    }

    /// Finds a resource whose count grows in both the second and the last third of the requests. Growth in
    /// the first third proves nothing, because a pool also grows at first.
    pub(crate) fn find_leak(&self, requests: &[Range<u64>]) -> Option<Leak<'_>> {
        let third_len = requests.len() / 3;
        if third_len == 0 {
            return None;
        }

        let min_growth = third_len.div_ceil(MAX_REQUESTS_PER_LEAK);
        let last = requests.len() - 1;
        let snapshots = [last - 2 * third_len, last - third_len, last]
            .map(|index| self.resources_at(requests[index].end));

        // Sessions are checked first, because a leaked session also keeps its objects alive.
        for resource in [Resource::Session, Resource::SessionObject] {
            for (process, resources) in &snapshots[2] {
                let counts = snapshots
                    .each_ref()
                    .map(|snapshot| snapshot.get(process).map_or(0, |resources| resources.count(resource)));
                let [first, second, last] = counts;
                if first > 0 && second >= first + min_growth && last >= second + min_growth {
                    return Some(Leak { resource, counts, call: resources.main_source(resource) });
                }
            }
        }
        None
    }

    fn max_sessions_at(&self, offset: u64) -> usize {
        self.resources_at(offset).values().map(|process| process.count(Resource::Session)).max().unwrap_or(0)
    }

    /// Returns the resources of each process after the calls that precede a byte offset in the recording.
    fn resources_at(&self, offset: u64) -> BTreeMap<u64, ProcessResources<&RecordedCall>> {
        let mut processes = BTreeMap::<_, ProcessResources<_>>::new();
        for call in self.calls.iter().take_while(|call| call.offset < offset) {
            processes.entry(call.process).or_default().apply(call, call);
        }
        processes
    }
}

impl ObjectCounter {
    /// Counts the next call of a recording.
    pub fn add(&mut self, call: &RecordedCall) {
        let process = self.processes.entry(call.process).or_default();
        process.apply(call, ());

        let objects = process.count(Resource::SessionObject);
        if objects > self.peak.objects {
            self.peak = ObjectPeak { objects, sessions: process.count(Resource::Session), line: call.line };
        }
    }

    /// Returns the peak among the calls that were added so far.
    pub const fn peak(&self) -> ObjectPeak {
        self.peak
    }
}

impl<Source> Default for ProcessResources<Source> {
    fn default() -> Self {
        Self {
            opened: Vec::new(),
            closed: BTreeSet::new(),
            objects: HashMap::new(),
            objects_by_session: HashMap::new(),
        }
    }
}

impl<Source: Copy> ProcessResources<Source> {
    /// Updates the resources with the effect of one call.
    fn apply(&mut self, call: &RecordedCall, source: Source) {
        use Function::{
            C_CloseAllSessions, C_CloseSession, C_DestroyObject, C_Initialize, C_Logout, C_OpenSession,
        };

        let session = call.arguments.session;
        match (call.pkcs11_function(), call.result.as_str()) {
            (Some(C_OpenSession), "CKR_OK") => self.opened.push(source),
            // After any of these, the process has no sessions left that it could close.
            (Some(C_Initialize), "CKR_OK") | (Some(C_CloseAllSessions), _) | (_, "CKR_DEVICE_REMOVED") => {
                *self = Self::default();
            }
            // A session isn't leaked if the program tried to close it, or learned that it no longer exists.
            (Some(C_CloseSession), _) | (_, "CKR_SESSION_HANDLE_INVALID" | "CKR_SESSION_CLOSED") => {
                if let Some(session) = session {
                    self.close_session(session);
                }
            }
            // `C_Logout` destroys private objects. The recording doesn't show which objects are private, so
            // all are dropped to avoid a false alarm.
            (Some(C_Logout), _) => self.objects.clear(),
            (Some(C_DestroyObject), _) => {
                self.objects.remove(&call.arguments.object.unwrap_or(CK_INVALID_HANDLE));
            }
            (Some(function), "CKR_OK") if function.creates() && !call.may_create_token_object() => {
                self.objects.extend(call.handles.iter().map(|handle| (*handle, source)));
                let session = session.unwrap_or(CK_INVALID_HANDLE);
                self.objects_by_session.entry(session).or_default().extend(&call.handles);
            }
            _ => {}
        }
    }

    fn close_session(&mut self, session: u64) {
        self.closed.insert(session);
        for object in self.objects_by_session.remove(&session).unwrap_or_default() {
            self.objects.remove(&object);
        }
    }

    fn count(&self, resource: Resource) -> usize {
        match resource {
            Resource::Session => self.opened.len().saturating_sub(self.closed.len()),
            Resource::SessionObject => self.objects.len(),
        }
    }
}

impl<'a> ProcessResources<&'a RecordedCall> {
    /// Returns a call from the call site that acquired most of the resources that the process still holds.
    fn main_source(&self, resource: Resource) -> Option<&'a RecordedCall> {
        let sites = match resource {
            Resource::Session => count_by_site(self.opened.iter().copied().filter(|call| self.is_open(call))),
            Resource::SessionObject => count_by_site(self.objects.values().copied()),
        };
        sites.into_iter().max_by_key(|(count, _)| *count).map(|(_, call)| call)
    }

    /// Reports whether the session that a call of `C_OpenSession` returned is still open.
    fn is_open(&self, call: &RecordedCall) -> bool {
        call.handles.iter().any(|handle| !self.closed.contains(handle))
    }
}

impl Resource {
    pub(crate) const fn noun(self) -> &'static str {
        match self {
            Self::Session => "session",
            Self::SessionObject => "session object",
        }
    }
}
