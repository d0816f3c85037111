//! The arguments of `strongroom backup`, which creates, verifies and restores backups.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;

use super::HomeOption;

pub(super) const HELP: &str = "\
Examples:
  strongroom backup create                         the whole installation
  strongroom backup list
  strongroom backup verify --id backup-ax3...      check every byte
  strongroom backup restore --id backup-ax3... --name clone --nodes 2
  strongroom backup copy --id backup-ax3... --to /mnt/safe/monday.image
  strongroom backup restore --file /mnt/safe/monday.image --keys /mnt/safe     after a loss
  strongroom backup delete --id backup-ax3...      deleted after seven days
  strongroom backup undelete --id backup-ax3...
  strongroom backup keep --id backup-ax3...        never expires; others do after 90 days

The daemon also creates a backup when a cluster gets its first officer, before it adds or removes a node, and once a
day. Backups are encrypted: to restore one elsewhere, you need copies of root.key and maker.key of the data directory where it
was created.";

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Create a backup of the whole installation, or of one cluster
    ///
    /// A backup of the installation has all clusters, the records of the AWS APIs, the CAs, the configuration and the saved
    /// passwords. If it lacks a part that is damaged or lost, the exit code is 3.
    Create {
        #[command(flatten)]
        home: HomeOption,
        /// Back up only this cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
        /// Also copy the backup to this file; it must not exist
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
    /// List backups, the oldest first
    List {
        #[command(flatten)]
        home: HomeOption,
        /// List only the backups of this cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Verify a backup, and print what it contains
    ///
    /// With --keys, it uses only those keys. It needs no daemon.
    Verify {
        #[command(flatten)]
        home: HomeOption,
        #[command(flatten)]
        selection: BackupSelector,
    },
    /// Copy a backup to one that never expires, or to a file
    Copy {
        #[command(flatten)]
        backup: OneBackup,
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
        backup: OneBackup,
        /// Let the backup expire again
        #[arg(long)]
        no_longer: bool,
    },
    /// Restore an installation, or create a cluster from a backup
    ///
    /// Without --name, it restores every part of the backup that is missing or damaged here, and leaves the others alone. With
    /// --name, it creates one cluster with the users, keys, certificates and policy of the old one. The
    /// command starts the daemon if none runs, and keeps all files that it replaces.
    Restore(Restore),
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    #[command(flatten)]
    pub(crate) selection: BackupSelector,
    /// Restore one cluster under this name; it must not belong to a working cluster
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// Cluster in the backup to copy, with --name [default: that name, or the only one]
    #[arg(long, value_name = "NAME", requires = "name")]
    pub(crate) cluster: Option<String>,
    /// Number of nodes, with --name
    #[arg(long, value_name = "N", default_value_t = 2, requires = "name", value_parser = clap::value_parser!(u16).range(1..=28))]
    pub(crate) nodes: u16,
    /// Label of the token, with --name; a copy beside its source has its name by default
    #[arg(long, value_name = "LABEL", requires = "name")]
    pub(crate) token_label: Option<String>,
    /// Give the cluster no slot, with --name, so that only commands reach it
    #[arg(long, requires = "name")]
    pub(crate) no_slot: bool,
    /// Restore one AWS API with its clusters, or the CAs and the configuration
    #[arg(long, value_name = "PART", conflicts_with = "name")]
    pub(crate) only: Option<PartName>,
    /// Replace clusters that have no objects, and unserved parts that need another remedy
    #[arg(long)]
    pub(crate) replace: bool,
    /// Also restore settings that run programs, lower the protection or send data elsewhere
    #[arg(long, conflicts_with = "name")]
    pub(crate) all_settings: bool,
    /// Print what would come back, be lost and be revived, and change nothing
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum PartName {
    Cloudhsm,
    Kms,
    PrivateCa,
    Files,
}

impl From<PartName> for Part {
    fn from(name: PartName) -> Self {
        match name {
            PartName::Cloudhsm => Self::Api(AwsApi::CloudHsm),
            PartName::Kms => Self::Api(AwsApi::Kms),
            PartName::PrivateCa => Self::Api(AwsApi::PrivateCa),
            PartName::Files => Self::Files,
        }
    }
}

/// The options that select a backup in the data directory by its ID.
#[derive(Debug, Args)]
pub(crate) struct OneBackup {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    /// ID of the backup
    #[arg(long, value_name = "ID")]
    pub(crate) id: String,
}

/// The options that select a backup by either its ID or its archive file, and that locate its root keys.
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("image").required(true).args(["id", "file"]))]
pub(crate) struct BackupSelector {
    /// ID of the backup
    #[arg(long, value_name = "ID")]
    pub(crate) id: Option<String>,
    /// File that contains a backup
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Directory with the root.key and maker.key of the backup [default: home]
    #[arg(long, value_name = "FOLDER")]
    pub(crate) keys: Option<PathBuf>,
}
