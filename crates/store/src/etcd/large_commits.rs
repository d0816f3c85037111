//! Commits that are too large for one transaction of etcd.
//!
//! The writes are first stored in parts, where nobody reads them. Then one transaction makes them valid: it stores where the
//! parts are. From then on the commit is durable, and `load` takes the writes from the parts. At last the writes are put into
//! their places. If the daemon dies before that is complete, the next one to commit does it.

use strongroom_formats::v2::{LargeCommit, Part, PartWrite};

use super::EtcdStore;
use super::client::*;
use super::commits::{BATCH, EtcdWrites, operations};
use super::keys::{decode, encode};
use crate::StoreError;

impl EtcdStore {
    /// Stores writes in parts. Returns the operation that makes them valid.
    pub(super) fn write_parts(&self, writes: EtcdWrites) -> Result<Operation, StoreError> {
        // What an earlier attempt left, which failed before it was valid. A valid one is complete, or this commit fails.
        self.delete_parts()?;
        let id: [u8; 16] = rand::random();
        let prefix = [&self.keys.own_parts[..], &id].concat();
        for (number, writes) in (0u32..).zip(portions(writes)) {
            let part =
                Part { writes: writes.into_iter().map(|(key, value)| PartWrite { key, value }).collect() };
            let key = [&prefix[..], &number.to_be_bytes()].concat();
            let then = vec![Operation::Put(key, encode(&part))];
            self.transact(Transaction { then, ..Transaction::default() })?;
        }
        Ok(Operation::Put(self.keys.large.clone(), encode(&LargeCommit { parts: prefix })))
    }

    /// Puts the writes of a large commit into their places. Several daemons can do that at once.
    pub(super) fn complete_large(&self) -> Result<(), StoreError> {
        let get = vec![Operation::Get(self.keys.large.clone())];
        let answer = self.transact(Transaction { then: get, ..Transaction::default() })?;
        let Some(found) = answer.record(&self.keys.large) else { return Ok(()) };
        let when = vec![(self.keys.large.clone(), found.changed)];
        let large: LargeCommit = decode(&found.value)?;
        let parts = match self.read_all(&large.parts, answer.revision) {
            // Another daemon is completing it as well.
            Err(EtcdError::Compacted) => return Ok(()),
            parts => parts.map_err(|error| Self::unreachable(&error))?,
        };
        for part in parts {
            let writes = decode::<Part>(&part.value)?.writes;
            let writes = writes.into_iter().map(|write| (write.key, write.value)).collect();
            for portion in portions(writes) {
                let transaction =
                    Transaction { when: when.clone(), then: operations(portion), ..Transaction::default() };
                if !self.transact(transaction)?.succeeded {
                    return Ok(());
                }
            }
        }
        let then = vec![Operation::Delete(self.keys.large.clone()), Operation::DeleteAll(large.parts)];
        self.transact(Transaction { when, then, ..Transaction::default() }).map(drop)
    }

    fn delete_parts(&self) -> Result<(), StoreError> {
        let when = vec![(self.keys.large.clone(), 0)];
        let then = vec![Operation::DeleteAll(self.keys.own_parts.clone())];
        self.transact(Transaction { when, then, ..Transaction::default() }).map(drop)
    }
}

/// Divides writes into portions that fit into one transaction each.
fn portions(writes: EtcdWrites) -> Vec<EtcdWrites> {
    let mut portions = vec![EtcdWrites::new()];
    let mut size = 0;
    for (key, value) in writes {
        let len = key.len() + value.as_ref().map_or(0, Vec::len);
        let last = portions.last_mut().expect("there is one from the beginning");
        if !last.is_empty() && (last.len() == BATCH.records || size + len > BATCH.bytes) {
            portions.push(vec![(key, value)]);
            size = len;
        } else {
            last.push((key, value));
            size += len;
        }
    }
    portions
}
