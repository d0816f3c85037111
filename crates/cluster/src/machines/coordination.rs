//! The operations with which the daemon coordinates a cluster with other machines: finding out whether there
//! are any, sharing scheduled backups, and recovering after etcd has lost changes.

use crate::commit::draft::Draft;
use crate::records::keys::{BACKUP, HANDLES, START_COUNT};
use crate::{Cluster, ClusterError};

/// How many handles are skipped after etcd has lost changes. This is more than a cluster assigns between two
/// snapshots of etcd.
const SKIPPED_HANDLES: u64 = 1 << 32;
/// How many start numbers are skipped after etcd has lost changes. This is more than the number of times that
/// a cluster and its nodes start between two snapshots of etcd.
const SKIPPED_STARTS: u64 = 1000;

impl Cluster {
    /// Returns whether other machines can serve the cluster, because its store is in etcd.
    pub fn is_shared(&self) -> bool {
        self.coordinator.is_shared()
    }

    /// Returns whether another machine is currently serving the cluster.
    pub fn has_other_machines(&self) -> bool {
        let store = self.coordinator.store();
        store.shared().is_some_and(|shared| shared.others().iter().any(|other| other.is_reachable))
    }

    /// Returns the error message if this machine has stopped serving the cluster, and needs an operator's
    /// intervention.
    pub fn stopped(&self) -> Option<String> {
        self.coordinator.store().shared()?.stopped().map(|error| error.to_string())
    }

    /// Claims a scheduled backup for this machine, so that only one machine creates it. Returns `false` if a
    /// machine has already claimed one within `interval` seconds of `now`. For a cluster in a local store,
    /// the claim always succeeds.
    ///
    /// # Errors
    ///
    /// Fails if the claim can't be committed.
    pub fn claim_backup(&self, now: u64, interval: u64) -> Result<bool, ClusterError> {
        if !self.is_shared() {
            return Ok(true);
        }

        // A machine claims a backup by committing the time to `last_backup`. Read that time first, so that
        // most calls return without a commit.
        let is_recent = |last_backup: u64| now.abs_diff(last_backup) < interval;
        if is_recent(self.coordinator.registers.read().last_backup) {
            return Ok(false);
        }

        self.coordinator.change_registers_returning(|registers| {
            // Another machine may have claimed the backup since the first check.
            if is_recent(registers.last_backup) {
                return Ok((Draft::default(), false));
            }
            Ok((Draft::set_register(BACKUP, &now)?, true))
        })
    }

    /// Skips the token objects' handles that lost changes may have assigned. Also skips the start numbers,
    /// which are part of the handles of session objects. Call this after an operator has accepted an older
    /// state of the store, so that no handle is assigned twice.
    ///
    /// # Errors
    ///
    /// Fails if the commit fails.
    pub fn skip_numbers(&self) -> Result<(), ClusterError> {
        self.coordinator.change_registers(|registers| {
            Draft::set_register(HANDLES, &(registers.next_free_handle + SKIPPED_HANDLES))?
                .with_register(START_COUNT, &(registers.start_count + SKIPPED_STARTS))
        })?;

        self.coordinator.discard_reserved_handles();
        Ok(())
    }
}
