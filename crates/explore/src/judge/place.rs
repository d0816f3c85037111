//! Names the place of a mistake, in a way that survives edits.

use std::collections::BTreeSet;

use super::Case;
use crate::findings::distinct;
use crate::recording::RecordedCall;
use crate::{Crash, Effect, Frame, Stack, functions};

/// A place in a program.
#[derive(Debug)]
pub(super) struct Place {
    /// Its functions and files.
    pub(super) name: String,
    /// The lines or addresses in them.
    pub(super) lines: Vec<(Option<u32>, String)>,
}

impl Place {
    pub(super) fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), lines: Vec::new() }
    }

    fn of_frames(operation: &str, frames: &[&Frame]) -> Self {
        // An update of a library must not change the IDs of the application's mistakes.
        let has_application = frames.iter().any(|frame| frame.is_application());
        let named = frames.iter().filter(|frame| frame.is_application() || !has_application);
        let mut names: Vec<_> = named.map(|frame| frame.stable_name()).collect();
        names.dedup();
        Self {
            name: format!("{operation} {}", names.join(";")),
            lines: frames.iter().map(|frame| (frame.line, frame.file_name().to_owned())).collect(),
        }
    }

    pub(super) fn of_call(call: &RecordedCall) -> Self {
        Self::of_frames(functions::operation(&call.function), &call.stack().site_frames())
    }

    /// Returns the place of a call after which the program waits forever. A library that keeps a lock does so
    /// for all of its callers.
    pub(super) fn of_deadlock(call: &RecordedCall) -> Self {
        match call.stack().site_frames()[..] {
            [innermost, ..] if !innermost.is_application() => {
                Self::of_frames(functions::operation(&call.function), &[innermost])
            }
            _ => Self::of_call(call),
        }
    }

    /// Returns the place of the code that makes a call, whoever calls that.
    pub(super) fn of_caller(call: &RecordedCall) -> Self {
        Self::of_frames(functions::operation(&call.function), &Vec::from_iter(call.stack().caller()))
    }

    /// Returns the place of a call after which the program crashes. A function that uses a bad result needs
    /// one check, whoever calls it, and whichever call of its helper has failed.
    pub(super) fn of_crash(call: &RecordedCall, crash: &Stack) -> Self {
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
        let mut place = Self::of_call(call);
        place.lines.extend(Self::of_frames("", &crash.site_frames()).lines);
        place
    }
}

impl Case<'_> {
    /// Returns the place of a crash, if its stack tells it from other crashes.
    pub(super) fn crash_place(&self) -> Option<Place> {
        let Crash { stack, script, .. } = self.crashed_process()?;
        let mut frames = if script.0.is_empty() { stack.site_frames() } else { script.site_frames() };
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

    /// Returns the place of a call's operation. If the baseline has several with one name, the name gets a
    /// number and their count. So a new call in the same function changes the IDs, and inherits none.
    pub(super) fn place(&self, call: Option<&RecordedCall>, of: impl Fn(&RecordedCall) -> Place) -> Place {
        let Some(call) = call else { return Place::named(&self.plan.function) };
        let sites = &self.baseline.sites;
        let mut place = of(sites.completion(call));
        let namesakes = sites.completions().map(of).filter(|other| other.name == place.name);
        let lines: BTreeSet<_> = namesakes.map(|other| other.lines).chain([place.lines.clone()]).collect();
        // Each test has its own baseline, so the numbers would depend on which test runs first.
        if lines.len() > 1 && self.plan.test.is_none() {
            let number = lines.iter().take_while(|other| **other != place.lines).count();
            place.name += &format!(" {number} of {}", lines.len());
        }
        if matches!(self.failure.effect, Effect::Answer(_)) {
            return place;
        }

        // The IDs of keys are random, so those without an alias are numbered.
        match call.key.as_deref().filter(|_| call.is_known_by_key()) {
            Some(alias) if alias.starts_with("alias/") => place.name += alias,
            Some(key) => {
                let keys = distinct(self.run.recording.calls.iter().filter_map(|call| call.key.as_deref()));
                place.name += &format!(" key {}", keys.iter().take_while(|other| **other != key).count());
            }
            None => {}
        }
        place
    }
}
