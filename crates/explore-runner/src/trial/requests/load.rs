//! The requests of the plans `repeated` and `parallel`.

use std::ffi::OsString;
use std::time::Duration;

use strongroom_explore::Load;

use super::{Phase, Requests, Response, Step};

/// The requests of `repeated`.
const REPEATS: usize = 30;
/// While the server holds more and more, their number triples: once, and again if that takes less than
/// [`MAX_LAST_STAGE`]. So a large pool can level off.
const MAX_REPEATS: usize = 9 * REPEATS;
const MAX_LAST_STAGE: Duration = Duration::from_secs(30);
/// The number of requests that overlap, and how often they do.
const AT_ONCE: usize = 4;
const BATCHES: usize = 5;
/// More than the delays of `parallel` add to a request.
const DELAYS: Duration = Duration::from_millis(500);

/// Returns the usual number of a load's requests.
pub(crate) const fn requests_of(load: Load) -> usize {
    match load {
        Load::Repeated => REPEATS,
        Load::Parallel => AT_ONCE * BATCHES,
    }
}

/// Returns the words that run a command [`AT_ONCE`] times at once, and fail if any of these does.
pub(in crate::trial) fn together(words: &[OsString]) -> Vec<OsString> {
    let start = "\"$@\" & all=\"$all $!\"; ".repeat(AT_ONCE);
    let script =
        format!("all= code=; {start}for one in $all; do wait $one || code=1; done; exit ${{code:-0}}");
    let shell = ["/bin/sh", "-c", &script, "sh"].map(OsString::from);
    [&shell, words].concat()
}

pub(super) const fn first_phase(load: Load) -> Phase {
    match load {
        Load::Repeated => Phase::Repeating { total: REPEATS },
        Load::Parallel => Phase::Overlapping { batches_left: BATCHES },
    }
}

impl Requests {
    /// Sends more requests after [`Step::LookForLeak`], if there is time. The requests so far took until
    /// `now`.
    pub(in crate::trial) fn go_on(&mut self, now: Duration) {
        let sent = self.successes - 1;
        let took = now.saturating_sub(Duration::from_secs_f64(self.server.ready_after.unwrap_or_default()));

        if self.server.exit.is_none() && (sent == REPEATS || 2 * took < MAX_LAST_STAGE) {
            self.phase = Phase::Repeating { total: 3 * sent };
        }
    }

    /// Returns the time limit of overlapping requests, which a server may answer one after the other.
    pub(super) fn timeout_together(&self) -> Duration {
        self.times.timeout + AT_ONCE as u32 * (3 * self.times.usual_request + DELAYS)
    }

    pub(super) fn repeating(&mut self, total: usize, response: &Response) -> Phase {
        if self.successes == 0 {
            return self.end_load(response);
        }
        if self.successes <= total {
            return Phase::Repeating { total };
        }

        self.due = (total < MAX_REPEATS).then_some(Step::LookForLeak);
        Phase::Done
    }

    pub(super) const fn overlapping(&self, batches_left: usize) -> Phase {
        match (self.successes, batches_left) {
            (0, _) => Phase::AfterOverlap,
            (_, 0) => Phase::Done,
            _ => Phase::Overlapping { batches_left },
        }
    }

    pub(super) fn end_load(&mut self, response: &Response) -> Phase {
        if self.successes == 0 {
            self.server.latest_failures.push(response.as_failure());
        }
        Phase::Done
    }
}
