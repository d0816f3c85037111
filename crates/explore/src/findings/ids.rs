//! Gives each run the ID of its finding, and decides which known IDs accept a finding.

use std::collections::{BTreeSet, HashMap, HashSet};

use crate::findings::legacy_ids::former_ids;
use crate::{Cause, Judged, Known, Mistake};

/// The IDs of an exploration's runs.
pub(crate) struct Ids<'a> {
    judged: &'a [Judged],
    /// The IDs that several mistakes have. Each of those gets its key instead.
    ambiguous: HashSet<&'a str>,
    /// The same for the IDs by trigger.
    ambiguous_triggers: HashSet<&'a str>,
    former: HashMap<usize, Vec<(String, usize)>>,
    /// The aliases and former IDs that fit the findings of several callers. They accept none of them.
    shared: HashSet<String>,
}

impl<'a> Ids<'a> {
    pub(crate) fn new(judged: &'a [Judged]) -> Self {
        // A program that can reconnect needs a correction for each loss that it overlooks.
        let can_reconnect = judged.iter().any(|one| one.reconnects);
        let mut keys = HashMap::new();
        let ambiguous =
            judged.iter().filter_map(|one| one.cause.as_ref()).filter(|cause| match cause.mistake {
                Mistake::NoReconnect => can_reconnect,
                _ => *keys.entry(&cause.id).or_insert(&cause.key) != &cause.key,
            });
        let ambiguous = ambiguous.map(|cause| &*cause.id).collect();

        let mut keys = HashMap::new();
        let triggers = judged.iter().filter_map(|one| one.cause.as_ref()?.by_trigger.as_ref());
        let triggers = triggers.filter(|(id, key)| *keys.entry(id).or_insert(key) != key);
        let ambiguous_triggers = triggers.map(|(id, _)| id.as_str()).collect();

        let former = former_ids(judged);
        let mut ids = Self { judged, ambiguous, ambiguous_triggers, former, shared: shared_aliases(judged) };
        ids.shared.extend(ids.shared_former_ids());
        ids
    }

    /// Returns the ID of a run's finding.
    pub(crate) fn of(&self, run: usize) -> Option<String> {
        let cause = self.judged[run].cause.as_ref()?;
        Some(if self.ambiguous.contains(&*cause.id) { cause.key.clone() } else { cause.id.clone() })
    }

    /// Returns the ID that a report shows for the finding with these runs. A crash with one trigger has the
    /// ID of that, which also tells it from a later crash in the same function.
    pub(crate) fn shown(&self, members: &[usize]) -> Option<String> {
        let first = self.by_trigger(members[0]).next();
        let is_crash = self.judged[members[0]].cause.as_ref()?.mistake == Mistake::Crash;
        let with_trigger = (0..self.judged.len()).filter(|at| self.by_trigger(*at).next() == first);

        if is_crash
            && first.is_some()
            && with_trigger.collect::<HashSet<_>>() == members.iter().copied().collect()
        {
            return first.map(str::to_owned);
        }
        self.of(members[0])
    }

