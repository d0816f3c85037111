//! Names the place of a mistake, so that the name survives edits elsewhere and fits no second caller.
//!
//! A call is named by all its callers, except the outer ones that the program's calls have in common, such as
//! `main`. An edit can add callers or change which ones are common, so a location also has aliases: the names
//! that it may have had before.

use std::collections::{BTreeSet, HashSet};

use super::Case;
use super::place::{Lines, Place};
use crate::findings::distinct;
use crate::recording::RecordedCall;
use crate::stack::{Depth, INNER_APPLICATION_FRAMES};
use crate::{Effect, functions};

/// The names of a place, from which the IDs of its mistakes are made.
#[derive(Debug)]
pub(super) struct Location {
    pub(super) name: String,
    pub(super) lines: Lines,
    /// Its name at [`Depth::Inner`].
    pub(super) inner_name: String,
    /// Its lines at [`Depth::Inner`].
    pub(super) inner_lines: Lines,
    /// The names that it may have had before an edit of its outer callers.
    pub(super) aliases: Vec<String>,
}

impl Location {
    /// Returns a location that isn't a place in the code, such as a lost file.
    pub(super) fn named(name: impl Into<String>) -> Self {
        let name = name.into();
        Self {
            inner_name: name.clone(),
            name,
            lines: Vec::new(),
            inner_lines: Vec::new(),
            aliases: Vec::new(),
        }
    }

    fn of_places(whole: Place, inner: Place) -> Self {
        Self {
            name: whole.name(),
            lines: whole.lines,
            inner_name: inner.name(),
            inner_lines: inner.lines,
            aliases: Vec::new(),
        }
    }

    /// Appends a text to all of its names.
    pub(super) fn append(&mut self, text: &str) {
        for name in [&mut self.name, &mut self.inner_name].into_iter().chain(&mut self.aliases) {
            name.push_str(text);
        }
    }

    /// Returns it without lines, so that only its names tell it from others.
    pub(super) fn without_lines(self) -> Self {
        Self { lines: Vec::new(), inner_lines: Vec::new(), ..self }
    }
}

