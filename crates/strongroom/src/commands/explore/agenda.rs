//! The plans of an exploration. With `--test` they grow test by test.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use strongroom_explore::{Plan, Planned, Plans, Test};

use super::Context;
use crate::commands::trace;
use crate::error::CliError;

/// When a plan runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Need {
    /// An exploration without it is incomplete.
    Required,
    /// It becomes required if a return code has changed a result.
    Optional,
    /// It gets the rest of the budget.
    Spare,
}

/// The plans of this shard, and the tests that have none yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Agenda {
    /// Runs are known by the places of their plans here, so plans are only appended.
    pub(super) plans: Vec<Plan>,
    needs: Vec<Need>,
    pub(super) tests: VecDeque<Test>,
    pub(super) planned: Planned,
    /// The number of plans of all shards.
    pub(super) total: usize,
}

impl Agenda {
    pub(super) fn add(&mut self, context: &Context, plans: Plans) -> Result<(), CliError> {
        trace::check_plan_limit(&plans)?;
        let (shard, shards) =
            context.arguments.shard.filter(|_| context.arguments.replay.is_none()).unwrap_or((1, 1));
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
    pub(super) fn with(&self, need: Need) -> impl Iterator<Item = (usize, &Plan)> {
        self.plans.iter().enumerate().filter(move |(place, _)| self.needs[*place] == need)
    }

    /// Makes the optional plans required, and returns their number.
    pub(super) fn require_optional(&mut self) -> usize {
        let count = self.with(Need::Optional).count();
        for need in self.needs.iter_mut().filter(|need| **need == Need::Optional) {
            *need = Need::Required;
        }
        count
    }

    /// Returns the number of tests that a complete exploration still needs.
    pub(super) fn tests_left(&self) -> usize {
        self.tests.iter().filter(|test| test.is_required).count()
    }
}
