//! Names the location of a mistake, as the input for its finding's ID.
//!
//! Users accept a finding by listing its ID. So a name should survive edits elsewhere in the program, but it
//! must not match a second caller, whose mistake the user hasn't reviewed.
//!
//! A call is named by its chain of callers, without the outer functions that all of the program's calls
//! share, such as `main`. The *baseline*, a run without faults, shows which functions those are. An edit can
//! add callers or change which functions are shared, so a location also has *aliases*: the names that it may
//! have had before such an edit.

use std::collections::{BTreeSet, HashSet};

use super::Evaluator;
use super::place::{Lines, Place};
use crate::Effect;
use crate::collections::distinct;
use crate::recording::RecordedCall;
use crate::stack::{Depth, MAX_INNER_APPLICATION_FRAMES};

/// The strings from which the IDs of a mistake are hashed.
#[derive(Debug)]
pub(super) struct Location {
    pub(super) name: String,
    /// The line numbers, which distinguish locations that have the same name.
    pub(super) lines: Lines,
    /// The name that earlier versions used. It covers only the innermost frames ([`Depth::Inner`]).
    pub(super) inner_name: String,
    /// The lines at [`Depth::Inner`].
    pub(super) inner_lines: Lines,
    /// The names that the location may have had before its outer callers were edited.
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

    fn from_places(whole: Place, inner: Place) -> Self {
        Self {
            name: whole.name(),
            lines: whole.lines,
            inner_name: inner.name(),
            inner_lines: inner.lines,
            aliases: Vec::new(),
        }
    }

    /// Appends a suffix to the name, the inner name and all aliases.
    pub(super) fn append(&mut self, suffix: &str) {
        for name in [&mut self.name, &mut self.inner_name].into_iter().chain(&mut self.aliases) {
            name.push_str(suffix);
        }
    }

    /// Removes the line numbers, so that only the names distinguish this location from others.
    pub(super) fn without_lines(self) -> Self {
        Self { lines: Vec::new(), inner_lines: Vec::new(), ..self }
    }
}

