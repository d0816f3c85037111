//! Chooses the ID of each finding, and decides whether the user has accepted the finding.
//!
//! Users list the IDs that they accept in the file of *known* findings. An ID must keep accepting its finding
//! after harmless edits, but must not accept a different mistake.
//!
//! A [`Cause`] has several IDs:
//!
//! - Its `id` is a hash without line numbers, so it survives most edits. Reports show it unless it's
//!   *ambiguous*, which means that several mistakes have it.
//! - Its `key` includes line numbers, and replaces an ambiguous `id`.
//! - A crash or a deadlock also has *trigger IDs*, which are computed from the call that failed.
//! - *Aliases* and *legacy IDs* are *outdated*: the finding may have had them before an edit of the program,
//!   or in an earlier version of Strongroom. They still accept it, but the user is asked to replace them.
//!
//! Throughout this file, a `run` is an index into all runs, and a `group` lists the runs of one finding.

use std::collections::{BTreeSet, HashMap, HashSet};

use super::legacy_ids::legacy_ids;
use crate::report::Run;
use crate::{Cause, EvaluatedRun, KnownFindings, Mistake};

/// The IDs of all runs of an exploration.
pub(super) struct Ids<'a> {
    runs: &'a [EvaluatedRun],
    /// The IDs that several different mistakes have. Each of those mistakes is identified by its key instead.
    ambiguous: HashSet<&'a str>,
    /// The trigger IDs that several different mistakes have.
    ambiguous_triggers: HashSet<&'a str>,
    /// The legacy IDs of each run. Each ID is paired with the run from which it was derived.
    legacy: HashMap<usize, Vec<(String, usize)>>,
    /// The outdated IDs that match the findings of several callers, and therefore accept none of them.
    shared: HashSet<String>,
}

/// An entry in the file of known findings that accepts a finding.
#[derive(Clone, Copy)]
pub(super) struct Acceptance<'a> {
    /// The reason that the user gave in the entry.
    pub(super) reason: &'a str,
    /// The alias or legacy ID that matched. `None` if the entry matched a current ID.
    pub(super) outdated_id: Option<&'a str>,
}

impl<'a> Ids<'a> {
    pub(super) fn new(runs: &'a [EvaluatedRun]) -> Self {
        let causes = runs.iter().filter_map(|run| run.cause.as_ref());
        let triggers = causes.clone().filter_map(|cause| cause.by_trigger.as_ref());
        let shared_aliases = ids_with_several_keys(causes.flat_map(aliases_with_keys));

        let mut ids = Self {
            runs,
            ambiguous: ambiguous_ids(runs),
            ambiguous_triggers: ids_with_several_keys(triggers.map(|(id, key)| (id, key))),
            legacy: legacy_ids(runs),
            shared: shared_aliases.into_iter().map(str::to_owned).collect(),
        };
        ids.shared.extend(ids.shared_legacy_ids());
        ids
    }

