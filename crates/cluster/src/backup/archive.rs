//! An image that was verified completely. It knows what it contains, and reads the records again when
//! somebody needs them.

use std::collections::{BTreeMap, HashSet};
use std::io::{self, Write};

use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_formats::v2::{self, ImageItem};
use strongroom_model::{CloudHsmOptions, Profile, Role, UserName};
use strongroom_node::state::{Record, RecordKey};

use super::chunks::{ChunkReader, Position, Source, begins_part};
use super::consistency::{contradiction, contradictory};
use super::envelope::changed;
use super::{Header, ImageWriter, Lineage, Summary};
use crate::ClusterError;
use crate::records::keys;

/// The content of an image.
pub struct Image {
    /// The unencrypted part.
    pub header: Header,
    /// The format that it was written in.
    pub format: u32,
    /// The clusters. Formats 1 and 2 have exactly one.
    pub clusters: Vec<ImageCluster>,
    /// Everything else, without the APIs' records and the nested backups. It's empty in formats 1 and 2.
    pub installation: v2::Installation,
    pub(super) apis: Vec<(String, Position)>,
    nested: Vec<(Vec<u8>, Position)>,
    chunks: ChunkReader<Box<dyn Source>>,
}

/// A cluster in an image.
pub struct ImageCluster {
    /// Its name and nodes. Formats 1 and 2 have neither.
    pub layout: v2::ClusterLayout,
    /// The number of its users and objects.
    pub summary: Summary,
    /// Its certificate as PEM, if it had one.
    pub certificate: Option<String>,
    /// Its token's label.
    pub label: String,
    /// The HSM that it emulates, if it has the profile `cloudhsm`.
    pub cloudhsm_options: Option<CloudHsmOptions>,
    /// The size of its part of the image.
    pub bytes: u64,
    /// The hash of each user's password.
    pub password_hashes: BTreeMap<(Role, UserName), String>,
    pub(super) head: v2::Backup,
    start: Position,
}

/// The part that a reader is in.
enum OpenPart {
    None,
    Cluster,
    Api,
    Nested,
    Installation,
}

impl Image {
    /// Reads and checks every item.
    pub(super) fn read(
        header: Header,
        format: u32,
        chunks: ChunkReader<Box<dyn Source>>,
    ) -> Result<Self, ClusterError> {
        let mut next = Some(chunks.key.first());
        let mut image = Self {
            header,
            format,
            clusters: Vec::new(),
            installation: v2::Installation::default(),
            apis: Vec::new(),
            nested: Vec::new(),
            chunks,
        };
        let mut part = OpenPart::None;
        let mut keys = HashSet::new();
        while let Some(at) = next {
            let items;
            (items, next) = image.chunks.items(at)?;
            for (index, item) in items.into_iter().enumerate() {
                if !begins_part(&item) {
                    image.check_record(&part, item, &mut keys)?;
                } else if index == 0 && !matches!(part, OpenPart::Installation) {
                    if let (OpenPart::Cluster, Some(ended)) = (&part, image.clusters.last_mut()) {
                        ended.bytes = at.offset - ended.start.offset;
                    }
                    keys.clear();
                    part = image.begin_part(item, at);
                } else {
                    return Err(misplaced());
                }
            }
        }
        if !matches!(part, OpenPart::Installation) {
            return Err(misplaced());
        }
        contradiction(&image).map_or(Ok(image), |what| Err(contradictory(what)))
    }

    /// Returns the cluster that had a name.
    pub fn cluster(&self, name: &str) -> Option<&ImageCluster> {
        self.clusters.iter().find(|cluster| cluster.layout.name == name)
    }

    /// Returns the key and the value of each record of an API. An error ends them.
    pub fn api_records(
        &mut self,
        name: &str,
    ) -> impl Iterator<Item = Result<(Vec<u8>, Vec<u8>), ClusterError>> {
        let start = self.apis.iter().find(|(other, _)| other == name).map(|(_, start)| *start);
        start.map(|start| self.chunks.part(start)).into_iter().flatten().map(|item| match item? {
            ImageItem::ApiRecord(record) => Ok((record.key, record.value)),
            _ => Err(misplaced()),
        })
    }