impl Case<'_> {
    /// Returns the location of a crash, if its stack tells it from other crashes.
    pub(super) fn crash_location(&self) -> Option<Location> {
        Some(Location::of_places(self.crash_place(Depth::Whole)?, self.crash_place(Depth::Inner)?))
    }

    /// Returns the location of a call's operation. `place_of` chooses the frames that matter.
    pub(super) fn locate(
        &self,
        call: Option<&RecordedCall>,
        place_of: impl Fn(&RecordedCall, Depth) -> Place,
    ) -> Location {
        let Some(call) = call else { return Location::named(&self.plan.function) };
        let sites = &self.baseline.sites;
        let [(whole, others), (inner, inner_others)] = [Depth::Whole, Depth::Inner].map(|depth| {
            let others: Vec<_> = sites.completions(depth).map(|other| place_of(other, depth)).collect();
            (place_of(sites.completion(call, depth), depth), others)
        });

        let (name, aliases) = if whole.is_call_path {
            let common = self.common_callers();
            let name = path_name(&whole, &common);
            let mut aliases = aliases(&whole);

            // A name that another call has now must not accept this one.
            let others = others.iter().filter(|other| other.functions != whole.functions);
            let taken =
                others.map(|other| path_name(other, &common)).chain(inner_others.iter().map(Place::name));
            let taken: HashSet<_> = taken.collect();
            aliases.retain(|alias| !taken.contains(alias));
            (name, aliases)
        } else {
            (whole.name(), Vec::new())
        };

        let number = self.number(&whole, &others);
        let mut location = Location {
            name: name + &number,
            aliases: aliases.into_iter().map(|alias| alias + &number).collect(),
            inner_name: inner.name() + &self.number(&inner, &inner_others),
            lines: whole.lines,
            inner_lines: inner.lines,
        };
        location.append(&self.key_name(call));
        location
    }

    /// Returns the outer functions through which the baseline makes all of its calls, the outermost first.
    fn common_callers(&self) -> Vec<String> {
        // Each test has its own baseline, which lacks the other callers.
        if self.plan.test.is_some() {
            return Vec::new();
        }

        // Destructors and exit handlers close things from anywhere.
        let calls =
            self.baseline.sites.completions(Depth::Whole).filter(|call| !functions::closes(&call.function));
        let paths = calls.map(|call| Place::of_call(call, Depth::Whole).functions);
        let paths = distinct(paths.filter(|path| !path.is_empty()));
        let Some((first, others)) = paths.split_first() else { return Vec::new() };

        let mut common: Vec<_> = first.iter().rev().cloned().collect();
        // A single path doesn't show where its wrappers end, so only the entry point is left out.
        let length = others.iter().map(|path| common_length(path, &common)).min().unwrap_or(1);
        common.truncate(length);
        common
    }

    /// Returns a number and a count if the baseline has several places with one name. So a new call in the
    /// same function changes the IDs, and inherits none.
    fn number(&self, place: &Place, others: &[Place]) -> String {
        let name = place.name();
        let namesakes = others.iter().filter(|other| other.name() == name);
        let lines: BTreeSet<_> = namesakes.chain([place]).map(|namesake| &namesake.lines).collect();
        // Each test has its own baseline, so the numbers would depend on which test runs first.
        if lines.len() == 1 || self.plan.test.is_some() {
            return String::new();
        }

        let number = lines.iter().take_while(|other| ***other != place.lines).count();
        format!(" {number} of {}", lines.len())
    }

    /// Names the key of a call that only its key tells from others.
    fn key_name(&self, call: &RecordedCall) -> String {
        if matches!(self.failure.effect, Effect::Answer(_)) || !call.is_known_by_key() {
            return String::new();
        }

        match call.key.as_deref() {
            Some(alias) if alias.starts_with("alias/") => alias.to_owned(),
            // The IDs of keys are random, so those without an alias are numbered.
            Some(key) => {
                let keys = distinct(self.run.recording.calls.iter().filter_map(|call| call.key.as_deref()));
                format!(" key {}", keys.iter().take_while(|other| **other != key).count())
            }
            None => String::new(),
        }
    }
}

/// Returns how many of the `common` callers a path ends with.
fn common_length(path: &[String], common: &[String]) -> usize {
    path.iter().rev().zip(common).take_while(|(own, common)| own == common).count()
}

/// Names a call path without the `common` callers. It keeps at least the function that makes the call.
fn path_name(place: &Place, common: &[String]) -> String {
    let path = &place.functions;
    let length = (path.len() - common_length(path, common)).max(1).min(path.len());
    joined(place, &path[..length])
}

/// Returns the names of a call path with fewer outer callers, and with any one caller left out.
fn aliases(place: &Place) -> Vec<String> {
    let path = &place.functions;
    let mut aliases: Vec<_> = (1..=path.len()).map(|length| joined(place, &path[..length])).collect();

    for left_out in 1..path.len().saturating_sub(1) {
        let rest = [&path[..left_out], &path[left_out + 1..]].concat();
        aliases.extend((left_out + 1..=rest.len()).map(|length| joined(place, &rest[..length])));

        // The name at `Depth::Inner` has the entry point, so it changes when a function is put before that.
        if left_out < INNER_APPLICATION_FRAMES {
            let inner = &rest[..rest.len().min(INNER_APPLICATION_FRAMES)];
            aliases.push(format!("{} {}", place.operation, inner.join(";")));
        }
    }
    aliases
}

/// Joins an operation and its callers. The separator differs from that of [`Place::name`], so that the name
/// of one caller is never the inner name of another.
fn joined(place: &Place, callers: &[String]) -> String {
    format!("{} {}", place.operation, callers.join("<"))
}