    /// Returns the ID by which a run is grouped into a finding, or `None` if the run is no finding.
    pub(super) fn group_id(&self, run: usize) -> Option<&'a str> {
        let cause = self.runs[run].cause.as_ref()?;
        Some(if self.ambiguous.contains(&*cause.id) { &cause.key } else { &cause.id })
    }

    /// Returns the ID that the report shows for a finding.
    ///
    /// A crash with a single trigger shows its trigger ID. That ID is more specific, so accepting it doesn't
    /// also accept a future crash in the same function.
    pub(super) fn reported_id(&self, group: &[usize]) -> Option<&'a str> {
        let example = group[0];

        if self.runs[example].cause.as_ref()?.mistake == Mistake::Crash
            && let Some(trigger) = self.trigger_ids(example).next()
        {
            let with_trigger =
                (0..self.runs.len()).filter(|&run| self.trigger_ids(run).next() == Some(trigger));
            if with_trigger.collect::<HashSet<_>>() == group.iter().copied().collect() {
                return Some(trigger);
            }
        }
        self.group_id(example)
    }

    /// Finds the entry that accepts a finding. Current IDs are tried before outdated IDs.
    pub(super) fn acceptance<'s>(
        &'s self,
        group: &[usize],
        known: &'s KnownFindings,
    ) -> Option<Acceptance<'s>> {
        let runs: Vec<_> = group.iter().map(|&run| &self.runs[run].run).collect();
        let matcher = Matcher { known, runs: &runs };

        // With `id` or `key`, every run of the finding must be accepted. A trigger ID needs to match only
        // one.
        let current = accept_all(group, |run| matcher.match_current(self.current_ids(run)))
            .or_else(|| group.iter().find_map(|&run| matcher.match_current(self.trigger_ids(run))));
        if current.is_some() {
            return current;
        }

        let aliases = group.iter().flat_map(|&run| self.aliases(run)).filter(|id| !self.shared.contains(*id));
        if let Some(acceptance) = matcher.match_outdated(aliases) {
            return Some(acceptance);
        }

        // A finding of version 0.4 could also include some runs of another mistake, and its ID must not
        // accept that mistake. So the ID must either be derived from one of this finding's runs, or cover all
        // of them.
        let own_legacy_ids = group
            .iter()
            .flat_map(|&run| self.unshared_legacy_ids(run).filter(move |&(_, source)| source == run));
        matcher.match_outdated(own_legacy_ids.map(|(id, _)| id)).or_else(|| {
            accept_all(group, |run| matcher.match_outdated(self.unshared_legacy_ids(run).map(|(id, _)| id)))
        })
    }

    /// Returns the known IDs that match a finding, but don't accept it because they match another caller,
    /// too.
    pub(super) fn shared_known_ids<'k>(
        &self,
        group: &[usize],
        known: &'k KnownFindings,
    ) -> BTreeSet<&'k str> {
        let shared = known.finding_ids().filter(|id| self.shared.contains(*id));
        shared.filter(|id| group.iter().any(|&run| self.has_outdated_id(run, id))).collect()
    }

    /// Returns the known IDs that match no run.
    pub(super) fn unused_known_ids<'k>(&self, known: &'k KnownFindings) -> Vec<&'k str> {
        let mut used: HashSet<&str> = self.legacy.values().flatten().map(|(id, _)| id.as_str()).collect();
        for run in 0..self.runs.len() {
            used.extend(self.current_ids(run).chain(self.trigger_ids(run)).chain(self.aliases(run)));
        }

        known.finding_ids().filter(|id| !used.contains(id)).collect()
    }

    /// Returns a run's `id` and `key`. Both accept the run, because a report can show either: that depends on
    /// the other findings, and therefore on how many plans have run.
    ///
    /// An ambiguous `id` is omitted. The exception is a missing reconnect, whose `id` accepts the findings
    /// for all kinds of lost state.
    fn current_ids(&self, run: usize) -> impl Iterator<Item = &'a str> {
        let mut ids = Vec::new();
        if let Some(cause) = &self.runs[run].cause {
            if cause.mistake == Mistake::NoReconnect || !self.ambiguous.contains(&*cause.id) {
                ids.push(cause.id.as_str());
            }
            ids.push(cause.key.as_str());
        }
        ids.into_iter()
    }

    /// Returns the unambiguous trigger IDs of a run that crashed or deadlocked.
    fn trigger_ids(&self, run: usize) -> impl Iterator<Item = &'a str> {
        let by_trigger = self.runs[run].cause.as_ref().and_then(|cause| cause.by_trigger.as_ref());
        let ids = by_trigger.into_iter().flat_map(|(id, key)| [id.as_str(), key.as_str()]);
        ids.filter(|id| !self.ambiguous_triggers.contains(id))
    }

    fn aliases(&self, run: usize) -> impl Iterator<Item = &'a str> {
        self.runs[run].cause.iter().flat_map(aliases_with_keys).map(|(alias, _)| alias.as_str())
    }

    /// Returns the legacy IDs that can accept a run, each with the run from which it was derived.
    fn unshared_legacy_ids(&self, run: usize) -> impl Iterator<Item = (&str, usize)> {
        let ids = self.legacy[&run].iter().filter(|(id, _)| !self.shared.contains(id));
        ids.map(|(id, source)| (id.as_str(), *source))
    }

    fn has_outdated_id(&self, run: usize, id: &str) -> bool {
        self.aliases(run).any(|alias| alias == id) || self.legacy[&run].iter().any(|(legacy, _)| legacy == id)
    }

    /// Returns the legacy IDs whose runs have different callers and belong to different findings.
    fn shared_legacy_ids(&self) -> Vec<String> {
        let mut uses = HashMap::<_, (HashSet<_>, HashSet<_>)>::new();
        for (&run, ids) in &self.legacy {
            let caller = self.runs[run].cause.as_ref().map(|cause| &cause.legacy.caller);
            for (id, _) in ids {
                let (callers, findings) = uses.entry(id).or_default();
                callers.insert(caller);
                findings.insert(self.group_id(run));
            }
        }

        uses.retain(|_, (callers, findings)| callers.len() > 1 && findings.len() > 1);
        uses.into_keys().cloned().collect()
    }
}

