//! A store in a single append-only file, which other programs may copy, overwrite or delete at any time.

mod entry;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use strongroom_os::files::{self, IfExists};

use self::entry::{CHECKSUM_LEN, Checksum, Content, End, MAGIC};
use crate::write_set::{WriteSet, check_size, validate_commit};
use crate::{Revision, Snapshot, Store, StoreError, Write};

/// The maximum size of the file, in MiB.
const MAX_FILE_MIB: u64 = 1024;
/// The maximum size of the file, in bytes.
const MAX_FILE_SIZE: usize = (MAX_FILE_MIB << 20) as usize;
/// The file is compacted when it is larger than twice the size of its records plus this many bytes.
const MAX_GARBAGE_SIZE: usize = 256 * 1024;

/// A store that appends each commit to a file. It holds the tokens that test suites create when they use
/// Strongroom as a replacement for SoftHSM.
///
/// This store gives weaker guarantees than the other stores. A commit survives the exit of the process, but
/// isn't flushed. An older copy of the file is accepted, because scripts restore such copies on purpose. The
/// file is open only during a call, and the caller must prevent concurrent writers.
#[derive(Debug)]
pub struct FileStore {
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    content: Content,
    end: End,
    /// The file's length, including a truncated last entry.
    len: usize,
    /// The keys of the records that have changed only in memory, and are written with the next entry.
    deferred: BTreeMap<Vec<u8>, Deferred>,
}

/// What is known about a record whose change hasn't been written yet.
#[derive(Clone, Copy, Debug)]
struct Deferred {
    /// Whether the file contains an earlier value of the record.
    is_in_file: bool,
}

impl FileStore {
    /// The content of a file without records.
    pub const EMPTY: &[u8] = &MAGIC;

