//! Restoring a backup, also in the place of a cluster that is damaged or has no objects. Its files are moved
//! away, never deleted.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use strongroom_cluster::{Cluster, RestoreOptions, SystemClock};
use strongroom_daemon_control::{BackupSource, KeyCopies, Restored};
use strongroom_daemon_home::files::FileError;
use strongroom_daemon_home::{Home, OtherKeysError, RootKeys, files};
use strongroom_daemon_machines::MachinesError;
use strongroom_node::Clock;

use super::registry::NameReservation;
use super::{ClusterManager, ManagerError, StartError, ending};
use crate::manager::clock::HsmClock;

/// Why a backup can't take the place of a cluster.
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
    /// The daemon can't find out whether etcd has such a cluster.
    #[error(transparent)]
    Machines(#[from] MachinesError),
}

/// Files that were moved out of the way. Their folder has the layout of a home directory, with the root keys
/// that they need.
pub(super) struct SetAside {
    home: Home,
    folder: Home,
    moved: Vec<PathBuf>,
    /// Whether the folder has something that can't be moved back.
    is_kept: bool,
}

impl SetAside {
    /// Creates the folder, in `replaced/` in the home directory.
    pub(super) fn begin(home: &Home, keys: &RootKeys) -> io::Result<Self> {
        let create = |path: &Path| DirBuilder::new().mode(0o700).create(path);
        let all = home.replaced();
        create(&all)
            .or_else(|error| if error.kind() == ErrorKind::AlreadyExists { Ok(()) } else { Err(error) })?;
        let mut number = SystemClock.now();
        let folder = loop {
            let folder = all.join(number.to_string());
            match create(&folder) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
                created => break created.map(|()| Home::new(&folder))?,
            }
        };
        keys.write(folder.path())?;
        Ok(Self { home: home.clone(), folder, moved: Vec::new(), is_kept: false })
    }

    /// Moves a file or directory of the home directory, if it exists.
    pub(super) fn take(&mut self, path: PathBuf) -> io::Result<()> {
        let Ok(place) = path.strip_prefix(self.home.path()).map(Path::to_owned) else {
            return Err(ErrorKind::InvalidInput.into());
        };
        let target = self.folder.path().join(&place);
        let parent = target.parent().expect("the target is in the folder");
        DirBuilder::new().mode(0o700).recursive(true).create(parent)?;
        match fs::rename(&path, &target) {
            Ok(()) => self.moved.push(place),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Writes a file that stays, also if the others are moved back.
    pub(super) fn keep(&mut self, name: &str, content: &str) -> Result<(), FileError> {
        files::write_new(&self.folder.path().join(name), content.as_bytes())?;
        self.is_kept = true;
        Ok(())
    }

    /// Moves the files of a cluster.
    fn take_cluster(&mut self, name: &str) -> io::Result<()> {
        self.take(self.home.cluster(name))?;
        self.take(self.home.commit_marker(name))?;
        // The nodes of the new cluster begin logs of their own.
        self.take(self.home.audit_of(name))
    }

    /// Moves everything back.
    pub(super) fn undo(self) {
        for place in self.moved.iter().rev() {
            let (from, to) = (self.folder.path().join(place), self.home.path().join(place));
            if let Err(error) = fs::rename(&from, &to) {
                tracing::error!("{} can't be moved back to {}: {error}", from.display(), to.display());
                return;
            }
        }
        if !self.is_kept {
            let _ = fs::remove_dir_all(self.folder.path());
        }
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }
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
        let given =
            keys.map(|keys| RootKeys::from_copies(&keys.root, &keys.maker)).transpose()?.map(Arc::new);
        let copied = self.follow_key_files(true)?;
        let keys = given.or(copied);
        // The whole image is checked before anything is created or moved.
        let (backup, needs_keys) = self.backups.read_with(source, keys.as_deref())?;

        let name = &options.name;
        let (mut reservation, is_replaced) = self.make_room(name, replace)?;
        let mut aside = if is_replaced { Some(self.set_aside(name)?) } else { None };
        let adopted = keys.filter(|_| needs_keys && self.needs_no_keys(name));
        let has_other_keys = needs_keys && adopted.is_none();
        if let Some(keys) = &adopted {
            let begun = aside.take().map_or_else(|| SetAside::begin(&self.home, &self.keys()), Ok);
            let mut files = begun.map_err(OtherKeysError::NotReplaced)?;
            if let Err(error) = self.adopt(keys, &mut files) {
                self.put_back(name, files);
                return Err(OtherKeysError::NotReplaced(error).into());
            }
            aside = Some(files);
            reservation.forget_unserved();
        }
        let last_node = options.first_node + options.nodes - 1;
        let made = self.make(reservation, last_node, true, |store| {
            let keys = self.keys();
            Cluster::restore(
                store,
                &backup,
                options,
                &keys.root,
                Arc::<HsmClock>::clone(&self.hsm_clock),
                self.hash_cost,
            )
        });
        let set_aside = aside.as_ref().map(|files| files.path().to_owned());
        match made {
            Ok(cluster) => Ok(Restored { cluster, set_aside, has_other_keys }),
            Err(error) => {
                if let Some(files) = aside.filter(|_| adopted.is_none()) {
                    self.put_back(name, files);
                }
                Err(error)
            }
        }
    }

    /// Reserves the name of a cluster. If `replace` is set, ends the one that has it, unless it has objects.
    /// Returns whether there are files of a former cluster.
    fn make_room<'a>(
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
        Ok((self.clusters.replace(name), true))
    }

    /// Moves the files of a former cluster away, and its records in etcd.
    fn set_aside(&self, name: &str) -> Result<SetAside, RestoreError> {
        let unmoved = |error| RestoreError::NotSetAside { name: name.to_owned(), error };
        // A cluster here and one in etcd can have the same name. Then the one here is meant.
        let is_here = self.home.cluster(name).exists();
        let mut files = SetAside::begin(&self.home, &self.keys()).map_err(unmoved)?;
        let from_etcd = if is_here { Ok(()) } else { self.take_from_etcd(name, &mut files) };
        match from_etcd.and_then(|()| files.take_cluster(name).map_err(unmoved)) {
            Ok(()) => Ok(files),
            Err(problem) => {
                files.undo();
                Err(problem)
            }
        }
    }

    /// Deletes what a failed restore has left, and moves the files of the former cluster back.
    fn put_back(&self, name: &str, files: SetAside) {
        let is_there = self.home.cluster(name).exists();
        let marked = if is_there { ending::mark(&self.home, name) } else { Ok(()) };
        match marked.and_then(|()| ending::make_way(&self.home, name)) {
            Ok(()) => files.undo(),
            Err(error) => tracing::error!(
                "a restore of cluster {name} failed, and what is left of it can't be deleted: {error}. The former cluster is in {}",
                files.path().display()
            ),
        }
    }

    /// Returns whether nothing of value needs the root keys of this home directory, apart from the files of a
    /// former cluster with this name, which were moved away with copies of the keys.
    pub(super) fn needs_no_keys(&self, former: &str) -> bool {
        !self.clusters.has_other(former)
            && !self.is_shared_or_aws()
            && self.backups.list(None).iter().all(|backup| backup.objects == 0)
    }

    /// Returns whether etcd or the AWS APIs need the root keys.
    pub(super) fn is_shared_or_aws(&self) -> bool {
        self.stores().is_some() || self.home.has_aws_records()
    }

    /// Replaces the root keys of a home directory that needs none. What was made under the former ones is
    /// moved away with them.
    pub(super) fn adopt(&self, keys: &Arc<RootKeys>, files: &mut SetAside) -> io::Result<()> {
        // The logs of a former cluster may be in the folder already.
        let logs = fs::read_dir(self.home.audit()).into_iter().flatten().flatten().map(|log| log.path());
        for path in [self.home.backups(), self.home.authorities()].into_iter().chain(logs) {
            files.take(path)?;
        }
        self.home.prepare().map_err(io::Error::other)?;
        if let Err(error) = keys.write(self.home.path()) {
            self.keys().write(self.home.path())?;
            return Err(error);
        }
        self.authorities.switch_root_keys(&keys.root);
        self.logs.switch_root_keys(&keys.root);
        self.backups.switch_root_keys(keys);
        *self.keys.write() = Arc::clone(keys);
        tracing::info!(
            "the home directory has the root keys of a backup now; the former ones are in {}",
            files.path().display()
        );
        Ok(())
    }
}
