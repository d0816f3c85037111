//! Detects runs that look harmless only because the effect of the fault was never observed.

use super::{Evaluator, Verdict};
use crate::{Effect, RunResult};

impl Evaluator<'_> {
    /// Returns the verdict `not-reached`, with a note for the user, if the absence of a finding proves
    /// nothing.
    pub(super) fn unobserved(&self) -> Option<Verdict> {
        let (reason, note) = if self.has_hit_unrecorded_call() {
            (
                "the fault hit a call that isn't in the recording",
                "Some faults hit a process that doesn't record its calls, so their runs aren't judged. Let all \
                 processes keep the variable STRONGROOM_TRACE.",
            )
        } else if self.has_untested_worker() {
            (
                "no later request reached the process that met the fault",
                "After some faults, other workers served all requests, so it's unknown whether the worker that \
                 met the fault recovers. Start the server with one worker.",
            )
        } else {
            return None;
        };

        let verdict = Verdict::harmless(RunResult::NotReached, reason.to_owned());
        Some(Verdict { note: Some(note.to_owned()), ..verdict })
    }

    fn has_hit_unrecorded_call(&self) -> bool {
        // A call is only recorded when it returns, so a slow call is missing if the program gave up on it.
        self.fault_index().is_none() && !matches!(self.failure.effect, Effect::Delay(_) | Effect::Block)
    }

    /// Reports whether the fault hit one worker process of a server, and other workers did all later work.
    /// It's then unknown whether the affected worker recovers.
    fn has_untested_worker(&self) -> bool {
        let calls = self.since_fault();
        let Some(fault) = calls.first() else { return false };
        if self.plan.at_start
            || !fault.has_failed()
            || fault.is_cleanup()
            || !self.run.recording.running_processes.contains(&fault.process)
        {
            return false;
        }

        let mut later_work = calls
            .iter()
            .filter(|call| call.is_ok() && (call.function == fault.function || call.produces().is_some()))
            .peekable();
        later_work.peek().is_some() && later_work.all(|call| call.process != fault.process)
    }
}
