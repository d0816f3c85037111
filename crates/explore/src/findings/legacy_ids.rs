//! Computes the IDs that findings had up to version 0.4. Users accept a finding by listing its ID in a file,
//! so these IDs must keep working.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::collections::group_indexes;
use crate::{EvaluatedRun, Plan, RunResult, digest};

/// The values from which version 0.4 derived the ID of a run's finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LegacyId {
    /// The run's own ID, from [`run_id`].
    run: String,
    /// A hash of the result, the rule that matched, and the failed call. Runs with the same hash formed one
    /// finding.
    group: String,
    /// The failed call's function and its whole stack. `group` covers only the innermost frames.
    #[serde(default)]
    pub(crate) caller: String,
}

impl LegacyId {
    pub(crate) fn new(plan: &Plan, result: RunResult, trigger: &str, caller: String) -> Self {
        Self { run: run_id(plan, result), group: digest(&format!("{result} {trigger}")), caller }
    }
}

/// Returns the ID of a run: a hash of its function, its failure and its result.
pub(crate) fn run_id(plan: &Plan, result: RunResult) -> String {
    digest(&format!("{} {} {result}", plan.function, plan.failure))
}

/// Maps the index of each run with a finding to the legacy IDs that accept the run. Each ID is paired with
/// the index of the run from which it was derived.
pub(crate) fn legacy_ids(runs: &[EvaluatedRun]) -> HashMap<usize, Vec<(String, usize)>> {
    let groups = group_indexes(runs.len(), |index| Some(&runs[index].cause.as_ref()?.legacy.group));

    // A finding's ID is the ID of its first run, with a numeric suffix if an earlier finding has taken that
    // ID.
    let mut taken = HashSet::new();
    let mut finding_ids = Vec::new();
    for group in &groups {
        finding_ids.push(claim_unique_id(&legacy_run_id(&runs[group[0]]), &mut taken));
    }

    // The IDs of a finding's other runs accept it, too, unless another finding has taken them.
    let mut ids_by_run = HashMap::new();
    for (group, finding_id) in groups.iter().zip(finding_ids) {
        let mut ids = Vec::new();
        for &index in group {
            let id = legacy_run_id(&runs[index]);
            if taken.insert(id.clone()) {
                ids.push((id, index));
            }
        }
        ids.push((finding_id, group[0]));

        ids_by_run.extend(group.iter().map(|&index| (index, ids.clone())));
    }
    ids_by_run
}

fn legacy_run_id(run: &EvaluatedRun) -> String {
    run.cause.as_ref().map(|cause| cause.legacy.run.clone()).unwrap_or_default()
}

/// Returns the first of `base`, `base-2`, `base-3` and so on that isn't taken, and marks it as taken.
fn claim_unique_id(base: &str, taken: &mut HashSet<String>) -> String {
    let mut id = base.to_owned();
    let mut number = 1;
    while !taken.insert(id.clone()) {
        number += 1;
        id = format!("{base}-{number}");
    }
    id
}
