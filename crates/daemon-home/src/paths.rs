//! [`Home`], and the paths of the files in a data directory.

use std::path::{Path, PathBuf};

use strongroom_model::NodeId;
use strongroom_os::places;

use crate::{AwsApi, ListedFile, SavedPasswords};

/// The file name extension of a backup's archive.
pub const ARCHIVE_EXTENSION: &str = "image";

/// The absolute path of a data directory. The directory needn't exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home(PathBuf);

/// Returns the default data directory: `$STRONGROOM_HOME` if it's set, and otherwise the
/// [system's default location](places::default_home).
pub fn default_home() -> PathBuf {
    let configured = std::env::var_os("STRONGROOM_HOME").filter(|value| !value.is_empty());
    configured.map_or_else(places::default_home, PathBuf::from)
}

/// Returns the path of the archive of the backup `id`, in the directory that [`Home::backups`] returns.
pub fn archive_path(backups: &Path, id: &str) -> PathBuf {
    backups.join(id).with_extension(ARCHIVE_EXTENSION)
}

impl Home {
    /// Refers to the data directory at `path`. A relative path is resolved against the current directory.
    pub fn new(path: impl AsRef<Path>) -> Self {
        let path = path.as_ref();
        Self(std::path::absolute(path).unwrap_or_else(|_| path.to_owned()))
    }

    /// Refers to the data directory that directly contains `file`.
    pub fn of_file(file: &Path) -> Self {
        let parent = file.parent().filter(|parent| *parent != Path::new(""));
        Self::new(parent.unwrap_or(Path::new(".")))
    }

    /// Returns the path of the data directory itself.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The file with the root key, which encrypts the keys that protect each cluster's key material.
    pub fn root_key(&self) -> PathBuf {
        self.0.join("root.key")
    }

    /// The file with the key that emulates the HSM manufacturer's backup key. Backups need both this key and
    /// the root key.
    pub fn maker_key(&self) -> PathBuf {
        self.0.join("maker.key")
    }

    /// The paths of `keyring.json` and of its copy, in that order. Both store the IDs of the current root
    /// keys, and the encrypted previous keys.
    pub fn key_ring(&self) -> [PathBuf; 2] {
        ["keyring.json", "keyring.copy"].map(|name| self.0.join(name))
    }

    /// The file with the last time that the daemon observed, which lets the daemon detect clock jumps.
    pub fn clock(&self) -> PathBuf {
        self.0.join("clock.json")
    }

    /// The marker file that exists while a restore replaces several clusters, API stores or files.
    pub fn restoring(&self) -> PathBuf {
        self.0.join("restoring.json")
    }

    /// The file that the daemon keeps locked while it runs. The file contains the daemon's process ID.
    pub fn lock(&self) -> PathBuf {
        self.0.join("lock")
    }

    /// The socket through which the `strongroom` command controls the daemon.
    pub fn control(&self) -> PathBuf {
        self.0.join("control.sock")
    }

    /// The file with the passwords that `strongroom up` saved.
    pub fn secrets(&self) -> PathBuf {
        self.0.join(SavedPasswords::FILE)
    }

    /// The file with the web console's address and access token.
    pub fn console(&self) -> PathBuf {
        self.0.join("console.json")
    }

    /// The file with the address of etcd. It exists only if the daemon stores clusters in etcd.
    pub fn store_settings(&self) -> PathBuf {
        self.0.join("store.json")
    }

    /// The directory with this machine's local state for the stores in etcd, such as their commit markers.
    pub fn shared(&self) -> PathBuf {
        self.0.join("etcd")
    }

    /// The clients' configuration file, which `strongroom up` writes.
    pub fn client_config(&self) -> PathBuf {
        self.0.join("client.toml")
    }

    /// The file with the TCP addresses of the nodes.
    pub fn addresses(&self) -> PathBuf {
        self.0.join("addresses.json")
    }

    /// The daemon's configuration file, unless `--config` names another file.
    pub fn config(&self) -> PathBuf {
        self.0.join("config.toml")
    }

    /// The log file of a daemon that runs in the background.
    pub fn log(&self) -> PathBuf {
        self.0.join("daemon.log")
    }

