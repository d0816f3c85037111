//! Decides which plans run first. It changes neither the shards nor the order in the report.

use std::collections::HashSet;

use crate::FailureKind::{self, Logout, Outage, Restart};
use crate::{Judged, Plan};

/// A function, and the function that calls it.
type Caller = (String, Option<String>);

/// What the last exploration has tried and found.
#[derive(Debug, Default)]
pub struct History {
    tried: HashSet<Caller>,
    /// One plan of each finding.
    found: Vec<Plan>,
}

impl History {
    /// Learns from the runs of an exploration.
    pub fn new(runs: &[Judged]) -> Self {
        let mut causes = HashSet::new();
        let found =
            runs.iter().filter(|one| one.cause.as_ref().is_some_and(|cause| causes.insert(&cause.key)));
        Self {
            tried: runs.iter().map(|one| caller(&one.run.plan)).collect(),
            found: found.map(|one| one.run.plan.clone()).collect(),
        }
    }

    /// Reports whether a test had a finding.
    pub fn has_finding_in(&self, test: &str) -> bool {
        self.found.iter().any(|plan| plan.test.as_deref() == Some(test))
    }

    /// Sorts indexes of plans. Earlier findings come first, then a server's four big questions, its loads,
    /// its requests and its start. Within a round, new callers come first.
    pub fn sort(&self, indexes: &mut [usize], plans: &[Plan], has_server: bool) {
        let chosen = || indexes.iter().map(|index| (*index, &plans[*index]));
        let again = |old: &Plan| {
            let alike = chosen().filter(|(_, plan)| {
                (plan.failure, &plan.code, &plan.test) == (old.failure, &old.code, &old.test)
                    && caller(plan) == caller(old)
            });
            // An edit of the program can change the number of the call.
            alike.min_by_key(|(_, plan)| plan.name != old.name)
        };
        let mut first: Vec<_> = self.found.iter().filter_map(again).collect();
        if has_server {
            let with = |failure: FailureKind| chosen().filter(move |(_, plan)| plan.failure == failure);
            // Only calls that do a request's work have a plan for a restart.
            let work = with(Restart).map(|(_, plan)| plan.place).max();
            let last = |failure| with(failure).max_by_key(|(_, plan)| (Some(plan.place) == work, plan.place));
            first.extend([Restart, Logout, Outage].into_iter().filter_map(last));
            let login = plans.iter().filter(|plan| plan.function == "C_Login").map(|plan| plan.place).min();
            first.extend(
                with(Outage).filter(|(_, plan)| Some(plan.place) > login).min_by_key(|(_, plan)| plan.place),
            );
            first.extend(chosen().filter(|(_, plan)| plan.is_load()));
        }
        indexes.sort_by_cached_key(|index| {
            let plan = &plans[*index];
            let urgency = first.iter().position(|(urgent, _)| urgent == index).unwrap_or(usize::MAX);
            (urgency, plan.at_start, plan.failure.round(), self.tried.contains(&caller(plan)), *index)
        });
    }
}

fn caller(plan: &Plan) -> Caller {
    (plan.function.clone(), plan.caller.as_ref().and_then(|frame| frame.function.clone()))
}
