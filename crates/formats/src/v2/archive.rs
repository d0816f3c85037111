//! The content of a backup archive since format 3: any number of clusters, and the rest of their
//! *installation*, which is everything else that the daemon keeps in its data directory.

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use super::{Backup, BackupRecord};
use crate::cbor::blob;

/// One item in the stream that forms an archive's content since format 5.
///
/// The stream is divided into *parts*. Each part starts with a `Cluster`, `Api` or `Nested` item, and extends
/// to the start of the next part. The `Installation` item comes last.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum ArchiveItem {
    /// Starts the part of a cluster. [`Backup::records`] is empty, because the records follow as separate
    /// items.
    #[n(0)]
    Cluster(#[n(0)] ClusterLayout, #[n(1)] Backup),
    /// A record of the current cluster.
    #[n(1)]
    ClusterRecord(#[n(0)] BackupRecord),
    /// Starts the part of the AWS API with this name.
    #[n(2)]
    Api(#[n(0)] String),
    /// A record of the current API.
    #[n(3)]
    ApiRecord(#[n(0)] RawRecord),
    /// Starts the part of a nested backup, and holds its [`NestedBackup::entry`].
    #[n(4)]
    Nested(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// The next bytes of the current nested backup's archive.
    #[n(5)]
    NestedBytes(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// The rest of the installation. Its lists of nested backups and of API records are empty, because
    /// earlier parts hold their elements.
    #[n(6)]
    Installation(#[n(0)] Installation),
}

/// The encrypted content of an archive in formats 3 and 4, which is stored in one piece.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Archive {
    /// The clusters. The archive's header has the serial number of the first one.
    #[n(0)]
    pub clusters: Vec<(ClusterLayout, Backup)>,
    /// Everything in the archive except the clusters.
    #[n(1)]
    pub installation: Installation,
}

/// The name and the nodes that a cluster had when it was backed up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterLayout {
    /// The cluster's name.
    #[n(0)]
    pub name: String,
    /// The number and the TCP address of each node.
    #[n(1)]
    pub nodes: Vec<(u16, Option<String>)>,
    /// The number that the next new node would have gotten.
    #[n(2)]
    pub next_node: u16,
    /// The revision of the cluster's store.
    #[n(3)]
    pub revision: u64,
    /// Whether the cluster was hidden from applications. `None` means `false`, and is the only value before
    /// format 6. The PKCS#11 slots of visible clusters are in the archive's `client.toml`.
    #[n(4)]
    pub is_hidden: Option<bool>,
}

/// Everything that an archive contains besides its clusters.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub struct Installation {
    /// Whether the archive covers the whole installation rather than a single cluster.
    #[n(0)]
    pub is_whole: bool,
    /// All pairs of root keys that the installation has had, oldest first, at 64 bytes per pair. The pair
    /// that encrypts this archive is replaced with zeros.
    #[cbor(n(1), with = "blob")]
    pub key_ring: Blob,
    /// The records of the AWS APIs.
    #[n(2)]
    pub apis: Vec<ApiRecords>,
    /// The CAs of the data directory, with their keys.
    #[n(3)]
    pub authorities: Vec<NamedBytes>,
    /// The configuration files and the saved passwords.
    #[n(4)]
    pub files: Vec<NamedBytes>,
    /// The backups that the emulated CloudHSM API has created. They are included because a cluster without
    /// HSMs has no other copy of its keys.
    #[n(5)]
    pub backups: Vec<NestedBackup>,
    /// The address at which the AWS APIs were served.
    #[n(6)]
    pub aws_address: Option<String>,
    /// The components that couldn't be read during the backup, as phrases such as "cluster hsm".
    #[n(7)]
    pub missing: Vec<String>,
}

/// The store of an AWS API at one revision.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct ApiRecords {
    /// The API's name.
    #[n(0)]
    pub name: String,
    /// The revision of the API's store.
    #[n(1)]
    pub revision: u64,
    /// The number of resources of each kind, such as keys.
    #[n(2)]
    pub inventory: Vec<(String, u64)>,
    /// All records of the API's store.
    #[n(3)]
    pub records: Vec<RawRecord>,
}

/// A key-value pair, exactly as its store holds it.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct RawRecord {
    /// The record's key.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// The record's encoded value.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub value: Vec<u8>,
}

/// A file or a CA in an archive.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct NamedBytes {
    /// The name of the file or CA. Readers only look up names that they know, and never use a name as a path.
    #[n(0)]
    pub name: String,
    /// The content, which can include secrets.
    #[cbor(n(1), with = "blob")]
    pub content: Blob,
}

/// A backup that is contained in another backup.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct NestedBackup {
    /// The JSON entry that describes the nested backup in the daemon's list of backups.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub entry: Vec<u8>,
    /// The nested backup's encrypted archive.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub archive: Vec<u8>,
}

impl Installation {
    /// Returns the records of the API `name`.
    pub fn api(&self, name: &str) -> Option<&ApiRecords> {
        self.apis.iter().find(|api| api.name == name)
    }

    /// Returns the content of the file `name`.
    pub fn file(&self, name: &str) -> Option<&Blob> {
        self.files.iter().find(|file| file.name == name).map(|file| &file.content)
    }
}

impl ApiRecords {
    /// Returns whether users have created anything in the API.
    pub fn has_data(&self) -> bool {
        self.inventory.iter().any(|(_, count)| *count > 0)
    }
}
