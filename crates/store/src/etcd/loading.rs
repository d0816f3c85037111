//! Opening and loading the store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use strongroom_formats::v2::{Fence, Head, LargeCommit, Part, Presence};

use super::client::*;
use super::keys::{Kind, Loss, decode, encode};
use super::others::{SILENT_AFTER, WRITE_EVERY};
use super::state::{Position, Reporter};
use super::{Acknowledged, EtcdStore};
use crate::{Snapshot, StoreError};

/// How often loading is tried again, if etcd deletes its history meanwhile.
const ATTEMPTS: usize = 20;
/// The time after which a daemon that runs has certainly written its presence, and another doesn't answer any more.
pub(super) const SIGN_OF_LIFE: Duration = WRITE_EVERY.saturating_add(SILENT_AFTER);
/// The longest pause between two looks at the other daemons during [`SIGN_OF_LIFE`].
pub(super) const SIGN_OF_LIFE_POLL: Duration = Duration::from_millis(500);

impl EtcdStore {
    /// Takes over from the last process with this daemon's id, after it has checked that there is none any more.
    pub(super) fn take_over(&self) -> Result<(), StoreError> {
        let answer = self.ask()?;
        let acknowledged = self.memo.lock().read()?;
        if let Some(acknowledged) = acknowledged {
            self.check_acknowledged(&answer, acknowledged)?;
            if self.has_loss(&answer) {
                return Err(StoreError::Stopped(LOSS_ELSEWHERE.to_owned()));
            }
        }
        let present = |answer: &TxnResponse| {
            let record = answer.record(&self.keys.own)?;
            Some((record.changed, decode::<Presence>(&record.value).ok()?))
        };
        // While this process has its place, no other has. But the home directory may have been copied, and the copy may run.
        if let Some((changed, presence)) = present(&answer)
            && presence.place != self.place
        {
            let deadline = self.client.now() + SIGN_OF_LIFE;
            while self.client.now() < deadline {
                self.client.rest(&self.state.signal, self.state.signal.count(), SIGN_OF_LIFE_POLL);
                if present(&self.ask()?).is_some_and(|(now, _)| now != changed) {
                    return Err(StoreError::Stopped(format!(
                        "another daemon with the id {} runs, probably from a copy of this home directory: stop one of them; \
                         to add a machine, use `strongroom join` with a new home directory",
                        self.daemon
                    )));
                }
            }
        }
        let fence = Fence { start: self.start, commit: [0; 16] };
        let mut then = vec![
            Operation::Put(self.keys.fence.clone(), encode(&fence)),
            // The others needn't wait for this daemon yet, but it waits for them.
            Operation::Put(self.keys.own.clone(), encode(&self.presence(0, true))),
            self.put_guests([]),
        ];
        if acknowledged.is_none() {
            // Daemons that still know of lost changes no longer stop the others.
            then.push(Operation::Put(self.keys.loss.clone(), Loss::Accepted.value()));
        }
        then.push(Operation::Get(self.keys.loss.clone()));
        let transaction = Transaction { then, ..Transaction::default() };
        let answer = self.client.transact(&transaction).map_err(|error| Self::unreachable(&error))?;
        self.guests.begin(answer.revision);
        let mut inner = self.state.lock();
        inner.loss = answer.record(&self.keys.loss).map_or(0, |record| record.changed);
        inner.newest = answer.revision;
        inner.fence = answer.revision;
        inner.presence = answer.revision;
        inner.began = answer.revision;
        inner.cluster = answer.cluster;
        Ok(())
    }

    /// Reads everything but the records.
    pub(super) fn ask(&self) -> Result<TxnResponse, StoreError> {
        let get = |key: &Vec<u8>| Operation::Get(key.clone());
        let then = vec![
            get(&self.keys.head),
            get(&self.keys.large),
            get(&self.keys.fence),
            get(&self.keys.loss),
            Operation::GetAll(self.keys.daemons.clone()),
        ];
        let transaction = Transaction { then, ..Transaction::default() };
        self.client.transact(&transaction).map_err(|error| Self::unreachable(&error))
    }

    /// Returns whether a daemon has told that etcd lacks something.
    pub(super) fn has_loss(&self, answer: &TxnResponse) -> bool {
        answer.record(&self.keys.loss).is_some_and(|record| Loss::is_noticed(&record.value))
    }

