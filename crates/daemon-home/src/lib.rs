//! The daemon's home directory: its files and their modes. `docs/internals/storage.md` lists them.

#![forbid(unsafe_code)]

mod client_file;
mod error;
pub mod files;
mod format;
mod inventory;
mod inventory_file;
mod key_ring;
mod key_ring_file;
mod key_source;
mod lock;
mod root_keys;
mod saved_passwords;
mod temporary;
mod twins;
mod volume;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use strongroom_model::{CA_CLUSTER, KMS_CLUSTER, NodeId, is_managed_cluster};
use strongroom_os::files::{Access, PRIVATE_FOLDER, access, create_folder, is_writable, set_mode};
use strongroom_os::places;

pub use client_file::{ClientFile, ClientFileError, Setting};
pub use error::HomeError;
pub use inventory::{Inventory, ListedCluster, ListedFile};
pub use inventory_file::InventoryFile;
pub use key_ring::{KeyRing, Standing};
pub use key_source::{KeyCommand, KeyCommandError, KeySource};
pub use root_keys::{KeyFile, KeyFileError, OtherKeysError, RootKeys};
pub use saved_passwords::{ApprovalKey, ClusterSecrets, SavedPasswords, UserSecret};
pub use volume::check_secret_file;

/// The mode of the home directory. Other users can reach the sockets, but can't list the files.
const HOME_MODE: u32 = 0o711;

/// A home directory, by its absolute path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home(PathBuf);

/// An AWS API with records of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AwsApi {
    /// CloudHSM's API, which manages clusters.
    CloudHsm,
    /// KMS.
    Kms,
    /// Private CA.
    PrivateCa,
}

impl AwsApi {
    /// All APIs.
    pub const ALL: [Self; 3] = [Self::CloudHsm, Self::Kms, Self::PrivateCa];

    /// Returns the name of its records in etcd. It's part of the stored format.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CloudHsm => "cloudhsm",
            Self::Kms => "kms",
            Self::PrivateCa => "private-ca",
        }
    }

    /// Returns the name of the cluster with its own keys, if it has one.
    pub const fn own_cluster(self) -> Option<&'static str> {
        match self {
            Self::CloudHsm => None,
            Self::Kms => Some(KMS_CLUSTER),
            Self::PrivateCa => Some(CA_CLUSTER),
        }
    }

    /// Returns its name in a sentence.
    pub const fn title(self) -> &'static str {
        match self {
            Self::CloudHsm => "the CloudHSM API",
            Self::Kms => "KMS",
            Self::PrivateCa => "Private CA",
        }
    }

    /// Returns the API that has created a cluster, if any.
    pub fn of_cluster(name: &str) -> Option<Self> {
        match name {
            KMS_CLUSTER => Some(Self::Kms),
            CA_CLUSTER => Some(Self::PrivateCa),
            _ => is_managed_cluster(name).then_some(Self::CloudHsm),
        }
    }
}

/// Returns the default home directory: `$STRONGROOM_HOME`, else the [system's place](places::default_home).
pub fn default_home() -> PathBuf {
    let named = std::env::var_os("STRONGROOM_HOME").filter(|value| !value.is_empty());
    named.map_or_else(places::default_home, PathBuf::from)
}

impl Home {
    /// Names a home directory, which needn't exist. A relative path begins at the current directory.
    pub fn new(path: impl AsRef<Path>) -> Self {
        let path = path.as_ref();
        Self(std::path::absolute(path).unwrap_or_else(|_| path.to_owned()))
    }

