//! Tracks the revisions of the stores in the data directory. Each store belongs to a [`Part`]: a cluster, or
//! the records of an AWS API.
//!
//! A store's commit marker holds its last acknowledged revision, but the marker can be rolled back together
//! with the store. The inventory (`inventory.json`) therefore keeps a revision for each store too.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{Inventory, InventoryFile};
use strongroom_store::{SledStore, StoreError, StoreWatch};

/// Watches the store that the daemon has most recently opened for each cluster and API.
pub(crate) struct LocalStores {
    inventory: Arc<InventoryFile>,
    watches: Mutex<BTreeMap<Part, StoreWatch>>,
}

impl LocalStores {
    pub(in crate::manager) fn new(inventory: &Arc<InventoryFile>) -> Self {
        Self { inventory: Arc::clone(inventory), watches: Mutex::default() }
    }

    /// Starts watching the existing store of a part. Fails if the store's revision is lower than the one in
    /// the inventory.
    pub(crate) fn check_and_watch(&self, part: Part, store: &SledStore) -> Result<(), StoreError> {
        let acknowledged = listed_revision(&mut self.inventory.get(), &part).map_or(0, |revision| *revision);
        store.watch().check_revision(acknowledged)?;

        self.watch_new(part, store);
        Ok(())
    }

    /// Starts watching a new store of a part, regardless of the revision that the previous store had.
    pub(crate) fn watch_new(&self, part: Part, store: &SledStore) {
        let watch = store.watch();
        let mut watches = self.watches.lock();
        self.lower_revision(&part, watch.revision());
        watches.insert(part, watch);
    }

    /// Resets the listed revision of a part, so that the next [`Self::check_and_watch`] accepts any store.
    pub(crate) fn reset(&self, part: &Part) {
        let mut watches = self.watches.lock();
        self.lower_revision(part, 0);
        watches.remove(part);
    }

    /// Stops watching a store that was rejected, so that its revision isn't saved in the inventory.
    pub(in crate::manager) fn unwatch(&self, part: &Part) {
        self.watches.lock().remove(part);
    }

    /// Returns the serial number that the store of a cluster in the data directory must have, if it's known.
    pub(in crate::manager) fn listed_serial(&self, name: &str) -> Option<String> {
        // `get` returns a copy of the inventory, so `remove` only takes the entry out of that copy.
        self.inventory.get().clusters.remove(name).filter(|listed| !listed.is_shared)?.serial
    }

    /// Saves the revisions of all watched stores in the inventory.
    pub(in crate::manager) fn record_revisions(&self) {
        let watches = self.watches.lock();
        self.inventory.change(|inventory| {
            for (part, watch) in &*watches {
                if let Some(revision) = listed_revision(inventory, part) {
                    *revision = watch.revision();
                }
            }
        });
    }

    /// Returns each part whose store has lost a file while it was open, along with the file's path. The file
    /// was either removed or replaced.
    pub(crate) fn detached(&self) -> Vec<(Part, PathBuf)> {
        let watches = self.watches.lock().clone();
        watches.into_iter().filter_map(|(part, watch)| Some((part, watch.detached_file()?))).collect()
    }

    /// Lowers the inventory's revision of a part to at most `max`.
    fn lower_revision(&self, part: &Part, max: u64) {
        self.inventory.change(|inventory| {
            if let Some(revision) = listed_revision(inventory, part) {
                *revision = max.min(*revision);
            }
        });
    }
}

/// Returns the inventory's revision of a part. Returns `None` if the part isn't listed, or is stored in etcd.
fn listed_revision<'a>(inventory: &'a mut Inventory, part: &Part) -> Option<&'a mut u64> {
    match part {
        Part::Cluster(name) => {
            let listed = inventory.clusters.get_mut(name).filter(|listed| !listed.is_shared)?;
            Some(&mut listed.revision)
        }
        Part::Api(api) if inventory.apis.contains(api) => {
            Some(inventory.api_revisions.entry(*api).or_default())
        }
        Part::Api(_) | Part::Files => None,
    }
}
