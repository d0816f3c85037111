//! The plans of an exploration. With `--test` they grow test by test.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use strongroom_explore::{Plan, PlannerState, Plans, Test};

use crate::Context;
use crate::error::RunnerError;

/// When a plan runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Need {
    /// An exploration without it is incomplete.
    Required,
    /// It becomes required if a return code has changed a result.
    Optional,
    /// It gets the rest of the budget.
    Spare,
}

/// The plans of this shard, and the tests that have none yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Agenda {
    /// Runs are known by the places of their plans here, so plans are only appended.
    pub(crate) plans: Vec<Plan>,
    needs: Vec<Need>,
    pub(crate) tests: VecDeque<Test>,
    pub(crate) planned: PlannerState,
    /// The number of plans of all shards.
    pub(crate) total: usize,
}

impl Agenda {
    pub(crate) fn add(&mut self, context: &Context, plans: Plans) -> Result<(), RunnerError> {
        plans.check_limit().map_err(RunnerError::Refused)?;
        let (shard, shards) =
            context.options.shard.filter(|_| !context.options.is_replay()).unwrap_or((1, 1));
        for (need, plans) in
            [(Need::Required, plans.required), (Need::Optional, plans.optional), (Need::Spare, plans.spare)]
        {
            for plan in plans {
                if self.total % shards == shard - 1 {
                    self.plans.push(plan);
                    self.needs.push(need);
                }
                self.total += 1;
            }
        }
        Ok(())
    }

    /// Returns the plans with a need, and their places.
    pub(crate) fn with(&self, need: Need) -> impl Iterator<Item = (usize, &Plan)> {
        self.plans.iter().enumerate().filter(move |(place, _)| self.needs[*place] == need)
    }

    /// Makes the optional plans required, and returns their number.
    pub(crate) fn require_optional(&mut self) -> usize {
        let count = self.with(Need::Optional).count();
        for need in self.needs.iter_mut().filter(|need| **need == Need::Optional) {
            *need = Need::Required;
        }
        count
    }

    /// Returns the number of tests that a complete exploration still needs.
    pub(crate) fn tests_left(&self) -> usize {
        self.tests.iter().filter(|test| test.is_required).count()
    }
}
