//! Chooses the conditions by which a plan names its call.

use std::collections::{BTreeSet, HashMap};

use crate::recording::{RecordedCall, Recording, has_threads};

/// A recording cuts longer labels, so a plan can't name them.
const LONGEST_LABEL: usize = 60;

/// The conditions by which plans name a call, beside its function.
#[derive(Debug, Default)]
pub(super) struct Conditions<'a> {
    has_mechanism: bool,
    has_session: bool,
    /// The labels that all baselines have.
    labels: BTreeSet<&'a str>,
}

impl<'a> Conditions<'a> {
    /// Uses more conditions if the order of the calls can change, so that a plan still meets a call of the
    /// same kind.
    pub(super) fn of(baselines: &'a [Recording]) -> Self {
        let first = &baselines[0];
        let has_threads = has_threads(first.counted());
        if !has_threads && baselines.iter().all(|other| other.outline() == first.outline()) {
            return Self::default();
        }
        let labels = baselines.iter().map(|recording| {
            let labels = recording.counted().filter_map(|call| call.key.as_deref());
            labels.filter(|label| (1..LONGEST_LABEL).contains(&label.len())).collect::<BTreeSet<_>>()
        });
        Self {
            has_mechanism: true,
            // If sessions do other work each time, the named one may never make the call.
            has_session: has_threads
                && baselines.len() > 1
                && baselines.iter().all(|other| other.sessions() == first.sessions()),
            labels: labels.reduce(|all, more| &all & &more).unwrap_or_default(),
        }
    }

    /// Returns the values of the conditions for a call: its process and session, its mechanism, and its key.
    fn values<'c>(&self, call: &'c RecordedCall) -> (Option<(u64, u64)>, Option<&'c str>, Option<&'c str>) {
        (
            call.process_number.zip(call.session_number).filter(|_| self.has_session),
            call.mechanism.as_deref().filter(|name| self.has_mechanism && name.starts_with("CKM_")),
            call.key.as_deref().filter(|label| self.labels.contains(label)),
        )
    }

    pub(super) fn lines(&self, call: &RecordedCall) -> String {
        let (session, mechanism, key) = self.values(call);
        let lines = [
            session.map(|(process, session)| format!("process = {process}\nsession = {session}\n")),
            mechanism.map(|mechanism| format!("mechanism = {}\n", toml::Value::from(mechanism))),
            key.map(|key| format!("key = {}\n", toml::Value::from(key))),
        ];
        lines.into_iter().flatten().collect()
    }
}

/// Returns two numbers for the place of each call: among the calls of its function, and among those that meet
/// its conditions.
pub(super) fn numbers(recording: &Recording, conditions: &Conditions<'_>) -> HashMap<usize, (usize, usize)> {
    let mut calls: Vec<_> =
        recording.calls.iter().enumerate().filter(|(_, call)| call.cluster.is_some()).collect();
    // Plans count calls when they begin, and the recording has them when they end.
    calls.sort_by_key(|(_, call)| call.nth);
    let mut counts = HashMap::<_, usize>::new();
    let mut numbers = HashMap::new();
    for (at, call) in calls {
        let (session, mechanism, key) = conditions.values(call);
        // A fault with fewer conditions, or with another name of the key, counts this call, too.
        let keys = call.other_key_names.iter().map(|name| Some(name.as_str())).chain([key, None]);
        let subsets = keys.flat_map(|key| {
            (0..4).map(move |bits| {
                (session.filter(|_| bits & 1 != 0), mechanism.filter(|_| bits & 2 != 0), key)
            })
        });
        for values in subsets.collect::<BTreeSet<_>>() {
            *counts.entry((call.cluster, &call.function, values)).or_default() += 1;
        }
        let count = |values| counts[&(call.cluster, &call.function, values)];
        numbers.insert(at, (count((None, None, None)), count((session, mechanism, key))));
    }
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_by_key_id_counts_for_the_alias_too() {
        let call = |nth: u64, key: &str, other: &str| {
            serde_json::json!({
                "time": "2026-01-01T00:00:00.000000Z", "duration_us": 1, "process": 0, "thread": 0,
                "function": "kms:Sign", "arguments": {}, "result": "OK", "attempt": 1,
                "nth": nth, "key": key, "other_key_names": [other],
            })
        };
        let calls = [call(1, "id", "alias/a"), call(2, "alias/b", "other"), call(3, "alias/a", "id")];
        let recording = Recording::of_one_cluster(calls.map(|call| call.to_string()).join("\n").as_bytes());
        let conditions = Conditions { labels: ["alias/a"].into(), ..Conditions::default() };
        assert_eq!(numbers(&recording, &conditions)[&2], (3, 2));
    }
}
