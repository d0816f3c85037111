//! A backup archive that has been decrypted and verified.
//!
//! An archive's content is a stream of *items* ([`ArchiveItem`]), which is encrypted in *chunks* of whole
//! items. The stream is divided into *parts*, each of which starts a new chunk:
//!
//! | part | first item | further items |
//! |---|---|---|
//! | a cluster | `Cluster` | a `ClusterRecord` for each user, object and so on |
//! | an emulated AWS API | `Api` | an `ApiRecord` for each key-value pair in the API's store |
//! | a *nested backup*, which is another archive embedded in this one | `Nested` | `NestedBytes` |
//! | everything else in the data directory, always last | `Installation` | none |
//!
//! Only a table of contents with the position of each part stays in memory. Records are read from the source
//! again when they are needed.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Write};

use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_formats::v2::{self, ArchiveItem};
use strongroom_model::{CloudHsmOptions, Profile, Role, UserName};
use strongroom_node::state::{Record, RecordKey};

use super::chunks::{ChunkReader, Position, Source, starts_part};
use super::consistency::{Inconsistency, check_archive};
use super::envelope::modified_error;
use super::{ArchiveWriter, Header, Lineage, Summary};
use crate::ClusterError;
use crate::records::keys;

/// A verified backup archive.
pub struct Archive {
    /// The archive's unencrypted header.
    pub header: Header,
    /// The format in which the archive was written.
    pub format: u32,
    /// The clusters in the archive. Formats 1 and 2 have exactly one.
    pub clusters: Vec<ArchivedCluster>,
    /// The configuration files, CAs and root keys. Its lists of API records and nested backups are empty,
    /// because those have parts of their own. Formats 1 and 2 contain none of this.
    pub installation: v2::Installation,
    /// The name of each AWS API, and the position of its part.
    pub(super) apis: Vec<(String, Position)>,
    /// The description of each nested backup (see [`Self::nested_entries`]), and the position of its part.
    nested: Vec<(Vec<u8>, Position)>,
    chunks: ChunkReader<Box<dyn Source>>,
}

/// The description of one cluster in an archive.
pub struct ArchivedCluster {
    /// The cluster's name and nodes. Both are empty in formats 1 and 2.
    pub layout: v2::ClusterLayout,
    /// How many users and how many objects the cluster has.
    pub summary: Summary,
    /// The cluster's certificate as PEM, if it had one.
    pub certificate: Option<String>,
    /// The label of the cluster's token.
    pub label: String,
    /// The HSM that the cluster emulates, if it has the `cloudhsm` profile.
    pub cloudhsm_options: Option<CloudHsmOptions>,
    /// The size of the cluster's part of the archive, in bytes.
    pub bytes: u64,
    /// The hash of each user's password.
    pub password_hashes: BTreeMap<(Role, UserName), String>,
    /// The cluster's serial number, profile, masking key and counters. Its list of records is empty.
    pub(super) metadata: v2::Backup,
    /// The position of the cluster's part of the archive.
    start: Position,
}

/// The kind of part that [`Archive::scan_items`] is currently reading.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PartKind {
    /// No part has started yet.
    None,
    Cluster,
    Api,
    Nested,
    Installation,
}

impl Archive {
    /// Reads and verifies every item, and builds the table of contents.
    pub(super) fn read(
        header: Header,
        format: u32,
        chunks: ChunkReader<Box<dyn Source>>,
    ) -> Result<Self, ClusterError> {
        let mut archive = Self {
            header,
            format,
            clusters: Vec::new(),
            installation: v2::Installation::default(),
            apis: Vec::new(),
            nested: Vec::new(),
            chunks,
        };

        archive.scan_items()?;
        check_archive(&archive)?;
        Ok(archive)
    }

    /// Returns the cluster that was called `name` when it was backed up.
    pub fn cluster(&self, name: &str) -> Option<&ArchivedCluster> {
        self.clusters.iter().find(|cluster| cluster.layout.name == name)
    }

