//! The last state that this daemon acknowledged. It reveals that etcd was restored from an older snapshot.

use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use super::EtcdRevision;
use crate::commit_marker::CommitMarker;
use crate::{Revision, StoreError};

/// A state that was acknowledged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Acknowledged {
    /// The id of the etcd cluster.
    pub cluster: u64,
    /// The start of the daemon whose checkpoint proves the state. Version 0.5 wrote no checkpoints.
    pub start: Option<NonZeroU64>,
    /// The revision of etcd that wrote the checkpoint.
    pub etcd: EtcdRevision,
    /// The store's revision.
    pub revision: Revision,
    /// The revision of etcd that had last changed the record of a loss.
    pub loss: EtcdRevision,
}

/// Keeps the last acknowledged state.
pub trait Memo: Send {
    /// Returns it; `None` if there is none yet.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`].
    fn read(&mut self) -> Result<Option<Acknowledged>, StoreError>;

    /// Replaces it durably.
    ///
    /// # Errors
    ///
    /// [`StoreError::Io`].
    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError>;
}

/// Keeps it in a file.
#[derive(Debug)]
pub struct AcknowledgedFile {
    path: PathBuf,
    marker: Option<CommitMarker>,
}

impl AcknowledgedFile {
    /// Names the file, which needn't exist.
    pub fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), marker: None }
    }
}

impl Memo for AcknowledgedFile {
    fn read(&mut self) -> Result<Option<Acknowledged>, StoreError> {
        if self.marker.is_none() {
            self.marker = CommitMarker::open(&self.path)?;
        }
        Ok(self.marker.as_ref().map(|marker| {
            let (revision, [cluster, etcd, start, loss]) = marker.newest_of_etcd();
            let start = NonZeroU64::new(start);
            // Version 0.5 didn't note the record of a loss, but knew all that etcd had.
            let loss = if start.is_some() { loss } else { etcd };
            Acknowledged { cluster, start, etcd: etcd.cast_signed(), revision, loss: loss.cast_signed() }
        }))
    }

    fn write(&mut self, acknowledged: Option<Acknowledged>) -> Result<(), StoreError> {
        let Some(Acknowledged { cluster, start, etcd, revision, loss }) = acknowledged else {
            self.marker = None;
            return match std::fs::remove_file(&self.path) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                    Err(StoreError::io("remove", &self.path, error))
                }
                _ => Ok(()),
            };
        };
        let marker = match &mut self.marker {
            Some(marker) => marker,
            none => none.insert(CommitMarker::create(&self.path, &Default::default())?),
        };
        let start = start.map_or(0, NonZeroU64::get);
        marker.record_of_etcd(revision, [cluster, etcd.cast_unsigned(), start, loss.cast_unsigned()])
    }
}
