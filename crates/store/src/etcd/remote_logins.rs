//! Tracks which daemons a logout has to wait for.
//!
//! A client program logs in at one daemon, and receives a *ticket* as proof. A logout is a commit that
//! revokes the ticket. If the program presents its ticket to a different daemon, that is a *remote login*.
//!
//! Each daemon keeps a *list* of its remote logins in etcd. Before a daemon serves such a program, it adds
//! the program to its list, and reads the latest revision in the same transaction. A logout reads all lists
//! after its commit. So either the logout finds the program in the list and waits for the daemon, or the
//! daemon sees the logout's revision and applies it before serving the program.
//!
//! A daemon without a list may serve any ticket, so every logout waits for it. This covers earlier versions
//! of Strongroom, which write no list.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_formats::v2::Presence;

use super::client::*;
use super::keys::{KeyKind, decode};
use super::{DaemonId, EtcdStore};
use crate::{Revision, StoreError};

/// The size of a list, in bits. A list is a bitmap in which several programs can share a bit, so it never
/// grows. A collision only makes a logout wait for a daemon unnecessarily.
const BITMAP_BITS: usize = 4096;
/// How many times writing the list is attempted. An attempt fails if an earlier write has changed the list,
/// but its response was lost.
const MAX_ATTEMPTS: usize = 3;

/// A random ID that a program shares with its forked children.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgramId(pub [u8; 16]);

/// A guard for a registered remote login. As long as the guard exists, the program's logouts wait for this
/// daemon.
#[derive(Debug)]
pub struct RemoteLogin {
    /// The store's revision at the time of the registration. Logouts up to this revision didn't wait for this
    /// daemon, so the daemon must apply the revision before it serves the program.
    pub revision: Revision,
    _registration: Registration,
}

/// The registration of one bit. Once the bit is stored in etcd, the cell holds the store's revision at that
/// time. The bit stays in the list as long as a [`RemoteLogin`] or a waiting thread holds a reference.
type Registration = Arc<OnceLock<Revision>>;

/// This daemon's list of remote logins.
#[derive(Default)]
pub(super) struct RemoteLogins {
    /// The registrations by bit number.
    registrations: Mutex<BTreeMap<usize, Registration>>,
    /// Locked while a thread writes the list. One write also covers the threads that are waiting for this
    /// lock.
    stored: Mutex<StoredList>,
    /// The number of writes that have failed. A waiting thread uses it to notice a failure.
    failures: AtomicU64,
}

/// The state of this daemon's list in etcd.
#[derive(Clone, Copy)]
enum StoredList {
    /// The list was last modified at this etcd revision.
    Written(EtcdRevision),
    /// The list was found missing when the store had this revision, so every later logout waits for this
    /// daemon. The list is never recreated, because a delayed request could then bring back an outdated one.
    Deleted(Revision),
}

impl Default for StoredList {
    fn default() -> Self {
        Self::Written(ABSENT)
    }
}

impl ProgramId {
    /// Returns the number of the program's bit in a list.
    fn bit(self) -> usize {
        usize::from(u16::from_le_bytes([self.0[14], self.0[15]])) % BITMAP_BITS
    }
}

impl RemoteLogins {
    /// Records the etcd revision that wrote the initial, empty list.
    pub(super) fn set_created(&self, mod_revision: EtcdRevision) {
        *self.stored.lock() = StoredList::Written(mod_revision);
    }
}

impl EtcdStore {
    /// Returns the operation that stores this daemon's list with the given `bits` set.
    ///
    /// The value starts with this process's `start_id`. If an earlier version of Strongroom later runs as the
    /// same daemon, it neither updates nor deletes the list. The ID then reveals that the list is outdated.
    pub(super) fn put_remote_logins(&self, bits: impl IntoIterator<Item = usize>) -> Operation {
        let mut bitmap = [0; BITMAP_BITS / 8];
        for bit in bits {
            bitmap[bit / 8] |= 1 << (bit % 8);
        }
        Operation::Put(self.keys.remote_logins(self.daemon), [&self.start_id[..], &bitmap].concat())
    }

    /// Adds `program` to this daemon's list in etcd, unless its bit is already stored.
    pub(super) fn add_remote_login(&self, program: ProgramId) -> Result<RemoteLogin, StoreError> {
        let logins = &self.remote_logins;
        let failures_before = logins.failures.load(Ordering::Acquire);
        let registration = Arc::clone(logins.registrations.lock().entry(program.bit()).or_default());

        if registration.get().is_none() {
            let mut stored = logins.stored.lock();

            // Another thread may have written the list while this thread waited for the lock. If that write
            // failed, give up too, because a second attempt would double this caller's wait.
            if registration.get().is_none()
                && logins.failures.load(Ordering::Acquire) == failures_before
                && let Err(error) = self.write_remote_logins(&mut stored)
            {
                logins.failures.fetch_add(1, Ordering::AcqRel);
                return Err(error);
            }
        }

        let revision =
            *registration.get().ok_or_else(|| StoreError::Etcd("it doesn't respond".to_owned()))?;
        Ok(RemoteLogin { revision, _registration: registration })
    }