    /// Returns the key and the value of each record of the API `name`. The iterator is empty if the archive
    /// doesn't have that API. Callers should stop at the first error.
    pub fn api_records(
        &mut self,
        name: &str,
    ) -> impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), ClusterError>> {
        let start = self.apis.iter().find(|(api, _)| api == name).map(|(_, start)| *start);
        let items = start.map(|start| self.chunks.read_part(start)).into_iter().flatten();

        items.map(|item| match item? {
            ArchiveItem::ApiRecord(record) => Ok((record.key, record.value)),
            _ => Err(out_of_order_error()),
        })
    }

    /// Returns the description of each nested backup: the JSON entry with which the daemon listed that backup
    /// among its own. This crate doesn't interpret the entries.
    pub fn nested_entries(&self) -> Vec<Vec<u8>> {
        self.nested.iter().map(|(entry, _)| entry.clone()).collect()
    }

    /// Writes the archive of a nested backup to `out`. `index` refers to the result of
    /// [`Self::nested_entries`].
    ///
    /// # Errors
    ///
    /// Any error of `out`, or an error that wraps a [`ClusterError`] if this archive has changed since it was
    /// opened.
    pub fn copy_nested(&mut self, index: usize, out: &mut impl Write) -> io::Result<()> {
        let (_, start) = self.nested[index];
        for item in self.chunks.read_part(start) {
            let ArchiveItem::NestedBytes(bytes) = item.map_err(io::Error::other)? else {
                return Err(io::Error::other(out_of_order_error()));
            };
            out.write_all(&bytes)?;
        }
        Ok(())
    }

    /// Copies the cluster at `index` into the archive that `writer` is writing.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::copy_nested`].
    pub fn copy_cluster(&mut self, index: usize, writer: &mut ArchiveWriter<impl Write>) -> io::Result<()> {
        let ArchivedCluster { layout, metadata, start, .. } = &self.clusters[index];
        writer.chunks.add(&ArchiveItem::Cluster(layout.clone(), metadata.clone()))?;

        for item in self.chunks.read_part(*start) {
            writer.chunks.add(&item.map_err(io::Error::other)?)?;
        }
        Ok(())
    }

    /// Returns the records of the cluster at `index`. Callers should stop at the first error.
    pub(super) fn cluster_records(
        &mut self,
        index: usize,
    ) -> impl Iterator<Item = Result<(RecordKey, Record), ClusterError>> {
        self.chunks.read_part(self.clusters[index].start).map(|item| match item? {
            ArchiveItem::ClusterRecord(record) => decode_record(record),
            _ => Err(out_of_order_error()),
        })
    }

    /// Reads all chunks, checks that their items are in a valid order, and records where each part starts.
    fn scan_items(&mut self) -> Result<(), ClusterError> {
        let mut next = Some(self.chunks.cipher.first_position());
        let mut part = PartKind::None;
        let mut keys_in_part = HashSet::new();

        while let Some(position) = next {
            let (items, following) = self.chunks.read_chunk(position)?;
            next = following;

            for (index, item) in items.into_iter().enumerate() {
                if !starts_part(&item) {
                    if let Some(key) = self.scan_record(part, item)?
                        && !keys_in_part.insert(key)
                    {
                        return Err(duplicate_record_error(part));
                    }
                    continue;
                }

                // `item` starts a new part of the archive. That is valid only for the first item of a chunk,
                // and only before the `Installation` part, which is always the last.
                if index != 0 || part == PartKind::Installation {
                    return Err(out_of_order_error());
                }

                // The previous part ends here, so its size is now known.
                if part == PartKind::Cluster
                    && let Some(cluster) = self.clusters.last_mut()
                {
                    cluster.bytes = position.offset - cluster.start.offset;
                }

                keys_in_part.clear();
                part = self.start_part(item, position);
            }
        }

        if part != PartKind::Installation {
            return Err(out_of_order_error());
        }
        Ok(())
    }

    /// Adds the part that `item` starts to the table of contents, and returns the part's kind.
    fn start_part(&mut self, item: ArchiveItem, start: Position) -> PartKind {
        match item {
            ArchiveItem::Cluster(layout, metadata) => {
                self.clusters.push(ArchivedCluster::new(layout, metadata, start));
                PartKind::Cluster
            }
            ArchiveItem::Api(name) => {
                self.apis.push((name, start));
                PartKind::Api
            }
            ArchiveItem::Nested(entry) => {
                self.nested.push((entry, start));
                PartKind::Nested
            }
            ArchiveItem::Installation(installation) => {
                self.installation = installation;
                PartKind::Installation
            }
            // The caller has ruled out these items, which don't start a part.
            ArchiveItem::ClusterRecord(_) | ArchiveItem::ApiRecord(_) | ArchiveItem::NestedBytes(_) => {
                PartKind::None
            }
        }
    }

    /// Checks that `item` belongs in the current `part`, and adds a cluster's record to that cluster's
    /// description. Returns the record's key, or `None` for the bytes of a nested backup.
    fn scan_record(&mut self, part: PartKind, item: ArchiveItem) -> Result<Option<Vec<u8>>, ClusterError> {
        match (part, item) {
            (PartKind::Cluster, ArchiveItem::ClusterRecord(stored)) => {
                let cluster = self.clusters.last_mut().ok_or_else(out_of_order_error)?;
                let (key, record) = decode_record(stored)?;
                cluster.summarize(&key, &record);
                Ok(Some(keys::encode(&key)))
            }
            (PartKind::Api, ArchiveItem::ApiRecord(record)) => Ok(Some(record.key)),
            (PartKind::Nested, ArchiveItem::NestedBytes(_)) => Ok(None),
            _ => Err(out_of_order_error()),
        }
    }
}