    /// Reads the store in the file at `path`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`] if the file can't be read, or [`StoreError::Damaged`] if it is corrupt.
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        Self::open_with_history(path, |_| {})
    }

    /// Like [`Self::open`], but reports the old values that are still in the file. `on_replaced` is called
    /// with the record's key for each value that was overwritten or deleted.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::open`].
    pub fn open_with_history(path: &Path, on_replaced: impl FnMut(&[u8])) -> Result<Self, StoreError> {
        let file =
            files::read_regular(path, MAX_FILE_MIB).map_err(|error| StoreError::io("read", path, error))?;
        if entry::has_later_version(&file) {
            let error = io::Error::other("a later version has written it: upgrade Strongroom");
            return Err(StoreError::io("read", path, error));
        }

        let (content, end) = entry::decode(&file, on_replaced)
            .map_err(|error| StoreError::damaged(path, error.to_string()))?;
        let state = State { content, end, len: file.len(), deferred: BTreeMap::new() };
        Ok(Self { path: path.to_owned(), state: Mutex::new(state) })
    }

    /// Returns whether the file is unchanged since this store last read or wrote it.
    pub fn is_current(&self) -> bool {
        let state = self.state.lock();
        self.path.is_file() && File::open(&self.path).is_ok_and(|file| state.matches(&file))
    }

    /// Commits changes without writing them to the file. The next regular commit writes them too.
    ///
    /// # Errors
    ///
    /// [`StoreError::Conflict`] or [`StoreError::TooLarge`], as for [`Store::commit`].
    pub fn commit_in_memory(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        let mut state = self.state.lock();
        let write_set = validate_commit(base, state.content.revision, changes)?;

        for (key, value) in &write_set {
            let exists = state.content.records.contains_key(*key);
            let deferred = *state.deferred.entry(key.to_vec()).or_insert(Deferred { is_in_file: exists });

            // Deleting a record that never reached the file leaves nothing to write.
            if value.is_none() && !deferred.is_in_file {
                state.deferred.remove(*key);
            }
        }

        state.apply(&write_set, base + changes.len() as u64);
        Ok(state.content.revision)
    }

    /// Rewrites the file without the old values of records.
    ///
    /// # Errors
    ///
    /// Fails if the file can't be replaced, or if the new file would have a different owner.
    pub fn compact(&self) -> io::Result<()> {
        self.compact_locked(&mut self.state.lock())
    }

    /// Appends one entry with `changes` and all deferred changes, and compacts the file if it has grown too
    /// large.
    fn append(&self, base: Revision, changes: &[Vec<Write>], revision: Revision) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        let write_set = validate_commit(base, state.content.revision, changes)?;
        if changes.is_empty() {
            return Ok(());
        }

        let file = File::options()
            .read(true)
            .write(true)
            .open(&self.path)
            .map_err(|error| self.write_error(error))?;
        if !state.matches(&file) {
            return Err(StoreError::Replaced);
        }

        let (entry, end) = state.encode_entry(&write_set, revision);
        check_size("file", end.offset, MAX_FILE_SIZE)?;
        state.write_entry(&file, &entry).map_err(|error| self.write_error(error))?;
        drop(file);

        state.set_end(end);
        state.deferred.clear();
        state.apply(&write_set, revision);

        if state.len > 2 * state.content.size + MAX_GARBAGE_SIZE
            && let Err(error) = self.compact_locked(&mut state)
        {
            tracing::debug!("{} can't be compacted: {error}", self.path.display());
        }
        Ok(())
    }

    fn write_error(&self, error: io::Error) -> StoreError {
        match error.kind() {
            io::ErrorKind::NotFound => StoreError::Replaced,
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => StoreError::ReadOnly,
            _ => StoreError::io("write", &self.path, error),
        }
    }

    fn compact_locked(&self, state: &mut State) -> io::Result<()> {
        // Remove the temporary file that a killed process may have left. If that fails, `rewrite` reports
        // that the file exists.
        let temp_path = self.path.with_extension("new");
        let _ = fs::remove_file(&temp_path);

        let result = self.rewrite(state, &temp_path);
        if result.is_err() {
            let _ = fs::remove_file(&temp_path);
        }
        result
    }

    /// Writes all records to `temp_path` as a single entry, and renames that file over the store's file.
    fn rewrite(&self, state: &mut State, temp_path: &Path) -> io::Result<()> {
        let mut file = files::create(temp_path, files::access(&self.path)?.mode, IfExists::Fail)?;
        if !files::copy_access(&self.path, &file)? {
            return Err(io::Error::other("the compacted file would have a different owner"));
        }

        let records = state.content.records.iter().map(|(key, value)| (&key[..], Some(&value[..])));
        let (entry, end) = End::EMPTY.append(state.content.revision, records);
        file.write_all(&MAGIC)?;
        file.write_all(&entry)?;

        // Flush before the rename: a power failure may lose the last commits, but must not lose the whole
        // store.
        file.sync_all()?;
        drop(file);

        // Don't overwrite a file that another program has put in the store's place during the rewrite.
        if !state.matches(&File::open(&self.path)?) {
            return Err(io::Error::other("it was replaced in the meantime"));
        }
        files::rename(temp_path, &self.path)?;
        state.set_end(end);
        Ok(())
    }
}

impl State {
    /// Returns whether `file` has the expected length and final checksum.
    fn matches(&self, file: &File) -> bool {
        let mut checksum = Checksum::default();
        file.metadata().is_ok_and(|found| found.len() == self.len as u64)
            && files::read_at(file, &mut checksum, (self.end.offset - CHECKSUM_LEN) as u64).is_ok()
            && checksum == self.end.checksum
    }

    /// Encodes the next entry, which contains the deferred changes followed by `write_set`.
    fn encode_entry(&self, write_set: &WriteSet<'_>, revision: Revision) -> (Vec<u8>, End) {
        let deferred =
            self.deferred.keys().map(|key| (&key[..], self.content.records.get(key).map(Vec::as_slice)));
        let writes = write_set.iter().map(|(key, value)| (*key, *value));
        self.end.append(revision, deferred.chain(writes))
    }

    /// Writes `entry` after the last complete entry, replacing a truncated entry if there is one.
    fn write_entry(&mut self, file: &File, entry: &[u8]) -> io::Result<()> {
        let offset = self.end.offset as u64;
        if self.len != self.end.offset {
            file.set_len(offset)?;
            self.len = self.end.offset;
        }

        let result = files::write_at(file, entry, offset);
        if result.is_err() {
            // Remove any partial entry, so that the file still has the expected length at the next commit.
            let _ = file.set_len(offset);
        }
        result
    }

    const fn set_end(&mut self, end: End) {
        self.end = end;
        self.len = end.offset;
    }