    /// Writes a list with exactly the programs that are being served or are waiting to be registered.
    fn write_remote_logins(&self, stored: &mut StoredList) -> Result<(), StoreError> {
        let registrations = {
            let mut registrations = self.remote_logins.registrations.lock();
            // Drop the registrations that only the map still refers to.
            registrations.retain(|_, registration| Arc::strong_count(registration) > 1);
            registrations.clone()
        };

        let revision = self.replace_list(stored, self.put_remote_logins(registrations.keys().copied()))?;
        for registration in registrations.values() {
            // `set` fails if an earlier write already included this registration. It then keeps the revision
            // of that write, as it should.
            let _ = registration.set(revision);
        }
        Ok(())
    }

    /// Replaces the list with `write`, and returns the store's revision at that time. If etcd is full, this
    /// deletes the list instead, so that every logout waits for this daemon.
    fn replace_list(&self, stored: &mut StoredList, mut write: Operation) -> Result<Revision, StoreError> {
        let key = self.keys.remote_logins(self.daemon);
        let reads = [Operation::Get(self.keys.head.clone()), Operation::Get(key.clone())];

        for _ in 0..MAX_ATTEMPTS {
            let expected_revision = match *stored {
                StoredList::Written(mod_revision) => mod_revision,
                StoredList::Deleted(revision) => return Ok(revision),
            };

            // The condition keeps a delayed request from overwriting a list that was written after it.
            let transaction = Transaction {
                when: vec![(key.clone(), expected_revision)],
                then: [write.clone()].into_iter().chain(reads.clone()).collect(),
                otherwise: reads.to_vec(),
                ..Transaction::default()
            };
            let response = match self.client.transact(&transaction) {
                Err(EtcdError::Full) => {
                    write = Operation::Delete(key.clone());
                    continue;
                }
                result => result?,
            };

            let Some(revision) = self.trusted_head_revision(&response) else { break };
            *stored = match response.record(&key) {
                None => StoredList::Deleted(revision),
                Some(list) if list.value.starts_with(&self.start_id) => {
                    StoredList::Written(list.mod_revision)
                }
                // Another process with this daemon's ID has written the list.
                Some(_) => break,
            };
            if response.succeeded || matches!(stored, StoredList::Deleted(_)) {
                return Ok(revision);
            }
        }
        Err(StoreError::Etcd("it doesn't accept this daemon's list of logins from other machines".to_owned()))
    }

    /// Returns the daemons that the logout at `revision` need not wait for, because they haven't registered a
    /// remote login of `program`. Each of them will apply `revision` before it accepts such a login. The
    /// result is empty if etcd doesn't respond.
    pub(super) fn daemons_without_login(&self, program: ProgramId, revision: Revision) -> Vec<DaemonId> {
        let then = vec![
            Operation::Get(self.keys.head.clone()),
            Operation::GetAll(self.keys.presence_prefix.clone()),
            Operation::GetAll(self.keys.remote_logins_prefix.clone()),
        ];
        let Ok(response) = self.client.transact(&Transaction { then, ..Transaction::default() }) else {
            return Vec::new();
        };

        // Don't trust a stale response from before the logout's commit, because it could miss a registration.
        if self.trusted_head_revision(&response).is_none_or(|head| head < revision) {
            return Vec::new();
        }

        let bit = program.bit();
        response
            .records
            .iter()
            .filter_map(|record| self.bitmap_for_presence(&response, record))
            .filter(|(_, bitmap)| bitmap[bit / 8] & (1 << (bit % 8)) == 0)
            .map(|(id, _)| id)
            .collect()
    }

    /// If `record` is the presence of a daemon (the record that shows that it is running), returns the
    /// daemon's ID and its bitmap in `response`. Returns `None` if the daemon's current process hasn't
    /// written a valid list.
    fn bitmap_for_presence<'a>(
        &self,
        response: &'a TxnResponse,
        record: &EtcdRecord,
    ) -> Option<(DaemonId, &'a [u8; BITMAP_BITS / 8])> {
        let KeyKind::Presence(id) = self.keys.kind(&record.key) else { return None };
        let start_id = decode::<Presence>(&record.value).ok()?.start;
        let bitmap = response.record(&self.keys.remote_logins(id))?.value.strip_prefix(&start_id)?;
        Some((id, bitmap.try_into().ok()?))
    }

    /// Returns the store's revision in `response`, or `None` if it is unreadable or comes from another etcd
    /// cluster.
    fn trusted_head_revision(&self, response: &TxnResponse) -> Option<Revision> {
        if response.cluster != self.state.lock().cluster_id {
            return None;
        }
        self.head_revision(response).ok()
    }
}
