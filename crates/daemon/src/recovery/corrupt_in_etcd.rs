//! Makes room in etcd for the backup of a cluster whose records there are damaged.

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
    /// Moves the records of a cluster from etcd into a file, if the cluster is there and can't be served.
    pub(super) fn take_from_etcd(
        &self,
        name: &str,
        quarantine: &mut Quarantine,
    ) -> Result<(), RecoveryError> {
        let Some(stores) = self.manager.stores() else { return Ok(()) };
        if !stores.look()?.clusters.iter().any(|other| other == name) {
            return Ok(());
        }
        self.discard_if_damaged(&stores, name, quarantine)
            .map_err(|error| RecoveryError::NotDiscarded(name.to_owned(), Box::new(error)))
    }

    fn discard_if_damaged(
        &self,
        stores: &SharedStores,
        name: &str,
        quarantine: &mut Quarantine,
    ) -> Result<(), StartError> {
        let store = stores.store_of(name).map_err(MachinesError::Store)?;
        let records = store.read_abandoned().map_err(MachinesError::Store)?;
        // Another machine may have repaired it. A repair after this look makes the deletion fail.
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

        // After a crash, the cluster must count as lost, and not as deleted by another machine.
        manager
            .inventory()
            .change(|inventory| inventory.clusters.entry(name.to_owned()).or_default().is_shared = false);
        Ok(store.discard(&records).map_err(MachinesError::Store)?)
    }
}

/// Writes a file with a line of JSON for each record, as etcd's HTTP interface takes it.
pub(super) fn save_raw_records(
    quarantine: &mut Quarantine,
    name: &str,
    records: &[EtcdRecord],
) -> Result<(), MachinesError> {
    let line = |record: &EtcdRecord| {
        let [key, value] = [&record.key, &record.value].map(|bytes| Base64::encode_string(bytes));
        json!({"key": key, "value": value}).to_string() + "\n"
    };
    let lines: String = records.iter().map(line).collect();
    quarantine.write_file(&format!("{name}.etcd.jsonl"), &lines).map_err(MachinesError::File)
}
