//! Chooses the conditions by which a fault selects its call.
//!
//! A fault hits the `nth` call that meets its conditions. If a program makes the same calls in the same order
//! in every run, the function is the only condition. Otherwise the fault also names the mechanism, the key
//! and perhaps the session, so that it still hits a call of the same kind.

use std::collections::{BTreeSet, HashMap};

use crate::recording::{RecordedCall, Recording, is_multithreaded};

/// Recordings truncate long key labels, so a fault can only select labels below this length.
const LABEL_LEN_LIMIT: usize = 60;

/// The conditions that faults use in addition to the function and `nth`.
#[derive(Debug, Default)]
pub(super) struct Conditions<'a> {
    uses_mechanism: bool,
    uses_session: bool,
    /// The key labels that occur in all runs without a fault. Other labels may be random, so faults omit
    /// them.
    labels: BTreeSet<&'a str>,
}

/// The values of the conditions for one call. `None` means that the fault doesn't have the condition.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Selector<'a> {
    session: Option<SessionSelector>,
    mechanism: Option<&'a str>,
    key: Option<&'a str>,
}

/// The values of the `process` and `session` conditions. Sessions are numbered within their process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct SessionSelector {
    process: u64,
    session: u64,
}

/// The two numbers of a call, both counted from 1. Each cluster counts its calls separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CallNumbers {
    /// The call's number among its cluster's calls of the same function. Reports show this number.
    pub(super) among_function: usize,
    /// The call's number among those that also meet the same conditions. This is the fault's `nth`.
    pub(super) among_selected: usize,
}

impl<'a> Conditions<'a> {
    /// Chooses the conditions that are stable across the `baselines`, the recordings of the runs without a
    /// fault. Panics if `baselines` is empty.
    pub(super) fn new(baselines: &'a [Recording]) -> Self {
        let first = &baselines[0];
        let is_multithreaded = is_multithreaded(first.targets());
        if !is_multithreaded && baselines.iter().all(|other| other.outline() == first.outline()) {
            return Self::default();
        }

        // Select by session only if each session does the same work in every run. Otherwise the selected
        // session might never make the call.
        let uses_session = is_multithreaded
            && baselines.len() > 1
            && baselines.iter().all(|other| other.session_outlines() == first.session_outlines());
        let labels = baselines.iter().map(key_labels).reduce(|common, labels| &common & &labels);

        Self { uses_mechanism: true, uses_session, labels: labels.unwrap_or_default() }
    }

    /// Returns the TOML lines of the conditions that select a call.
    pub(super) fn to_toml(&self, call: &RecordedCall) -> String {
        let selector = self.selector(call);
        let mut toml = String::new();

        if let Some(SessionSelector { process, session }) = selector.session {
            toml += &format!("process = {process}\nsession = {session}\n");
        }
        if let Some(mechanism) = selector.mechanism {
            toml += &format!("mechanism = {}\n", toml::Value::from(mechanism));
        }
        if let Some(key) = selector.key {
            toml += &format!("key = {}\n", toml::Value::from(key));
        }
        toml
    }

    fn selector<'c>(&self, call: &'c RecordedCall) -> Selector<'c> {
        let numbers = if self.uses_session { call.process_number.zip(call.session_number) } else { None };
        Selector {
            session: numbers.map(|(process, session)| SessionSelector { process, session }),
            mechanism: call
                .mechanism
                .as_deref()
                .filter(|name| self.uses_mechanism && is_known_mechanism(name)),
            key: call.key.as_deref().filter(|label| self.labels.contains(label)),
        }
    }
}

/// Returns whether a fault plan accepts `name` as a mechanism. A recording can also contain mechanisms that
/// Strongroom doesn't know, with names such as `CKM_0x80001234`.
fn is_known_mechanism(name: &str) -> bool {
    strongroom_model::mechanisms_and_aliases().any(|spec| spec.name == name)
}

/// Returns the numbers of each call that a plan can fail, by the call's index in the recording.
pub(super) fn call_numbers(
    recording: &Recording,
    conditions: &Conditions<'_>,
) -> HashMap<usize, CallNumbers> {
    // Restore the order in which the daemon counted the calls. It counts them when they start, but the
    // recording lists them in the order in which they end.
    let mut calls: Vec<_> = recording.indexed_targets().collect();
    calls.sort_by_key(|(_, call)| call.nth);

    let mut counts = HashMap::<_, usize>::new();
    let mut numbers = HashMap::new();
    for (index, call) in calls {
        let selector = conditions.selector(call);
        for matching in matching_selectors(call, selector) {
            *counts.entry((call.cluster, &call.function, matching)).or_default() += 1;
        }

        let among_function = counts[&(call.cluster, &call.function, Selector::default())];
        let among_selected = counts[&(call.cluster, &call.function, selector)];
        numbers.insert(index, CallNumbers { among_function, among_selected });
    }
    numbers
}

/// Returns every selector that matches a call: its own `selector`, and all selectors with fewer conditions or
/// with another name of the same key.
fn matching_selectors<'c>(call: &'c RecordedCall, selector: Selector<'c>) -> BTreeSet<Selector<'c>> {
    let other_key_names = call.other_key_names.iter().map(|name| Some(name.as_str()));

    let mut selectors = BTreeSet::new();
    for key in other_key_names.chain([selector.key, None]) {
        for session in [selector.session, None] {
            for mechanism in [selector.mechanism, None] {
                selectors.insert(Selector { session, mechanism, key });
            }
        }
    }
    selectors
}

/// Returns the key labels in a recording that a fault can select.
fn key_labels(recording: &Recording) -> BTreeSet<&str> {
    let labels = recording.targets().filter_map(|call| call.key.as_deref());
    labels.filter(|label| (1..LABEL_LEN_LIMIT).contains(&label.len())).collect()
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
        let recording =
            Recording::parse_single_cluster(calls.map(|call| call.to_string()).join("\n").as_bytes());
        let conditions = Conditions { labels: ["alias/a"].into(), ..Conditions::default() };
        let expected = CallNumbers { among_function: 3, among_selected: 2 };
        assert_eq!(call_numbers(&recording, &conditions)[&2], expected);
    }
}