impl ArchivedCluster {
    /// Creates the description of a cluster whose records haven't been read yet.
    fn new(layout: v2::ClusterLayout, metadata: v2::Backup, start: Position) -> Self {
        Self {
            layout,
            summary: Summary::default(),
            certificate: None,
            label: String::new(),
            cloudhsm_options: None,
            bytes: 0,
            password_hashes: BTreeMap::new(),
            metadata,
            start,
        }
    }

    /// Returns the identity of the cluster that was backed up, independent of its name.
    pub fn lineage(&self) -> Lineage {
        Lineage::new(&self.metadata.serial, &self.metadata.masking)
    }

    /// Updates this description with the information in one of the cluster's records.
    fn summarize(&mut self, key: &RecordKey, record: &Record) {
        self.summary.count(record);

        match record {
            Record::User(user) => {
                if let RecordKey::User(role, name) = key {
                    self.password_hashes.insert((*role, name.clone()), user.password.clone());
                }
            }
            Record::Policy(policy) => {
                self.label.clone_from(&policy.label);
                if policy.profile == Profile::CloudHsm {
                    self.cloudhsm_options = Some(policy.cloudhsm_options);
                }
            }
            Record::Identity(identity) => {
                self.certificate = identity.cluster.as_ref().map(|der| to_pem(PemKind::Certificate, der));
            }
            _ => {}
        }
    }
}

/// Decodes a cluster's record, and checks that the record has the right kind for its key.
fn decode_record(stored: v2::BackupRecord) -> Result<(RecordKey, Record), ClusterError> {
    let key = keys::decode(&stored.key).ok_or_else(modified_error)?;
    let record = Record::try_from(stored.record).map_err(|_| modified_error())?;

    if !record.fits(&key) {
        return Err(modified_error());
    }
    Ok((key, record))
}

fn duplicate_record_error(part: PartKind) -> ClusterError {
    match part {
        PartKind::Cluster => Inconsistency::DuplicateClusterRecord.into(),
        _ => Inconsistency::DuplicateApiRecord.into(),
    }
}

fn out_of_order_error() -> ClusterError {
    Inconsistency::PartsOutOfOrder.into()
}
