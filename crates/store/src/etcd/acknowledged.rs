//! The *checkpoint marker*: a local record of the last state that this daemon acknowledged. Comparing it with
//! etcd reveals that etcd was restored from an older snapshot (see `history.rs`).

use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use super::EtcdRevision;
use crate::commit_marker::CommitMarker;
use crate::fingerprint::State;
use crate::{Revision, StoreError, disk};

/// A state of the store in etcd that this daemon has acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Acknowledged {
    /// The ID of the etcd cluster.
    pub cluster: u64,
    /// The name of the checkpoint that proves the state, which identifies one start of the daemon. It is
    /// `None` in markers from version 0.5, which wrote no checkpoints.
    pub start: Option<NonZeroU64>,
    /// The etcd revision that wrote the checkpoint.
    pub etcd: EtcdRevision,
    /// The store's revision.
    pub revision: Revision,
    /// The etcd revision that had last modified the loss record.
    pub loss: EtcdRevision,
}

/// Storage on this machine for the last acknowledged state.
pub trait CheckpointMarker: Send {
    /// Returns the last acknowledged state, or `None` if none has been recorded.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if the marker is corrupt.
    fn read(&mut self) -> Result<Option<Acknowledged>, StoreError>;

    /// Durably replaces the recorded state. `None` deletes it.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`] if the marker can't be written.
    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError>;
}

/// Keeps the last acknowledged state in a file that has the format of a commit marker.
#[derive(Debug)]
pub struct AcknowledgedFile {
    path: PathBuf,
    marker: Option<CommitMarker>,
}

impl AcknowledgedFile {
    /// Creates a handle for the file at `path`, which doesn't have to exist yet.
    pub fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), marker: None }
    }
}

impl CheckpointMarker for AcknowledgedFile {
    fn read(&mut self) -> Result<Option<Acknowledged>, StoreError> {
        if self.marker.is_none() {
            self.marker = CommitMarker::open(&self.path)?;
        }
        let Some(marker) = &self.marker else { return Ok(None) };

        let (revision, [cluster, etcd, start, loss]) = marker.etcd_state();
        let start = NonZeroU64::new(start);

        // Version 0.5 didn't store the loss record's revision, but had seen everything up to its etcd
        // revision.
        let loss = if start.is_some() { loss } else { etcd };
        Ok(Some(Acknowledged {
            cluster,
            start,
            etcd: etcd.cast_signed(),
            revision,
            loss: loss.cast_signed(),
        }))
    }

    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError> {
        let Some(Acknowledged { cluster, start, etcd, revision, loss }) = acknowledged else {
            self.marker = None;
            return disk::remove(&self.path);
        };

        let marker = match &mut self.marker {
            Some(marker) => marker,
            None => self.marker.insert(CommitMarker::create(&self.path, &State::default())?),
        };
        let start = start.map_or(0, NonZeroU64::get);
        marker.record_etcd_state(revision, [cluster, etcd.cast_unsigned(), start, loss.cast_unsigned()])
    }
}
