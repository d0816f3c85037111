//! Deletes the records of a damaged cluster, so that a backup can take their place.
//!
//! The last commit stays, and the next one continues its numbers. Otherwise the other daemons would take the restored cluster for a
//! sign that etcd has lost what they acknowledged.

use strongroom_formats::v2::Presence;

use super::EtcdStore;
use super::client::*;
use super::keys::{Kind, decode};
use super::load::{SIGN_OF_LIFE, SIGN_OF_LIFE_POLL};
use crate::StoreError;

impl EtcdStore {
    /// Reads everything that etcd has of the cluster, as it's stored. If another daemon may serve the cluster, this waits for some
    /// seconds to see whether it does.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if another daemon serves the cluster, [`StoreError::Etcd`] if etcd doesn't answer.
    pub fn read_abandoned(&self) -> Result<Vec<EtcdRecord>, StoreError> {
        let deadline = self.client.now() + SIGN_OF_LIFE;
        let before = self.ask()?;
        loop {
            let answer = self.ask()?;
            let serving: Vec<_> = answer.records.iter().filter(|record| self.may_serve(record)).collect();
            if serving.iter().any(|presence| !before.records.contains(presence)) {
                return Err(StoreError::Stopped(
                    "another machine still serves it from its memory, with the latest changes: run `strongroom backup create`, \
                     `strongroom down` and `strongroom up` there, and then the command that `strongroom status` prints there"
                        .to_owned(),
                ));
            }
            if serving.is_empty() || self.client.now() >= deadline {
                let records = self.read_all(&self.keys.prefix, answer.revision);
                return records.map_err(|error| Self::unreachable(&error));
            }
            self.client.rest(&self.state.signal, self.state.signal.count(), SIGN_OF_LIFE_POLL);
        }
    }

    /// Reads everything that etcd has of the store, as it's stored, whether other daemons use it or not.
    ///
    /// # Errors
    ///
    /// [`StoreError::Etcd`] if etcd doesn't answer.
    pub fn read_raw(&self) -> Result<Vec<EtcdRecord>, StoreError> {
        self.read_all(&self.keys.prefix, self.ask()?.revision).map_err(|error| Self::unreachable(&error))
    }

    /// Deletes the records that [`Self::read_abandoned`] or [`Self::read_raw`] has returned.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if there was a commit since, [`StoreError::Etcd`] if etcd doesn't answer.
    pub fn discard(&self, read: &[EtcdRecord]) -> Result<(), StoreError> {
        let head = read.iter().find(|record| record.key == self.keys.head);
        let transaction = Transaction {
            when: vec![(self.keys.head.clone(), head.map_or(0, |head| head.changed))],
            then: vec![Operation::DeleteAll(self.keys.records()), Operation::Delete(self.keys.large.clone())],
            ..Transaction::default()
        };
        if self.client.transact(&transaction).map_err(|error| Self::unreachable(&error))?.succeeded {
            return Ok(());
        }
        Err(StoreError::Stopped("another machine is changing it: see `strongroom status`".to_owned()))
    }

    /// Returns whether a record is the presence of another daemon that has opened the cluster.
    fn may_serve(&self, record: &EtcdRecord) -> bool {
        matches!(self.keys.kind(&record.key), Kind::Daemon(id) if id != self.daemon)
            && !decode::<Presence>(&record.value).is_ok_and(|presence| presence.is_starting)
    }
}
