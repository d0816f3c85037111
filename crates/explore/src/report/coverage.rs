//! Which functions and mechanisms the command uses, and which of them met a fault.

use std::collections::BTreeMap;

use strongroom_model::Function;
use strongroom_model::function::Scope;

use crate::report::{Coverage, Run, Used};
use crate::{Plan, Recording, functions};

/// Compares the calls of a baseline with the runs.
pub fn coverage(baseline: &Recording, runs: &[Run]) -> Coverage {
    let tried = |is_about: &dyn Fn(&Plan) -> bool| {
        runs.iter().filter(|run| run.has_hit_call() && is_about(&run.plan)).count()
    };
    let mut coverage = Coverage::default();
    for name in functions::with_aws() {
        match baseline.calls.iter().filter(|call| call.function == name).count() {
            // A recording begins after the application has fetched the functions.
            0 if functions::has(name, finds_functions) => {}
            0 if Function::named(name).is_none() => {}
            0 => coverage.unused_functions.push(name.to_owned()),
            calls => coverage.functions.push(Used {
                name: name.to_owned(),
                calls,
                runs: tried(&|plan| plan.function == name),
            }),
        }
    }
    let mut mechanisms = BTreeMap::<&String, usize>::new();
    // A program that asks about a mechanism doesn't use it.
    for call in baseline.calls.iter().filter(|call| call.function != "C_GetMechanismInfo") {
        if let Some(mechanism) = &call.mechanism {
            *mechanisms.entry(mechanism).or_default() += 1;
        }
    }
    let used = |(name, calls): (&String, usize)| Used {
        name: name.clone(),
        calls,
        runs: tried(&|plan| plan.mechanism.as_ref() == Some(name)),
    };
    coverage.mechanisms = mechanisms.into_iter().map(used).collect();
    coverage
}

/// Reports whether a function gives a program the others, as `C_GetFunctionList` does.
fn finds_functions(function: Function) -> bool {
    function.scope() == Scope::Module && function.is_local() && function.reads()
}
