//! Reduces the observation of a run to the excerpts that a report shows.

use super::{CallSummary, CapturedOutput, Detail};
use crate::{Observation, Plan, ProgramResult, Verdict};

/// The number of bytes that are kept at each end of a long output.
const OUTPUT_EXCERPT_LEN: usize = 3000;
const CALLS_BEFORE_FAULT: usize = 4;
const CALLS_AFTER_FAULT: usize = 10;
const CALLS_AT_END: usize = 3;
const MAX_DIFFERENCES: usize = 20;

impl Detail {
    pub(crate) fn new(plan: &Plan, run: &Observation, verdict: &Verdict) -> Self {
        let second = run.second.as_ref();
        let second_check = second.and_then(|second| second.check.as_ref());

        Self {
            printed: CapturedOutput::new(&run.ended),
            differences: verdict.differences.iter().take(MAX_DIFFERENCES).cloned().collect(),
            check: run.check.iter().chain(second_check).find_map(output_if_failed),
            second_run: second.and_then(|second| output_if_failed(&second.ended)),
            calls: calls_around_fault(plan, run),
            stack: verdict.stack.clone(),
            crash_stack: verdict.crash_stack.clone(),
        }
    }
}

impl CapturedOutput {
    /// Keeps the start and the end of a program's output.
    pub(crate) fn new(program: &ProgramResult) -> Self {
        Self { stdout: excerpt(&program.stdout), stderr: excerpt(&program.stderr) }
    }
}

fn output_if_failed(program: &ProgramResult) -> Option<CapturedOutput> {
    if program.is_success() { None } else { Some(CapturedOutput::new(program)) }
}

/// Returns a few calls before and after the fault, and the last calls of the run. If the fault hit no
/// recorded call, the end of the run takes its place.
fn calls_around_fault(plan: &Plan, run: &Observation) -> Vec<CallSummary> {
    let calls = &run.recording.calls;
    let fault = calls.iter().position(|call| call.is_hit_by(plan, run.fault_line)).unwrap_or(calls.len());
    let near_fault = fault.saturating_sub(CALLS_BEFORE_FAULT)..=fault + CALLS_AFTER_FAULT;

    calls
        .iter()
        .enumerate()
        .filter(|(index, _)| near_fault.contains(index) || index + CALLS_AT_END >= calls.len())
        .map(|(_, call)| CallSummary {
            line: call.line,
            function: call.function.clone(),
            subject: call.subject(),
            result: call.result.clone(),
            is_fault: call.is_hit_by(plan, run.fault_line),
        })
        .collect()
}

/// Replaces the middle of a long text with `[...]`.
fn excerpt(text: &str) -> String {
    if text.len() <= 2 * OUTPUT_EXCERPT_LEN {
        return text.to_owned();
    }

    let head = &text[..text.ceil_char_boundary(OUTPUT_EXCERPT_LEN)];
    let tail = &text[text.ceil_char_boundary(text.len() - OUTPUT_EXCERPT_LEN)..];
    format!("{head}\n[...]\n{tail}")
}
