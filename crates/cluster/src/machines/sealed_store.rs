//! A store wrapper that encrypts and authenticates records, because third parties can read and modify etcd.
//! It protects the records that don't belong to a cluster, such as those of the emulated AWS APIs.
//!
//! Each commit also writes a [`Fingerprint`] of all records, as a cluster's commits do. The fingerprint
//! reveals any record that was replaced, removed or added without the encryption key.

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
use crate::records::sealer::{Fingerprint, Opened, RecordSealer};

/// The key of the record that holds the fingerprint. Users of the store must not write this key.
const FINGERPRINT_KEY: &[u8] = &[0];
/// The serial number to which the [`RecordSealer`] binds each record. A constant is enough to keep records
/// from being moved between stores, because each store has its own encryption key.
const SERIAL: &str = "0000000000000000";

/// A [`Store`] that wraps another store, and encrypts all records in it.
pub struct SealedStore {
    store: Arc<dyn Store>,
    name: &'static str,
    sealer: RecordSealer,
    index: Mutex<Index>,
}

/// The versions and the fingerprint of the stored records, on which the next commit builds.
#[derive(Default)]
struct Index {
    versions: HashMap<Vec<u8>, Revision>,
    fingerprint: Fingerprint,
}

impl SealedStore {
    /// Wraps `store`. The encryption key is derived from `master_key` and `name`, so each name has a
    /// different key.
    pub fn new(store: Arc<dyn Store>, name: &'static str, master_key: &SealingKey) -> Self {
        let key = master_key.derive(&format!("records of {name}"));
        Self { store, name, sealer: RecordSealer::new(SERIAL, &key), index: Mutex::default() }
    }

    /// Writes `content` into a store whose corrupt records have been discarded.
    ///
    /// The fingerprint is written last, so the store counts as corrupt until it is complete. The earlier
    /// commits have no fingerprint, which makes other daemons reload the store.
    ///
    /// # Errors
    ///
    /// Any error of the wrapped store.
    pub fn refill(self, content: Snapshot) -> Result<(), StoreError> {
        let mut revision = self.store.load()?.revision;
        let mut fingerprint = Fingerprint::default();

        // Give all records the same version, even though writing them may take several commits.
        let version = revision + 1;
        for (key, _) in &content.records {
            fingerprint.add(self.sealer.mac(key, version));
        }

        let writes =
            content.records.into_iter().map(|(key, value)| self.sealer.seal_write(&key, version, &value));
        for batch in self.store.batch_limit().split(writes) {
            revision = self.store.commit(revision, &[batch])?;
        }

        let final_revision = content.revision.max(revision + 1);
        let write = self.sealer.seal_write(FINGERPRINT_KEY, final_revision, &fingerprint.encode());
        self.store.copy(revision, vec![write], final_revision)
    }

    fn corruption_error(&self) -> StoreError {
        StoreError::Damaged {
            file: "etcd".into(),
            what: format!("the records of {} were changed by another program, or are incomplete", self.name),
            hint: "restart the daemon, and follow the advice of `strongroom status`".to_owned(),
        }
    }

