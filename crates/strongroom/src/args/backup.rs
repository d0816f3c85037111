//! `strongroom backup ...`.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand};

use super::HomeOption;
use super::node::ClusterArgs;

pub(super) const HELP: &str = "\
Examples:
  strongroom backup create
  strongroom backup list
  strongroom backup verify --id backup-ax3...      check every byte
  strongroom backup restore --id backup-ax3... --name clone --nodes 2
  strongroom backup copy --id backup-ax3... --to /mnt/safe/monday.image
  strongroom backup restore --file /mnt/safe/monday.image --keys /mnt/safe --name default     after a loss
  strongroom backup delete --id backup-ax3...      deleted after seven days
  strongroom backup undelete --id backup-ax3...
  strongroom backup keep --id backup-ax3...        never expires; others do after 90 days

The daemon also creates a backup when a cluster gets its first officer, before it adds or removes a node, and once a
day. Backups are encrypted: to restore one elsewhere, you need copies of root.key and maker.key of the home directory where it
was created.";

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Create a backup with the users, keys, certificates and policy
    Create(ClusterArgs),
    /// List backups, the oldest first
    List {
        #[command(flatten)]
        home: HomeOption,
        /// List only the backups of this cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Check every byte of a backup, and print what it contains
    Verify {
        #[command(flatten)]
        home: HomeOption,
        #[command(flatten)]
        selection: Image,
    },
    /// Copy a backup to one that never expires, or to a file
    Copy {
        #[command(flatten)]
        of: OneBackup,
        /// File to write; it must not exist
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
    /// Delete a backup; you can undo this for seven days
    Delete(OneBackup),
    /// Undo the deletion of a backup
    Undelete(OneBackup),
    /// Keep a backup from expiring
    Keep {
        #[command(flatten)]
        of: OneBackup,
        /// Let the backup expire again
        #[arg(long)]
        no_longer: bool,
    },
    /// Create a cluster from a backup
    ///
    /// The new cluster has the users, keys, certificates, policy and token label of the old one. Later changes in one
    /// don't affect the other. The command starts the daemon if none runs. It replaces a damaged cluster of the same name,
    /// and keeps its files.
    Restore {
        #[command(flatten)]
        home: HomeOption,
        #[command(flatten)]
        selection: Image,
        /// Name of the new cluster; no other cluster that works may have it
        #[arg(long, value_name = "NAME")]
        name: String,
        /// Number of nodes
        #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u16).range(1..=28))]
        nodes: u16,
        /// Replace the cluster of this name, which must not have objects
        #[arg(long)]
        replace: bool,
    },
}

/// A backup in the home.
#[derive(Debug, Args)]
pub(crate) struct OneBackup {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// Id of the backup
    #[arg(long, value_name = "ID")]
    pub(crate) id: String,
}

/// A backup in the home or in a file.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("image").required(true).args(["id", "file"]))]
pub(crate) struct Image {
    /// Id of the backup
    #[arg(long, value_name = "ID")]
    pub(crate) id: Option<String>,
    /// File that contains a backup
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Folder with the root.key and maker.key of the backup [default: home]
    #[arg(long, value_name = "FOLDER")]
    pub(crate) keys: Option<PathBuf>,
}
