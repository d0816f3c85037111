//! The error for a [`Part`] (a cluster, or the records of an AWS API) that the daemon can't serve. Its
//! message recommends the recovery that loses the least data.
//!
//! There are three ways to recover: *restore* a backup, *accept* the store as it is although it fails a
//! check, or *give up* a part that is gone, so that it's no longer expected.

use std::fmt;
use std::sync::Arc;

use strongroom_cluster::ClusterError;
use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::{BackupInfo, Part};
use strongroom_daemon_home::{AwsApi, HomeError, ListedFile};
use strongroom_daemon_machines::MachinesError;
use strongroom_model::ReturnCode;
use strongroom_os::files::is_device_error;
use strongroom_store::{StoreError, StoreErrorKind};
use strongroom_text::CommandTarget;

use crate::cluster::ServiceError;
use crate::manager::StartError;
use crate::manager::startup::opening::OpenError;

/// Why a part can't be served. The part keeps its name and its files, and requests for it fail with this
/// error.
pub struct UnavailableError {
    part: Part,
    cause: String,
    hint: RecoveryHint,
    /// The backups, from which one is recommended. That backup is chosen only when the error is displayed,
    /// because backups may be created, deleted or corrupted until then.
    backups: Arc<Backups>,
}

/// How an unavailable part can be recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecoveryHint {
    /// The daemon opens the part by itself once the cause is gone.
    Retry,
    /// The message of the cause already says what to do.
    InCause,
    /// Accept the store. Its data is intact, and only its commit marker (the file with its last acknowledged
    /// revision) is wrong.
    Accept,
    /// Accept the store although it has lost changes, because it's still newer than any backup.
    AcceptOlder,
    /// Restore or accept. The store is intact but isn't the one that was served last, which may be
    /// intentional.
    RestoreOrAccept,
    /// Restore a backup, because data is lost.
    Restore,
    /// Restore, or give the part up. The store is gone, and creating an empty one would hide the loss.
    RestoreOrGiveUp,
    /// The cluster is gone, and a different cluster in etcd has its name. Accept that cluster.
    AcceptOtherCluster,
}

impl UnavailableError {
    pub(crate) fn new(part: Part, cause: String, hint: RecoveryHint, backups: &Arc<Backups>) -> Self {
        Self { part, cause, hint, backups: Arc::clone(backups) }
    }

    /// Creates the error for a store that can't be opened.
    pub(crate) fn store(part: Part, error: &StoreError, backups: &Arc<Backups>) -> Self {
        let hint = match (error.kind(), error) {
            // A device error, such as a bad sector, is permanent, so a retry wouldn't help.
            (_, StoreError::Io { error, .. }) if is_device_error(error) => RecoveryHint::Restore,
            (StoreErrorKind::Temporary, _) => RecoveryHint::Retry,
            (StoreErrorKind::Marker, _) => RecoveryHint::Accept,
            // `have` is the revision that the store still has after losing changes.
            (_, StoreError::Behind { have, .. }) if *have > backed_up_revision(&part, backups) => {
                RecoveryHint::AcceptOlder
            }
            (_, StoreError::Behind { have: 1.., .. }) => RecoveryHint::RestoreOrAccept,
            (StoreErrorKind::DataLost, _) => RecoveryHint::Restore,
            (StoreErrorKind::Other, _) => RecoveryHint::InCause,
        };
        Self::new(part, error.cause(), hint, backups)
    }