    /// Returns the entries of the nested backups.
    pub fn nested_entries(&self) -> Vec<Vec<u8>> {
        self.nested.iter().map(|(entry, _)| entry.clone()).collect()
    }

    /// Writes the image of a nested backup.
    ///
    /// # Errors
    ///
    /// Those of the output, and one with a [`ClusterError`] if this image has changed.
    pub fn copy_nested(&mut self, index: usize, out: &mut impl Write) -> io::Result<()> {
        self.chunks.part(self.nested[index].1).try_for_each(|item| match item.map_err(io::Error::other)? {
            ImageItem::NestedBytes(bytes) => out.write_all(&bytes),
            _ => Err(io::Error::other(misplaced())),
        })
    }

    /// Adds a cluster to another image.
    ///
    /// # Errors
    ///
    /// As [`Self::copy_nested`].
    pub fn copy_cluster(&mut self, index: usize, to: &mut ImageWriter<impl Write>) -> io::Result<()> {
        let ImageCluster { layout, head, start, .. } = &self.clusters[index];
        to.0.add(&ImageItem::Cluster(layout.clone(), head.clone()))?;
        self.chunks.part(*start).try_for_each(|item| to.0.add(&item.map_err(io::Error::other)?))
    }

    /// Returns the records of a cluster. An error ends them.
    pub(super) fn cluster_records(
        &mut self,
        index: usize,
    ) -> impl Iterator<Item = Result<(RecordKey, Record), ClusterError>> {
        self.chunks.part(self.clusters[index].start).map(|item| match item? {
            ImageItem::ClusterRecord(record) => decode(record),
            _ => Err(misplaced()),
        })
    }

    fn begin_part(&mut self, item: ImageItem, start: Position) -> OpenPart {
        match item {
            ImageItem::Cluster(layout, head) => {
                self.clusters.push(ImageCluster {
                    layout,
                    summary: Summary::default(),
                    certificate: None,
                    head,
                    label: String::new(),
                    cloudhsm_options: None,
                    bytes: 0,
                    password_hashes: BTreeMap::new(),
                    start,
                });
                OpenPart::Cluster
            }
            ImageItem::Api(name) => {
                self.apis.push((name, start));
                OpenPart::Api
            }
            ImageItem::Nested(entry) => {
                self.nested.push((entry, start));
                OpenPart::Nested
            }
            ImageItem::Installation(installation) => {
                self.installation = installation;
                OpenPart::Installation
            }
            ImageItem::ClusterRecord(_) | ImageItem::ApiRecord(_) | ImageItem::NestedBytes(_) => {
                OpenPart::None
            }
        }
    }

    /// Checks an item within a part. `keys` are those of the part's earlier records.
    fn check_record(
        &mut self,
        part: &OpenPart,
        item: ImageItem,
        keys: &mut HashSet<Vec<u8>>,
    ) -> Result<(), ClusterError> {
        let (key, twice) = match (part, item, self.clusters.last_mut()) {
            (OpenPart::Cluster, ImageItem::ClusterRecord(stored), Some(cluster)) => {
                let (key, record) = decode(stored)?;
                cluster.note(&key, &record);
                (keys::encode(&key), "one record of a cluster twice")
            }
            (OpenPart::Api, ImageItem::ApiRecord(record), _) => (record.key, "one record of an API twice"),
            (OpenPart::Nested, ImageItem::NestedBytes(_), _) => return Ok(()),
            _ => return Err(misplaced()),
        };
        if keys.insert(key) { Ok(()) } else { Err(contradictory(twice)) }
    }
}

impl ImageCluster {
    /// Returns what the cluster is.
    pub fn lineage(&self) -> Lineage {
        Lineage::new(&self.head.serial, &self.head.masking)
    }

    fn note(&mut self, key: &RecordKey, record: &Record) {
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

fn decode(v2::BackupRecord { key, record }: v2::BackupRecord) -> Result<(RecordKey, Record), ClusterError> {
    let key = keys::decode(&key).ok_or_else(changed)?;
    let record = Record::try_from(record).map_err(|_| changed())?;
    if record.fits(&key) { Ok((key, record)) } else { Err(changed()) }
}

fn misplaced() -> ClusterError {
    contradictory("its parts out of order")
}
