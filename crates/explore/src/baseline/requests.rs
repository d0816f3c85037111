//! The calls that a server makes for every request, and the calls that it makes in the background.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::collections::{keep_min_counts, tally};
use crate::recording::RecordedCall;
use crate::{Recording, ServerRun};

/// The number of successful calls, by result (such as `C_Sign`) and call site.
type ResultCounts = BTreeMap<(&'static str, String), usize>;

/// What all requests in a server's baselines have in common.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpectedRequests {
    /// The lowest counts in any one request. `None` until the first request is added.
    min_results: Option<ResultCounts>,
    /// The call sites that the server also uses while it has no request, for example for a health check.
    background_sites: BTreeSet<String>,
    /// Each number of open sessions that was seen after a request.
    session_counts: BTreeSet<usize>,
    /// Whether requests create token objects. If so, concurrent requests may destroy each other's objects.
    pub(crate) creates_token_objects: bool,
}

impl ExpectedRequests {
    /// Adds the requests of one baseline.
    pub(super) fn add(&mut self, recording: &Recording, server: &ServerRun) {
        for request in &server.served {
            let results = count_results(recording, request);
            match &mut self.min_results {
                Some(min_results) => keep_min_counts(min_results, &results),
                None => self.min_results = Some(results),
            }
        }

        self.background_sites.extend(recording.idle_calls.iter().map(RecordedCall::site));
        self.session_counts.extend(recording.sessions_after(&server.served));
        self.creates_token_objects |=
            recording.since_ready().iter().any(RecordedCall::may_create_token_object);
    }

    /// Returns how many times every request produces each result, not counting background calls.
    pub(crate) fn needed_results(&self) -> BTreeMap<&'static str, usize> {
        let mut needed = BTreeMap::new();
        for ((result, site), count) in self.min_results.iter().flatten() {
            if !self.background_sites.contains(site) {
                *needed.entry(*result).or_default() += count;
            }
        }
        needed
    }

    pub(crate) fn is_background(&self, call: &RecordedCall) -> bool {
        !self.background_sites.is_empty() && self.background_sites.contains(&call.site())
    }

    /// Returns the number of open sessions, if that number is the same after all requests.
    pub(crate) fn steady_sessions(&self) -> Option<usize> {
        if self.session_counts.len() == 1 { self.session_counts.first().copied() } else { None }
    }
}

fn count_results(recording: &Recording, request: &Range<u64>) -> ResultCounts {
    let successes = recording.during(request).iter().filter(|call| call.is_counted() && call.is_ok());
    tally(successes.filter_map(|call| Some((call.produces()?, call.site()))))
}
