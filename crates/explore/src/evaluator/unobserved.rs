//! Detects runs that look harmless only because the effect of the fault was never observed.

use super::{Evaluator, Verdict};
use crate::{Effect, RunResult};

impl Evaluator<'_> {
    /// Detects a run whose lack of a finding proves nothing. Its verdict is `not-reached`, with a note that
    /// tells the user what to change.
    pub(super) fn detect_unobserved_effect(&self) -> Option<Verdict> {
        let (reason, note) = if self.has_hit_unrecorded_call() {
            (
                "the fault hit a call that isn't in the trace",
                "Some faults hit a process that doesn't record a trace, so their runs aren't evaluated. \
                 Make sure that every process inherits the variable STRONGROOM_TRACE.",
            )
        } else if self.has_untested_worker() {
            (
                "no later request reached the process that the fault hit",
                "After some faults, other workers served all requests, so it's unknown whether the affected \
                 worker recovers. Start the server with one worker.",
            )
        } else {
            return None;
        };

        let verdict = Verdict::harmless(RunResult::NotReached, reason.to_owned());
        Some(Verdict { note: Some(note.to_owned()), ..verdict })
    }

    fn has_hit_unrecorded_call(&self) -> bool {
        // Calls are recorded when they return. So after a delay or a hang, a missing call is no sign of an
        // unrecorded process: the program may just have given up on the call.
        self.fault_index().is_none() && !matches!(self.fault_spec.effect, Effect::Delay(_) | Effect::Block)
    }

    /// Reports whether the fault hit one worker process of a server, and other workers did all later work.
    /// It's then unknown whether the affected worker recovers.
    fn has_untested_worker(&self) -> bool {
        let calls = self.since_fault();
        let Some(hit) = calls.first() else { return false };

        // Recovery is only in question if a request's call failed, in a process that is still running.
        let needs_recovery = !self.plan.at_start
            && hit.has_failed()
            && !hit.is_cleanup()
            && self.run.recording.running_processes.contains(&hit.process);
        if !needs_recovery {
            return false;
        }

        let mut later_work = calls
            .iter()
            .filter(|call| call.is_ok() && (call.function == hit.function || call.product().is_some()))
            .peekable();
        later_work.peek().is_some() && later_work.all(|call| call.process != hit.process)
    }
}
