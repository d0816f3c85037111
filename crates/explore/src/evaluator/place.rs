//! Finds the frames of a program to which a mistake belongs.

use super::Case;
use crate::recording::RecordedCall;
use crate::stack::Depth;
use crate::{Crash, Frame, Stack, functions};

/// The lines or addresses of frames, with their files.
pub(super) type Lines = Vec<(Option<u32>, String)>;

/// A place in a program.
#[derive(Debug)]
pub(super) struct Place {
    pub(super) operation: String,
    /// Its functions with their files, the innermost first.
    pub(super) functions: Vec<String>,
    pub(super) lines: Lines,
    /// Whether the functions are all callers of a call. Otherwise they are chosen, and each of them matters.
    pub(super) is_call_path: bool,
}

impl Place {
    fn of_frames(operation: &str, frames: &[&Frame]) -> Self {
        // An update of a library must not change the IDs of the application's mistakes.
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

    pub(super) fn of_call(call: &RecordedCall, depth: Depth) -> Self {
        let frames = call.stack().site_frames(depth);
        Self { is_call_path: true, ..Self::of_frames(functions::operation(&call.function), &frames) }
    }

    /// Returns the place of a call after which the program waits forever. A library that keeps a lock does so
    /// for all of its callers.
    pub(super) fn of_deadlock(call: &RecordedCall, depth: Depth) -> Self {
        match call.stack().site_frames(depth)[..] {
            [innermost, ..] if !innermost.is_application() => {
                Self::of_frames(functions::operation(&call.function), &[innermost])
            }
            _ => Self::of_call(call, depth),
        }
    }

    /// Returns the place of the code that makes a call, whoever calls that.
    pub(super) fn of_caller(call: &RecordedCall, _: Depth) -> Self {
        Self::of_frames(functions::operation(&call.function), &Vec::from_iter(call.stack().caller()))
    }

    /// Returns the place of a call after which the program crashes. A function that uses a bad result needs
    /// one check, whoever calls it, and whichever call of its helper has failed.
    pub(super) fn of_crash(call: &RecordedCall, crash: &Stack, depth: Depth) -> Self {
        let stack = call.stack();
        let in_call = |frame: &Frame| stack.0.iter().find(|other| other.stable_name() == frame.stable_name());
        let user = crash.caller().filter(|frame| frame.is_application());
        // An interpreter, or a helper that only aborts, has the same frame for all mistakes.
        let is_bad_access = user == crash.0.first()
            && crash.0.iter().any(|frame| frame.is_application() && in_call(frame).is_some());
        if let Some(user) = user
            && let Some(source) = in_call(user).or(stack.caller().filter(|_| is_bad_access))
        {
            let operation =
                if Some(source) == stack.caller() { functions::operation(&call.function) } else { "" };
            return Self::of_frames(operation, &[source, user]);
        }

        let mut place = Self::of_call(call, depth);
        place.lines.extend(Self::of_frames("", &crash.site_frames(depth)).lines);
        place
    }

    /// Returns a text with its operation and all of its functions.
    pub(super) fn name(&self) -> String {
        format!("{} {}", self.operation, self.functions.join(";"))
    }
}

impl Case<'_> {
    /// Returns the place of a crash, if its stack tells it from other crashes.
    pub(super) fn crash_place(&self, depth: Depth) -> Option<Place> {
        let Crash { stack, script, .. } = self.crashed_process()?;
        let mut frames = if script.0.is_empty() { stack } else { script }.site_frames(depth);
        // The JVM aborts in one place after every crash.
        let innermost =
            *frames.first().filter(|frame| !frame.is_runtime() && !frame.file.contains("libjvm"))?;

        // A bad access needs one check, whoever calls the function. A helper that aborts needs none.
        if innermost.is_application() && stack.0.first() == Some(innermost) {
            frames.truncate(1);
        } else if let Some(at) = frames.iter().position(|frame| self.baseline.sites.makes_calls(frame)) {
            frames.truncate(at + 1);
        }
        Some(Place::of_frames("crash in", &frames))
    }
}
