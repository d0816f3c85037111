//! Remembers which waits were in vain. A program may have a timer, so each symptom needs one full wait.

use std::collections::HashSet;

use strongroom_explore::RunResult;

/// What the full waits have shown, by [`strongroom_explore::Cause::symptom`].
#[derive(Debug, Default)]
pub(crate) struct Waits {
    in_vain: HashSet<String>,
    /// The symptoms that a program has lost by itself.
    transient: HashSet<String>,
}

impl Waits {
    /// Reports whether a run with this symptom can end now.
    pub(crate) fn is_in_vain(&self, symptom: &str) -> bool {
        self.in_vain.contains(symptom) && !self.transient.contains(symptom)
    }

    /// Notes a confirmed symptom that has outlasted a full wait.
    pub(crate) fn outlasted(&mut self, symptom: &str) {
        self.in_vain.insert(symptom.to_owned());
    }

    /// Notes that a program has recovered from a symptom.
    pub(crate) fn recovered(&mut self, symptom: &str) {
        self.transient.insert(symptom.to_owned());
    }
}

/// Reports whether a run that got a short time limit would have shown the same with the full one. That limit
/// also gives a server fewer requests in which to recover.
pub(crate) fn holds_despite_short_limit(result: RunResult, has_timed_out: bool) -> bool {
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
        waits.recovered("sometimes");
        waits.outlasted("sometimes");
        waits.outlasted("always");
        assert_eq!(
            ["always", "sometimes", "new"].map(|symptom| waits.is_in_vain(symptom)),
            [true, false, false]
        );
    }
}
