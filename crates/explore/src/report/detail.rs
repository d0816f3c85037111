//! Keeps as much of a run as a person needs to understand it.

use crate::report::{Detail, Printed, ShownCall};
use crate::{Ended, Observation, Plan, Verdict};

/// How many bytes of an output are kept at its beginning, and at its end.
const KEPT: usize = 3000;
/// How many calls are shown before the fault, after it, and at the end.
const BEFORE: usize = 4;
const AFTER: usize = 10;
const LAST: usize = 3;
/// The most differences that are shown.
const DIFFERENCES: usize = 20;

/// Returns the beginning and the end of what a program printed.
pub fn printed(ended: &Ended) -> Printed {
    Printed { stdout: shortened(&ended.stdout), stderr: shortened(&ended.stderr) }
}

/// Returns the details of a run.
pub(crate) fn of(plan: &Plan, run: &Observation, verdict: &Verdict) -> Detail {
    let failed = |ended: &Ended| (!ended.is_success()).then(|| printed(ended));
    let second = run.second.as_ref();
    let calls = &run.recording.calls;
    let fault = calls.iter().position(|call| call.is_fault_of(plan, run.fault_line)).unwrap_or(calls.len());
    let is_shown =
        |at: usize| (fault.saturating_sub(BEFORE)..=fault + AFTER).contains(&at) || at + LAST >= calls.len();
    let shown = calls.iter().enumerate().filter(|(at, _)| is_shown(*at)).map(|(_, call)| ShownCall {
        line: call.line,
        function: call.function.clone(),
        subject: call.subject(),
        result: call.result.clone(),
        is_fault: call.is_fault_of(plan, run.fault_line),
    });
    Detail {
        printed: printed(&run.ended),
        differences: verdict.differences.iter().take(DIFFERENCES).cloned().collect(),
        check: run.check.as_ref().and_then(failed).or_else(|| second?.check.as_ref().and_then(failed)),
        second_run: second.and_then(|second| failed(&second.ended)),
        calls: shown.collect(),
        stack: verdict.stack.clone(),
        crash_stack: verdict.crash_stack.clone(),
    }
}

fn shortened(text: &str) -> String {
    if text.len() <= 2 * KEPT {
        return text.to_owned();
    }
    let boundary =
        |from: usize| (from..).find(|at| text.is_char_boundary(*at)).expect("the end is a boundary");
    let (head, tail) = (&text[..boundary(KEPT)], &text[boundary(text.len() - KEPT)..]);
    format!("{head}\n[...]\n{tail}")
}
