//! Checks all stores in etcd when the daemon starts. A snapshot sets them back together, and other machines
//! must learn of every loss before this daemon refuses to start.

use std::collections::{BTreeMap, BTreeSet};

use strongroom_daemon_control::Part;
use strongroom_daemon_home::{AwsApi, HomeError, files};
use strongroom_store::etcd::EtcdStore;
use strongroom_store::{SharedStore, StoreError};

use super::offline::accepted_records_marker;
use super::records::BACKUPS;
use super::{MachinesError, SharedStores, acknowledged_clusters};

/// The stores that this daemon can't use until somebody intervenes, by the reason.
#[derive(Debug, Default)]
pub struct StoppedStores(BTreeMap<String, Vec<String>>);

impl StoppedStores {
    /// Adds a cluster.
    pub fn add_cluster(&mut self, name: &str, why: String) {
        self.0.entry(why).or_default().push(Part::Cluster(name.to_owned()).to_string());
    }

    /// Returns each reason, after the list of its stores.
    pub fn into_groups(self) -> impl Iterator<Item = (String, String)> {
        self.0.into_iter().map(|(why, stores)| (stores.join(", "), why))
    }

    fn add_records(&mut self, name: &str, why: String) {
        let api = AwsApi::ALL.into_iter().find(|api| api.name() == name);
        let title = api.map_or_else(|| "the list of backups".to_owned(), |api| Part::Api(api).to_string());
        self.0.entry(why).or_default().push(title);
    }
}

impl SharedStores {
    /// Checks that etcd has everything that any machine is known to have acknowledged.
    ///
    /// # Errors
    ///
    /// [`MachinesError::Stopped`] names the stores that lack changes.
    pub fn check_histories(&self) -> Result<(), MachinesError> {
        let records = AwsApi::ALL.map(AwsApi::name).into_iter().chain([BACKUPS]);
        let marker = accepted_records_marker(&self.home);
        if marker.exists() {
            for name in records.clone() {
                EtcdStore::accept_history(self.records_parts(name))?;
            }
            files::remove(&marker).map_err(|error| HomeError::io("remove", &marker, error))?;
        }

        let mut stopped = StoppedStores::default();
        let clusters = self.look()?.clusters.into_iter().chain(acknowledged_clusters(&self.home));
        for name in BTreeSet::from_iter(clusters) {
            if let Some(why) = reason_to_stop(self.check_cluster(&name))? {
                stopped.add_cluster(&name, why);
            }
        }
        for name in records {
            if let Some(why) = reason_to_stop(EtcdStore::check_history(self.records_parts(name)))? {
                stopped.add_records(name, why);
            }
        }

        let groups = Vec::from_iter(stopped.into_groups().map(|(stores, why)| format!("{stores}: {why}")));
        if groups.is_empty() { Ok(()) } else { Err(MachinesError::Stopped(groups)) }
    }

    /// Returns the records that this daemon has stopped using.
    pub fn stopped_records(&self) -> StoppedStores {
        let mut stopped = StoppedStores::default();
        for (name, store) in self.open_records() {
            if let Some(StoreError::Stopped(why)) = store.stopped() {
                stopped.add_records(name, why);
            }
        }
        stopped
    }
}

fn reason_to_stop(checked: Result<(), StoreError>) -> Result<Option<String>, StoreError> {
    match checked {
        Err(StoreError::Stopped(why)) => Ok(Some(why)),
        // Opening the store reports a damaged memo, if this daemon needs the store.
        Ok(()) | Err(StoreError::Damaged { .. }) => Ok(None),
        Err(error) => Err(error),
    }
}
