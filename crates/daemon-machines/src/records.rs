//! The stores in etcd that don't belong to a cluster: the records of each AWS API, and the list of backups.
//! All machines share these stores.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use strongroom_cluster::SealedStore;
use strongroom_daemon_home::{AwsApi, Home, HomeError};
use strongroom_store::etcd::{AcknowledgedFile, EtcdParts, EtcdRecord, EtcdStore};
use strongroom_store::{SharedStore, SledStore, Snapshot, Store, StoreError, Write};

use super::stores::keys;
use super::{SetupError, SharedStores};

/// The name of the store with the list of backups.
pub const BACKUPS: &str = "backups";
/// The extension of the commit markers for the stores in etcd that this module opens. A commit marker is a
/// local file that identifies the last change that this machine has acknowledged. For a store in etcd,
/// [`AcknowledgedFile`] reads and writes it.
const ETCD_MARKER_EXTENSION: &str = "records";
/// The extension of the commit marker that [`SledStore`] keeps next to a store in the data directory. That
/// marker is removed with its store, once the records have moved to etcd.
const LOCAL_MARKER_EXTENSION: &str = "witness";

/// A store in etcd whose records fail their integrity checks.
pub struct DamagedRecords {
    /// The store's keys and values, exactly as etcd has them.
    pub raw: Vec<EtcdRecord>,
    store: Arc<EtcdStore>,
    sealed: SealedStore,
}

/// The reasons why the records of an AWS API can't be moved to etcd.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// The records can't be copied from the local store.
    #[error(transparent)]
    Copy(StoreError),
    /// The store in etcd can't be opened, or the local store can't be removed.
    #[error(transparent)]
    Setup(#[from] SetupError),
}

impl DamagedRecords {
    /// Replaces the corrupt records with `content`. Fails if another machine has changed the store since the
    /// records were read.
    pub fn replace(self, content: Snapshot) -> Result<(), StoreError> {
        let result = self.store.discard(&self.raw).and_then(|()| self.sealed.refill(content));
        // Deregister from the store even after an error, so that other daemons don't wait for this one.
        self.store.leave();
        result
    }
}

impl SharedStores {
    /// Opens the named store in etcd, and returns a handle that encrypts and decrypts its records. `name` is
    /// [`BACKUPS`] or an [API's name](AwsApi::name).
    pub fn records(&self, name: &'static str) -> Result<Arc<dyn Store>, StoreError> {
        Ok(Arc::new(SealedStore::new(self.open_raw_store(name)?, name, &self.records_key)))
    }

    /// Checks the named store, and returns its records if they are corrupt. This daemon must not have that
    /// store open.
    pub fn damaged_records(&self, name: &'static str) -> Result<Option<DamagedRecords>, StoreError> {
        let store = self.open_raw_store(name)?;
        let raw = store.read_raw()?;
        let sealed = SealedStore::new(store.clone(), name, &self.records_key);

        match sealed.load() {
            Ok(_) => Ok(None),
            Err(StoreError::Damaged { .. }) => Ok(Some(DamagedRecords { raw, store, sealed })),
            Err(error) => Err(error),
        }
    }

    /// Opens the store of an AWS API in etcd. If the API also has a store in the data directory, moves its
    /// records to etcd.
    pub fn adopt_records(&self, api: AwsApi) -> Result<Arc<dyn Store>, AdoptError> {
        let shared = self.records(api.name()).map_err(|error| SetupError::Etcd(error.into()))?;

        let local_path = self.home.records_of(api);
        if local_path.exists() {
            let local = SledStore::open(&local_path).map_err(AdoptError::Copy)?;
            let count = copy_missing(&local, &*shared).map_err(AdoptError::Copy)?;
            tracing::info!("moved {count} records from {} to etcd", local_path.display());
        }

        // Run the removal even if `local_path` doesn't exist. Its first step renames the store, so a crash
        // can leave the renamed directory and the commit marker behind.
        remove_local_store(&local_path)
            .map_err(|error| SetupError::Home(HomeError::io("remove", &local_path, error)))?;
        Ok(shared)
    }

    /// Returns the stores that this daemon has open, each with its name.
    pub(super) fn record_stores_in_use(&self) -> Vec<(&'static str, Arc<EtcdStore>)> {
        let opened = self.opened_records.lock();
        opened.iter().filter_map(|(name, store)| Some((*name, store.upgrade()?))).collect()
    }

