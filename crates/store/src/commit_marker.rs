//! The commit marker: a small file beside the store with the last acknowledged state.
//!
//! sled can't distinguish a torn end of its log from damage, and silently returns to an older state. Each commit writes
//! and flushes the marker after the data, and before it's acknowledged. So data that is older than the marker is
//! incomplete. The file has two slots, which are written in turn: a crash can damage only one.

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use strongroom_os::files::{self, Identity, IfExists, PRIVATE};

use crate::disk::sync_dir;
use crate::fingerprint::{Hash, State};
use crate::{Revision, StoreError};

const MAGIC: &[u8; 16] = b"strongroom wit 1";
/// The size of a slot, in bytes. Each has its own block of the disk, so no write touches both.
const SLOT: usize = 4096;
const BODY: usize = 16 + 8 + 8 + 32;

/// The state that a slot records.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Mark {
    generation: u64,
    revision: Revision,
    digest: Hash,
}

/// An open commit marker.
#[derive(Debug)]
pub(crate) struct CommitMarker {
    path: PathBuf,
    file: File,
    identity: Identity,
    newest: Mark,
}

impl CommitMarker {
    /// Returns the path of the marker for the store in `dir`. It's outside the directory, so that an old copy of the
    /// directory doesn't contain an old marker.
    pub(crate) fn path_for(dir: &Path) -> PathBuf {
        let mut name = dir.file_name().unwrap_or_default().to_owned();
        name.push(".witness");
        dir.with_file_name(name)
    }

