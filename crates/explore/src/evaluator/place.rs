//! Selects the stack frames that identify a mistake in the program. For each kind of mistake, these are the
//! frames where a single fix would go.
//!
//! The selected frames form a [`Place`]. `location.rs` turns a place into the strings from which a finding's
//! ID is hashed.

use super::Evaluator;
use crate::recording::RecordedCall;
use crate::stack::Depth;
use crate::{Crash, Frame, Stack, functions};

/// The line number and the file name of each frame. Without debug information, the file name ends with the
/// frame's address.
pub(super) type Lines = Vec<(Option<u32>, String)>;

/// An operation, and the frames that identify where a program performs it.
#[derive(Debug)]
pub(super) struct Place {
    /// The name of the operation, such as `C_Sign`. Empty if it plays no part in identifying the mistake.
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

        Self { operation: operation.to_owned(), functions, lines: lines_of(frames), is_call_path: false }
    }

    /// Returns the place of a call, with its whole chain of callers.
    pub(super) fn for_call(call: &RecordedCall, depth: Depth) -> Self {
        let frames = call.stack().site_frames(depth);
        Self { is_call_path: true, ..Self::from_frames(functions::operation(&call.function), &frames) }
    }

    /// Returns the place of a call after which the program waits forever. If a library makes the call, the
    /// library's callers are ignored: a library that fails to release a lock does so for every caller.
    pub(super) fn for_deadlock(call: &RecordedCall, depth: Depth) -> Self {
        match call.stack().site_frames(depth)[..] {
            [innermost, ..] if !innermost.is_application() => {
                Self::from_frames(functions::operation(&call.function), &[innermost])
            }
            _ => Self::for_call(call, depth),
        }
    }

    /// Returns the place of the function that makes a call, without that function's own callers. The unused
    /// depth gives this function the same signature as the other constructors.
    pub(super) fn for_direct_caller(call: &RecordedCall, _: Depth) -> Self {
        Self::from_frames(functions::operation(&call.function), &Vec::from_iter(call.stack().caller()))
    }

    /// Returns the place of a call after which the program crashes.
    ///
    /// If a function crashes on a bad result, one check there fixes the crash. It doesn't matter who calls
    /// that function, or which call inside its helper failed. So if possible, the place has only two frames:
    /// where the result comes from, and where it's used.
    pub(super) fn for_crash(call: &RecordedCall, crash: &Stack, depth: Depth) -> Self {
        let stack = call.stack();
        if let Some(crashed) = crash.caller()
            && crashed.is_application()
            && let Some(source) = source_of_bad_result(stack, crash, crashed)
        {
            // If a helper made the call, omit the operation, so that all of the helper's calls share the
            // place.
            let makes_call = Some(source) == stack.caller();
            let operation = if makes_call { functions::operation(&call.function) } else { "" };
            return Self::from_frames(operation, &[source, crashed]);
        }

        let mut place = Self::for_call(call, depth);
        place.lines.extend(lines_of(&crash.site_frames(depth)));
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
        let Crash { stack, python_stack, .. } = self.crashed_process()?;
        let mut frames = if python_stack.0.is_empty() { stack } else { python_stack }.site_frames(depth);

        // A crash inside a runtime has no place, because unrelated mistakes would share it. The JVM, for
        // example, aborts in the same function after any crash.
        let innermost = *frames.first()?;
        if innermost.is_runtime() || innermost.file.contains("libjvm") {
            return None;
        }

        // If the signal hit application code directly, one check in that function fixes the crash for all its
        // callers, so keep one frame. If a helper aborted instead, the mistake is further out, so keep the
        // frames up to the first function that makes PKCS#11 or AWS calls.
        if innermost.is_application() && stack.0.first() == Some(innermost) {
            frames.truncate(1);
        } else if let Some(index) = frames.iter().position(|frame| self.baseline.sites.makes_calls(frame)) {
            frames.truncate(index + 1);
        }
        Some(Place::from_frames("crash in", &frames))
    }
}

fn lines_of(frames: &[&Frame]) -> Lines {
    frames.iter().map(|frame| (frame.line, frame.file_name().to_owned())).collect()
}

/// Returns the frame in a failed call's `stack` that provided the bad result on which the program crashed.
/// `crash` is the stack of the crash, and `crashed` is its innermost application frame.
fn source_of_bad_result<'a>(stack: &'a Stack, crash: &Stack, crashed: &Frame) -> Option<&'a Frame> {
    if let Some(same_function) = stack.find_function(&crashed.stable_name()) {
        return Some(same_function);
    }

    // The crashed function isn't among the call's callers. It still identifies the mistake if the signal hit
    // it directly, and if the two stacks share a caller. That excludes an interpreter and a helper that only
    // aborts, which have the same frame for all mistakes.
    let is_bad_access = crash.0.first() == Some(crashed);
    let shares_caller = crash
        .0
        .iter()
        .any(|frame| frame.is_application() && stack.find_function(&frame.stable_name()).is_some());
    if is_bad_access && shares_caller { stack.caller() } else { None }
}
