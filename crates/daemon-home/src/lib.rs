//! The daemon's data directory: its files, their permissions, its lock, and its root keys.
//!
//! [`Home`] provides the paths of the files, which `docs/internals/storage.md` describes. [`KeyRing`] holds
//! the root keys, which encrypt clusters and backups. [`Inventory`] lists the clusters, AWS API records and
//! files that must exist. [`ClientFile`] and [`SavedPasswords`] edit the files that commands maintain for
//! clients.

#![forbid(unsafe_code)]

mod aws_api;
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
mod paths;
mod root_keys;
mod saved_passwords;
mod setup;
mod temporary;
mod twins;
mod volume;

pub use aws_api::AwsApi;
pub use client_file::{ClientFile, ClientFileError, Setting};
pub use error::HomeError;
pub use inventory::{Inventory, ListedCluster, ListedFile};
pub use inventory_file::InventoryFile;
pub use key_ring::{KeyComparison, KeyRing};
pub use key_source::{KeyCommand, KeyCommandError, KeySource};
pub use paths::{ARCHIVE_EXTENSION, Home, archive_path, default_home};
pub use root_keys::{KeyFile, KeyFileError, OtherKeysError, RootKeys};
pub use saved_passwords::{ApprovalKey, ClusterSecrets, SavedPasswords, UserSecret};
pub use setup::{check_private, check_socket_path, make_directory};
pub use volume::check_secret_file;