    /// Opens a marker; returns `None` if there is none.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if neither slot is valid.
    pub(crate) fn open(path: &Path) -> Result<Option<Self>, StoreError> {
        let file = match OpenOptions::new().read(true).write(true).open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StoreError::io("open", path, error)),
        };
        let mut bytes = Vec::new();
        std::io::Read::read_to_end(&mut std::io::Read::take(&file, 2 * SLOT as u64), &mut bytes)
            .map_err(|error| StoreError::io("read", path, error))?;
        let slots = bytes.chunks(SLOT).zip(0u64..);
        let newest = slots
            .filter_map(|(slot, at)| Mark::decode(slot).filter(|mark| mark.generation % 2 == at))
            .max_by_key(|mark| mark.generation)
            .ok_or_else(|| StoreError::damaged(path, "neither of its two slots is valid"))?;

        let identity = files::status_of(&file).map_err(|error| StoreError::io("stat", path, error))?.identity;
        Ok(Some(Self { path: path.to_owned(), file, identity, newest }))
    }

    /// Creates the marker of a store. After a crash, the file is complete or doesn't exist.
    pub(crate) fn create(path: &Path, state: &State) -> Result<Self, StoreError> {
        let failed = |error| StoreError::io("create", path, error);
        let fresh = path.with_extension("witness.new");
        let file = files::create(&fresh, PRIVATE, IfExists::Truncate).map_err(failed)?;
        files::write_at(&file, &[0; 2 * SLOT], 0).map_err(failed)?;
        let newest = Mark::of(state);
        files::write_at(&file, &newest.encode(), newest.offset()).map_err(failed)?;
        files::flush(&file, path).map_err(failed)?;
        files::rename(&fresh, path).map_err(failed)?;
        if let Some(parent) = path.parent() {
            sync_dir(parent)?;
        }

        // On some systems, a descriptor from before the rename has another identity than the path.
        drop(file);
        Self::open(path)?.ok_or_else(|| StoreError::Detached { file: path.to_owned() })
    }

    /// Returns the last acknowledged revision.
    pub(crate) fn revision(&self) -> Revision {
        self.newest.revision
    }

    /// Checks that the state in `dir` is the acknowledged one.
    ///
    /// The data can be one commit ahead, if the process died before it wrote the marker. That commit is complete, and
    /// must be based on the marker's state.
    pub(crate) fn check(&self, state: &State, dir: &Path) -> Result<(), StoreError> {
        let acknowledged = &self.newest;
        if state.generation < acknowledged.generation {
            return Err(StoreError::behind(dir, state.revision, acknowledged.revision));
        }
        match state.generation - acknowledged.generation {
            0 if state.digest() == acknowledged.digest => Ok(()),
            1 if state.previous == acknowledged.digest => Ok(()),
            0 | 1 => Err(StoreError::damaged(
                &self.path,
                format!(
                    "revision {} in {} isn't the one that it acknowledged",
                    state.revision,
                    dir.display()
                ),
            )),
            _ => Err(StoreError::damaged(
                &self.path,
                format!(
                    "it knows of revision {} only, the store holds {}",
                    acknowledged.revision, state.revision
                ),
            )),
        }
    }

    /// Checks that the path still leads to this file, and that the file has the last acknowledged state.
    pub(crate) fn check_file(&self) -> Result<(), StoreError> {
        let is_at_path = files::status(&self.path).is_ok_and(|found| found.identity == self.identity);
        let mut digest = Hash::default();
        let offset = self.newest.offset() + (BODY - digest.len()) as u64;
        let has_state =
            files::read_at(&self.file, &mut digest, offset).is_ok() && digest == self.newest.digest;

        if !is_at_path || !has_state {
            return Err(StoreError::Detached { file: self.path.clone() });
        }
        Ok(())
    }

    /// Checks a state as [`Self::check`] does, and records it if it's one commit ahead.
    pub(crate) fn accept(&mut self, state: &State, dir: &Path) -> Result<(), StoreError> {
        self.check(state, dir)?;
        if state.generation == self.newest.generation {
            return Ok(());
        }
        tracing::info!(revision = state.revision, "the last commit before the crash is whole; kept");
        self.record(state)
    }

    /// Records a state as acknowledged, and flushes it.
    pub(crate) fn record(&mut self, state: &State) -> Result<(), StoreError> {
        self.write(Mark::of(state))
    }

    /// Returns what [`Self::record_of_etcd`] recorded last.
    pub(crate) fn newest_of_etcd(&self) -> (Revision, [u64; 4]) {
        let mut numbers = [0; 4];
        for (number, bytes) in numbers.iter_mut().zip(self.newest.digest.as_chunks::<8>().0) {
            *number = u64::from_le_bytes(*bytes);
        }
        (self.newest.revision, numbers)
    }

    /// Records a revision of a store in etcd, with numbers that identify the state of etcd in place of a digest.
    pub(crate) fn record_of_etcd(&mut self, revision: Revision, numbers: [u64; 4]) -> Result<(), StoreError> {
        let mut digest = [0; 32];
        for (bytes, number) in digest.as_chunks_mut::<8>().0.iter_mut().zip(numbers) {
            *bytes = number.to_le_bytes();
        }
        self.write(Mark { generation: self.newest.generation + 1, revision, digest })
    }

    fn write(&mut self, mark: Mark) -> Result<(), StoreError> {
        files::write_at(&self.file, &mark.encode(), mark.offset())
            .and_then(|()| files::flush_data(&self.file, &self.path))
            .map_err(|error| StoreError::io("flush", &self.path, error))?;
        self.newest = mark;
        Ok(())
    }
}

impl Mark {
    fn of(state: &State) -> Self {
        Self { generation: state.generation, revision: state.revision, digest: state.digest() }
    }

