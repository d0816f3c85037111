//! Deletes the records of a corrupt store in etcd, so that a backup can be restored in their place.
//!
//! The *head* record, which holds the store's revision, is kept. If the revision started over, the other
//! daemons would conclude that etcd has lost changes that they have acknowledged.

use strongroom_formats::v2::Presence;

use super::EtcdStore;
use super::client::*;
use super::keys::{KeyKind, decode};
use super::takeover::{LIVENESS_POLL_INTERVAL, LIVENESS_TIMEOUT};
use crate::StoreError;

impl EtcdStore {
    /// Reads all of the store's raw records from etcd, after checking that no other daemon is serving the
    /// store. That check can take several seconds.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if another daemon is serving the store, or [`StoreError::Etcd`] if etcd
    /// doesn't respond.
    pub fn read_abandoned(&self) -> Result<Vec<EtcdRecord>, StoreError> {
        let deadline = self.client.now() + LIVENESS_TIMEOUT;
        let initial = self.read_metadata()?;

        loop {
            let response = self.read_metadata()?;
            let presences: Vec<_> =
                response.records.iter().filter(|record| self.is_peer_presence(record)).collect();

            // A running daemon regularly rewrites its *presence* record. So a presence that has changed since
            // the first read shows that its daemon is alive.
            if presences.iter().any(|presence| !initial.records.contains(presence)) {
                return Err(StoreError::Stopped(
                    "another machine still serves it from memory, with the latest changes: on that machine, \
                     run `strongroom backup create`, `strongroom down` and `strongroom up`, and then the \
                     command that `strongroom status` prints"
                        .to_owned(),
                ));
            }

            if presences.is_empty() || self.client.now() >= deadline {
                return Ok(self.read_all(&self.keys.prefix, response.revision)?);
            }
            self.sleep(LIVENESS_POLL_INTERVAL);
        }
    }

    /// Reads all of the store's raw records from etcd, even if other daemons are using the store.
    ///
    /// # Errors
    ///
    /// [`StoreError::Etcd`] if etcd doesn't respond.
    pub fn read_raw(&self) -> Result<Vec<EtcdRecord>, StoreError> {
        let revision = self.read_metadata()?.revision;
        Ok(self.read_all(&self.keys.prefix, revision)?)
    }

    /// Deletes the store's data records, provided that there has been no commit since
    /// [`Self::read_abandoned`] or [`Self::read_raw`] returned `records`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if there has been a commit, or [`StoreError::Etcd`] if etcd doesn't respond.
    pub fn discard(&self, records: &[EtcdRecord]) -> Result<(), StoreError> {
        let head = records.iter().find(|record| record.key == self.keys.head);
        let response = self.transact(Transaction {
            when: vec![(self.keys.head.clone(), head.map_or(ABSENT, |head| head.mod_revision))],
            then: vec![
                Operation::DeleteAll(self.keys.record_prefix()),
                Operation::Delete(self.keys.large_commit.clone()),
            ],
            ..Transaction::default()
        })?;

        if !response.succeeded {
            return Err(StoreError::Stopped(
                "another machine is changing it: see `strongroom status`".to_owned(),
            ));
        }
        Ok(())
    }

    /// Returns whether `record` is the presence of another daemon. A daemon that is known to be still
    /// starting doesn't count, because it isn't serving the store.
    fn is_peer_presence(&self, record: &EtcdRecord) -> bool {
        matches!(self.keys.kind(&record.key), KeyKind::Presence(id) if id != self.daemon)
            && !decode::<Presence>(&record.value).is_ok_and(|presence| presence.is_starting)
    }
}
