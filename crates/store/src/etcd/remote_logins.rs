//! Which daemons a logout has to wait for.
//!
//! A daemon's *guests* are the programs that show it a ticket of another daemon. Before it serves a guest, it adds the guest to a
//! list in etcd, and reads the last revision in the same transaction. A logout reads the lists after its commit. So either the
//! logout finds the guest and waits for the daemon, or the daemon finds the logout and applies it first.
//!
//! A daemon without a list may serve any ticket, so each logout waits for it. Earlier versions have no list.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use strongroom_formats::v2::{Head, Presence};

use super::client::*;
use super::keys::{Kind, decode};
use super::{DaemonId, EtcdStore};
use crate::{Revision, StoreError};

/// The number of bits in a list. Programs share them, so that a list never grows. That can only make a logout wait.
const BITS: usize = 4096;
/// How often a write is repeated because an earlier one without an answer was carried out.
const ATTEMPTS: usize = 3;

/// Identifies a program and its forks. The bytes are random.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProgramId(pub [u8; 16]);

/// A program whose logouts wait for this daemon, at least until this is dropped.
#[derive(Debug)]
pub struct Guest {
    /// The revision that has all logouts that don't wait. The daemon must apply it before it serves the program.
    pub revision: Revision,
    _entry: Entry,
}

/// A bit of the list, with the revision that etcd had when it was written.
type Entry = Arc<OnceLock<Revision>>;

/// The guests of this daemon.
#[derive(Default)]
pub(super) struct GuestList {
    entries: Mutex<BTreeMap<usize, Entry>>,
    /// Locked while a thread writes the list, also for those that wait.
    stored: Mutex<Stored>,
    /// The number of writes that have failed.
    failures: AtomicU64,
}

/// The state of the list in etcd.
#[derive(Clone, Copy)]
enum Stored {
    /// This revision of etcd changed it last.
    Written(EtcdRevision),
    /// It was missing at this revision. It's not written again, since a late write could then bring back an old list.
    Deleted(Revision),
}

impl Default for Stored {
    fn default() -> Self {
        Self::Written(0)
    }
}

impl ProgramId {
    fn bit(self) -> usize {
        usize::from(u16::from_le_bytes([self.0[14], self.0[15]])) % BITS
    }
}

impl GuestList {
    /// Records the revision of etcd that wrote the first list.
    pub(super) fn begin(&self, changed: EtcdRevision) {
        *self.stored.lock() = Stored::Written(changed);
    }
}

impl EtcdStore {
    /// Returns the write of this daemon's list. It begins with the start, since an earlier version may start later and leave it.
    pub(super) fn put_guests(&self, bits: impl IntoIterator<Item = usize>) -> Operation {
        let mut list = [0; BITS / 8];
        bits.into_iter().for_each(|bit| list[bit / 8] |= 1 << (bit % 8));
        Operation::Put(self.keys.guests(self.daemon), [&self.start[..], &list].concat())
    }

    /// Adds a program to this daemon's list, unless it's there.
    pub(super) fn add_guest(&self, program: ProgramId) -> Result<Guest, StoreError> {
        let failures = self.guests.failures.load(Ordering::Acquire);
        let entry = Arc::clone(self.guests.entries.lock().entry(program.bit()).or_default());
        if entry.get().is_none() {
            let mut stored = self.guests.stored.lock();
            // If the write that this thread has waited for has failed, another one would double its wait.
            if entry.get().is_none() && self.guests.failures.load(Ordering::Acquire) == failures {
                self.write_guests(&mut stored).inspect_err(|_| {
                    self.guests.failures.fetch_add(1, Ordering::AcqRel);
                })?;
            }
        }
        let revision = *entry.get().ok_or_else(|| StoreError::Etcd("it doesn't answer".to_owned()))?;
        Ok(Guest { revision, _entry: entry })
    }

    /// Writes all guests that are served or wait, and no others.
    fn write_guests(&self, stored: &mut Stored) -> Result<(), StoreError> {
        let entries = {
            let mut entries = self.guests.entries.lock();
            entries.retain(|_, entry| Arc::strong_count(entry) > 1);
            entries.clone()
        };
        let revision = self.replace_guests(stored, self.put_guests(entries.keys().copied()))?;
        entries.values().for_each(|entry| _ = entry.set(revision));
        Ok(())
    }

    /// Replaces the list, or deletes it if etcd is full. Returns the last revision at that time.
    fn replace_guests(&self, stored: &mut Stored, mut write: Operation) -> Result<Revision, StoreError> {
        let key = self.keys.guests(self.daemon);
        let reads = [Operation::Get(self.keys.head.clone()), Operation::Get(key.clone())];
        for _ in 0..ATTEMPTS {
            let known = match *stored {
                Stored::Written(known) => known,
                Stored::Deleted(revision) => return Ok(revision),
            };
            // A request can reach etcd after later ones. Then it must not replace their list.
            let transaction = Transaction {
                when: vec![(key.clone(), known)],
                then: [write.clone()].into_iter().chain(reads.clone()).collect(),
                otherwise: reads.to_vec(),
                ..Transaction::default()
            };
            let answer = match self.client.transact(&transaction) {
                Err(EtcdError::Full) => {
                    write = Operation::Delete(key.clone());
                    continue;
                }
                answer => answer.map_err(|error| Self::unreachable(&error))?,
            };
            let Some(revision) = self.last_revision(&answer) else { break };
            match answer.record(&key) {
                None => *stored = Stored::Deleted(revision),
                Some(list) if list.value.starts_with(&self.start) => *stored = Stored::Written(list.changed),
                Some(_) => break,
            }
            if answer.succeeded || matches!(stored, Stored::Deleted(_)) {
                return Ok(revision);
            }
        }
        Err(StoreError::Etcd("it doesn't accept the list of this daemon's guests".to_owned()))
    }

    /// Returns the daemons that certainly apply a revision before they serve a program with another daemon's ticket. Returns none
    /// if etcd doesn't answer.
    pub(super) fn strangers_to(&self, program: ProgramId, revision: Revision) -> Vec<DaemonId> {
        let then = vec![
            Operation::Get(self.keys.head.clone()),
            Operation::GetAll(self.keys.daemons.clone()),
            Operation::GetAll(self.keys.all_guests.clone()),
        ];
        let answer = self.client.transact(&Transaction { then, ..Transaction::default() }).ok();
        // Some versions of etcd can answer from before the commit.
        let Some(answer) = answer.filter(|answer| self.last_revision(answer) >= Some(revision)) else {
            return Vec::new();
        };
        let bit = program.bit();
        let stranger = |record: &EtcdRecord| {
            let Kind::Daemon(id) = self.keys.kind(&record.key) else { return None };
            let start = decode::<Presence>(&record.value).ok()?.start;
            let list = answer.record(&self.keys.guests(id))?.value.strip_prefix(&start)?;
            (list.len() == BITS / 8 && list[bit / 8] & (1 << (bit % 8)) == 0).then_some(id)
        };
        answer.records.iter().filter_map(stranger).collect()
    }

    /// Returns the revision of the last commit in an answer; `None` if it can't be read, or comes from another etcd.
    fn last_revision(&self, answer: &TxnResponse) -> Option<Revision> {
        if answer.cluster != self.state.lock().cluster {
            return None;
        }
        let Some(head) = answer.record(&self.keys.head) else { return Some(0) };
        decode::<Head>(&head.value).ok().map(|head| head.revision)
    }
}
