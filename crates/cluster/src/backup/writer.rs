//! Writes an image, one part after the other.

use std::io::{self, Read, Write};

use strongroom_formats::v2::{ImageItem, Installation, RawRecord};

use super::chunks::{CHUNK, ChunkWriter};
use super::{Backup, BackupRoots, Header};

/// An image that is being written. All methods fail with the errors of the output, and with
/// [`io::ErrorKind::FileTooLarge`] above [`MAX_IMAGE`](super::MAX_IMAGE).
pub struct ImageWriter<W>(pub(super) ChunkWriter<W>);

impl<W: Write> ImageWriter<W> {
    /// Begins an image with a new key.
    pub fn new(out: W, roots: &BackupRoots, header: Header) -> io::Result<Self> {
        let key = roots.new_key(header).map_err(io::Error::other)?;
        ChunkWriter::begin(out, key).map(Self)
    }

    /// Adds a cluster.
    pub fn add_cluster(&mut self, backup: &Backup) -> io::Result<()> {
        self.0.add(&ImageItem::Cluster(backup.layout.clone(), backup.head.clone()))?;
        backup.stored_records().try_for_each(|record| self.0.add(&ImageItem::ClusterRecord(record)))
    }

    /// Adds the records of an API. The installation must list it, too.
    pub fn add_api(
        &mut self,
        name: &str,
        mut records: impl Iterator<Item = (Vec<u8>, Vec<u8>)>,
    ) -> io::Result<()> {
        self.0.add(&ImageItem::Api(name.to_owned()))?;
        records.try_for_each(|(key, value)| self.0.add(&ImageItem::ApiRecord(RawRecord { key, value })))
    }

    /// Adds another backup: its entry in the list of backups, and its image.
    pub fn add_nested(&mut self, entry: Vec<u8>, mut image: impl Read) -> io::Result<()> {
        self.0.add(&ImageItem::Nested(entry))?;
        loop {
            let mut bytes = Vec::new();
            if image.by_ref().take(CHUNK as u64).read_to_end(&mut bytes)? == 0 {
                return Ok(());
            }
            self.0.add(&ImageItem::NestedBytes(bytes))?;
        }
    }

    /// Adds the rest of the installation, which ends the image.
    pub fn finish(mut self, installation: Installation) -> io::Result<()> {
        self.0.add(&ImageItem::Installation(installation))?;
        self.0.finish()
    }
}
