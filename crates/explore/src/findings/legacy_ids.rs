//! The IDs that findings had up to version 0.4. Users' files of known findings still contain them.

use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::findings::groups;
use crate::{Judged, Plan, RunResult, digest};

/// What made the ID of a run's finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FormerId {
    run: String,
    /// A hash of the rule and the failed call. Runs with the same one were one finding.
    group: String,
    /// The whole site of the failed call. The group has only its innermost frames.
    #[serde(default)]
    pub(crate) caller: String,
}

impl FormerId {
    pub(crate) fn new(plan: &Plan, result: RunResult, trigger: &str, caller: String) -> Self {
        Self { run: run_id(plan, result), group: digest(&format!("{result} {trigger}")), caller }
    }
}

/// Returns the ID of a run.
pub(crate) fn run_id(plan: &Plan, result: RunResult) -> String {
    digest(&format!("{} {} {result}", plan.function, plan.failure))
}

/// Returns the IDs that accepted each run, by its index. Each comes with the index of the run that gave it.
pub(crate) fn former_ids(judged: &[Judged]) -> HashMap<usize, Vec<(String, usize)>> {
    let former = |at: usize| judged[at].cause.as_ref().map(|cause| &cause.former);
    let own_id = |at| former(at).map(|former| former.run.clone()).unwrap_or_default();
    let groups = groups(judged.len(), |at| former(at).map(|former| &former.group));
    let mut taken = HashSet::new();
    let mut firsts = Vec::new();
    for members in &groups {
        let first = own_id(members[0]);
        let mut candidates =
            std::iter::once(first.clone()).chain((2..).map(|number| format!("{first}-{number}")));
        firsts.extend(candidates.find(|id| taken.insert(id.clone())));
    }
    let mut by_run = HashMap::new();
    for (members, first) in groups.iter().zip(firsts) {
        let others = members.iter().map(|at| (own_id(*at), *at)).filter(|(id, _)| taken.insert(id.clone()));
        let ids: Vec<_> = others.chain([(first, members[0])]).collect();
        by_run.extend(members.iter().map(|at| (*at, ids.clone())));
    }
    by_run
}
