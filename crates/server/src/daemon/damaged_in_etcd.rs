//! Makes room in etcd for the backup of a cluster whose records there are damaged.

use base64ct::{Base64, Encoding};
use serde_json::json;
use strongroom_store::etcd::EtcdRecord;

use super::Daemon;
use super::machines::open_shared;
use super::opening::Opened;
use super::restoring::SetAside;

impl Daemon {
    /// Moves the records of a cluster from etcd into a file, if the cluster is there and can't be served.
    pub(super) fn take_from_etcd(&self, name: &str, files: &mut SetAside) -> Result<(), String> {
        let Some(stores) = self.stores() else { return Ok(()) };
        if !stores.look()?.clusters.iter().any(|other| other == name) {
            return Ok(());
        }
        let failed =
            |error: &dyn std::fmt::Display| format!("cluster {name} in etcd wasn't replaced: {error}");
        let store = stores.store_of(name).map_err(|error| failed(&error))?;
        let records = store.read_abandoned().map_err(|error| failed(&error))?;
        // Another machine may have repaired it. A repair after this look makes the deletion fail.
        let opened = open_shared(&self.home, &stores, name, &self.keys().root, &self.hsm_clock);
        if !matches!(opened.map_err(|error| failed(&error))?, Opened::Unserved(_)) {
            return Ok(());
        }
        files.keep(&format!("{name}.etcd.jsonl"), &lines(&records)).map_err(|error| failed(&error))?;
        store.discard(&records).map_err(|error| failed(&error))
    }
}

/// Returns a line of JSON for each record, as etcd's HTTP interface takes it.
fn lines(records: &[EtcdRecord]) -> String {
    let line = |record: &EtcdRecord| {
        let [key, value] = [&record.key, &record.value].map(|bytes| Base64::encode_string(bytes));
        json!({"key": key, "value": value}).to_string() + "\n"
    };
    records.iter().map(line).collect()
}