    /// Encrypts `writes` as the commit of `revision`, and passes the result to `commit`. The index is updated
    /// only if `commit` succeeds.
    fn seal_and_commit<T>(
        &self,
        writes: &[Write],
        revision: Revision,
        commit: impl FnOnce(Vec<Write>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let mut index = self.index.lock();
        let final_values: BTreeMap<_, _> =
            writes.iter().map(|write| (&write.key, write.value.as_ref())).collect();

        let mut fingerprint = index.fingerprint.clone();
        let mut sealed = Vec::with_capacity(final_values.len() + 1);
        for (&key, value) in &final_values {
            fingerprint.update(&self.sealer, key, index.versions.get(key).copied(), value.map(|_| revision));
            sealed.push(Write {
                key: key.clone(),
                value: value.map(|value| self.sealer.seal(key, revision, value)),
            });
        }
        sealed.push(self.sealer.seal_write(FINGERPRINT_KEY, revision, &fingerprint.encode()));

        let result = commit(sealed)?;

        index.fingerprint = fingerprint;
        for (key, value) in final_values {
            index.set_version(key, value.map(|_| revision));
        }
        Ok(result)
    }

    /// Decrypts a commit of another daemon, and applies it to `index`. Returns `None` if the commit can't be
    /// decrypted, or if the resulting fingerprint differs from the one that the other daemon wrote.
    fn open_commit(&self, index: &mut Index, commit: Commit) -> Option<Commit> {
        let mut writes = Vec::with_capacity(commit.writes.len());
        let mut stored_fingerprint = None;

        for Write { key, value } in commit.writes {
            let opened = value.map(|value| self.sealer.open(&key, &value)).transpose().ok()?;
            if key == FINGERPRINT_KEY {
                stored_fingerprint = opened;
                continue;
            }

            index.apply(&self.sealer, &key, opened.as_ref().map(|opened| opened.version));
            writes.push(Write { key, value: opened.map(|opened| opened.plain.to_vec()) });
        }

        if !index.matches(&stored_fingerprint?, commit.revision) {
            return None;
        }
        Some(Commit { revision: commit.revision, writes })
    }

    /// Returns the shared interface of the wrapped store. Callers reach this type's [`SharedStore`] methods
    /// through [`Store::shared`], which has checked that the interface exists.
    fn inner(&self) -> &dyn SharedStore {
        self.store.shared().expect("only `shared` gives access to this")
    }
}

impl Index {
    /// Updates the versions and the fingerprint for a record's new `version`. `None` is a deletion.
    fn apply(&mut self, sealer: &RecordSealer, key: &[u8], version: Option<Revision>) {
        self.fingerprint.update(sealer, key, self.versions.get(key).copied(), version);
        self.set_version(key, version);
    }

    fn set_version(&mut self, key: &[u8], version: Option<Revision>) {
        match version {
            Some(version) => self.versions.insert(key.to_owned(), version),
            None => self.versions.remove(key),
        };
    }

    /// Returns whether the `stored` fingerprint record was written at `revision`, and equals this
    /// fingerprint.
    fn matches(&self, stored: &Opened, revision: Revision) -> bool {
        stored.version == revision
            && Fingerprint::decode(stored.format, &stored.plain)
                .is_ok_and(|stored| stored == self.fingerprint)
    }
}

impl Store for SealedStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let snapshot = self.store.load()?;
        let mut index = Index::default();
        let mut stored_fingerprint = None;
        let mut records = Vec::with_capacity(snapshot.records.len());

        for (key, value) in snapshot.records {
            let opened = self.sealer.open(&key, &value).map_err(|_| self.corruption_error())?;
            if key == FINGERPRINT_KEY {
                stored_fingerprint = Some(opened);
                continue;
            }
            index.apply(&self.sealer, &key, Some(opened.version));
            records.push((key, opened.plain.to_vec()));
        }

        // Only a store that has never had a commit may be without a fingerprint.
        let is_intact = match stored_fingerprint {
            Some(stored) => index.matches(&stored, snapshot.revision),
            None => snapshot.revision == 0 && records.is_empty(),
        };
        if !is_intact {
            return Err(self.corruption_error());
        }

        *self.index.lock() = index;
        Ok(Snapshot { revision: snapshot.revision, records })
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        if changes.is_empty() {
            return self.store.commit(base, changes);
        }

        let revision = base + changes.len() as u64;
        self.seal_and_commit(&changes.concat(), revision, |sealed| {
            // Put all writes into the last change, because they are encrypted with its revision. The store
            // advances its revision once per change, so the earlier changes are kept, but empty.
            let mut padded = vec![Vec::new(); changes.len() - 1];
            padded.push(sealed);
            self.store.commit(base, &padded)
        })
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.seal_and_commit(&writes, revision, |sealed| self.store.copy(base, sealed, revision))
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

        let mut index = self.index.lock();
        let opened: Option<_> =
            commits.into_iter().map(|commit| self.open_commit(&mut index, commit)).collect();
        Ok(opened.map_or(Events::Reload, Events::Commits))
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

    fn wait(&self, timeout: Duration) {
        self.inner().wait(timeout);
    }

    fn wait_for(&self, revision: Revision, timeout: Duration) {
        self.inner().wait_for(revision, timeout);
    }

    fn set_applied(&self, revision: Revision) {
        self.inner().set_applied(revision);
    }

    fn heartbeat_now(&self) {
        self.inner().heartbeat_now();
    }

    fn heartbeat_if_scheduled(&self) {
        self.inner().heartbeat_if_scheduled();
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
        let (store, master_key) = (Arc::new(MemoryStore::default()), SealingKey::generate());
        let open = || SealedStore::new(Arc::<MemoryStore>::clone(&store), "tests", &master_key);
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
