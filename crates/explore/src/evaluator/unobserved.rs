//! Finds runs that look harmless only because the fault's effect wasn't observed.

use super::{Case, Verdict};
use crate::recording::RecordedCall;
use crate::{Effect, RunResult, functions};

impl Case<'_> {
    /// Returns the verdict `not-reached` if a run without a finding proves nothing.
    pub(super) fn unobserved(&self) -> Option<Verdict> {
        let (reason, note) = if self.has_hit_unrecorded_call() {
            (
                "the fault hit a call that isn't in the recording",
                "Some faults hit a process that doesn't record its calls, so their runs aren't judged. Let all \
                 processes keep the variable STRONGROOM_TRACE.",
            )
        } else if self.has_unasked_worker() {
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
        // A program may give up on a slow call, which then never ends and isn't recorded.
        self.fault().is_none() && !matches!(self.failure.effect, Effect::Delay(_) | Effect::Block)
    }

    /// Reports whether a server's process has never worked after the fault, while others served the requests.
    fn has_unasked_worker(&self) -> bool {
        let calls = self.since_fault();
        let Some(fault) = calls.first() else { return false };
        if self.plan.at_start
            || !fault.has_failed()
            || functions::closes(&fault.function)
            || !self.run.recording.running_processes.contains(&fault.process)
        {
            return false;
        }

        let does_work = |call: &&RecordedCall| {
            call.is_ok()
                && (call.function == fault.function || functions::result_of(&call.function).is_some())
        };
        let mut work = calls.iter().filter(does_work).peekable();
        work.peek().is_some() && work.all(|call| call.process != fault.process)
    }
}
