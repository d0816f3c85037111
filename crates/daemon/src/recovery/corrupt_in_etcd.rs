//! Moves the corrupt records of a cluster from etcd into a file in the quarantine (the directory for replaced
//! data), so that a backup can replace them.

use base64ct::{Base64, Encoding};
use serde_json::json;
use strongroom_daemon_machines::{MachinesError, SharedStores};
use strongroom_store::etcd::EtcdRecord;

use super::{Recovery, RecoveryError};
use crate::manager::StartError;
use crate::manager::machines::open_shared;
use crate::manager::quarantine::Quarantine;
use crate::manager::startup::opening::{OpenError, Opened};

impl Recovery<'_> {
    /// Moves the records of a cluster from etcd into a file, if the cluster is in etcd and can't be served.
    pub(super) fn quarantine_from_etcd(
        &self,
        name: &str,
        quarantine: &mut Quarantine,
    ) -> Result<(), RecoveryError> {
        let Some(stores) = self.manager.stores() else { return Ok(()) };
        if !stores.poll()?.clusters.iter().any(|other| other == name) {
            return Ok(());
        }

        self.discard_if_corrupt(&stores, name, quarantine)
            .map_err(|error| RecoveryError::NotDiscarded(name.to_owned(), Box::new(error)))
    }

    fn discard_if_corrupt(
        &self,
        stores: &SharedStores,
        name: &str,
        quarantine: &mut Quarantine,
    ) -> Result<(), StartError> {
        let store = stores.store_of(name).map_err(MachinesError::Store)?;
        let records = store.read_abandoned().map_err(MachinesError::Store)?;

        // Try to open the cluster once more, and keep its records if they are no longer corrupt, because
        // another machine may have repaired them. A repair after this check is safe too, since it makes
        // `discard` fail.
        let manager = self.manager;
        let opened = open_shared(
            manager.home(),
            stores,
            manager.inventory(),
            name,
            &manager.keys(),
            manager.clocks(),
            manager.hash_cost,
        );
        if !matches!(opened?, Opened::Unavailable(OpenError::InEtcd(_))) {
            return Ok(());
        }
        save_raw_records(quarantine, name, &records)?;

        // List the cluster as local in the inventory before discarding it. After a crash, its absence from
        // etcd then counts as a loss, and not as a deletion by another machine.
        manager
            .inventory()
            .change(|inventory| inventory.clusters.entry(name.to_owned()).or_default().is_shared = false);
        Ok(store.discard(&records).map_err(MachinesError::Store)?)
    }
}

/// Saves records in the quarantine, with one line of JSON for each, in the format of etcd's HTTP API.
pub(super) fn save_raw_records(
    quarantine: &mut Quarantine,
    name: &str,
    records: &[EtcdRecord],
) -> Result<(), MachinesError> {
    let mut lines = String::new();
    for record in records {
        let key = Base64::encode_string(&record.key);
        let value = Base64::encode_string(&record.value);
        lines += &json!({"key": key, "value": value}).to_string();
        lines.push('\n');
    }

    quarantine.write_file(&format!("{name}.etcd.jsonl"), &lines).map_err(MachinesError::File)
}
