//! Writes a backup archive: any number of clusters, AWS APIs and embedded backups, and finally the rest of
//! the data directory.

use std::io::{self, Read, Write};

use strongroom_formats::v2::{ArchiveItem, Installation, RawRecord};

use super::chunks::{ChunkWriter, TARGET_CHUNK_SIZE};
use super::{Backup, BackupRoots, Header};

/// Writes a backup archive to an output.
///
/// All methods return the output's I/O errors, and fail with [`io::ErrorKind::FileTooLarge`] if the archive
/// would exceed [`MAX_ARCHIVE_SIZE`](super::MAX_ARCHIVE_SIZE).
pub struct ArchiveWriter<W> {
    pub(super) chunks: ChunkWriter<W>,
}

impl<W: Write> ArchiveWriter<W> {
    /// Generates a key for a new archive, and writes the archive's header.
    pub fn new(out: W, roots: &BackupRoots, header: Header) -> io::Result<Self> {
        let cipher = roots.new_cipher(header).map_err(io::Error::other)?;
        Ok(Self { chunks: ChunkWriter::start(out, cipher)? })
    }

    /// Adds a cluster with all its records.
    pub fn add_cluster(&mut self, backup: &Backup) -> io::Result<()> {
        self.chunks.add(&ArchiveItem::Cluster(backup.layout.clone(), backup.metadata.clone()))?;
        for record in backup.stored_records() {
            self.chunks.add(&ArchiveItem::ClusterRecord(record))?;
        }
        Ok(())
    }

    /// Adds the key-value pairs in the store of an emulated AWS API. The caller must also list the API in the
    /// [`Installation`] that it passes to [`Self::finish`].
    pub fn add_api(
        &mut self,
        name: &str,
        records: impl Iterator<Item = (Vec<u8>, Vec<u8>)>,
    ) -> io::Result<()> {
        self.chunks.add(&ArchiveItem::Api(name.to_owned()))?;
        for (key, value) in records {
            self.chunks.add(&ArchiveItem::ApiRecord(RawRecord { key, value }))?;
        }
        Ok(())
    }

    /// Embeds the `archive` of another backup. `entry` is the daemon's description of that backup, which
    /// [`Archive::nested_entries`](super::Archive::nested_entries) returns unchanged.
    pub fn add_nested(&mut self, entry: Vec<u8>, mut archive: impl Read) -> io::Result<()> {
        self.chunks.add(&ArchiveItem::Nested(entry))?;

        loop {
            let mut bytes = Vec::new();
            if archive.by_ref().take(TARGET_CHUNK_SIZE as u64).read_to_end(&mut bytes)? == 0 {
                return Ok(());
            }
            self.chunks.add(&ArchiveItem::NestedBytes(bytes))?;
        }
    }

    /// Adds the data directory's configuration files, CAs and root keys, and completes the archive.
    pub fn finish(mut self, installation: Installation) -> io::Result<()> {
        self.chunks.add(&ArchiveItem::Installation(installation))?;
        self.chunks.finish()
    }
}
