//! The control messages for daemons on several machines that share their clusters through etcd.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use strongroom_model::Blob;

/// The settings for the daemon's connection to etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoreSettings {
    /// The address of etcd, as `etcd://HOST:PORT`. The addresses of several etcd servers are separated by
    /// commas. A slash and a prefix for Strongroom's etcd keys may follow.
    pub etcd: String,
    /// The file with the CA certificates that the daemon trusts for etcd's server certificates.
    #[serde(default)]
    pub ca_file: Option<PathBuf>,
    /// The file with the daemon's client certificate, if etcd requires one.
    #[serde(default)]
    pub cert_file: Option<PathBuf>,
    /// The file with the private key for the client certificate.
    #[serde(default)]
    pub key_file: Option<PathBuf>,
}

/// An invitation that lets another machine join, and then serve the shared clusters too.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Invited {
    /// The secret text that the user passes to `strongroom join` on the other machine.
    pub invitation: Blob,
    /// When the invitation expires, in seconds since 1970.
    pub expires: u64,
}