    /// Creates the error for a cluster that can't be opened or started.
    pub(super) fn cluster(name: String, error: &OpenError, backups: &Arc<Backups>) -> Self {
        let part = Part::Cluster(name);
        let mut cause = error.to_string();

        let hint = match error {
            OpenError::Unreadable { error, .. } => match error {
                ClusterError::Store(error) => return Self::store(part, error, backups),
                ClusterError::Damaged { .. } | ClusterError::StartsExhausted { .. } => RecoveryHint::Restore,
                // There was no space for the commit that records the cluster's start.
                ClusterError::Other(error) if error.code == ReturnCode::DEVICE_MEMORY => RecoveryHint::Retry,
                _ => RecoveryHint::InCause,
            },
            OpenError::InEtcd(MachinesError::Cluster { error: inner, .. })
                if matches!(**inner, ClusterError::OtherRoot) =>
            {
                cause += ". If another machine has rotated the root keys, copy them to a directory on this \
                     machine, and run `strongroom root-keys rotate --keys DIR`. Otherwise, the cluster's \
                     first record is damaged";
                RecoveryHint::Restore
            }
            OpenError::Lost(_) | OpenError::LostInEtcd => RecoveryHint::RestoreOrGiveUp,
            OpenError::OtherClusterInEtcd => RecoveryHint::AcceptOtherCluster,
            OpenError::OtherCluster(_) => RecoveryHint::RestoreOrAccept,
            OpenError::InEtcd(_) => RecoveryHint::Restore,
            // Of the errors from starting the nodes, retry only a full disk. Each attempt counts as a start,
            // and a cluster can start only `Handle::MAX_BOOTS` times.
            OpenError::Service(ServiceError::Start(HomeError::Io { error, .. }))
                if error.kind() == std::io::ErrorKind::StorageFull =>
            {
                RecoveryHint::Retry
            }
            OpenError::Service(_) => {
                cause += ". Fix that problem, and restart the daemon";
                RecoveryHint::InCause
            }
            OpenError::Start(StartError::Etcd(MachinesError::Cluster { error: inner, .. }))
                if matches!(**inner, ClusterError::Store(StoreError::Stopped(_))) =>
            {
                RecoveryHint::InCause
            }
            OpenError::Start(_) => RecoveryHint::Retry,
            OpenError::Renamed { .. } => RecoveryHint::InCause,
        };
        Self::new(part, cause, hint, backups)
    }

    /// Logs the error, and returns it.
    pub(crate) fn logged(self) -> Self {
        self.log();
        self
    }

    /// Logs the error, with `--home` added to the commands that it recommends.
    pub(super) fn log(&self) {
        tracing::error!("{}", CommandTarget::of_home(self.backups.home().path()).complete(&self.to_string()));
    }

    pub(crate) const fn hint(&self) -> RecoveryHint {
        self.hint
    }

    /// Returns whether the part's store is gone.
    pub(crate) fn is_lost(&self) -> bool {
        self.hint == RecoveryHint::RestoreOrGiveUp
    }

    /// Returns whether all data is probably intact, so that a restore would lose changes needlessly.
    pub(crate) const fn is_intact(&self) -> bool {
        matches!(self.hint, RecoveryHint::Retry | RecoveryHint::Accept)
    }

    fn restore_command(&self) -> String {
        restore_command(&self.part, &self.backups)
    }
}

impl fmt::Display for UnavailableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // An API's error needs no prefix, because it always follows a sentence that names the API.
        if let Part::Cluster(name) = &self.part {
            write!(f, "cluster {name} can't be served: ")?;
        }
        f.write_str(&self.cause)?;

        match self.hint {
            RecoveryHint::InCause => Ok(()),
            RecoveryHint::Retry => f.write_str(". Nothing is lost, and the daemon retries every few seconds"),
            RecoveryHint::Accept => {
                write!(f, ". No backup is needed: run {} to serve the data again", accept_command(&self.part))
            }
            RecoveryHint::AcceptOlder => write!(
                f,
                ". The remaining data is newer than any backup here: {} serves that data, and keeps a copy \
                 of the current files",
                accept_command(&self.part)
            ),
            RecoveryHint::Restore => {
                write!(
                    f,
                    ". {} replaces the data with a backup, and keeps the current files",
                    self.restore_command()
                )
            }
            RecoveryHint::RestoreOrAccept => write!(
                f,
                ". {} replaces the data with a backup, and keeps the current files. To serve the data as it \
                 is instead, run {}",
                self.restore_command(),
                accept_command(&self.part)
            ),
            RecoveryHint::RestoreOrGiveUp => {
                write!(f, ". {}", restore_or_give_up(&self.part, &self.restore_command()))
            }
            RecoveryHint::AcceptOtherCluster => {
                if let Part::Cluster(name) = &self.part {
                    let selection = format!("--cluster {name} --name NAME");
                    let restore = restore_from(self.backups.newest_with(&self.part), &selection);
                    write!(f, ". {restore} restores the previous cluster under another name")?;
                }
                write!(f, ". Then {} serves the cluster that is in etcd", accept_command(&self.part))
            }
        }
    }
}

