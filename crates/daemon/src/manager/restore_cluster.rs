//! Restores one cluster of a backup, also in the place of a cluster that is damaged or has no objects.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use strongroom_cluster::{Backup, Cluster, Image, RestoreOptions, SystemClock};
use strongroom_daemon_audit::OwnerAction;
use strongroom_daemon_backups::OpenedImage;
use strongroom_daemon_control::{BackupSource, ClusterStatus, KeyCopies, Part, Restored};
use strongroom_daemon_home::{AwsApi, OtherKeysError};
use strongroom_daemon_machines::MachinesError;
use strongroom_model::is_service_cluster;

use super::registry::NameReservation;
use super::restore_files::Settings;
use super::root_keys::given_keys;
use super::set_aside::SetAside;
use super::unserved::{Remedy, Unserved};
use super::{ClusterManager, ManagerError, StartError, ending};

/// Why a backup can't be restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(
        "cluster {name} is in etcd, where other machines use it: restore the backup under another --name"
    )]
    InEtcd { name: String },
    #[error(
        "cluster {name} has objects ({objects}), and --replace replaces only a cluster without any: choose another --name"
    )]
    HasObjects { name: String, objects: usize },
    #[error("the files of the former cluster {name} can't be moved away: {error}")]
    NotSetAside { name: String, error: io::Error },
    #[error("cluster {name} in etcd wasn't replaced: {error}")]
    NotDiscarded { name: String, error: Box<StartError> },
    #[error("the backup doesn't contain {0}: `strongroom backup verify` shows what it contains")]
    NotInImage(String),
    #[error(
        "this backup is from before Strongroom 0.3, and doesn't have its cluster's name: add --name NAME"
    )]
    NoName,
    #[error("{0}. A restore would lose its latest changes: if you want that, add --replace")]
    Intact(Arc<Unserved>),
    #[error(
        "this home directory has {0}, which isn't from the backup, and a restore never overwrites data: restore into a \
         new directory with --home, or restore one cluster with --name. Nothing was changed"
    )]
    OtherData(String),
    #[error(
        "cluster {0} already exists. It has no objects, so you can add --replace to put the backup in its place"
    )]
    NeedsReplace(String),
    #[error(
        "this home directory uses etcd with other root keys than the backup: restore into a new directory with --home, \
         then run `strongroom store move`. Nothing was changed"
    )]
    OtherKeysInEtcd,
    #[error(
        "the restore needs {} MiB in {}, and {} MiB are free: free some space, and run the command again. Nothing was \
         changed", needed >> 20, home.display(), free >> 20
    )]
    NoSpace { home: PathBuf, needed: u64, free: u64 },
    #[error(
        "the restore of {0} was interrupted: run the same `strongroom backup restore` again, which continues it"
    )]
    Interrupted(String),
    #[error("the restore has stopped halfway: {0}. Then run the same command again, which continues it")]
    Halfway(Box<ManagerError>),
    /// The daemon can't find out whether etcd has such a cluster.
    #[error(transparent)]
    Machines(#[from] MachinesError),
}

