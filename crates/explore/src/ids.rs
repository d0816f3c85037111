//! Gives each run the ID of its finding, and decides which known IDs accept a finding.

use std::collections::{HashMap, HashSet};

use crate::former_ids::former_ids;
use crate::{Judged, Known, Mistake};

/// The IDs of an exploration's runs.
pub(crate) struct Ids<'a> {
    judged: &'a [Judged],
    /// The IDs that several mistakes have. Each of those gets its key instead.
    ambiguous: HashSet<&'a str>,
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
        Self { judged, ambiguous: ambiguous.map(|cause| &*cause.id).collect(), former: former_ids(judged) }
    }

    /// Returns the ID of a run's finding.
    pub(crate) fn of(&self, run: usize) -> Option<String> {
        let cause = self.judged[run].cause.as_ref()?;
        Some(if self.ambiguous.contains(&*cause.id) { cause.key.clone() } else { cause.id.clone() })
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
        // A former finding can have included some runs of another mistake, which its ID must not accept.
        members
            .iter()
            .map(by_present)
            .reduce(Option::and)?
            .or_else(|| members.iter().find_map(|at| by_former(at, true)))
            .or_else(|| members.iter().map(|at| by_former(at, false)).reduce(Option::and)?)
    }

    /// Returns the known IDs that no run has.
    pub(crate) fn unused<'k>(&self, known: &'k Known) -> Vec<&'k str> {
        let former = self.former.values().flatten().map(|(id, _)| id.clone());
        let used: HashSet<_> = (0..self.judged.len()).flat_map(|at| self.present(at)).chain(former).collect();
        known.ids().filter(|id| !used.contains(*id)).collect()
    }

    /// Returns the IDs that accept a run. Its finding can have had either of them, with another budget.
    fn present(&self, run: usize) -> Vec<String> {
        let Some(cause) = &self.judged[run].cause else { return Vec::new() };
        let covers_all = cause.mistake == Mistake::NoReconnect || !self.ambiguous.contains(&*cause.id);
        covers_all.then(|| cause.id.clone()).into_iter().chain([cause.key.clone()]).collect()
    }
}