    /// Names the home directory that a file is in.
    pub fn of_file(file: &Path) -> Self {
        Self::new(file.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new(".")))
    }

    /// Returns the path of the directory.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The key that encrypts the masking keys of all clusters.
    pub fn root_key(&self) -> PathBuf {
        self.0.join("root.key")
    }

    /// The ids of the root keys, and the former root keys. The second file is a copy of the first.
    pub fn key_ring(&self) -> [PathBuf; 2] {
        ["keyring.json", "keyring.copy"].map(|name| self.0.join(name))
    }

    /// The last time that the daemon has seen.
    pub fn clock(&self) -> PathBuf {
        self.0.join("clock.json")
    }

    /// Exists while several parts of a backup are being restored.
    pub fn restoring(&self) -> PathBuf {
        self.0.join("restoring.json")
    }

    /// The file that the daemon holds a lock on while it runs; it has the daemon's process id.
    pub fn lock(&self) -> PathBuf {
        self.0.join("lock")
    }

    /// The socket for the `strongroom` command.
    pub fn control(&self) -> PathBuf {
        self.0.join("control.sock")
    }

    /// The passwords that `strongroom up` generated.
    pub fn secrets(&self) -> PathBuf {
        self.0.join("secrets.json")
    }

    /// Returns the file with the address and the token of the console.
    pub fn console(&self) -> PathBuf {
        self.path().join("console.json")
    }

    /// Where the clusters are, if they aren't in the home directory.
    pub fn store_settings(&self) -> PathBuf {
        self.0.join("store.json")
    }

    /// What this machine has acknowledged of clusters that are in etcd.
    pub fn shared(&self) -> PathBuf {
        self.0.join("etcd")
    }

    /// The clients' configuration that `strongroom up` writes.
    pub fn client_config(&self) -> PathBuf {
        self.0.join("client.toml")
    }

    /// The TCP addresses of the nodes.
    pub fn addresses(&self) -> PathBuf {
        self.0.join("addresses.json")
    }

    /// The daemon's configuration, if `--config` doesn't name another file.
    pub fn config(&self) -> PathBuf {
        self.0.join("config.toml")
    }

    /// The log of a daemon in the background.
    pub fn log(&self) -> PathBuf {
        self.0.join("daemon.log")
    }

    /// The clusters' directories, by their names.
    pub fn clusters(&self) -> PathBuf {
        self.0.join("clusters")
    }

    /// A cluster's store.
    pub fn cluster(&self, name: &str) -> PathBuf {
        self.clusters().join(name)
    }

    /// The commit marker of a cluster's store.
    pub fn commit_marker(&self, name: &str) -> PathBuf {
        self.clusters().join(format!("{name}.witness"))
    }

    /// The commit marker of a cluster in etcd.
    pub fn shared_commit_marker(&self, name: &str) -> PathBuf {
        self.shared().join(format!("{name}.witness"))
    }

    /// The clusters' backups.
    pub fn backups(&self) -> PathBuf {
        self.0.join("backups")
    }

    /// What restores have replaced: a folder for each.
    pub fn replaced(&self) -> PathBuf {
        self.0.join("replaced")
    }

    /// The records of an AWS API.
    pub fn records_of(&self, api: AwsApi) -> PathBuf {
        self.0.join(if api == AwsApi::CloudHsm { "aws" } else { api.name() })
    }

    /// Returns whether the records of any AWS API are here, and not in etcd.
    pub fn has_aws_records(&self) -> bool {
        AwsApi::ALL.into_iter().any(|api| self.records_of(api).exists())
    }

    /// The records of the calls of KMS, in the form of AWS CloudTrail.
    pub fn trail(&self) -> PathBuf {
        self.0.join("cloudtrail.jsonl")
    }

    /// One of the two root keys of all backups. The other is derived from the root key.
    pub fn maker_key(&self) -> PathBuf {
        self.0.join("maker.key")
    }

    /// The authorities that certify clusters.
    pub fn authorities(&self) -> PathBuf {
        self.0.join("authorities")
    }

    /// The certificate that clients trust, for clusters that `strongroom up` creates.
    pub fn customer_ca(&self) -> PathBuf {
        self.authorities().join("customerCA.crt")
    }

    /// The certificate that clients of the AWS APIs trust. It's valid only for the APIs' names.
    pub fn api_ca(&self) -> PathBuf {
        self.authorities().join("aws-apis.crt")
    }

    /// The same certificate, after the one that links it to [`Self::customer_ca`].
    pub fn api_chain(&self) -> PathBuf {
        ListedFile::ApiChain.path(self)
    }

    /// Returns the directory with the public keys and certificates that a seed file has put into a cluster.
    pub fn public_files(&self, cluster: &str) -> PathBuf {
        self.0.join("public").join(cluster)
    }

    /// The clusters' audit logs.
    pub fn audit(&self) -> PathBuf {
        self.0.join("audit")
    }

    /// A cluster's audit logs.
    pub fn audit_of(&self, cluster: &str) -> PathBuf {
        self.audit().join(cluster)
    }

    /// A node's audit log.
    pub fn audit_of_node(&self, cluster: &str, node: NodeId) -> PathBuf {
        self.audit_of(cluster).join(node.0.to_string())
    }

    /// The directory of the nodes' sockets.
    pub fn sockets(&self) -> PathBuf {
        self.0.join("s")
    }

    /// The file with which version 0.5 marked a cluster without a slot.
    pub fn legacy_slot_marker(&self, cluster: &str) -> PathBuf {
        self.clusters().join(format!("{cluster}.no-slot"))
    }

    /// A node's socket.
    pub fn socket(&self, cluster: &str, node: NodeId) -> PathBuf {
        self.sockets().join(format!("{cluster}-{}.sock", node.0))
    }

    /// The socket at which all users can cause a cluster's faults, if it allows that.
    pub fn fault_socket(&self, cluster: &str) -> PathBuf {
        self.sockets().join(format!("{cluster}.faults"))
    }

    /// Removes the sockets that a daemon left that was killed: nobody answers there, and a node may be a
    /// member no more. The caller holds the home.
    pub fn remove_sockets(&self) {
        let Ok(entries) = fs::read_dir(self.sockets()) else { return };
        // By name, because another system leaves port files.
        let is_socket = |path: &PathBuf| path.extension().is_some_and(|end| end == "sock" || end == "faults");
        for socket in entries.flatten().map(|entry| entry.path()).filter(is_socket) {
            // One that's in the way is complained about when it's to be made.
            let _ = fs::remove_file(socket);
        }
    }

    /// Makes the home and its directories where they're missing, with their modes.
    ///
    /// # Errors
    ///
    /// [`HomeError::LaterFormat`] if a later version wrote the home; then nothing is touched.
    /// [`HomeError::Exposed`] if others may read or write the home; [`HomeError::NoHome`] if it was made for
    /// something else; [`HomeError::NotOurs`] if it's another user's; [`HomeError::PathTooLong`];
    /// [`HomeError::Io`].
    pub fn prepare(&self) -> Result<(), HomeError> {
        check_socket_path(&self.control())?;
        if let Some(parent) = self.0.parent() {
            fs::create_dir_all(parent).map_err(|error| HomeError::io("make", parent, error))?;
        }
        make_directory(&self.0, HOME_MODE)?;
        self.undo_fs_group()?;
        // Passing through is fine, looking and changing isn't.
        match check_private(&self.0, 0o066, HOME_MODE) {
            // To take the right to it from others would be bad advice.
            Err(HomeError::Exposed { path, .. }) if self.is_something_else() => {
                return Err(HomeError::NoHome { path });
            }
            // Kubernetes makes such volumes. Only the owner could change the mode.
            Err(HomeError::Exposed { path, mode, .. }) => {
                return Err(match check_private(&path, 0, HOME_MODE) {
                    Err(HomeError::NotOurs { path, owner }) if is_writable(&path) => {
                        HomeError::SharedVolume { path, owner }
                    }
                    Err(error) => error,
                    Ok(()) => HomeError::Exposed { path, mode, wanted: HOME_MODE },
                });
            }
            checked => checked?,
        }
        self.check_format()?;
        self.skip_flushes_if_temporary();
        for (path, mode) in [
            (self.clusters(), PRIVATE_FOLDER),
            (self.backups(), PRIVATE_FOLDER),
            (self.authorities(), 0o711),
            (self.sockets(), 0o711),
        ] {
            make_directory(&path, mode)?;
            check_private(&path, !mode & 0o777, mode)?;
        }
        Ok(())
    }

    /// Whether there's something in the directory, and nothing of a home's, or it's no directory.
    fn is_something_else(&self) -> bool {
        let own = [self.clusters(), self.lock(), self.root_key(), self.config(), self.client_config()];
        let is_used = fs::read_dir(&self.0).map_or(true, |entries| {
            entries.flatten().any(|entry| entry.file_name() != volume::LOST_AND_FOUND)
        });
        is_used && !own.iter().any(|path| path.exists())
    }
}