impl ClusterManager {
    /// Creates a cluster from a backup, and serves it. `keys` are the root keys of the home directory where
    /// the backup was made, if it's another one. With `replace`, the cluster may take the place of one
    /// without objects.
    pub(super) fn restore(
        &self,
        source: &BackupSource,
        options: &RestoreOptions,
        keys: Option<&KeyCopies>,
        replace: bool,
    ) -> Result<Restored, ManagerError> {
        options.check()?;
        let mut opened = self.open_image(source, keys)?;
        let name = &options.name;
        let created = opened.image.header.created;
        if let Some(part) = self.part_of_api(&opened, name) {
            let parts = self.restore_parts(opened, Some(&part), replace, Settings::Harmless)?;
            if parts.restored.is_empty() {
                return Err(ManagerError::Exists);
            }
            let cluster = self.clusters.get(name)?.status();
            let set_aside = parts.set_aside;
            return Ok(Restored {
                cluster,
                set_aside,
                has_other_keys: false,
                created,
                warnings: parts.warnings,
            });
        }
        // Whoever replaces a cluster that was empty in the backup, too, wants a clone of the first one.
        let was_empty = opened.image.cluster(name).is_some_and(|backup| backup.summary().objects == 0);
        let is_clone = replace && was_empty && self.clusters.served(name).is_some();
        let mut backup = take_cluster(&mut opened.image, (!is_clone).then_some(name))?;
        backup.skip_handles(SystemClock::since_epoch());
        let is_foreign = !self.is_own(&opened.keys);
        let adopts = is_foreign && self.check_adoption(&opened.keys).is_ok() && self.needs_no_keys(name);
        if !adopts {
            self.check_root_key()?;
        }
        if !is_foreign && self.stores().is_none() && self.clusters.all().is_empty() {
            self.merge_keys(&opened.keys)?;
        }

        let (mut reservation, is_replaced) = self.reserve_for_restore(name, replace)?;
        // A deleted cluster has left its audit logs.
        let has_files = is_replaced || self.home.audit_of(name).exists();
        let mut aside = has_files.then(|| self.set_aside(name)).transpose()?;
        if adopts {
            let begun = aside.take().map_or_else(|| SetAside::begin(&self.home, &self.keys()), Ok);
            let mut files = begun.map_err(OtherKeysError::NotReplaced)?;
            if let Err(error) = self.without_apis(|| self.adopt(&opened.keys, &mut files)) {
                self.put_back(name, files);
                return Err(error);
            }
            aside = Some(files);
            reservation.forget_unserved();
        }
        let set_aside = aside.as_ref().map(|files| files.path().to_owned());
        let cluster = self.restore_and_serve(reservation, &backup, options).inspect_err(|_| {
            if let Some(files) = aside.filter(|_| !adopts) {
                self.put_back(name, files);
            }
        })?;
        self.audit(name, &OwnerAction::RestoreBackup { id: opened.image.header.id.clone() });
        let mut warnings = Vec::new();
        if let count @ 1.. = backup.cheaper_hashes(self.hash_cost) {
            warnings.push(format!(
                "The backup is of a temporary cluster, and {count} of its users have insecure fast password hashes \
                 until their next login"
            ));
        }
        if opened.image.installation.is_whole && (adopts || (!is_replaced && self.clusters.all().len() == 1))
        {
            warnings.push(
                "The backup has the rest of the installation, too: restore that without --name".to_owned(),
            );
        }
        Ok(Restored { cluster, set_aside, has_other_keys: is_foreign && !adopts, created, warnings })
    }

    /// Reads and checks a whole image, before anything is created or moved.
    pub(super) fn open_image(
        &self,
        source: &BackupSource,
        keys: Option<&KeyCopies>,
    ) -> Result<OpenedImage, ManagerError> {
        let given = keys.map(given_keys).transpose()?.map(Arc::new);
        let copied = self.follow_key_files(true)?;
        Ok(self.backups.read_with(source, given.or(copied).as_ref())?)
    }

    /// Returns the part to restore if an AWS API relies on the cluster: KMS and Private CA need their records
    /// with it, and the CloudHSM API knows the nodes of its damaged cluster.
    fn part_of_api(&self, opened: &OpenedImage, name: &str) -> Option<Part> {
        let api = opened.image.cluster(name).and(AwsApi::of_cluster(name))?;
        if is_service_cluster(name) {
            return Some(Part::Api(api));
        }
        Some(Part::Cluster(name.to_owned())).filter(|part| self.problem_of(part).is_some())
    }

