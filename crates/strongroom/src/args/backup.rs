//! The arguments of `strongroom backup`, which creates, verifies and restores backups.

use std::path::PathBuf;

use clap::{ArgGroup, Args, Subcommand, ValueEnum};
use strongroom_daemon_control::Part;
use strongroom_daemon_home::AwsApi;

use super::HomeOption;

pub(super) const HELP: &str = "\
Examples:
  strongroom backup create                         back up the whole installation
  strongroom backup list
  strongroom backup verify --id backup-ax3...      check that the backup is intact
  strongroom backup restore --id backup-ax3... --name clone --nodes 2
  strongroom backup copy --id backup-ax3... --to /mnt/safe/monday.image
  strongroom backup restore --file /mnt/safe/monday.image --keys /mnt/safe
      restore everything after losing the data directory
  strongroom backup delete --id backup-ax3...      delete the backup permanently in seven days
  strongroom backup undelete --id backup-ax3...
  strongroom backup keep --id backup-ax3...        keep the backup from expiring after 90 days

The daemon also creates backups automatically: once a day, when a cluster's first officer is set up, and
before it adds or removes a node.

Backups are encrypted. To restore a backup elsewhere, you need copies of root.key and maker.key from the
data directory in which it was created.";

#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Back up the whole installation, or one cluster
    ///
    /// A backup of the installation contains all clusters, the records of the AWS APIs, the CAs, the
    /// configuration and the saved passwords. If one of these components is damaged or lost, the backup omits
    /// it, and the exit code is 3.
    Create {
        #[command(flatten)]
        home: HomeOption,
        /// Back up only this cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
        /// Also copy the backup to this file, which must not exist yet
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
    /// List backups, oldest first
    List {
        #[command(flatten)]
        home: HomeOption,
        /// List only the backups of this cluster
        #[arg(long, value_name = "NAME")]
        cluster: Option<String>,
    },
    /// Verify a backup, and print what it contains
    ///
    /// The daemon doesn't need to be running. With --keys, the command uses only the root keys in that
    /// directory.
    Verify {
        #[command(flatten)]
        home: HomeOption,
        #[command(flatten)]
        selection: BackupSelector,
    },
    /// Copy a backup to a file, or to a new backup that never expires
    Copy {
        #[command(flatten)]
        backup: OneBackup,
        /// File to write; it must not exist yet
        #[arg(long, value_name = "FILE")]
        to: Option<PathBuf>,
    },
    /// Delete a backup; you can undo this for seven days
    Delete(OneBackup),
    /// Undo the deletion of a backup
    Undelete(OneBackup),
    /// Prevent a backup from expiring
    Keep {
        #[command(flatten)]
        backup: OneBackup,
        /// Let the backup expire again
        #[arg(long)]
        no_longer: bool,
    },
    /// Restore an installation, or create a cluster from a backup
    ///
    /// Without --name, the command restores each component of the backup that is missing or damaged in the
    /// data directory, and leaves working components unchanged. A component is a cluster, an AWS API's
    /// records, or the configuration files.
    ///
    /// With --name, it creates a single cluster with the users, keys, certificates and policy of a cluster in
    /// the backup.
    ///
    /// The command starts the daemon if necessary, and keeps every file that it replaces.
    Restore(Restore),
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    pub(crate) home: HomeOption,
    #[command(flatten)]
    pub(crate) selection: BackupSelector,
    /// Restore a single cluster under this name, which no working cluster may have
    #[arg(long, value_name = "NAME")]
    pub(crate) name: Option<String>,
    /// With --name: which of the backup's clusters to restore [default: the same name, or the only one]
    #[arg(long, value_name = "NAME", requires = "name")]
    pub(crate) cluster: Option<String>,
    /// With --name: number of nodes
    #[arg(long, value_name = "N", default_value_t = 2, requires = "name", value_parser = clap::value_parser!(u16).range(1..=28))]
    pub(crate) nodes: u16,
    /// With --name: token label. The default is the label in the backup, or the new name if a working cluster
    /// already has that label
    #[arg(long, value_name = "LABEL", requires = "name")]
    pub(crate) token_label: Option<String>,
    /// With --name: don't give the cluster a slot, so that applications don't see it; commands can still use
    /// it
    #[arg(long, requires = "name")]
    pub(crate) no_slot: bool,
    /// Restore only one AWS API with its clusters, or only the CAs and the configuration
    #[arg(long, value_name = "PART", conflicts_with = "name")]
    pub(crate) only: Option<PartName>,
    /// Also replace clusters that contain no objects, unavailable components that could be repaired without
    /// this backup, and an unavailable cluster that only shares its name with the one in the backup
    #[arg(long)]
    pub(crate) replace: bool,
    /// Also restore settings that run programs, weaken security or send data elsewhere
    #[arg(long, conflicts_with = "name")]
    pub(crate) all_settings: bool,
    /// Print what would be restored, what would be lost and what would become valid again, without changing
    /// anything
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
    /// Backup file
    #[arg(long, value_name = "FILE")]
    pub(crate) file: Option<PathBuf>,
    /// Directory with the backup's root.key and maker.key [default: the data directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) keys: Option<PathBuf>,
}