/// Refuses a socket's path that is too long for the system.
pub fn check_socket_path(path: &Path) -> Result<(), HomeError> {
    let len = path.as_os_str().len();
    if let Some(max) = strongroom_os::socket::max_path_len().filter(|max| len > *max) {
        return Err(HomeError::PathTooLong { path: path.to_owned(), len, max });
    }
    Ok(())
}

/// Refuses a file or directory that has one of the mode bits `forbidden`, or isn't ours.
pub fn check_private(path: &Path, forbidden: u32, wanted: u32) -> Result<(), HomeError> {
    let Access { owner, mode } = access(path).map_err(|error| HomeError::io("stat", path, error))?;
    if mode & forbidden != 0 {
        return Err(HomeError::Exposed { path: path.to_owned(), mode, wanted });
    }
    if !owner.is_current() {
        return Err(HomeError::NotOurs { path: path.to_owned(), owner });
    }
    Ok(())
}

/// Makes a directory unless it's there; one that's there keeps its mode, which its owner may have chosen.
pub fn make_directory(path: &Path, mode: u32) -> Result<(), HomeError> {
    match create_folder(path, mode) {
        // The mode given above is cut by the umask.
        Ok(()) => set_mode(path, mode).map_err(|error| HomeError::io("set the mode of", path, error)),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(HomeError::io("make", path, error)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_home_is_traversable_but_not_listable() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::new(dir.path().join("deep/home"));
        home.prepare().unwrap();
        home.prepare().unwrap();
        let mode = |path: &Path| access(path).unwrap().mode;
        assert_eq!(mode(home.path()), 0o711);
        assert_eq!(mode(&home.clusters()), 0o700);
        assert_eq!(mode(&home.sockets()), 0o711);
    }

    #[test]
    fn readable_home_is_refused_with_chmod_advice() {
        for mode in [0o755, 0o733, 0o744, 0o750] {
            let dir = tempfile::tempdir().unwrap();
            set_mode(dir.path(), mode).unwrap();
            let error = Home::new(dir.path()).prepare().unwrap_err().to_string();
            let cure = format!("chmod 711 {}", dir.path().display());
            assert!(error.contains(&cure), "{error}");
        }
    }

    #[test]
    fn foreign_directory_is_refused_and_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        set_mode(dir.path(), 0o1777).unwrap();
        let file = dir.path().join("file");
        fs::write(&file, "something").unwrap();
        for path in [dir.path(), &file] {
            assert!(matches!(Home::new(path).prepare(), Err(HomeError::NoHome { .. })));
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_long_path_is_refused_before_the_system_cuts_it() {
        assert!(check_socket_path(Path::new(&"a".repeat(2048))).is_ok());
        let refused = check_socket_path(Path::new(&"a".repeat(2049)));
        assert!(matches!(refused, Err(HomeError::PathTooLong { len: 2049, .. })));
    }
}