    /// The directory with the stores of all local clusters.
    pub fn clusters(&self) -> PathBuf {
        self.0.join("clusters")
    }

    /// The directory with the store of one local cluster.
    pub fn cluster(&self, name: &str) -> PathBuf {
        self.clusters().join(name)
    }

    /// The commit marker of a local cluster: a file with the store's last acknowledged revision, which
    /// reveals lost writes and rollbacks.
    pub fn commit_marker(&self, name: &str) -> PathBuf {
        self.clusters().join(format!("{name}.witness"))
    }

    /// This machine's commit marker for a cluster that is stored in etcd.
    pub fn shared_commit_marker(&self, name: &str) -> PathBuf {
        self.shared().join(format!("{name}.witness"))
    }

    /// The file with which version 0.5 marked a cluster that has no slot in `client.toml`.
    pub fn legacy_slot_marker(&self, cluster: &str) -> PathBuf {
        self.clusters().join(format!("{cluster}.no-slot"))
    }

    /// The directory with the backups: their archives, and the files with their properties.
    pub fn backups(&self) -> PathBuf {
        self.0.join("backups")
    }

    /// The archive of the backup with this ID.
    pub fn backup_archive(&self, id: &str) -> PathBuf {
        archive_path(&self.backups(), id)
    }

    /// The directory with the files that restores have replaced, in one subdirectory per restore.
    pub fn replaced(&self) -> PathBuf {
        self.0.join("replaced")
    }

    /// The directory with the local store of an AWS API's records.
    pub fn records_of(&self, api: AwsApi) -> PathBuf {
        self.0.join(if api == AwsApi::CloudHsm { "aws" } else { api.name() })
    }

    /// Returns whether any AWS API stores its records in the data directory, as opposed to etcd.
    pub fn has_aws_records(&self) -> bool {
        AwsApi::ALL.into_iter().any(|api| self.records_of(api).exists())
    }

    /// The log of KMS and Private CA calls, in the format of AWS CloudTrail.
    pub fn trail(&self) -> PathBuf {
        self.0.join("cloudtrail.jsonl")
    }

    /// The directory with the keys and certificates of the CAs that certify clusters.
    pub fn authorities(&self) -> PathBuf {
        self.0.join("authorities")
    }

    /// The CA certificate that clients trust for the clusters that `strongroom up` creates.
    pub fn customer_ca(&self) -> PathBuf {
        self.authorities().join("customerCA.crt")
    }

    /// The CA certificate that clients of the AWS APIs trust. It's valid only for the APIs' host names.
    pub fn api_ca(&self) -> PathBuf {
        self.authorities().join("aws-apis.crt")
    }

    /// The certificate chain for the AWS APIs. It has a certificate that links [`Self::api_ca`] to
    /// [`Self::customer_ca`], followed by [`Self::api_ca`] itself.
    pub fn api_chain(&self) -> PathBuf {
        ListedFile::ApiChain.path(self)
    }

    /// The directory with a cluster's public keys and certificates that were created from a seed file.
    pub fn public_files(&self, cluster: &str) -> PathBuf {
        self.0.join("public").join(cluster)
    }

    /// The directory with the audit logs of all clusters.
    pub fn audit(&self) -> PathBuf {
        self.0.join("audit")
    }

    /// The directory with the audit logs of one cluster.
    pub fn audit_of(&self, cluster: &str) -> PathBuf {
        self.audit().join(cluster)
    }

    /// The directory with the audit log of one node.
    pub fn audit_of_node(&self, cluster: &str, node: NodeId) -> PathBuf {
        self.audit_of(cluster).join(node.0.to_string())
    }

    /// The directory with the nodes' sockets.
    pub fn sockets(&self) -> PathBuf {
        self.0.join("s")
    }

    /// The socket at which clients reach a node.
    pub fn socket(&self, cluster: &str, node: NodeId) -> PathBuf {
        self.sockets().join(format!("{cluster}-{}.sock", node.0))
    }

    /// The socket at which any user can inject faults into a cluster, if the cluster allows remote faults.
    pub fn fault_socket(&self, cluster: &str) -> PathBuf {
        self.sockets().join(format!("{cluster}.faults"))
    }
}
