//! Opening and loading the store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use strongroom_formats::v2::{Fence, Head, LargeCommit, Part, Presence};

use super::EtcdStore;
use super::client::*;
use super::heartbeat::{SILENT_AFTER, WRITE_EVERY};
use super::keys::{Kind, decode, encode};
use super::state::{Position, Reporter};
use crate::{Revision, Snapshot, StoreError};

/// How often opening or loading is tried again, if etcd changes meanwhile.
const ATTEMPTS: usize = 20;
/// The time after which a daemon that runs has certainly written its presence, and another doesn't answer any more.
pub(super) const SIGN_OF_LIFE: Duration = WRITE_EVERY.saturating_add(SILENT_AFTER);
/// The longest pause between two looks at the other daemons during [`SIGN_OF_LIFE`].
pub(super) const SIGN_OF_LIFE_POLL: Duration = Duration::from_millis(500);

impl EtcdStore {
    /// Takes over from the last process with this daemon's id, after it has checked that there is none any more.
    pub(super) fn take_over(&self) -> Result<(), StoreError> {
        for _ in 0..ATTEMPTS {
            let (verified, acknowledged) = self.verify_memo()?;
            self.check_no_copy_runs(&verified)?;

            let last = acknowledged.and_then(|acknowledged| self.find_checkpoint(&verified, acknowledged));
            let loss = verified.changed(&self.keys.loss);
            let mut then = vec![
                Operation::Put(
                    self.keys.fence.clone(),
                    encode(&Fence { start: self.start, commit: [0; 16] }),
                ),
                // The others needn't wait for this daemon yet, but it waits for them.
                Operation::Put(self.keys.own.clone(), encode(&self.presence(0, true))),
                self.put_guests([]),
                self.put_checkpoint(),
            ];
            then.extend(self.delete_old_checkpoints(&verified, last));
            let answer = self.transact(Transaction {
                when: vec![(self.keys.loss.clone(), loss)],
                not_before: Vec::from_iter(last.map(|last| (last.key.clone(), last.changed))),
                then,
                ..Transaction::default()
            })?;

            if answer.succeeded {
                if acknowledged.is_some_and(|known| known.start.is_none() && known.revision > 0) {
                    tracing::warn!(
                        "an earlier version left no checkpoint in etcd, so only revisions were compared"
                    );
                }
                self.note_start(&answer, loss, acknowledged.map_or(0, |acknowledged| acknowledged.revision));
                return Ok(());
            }
        }
        Err(StoreError::Etcd("other daemons keep it busy; nothing was changed".to_owned()))
    }

    /// Checks that no daemon runs from a copy of the home directory. No other process has this one's place.
    fn check_no_copy_runs(&self, answer: &TxnResponse) -> Result<(), StoreError> {
        let own = answer.record(&self.keys.own);
        let presence = own.and_then(|record| decode::<Presence>(&record.value).ok());
        if presence.is_none_or(|presence| presence.place == self.place) {
            return Ok(());
        }

        let deadline = self.client.now() + SIGN_OF_LIFE;
        while self.client.now() < deadline {
            self.client.rest(&self.state.signal, self.state.signal.count(), SIGN_OF_LIFE_POLL);
            if self.ask()?.record(&self.keys.own).is_some_and(|now| Some(now) != own) {
                return Err(StoreError::Stopped(format!(
                    "another daemon with the id {} runs, probably from a copy of this home directory: stop one of them; \
                     to add a machine, use `strongroom join` with a new home directory",
                    self.daemon
                )));
            }
        }
        Ok(())
    }

    /// Records the transaction that took over. `revision` is what earlier starts have acknowledged.
    fn note_start(&self, answer: &TxnResponse, loss: EtcdRevision, revision: Revision) {
        self.guests.begin(answer.revision);
        {
            let mut inner = self.state.lock();
            inner.loss = loss;
            inner.newest = answer.revision;
            inner.fence = answer.revision;
            inner.presence = answer.revision;
            inner.began = answer.revision;
            inner.cluster = answer.cluster;
        }

        // The memo's checkpoint is still valid if this fails.
        if let Err(error) = self.note_checkpoint(answer.revision, revision) {
            tracing::warn!("{error}");
        }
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
            Operation::GetAll(self.keys.checkpoints.clone()),
        ];
        self.transact(Transaction { then, ..Transaction::default() })
    }

    pub(super) fn load_all(&self) -> Result<Snapshot, StoreError> {
        let mut problem = EtcdError::Compacted;
        for _ in 0..ATTEMPTS {
            let checkpoint = self.state.lock().checkpoint;
            let answer = self.ask()?;
            if !self.continues_history(&answer, checkpoint)? {
                continue;
            }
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
