//! The calls that a server makes for every request, and the calls that it makes in the background.
//!
//! They are learned from the *baselines*, the runs without a fault. A *product* is something that a request
//! needs from the HSM, such as a signature, and is named after its function: `C_Sign`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::collections::{keep_min_counts, tally};
use crate::recording::RecordedCall;
use crate::{Recording, ServerRun};

/// The number of successful calls, by product and call site.
type ProductCounts = BTreeMap<(&'static str, String), usize>;

/// What all requests in a server's baselines have in common.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExpectedRequests {
    /// The lowest counts in any one request. `None` until the first request is added.
    min_products: Option<ProductCounts>,
    /// The call sites that the server also uses while it has no request, for example for a health check.
    background_sites: BTreeSet<String>,
    /// All distinct numbers of open sessions at the end of a request.
    session_counts: BTreeSet<usize>,
    /// Whether requests create token objects. If so, concurrent requests may destroy each other's objects.
    pub(crate) creates_token_objects: bool,
}

impl ExpectedRequests {
    /// Adds the requests of one baseline.
    pub(super) fn add(&mut self, recording: &Recording, server: &ServerRun) {
        for request in &server.served {
            let products = count_products(recording, request);
            match &mut self.min_products {
                Some(min_products) => keep_min_counts(min_products, &products),
                None => self.min_products = Some(products),
            }
        }

        self.background_sites.extend(recording.idle_calls.iter().map(RecordedCall::site));
        self.session_counts.extend(recording.session_counts_after(&server.served));
        self.creates_token_objects |=
            recording.since_ready().iter().any(RecordedCall::may_create_token_object);
    }

    /// Returns how many of each product every request obtains, not counting background calls.
    pub(crate) fn needed_products(&self) -> BTreeMap<&'static str, usize> {
        let mut needed = BTreeMap::new();
        for ((product, site), count) in self.min_products.iter().flatten() {
            if !self.background_sites.contains(site) {
                *needed.entry(*product).or_default() += count;
            }
        }
        needed
    }

    pub(crate) fn is_background(&self, call: &RecordedCall) -> bool {
        // `is_empty` is only a shortcut: it avoids building the string that `site` returns.
        !self.background_sites.is_empty() && self.background_sites.contains(&call.site())
    }

    /// Returns the number of open sessions, if that number is the same after all requests.
    pub(crate) fn steady_sessions(&self) -> Option<usize> {
        if self.session_counts.len() == 1 { self.session_counts.first().copied() } else { None }
    }
}

fn count_products(recording: &Recording, request: &Range<u64>) -> ProductCounts {
    let successes = recording.during(request).iter().filter(|call| call.is_counted() && call.is_ok());
    tally(successes.filter_map(|call| Some((call.product()?, call.site()))))
}
