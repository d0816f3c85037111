//! Records beside those of clusters: of the AWS APIs, and of backups. Every machine uses the same.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use strongroom_cluster::SealedStore;
use strongroom_daemon_home::{AwsApi, Home, HomeError};
use strongroom_store::etcd::{AcknowledgedFile, EtcdParts, EtcdRecord, EtcdStore};
use strongroom_store::{SharedStore, SledStore, Snapshot, Store, StoreError, Write};

use super::{SetupError, SharedStores};

/// The name of the list of backups.
pub const BACKUPS: &str = "backups";
/// The extension of the files that say what this daemon has acknowledged.
const MEMO: &str = "records";

/// Records in etcd that fail their checks.
pub struct DamagedRecords {
    /// What etcd has of them, as it's stored.
    pub raw: Vec<EtcdRecord>,
    store: Arc<EtcdStore>,
    sealed: SealedStore,
}

impl DamagedRecords {
    /// Replaces them, unless another machine has changed them since they were read.
    pub fn replace(self, content: Snapshot) -> Result<(), StoreError> {
        let replaced = self.store.discard(&self.raw).and_then(|()| self.sealed.refill(content));
        self.store.leave();
        replaced
    }
}

impl SharedStores {
    /// Opens the records with a name.
    pub fn records(&self, name: &'static str) -> Result<Arc<dyn Store>, StoreError> {
        Ok(Arc::new(SealedStore::new(self.raw_records(name)?, name, &self.records)))
    }

    /// Returns the records with a name if they are damaged. This daemon must not have them open.
    pub fn damaged_records(&self, name: &'static str) -> Result<Option<DamagedRecords>, StoreError> {
        let store = self.raw_records(name)?;
        let (raw, sealed) = (store.read_raw()?, SealedStore::new(store.clone(), name, &self.records));
        match sealed.load() {
            Err(StoreError::Damaged { .. }) => Ok(Some(DamagedRecords { raw, store, sealed })),
            loaded => loaded.map(|_| None),
        }
    }

    /// Returns the records that are in use, with their names.
    pub(super) fn open_records(&self) -> Vec<(&'static str, Arc<EtcdStore>)> {
        let opened = self.opened_records.lock();
        opened.iter().filter_map(|(name, store)| Some((*name, store.upgrade()?))).collect()
    }

    pub(super) fn records_parts(&self, name: &str) -> EtcdParts {
        let key = |kind| self.key(kind, &[name.as_bytes(), b"/"].concat());
        let memo = AcknowledgedFile::new(&self.home.shared().join(name).with_extension(MEMO));
        self.parts(key("r/"), key("a/r/"), memo)
    }

    fn raw_records(&self, name: &'static str) -> Result<Arc<EtcdStore>, StoreError> {
        let store = Arc::new(EtcdStore::open(self.records_parts(name))?);
        self.opened_records.lock().insert(name, Arc::downgrade(&store));
        Ok(store)
    }

    /// Opens the records of an AWS API. Those that are in the home directory move to etcd.
    pub fn adopt_records(&self, api: AwsApi) -> Result<Arc<dyn Store>, AdoptError> {
        let store = self.records(api.name()).map_err(|error| SetupError::Etcd(error.into()))?;
        let local = self.home.records_of(api);
        if local.exists() {
            let moved = SledStore::open(&local).and_then(|local| copy_missing(&local, &*store));
            let count = moved.map_err(AdoptError::Copy)?;
            tracing::info!("moved {count} records from {} to etcd", local.display());
        }
        remove(&local).map_err(|error| SetupError::Home(HomeError::io("remove", &local, error)))?;
        Ok(store)
    }
}

/// Why the records of an AWS API can't move to etcd.
#[derive(Debug, thiserror::Error)]
pub enum AdoptError {
    /// They can't be copied.
    #[error(transparent)]
    Copy(StoreError),
    /// The store in etcd can't be opened, or that in the home directory can't be removed.
    #[error(transparent)]
    Setup(#[from] SetupError),
}

/// Copies all records that a store lacks. So a copy that was interrupted can be repeated.
pub(super) fn copy_missing(from: &dyn Store, to: &dyn Store) -> Result<usize, StoreError> {
    let (from, present) = (from.load()?, to.load()?);
    // All records have random ids, so equal keys mean the same.
    let is_missing = |key: &Vec<u8>| present.records.binary_search_by(|(known, _)| known.cmp(key)).is_err();
    let missing = from.records.into_iter().filter(|(key, _)| is_missing(key));
    let (mut revision, mut count) = (present.revision, 0);
    for writes in to.batch_limit().split(missing.map(|(key, value)| Write { key, value: Some(value) })) {
        count += writes.len();
        revision = to.commit(revision, &[writes])?;
    }
    Ok(count)
}

/// Removes a store from the home directory. If a crash interrupts this, the next start continues.
fn remove(local: &Path) -> io::Result<()> {
    let gone = |result: io::Result<()>| match result {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    };
    let moved = local.with_extension("moved");
    // Without its commit marker, the store couldn't be opened.
    gone(strongroom_os::files::rename(local, &moved))?;
    gone(fs::remove_file(local.with_extension("witness")))?;
    gone(fs::remove_dir_all(&moved))
}

/// Forgets what this daemon has acknowledged of all records.
pub(crate) fn forget_acknowledged(home: &Home) -> Result<(), HomeError> {
    let folder = home.shared();
    let unreadable = |error| HomeError::io("read", &folder, error);
    for entry in fs::read_dir(&folder).map_err(unreadable)? {
        let path: PathBuf = entry.map_err(unreadable)?.path();
        if path.extension() == Some(OsStr::new(MEMO)) {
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
        remove(&local).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
        remove(&local).unwrap();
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
