//! The *checkpoint marker*: a local record of the last state that this daemon acknowledged.
//!
//! A *checkpoint* is a key in etcd that the daemon rewrites with each commit. The marker records the last of
//! these writes. If etcd doesn't have that write, it was restored from an older snapshot (see `history.rs`).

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
    pub cluster_id: u64,
    /// The random ID in the checkpoint's key, which is new each time the daemon opens the store. It is `None`
    /// in markers from version 0.5, which wrote no checkpoints.
    pub checkpoint_id: Option<NonZeroU64>,
    /// The etcd revision that wrote the checkpoint.
    pub etcd: EtcdRevision,
    /// The store's revision.
    pub revision: Revision,
    /// The etcd revision that had last modified the *loss record*, the key through which daemons report a
    /// restored snapshot to each other.
    pub loss_revision: EtcdRevision,
}

/// Storage on this machine for the last acknowledged state.
pub trait CheckpointMarker: Send {
    /// Returns the last acknowledged state, or `None` if none has been recorded.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if the marker is corrupt.
    fn read(&mut self) -> Result<Option<Acknowledged>, StoreError>;

    /// Durably replaces the recorded state. `None` deletes the marker.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`] if the marker can't be written.
    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError>;
}

/// Keeps the last acknowledged state in a file. The file has the same crash-safe format as the commit marker
/// of a local store.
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

        let (revision, [cluster_id, etcd_revision, checkpoint_id, loss_revision]) = marker.etcd_state();
        let checkpoint_id = NonZeroU64::new(checkpoint_id);

        // A marker from version 0.5 has no loss revision. Its etcd revision serves instead, because the
        // daemon had seen all changes up to that revision.
        let loss_revision = if checkpoint_id.is_some() { loss_revision } else { etcd_revision };
        Ok(Some(Acknowledged {
            cluster_id,
            checkpoint_id,
            etcd: etcd_revision.cast_signed(),
            revision,
            loss_revision: loss_revision.cast_signed(),
        }))
    }

    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError> {
        let Some(acknowledged) = acknowledged else {
            self.marker = None;
            return disk::remove(&self.path);
        };

        let marker = match &mut self.marker {
            Some(marker) => marker,
            None => self.marker.insert(CommitMarker::create(&self.path, &State::default())?),
        };
        let numbers = [
            acknowledged.cluster_id,
            acknowledged.etcd.cast_unsigned(),
            acknowledged.checkpoint_id.map_or(0, NonZeroU64::get),
            acknowledged.loss_revision.cast_unsigned(),
        ];
        marker.record_etcd_state(acknowledged.revision, numbers)
    }
}