    /// Returns what [`EtcdStore`] needs to open or check the named store, such as the prefixes of its keys in
    /// etcd and its commit marker on this machine.
    pub(super) fn record_store_parts(&self, name: &str) -> EtcdParts {
        let suffix = format!("{name}/");
        let marker_path = self.home.shared().join(name).with_extension(ETCD_MARKER_EXTENSION);

        self.store_parts(
            self.key(keys::RECORD_STORES, suffix.as_bytes()),
            self.key(keys::RECORD_CHECKPOINTS, suffix.as_bytes()),
            AcknowledgedFile::new(&marker_path),
        )
    }

    /// Opens the named store without decrypting its values, and registers it as being in use.
    fn open_raw_store(&self, name: &'static str) -> Result<Arc<EtcdStore>, StoreError> {
        let store = Arc::new(EtcdStore::open(self.record_store_parts(name))?);
        self.opened_records.lock().insert(name, Arc::downgrade(&store));
        Ok(store)
    }
}

/// Copies the records in `source` that `target` doesn't have, and returns how many it copied. Calling this
/// again resumes an interrupted copy.
pub(super) fn copy_missing(source: &dyn Store, target: &dyn Store) -> Result<usize, StoreError> {
    let records = source.load()?.records;
    let existing = target.load()?;

    // Compare only the keys. They contain random IDs, so two records with the same key are the same record.
    // The binary search works because `Store::load` returns the records sorted by key.
    let writes = records
        .into_iter()
        .filter(|(key, _)| {
            existing.records.binary_search_by(|(existing_key, _)| existing_key.cmp(key)).is_err()
        })
        .map(|(key, value)| Write { key, value: Some(value) });

    let mut revision = existing.revision;
    let mut count = 0;
    for batch in target.batch_limit().split(writes) {
        count += batch.len();
        revision = target.commit(revision, &[batch])?;
    }
    Ok(count)
}

/// Removes a store and its commit marker from the data directory. After a crash, calling this again finishes
/// the removal.
fn remove_local_store(path: &Path) -> io::Result<()> {
    // Rename the store first. If a crash left it in place without its commit marker, it couldn't be opened.
    let moved = path.with_extension("moved");
    ignore_not_found(strongroom_os::files::rename(path, &moved))?;
    let commit_marker = path.with_extension(LOCAL_MARKER_EXTENSION);
    ignore_not_found(fs::remove_file(commit_marker))?;
    ignore_not_found(fs::remove_dir_all(&moved))
}

fn ignore_not_found(result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Removes this machine's commit markers for the APIs' records and for the list of backups.
pub(crate) fn remove_commit_markers(home: &Home) -> Result<(), HomeError> {
    let directory = home.shared();
    for entry in fs::read_dir(&directory).map_err(|error| HomeError::io("read", &directory, error))? {
        let path = entry.map_err(|error| HomeError::io("read", &directory, error))?.path();
        if path.extension() == Some(OsStr::new(ETCD_MARKER_EXTENSION)) {
            fs::remove_file(&path).map_err(|error| HomeError::io("remove", &path, error))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use strongroom_store::{MAX_COMMIT, MAX_VALUE, MemoryStore};

    use super::*;

    #[test]
    fn records_move_once_even_if_a_crash_interrupts_that() {
        let dir = tempfile::tempdir().unwrap();
        let (local, store) = (dir.path().join("kms"), MemoryStore::new());
        let write = |key: &[u8]| Write { key: key.to_vec(), value: Some(b"value".to_vec()) };
        SledStore::open(&local).unwrap().commit(0, &[vec![write(b"a"), write(b"b")]]).unwrap();
        store.commit(0, &[vec![write(b"c")]]).unwrap();
        for expected in [2, 0] {
            assert_eq!(copy_missing(&SledStore::open(&local).unwrap(), &store).unwrap(), expected);
        }
        let keys: Vec<_> = store.load().unwrap().records.into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, [b"a", b"b", b"c"]);

        fs::rename(&local, local.with_extension("moved")).unwrap();
        remove_local_store(&local).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        remove_local_store(&local).unwrap();
    }

    #[test]
    fn more_records_move_than_one_commit_can_have() {
        let (from, to) = (MemoryStore::new(), MemoryStore::new());
        let count = MAX_COMMIT / MAX_VALUE + 1;
        for number in 0..count {
            let write = Write { key: number.to_string().into_bytes(), value: Some(vec![0; MAX_VALUE]) };
            from.commit(number as u64, &[vec![write]]).unwrap();
        }
        assert_eq!(copy_missing(&from, &to).unwrap(), count);
        assert!(to.load().unwrap().records == from.load().unwrap().records);
    }
}
