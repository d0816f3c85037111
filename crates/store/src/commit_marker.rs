//! The commit marker: a small file next to the store that records the last acknowledged state.
//!
//! sled can't distinguish a corrupt end of its log from an interrupted write, so it silently opens an older
//! state. The marker detects that loss: each commit flushes its data, then flushes the marker, and only then
//! is acknowledged. Data that is older than the marker must therefore be incomplete.
//!
//! The file has two slots, which are written alternately, so that a crash can corrupt only one of them. The
//! valid slot with the higher generation counts. Numbers are little-endian.
//!
//! ```text
//! slot: magic (16) | generation (8) | revision (8) | digest (32) | SHA-256 of these fields (32) | padding
//! ```

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Read};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use strongroom_os::files::{self, Identity, IfExists, PRIVATE};

use crate::disk::sync_dir;
use crate::fingerprint::{Hash, State};
use crate::{Revision, StoreError};

const MAGIC: &[u8; 16] = b"strongroom wit 1";
/// The size of a slot, in bytes. Each slot has a disk block of its own, so no write touches both slots.
const SLOT_SIZE: usize = 4096;
/// The length of the fields that a slot's checksum covers: magic, generation, revision and digest.
const BODY_LEN: usize = 16 + 8 + 8 + 32;
const CHECKSUM_LEN: usize = 32;

/// The content of one of the marker's two slots.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Slot {
    /// The number of commits. Its parity decides which of the two slots is written.
    generation: u64,
    revision: Revision,
    /// The digest of the store's [`State`]. The marker of a store in etcd keeps four numbers here instead.
    digest: Hash,
}

/// An open commit marker.
#[derive(Debug)]
pub(crate) struct CommitMarker {
    path: PathBuf,
    file: File,
    /// The device and inode of `file`, to detect that `path` was replaced.
    identity: Identity,
    newest: Slot,
}

impl CommitMarker {
    /// Returns the path of the marker for the store in `dir`, which is `dir` with the suffix `.witness`. The
    /// marker is outside the directory, so restoring an old copy of the directory doesn't also restore an old
    /// marker.
    pub(crate) fn path_for(dir: &Path) -> PathBuf {
        let mut name = dir.file_name().unwrap_or_default().to_owned();
        name.push(".witness");
        dir.with_file_name(name)
    }

    /// Opens the marker at `path`, or returns `None` if the file doesn't exist.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if neither slot is valid.
    pub(crate) fn open(path: &Path) -> Result<Option<Self>, StoreError> {
        let file = match OpenOptions::new().read(true).write(true).open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(StoreError::io("open", path, error)),
        };

        let mut bytes = Vec::new();
        (&file)
            .take(2 * SLOT_SIZE as u64)
            .read_to_end(&mut bytes)
            .map_err(|error| StoreError::io("read", path, error))?;

        // Even generations are written to the first slot, and odd ones to the second. Ignore a slot that
        // breaks this rule or is corrupt.
        let newest = bytes
            .chunks(SLOT_SIZE)
            .zip(0u64..)
            .filter_map(|(bytes, index)| Slot::decode(bytes).filter(|slot| slot.generation % 2 == index))
            .max_by_key(|slot| slot.generation)
            .ok_or_else(|| StoreError::damaged(path, "neither of its two slots is valid"))?;

