//! A backup archive that has been decrypted and verified. Only a table of contents stays in memory: records
//! are read from the source again when they are needed.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Write};

use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_formats::v2::{self, ArchiveItem};
use strongroom_model::{CloudHsmOptions, Profile, Role, UserName};
use strongroom_node::state::{Record, RecordKey};

use super::chunks::{ChunkReader, Position, Source, starts_part};
use super::consistency::{check_archive, inconsistency_error};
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
    /// The rest of the installation, without the APIs' records and the nested backups. It is empty in formats
    /// 1 and 2.
    pub installation: v2::Installation,
    /// The name of each AWS API, and the position of its records.
    pub(super) apis: Vec<(String, Position)>,
    /// The entry of each nested backup, and the position of its bytes.
    nested: Vec<(Vec<u8>, Position)>,
    chunks: ChunkReader<Box<dyn Source>>,
}

/// The description of one cluster in an archive.
pub struct ArchivedCluster {
    /// The cluster's name and nodes. Both are empty in formats 1 and 2.
    pub layout: v2::ClusterLayout,
    /// The number of the cluster's users and objects.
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
    /// The cluster's state apart from its records.
    pub(super) head: v2::Backup,
    /// The position of the cluster's part of the archive.
    start: Position,
}

/// The kind of part that the verification of an archive is currently in.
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

    /// Returns the cluster that had the name `name` when it was backed up.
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

    /// Returns the entry that each nested backup has in the list of backups.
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
        let ArchivedCluster { layout, head, start, .. } = &self.clusters[index];
        writer.chunks.add(&ArchiveItem::Cluster(layout.clone(), head.clone()))?;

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
                    self.check_record(part, item, &mut keys_in_part)?;
                    continue;
                }

                // A part must start at the beginning of a chunk, and no part may follow the installation.
                if index != 0 || part == PartKind::Installation {
                    return Err(out_of_order_error());
                }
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
            ArchiveItem::Cluster(layout, head) => {
                self.clusters.push(ArchivedCluster::new(layout, head, start));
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
            ArchiveItem::ClusterRecord(_) | ArchiveItem::ApiRecord(_) | ArchiveItem::NestedBytes(_) => {
                PartKind::None
            }
        }
    }

    /// Checks that `item` belongs in the current `part`, and that its key isn't among the part's earlier
    /// `keys`.
    fn check_record(
        &mut self,
        part: PartKind,
        item: ArchiveItem,
        keys: &mut HashSet<Vec<u8>>,
    ) -> Result<(), ClusterError> {
        let (key, duplicate_description) = match (part, item) {
            (PartKind::Cluster, ArchiveItem::ClusterRecord(stored)) => {
                let cluster = self.clusters.last_mut().ok_or_else(out_of_order_error)?;
                let (key, record) = decode_record(stored)?;
                cluster.summarize(&key, &record);
                (keys::encode(&key), "one record of a cluster twice")
            }
            (PartKind::Api, ArchiveItem::ApiRecord(record)) => (record.key, "one record of an API twice"),
            (PartKind::Nested, ArchiveItem::NestedBytes(_)) => return Ok(()),
            _ => return Err(out_of_order_error()),
        };

        if !keys.insert(key) {
            return Err(inconsistency_error(duplicate_description));
        }
        Ok(())
    }
}

impl ArchivedCluster {
    /// Creates the description of a cluster whose records haven't been read yet.
    fn new(layout: v2::ClusterLayout, head: v2::Backup, start: Position) -> Self {
        Self {
            layout,
            summary: Summary::default(),
            certificate: None,
            label: String::new(),
            cloudhsm_options: None,
            bytes: 0,
            password_hashes: BTreeMap::new(),
            head,
            start,
        }
    }

    /// Returns the identity of the cluster that was backed up, independent of its name.
    pub fn lineage(&self) -> Lineage {
        Lineage::new(&self.head.serial, &self.head.masking)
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

fn out_of_order_error() -> ClusterError {
    inconsistency_error("its parts out of order")
}
