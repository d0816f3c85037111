//! Tracks the symptoms from which a program doesn't recover, so that later runs need not wait for a recovery.
//!
//! A *symptom* identifies the way in which a program is stuck after a fault. The first run with a symptom
//! must wait for the full time, because the program may reconnect on a timer.

use std::collections::HashSet;

use strongroom_explore::RunResult;

/// The outcomes of waiting for a recovery, by [`strongroom_explore::Cause::symptom`].
#[derive(Debug, Default)]
pub(super) struct Waits {
    /// The symptoms that outlasted a full wait at least once.
    persistent: HashSet<String>,
    /// The symptoms from which the program recovered at least once.
    transient: HashSet<String>,
}

impl Waits {
    /// Reports whether waiting is pointless: the symptom has outlasted a full wait, and has never gone away.
    pub(super) fn is_futile(&self, symptom: &str) -> bool {
        self.persistent.contains(symptom) && !self.transient.contains(symptom)
    }

    /// Records that a confirmed symptom outlasted a full wait.
    pub(super) fn record_no_recovery(&mut self, symptom: &str) {
        self.persistent.insert(symptom.to_owned());
    }

    pub(super) fn record_recovery(&mut self, symptom: &str) {
        self.transient.insert(symptom.to_owned());
    }
}

/// Reports whether a run with a shortened time limit would have had the same result with the full limit.
///
/// That isn't certain if the run timed out, or if it ended before its fault fired. Nor is it certain for a
/// server that stays down, because a shorter limit also gives the server fewer requests in which to recover.
pub(super) fn holds_despite_short_limit(result: RunResult, has_timed_out: bool) -> bool {
    !has_timed_out && !matches!(result, RunResult::NotReached | RunResult::Lasting)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_that_stays_down_under_a_short_limit_runs_again() {
        assert!(!holds_despite_short_limit(RunResult::Lasting, false));
        assert!(!holds_despite_short_limit(RunResult::Error, true));
        assert!(holds_despite_short_limit(RunResult::Error, false));
    }

    #[test]
    fn wait_is_skipped_only_for_a_symptom_that_never_went_away() {
        let mut waits = Waits::default();
        waits.record_recovery("sometimes");
        waits.record_no_recovery("sometimes");
        waits.record_no_recovery("always");
        assert_eq!(
            ["always", "sometimes", "new"].map(|symptom| waits.is_futile(symptom)),
            [true, false, false]
        );
    }
}
