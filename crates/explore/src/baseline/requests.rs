//! What a server does for each request, and what it does by itself.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{keep_common, tally};
use crate::recording::RecordedCall;
use crate::{Recording, ServerRun, functions};

/// The requests of a server's baselines.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpectedRequests {
    /// The fewest successes in one request, by result and call site. `None` before the first request.
    results: Option<BTreeMap<(&'static str, String), usize>>,
    /// The call sites that are used while no request runs.
    background: BTreeSet<String>,
    /// The numbers of sessions that were open after requests.
    session_counts: BTreeSet<usize>,
    /// Whether requests create token objects, which one of several at once may destroy for another.
    pub(crate) creates_token_objects: bool,
}

impl ExpectedRequests {
    pub(super) fn add(&mut self, recording: &Recording, server: &ServerRun) {
        for request in &server.served {
            let results = results(recording, request);
            keep_common(self.results.get_or_insert_with(|| results.clone()), &results);
        }

        self.background.extend(recording.idle_calls.iter().map(RecordedCall::site));
        self.session_counts.extend(recording.sessions_after(&server.served));
        self.creates_token_objects |= recording
            .during(&(recording.ready_at..u64::MAX))
            .iter()
            .any(RecordedCall::may_create_token_object);
    }

    /// Returns how often every request obtains each result.
    pub(crate) fn needed_results(&self) -> BTreeMap<&'static str, usize> {
        let mut needed = BTreeMap::new();
        for ((result, site), count) in self.results.iter().flatten() {
            if !self.background.contains(site) {
                *needed.entry(*result).or_default() += count;
            }
        }
        needed
    }

    pub(crate) fn is_background(&self, call: &RecordedCall) -> bool {
        !self.background.is_empty() && self.background.contains(&call.site())
    }

    /// Returns the number of open sessions, if it's the same after all requests.
    pub(crate) fn steady_sessions(&self) -> Option<usize> {
        if self.session_counts.len() == 1 { self.session_counts.first().copied() } else { None }
    }
}

fn results(recording: &Recording, request: &Range<u64>) -> BTreeMap<(&'static str, String), usize> {
    let successes = recording.during(request).iter().filter(|call| call.nth.is_some() && call.is_ok());
    tally(successes.filter_map(|call| Some((functions::result_of(&call.function)?, call.site()))))
}
