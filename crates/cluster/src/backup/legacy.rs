//! Converts the content of formats 1 to 4, which is sealed in one piece, so that only one reader is needed.

use std::io;

use strongroom_formats::v2::{self, ImageItem};
use strongroom_formats::{read, records_in};
use strongroom_model::Blob;

use super::envelope::{changed, unreadable};
use super::{BackupRoots, Header, ImageWriter};
use crate::ClusterError;

/// The first format whose content is a [`v2::Image`].
const WITH_INSTALLATION: u32 = 3;

/// Returns an image of the newest format with the same content.
pub(super) fn convert(
    format: u32,
    plain: Blob,
    roots: &BackupRoots,
    header: Header,
) -> Result<Vec<u8>, ClusterError> {
    let content = if format < WITH_INSTALLATION {
        read(records_in(format), &plain).map(|content| v2::Image {
            clusters: vec![(v2::ClusterLayout::default(), content)],
            installation: v2::Installation::default(),
        })
    } else {
        read(records_in(format), &plain)
    };
    drop(plain);
    let mut image = Vec::new();
    let writer = ImageWriter::new(&mut image, roots, header).map_err(unreadable)?;
    write(writer, content.map_err(|_| changed())?).map_err(unreadable)?;
    Ok(image)
}

fn write(mut writer: ImageWriter<&mut Vec<u8>>, content: v2::Image) -> io::Result<()> {
    let v2::Image { clusters, mut installation } = content;
    for (layout, mut head) in clusters {
        let records = std::mem::take(&mut head.records);
        writer.0.add(&ImageItem::Cluster(layout, head))?;
        records.into_iter().try_for_each(|record| writer.0.add(&ImageItem::ClusterRecord(record)))?;
    }
    for api in &mut installation.apis {
        let records = std::mem::take(&mut api.records).into_iter();
        writer.add_api(&api.name, records.map(|record| (record.key, record.value)))?;
    }
    for nested in std::mem::take(&mut installation.backups) {
        writer.add_nested(nested.entry, &nested.image[..])?;
    }
    writer.finish(installation)
}
