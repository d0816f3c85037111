//! Simulates whole clusters in one thread. A seed determines all requests, lost, late and repeated messages,
//! disconnected, stopped and removed nodes, errors of the store, and crashes of the daemon. Half of the seeds
//! have several daemons, whose store is in etcd. There, connections to etcd fail and are slow, etcd deletes
//! its history or is restored from a snapshot, and daemons stand still for a minute.
//!
//! After each step the simulator checks that
//!
//! - the store changed only as requested: completely if the change was acknowledged, not at all if it was
//!   refused, and one of both if the answer was lost;
//! - no deleted record returned, no handle was assigned twice, and no quorum token was used twice;
//! - a session key exists only on its node, for its program, until the logout;
//! - each node has the records that the store had at the node's revision, except those that are recorded as
//!   stale;
//! - only nodes with all changes count as connected, and in the key availability check;
//! - no daemon answers from a state before an acknowledged change, or accepts a ticket after its logout;
//! - no node allowed an operation that a small, independent table forbids (`expected_access.rs`), and
//!   connected nodes carried out what it allows if the store accepts commits;
//! - no counter of wrong passwords decreased, except by a correct or new password, or with its user or node;
//! - users differ between nodes only under `cloudhsm`, until a change or `replicate` reaches them.
//!
//! Keys, salts and ids are random and don't depend on the seed. They influence no decision, so a seed always
//! leads to the same steps.
//!
//! A seed has 1 to 6 nodes, three programs, and one of the profiles. `tests/simulator.rs` runs 1,500 seeds,
//! or 10,000 at the full level, and checks that the simulator finds each fault of `planted.rs` within 500. A
//! failure prints the seed, the step and the broken rule. `examples/simulate.rs` runs more seeds, shows the
//! steps of one, or plants one fault.
//!
//! The simulator doesn't cover threads (`src/tests/` does), password hashing at full cost, users' RSA keys,
//! or backups.

mod act;
mod action;
mod check;
mod client;
mod clock;
mod commits;
mod daemons;
mod disk;
mod effects;
mod etcd_link;
mod expected_access;
mod keys;
mod looks;
mod net;
mod nodes;
mod plant;
mod planted;
mod quorum;
mod records;
mod seeded_rng;
mod sessions;
mod sim_etcd;
mod sim_store;
mod users;
mod view;
mod world;

use std::collections::BTreeMap;

pub use planted::Planted;

/// The parameters of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    /// The number of steps.
    pub steps: usize,
    /// Whether to report each step.
    pub trace: bool,
    /// A fault to plant, to test whether the simulator finds it.
    pub planted: Option<Planted>,
}

impl Default for Settings {
    fn default() -> Self {
        Self { steps: 80, trace: false, planted: None }
    }
}

/// The number of steps by kind and result.
pub type Tally = BTreeMap<(&'static str, &'static str), u64>;

/// A step after which a check failed.
#[derive(Clone, Debug)]
pub struct FailedRun {
    /// The seed that reproduces it.
    pub seed: u64,
    /// The number of the step, from 0.
    pub step: usize,
    /// The step.
    pub action: String,
    /// The failed check.
    pub violation: String,
}

impl std::fmt::Display for FailedRun {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { seed, step, action, violation } = self;
        write!(f, "seed {seed}, step {step} ({action}): {violation}")
    }
}

/// Simulates one cluster. Calls `tell` with each step if [`Settings::trace`] is set.
///
/// # Errors
///
/// [`FailedRun`] at the first failed check.
pub fn run(seed: u64, settings: &Settings, tell: &mut dyn FnMut(&str)) -> Result<Tally, FailedRun> {
    let failure =
        |step, action: &str, violation| FailedRun { seed, step, action: action.to_owned(), violation };
    let mut world = world::World::new(seed, settings.planted)
        .map_err(|violation| failure(0, "creating the cluster", violation))?;
    for step in 0..=settings.steps {
        let action = if step < settings.steps { world.act() } else { world.end() };
        let action = action.map_err(|violation| failure(step, &world.doing, violation))?;
        if settings.trace {
            tell(&format!("{step:4}  {action}  {}", world.describe()));
        }
        world.check(&action).map_err(|violation| failure(step, &action.to_string(), violation))?;
    }
    if settings.planted.is_some() {
        world.tally.insert(("planted fault", "struck"), world.struck());
    }
    Ok(world.tally)
}
