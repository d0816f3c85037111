//! The messages about etcd and other machines.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_model::Blob;

/// The address of etcd, and the certificates for it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoreSettings {
    /// The address: `etcd://HOST:PORT`, with commas between several members, and the beginning of the keys
    /// after a slash.
    pub etcd: String,
    /// The certificates of the authorities that can certify members of etcd.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// The daemon's own certificate for etcd, if it asks for one.
    #[serde(default)]
    pub cert_file: Option<PathBuf>,
    /// The private key of that certificate.
    #[serde(default)]
    pub key_file: Option<PathBuf>,
}

/// An invitation, as it's printed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invited {
    /// The text for `strongroom join`.
    pub invitation: Blob,
    /// When it ends, in seconds since 1970.
    pub expires: u64,
}