impl fmt::Debug for UnavailableError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for UnavailableError {}

/// Returns the command that restores a part from its newest intact backup.
pub(crate) fn restore_command(part: &Part, backups: &Backups) -> String {
    let selection = match part {
        Part::Cluster(name) => {
            let nodes = backups.inventory().get().clusters.get(name).map_or(0, |listed| listed.nodes.len());
            // Omit `--nodes` if the count is unknown (0) or is the option's default. The clusters of the AWS
            // APIs don't need the option either, because they keep their previous nodes.
            const DEFAULT_NODES: usize = 2;
            let is_default = matches!(nodes, 0 | DEFAULT_NODES) || AwsApi::of_cluster(name).is_some();
            if is_default { format!("--name {name}") } else { format!("--name {name} --nodes {nodes}") }
        }
        Part::Api(api) => format!("--only {}", api.name()),
        Part::Files => "--only files".to_owned(),
    };
    restore_from(backups.newest_with(part), &selection)
}

/// Returns the command that restores the files from the newest backup that contains the file `name`.
pub(crate) fn restore_file_command(name: &str, backups: &Backups) -> String {
    // Configuration files need `--all-settings`. Without it, a restore leaves out the settings that an
    // untrusted archive could abuse.
    let has_settings =
        [ListedFile::ClientConfig, ListedFile::DaemonConfig].iter().any(|file| file.name() == name);
    let selection = if has_settings { "--only files --all-settings" } else { "--only files" };

    restore_from(backups.newest_with_file(name), selection)
}

/// Formats a restore command. Without a known `backup`, the command has placeholders for an archive file.
fn restore_from(backup: Option<Arc<BackupInfo>>, selection: &str) -> String {
    let source =
        backup.map_or_else(|| "--file FILE --keys DIR".to_owned(), |backup| format!("--id {}", backup.id));
    format!("`strongroom backup restore {source} {selection}`")
}

/// Returns the hint for a part that should exist but is gone. `restore` is the restore command.
pub(crate) fn restore_or_give_up(part: &Part, restore: &str) -> String {
    let give_up = match part {
        Part::Cluster(name) => format!("`strongroom cluster delete --cluster {name}`"),
        Part::Api(_) | Part::Files => accept_command(part),
    };
    format!("{restore} restores it. To accept the loss instead, run {give_up}")
}

fn accept_command(part: &Part) -> String {
    match part {
        Part::Cluster(name) => format!("`strongroom store accept --cluster {name}`"),
        Part::Api(api) => format!("`strongroom store accept --api {}`", api.name()),
        Part::Files => "`strongroom store accept --files`".to_owned(),
    }
}

/// Returns the revision of a part in its newest backup, or 0 if there is no backup. If the backup can't be
/// read, returns `u64::MAX`, so that no store is claimed to be newer than the backup.
fn backed_up_revision(part: &Part, backups: &Backups) -> u64 {
    let Some(newest) = backups.newest_with(part) else { return 0 };
    let revision = backups.read(&newest.id).ok().and_then(|archive| match part {
        Part::Cluster(name) => Some(archive.cluster(name)?.layout.revision),
        Part::Api(api) => Some(archive.installation.api(api.name())?.revision),
        Part::Files => None,
    });
    revision.unwrap_or(u64::MAX)
}