    /// Returns why the finding with these runs is known, and the earlier ID if one decides that.
    pub(crate) fn acceptance<'k>(
        &self,
        members: &[usize],
        known: &'k Known,
    ) -> Option<(&'k str, Option<&str>)> {
        let runs: Vec<_> = members.iter().map(|at| &self.judged[*at].run).collect();
        let by_present =
            |at: &usize| Some((self.present(*at).iter().find_map(|id| known.reason(id, &runs))?, None));
        let by_former = |at: &usize, must_be_own: bool| {
            let mut ids = self.former[at]
                .iter()
                .filter(|(id, source)| (source == at || !must_be_own) && !self.shared.contains(id));
            ids.find_map(|(id, _)| Some((known.reason(id, &runs)?, Some(id.as_str()))))
        };
        let by_trigger =
            |at: &usize| Some((self.by_trigger(*at).find_map(|id| known.reason(id, &runs))?, None));
        let by_alias = |at: &usize| {
            let mut aliases = self.aliases(*at).filter(|id| !self.shared.contains(*id));
            aliases.find_map(|id| Some((known.reason(id, &runs)?, Some(id))))
        };

        // A former finding can have included some runs of another mistake, which its ID must not accept.
        members
            .iter()
            .map(by_present)
            .reduce(Option::and)?
            .or_else(|| members.iter().find_map(by_trigger))
            .or_else(|| members.iter().find_map(by_alias))
            .or_else(|| members.iter().find_map(|at| by_former(at, true)))
            .or_else(|| members.iter().map(|at| by_former(at, false)).reduce(Option::and)?)
    }

    /// Returns the known IDs that fit the finding with these runs, but also that of another caller.
    pub(crate) fn shared<'k>(&self, members: &[usize], known: &'k Known) -> BTreeSet<&'k str> {
        let fits = |id: &str| {
            members.iter().any(|at| {
                self.aliases(*at).any(|alias| alias == id)
                    || self.former[at].iter().any(|(former, _)| former == id)
            })
        };
        known.ids().filter(|id| self.shared.contains(*id) && fits(id)).collect()
    }

    /// Returns the known IDs that no run has.
    pub(crate) fn unused<'k>(&self, known: &'k Known) -> Vec<&'k str> {
        let former = self.former.values().flatten().map(|(id, _)| id.clone());
        let others = (0..self.judged.len())
            .flat_map(|at| self.by_trigger(at).chain(self.aliases(at)))
            .map(str::to_owned);
        let used: HashSet<_> =
            (0..self.judged.len()).flat_map(|at| self.present(at)).chain(others).chain(former).collect();
        known.ids().filter(|id| !used.contains(*id)).collect()
    }

    fn aliases(&self, run: usize) -> impl Iterator<Item = &'a str> {
        self.judged[run].cause.iter().flat_map(aliases_with_keys).map(|(alias, _)| alias.as_str())
    }

    /// Returns the former IDs whose runs have different callers, and belong to different findings.
    fn shared_former_ids(&self) -> Vec<String> {
        let mut seen = HashMap::<_, (HashSet<_>, HashSet<_>)>::new();
        for (at, ids) in &self.former {
            let caller = self.judged[*at].cause.as_ref().map(|cause| &cause.former.caller);
            for (id, _) in ids {
                let (callers, findings) = seen.entry(id).or_default();
                callers.insert(caller);
                findings.insert(self.of(*at));
            }
        }

        seen.retain(|_, (callers, findings)| callers.len() > 1 && findings.len() > 1);
        seen.into_keys().cloned().collect()
    }

    /// Returns the IDs of a run's trigger. Each accepts the whole crash or deadlock.
    fn by_trigger(&self, run: usize) -> impl Iterator<Item = &'a str> {
        let pair = self.judged[run].cause.as_ref().and_then(|cause| cause.by_trigger.as_ref());
        let ids = pair.into_iter().flat_map(|(id, key)| [id.as_str(), key.as_str()]);
        ids.filter(|id| !self.ambiguous_triggers.contains(id))
    }

    /// Returns the IDs that accept a run. Its finding can have had either of them, with another budget.
    fn present(&self, run: usize) -> Vec<String> {
        let Some(cause) = &self.judged[run].cause else { return Vec::new() };
        let covers_all = cause.mistake == Mistake::NoReconnect || !self.ambiguous.contains(&*cause.id);
        covers_all.then(|| cause.id.clone()).into_iter().chain([cause.key.clone()]).collect()
    }
}

/// Returns the aliases that fit the mistakes of several places.
fn shared_aliases(judged: &[Judged]) -> HashSet<String> {
    let mut keys = HashMap::new();
    let aliases = judged.iter().filter_map(|one| one.cause.as_ref()).flat_map(aliases_with_keys);
    let shared = aliases.filter(|(alias, key)| *keys.entry(*alias).or_insert(*key) != *key);
    shared.map(|(alias, _)| alias.clone()).collect()
}

/// Returns the aliases of a cause and of its trigger, each with the key that it stands for.
fn aliases_with_keys(cause: &Cause) -> impl Iterator<Item = (&String, &String)> {
    let own = cause.aliases.iter().map(|alias| (alias, &cause.key));
    let trigger_key = cause.by_trigger.as_ref().map_or(&cause.key, |(_, key)| key);
    own.chain(cause.trigger_aliases.iter().map(move |alias| (alias, trigger_key)))
}