/// Looks up candidate IDs for one finding in the file of known findings.
struct Matcher<'k, 'r> {
    known: &'k KnownFindings,
    runs: &'r [&'r Run],
}

impl<'k> Matcher<'k, '_> {
    /// Accepts the finding if one of these current IDs is known.
    fn match_current<'i>(&self, mut ids: impl Iterator<Item = &'i str>) -> Option<Acceptance<'k>> {
        let reason = ids.find_map(|id| self.known.reason_for_finding(id, self.runs))?;
        Some(Acceptance { reason, outdated_id: None })
    }

    /// Accepts the finding if one of these outdated IDs is known.
    fn match_outdated(&self, mut ids: impl Iterator<Item = &'k str>) -> Option<Acceptance<'k>> {
        ids.find_map(|id| {
            Some(Acceptance { reason: self.known.reason_for_finding(id, self.runs)?, outdated_id: Some(id) })
        })
    }
}

/// Returns the acceptance of the last run, if every run of the group is accepted.
fn accept_all<'k>(
    group: &[usize],
    accept: impl Fn(usize) -> Option<Acceptance<'k>>,
) -> Option<Acceptance<'k>> {
    let mut last = None;
    for &run in group {
        last = Some(accept(run)?);
    }
    last
}

/// Returns the values of [`Cause::id`] that don't identify a single mistake.
fn ambiguous_ids(runs: &[EvaluatedRun]) -> HashSet<&str> {
    let causes = runs.iter().filter_map(|run| run.cause.as_ref());
    let (reconnects, others): (Vec<_>, Vec<_>) =
        causes.partition(|cause| cause.mistake == Mistake::NoReconnect);
    let mut ambiguous = ids_with_several_keys(others.iter().map(|cause| (&cause.id, &cause.key)));

    // A program that never reconnects has one mistake. A program that sometimes reconnects needs a separate
    // fix for each kind of lost state that it overlooks. Marking the ID as ambiguous splits that finding.
    if runs.iter().any(|run| run.reconnects) {
        ambiguous.extend(reconnects.iter().map(|cause| cause.id.as_str()));
    }
    ambiguous
}

/// Takes pairs of an ID and a key, and returns the IDs that occur with more than one key.
fn ids_with_several_keys<'a>(pairs: impl Iterator<Item = (&'a String, &'a String)>) -> HashSet<&'a str> {
    let mut first_keys = HashMap::new();
    let mut ids = HashSet::new();
    for (id, key) in pairs {
        if *first_keys.entry(id).or_insert(key) != key {
            ids.insert(id.as_str());
        }
    }
    ids
}

/// Returns the aliases of a cause and of its trigger, each with the key that it stands for.
fn aliases_with_keys(cause: &Cause) -> impl Iterator<Item = (&String, &String)> {
    let trigger_key = cause.by_trigger.as_ref().map_or(&cause.key, |(_, key)| key);
    let trigger_aliases = cause.trigger_aliases.iter().map(move |alias| (alias, trigger_key));
    cause.aliases.iter().map(|alias| (alias, &cause.key)).chain(trigger_aliases)
}
