//! The stores in the home directory. The inventory has a revision of each, which shows a rollback of a store
//! together with its commit marker.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{Inventory, InventoryFile};
use strongroom_store::{SledStore, StoreError, StoreWatch};

/// The store that the daemon has opened last for each cluster and API.
pub(crate) struct LocalStores {
    inventory: Arc<InventoryFile>,
    watches: Mutex<BTreeMap<Part, StoreWatch>>,
}

impl LocalStores {
    pub(in crate::manager) fn new(inventory: &Arc<InventoryFile>) -> Self {
        Self { inventory: Arc::clone(inventory), watches: Mutex::default() }
    }

    /// Takes an existing store as that of a part, unless it's older than the inventory says.
    pub(crate) fn check_and_watch(&self, part: Part, store: &SledStore) -> Result<(), StoreError> {
        let acknowledged = listed_revision(&mut self.inventory.get(), &part).map_or(0, |revision| *revision);
        store.watch().check_revision(acknowledged)?;

        self.replace(part, store);
        Ok(())
    }

    /// Takes a store as that of a part, whatever revision an earlier store had.
    pub(crate) fn replace(&self, part: Part, store: &SledStore) {
        let watch = store.watch();
        let mut watches = self.watches.lock();
        self.lower_revision(&part, watch.revision());
        watches.insert(part, watch);
    }

    /// Makes the next call of [`Self::check_and_watch`] accept any store of a part.
    pub(crate) fn reset(&self, part: &Part) {
        let mut watches = self.watches.lock();
        self.lower_revision(part, 0);
        watches.remove(part);
    }

    /// Keeps the revision of a store that was refused out of the inventory.
    pub(in crate::manager) fn unwatch(&self, part: &Part) {
        self.watches.lock().remove(part);
    }

    /// Returns the serial number that the store of a cluster in the home directory must have, if it's known.
    pub(in crate::manager) fn listed_serial(&self, name: &str) -> Option<String> {
        self.inventory.get().clusters.remove(name).filter(|listed| !listed.is_shared)?.serial
    }

    /// Notes the revisions of all stores in the inventory.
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

    /// Returns the open stores that have a removed or replaced file, each with that file.
    pub(crate) fn detached(&self) -> Vec<(Part, PathBuf)> {
        let watches = self.watches.lock().clone();
        watches.into_iter().filter_map(|(part, watch)| Some((part, watch.detached_file()?))).collect()
    }

    fn lower_revision(&self, part: &Part, highest: u64) {
        self.inventory.change(|inventory| {
            if let Some(revision) = listed_revision(inventory, part) {
                *revision = highest.min(*revision);
            }
        });
    }
}

/// Returns the revision of a part, if the inventory lists a store of it in the home directory.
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
