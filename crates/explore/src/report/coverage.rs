//! Computes which functions and mechanisms the command uses, and how many runs injected a fault into each.

use strongroom_model::Function;

use super::{Coverage, Run, Usage};
use crate::collections::tally;
use crate::{Plan, Recording, functions};

/// Computes the coverage. `baseline` has the calls of a run without a fault, and `runs` are the runs with
/// faults.
pub fn coverage(baseline: &Recording, runs: &[Run]) -> Coverage {
    let mut coverage = Coverage::default();

    for name in functions::all_names() {
        let calls = baseline.calls.iter().filter(|call| call.function == name).count();
        if calls > 0 {
            let runs = count_hits(runs, |plan| plan.function == name);
            coverage.functions.push(Usage { name: name.to_owned(), calls, runs });
        } else if is_listed_when_unused(name) {
            coverage.unused_functions.push(name.to_owned());
        }
    }

    // Querying a mechanism doesn't count as using it.
    let calls = baseline.calls.iter().filter(|call| !call.is(Function::C_GetMechanismInfo));
    for (name, calls) in tally(calls.filter_map(|call| call.mechanism.as_ref())) {
        let runs = count_hits(runs, |plan| plan.mechanism.as_ref() == Some(name));
        coverage.mechanisms.push(Usage { name: name.clone(), calls, runs });
    }
    coverage
}

/// Counts the runs whose plan satisfies the predicate, and whose fault hit its call.
fn count_hits(runs: &[Run], predicate: impl Fn(&Plan) -> bool) -> usize {
    runs.iter().filter(|run| run.has_hit_call() && predicate(&run.plan)).count()
}

/// Reports whether a function that the command never calls is listed as unused. AWS operations aren't.
/// Neither are the functions that return the function table, because they are called before the recording
/// starts.
fn is_listed_when_unused(name: &str) -> bool {
    Function::named(name).is_some() && !functions::returns_function_table(name)
}
