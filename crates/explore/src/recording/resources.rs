//! What the processes of a run hold on the HSM.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;

use super::{RecordedCall, Recording};
use crate::functions;

/// A leak adds at least one thing in so many requests. Less is the noise of a server that cleans up late.
const MAX_REQUESTS_PER_LEAK: usize = 10;

/// Something that a process must give back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resource {
    Session,
    SessionObject,
}

/// A count that grows with a server's requests.
#[derive(Debug)]
pub(crate) struct Leak<'a> {
    pub(crate) resource: Resource,
    /// The count after each third of the requests.
    pub(crate) counts: [usize; 3],
    /// A call from the place that has acquired the most, if the recording has handles.
    pub(crate) call: Option<&'a RecordedCall>,
}

/// The moment at which a process holds the most session objects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ObjectPeak {
    /// The session objects of the process.
    pub objects: usize,
    /// Its open sessions.
    pub sessions: usize,
    /// The line of the recording, from 1.
    pub line: usize,
}

/// Counts the session objects of each process, and keeps no calls.
#[derive(Debug, Default)]
pub struct ObjectCounter {
    processes: HashMap<u64, Held<()>>,
    peak: ObjectPeak,
}

/// What one process holds. `Source` is what is kept of the call that acquired each thing.
#[derive(Debug)]
struct Held<Source> {
    opened: Vec<Source>,
    /// The handles of the sessions that it has given up.
    closed: BTreeSet<u64>,
    /// The session objects, with the calls that created them.
    objects: HashMap<u64, Source>,
    objects_of_session: HashMap<u64, Vec<u64>>,
}

impl Recording {
    /// Returns the number of sessions that the processes hadn't closed when they ended, or finalized the
    /// module for the last time.
    pub(crate) fn open_sessions(&self) -> usize {
        self.held(u64::MAX).values().map(|held| held.count(Resource::Session)).sum()
    }

    /// Returns the most sessions that one process has open after each of these requests.
    pub(crate) fn sessions_after(&self, requests: &[Range<u64>]) -> Vec<usize> {
        let most = |request: &Range<u64>| {
            self.held(request.end).values().map(|held| held.count(Resource::Session)).max().unwrap_or(0)
        };
        requests.iter().map(most).collect()
    }

    /// Reports whether a process holds more and more during these requests.
    pub fn has_leak(&self, requests: &[Range<u64>]) -> bool {
        self.leak(requests).is_some()
    }

    /// Finds a count that grows in both the second and the last third of these requests. A pool levels off.
    pub(crate) fn leak(&self, requests: &[Range<u64>]) -> Option<Leak<'_>> {
        let third = requests.len() / 3;
        if third == 0 {
            return None;
        }
        let least = third.div_ceil(MAX_REQUESTS_PER_LEAK);
        let thirds = [2, 1, 0].map(|left| self.held(requests[requests.len() - 1 - left * third].end));

        // A session takes its objects with it, so its leak comes first.
        for resource in [Resource::Session, Resource::SessionObject] {
            for (process, held) in &thirds[2] {
                let counts =
                    thirds.each_ref().map(|all| all.get(process).map_or(0, |held| held.count(resource)));
                if counts[0] > 0 && counts[1] >= counts[0] + least && counts[2] >= counts[1] + least {
                    return Some(Leak { resource, counts, call: held.main_source(resource) });
                }
            }
        }
        None
    }

    /// Returns what each process holds when the recording has this length.
    fn held(&self, length: u64) -> BTreeMap<u64, Held<&RecordedCall>> {
        let mut processes = BTreeMap::<_, Held<_>>::new();
        for call in self.calls.iter().take_while(|call| call.offset < length) {
            processes.entry(call.process).or_default().add(call, call);
        }
        processes
    }
}

impl ObjectCounter {
    /// Counts the next call of a recording.
    pub fn add(&mut self, call: &RecordedCall) {
        let held = self.processes.entry(call.process).or_default();
        held.add(call, ());

        let objects = held.count(Resource::SessionObject);
        if objects > self.peak.objects {
            self.peak = ObjectPeak { objects, sessions: held.count(Resource::Session), line: call.line };
        }
    }

    /// Returns the most session objects that one process has held so far.
    pub const fn peak(&self) -> ObjectPeak {
        self.peak
    }
}

impl<Source> Default for Held<Source> {
    fn default() -> Self {
        Self {
            opened: Vec::new(),
            closed: BTreeSet::new(),
            objects: HashMap::new(),
            objects_of_session: HashMap::new(),
        }
    }
}

impl<Source: Copy> Held<Source> {
    fn add(&mut self, call: &RecordedCall, source: Source) {
        let session = call.arguments.session;
        match (call.function.as_str(), call.result.as_str()) {
            ("C_OpenSession", "CKR_OK") => self.opened.push(source),
            ("C_Initialize", "CKR_OK") | ("C_CloseAllSessions", _) | (_, "CKR_DEVICE_REMOVED") => {
                *self = Self::default();
            }
            // A program that tries to close a session, or learns that it's gone, has done its part.
            ("C_CloseSession", _) | (_, "CKR_SESSION_HANDLE_INVALID" | "CKR_SESSION_CLOSED") => {
                self.closed.extend(session);
                for object in
                    session.and_then(|session| self.objects_of_session.remove(&session)).unwrap_or_default()
                {
                    self.objects.remove(&object);
                }
            }
            // It destroys only the private objects, but the recording doesn't tell which are.
            ("C_Logout", _) => self.objects.clear(),
            ("C_DestroyObject", _) => _ = self.objects.remove(&call.arguments.object.unwrap_or(0)),
            (function, "CKR_OK") if functions::creates(function) && !call.may_create_token_object() => {
                self.objects.extend(call.handles.iter().map(|handle| (*handle, source)));
                self.objects_of_session.entry(session.unwrap_or(0)).or_default().extend(&call.handles);
            }
            _ => {}
        }
    }

    fn count(&self, resource: Resource) -> usize {
        match resource {
            Resource::Session => self.opened.len().saturating_sub(self.closed.len()),
            Resource::SessionObject => self.objects.len(),
        }
    }
}

impl<'a> Held<&'a RecordedCall> {
    /// Returns a call from the place that has acquired most of what is held.
    fn main_source(&self, resource: Resource) -> Option<&'a RecordedCall> {
        let is_open = |call: &&RecordedCall| call.handles.iter().any(|handle| !self.closed.contains(handle));
        let calls: Vec<_> = match resource {
            Resource::Session => self.opened.iter().copied().filter(is_open).collect(),
            Resource::SessionObject => self.objects.values().copied().collect(),
        };

        let mut sites = BTreeMap::new();
        for call in calls {
            sites.entry(call.site()).or_insert((0, call)).0 += 1;
        }
        sites.into_values().max_by_key(|(count, _)| *count).map(|(_, call)| call)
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
