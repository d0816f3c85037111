//! The content of an image since format 3: any number of clusters, and the rest of their installation.

use minicbor::{Decode, Encode};
use strongroom_model::Blob;

use super::{Backup, BackupRecord};
use crate::cbor::blob;

/// A piece of an image since format 5. A part begins with `Cluster`, `Api` or `Nested`, and has the items up
/// to the next part. `Installation` comes last.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum ImageItem {
    /// Begins a cluster. The list of records is empty.
    #[n(0)]
    Cluster(#[n(0)] ClusterLayout, #[n(1)] Backup),
    /// A record of the cluster.
    #[n(1)]
    ClusterRecord(#[n(0)] BackupRecord),
    /// Begins the records of the API with this name.
    #[n(2)]
    Api(#[n(0)] String),
    /// A record of the API.
    #[n(3)]
    ApiRecord(#[n(0)] RawRecord),
    /// Begins a nested backup, with its entry in the list of backups.
    #[n(4)]
    Nested(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// The next bytes of the nested backup's image.
    #[n(5)]
    NestedBytes(#[cbor(n(0), with = "minicbor::bytes")] Vec<u8>),
    /// Everything else. It has no nested backups, and its APIs have no records.
    #[n(6)]
    Installation(#[n(0)] Installation),
}

/// The sealed part of an image in formats 3 and 4.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct Image {
    /// The clusters. The header has the serial number of the first.
    #[n(0)]
    pub clusters: Vec<(ClusterLayout, Backup)>,
    /// Everything else.
    #[n(1)]
    pub installation: Installation,
}

/// How a cluster was served.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClusterLayout {
    /// Its name.
    #[n(0)]
    pub name: String,
    /// Its nodes, with their TCP addresses.
    #[n(1)]
    pub nodes: Vec<(u16, Option<String>)>,
    /// The number of its next node.
    #[n(2)]
    pub next_node: u16,
    /// The revision of its store.
    #[n(3)]
    pub revision: u64,
    /// True if it was hidden from applications. The image's `client.toml` has the slots of the others. Format
    /// 6 added it.
    #[n(4)]
    pub is_hidden: Option<bool>,
}

/// What an image contains besides clusters.
#[derive(Clone, Debug, Default, PartialEq, Encode, Decode)]
pub struct Installation {
    /// Whether the image is of the whole installation, and not of one cluster.
    #[n(0)]
    pub is_whole: bool,
    /// All pairs of root keys that the installation has had, the oldest first, with 64 bytes each. Zeros
    /// stand for the pair that seals the image.
    #[cbor(n(1), with = "blob")]
    pub key_ring: Blob,
    /// The records of the AWS APIs.
    #[n(2)]
    pub apis: Vec<ApiRecords>,
    /// The CAs of the home directory, with their keys.
    #[n(3)]
    pub authorities: Vec<NamedBytes>,
    /// The configuration files and the saved passwords.
    #[n(4)]
    pub files: Vec<NamedBytes>,
    /// Backups of the CloudHSM API. For a cluster without HSMs, they are the only copy of its keys.
    #[n(5)]
    pub backups: Vec<NestedBackup>,
    /// The address at which the AWS APIs were served.
    #[n(6)]
    pub aws_address: Option<String>,
    /// The parts that couldn't be read, as phrases such as "cluster hsm".
    #[n(7)]
    pub missing: Vec<String>,
}

/// The store of an AWS API at one revision.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct ApiRecords {
    /// The API's name.
    #[n(0)]
    pub name: String,
    /// The revision.
    #[n(1)]
    pub revision: u64,
    /// The number of resources of each kind, such as keys.
    #[n(2)]
    pub inventory: Vec<(String, u64)>,
    /// The records.
    #[n(3)]
    pub records: Vec<RawRecord>,
}

/// A record as its store has it.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct RawRecord {
    /// Its key.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// Its value.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub value: Vec<u8>,
}

/// A file or a CA.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct NamedBytes {
    /// Its name. Readers look up the names that they know, and never use one as a path.
    #[n(0)]
    pub name: String,
    /// Its content.
    #[cbor(n(1), with = "blob")]
    pub content: Blob,
}

/// A backup inside another.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub struct NestedBackup {
    /// Its entry in the list of backups, as JSON.
    #[cbor(n(0), with = "minicbor::bytes")]
    pub entry: Vec<u8>,
    /// Its image.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub image: Vec<u8>,
}

impl Installation {
    /// Returns the records of an API.
    pub fn api(&self, name: &str) -> Option<&ApiRecords> {
        self.apis.iter().find(|api| api.name == name)
    }

    /// Returns the content of a file.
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
