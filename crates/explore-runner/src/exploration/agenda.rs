//! The list of fault plans that an exploration has to run.
//!
//! With `--test`, tests are planned one at a time, so the list grows during the exploration. With `--shard`,
//! several explorations divide the plans among themselves, and each of them is a *shard*.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use strongroom_explore::{Plan, PlannerState, Plans, Test};

use crate::Options;
use crate::error::RunnerError;

/// The condition under which a plan runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Priority {
    /// The exploration is incomplete until the plan has run.
    Required,
    /// The plan becomes required if the command turns out to treat return codes differently.
    Optional,
    /// The plan runs only if time is left after all required plans.
    Spare,
}

/// The plans of this shard, and the tests that have no plans yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Agenda {
    /// Runs are identified by the index of their plan in this list, so plans are only ever appended.
    pub(crate) plans: Vec<Plan>,
    /// The priority of each plan in `plans`.
    #[serde(rename = "needs")]
    priorities: Vec<Priority>,
    /// The tests that have no plans yet, in the order in which they will be planned.
    pub(crate) tests: VecDeque<Test>,
    #[serde(rename = "planned")]
    pub(crate) planner_state: PlannerState,
    /// The number of plans in all shards together.
    pub(crate) total: usize,
}

impl Agenda {
    /// Appends this shard's share of the plans. Plans are distributed over the shards in round-robin order.
    pub(crate) fn add(&mut self, options: &Options, plans: Plans) -> Result<(), RunnerError> {
        plans.check_limit().map_err(|error| RunnerError::rejected(error.to_string()))?;

        // A replay has only one plan, which must run whichever shard it came from.
        let (shard_number, shard_count) = match options.shard {
            Some(shard) if !options.is_replay() => shard,
            _ => (1, 1),
        };

        let Plans { required, optional, spare, .. } = plans;
        for (priority, plans) in
            [(Priority::Required, required), (Priority::Optional, optional), (Priority::Spare, spare)]
        {
            for plan in plans {
                // Shards are numbered from 1.
                if self.total % shard_count == shard_number - 1 {
                    self.plans.push(plan);
                    self.priorities.push(priority);
                }
                self.total += 1;
            }
        }
        Ok(())
    }

    /// Returns the plans with this priority, each with its index.
    pub(crate) fn with_priority(&self, priority: Priority) -> impl Iterator<Item = (usize, &Plan)> {
        self.plans.iter().enumerate().filter(move |(index, _)| self.priorities[*index] == priority)
    }

    /// Makes all optional plans required, and returns how many there were.
    pub(crate) fn require_optional(&mut self) -> usize {
        let mut count = 0;
        for priority in self.priorities.iter_mut().filter(|priority| **priority == Priority::Optional) {
            *priority = Priority::Required;
            count += 1;
        }
        count
    }

    /// Returns the number of tests that must still get plans before the exploration can be complete.
    pub(crate) fn required_tests_left(&self) -> usize {
        self.tests.iter().filter(|test| test.is_required).count()
    }
}