    pub(super) fn restore_and_serve(
        &self,
        reservation: NameReservation<'_>,
        backup: &Backup,
        options: &RestoreOptions,
    ) -> Result<ClusterStatus, ManagerError> {
        self.create_and_serve(reservation, options.first_node + options.nodes - 1, true, |store| {
            Cluster::restore(
                store,
                backup,
                options,
                &self.keys().root,
                self.clocks.of(&options.name),
                self.hash_cost,
            )
        })
    }

    /// Reserves the name of a cluster. If `replace` is set, ends the one that has it, unless it has objects.
    /// Returns whether there are files of a former cluster.
    pub(super) fn reserve_for_restore<'a>(
        &'a self,
        name: &'a str,
        replace: bool,
    ) -> Result<(NameReservation<'a>, bool), ManagerError> {
        let Some(service) = self.clusters.find(name).filter(|_| replace) else {
            let reservation = self.clusters.reserve_again(name)?;
            let is_replaced = reservation.is_of_unserved();
            return Ok((reservation, is_replaced));
        };
        if service.cluster().is_shared() {
            return Err(RestoreError::InEtcd { name: name.to_owned() }.into());
        }
        // An application may create a key until the last call has ended.
        service.end(|| match service.cluster().info().objects {
            0 => Ok(()),
            objects => {
                Err(ManagerError::Restore(RestoreError::HasObjects { name: name.to_owned(), objects }))
            }
        })?;
        drop(service);
        let cause = "it was to be replaced by a backup, which failed: restart the daemon".to_owned();
        let on_failure = Unserved::new(Part::Cluster(name.to_owned()), cause, Remedy::InCause, &self.backups);
        Ok((self.clusters.replace(name, on_failure), true))
    }

    /// Moves the files of a former cluster away, and its records in etcd.
    pub(super) fn set_aside(&self, name: &str) -> Result<SetAside, RestoreError> {
        let begun = SetAside::begin(&self.home, &self.keys());
        let mut files = begun.map_err(|error| RestoreError::NotSetAside { name: name.to_owned(), error })?;
        match self.move_cluster(name, &mut files) {
            Ok(()) => Ok(files),
            Err(problem) => {
                files.undo();
                Err(problem)
            }
        }
    }

    pub(super) fn move_cluster(&self, name: &str, files: &mut SetAside) -> Result<(), RestoreError> {
        // A cluster here and one in etcd can have the same name. Then the one here is meant.
        if !self.home.cluster(name).exists() {
            self.take_from_etcd(name, files)?;
        }
        files.take_cluster(name).map_err(|error| RestoreError::NotSetAside { name: name.to_owned(), error })
    }

    /// Deletes what a failed restore has left, and moves the files of the former cluster back.
    pub(super) fn put_back(&self, name: &str, files: SetAside) {
        let is_there = self.home.cluster(name).exists();
        let marked = if is_there { ending::mark(&self.home, name) } else { Ok(()) };
        match marked.and_then(|()| ending::finish_removal(&self.home, name)) {
            Ok(()) => files.undo(),
            Err(error) => tracing::error!(
                "a restore of cluster {name} failed, and what is left of it can't be deleted: {error}. The former cluster is in {}",
                files.path().display()
            ),
        }
    }
}

/// Takes a cluster out of an image: the one that had this name, or else the one that the backup is listed
/// under.
pub(super) fn take_cluster(image: &mut Image, name: Option<&str>) -> Result<Backup, RestoreError> {
    let named = image.clusters.iter().position(|cluster| Some(cluster.layout.name.as_str()) == name);
    let first = || image.clusters.iter().position(|cluster| cluster.serial() == image.header.serial);
    // A cluster that was damaged at the time of the backup must not get the keys of another.
    let part = Part::Cluster(name.unwrap_or_default().to_owned()).to_string();
    let is_missing = image.installation.missing.contains(&part)
        || (image.installation.is_whole && name.is_some_and(is_service_cluster));
    let index = named.or_else(|| first().filter(|_| !is_missing)).ok_or(RestoreError::NotInImage(part))?;
    Ok(image.clusters.remove(index))
}
