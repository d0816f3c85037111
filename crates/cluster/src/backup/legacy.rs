//! Converts backup archives of formats 1 to 4, which are encrypted in one piece, into the current format,
//! which is encrypted in chunks. The rest of the crate then needs only one reader.

use std::io;

use strongroom_formats::v2::{self, ArchiveItem};
use strongroom_formats::{Unreadable, read, record_format_of_backup};
use strongroom_model::Blob;

use super::envelope::{modified_error, read_error};
use super::{ArchiveWriter, BackupRoots, Header};
use crate::ClusterError;

/// The first format whose content is a [`v2::Archive`]. Earlier formats contain just one cluster.
const FIRST_INSTALLATION_FORMAT: u32 = 3;

/// Converts `plain`, the decrypted content of an archive of `format`, into a complete archive of the current
/// format.
pub(super) fn convert(
    format: u32,
    plain: Blob,
    roots: &BackupRoots,
    header: Header,
) -> Result<Vec<u8>, ClusterError> {
    // Free the plaintext before the new archive is built, because each of them can be very large.
    let decoded = decode(format, &plain);
    drop(plain);

    let mut archive = Vec::new();
    let writer = ArchiveWriter::new(&mut archive, roots, header).map_err(read_error)?;
    write_content(writer, decoded.map_err(|_| modified_error())?).map_err(read_error)?;
    Ok(archive)
}

fn decode(format: u32, plain: &[u8]) -> Result<v2::Archive, Unreadable> {
    if format >= FIRST_INSTALLATION_FORMAT {
        return read(record_format_of_backup(format), plain);
    }

    let cluster = read(record_format_of_backup(format), plain)?;
    Ok(v2::Archive {
        clusters: vec![(v2::ClusterLayout::default(), cluster)],
        installation: v2::Installation::default(),
    })
}

/// Writes `content` in the current format. The old formats embed lists of records and of nested backups in
/// their structs. Those lists are emptied here, and their elements are written as separate items.
fn write_content(mut writer: ArchiveWriter<&mut Vec<u8>>, content: v2::Archive) -> io::Result<()> {
    let v2::Archive { clusters, mut installation } = content;

    for (layout, mut metadata) in clusters {
        let records = std::mem::take(&mut metadata.records);
        writer.chunks.add(&ArchiveItem::Cluster(layout, metadata))?;
        for record in records {
            writer.chunks.add(&ArchiveItem::ClusterRecord(record))?;
        }
    }

    for api in &mut installation.apis {
        let records = std::mem::take(&mut api.records).into_iter();
        writer.add_api(&api.name, records.map(|record| (record.key, record.value)))?;
    }

    for nested in std::mem::take(&mut installation.backups) {
        writer.add_nested(nested.entry, &nested.archive[..])?;
    }
    writer.finish(installation)
}
