//! What a simulation needs of the stores that it simulates.

use std::collections::BTreeMap;
use std::sync::Arc;

use strongroom_store::{Revision, Store, StoreError};

use super::seeded_rng::SeededRng;
use crate::commit::coordinator::CommitCoordinator;

/// The encrypted records of a store.
pub(super) type State = BTreeMap<Vec<u8>, Arc<[u8]>>;

/// The store of one daemon. It fails on request, and shows its real content.
pub(super) trait SimStore: Send + Sync {
    /// Opens the store, as a starting daemon does.
    fn open(self: Arc<Self>) -> Result<Arc<dyn Store>, StoreError>;

    /// Causes or ends a fault, and says which.
    fn trouble(&self, rng: &mut SeededRng) -> String;

    /// Ends the faults that outlive the daemon.
    fn recover(&self);

    /// Ends the others, as a new process finds them.
    fn restart(&self);

    /// Returns whether commits certainly succeed.
    fn takes_commits(&self) -> bool;

    /// Returns whether a commit failed in such a way that its result is unknown.
    fn is_broken(&self) -> bool;

    /// Returns the real content.
    fn state(&self) -> (Revision, Arc<State>);

    /// Returns the content at a revision.
    fn at(&self, revision: Revision) -> Option<Arc<State>>;

    /// Returns how often the planted fault occurred.
    fn struck(&self) -> usize {
        0
    }

    /// Begins a step.
    fn next_step(&self) {}

    /// Has the thread of a daemon follow the others.
    fn follow(self: Arc<Self>, _coordinator: &Arc<CommitCoordinator>) {}

    /// Lets the threads of all daemons work until nothing changes.
    fn run_threads(&self) {}

    /// Returns whether other daemons know at once what this one does.
    fn is_calm(&self) -> bool {
        true
    }
}
