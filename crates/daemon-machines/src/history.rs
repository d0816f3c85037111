//! Checks at the daemon's start that etcd hasn't lost any changes that were acknowledged as committed.
//!
//! etcd has one *store* for each cluster, one for each AWS API's records, and one for the list of backups.
//!
//! Restoring an etcd snapshot rolls back all stores together. The check therefore continues after the first
//! loss, so that the other machines learn of every loss before this daemon aborts its start.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_daemon_control::Part;
use strongroom_daemon_home::{AwsApi, HomeError, files};
use strongroom_store::etcd::EtcdStore;
use strongroom_store::{SharedStore, StoreError};

use super::offline::accepted_records_marker;
use super::records::BACKUPS;
use super::{MachinesError, SharedStores, acknowledged_clusters};

/// The stores that this daemon can't use until an operator intervenes. Maps each reason to the display names
/// of the stores that it affects.
#[derive(Debug, Default)]
pub struct StoppedStores(BTreeMap<String, Vec<String>>);

impl StoppedStores {
    /// Adds the store of a cluster.
    pub fn add_cluster(&mut self, name: &str, reason: String) {
        self.0.entry(reason).or_default().push(Part::Cluster(name.to_owned()).to_string());
    }

    /// Returns one pair for each reason: the comma-separated names of the affected stores, and the reason.
    pub fn into_groups(self) -> impl Iterator<Item = (String, String)> {
        self.0.into_iter().map(|(reason, stores)| (stores.join(", "), reason))
    }

    /// Adds the store of an AWS API, or the list of backups.
    fn add_records(&mut self, name: &str, reason: String) {
        let display_name = match AwsApi::ALL.into_iter().find(|api| api.name() == name) {
            Some(api) => Part::Api(api).to_string(),
            None => "the list of backups".to_owned(),
        };
        self.0.entry(reason).or_default().push(display_name);
    }
}

impl SharedStores {
    /// Checks that etcd has all changes that any machine is known to have acknowledged.
    ///
    /// # Errors
    ///
    /// [`MachinesError::Stopped`] names the stores that have lost changes.
    pub fn check_histories(&self) -> Result<(), MachinesError> {
        self.accept_records_if_requested()?;

        let mut clusters = BTreeSet::from_iter(self.poll()?.clusters);
        clusters.extend(acknowledged_clusters(&self.home));

        let mut stopped = StoppedStores::default();
        for name in clusters {
            if let Some(reason) = reason_to_stop(self.check_cluster(&name))? {
                stopped.add_cluster(&name, reason);
            }
        }
        for name in record_store_names() {
            if let Some(reason) = reason_to_stop(EtcdStore::check_history(self.record_store_parts(name)))? {
                stopped.add_records(name, reason);
            }
        }

        let messages: Vec<_> =
            stopped.into_groups().map(|(stores, reason)| format!("{stores}: {reason}")).collect();
        if messages.is_empty() { Ok(()) } else { Err(MachinesError::Stopped(messages)) }
    }

    /// If a user has run `strongroom store accept`, accepts etcd's current state of the APIs' records and of
    /// the list of backups, even if changes were lost.
    fn accept_records_if_requested(&self) -> Result<(), MachinesError> {
        let marker = accepted_records_marker(&self.home);
        if !marker.exists() {
            return Ok(());
        }

        for name in record_store_names() {
            EtcdStore::accept_history(self.record_store_parts(name))?;
        }
        files::remove(&marker).map_err(|error| HomeError::io("remove", &marker, error))?;
        Ok(())
    }

    /// Returns the stores that this daemon has stopped using, among those for the APIs and the list of
    /// backups.
    pub fn stopped_records(&self) -> StoppedStores {
        let mut stopped = StoppedStores::default();
        for (name, store) in self.record_stores_in_use() {
            if let Some(StoreError::Stopped(reason)) = store.stopped() {
                stopped.add_records(name, reason);
            }
        }
        stopped
    }
}

/// Returns the names of all stores in etcd other than those of clusters.
fn record_store_names() -> impl Iterator<Item = &'static str> {
    AwsApi::ALL.map(AwsApi::name).into_iter().chain([BACKUPS])
}

/// Returns the reason if a history check found a loss, and `None` if the store may be used. Passes on other
/// errors, such as an unreachable etcd.
fn reason_to_stop(check_result: Result<(), StoreError>) -> Result<Option<String>, StoreError> {
    match check_result {
        Err(StoreError::Stopped(reason)) => Ok(Some(reason)),
        // Ignore a corrupt commit marker, the local file with the last acknowledged change. It matters only
        // if this daemon opens the store, which then reports the error.
        Ok(()) | Err(StoreError::Damaged { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}
