//! Commits that are too large for one etcd transaction.
//!
//! A large commit has three steps:
//!
//! 1. The writes are staged in *parts*, under keys that no reader knows yet.
//! 2. One transaction stores the prefix of those keys in the *large-commit record*. From then on the commit
//!    is durable, and counts as *pending*: `load` overlays the parts on the regular records.
//! 3. The writes are moved to their final keys. If the daemon dies during this step, the next daemon to
//!    commit completes it.

use strongroom_formats::v2::{LargeCommit, Part, PartWrite};

use super::EtcdStore;
use super::client::*;
use super::commits::{TRANSACTION_LIMIT, to_operations};
use super::keys::{decode, encode};
use crate::{StoreError, Write};

impl EtcdStore {
    /// Stages `writes` in parts, and returns the operation that commits them.
    pub(super) fn stage_large_commit(&self, writes: Vec<Write>) -> Result<Operation, StoreError> {
        self.delete_abandoned_parts()?;

        let id: [u8; 16] = rand::random();
        let prefix = [&self.keys.own_part_prefix[..], &id].concat();
        for (number, batch) in (0u32..).zip(TRANSACTION_LIMIT.split(writes)) {
            let writes = batch.into_iter().map(|Write { key, value }| PartWrite { key, value }).collect();
            let key = [&prefix[..], &number.to_be_bytes()].concat();
            let then = vec![Operation::Put(key, encode(&Part { writes }))];
            self.transact(Transaction { then, ..Transaction::default() })?;
        }

        Ok(Operation::Put(self.keys.large_commit.clone(), encode(&LargeCommit { parts: prefix })))
    }

    /// Moves the writes of a pending large commit to their final keys, and deletes its parts. Several daemons
    /// can safely do this at the same time.
    pub(super) fn complete_large_commit(&self) -> Result<(), StoreError> {
        let key = &self.keys.large_commit;
        let response =
            self.transact(Transaction { then: vec![Operation::Get(key.clone())], ..Transaction::default() })?;
        let Some(record) = response.record(key) else { return Ok(()) };
        let prefix = decode::<LargeCommit>(&record.value)?.parts;

        // Give up if etcd has compacted the revision during the read. A pending commit blocks all others, so
        // the daemon that commits next will complete it.
        let Some(parts) = self.read_unless_compacted(&prefix, response.revision)? else { return Ok(()) };

        // Each transaction requires that the commit is still pending. Once another daemon has completed it,
        // these writes could overwrite a later commit.
        let when = vec![(key.clone(), record.mod_revision)];
        for part in parts {
            let writes = decode::<Part>(&part.value)?.writes;
            let writes = writes.into_iter().map(|PartWrite { key, value }| Write { key, value });
            for batch in TRANSACTION_LIMIT.split(writes) {
                let transaction =
                    Transaction { when: when.clone(), then: to_operations(batch), ..Transaction::default() };
                if !self.transact(transaction)?.succeeded {
                    return Ok(());
                }
            }
        }

        let then = vec![Operation::Delete(key.clone()), Operation::DeleteAll(prefix)];
        self.transact(Transaction { when, then, ..Transaction::default() }).map(drop)
    }

    /// Deletes the parts that this daemon staged for earlier commits that failed. Nothing is deleted while a
    /// large commit is pending, because that commit may still need its parts.
    fn delete_abandoned_parts(&self) -> Result<(), StoreError> {
        let when = vec![(self.keys.large_commit.clone(), ABSENT)];
        let then = vec![Operation::DeleteAll(self.keys.own_part_prefix.clone())];
        self.transact(Transaction { when, then, ..Transaction::default() }).map(drop)
    }
}