impl Evaluator<'_> {
    /// Returns the location of the run's crash, if its stack distinguishes it from other crashes.
    pub(super) fn crash_location(&self) -> Option<Location> {
        Some(Location::from_places(self.crash_place(Depth::Whole)?, self.crash_place(Depth::Inner)?))
    }

    /// Returns the location of a call's operation. `place_of` selects the frames that identify a call.
    pub(super) fn locate(
        &self,
        call: Option<&RecordedCall>,
        place_of: impl Fn(&RecordedCall, Depth) -> Place,
    ) -> Location {
        let Some(call) = call else { return Location::named(&self.plan.function) };

        // A location's name must tell the call apart from the baseline's other calls, so compute their
        // places, too.
        let sites = &self.baseline.sites;
        let [(whole, all_places), (inner, all_inner_places)] = [Depth::Whole, Depth::Inner].map(|depth| {
            let all: Vec<_> = sites.completions(depth).map(|other| place_of(other, depth)).collect();
            (place_of(sites.completion(call, depth), depth), all)
        });

        let (name, aliases) = self.name_and_aliases(&whole, &all_places, &all_inner_places);
        let ordinal = self.ordinal_suffix(&whole, &all_places);
        let mut location = Location {
            name: name + &ordinal,
            aliases: aliases.into_iter().map(|alias| alias + &ordinal).collect(),
            inner_name: inner.name() + &self.ordinal_suffix(&inner, &all_inner_places),
            lines: whole.lines,
            inner_lines: inner.lines,
        };

        location.append(&self.key_suffix(call));
        location
    }

    /// Names a place, given the places of all of the baseline's calls at both depths.
    fn name_and_aliases(
        &self,
        place: &Place,
        all_places: &[Place],
        all_inner_places: &[Place],
    ) -> (String, Vec<String>) {
        if !place.is_call_path {
            return (place.name(), Vec::new());
        }
        let common = self.common_callers();

        // Drop the aliases that are names of other calls. Otherwise a user who accepted a finding at one of
        // those calls would unknowingly accept this finding, too.
        let other_places = all_places.iter().filter(|other| other.functions != place.functions);
        let mut taken: HashSet<_> = other_places.map(|other| path_name(other, &common)).collect();
        taken.extend(all_inner_places.iter().map(Place::name));

        let mut aliases = path_aliases(place);
        aliases.retain(|alias| !taken.contains(alias));
        (path_name(place, &common), aliases)
    }

    /// Returns the outer functions through which the baseline makes all of its calls, the outermost first.
    fn common_callers(&self) -> Vec<String> {
        // With `--test`, no function counts as common, because the baseline covers only one test.
        if self.plan.test.is_some() {
            return Vec::new();
        }

        // Cleanup calls are ignored, because destructors and exit handlers make them from unrelated places.
        let calls = self.baseline.sites.completions(Depth::Whole).filter(|call| !call.is_cleanup());
        let paths = calls.map(|call| Place::for_call(call, Depth::Whole).functions);
        let paths = distinct(paths.filter(|path| !path.is_empty()));
        let Some((first, others)) = paths.split_first() else { return Vec::new() };

        // With a single path, there is nothing to compare with, so only its entry point counts as common.
        let mut common: Vec<_> = first.iter().rev().cloned().collect();
        let length = others.iter().map(|path| common_length(path, &common)).min().unwrap_or(1);
        common.truncate(length);
        common
    }

    /// Returns a suffix such as ` 0 of 2` if the baseline has several places with the same name.
    ///
    /// The suffix includes the total, so adding another such call changes the IDs of all of them. That keeps
    /// the new call from inheriting an ID that the user has accepted.
    fn ordinal_suffix(&self, place: &Place, all_places: &[Place]) -> String {
        // With `--test`, places aren't numbered. Each test has its own baseline, so the numbers would depend
        // on which test runs first.
        if self.plan.test.is_some() {
            return String::new();
        }

        let name = place.name();
        let same_name = all_places.iter().filter(|other| other.name() == name);
        let lines: BTreeSet<_> = same_name.chain([place]).map(|other| &other.lines).collect();
        if lines.len() == 1 {
            return String::new();
        }

        let ordinal = lines.iter().take_while(|other| ***other != place.lines).count();
        format!(" {ordinal} of {}", lines.len())
    }

    /// Returns a suffix that names the key of an AWS call without a stack, because nothing else distinguishes
    /// such calls. A mishandled unusual response is one mistake for all keys, so it gets no suffix.
    fn key_suffix(&self, call: &RecordedCall) -> String {
        if matches!(self.fault_spec.effect, Effect::UnusualResponse(_)) || !call.is_identified_by_key() {
            return String::new();
        }

        match call.key.as_deref() {
            Some(alias) if alias.starts_with("alias/") => alias.to_owned(),
            // Key IDs are random, so keys without an alias are numbered in the order of their first use.
            Some(key) => {
                let keys = distinct(self.run.recording.calls.iter().filter_map(|call| call.key.as_deref()));
                format!(" key {}", keys.iter().take_while(|other| **other != key).count())
            }
            None => String::new(),
        }
    }
}

/// Returns how many of the outermost functions of `path` match `common`. `path` lists the innermost function
/// first, and `common` the outermost.
fn common_length(path: &[String], common: &[String]) -> usize {
    path.iter().rev().zip(common).take_while(|(function, common)| function == common).count()
}

/// Names a call path without its `common` outer callers. The function that makes the call is always kept.
fn path_name(place: &Place, common: &[String]) -> String {
    let path = &place.functions;
    let length = (path.len() - common_length(path, common)).max(1).min(path.len());
    join_callers(place, &path[..length])
}

/// Returns the names that a call path would have with fewer outer callers, or with one of its intermediate
/// functions omitted.
fn path_aliases(place: &Place) -> Vec<String> {
    let path = &place.functions;
    let mut aliases: Vec<_> = (1..=path.len()).map(|length| join_callers(place, &path[..length])).collect();

    for omitted in 1..path.len().saturating_sub(1) {
        let rest = [&path[..omitted], &path[omitted + 1..]].concat();
        aliases.extend((omitted + 1..=rest.len()).map(|length| join_callers(place, &rest[..length])));

        // Omitting one of the innermost functions also changes the name at `Depth::Inner`, so add that name,
        // in the format of `Place::name`.
        if omitted < MAX_INNER_APPLICATION_FRAMES {
            let inner = &rest[..rest.len().min(MAX_INNER_APPLICATION_FRAMES)];
            aliases.push(format!("{} {}", place.operation, inner.join(";")));
        }
    }
    aliases
}

/// Joins an operation and its callers. The separator differs from that of [`Place::name`], so that the name
/// of one caller can't be confused with the inner name of another.
fn join_callers(place: &Place, callers: &[String]) -> String {
    format!("{} {}", place.operation, callers.join("<"))
}
