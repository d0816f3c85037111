//! Selects the stack frames that identify a mistake. Each kind of mistake is identified by the frames where a
//! single fix would go.

use super::Evaluator;
use crate::recording::RecordedCall;
use crate::stack::Depth;
use crate::{Crash, Frame, Stack, functions};

/// The line number and the file name of each frame. Without debug information, the file name has the address.
pub(super) type Lines = Vec<(Option<u32>, String)>;

/// An operation, and the frames that identify where a program performs it.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) operation: String,
    /// The [`Frame::stable_name`] of each frame, the innermost first.
    pub(super) functions: Vec<String>,
    pub(super) lines: Lines,
    /// Whether `functions` is the call's whole chain of callers, whose outer part may be dropped from a name.
    /// Otherwise the functions were selected individually, and all of them are significant.
    pub(super) is_call_path: bool,
}

impl Place {
    fn from_frames(operation: &str, frames: &[&Frame]) -> Self {
        // Library frames are omitted if possible, so that upgrading a library doesn't change finding IDs.
        let has_application = frames.iter().any(|frame| frame.is_application());
        let named = frames.iter().filter(|frame| frame.is_application() || !has_application);
        let mut functions: Vec<_> = named.map(|frame| frame.stable_name()).collect();
        functions.dedup();

        Self {
            operation: operation.to_owned(),
            functions,
            lines: frames.iter().map(|frame| (frame.line, frame.file_name().to_owned())).collect(),
            is_call_path: false,
        }
    }

    /// Returns the place of a call, with its whole chain of callers.
    pub(super) fn for_call(call: &RecordedCall, depth: Depth) -> Self {
        let frames = call.stack().site_frames(depth);
        Self { is_call_path: true, ..Self::from_frames(functions::operation(&call.function), &frames) }
    }

    /// Returns the place of a call after which the program waits forever. If a library makes the call, its
    /// callers are ignored, because a library that fails to release a lock does so for every caller.
    pub(super) fn for_deadlock(call: &RecordedCall, depth: Depth) -> Self {
        match call.stack().site_frames(depth)[..] {
            [innermost, ..] if !innermost.is_application() => {
                Self::from_frames(functions::operation(&call.function), &[innermost])
            }
            _ => Self::for_call(call, depth),
        }
    }

    /// Returns the place of the function that makes a call, without that function's own callers.
    pub(super) fn for_direct_caller(call: &RecordedCall, _: Depth) -> Self {
        Self::from_frames(functions::operation(&call.function), &Vec::from_iter(call.stack().caller()))
    }

    /// Returns the place of a call after which the program crashes.
    ///
    /// A function that crashes on a bad result needs a single check, no matter who calls that function or
    /// which call of its helper failed. So if possible, the place has only two frames: where the result comes
    /// from, and where it's used.
    pub(super) fn for_crash(call: &RecordedCall, crash: &Stack, depth: Depth) -> Self {
        let stack = call.stack();
        if let Some(crashed) = crash.caller()
            && crashed.is_application()
            && let Some(source) = source_of_bad_result(stack, crash, crashed)
        {
            let makes_call = Some(source) == stack.caller();
            let operation = if makes_call { functions::operation(&call.function) } else { "" };
            return Self::from_frames(operation, &[source, crashed]);
        }

        let mut place = Self::for_call(call, depth);
        place.lines.extend(Self::from_frames("", &crash.site_frames(depth)).lines);
        place
    }

    /// Joins the operation and all functions into one string.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.operation, self.functions.join(";"))
    }
}

impl Evaluator<'_> {
    /// Returns the place of the run's crash, if its stack distinguishes it from other crashes.
    pub(super) fn crash_place(&self, depth: Depth) -> Option<Place> {
        let Crash { stack, script, .. } = self.crashed_process()?;
        let mut frames = if script.0.is_empty() { stack } else { script }.site_frames(depth);

        // A runtime's frame identifies nothing. The JVM, for example, aborts in the same place after any
        // crash.
        let innermost = *frames.first()?;
        if innermost.is_runtime() || innermost.file.contains("libjvm") {
            return None;
        }

        // A bad memory access needs one check in the crashing function, whoever calls it. If a helper aborts
        // instead, the mistake is further out, so frames are kept up to the first function that makes calls.
        if innermost.is_application() && stack.0.first() == Some(innermost) {
            frames.truncate(1);
        } else if let Some(index) = frames.iter().position(|frame| self.baseline.sites.makes_calls(frame)) {
            frames.truncate(index + 1);
        }
        Some(Place::from_frames("crash in", &frames))
    }
}

/// Returns the frame in a failed call's `stack` that provided the bad result on which the frame `crashed`
/// failed. `crash` is the whole stack of the crash.
fn source_of_bad_result<'a>(stack: &'a Stack, crash: &Stack, crashed: &Frame) -> Option<&'a Frame> {
    if let Some(same_function) = stack.find_function(&crashed.stable_name()) {
        return Some(same_function);
    }

    // Any other function only identifies the mistake if it made the bad access itself, below a caller that it
    // shares with the call. An interpreter, or a helper that only aborts, has the same frame for all
    // mistakes.
    let is_bad_access = crash.0.first() == Some(crashed);
    let shares_caller = crash
        .0
        .iter()
        .any(|frame| frame.is_application() && stack.find_function(&frame.stable_name()).is_some());
    if is_bad_access && shares_caller { stack.caller() } else { None }
}