    fn apply(&mut self, write_set: &WriteSet<'_>, revision: Revision) {
        for (key, value) in write_set {
            self.content.apply(key, *value);
        }
        self.content.revision = revision;
    }
}

impl Store for FileStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let content = &self.state.lock().content;
        Ok(Snapshot { revision: content.revision, records: content.records.clone().into_iter().collect() })
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        let revision = base.saturating_add(changes.len() as u64);
        self.append(base, changes, revision)?;
        Ok(revision)
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.append(base, &[writes], revision)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(value: &[u8]) -> [Vec<Write>; 1] {
        [vec![Write { key: b"key".to_vec(), value: Some(value.to_vec()) }]]
    }

    /// Returns a store with a commit for each value.
    fn store_with(values: &[&[u8]]) -> (FileStore, tempfile::TempDir) {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("store"), FileStore::EMPTY).unwrap();
        let store = FileStore::open(&folder.path().join("store")).unwrap();
        for (base, value) in (0..).zip(values) {
            store.commit(base, &put(value)).unwrap();
        }
        (store, folder)
    }

    #[test]
    fn copy_during_a_commit_has_the_earlier_state_and_continues() {
        let (store, _folder) = store_with(&[b"first"]);
        let before = (store.load().unwrap(), fs::read(&store.path).unwrap().len());
        store.commit(1, &put(&[7; 60])).unwrap();
        let whole = fs::read(&store.path).unwrap();
        for len in before.1..whole.len() {
            fs::write(&store.path, &whole[..len]).unwrap();
            let copy = FileStore::open(&store.path).unwrap();
            assert_eq!(copy.load().unwrap(), before.0);
            copy.commit(1, &put(b"")).unwrap();
            assert_eq!(FileStore::open(&store.path).unwrap().load().unwrap(), copy.load().unwrap());
        }
    }

    #[test]
    fn each_changed_byte_is_reported_as_damage() {
        let (store, _folder) = store_with(&[b"first", b"second"]);
        let whole = fs::read(&store.path).unwrap();
        for at in 0..whole.len() {
            let mut changed = whole.clone();
            changed[at] ^= 0x40;
            assert!(entry::decode(&changed, |_| {}).is_err(), "byte {at}");
        }
    }

    #[test]
    fn overwritten_or_deleted_file_gets_no_commit() {
        let (store, _folder) = store_with(&[b"a", b"same"]);
        let (other, _other_folder) = store_with(&[b"b", b"same"]);
        assert!(store.is_current());
        fs::copy(&other.path, &store.path).unwrap();
        assert!(!store.is_current());
        assert!(matches!(store.commit(2, &put(b"c")), Err(StoreError::Replaced)));
        assert_eq!(fs::read(&store.path).unwrap(), fs::read(&other.path).unwrap());
        fs::remove_file(&store.path).unwrap();
        assert!(matches!(store.commit(2, &put(b"c")), Err(StoreError::Replaced)));
        assert!(!store.path.exists());
    }

    #[test]
    fn commit_in_memory_is_written_with_the_next_one() {
        let (store, _folder) = store_with(&[b"a"]);
        let other = Write { key: b"other".to_vec(), value: Some(b"b".to_vec()) };
        assert_eq!(store.commit_in_memory(1, &[vec![other]]).unwrap(), 2);
        store.commit_in_memory(2, &put(b"b")).unwrap();
        assert_eq!(FileStore::open(&store.path).unwrap().load().unwrap().revision, 1);

        store.commit(3, &put(b"c")).unwrap();
        assert_eq!(store.load().unwrap().records.len(), 2);
        assert_eq!(FileStore::open(&store.path).unwrap().load().unwrap(), store.load().unwrap());
    }

    #[test]
    fn compaction_keeps_the_records_and_the_mode() {
        let (store, folder) = store_with(&[]);
        #[cfg(unix)]
        files::set_mode(&store.path, 0o664).unwrap();
        let access = files::access(&store.path).unwrap();
        for base in 0..100 {
            store.commit(base.into(), &put(&[base; 10_000])).unwrap();
        }
        assert!(fs::read(&store.path).unwrap().len() < MAX_GARBAGE_SIZE + 30_000);
        assert_eq!(FileStore::open(&store.path).unwrap().load().unwrap(), store.load().unwrap());
        assert_eq!(files::access(&store.path).unwrap().mode, access.mode);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
