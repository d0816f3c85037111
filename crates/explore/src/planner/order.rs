//! Decides which plans run first, so that likely findings appear early. This order affects neither how
//! `--shard` splits the plans nor how the report lists them.

use std::collections::HashSet;

use strongroom_model::Function;

use crate::FailureKind::{Logout, Outage, Restart};
use crate::{EvaluatedRun, Plan};

/// A PKCS#11 function or AWS operation, and the application's function that calls it.
type Caller = (String, Option<String>);

/// What the previous exploration tried and found.
#[derive(Debug, Default)]
pub struct History {
    tried: HashSet<Caller>,
    /// For each finding, the plan of its first run.
    found: Vec<Plan>,
}

impl History {
    /// Summarizes the runs of the previous exploration.
    pub fn new(runs: &[EvaluatedRun]) -> Self {
        let mut history = Self::default();
        let mut seen_causes = HashSet::new();

        for EvaluatedRun { run, cause, .. } in runs {
            history.tried.insert(caller(&run.plan));
            if let Some(cause) = cause
                && seen_causes.insert(&cause.key)
            {
                history.found.push(run.plan.clone());
            }
        }
        history
    }

    /// Reports whether the previous exploration had a finding in this test.
    pub fn has_finding_in(&self, test: &str) -> bool {
        self.found.iter().any(|plan| plan.test.as_deref() == Some(test))
    }

    /// Sorts `indexes`, which point into `plans`, into the order in which the plans should run.
    ///
    /// Plans that had findings last time come first. For a server, the most revealing plans follow, then the
    /// calls of its requests, and finally the calls of its startup. Within a round, callers that are new
    /// since the previous exploration come first.
    pub fn sort(&self, indexes: &mut [usize], plans: &[Plan], has_server: bool) {
        let mut urgent: Vec<_> =
            self.found.iter().filter_map(|previous| find_equivalent(previous, indexes, plans)).collect();
        if has_server {
            urgent.extend(first_server_plans(indexes, plans));
        }

        indexes.sort_by_cached_key(|index| {
            let plan = &plans[*index];
            let urgency = urgent.iter().position(|urgent| urgent == index).unwrap_or(usize::MAX);
            let was_tried = self.tried.contains(&caller(plan));
            (urgency, plan.at_start, plan.failure.round(), was_tried, *index)
        });
    }
}

/// Finds the plan that injects the same failure at the same caller as a plan of the previous exploration.
fn find_equivalent(previous: &Plan, indexes: &[usize], plans: &[Plan]) -> Option<usize> {
    let equivalent = indexes.iter().copied().filter(|&index| {
        let plan = &plans[index];
        plan.failure == previous.failure
            && plan.code == previous.code
            && plan.test == previous.test
            && caller(plan) == caller(previous)
    });

    // The same name is preferred but not required, because editing the program can renumber its calls.
    equivalent.min_by_key(|&index| plans[index].name != previous.name)
}

/// Returns the plans that reveal most about a server: `restart`, `logout` and `outage` at the end of a
/// request, `outage` right after the login, and the plans that only add load.
fn first_server_plans(indexes: &[usize], plans: &[Plan]) -> Vec<usize> {
    let with_failure =
        |failure| indexes.iter().copied().filter(move |&index| plans[index].failure == failure);
    let mut first = Vec::new();

    // Only calls that do cryptography or create objects have a `restart` plan, so the last such call marks
    // the end of a request. For each failure, take the plan for that call, or else the plan for the latest
    // call.
    let request_end = with_failure(Restart).map(|index| plans[index].place).max();
    for failure in [Restart, Logout, Outage] {
        first.extend(with_failure(failure).max_by_key(|&index| {
            let place = plans[index].place;
            (Some(place) == request_end, place)
        }));
    }

    // `None` compares below every call, so without a login this takes the first `outage` plan.
    let logins = plans.iter().filter(|plan| plan.function == Function::C_Login.name());
    let first_login = logins.map(|plan| plan.place).min();
    let outages_after_login = with_failure(Outage).filter(|&index| Some(plans[index].place) > first_login);
    first.extend(outages_after_login.min_by_key(|&index| plans[index].place));

    first.extend(indexes.iter().filter(|&&index| plans[index].is_load()));
    first
}

fn caller(plan: &Plan) -> Caller {
    (plan.function.clone(), plan.calling_function().map(str::to_owned))
}