    /// Checks that etcd has what this daemon has acknowledged.
    fn check_acknowledged(&self, answer: &TxnResponse, acknowledged: Acknowledged) -> Result<(), StoreError> {
        let Acknowledged { cluster, etcd, revision } = acknowledged;
        let head = answer.record(&self.keys.head).map(|record| decode::<Head>(&record.value)).transpose()?;
        let has = head.map_or(0, |head| head.revision);
        let problem = if answer.cluster != cluster {
            "it isn't the etcd cluster that this daemon has used".to_owned()
        } else if has < revision || answer.revision < etcd {
            format!("it has revision {has} of the cluster, but revision {revision} was acknowledged")
        } else {
            return Ok(());
        };
        Err(StoreError::Stopped(format!(
            "etcd was replaced, or restored from a snapshot: {problem}; {REMEDY}"
        )))
    }

    pub(super) fn load_all(&self) -> Result<Snapshot, StoreError> {
        let mut problem = EtcdError::Compacted;
        for _ in 0..ATTEMPTS {
            let answer = self.ask()?;
            match self.records_at(&answer)? {
                Ok(snapshot) => return Ok(snapshot),
                Err(EtcdError::Compacted) => {}
                Err(error) => {
                    problem = error;
                    break;
                }
            }
        }
        Err(Self::unreachable(&problem))
    }

    fn records_at(&self, answer: &TxnResponse) -> Result<Result<Snapshot, EtcdError>, StoreError> {
        let at = answer.revision;
        let found = match self.read_all(&self.keys.records(), at) {
            Err(error) => return Ok(Err(error)),
            Ok(found) => found,
        };
        let mut records: BTreeMap<_, _> =
            found.into_iter().map(|record| (record.key, record.value)).collect();
        // Nobody has put the writes of a large commit into their places yet.
        if let Some(large) = answer.record(&self.keys.large) {
            let parts = match self.read_all(&decode::<LargeCommit>(&large.value)?.parts, at) {
                Err(error) => return Ok(Err(error)),
                Ok(parts) => parts,
            };
            for part in parts {
                for write in decode::<Part>(&part.value)?.writes {
                    match write.value {
                        Some(value) => records.insert(write.key, value),
                        None => records.remove(&write.key),
                    };
                }
            }
        }
        let head = answer.record(&self.keys.head);
        let revision =
            head.map(|record| decode::<Head>(&record.value)).transpose()?.map_or(0, |head| head.revision);
        let mut plain = Vec::with_capacity(records.len());
        for (key, value) in records {
            plain.push((self.plain_key(&key)?, value));
        }
        plain.sort_unstable();
        self.watch_from(answer, Position { revision, changed: head.map_or(0, |record| record.changed) });
        Ok(Ok(Snapshot { revision, records: plain }))
    }

    /// Reads all records whose keys begin so, as they were at a revision.
    pub(super) fn read_all(&self, prefix: &[u8], at: EtcdRevision) -> Result<Vec<EtcdRecord>, EtcdError> {
        let mut records: Vec<EtcdRecord> = Vec::new();
        loop {
            let page = self.client.page(prefix, records.last().map(|last| last.key.as_slice()), at)?;
            if page.is_empty() {
                return Ok(records);
            }
            records.extend(page);
        }
    }

    fn watch_from(&self, answer: &TxnResponse, head: Position) {
        let watch = {
            let mut inner = self.state.lock();
            let now = self.client.now();
            self.state.note_daemons(&mut inner, &answer.records, now);
            self.state.begin(&mut inner, head)
        };
        let reporter = Reporter { state: Arc::clone(&self.state), watch, client: Arc::clone(&self.client) };
        // The old watch ends first.
        let mut present = self.watch.lock();
        *present = None;
        *present = Some(self.client.watch(&self.keys.prefix, answer.revision + 1, Arc::new(reporter)));
    }

    /// Decrypts the key of a record.
    pub(super) fn plain_key(&self, key: &[u8]) -> Result<Vec<u8>, StoreError> {
        let encrypted = match self.keys.kind(key) {
            Kind::Record(encrypted) => encrypted,
            _ => &[],
        };
        self.cipher.decrypt(encrypted).ok_or_else(|| StoreError::Damaged {
            file: "etcd".into(),
            what: "it has a record that this cluster didn't write".to_owned(),
            remedy: "restore a snapshot of etcd".to_owned(),
        })
    }
}

pub(super) const REMEDY: &str =
    "nothing was changed; follow `docs/guides/several-machines.md`, \"If etcd was restored from a snapshot\"";
pub(super) const LOSS_ELSEWHERE: &str = "etcd was restored from an older snapshot, and lacks changes that another machine has \
     acknowledged: follow `docs/guides/several-machines.md`, \"If etcd was restored from a snapshot\"";