    fn offset(&self) -> u64 {
        (self.generation % 2) * SLOT as u64
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(BODY + 32);
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&self.generation.to_le_bytes());
        bytes.extend_from_slice(&self.revision.to_le_bytes());
        bytes.extend_from_slice(&self.digest);
        bytes.extend_from_slice(&Sha256::digest(&bytes));
        bytes
    }

    fn decode(slot: &[u8]) -> Option<Self> {
        let (body, rest) = slot.split_at_checked(BODY)?;
        if rest.get(..32)? != Sha256::digest(body).as_slice() {
            return None;
        }
        let (magic, body) = body.split_first_chunk::<16>()?;
        let (generation, body) = body.split_first_chunk::<8>()?;
        let (revision, digest) = body.split_first_chunk::<8>()?;
        (magic == MAGIC).then_some(Self {
            generation: u64::from_le_bytes(*generation),
            revision: u64::from_le_bytes(*revision),
            digest: digest.try_into().ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(state: &State) -> State {
        State {
            generation: state.generation + 1,
            revision: state.revision + 3,
            count: state.count + 1,
            sum: state.sum,
            previous: state.digest(),
        }
    }

    /// Creates a marker after `commits` commits. Returns it with all states from the first on.
    fn marker(path: &Path, commits: usize) -> (CommitMarker, Vec<State>) {
        let mut states = vec![State::default()];
        let mut marker = CommitMarker::create(path, &states[0]).unwrap();
        for at in 0..commits {
            states.push(next(&states[at]));
            marker.record(&states[at + 1]).unwrap();
        }
        (marker, states)
    }

    #[test]
    fn a_slot_has_the_bytes_that_it_always_had() {
        let mark = Mark { generation: 1, revision: 258, digest: [7; 32] }.encode();
        let body = [b"strongroom wit 1", &[1, 0, 0, 0, 0, 0, 0, 0][..], &[2, 1, 0, 0, 0, 0, 0, 0], &[7; 32]]
            .concat();
        assert_eq!(mark, [&body[..], &Sha256::digest(&body)].concat());
    }

    #[test]
    fn the_newest_slot_counts_and_the_other_stands_in() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s.witness");
        for commits in 1..6 {
            let (_, states) = marker(&path, commits);
            assert_eq!(CommitMarker::open(&path).unwrap().unwrap().revision(), states[commits].revision);
            for (slot, expected) in [(commits % 2, commits - 1), (1 - commits % 2, commits)] {
                let (_, states) = marker(&path, commits);
                let file = OpenOptions::new().write(true).open(&path).unwrap();
                files::write_at(&file, &[1], (slot * SLOT + 30) as u64).unwrap();
                assert_eq!(CommitMarker::open(&path).unwrap().unwrap().revision(), states[expected].revision);
            }
        }
    }

    #[test]
    fn two_bad_slots_and_a_wrong_place_are_damage() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s.witness");
        marker(&path, 4);
        let bytes = std::fs::read(&path).unwrap();
        let swapped = [&bytes[SLOT..], &bytes[..SLOT]].concat();
        for bad in [vec![], vec![0; 2 * SLOT], bytes[..50].to_vec(), swapped] {
            std::fs::write(&path, bad).unwrap();
            assert!(matches!(CommitMarker::open(&path), Err(StoreError::Damaged { .. })));
        }
        std::fs::remove_file(&path).unwrap();
        assert!(CommitMarker::open(&path).unwrap().is_none());
    }

    #[test]
    fn only_the_acknowledged_state_and_the_one_after_it_are_accepted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("s.witness");
        let (mut at_four, states) = marker(&path, 4);
        assert!(matches!(
            at_four.accept(&states[3], dir.path()),
            Err(StoreError::Behind { have: 9, acknowledged: 12, .. })
        ));
        at_four.accept(&states[4], dir.path()).unwrap();

        let other = State { count: 99, ..states[4].clone() };
        assert!(matches!(at_four.accept(&other, dir.path()), Err(StoreError::Damaged { .. })));
        assert!(matches!(at_four.accept(&next(&other), dir.path()), Err(StoreError::Damaged { .. })));
        assert!(matches!(
            at_four.accept(&next(&next(&states[4])), dir.path()),
            Err(StoreError::Damaged { .. })
        ));

        at_four.accept(&next(&states[4]), dir.path()).unwrap();
        assert_eq!(CommitMarker::open(&path).unwrap().unwrap().revision(), 15);
    }
}