        let identity = files::status_of(&file).map_err(|error| StoreError::io("stat", path, error))?.identity;
        Ok(Some(Self { path: path.to_owned(), file, identity, newest }))
    }

    /// Creates a marker that records `state`. After a crash, the file is either complete or absent.
    pub(crate) fn create(path: &Path, state: &State) -> Result<Self, StoreError> {
        let create_error = |error| StoreError::io("create", path, error);
        let slot = Slot::from_state(state);

        let temp_path = path.with_extension("witness.new");
        let file = files::create(&temp_path, PRIVATE, IfExists::Truncate).map_err(create_error)?;
        files::write_at(&file, &[0; 2 * SLOT_SIZE], 0).map_err(create_error)?;
        files::write_at(&file, &slot.encode(), slot.offset()).map_err(create_error)?;
        files::flush(&file, path).map_err(create_error)?;

        files::rename(&temp_path, path).map_err(create_error)?;
        if let Some(parent) = path.parent() {
            sync_dir(parent)?;
        }

        // Reopen the file: on some systems, a descriptor from before the rename reports a different file
        // identity than the new path does.
        drop(file);
        Self::open(path)?.ok_or_else(|| StoreError::Detached { file: path.to_owned() })
    }

    /// Returns the last acknowledged revision.
    pub(crate) fn revision(&self) -> Revision {
        self.newest.revision
    }

    /// Checks that `state`, which was read from the store in `dir`, is the acknowledged state.
    ///
    /// The store may be one commit ahead, if the process died before it wrote the marker. That commit is
    /// complete, and is accepted if it directly follows the marker's state.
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
                    "it records only revision {}, but the store holds revision {}",
                    acknowledged.revision, state.revision
                ),
            )),
        }
    }

    /// Checks that no other program has replaced or overwritten the marker: its path must still refer to the
    /// open file, and the file must still contain the last acknowledged state.
    pub(crate) fn check_file(&self) -> Result<(), StoreError> {
        let is_at_path = files::status(&self.path).is_ok_and(|found| found.identity == self.identity);

        // The digest is the last field of the slot's body.
        let mut digest = Hash::default();
        let offset = self.newest.offset() + (BODY_LEN - digest.len()) as u64;
        let has_state =
            files::read_at(&self.file, &mut digest, offset).is_ok() && digest == self.newest.digest;

        if !is_at_path || !has_state {
            return Err(StoreError::Detached { file: self.path.clone() });
        }
        Ok(())
    }

    /// Checks `state` like [`Self::check`], and updates the marker if the store is one commit ahead.
    pub(crate) fn accept(&mut self, state: &State, dir: &Path) -> Result<(), StoreError> {
        self.check(state, dir)?;
        if state.generation == self.newest.generation {
            return Ok(());
        }

        tracing::info!(
            revision = state.revision,
            "the last commit before the crash is complete, so it was kept"
        );
        self.record(state)
    }

    /// Records `state` as acknowledged, and flushes the marker.
    pub(crate) fn record(&mut self, state: &State) -> Result<(), StoreError> {
        self.write(Slot::from_state(state))
    }

    /// Returns the values that [`Self::record_etcd_state`] recorded last.
    pub(crate) fn etcd_state(&self) -> (Revision, [u64; 4]) {
        let mut numbers = [0; 4];
        for (number, bytes) in numbers.iter_mut().zip(self.newest.digest.as_chunks::<8>().0) {
            *number = u64::from_le_bytes(*bytes);
        }
        (self.newest.revision, numbers)
    }

    /// Records the revision of a store in etcd, which has no [`State`]. The slot's digest field holds the
    /// four `numbers` instead. `etcd/acknowledged.rs` defines their meaning.
    pub(crate) fn record_etcd_state(
        &mut self,
        revision: Revision,
        numbers: [u64; 4],
    ) -> Result<(), StoreError> {
        let mut digest = [0; 32];
        for (bytes, number) in digest.as_chunks_mut::<8>().0.iter_mut().zip(numbers) {
            *bytes = number.to_le_bytes();
        }
        self.write(Slot { generation: self.newest.generation + 1, revision, digest })
    }

    fn write(&mut self, slot: Slot) -> Result<(), StoreError> {
        files::write_at(&self.file, &slot.encode(), slot.offset())
            .and_then(|()| files::flush_data(&self.file, &self.path))
            .map_err(|error| StoreError::io("flush", &self.path, error))?;
        self.newest = slot;
        Ok(())
    }
}

impl Slot {
    fn from_state(state: &State) -> Self {
        Self { generation: state.generation, revision: state.revision, digest: state.digest() }
    }

    fn offset(&self) -> u64 {
        (self.generation % 2) * SLOT_SIZE as u64
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(BODY_LEN + CHECKSUM_LEN);
        bytes.extend_from_slice(MAGIC);
        bytes.extend_from_slice(&self.generation.to_le_bytes());
        bytes.extend_from_slice(&self.revision.to_le_bytes());
        bytes.extend_from_slice(&self.digest);
        bytes.extend_from_slice(&Sha256::digest(&bytes));
        bytes
    }

    /// Decodes a slot, or returns `None` if its checksum or magic is wrong.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let (body, rest) = bytes.split_at_checked(BODY_LEN)?;
        if rest.get(..CHECKSUM_LEN)? != Sha256::digest(body).as_slice() {
            return None;
        }

        let fields = body.strip_prefix(MAGIC)?;
        let (generation, fields) = fields.split_first_chunk::<8>()?;
        let (revision, digest) = fields.split_first_chunk::<8>()?;
        Some(Self {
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
        let mark = Slot { generation: 1, revision: 258, digest: [7; 32] }.encode();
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
                files::write_at(&file, &[1], (slot * SLOT_SIZE + 30) as u64).unwrap();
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
        let swapped = [&bytes[SLOT_SIZE..], &bytes[..SLOT_SIZE]].concat();
        for bad in [vec![], vec![0; 2 * SLOT_SIZE], bytes[..50].to_vec(), swapped] {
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
