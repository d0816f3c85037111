//! Opening the clusters in the home directory at the daemon's start. One that is damaged doesn't keep the
//! others from being served.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use strongroom_cluster::{Cluster, ClusterError};
use strongroom_crypto::password::HashCost;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_backups::Backups;
use strongroom_daemon_control::BackupState;
use strongroom_daemon_home::{Home, HomeError};
use strongroom_daemon_machines::MachinesError;
use strongroom_store::StoreError;

use super::StartError;
use crate::cluster::{NotServedError, ServiceError};
use crate::manager::clock::HsmClock;
use crate::manager::disk_space::{DiskSpace, open_store};

/// The result of opening a cluster.
pub(super) enum Opened {
    /// It can be served.
    Cluster(Box<Cluster>),
    /// Its creation was interrupted, or another machine is creating it.
    Incomplete,
    /// It can't be served.
    Unserved(OpenError),
}

/// Why a cluster can't be served, while others can.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(
        "its name was {former} when it was created: rename {} and its .witness file back, and restart the daemon",
        path.display()
    )]
    Renamed { former: String, path: PathBuf },
    #[error(
        "the directory {} is missing, but its commit marker {name}.witness exists: restore the directory, or delete the marker to give \
         up the cluster, and restart the daemon",
        path.display()
    )]
    Missing { name: String, path: PathBuf },
    #[error("{}{error}", place(path, error))]
    Unreadable { path: PathBuf, error: ClusterError },
    #[error(transparent)]
    InEtcd(MachinesError),
    /// Its nodes can't start.
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Start(#[from] StartError),
}

/// A cluster that keeps its name without being served. Whoever asks for it gets this error.
#[derive(Debug, thiserror::Error)]
pub enum Unserved {
    /// `backup` is the id of its newest backup.
    #[error("cluster {name} can't be served: {error}. {}, and keeps the present files", replacement(name, backup.as_deref()))]
    NotOpened { name: String, error: OpenError, backup: Option<String> },
    #[error("cluster {name} was to be replaced by a backup, which failed: restart the daemon")]
    NotReplaced { name: String },
}

/// The names of the clusters in the home directory.
pub(super) struct Names {
    /// Those that have a directory.
    pub(super) present: Vec<String>,
    /// Those whose directory is missing, while their commit marker is there.
    pub(super) missing: Vec<String>,
}

/// Opens a cluster. Fails if it may be intact, and can be opened later.
pub(super) fn open(
    home: &Home,
    name: &str,
    root: &SealingKey,
    disk_space: &Arc<DiskSpace>,
    hsm_clock: &Arc<HsmClock>,
    hash_cost: HashCost,
) -> Result<Opened, StartError> {
    let path = home.cluster(name);
    let started = Instant::now();
    let opened = open_store(&path, disk_space)
        .map_err(ClusterError::from)
        .and_then(|store| Cluster::open(store, root, Arc::<HsmClock>::clone(hsm_clock), hash_cost));
    match opened {
        Ok(cluster) if cluster.name() == name => {
            let info = cluster.info();
            tracing::info!(
                "opened cluster {name}: {} nodes, {} token objects, revision {}, in {} ms",
                cluster.nodes().len(),
                info.objects,
                info.revision,
                started.elapsed().as_millis()
            );
            Ok(Opened::Cluster(Box::new(cluster)))
        }
        Ok(cluster) => Ok(Opened::Unserved(OpenError::Renamed { former: cluster.name().to_owned(), path })),
        Err(ClusterError::Empty) => {
            tracing::warn!(
                "the creation of cluster {name} was interrupted, so it isn't served: create it again with `strongroom up`"
            );
            Ok(Opened::Incomplete)
        }
        Err(error @ ClusterError::Store(StoreError::Full { .. } | StoreError::Locked { .. })) => {
            Err(NotServedError { name: name.to_owned(), path, problem: Box::new(error.into()) }.into())
        }
        Err(error) => Ok(Opened::Unserved(OpenError::Unreadable { path, error })),
    }
}

/// Returns the names of all clusters in the home directory.
pub(super) fn cluster_names(home: &Home) -> Result<Names, HomeError> {
    let dir = home.clusters();
    let unreadable = |error| HomeError::io("read", &dir, error);
    let mut present = Vec::new();
    let mut missing = Vec::new();
    for entry in fs::read_dir(&dir).map_err(unreadable)? {
        let entry = entry.map_err(unreadable)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().map_err(unreadable)?.is_dir() {
            present.push(name);
        } else if let Some(name) = name.strip_suffix(".witness") {
            missing.push(name.to_owned());
        }
    }
    missing.retain(|name| !present.contains(name));
    present.sort();
    missing.sort();
    Ok(Names { present, missing })
}

/// Describes a cluster that can't be served, and logs that.
pub(super) fn unserved(name: String, error: OpenError, backups: &Backups) -> Unserved {
    let newest = backups.list(Some(&name)).into_iter().rfind(|backup| backup.state == BackupState::Ready);
    let unserved = Unserved::NotOpened { name, error, backup: newest.map(|backup| backup.id) };
    tracing::error!("{unserved}");
    unserved
}

/// Returns a cluster's directory as the beginning of a message, unless the error names one of the cluster's
/// files.
fn place(path: &Path, error: &ClusterError) -> String {
    match error {
        // The commit marker is beside the directory, so this compares bytes and not components.
        ClusterError::Store(
            StoreError::Io { file, .. } | StoreError::Damaged { file, .. } | StoreError::Behind { file, .. },
        ) if file.as_os_str().as_bytes().starts_with(path.as_os_str().as_bytes()) => String::new(),
        _ => format!("{}: ", path.display()),
    }
}

/// Returns the advice to replace a cluster by a backup.
fn replacement(name: &str, backup: Option<&str>) -> String {
    let (source, what) = match backup {
        Some(id) => (format!("--id {id}"), "its newest backup"),
        None => ("--file FILE --keys FOLDER".to_owned(), "a backup"),
    };
    format!("`strongroom backup restore {source} --name {name}` replaces it by {what}")
}
