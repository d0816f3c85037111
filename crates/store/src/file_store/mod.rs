//! A store in one file, which others may copy, overwrite or delete at any time.

mod entry;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;
use strongroom_os::files::{self, IfExists};

use self::entry::{Checksum, Content, End, MAGIC};
use crate::write_set::{Plan, plan};
use crate::{Revision, Snapshot, Store, StoreError, Write};

/// The largest file, in MiB.
const MAX_MIB: u64 = 1024;
/// The file is compacted when it exceeds twice the size of its records by this many bytes.
const MAX_GARBAGE: usize = 256 * 1024;

/// A store that appends each commit to a file, for the tokens of tests.
///
/// It promises less than the others. A commit survives the end of the process, but isn't flushed. An older
/// copy of the file is accepted, because scripts go back to one on purpose. The file is open only during a
/// call, and the caller must keep other writers away.
#[derive(Debug)]
pub struct FileStore {
    path: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    content: Content,
    end: End,
    /// The file's length, including an entry that is cut off.
    len: usize,
    /// The keys of records that have changed only in memory, and whether the file has a record for each.
    deferred: BTreeMap<Vec<u8>, bool>,
}

impl FileStore {
    /// The content of a file without records.
    pub const EMPTY: &[u8] = &MAGIC;

    /// Reads a file.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`] and [`StoreError::Damaged`].
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        Self::open_with_history(path, |_| {})
    }

    /// Reads a file, and calls `on_replaced` with the key of each old value that is still in the file.
    ///
    /// # Errors
    ///
    /// As for [`Self::open`].
    pub fn open_with_history(path: &Path, on_replaced: impl FnMut(&[u8])) -> Result<Self, StoreError> {
        let file = files::read_regular(path, MAX_MIB).map_err(|error| StoreError::io("read", path, error))?;
        if entry::is_of_later_version(&file) {
            let error = io::Error::other("a later version has written it: upgrade Strongroom");
            return Err(StoreError::io("read", path, error));
        }

        let (content, end) =
            entry::decode(&file, on_replaced).map_err(|what| StoreError::damaged(path, what))?;
        let state = State { content, end, len: file.len(), deferred: BTreeMap::new() };
        Ok(Self { path: path.to_owned(), state: Mutex::new(state) })
    }

    /// Returns whether the file is as this store has read or written it.
    pub fn is_current(&self) -> bool {
        let state = self.state.lock();
        self.path.is_file() && File::open(&self.path).is_ok_and(|file| state.matches(&file))
    }

    /// Commits without writing. The next commit that is written includes these changes.
    ///
    /// # Errors
    ///
    /// [`StoreError::Conflict`] and [`StoreError::TooLarge`].
    pub fn commit_in_memory(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        let mut state = self.state.lock();
        let plan = plan(base, state.content.revision, changes)?;
        for (key, value) in &plan {
            let exists = state.content.records.contains_key(*key);
            let is_in_file = *state.deferred.entry(key.to_vec()).or_insert(exists);
            if value.is_none() && !is_in_file {
                state.deferred.remove(*key);
            }
        }

        state.apply(&plan, base + changes.len() as u64);
        Ok(state.content.revision)
    }

    /// Rewrites the file without the old values of records.
    ///
    /// # Errors
    ///
    /// The file can't be replaced, or the new file would have another owner.
    pub fn compact(&self) -> io::Result<()> {
        self.compact_locked(&mut self.state.lock())
    }

    fn append(&self, base: Revision, changes: &[Vec<Write>], revision: Revision) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        let plan = plan(base, state.content.revision, changes)?;
        if changes.is_empty() {
            return Ok(());
        }

        let failed = |error: io::Error| match error.kind() {
            io::ErrorKind::NotFound => StoreError::Replaced,
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => StoreError::ReadOnly,
            _ => StoreError::io("write", &self.path, error),
        };
        let file = File::options().read(true).write(true).open(&self.path).map_err(failed)?;
        if !state.matches(&file) {
            return Err(StoreError::Replaced);
        }

        let deferred =
            state.deferred.keys().map(|key| (&key[..], state.content.records.get(key).map(Vec::as_slice)));
        let (entry, end) =
            state.end.append(revision, deferred.chain(plan.iter().map(|(key, value)| (*key, *value))));
        if end.offset as u64 > MAX_MIB << 20 {
            return Err(StoreError::TooLarge {
                what: "file",
                size: end.offset,
                limit: (MAX_MIB << 20) as usize,
            });
        }

        let offset = state.end.offset as u64;
        if state.len != state.end.offset {
            file.set_len(offset).map_err(failed)?;
            state.len = state.end.offset;
        }
        files::write_at(&file, &entry, offset).inspect_err(|_| _ = file.set_len(offset)).map_err(failed)?;
        drop(file);

        state.move_end(end);
        state.deferred.clear();
        state.apply(&plan, revision);
        if state.len > 2 * state.content.size + MAX_GARBAGE
            && let Err(error) = self.compact_locked(&mut state)
        {
            tracing::debug!("{} can't be compacted: {error}", self.path.display());
        }
        Ok(())
    }

    fn compact_locked(&self, state: &mut State) -> io::Result<()> {
        let draft = self.path.with_extension("new");
        // A killed process may have left one.
        let _ = fs::remove_file(&draft);
        self.replace_with_draft(state, &draft).inspect_err(|_| _ = fs::remove_file(&draft))
    }

    fn replace_with_draft(&self, state: &mut State, draft: &Path) -> io::Result<()> {
        let mut file = files::create(draft, files::access(&self.path)?.mode, IfExists::Fail)?;
        if !files::copy_access(&self.path, &file)? {
            return Err(io::Error::other("it would get another owner"));
        }
        let records = state.content.records.iter().map(|(key, value)| (&key[..], Some(&value[..])));
        let (entry, end) = End::EMPTY.append(state.content.revision, records);
        file.write_all(&MAGIC)?;
        file.write_all(&entry)?;
        // A power failure may cost the last commits, but not all.
        file.sync_all()?;
        drop(file);
        if !state.matches(&File::open(&self.path)?) {
            return Err(io::Error::other("it was replaced meanwhile"));
        }
        files::rename(draft, &self.path)?;
        state.move_end(end);
        Ok(())
    }
}

impl State {
    fn matches(&self, file: &File) -> bool {
        let mut checksum = Checksum::default();
        file.metadata().is_ok_and(|found| found.len() == self.len as u64)
            && files::read_at(file, &mut checksum, (self.end.offset - MAGIC.len()) as u64).is_ok()
            && checksum == self.end.checksum
    }

    const fn move_end(&mut self, end: End) {
        self.end = end;
        self.len = end.offset;
    }

    fn apply(&mut self, plan: &Plan<'_>, revision: Revision) {
        for (key, value) in plan {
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
        self.append(base, changes, revision).map(|()| revision)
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
        assert!(fs::read(&store.path).unwrap().len() < MAX_GARBAGE + 30_000);
        assert_eq!(FileStore::open(&store.path).unwrap().load().unwrap(), store.load().unwrap());
        assert_eq!(files::access(&store.path).unwrap().mode, access.mode);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }
}
