//! Gives each run the ID of its finding, and decides which known IDs accept a finding.

use std::collections::{HashMap, HashSet};

use crate::former_ids::former_ids;
use crate::{Judged, Known, Mistake};

/// The IDs of an exploration's runs.
pub(crate) struct Ids<'a> {
    judged: &'a [Judged],
    /// The IDs that several mistakes have. Each of those gets its key instead.
    ambiguous: HashSet<&'a str>,
    /// The same for the IDs by trigger.
    ambiguous_triggers: HashSet<&'a str>,
    former: HashMap<usize, Vec<(String, usize)>>,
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
        Self { judged, ambiguous, ambiguous_triggers, former: former_ids(judged) }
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

    /// Returns why the finding with these runs is known, and the former ID if one decides that.
    pub(crate) fn acceptance<'k>(
        &self,
        members: &[usize],
        known: &'k Known,
    ) -> Option<(&'k str, Option<&str>)> {
        let runs: Vec<_> = members.iter().map(|at| &self.judged[*at].run).collect();
        let by_present =
            |at: &usize| Some((self.present(*at).iter().find_map(|id| known.reason(id, &runs))?, None));
        let by_former = |at: &usize, must_be_own: bool| {
            let mut ids = self.former[at].iter().filter(|(_, source)| source == at || !must_be_own);
            ids.find_map(|(id, _)| Some((known.reason(id, &runs)?, Some(id.as_str()))))
        };
        let by_trigger =
            |at: &usize| Some((self.by_trigger(*at).find_map(|id| known.reason(id, &runs))?, None));
        // A former finding can have included some runs of another mistake, which its ID must not accept.
        members
            .iter()
            .map(by_present)
            .reduce(Option::and)?
            .or_else(|| members.iter().find_map(by_trigger))
            .or_else(|| members.iter().find_map(|at| by_former(at, true)))
            .or_else(|| members.iter().map(|at| by_former(at, false)).reduce(Option::and)?)
    }

    /// Returns the known IDs that no run has.
    pub(crate) fn unused<'k>(&self, known: &'k Known) -> Vec<&'k str> {
        let former = self.former.values().flatten().map(|(id, _)| id.clone());
        let by_trigger = (0..self.judged.len()).flat_map(|at| self.by_trigger(at)).map(str::to_owned);
        let used: HashSet<_> =
            (0..self.judged.len()).flat_map(|at| self.present(at)).chain(by_trigger).chain(former).collect();
        known.ids().filter(|id| !used.contains(*id)).collect()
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
