//! The part of the request state machine that handles the *load* plans, which fail no call.
//!
//! `repeated` sends many requests in a row, to expose leaks. `parallel` sends batches of concurrent requests,
//! to expose races.

use std::ffi::OsString;
use std::time::Duration;

use strongroom_explore::Load;

use super::{Phase, Requests, Response, Step};

/// The initial number of requests under `repeated`.
const INITIAL_REPEATS: usize = 30;
/// While the server keeps accumulating resources, the number of requests is tripled, up to this maximum. A
/// large pool then has the chance to level off, whereas a leak keeps growing.
const MAX_REPEATS: usize = 9 * INITIAL_REPEATS;
/// The number of requests is only tripled a second time if the additional requests take less than this time.
const MAX_LAST_STAGE_TIME: Duration = Duration::from_secs(30);
/// The number of requests in each batch under `parallel`.
const CONCURRENT_REQUESTS: usize = 4;
/// The number of batches under `parallel`.
const BATCHES: usize = 5;
/// An upper bound on the time that the injected delays of `parallel` add to one request.
const MAX_INJECTED_DELAY: Duration = Duration::from_millis(500);

/// Returns the number of requests that a load plan sends to a correct server.
pub(crate) const fn load_request_count(load: Load) -> usize {
    match load {
        Load::Repeated => INITIAL_REPEATS,
        Load::Parallel => CONCURRENT_REQUESTS * BATCHES,
    }
}

/// Returns the arguments of a shell that runs [`CONCURRENT_REQUESTS`] copies of a command at once, and fails
/// if any copy fails.
pub(in crate::trial) fn concurrent_argv(argv: &[OsString]) -> Vec<OsString> {
    let start_all = "\"$@\" & all=\"$all $!\"; ".repeat(CONCURRENT_REQUESTS);
    let script =
        format!("all= code=; {start_all}for one in $all; do wait $one || code=1; done; exit ${{code:-0}}");

    let shell = ["/bin/sh", "-c", &script, "sh"].map(OsString::from);
    [&shell, argv].concat()
}

pub(super) const fn first_phase(load: Load) -> Phase {
    match load {
        Load::Repeated => Phase::Repeating { total: INITIAL_REPEATS },
        Load::Parallel => Phase::Overlapping { batches_left: BATCHES },
    }
}

impl Requests {
    /// Triples the number of requests after [`Step::LookForLeak`] found a leak, unless that would take too
    /// long.
    pub(in crate::trial) fn extend_load(&mut self, now: Duration) {
        // The first success only showed that the server is ready, and isn't part of the load.
        let sent_count = self.consecutive_successes - 1;
        let elapsed =
            now.saturating_sub(Duration::from_secs_f64(self.server.ready_after.unwrap_or_default()));

        // Tripling adds twice as many requests as were sent, so it takes about twice the time so far.
        let is_affordable = sent_count == INITIAL_REPEATS || 2 * elapsed < MAX_LAST_STAGE_TIME;
        if self.server.exit.is_none() && is_affordable {
            self.phase = Phase::Repeating { total: 3 * sent_count };
        }
    }

    /// Returns the timeout for a batch of concurrent requests, which a server may handle one after the other.
    pub(super) fn batch_timeout(&self) -> Duration {
        self.times.timeout
            + CONCURRENT_REQUESTS as u32 * (3 * self.times.baseline_request + MAX_INJECTED_DELAY)
    }

    pub(super) fn advance_repeating(&mut self, total: usize, response: &Response) -> Phase {
        if self.consecutive_successes == 0 {
            return self.end_load(response);
        }
        if self.consecutive_successes <= total {
            return Phase::Repeating { total };
        }

        // The load is over, unless the caller finds a leak and calls `extend_load`.
        if total < MAX_REPEATS {
            self.pending_step = Some(Step::LookForLeak);
        }
        Phase::Done
    }

    pub(super) const fn advance_overlapping(&self, batches_left: usize) -> Phase {
        if self.consecutive_successes == 0 {
            Phase::AfterOverlap
        } else if batches_left == 0 {
            Phase::Done
        } else {
            Phase::Overlapping { batches_left }
        }
    }

    /// Ends a load plan. If its last request failed, that request is recorded as evidence.
    pub(super) fn end_load(&mut self, response: &Response) -> Phase {
        if self.consecutive_successes == 0 {
            self.server.latest_failures.push(response.to_failed_request());
        }
        Phase::Done
    }
}
