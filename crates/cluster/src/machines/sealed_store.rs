//! Encrypts the records of another component for a store that others can read and change, such as one in etcd.
//!
//! Each commit also writes the fingerprint of all records, as a cluster's commits do. It reveals records that were replaced, removed
//! or added without the key.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_crypto::seal::SealingKey;
use strongroom_store::etcd::{DaemonId, OtherDaemon, ProgramId, RemoteLogin};
use strongroom_store::{
    BatchLimit, Commit, Events, Revision, SharedStore, Snapshot, Store, StoreError, Write,
};

use crate::records::codec::Persistent;
use crate::records::sealer::{Fingerprint, RecordSealer};

/// The key of the fingerprint. No component uses it.
const STATE: &[u8] = &[0];
/// Each store has its own key, so all have the same serial number.
const SERIAL: &str = "0000000000000000";

/// A store that encrypts all records in another.
pub struct SealedStore {
    store: Arc<dyn Store>,
    name: &'static str,
    sealer: RecordSealer,
    known: Mutex<Known>,
}

/// The state that the next commit builds on.
#[derive(Default)]
struct Known {
    versions: HashMap<Vec<u8>, Revision>,
    fingerprint: Fingerprint,
}

impl SealedStore {
    /// Encrypts what is in a store. Each name has its own key, which is derived from `root`.
    pub fn new(store: Arc<dyn Store>, name: &'static str, root: &SealingKey) -> Self {
        let key = root.derive(&format!("records of {name}"));
        Self { store, name, sealer: RecordSealer::new(SERIAL, &key), known: Mutex::default() }
    }

    /// Fills a store whose damaged records were discarded. The fingerprint comes last, so the store counts as
    /// damaged until it's complete. Other daemons then load it again.
    ///
    /// # Errors
    ///
    /// Those of the store.
    pub fn refill(self, content: Snapshot) -> Result<(), StoreError> {
        let (mut revision, mut fingerprint) = (self.store.load()?.revision, Fingerprint::default());
        let version = revision + 1;
        let sealed = content.records.into_iter().map(|(key, value)| {
            fingerprint.add(self.sealer.mark(&key, version));
            Write { value: Some(self.sealer.seal(&key, version, &value)), key }
        });
        for batch in self.store.batch_limit().split(sealed) {
            revision = self.store.commit(revision, &[batch])?;
        }
        let last = content.revision.max(revision + 1);
        let state = self.sealer.seal(STATE, last, &fingerprint.encode());
        self.store.copy(revision, vec![Write { key: STATE.to_owned(), value: Some(state) }], last)
    }

    fn damaged(&self) -> StoreError {
        StoreError::Damaged {
            file: "etcd".into(),
            what: format!("the records of {} were changed by another program, or are incomplete", self.name),
            hint: "restart the daemon, and follow the advice of `strongroom status`".to_owned(),
        }
    }

    /// Encrypts a commit, and passes it to `write`.
    fn write<T>(
        &self,
        writes: &[Write],
        revision: Revision,
        write: impl FnOnce(Vec<Write>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut known = self.known.lock();
        let last: BTreeMap<_, _> = writes.iter().map(|write| (&write.key, &write.value)).collect();
        let mut fingerprint = known.fingerprint.clone();
        let mut sealed = Vec::with_capacity(last.len() + 1);
        for (key, value) in &last {
            if let Some(old) = known.versions.get(*key) {
                fingerprint.remove(self.sealer.mark(key, *old));
            }
            let value = value.as_ref().map(|value| {
                fingerprint.add(self.sealer.mark(key, revision));
                self.sealer.seal(key, revision, value)
            });
            sealed.push(Write { key: (*key).clone(), value });
        }
        let state = self.sealer.seal(STATE, revision, &fingerprint.encode());
        sealed.push(Write { key: STATE.to_owned(), value: Some(state) });
        let done = write(sealed)?;
        known.fingerprint = fingerprint;
        for (key, value) in last {
            known.note(key.clone(), value.is_some().then_some(revision));
        }
        Ok(done)
    }

    /// Decrypts a commit of another daemon. Returns `None` if it doesn't lead to the state that the other daemon had.
    fn receive(&self, known: &mut Known, commit: Commit) -> Option<Commit> {
        let (mut writes, mut state) = (Vec::with_capacity(commit.writes.len()), None);
        for Write { key, value } in commit.writes {
            let opened = value.map(|value| self.sealer.open(&key, &value)).transpose().ok()?;
            if key == STATE {
                state = opened;
                continue;
            }
            if let Some(old) = known.versions.get(&key) {
                known.fingerprint.remove(self.sealer.mark(&key, *old));
            }
            let version = opened.as_ref().map(|opened| opened.version);
            if let Some(version) = version {
                known.fingerprint.add(self.sealer.mark(&key, version));
            }
            known.note(key.clone(), version);
            writes.push(Write { key, value: opened.map(|opened| opened.plain.to_vec()) });
        }
        let state = state.filter(|state| state.version == commit.revision)?;
        let is_same = Fingerprint::decode(state.format, &state.plain).ok()? == known.fingerprint;
        is_same.then_some(Commit { revision: commit.revision, writes })
    }

    fn inner(&self) -> &dyn SharedStore {
        self.store.shared().expect("only `shared` gives access to this")
    }
}

impl Known {
    fn note(&mut self, key: Vec<u8>, version: Option<Revision>) {
        match version {
            Some(version) => self.versions.insert(key, version),
            None => self.versions.remove(&key),
        };
    }
}

impl Store for SealedStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let snapshot = self.store.load()?;
        let (mut known, mut state) = (Known::default(), None);
        let mut records = Vec::with_capacity(snapshot.records.len());
        for (key, value) in snapshot.records {
            let opened = self.sealer.open(&key, &value).map_err(|_| self.damaged())?;
            if key == STATE {
                state = Some(opened);
                continue;
            }
            known.fingerprint.add(self.sealer.mark(&key, opened.version));
            known.note(key.clone(), Some(opened.version));
            records.push((key, opened.plain.to_vec()));
        }
        let is_complete = match state {
            None => snapshot.revision == 0 && records.is_empty(),
            Some(state) => {
                state.version == snapshot.revision
                    && Fingerprint::decode(state.format, &state.plain).ok() == Some(known.fingerprint.clone())
            }
        };
        if !is_complete {
            return Err(self.damaged());
        }
        *self.known.lock() = known;
        Ok(Snapshot { revision: snapshot.revision, records })
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        if changes.is_empty() {
            return self.store.commit(base, changes);
        }
        let revision = base + changes.len() as u64;
        self.write(&changes.concat(), revision, |sealed| {
            let mut all = vec![Vec::new(); changes.len() - 1];
            all.push(sealed);
            self.store.commit(base, &all)
        })
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.write(&writes, revision, |sealed| self.store.copy(base, sealed, revision))
    }

    fn shared(&self) -> Option<&dyn SharedStore> {
        self.store.shared().map(|_| self as &dyn SharedStore)
    }

    fn batch_limit(&self) -> BatchLimit {
        self.store.batch_limit()
    }
}

impl SharedStore for SealedStore {
    fn take_events(&self) -> Result<Events, StoreError> {
        let Events::Commits(commits) = self.inner().take_events()? else { return Ok(Events::Reload) };
        let mut known = self.known.lock();
        let opened = commits.into_iter().map(|commit| self.receive(&mut known, commit));
        Ok(opened.collect::<Option<_>>().map_or(Events::Reload, Events::Commits))
    }

    fn daemon(&self) -> DaemonId {
        self.inner().daemon()
    }

    fn machine(&self) -> &str {
        self.inner().machine()
    }

    fn has_events(&self) -> bool {
        self.inner().has_events()
    }

    fn wait(&self, limit: Duration) {
        self.inner().wait(limit);
    }

    fn wait_for(&self, revision: Revision, limit: Duration) {
        self.inner().wait_for(revision, limit);
    }

    fn set_applied(&self, revision: Revision) {
        self.inner().set_applied(revision);
    }

    fn heartbeat(&self, now: bool) {
        self.inner().heartbeat(now);
    }

    fn compare_clocks(&self) -> Result<(), StoreError> {
        self.inner().compare_clocks()
    }

    fn is_current(&self) -> bool {
        self.inner().is_current()
    }

    fn sync(&self, revision: Revision) {
        self.inner().sync(revision);
    }

    fn register_remote_login(&self, program: ProgramId) -> Result<RemoteLogin, StoreError> {
        self.inner().register_remote_login(program)
    }

    fn sync_logout(&self, revision: Revision, program: ProgramId, issuer: DaemonId) {
        self.inner().sync_logout(revision, program, issuer);
    }

    fn others(&self) -> Vec<OtherDaemon> {
        self.inner().others()
    }

    fn set_nodes(&self, nodes: Vec<u8>) {
        self.inner().set_nodes(nodes);
    }

    fn leave(&self) {
        self.inner().leave();
    }

    fn stopped(&self) -> Option<StoreError> {
        self.inner().stopped()
    }
}

#[cfg(test)]
mod tests {
    use strongroom_store::MemoryStore;

    use super::*;

    fn put(key: &str, value: Option<&str>) -> Write {
        Write { key: key.into(), value: value.map(Into::into) }
    }

    #[test]
    fn records_come_back_and_changes_by_others_are_noticed() {
        let (store, root) = (Arc::new(MemoryStore::default()), SealingKey::generate());
        let open = || SealedStore::new(Arc::<MemoryStore>::clone(&store), "tests", &root);
        let sealed = open();
        assert_eq!(sealed.load().unwrap(), Snapshot::default());
        sealed.commit(0, &[vec![put("a", Some("one"))], vec![put("b", Some("two"))]]).unwrap();
        sealed.commit(2, &[vec![put("a", None), put("c", Some("three"))]]).unwrap();
        let expected = |records: &[(&str, &str)]| {
            records.iter().map(|(key, value)| (key.as_bytes().to_vec(), value.as_bytes().to_vec())).collect()
        };
        let now = Snapshot { revision: 3, records: expected(&[("b", "two"), ("c", "three")]) };
        assert_eq!(open().load().unwrap(), now);

        let before = store.load().unwrap();
        assert!(!before.records.iter().any(|(_, value)| value.windows(3).any(|part| part == b"two")));
        sealed.commit(3, &[vec![put("b", Some("four"))]]).unwrap();
        let old = before.records.into_iter().find(|(key, _)| key == b"b").unwrap().1;
        // Somebody puts back an older record, and then removes it.
        for value in [Some(old), None] {
            let revision = store.load().unwrap().revision;
            store.copy(revision, vec![Write { key: b"b".to_vec(), value }], revision).unwrap();
            assert!(open().load().unwrap_err().to_string().contains("changed by another program"));
        }
    }
}
