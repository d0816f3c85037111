//! Opens the clusters in the data directory. A corrupt cluster becomes unavailable, and doesn't keep the
//! other clusters from being served.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use strongroom_cluster::{Cluster, ClusterError};
use strongroom_crypto::password::HashCost;
use strongroom_daemon_audit::Logs;
use strongroom_daemon_control::Part;
use strongroom_daemon_home::{Home, HomeError, KeyRing, files};
use strongroom_daemon_listener::SharedState;
use strongroom_daemon_machines::MachinesError;
use strongroom_store::{SledStore, Store, StoreError};

use crate::cluster::addresses::Addresses;
use crate::cluster::{ClusterService, NotServedError, ServiceError};
use crate::manager::StartError;
use crate::manager::faults::clock::{HsmClock, HsmClocks};
use crate::manager::faults::disk_space::DiskSpace;
use crate::manager::inventory::local_stores::LocalStores;

/// The result of opening a cluster.
pub(crate) enum Opened {
    /// The cluster can be served.
    Cluster(Box<Cluster>),
    /// The cluster's creation was interrupted, or another machine is still creating it.
    Incomplete,
    /// The cluster exists or has existed, but can't be served.
    Unavailable(OpenError),
}

/// Why one cluster can't be served. The other clusters aren't affected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error(
        "its name was {original} when it was created: rename {} and its .witness file back to that name, \
         and restart the daemon",
        path.display()
    )]
    Renamed { original: String, path: PathBuf },
    /// The cluster should exist at this path, but doesn't.
    #[error(
        "{path} is missing, or a restore of it was interrupted. If you have moved it, stop the daemon, and restore the \
         directory and {path}.witness",
        path = .0.display()
    )]
    Lost(PathBuf),
    #[error(
        "etcd contains neither the cluster nor a record of its deletion, so etcd was probably restored from \
         a snapshot that doesn't include the cluster"
    )]
    LostInEtcd,
    #[error(
        "etcd contains a different cluster with this name, although the cluster that this machine last \
         served was never deleted"
    )]
    OtherClusterInEtcd,
    #[error(
        "{} contains a cluster with this name, but not the cluster that the daemon last served",
        .0.display()
    )]
    OtherCluster(PathBuf),
    #[error("{}{error}", path_prefix(path, error))]
    Unreadable { path: PathBuf, error: ClusterError },
    #[error(transparent)]
    InEtcd(MachinesError),
    /// The cluster's nodes can't start.
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Start(#[from] StartError),
}

impl Opened {
    /// Returns whether the cluster has failed to open because another root key has sealed it.
    pub(crate) const fn needs_other_root(&self) -> bool {
        matches!(self, Self::Unavailable(OpenError::Unreadable { error: ClusterError::OtherRoot, .. }))
    }
}

/// The names of the clusters in the data directory.
pub(crate) struct ClusterNames {
    /// The clusters that have a directory.
    pub(crate) present: Vec<String>,
    /// The clusters whose directory is missing, although their commit marker (the `.witness` file beside the
    /// directory) exists.
    pub(crate) missing: Vec<String>,
}

/// Opens a cluster in the data directory. Fails only if another process has locked the cluster's store; other
/// errors make the cluster unavailable.
pub(crate) fn open(
    home: &Home,
    name: &str,
    keys: &KeyRing,
    local_stores: &LocalStores,
    disk_space: &Arc<DiskSpace>,
    clocks: &HsmClocks,
    hash_cost: HashCost,
) -> Result<Opened, StartError> {
    let path = home.cluster(name);
    let started = Instant::now();

    // The store must have the serial number that the inventory lists for the cluster. Skip that check after
    // `strongroom store accept` or a restore: both may change the number, and a crash may have kept the new
    // number from reaching the inventory.
    let may_have_new_serial = accepted_marker(home, name).exists() || restoring_marker(home, name).exists();
    let listed_serial = if may_have_new_serial { None } else { local_stores.listed_serial(name) };

    let opened = open_store(&path, name, local_stores)
        .map_err(ClusterError::from)
        .and_then(|store| {
            open_cluster(disk_space.wrap_store(Arc::new(store), &path), keys, clocks.get(name), hash_cost)
        })
        .and_then(|cluster| skip_lost_numbers(home, name, &cluster).map(|()| cluster));
    let cluster = match opened {
        Ok(cluster) => cluster,
        Err(error) => return classify_error(name, path, error),
    };

    if cluster.name() != name {
        return Ok(Opened::Unavailable(OpenError::Renamed { original: cluster.name().to_owned(), path }));
    }
    let info = cluster.info();
    if listed_serial.is_some_and(|listed| listed != info.serial) {
        local_stores.unwatch(&Part::Cluster(name.to_owned()));
        return Ok(Opened::Unavailable(OpenError::OtherCluster(path)));
    }

    tracing::info!(
        "opened cluster {name}: {} nodes, {} token objects, revision {}, in {} ms",
        cluster.nodes().len(),
        info.objects,
        info.revision,
        started.elapsed().as_millis()
    );
    Ok(Opened::Cluster(Box::new(cluster)))
}

/// If the user has accepted an older state with `strongroom store accept`, skips the handles that the lost
/// changes may have used, so that none is assigned twice.
fn skip_lost_numbers(home: &Home, name: &str, cluster: &Cluster) -> Result<(), ClusterError> {
    let marker = accepted_marker(home, name);
    if !marker.exists() {
        return Ok(());
    }

    // Skip a range of handles for each time that an older state was accepted. Skipping is itself a change to
    // the store, so the earlier skips may have been lost too.
    for _ in 0..SledStore::times_accepted(&home.cluster(name)).max(1) {
        cluster.skip_numbers()?;
    }

    // Ignore an error. If the marker remains, the next start merely skips more numbers.
    let _ = files::remove(&marker);
    Ok(())
}

/// Decides what an error from opening a cluster means for that cluster, and for the daemon's start.
fn classify_error(name: &str, path: PathBuf, error: ClusterError) -> Result<Opened, StartError> {
    match error {
        ClusterError::Empty => {
            tracing::warn!(
                "cluster {name} isn't served, because the command that creates or restores it was \
                 interrupted: run that command again"
            );
            Ok(Opened::Incomplete)
        }
        ClusterError::Store(StoreError::Locked { .. }) => {
            Err(NotServedError { name: name.to_owned(), path, problem: Box::new(error.into()) }.into())
        }
        error => Ok(Opened::Unavailable(OpenError::Unreadable { path, error })),
    }
}

fn open_store(path: &Path, name: &str, local_stores: &LocalStores) -> Result<SledStore, StoreError> {
    let store = SledStore::open(path)?;

    // Don't check an empty store for a rollback. Such a cluster is later reported as lost, with better
    // advice.
    if store.watch().revision() > 0 {
        local_stores.check_and_watch(Part::Cluster(name.to_owned()), &store)?;
    }
    Ok(store)
}

/// Opens a cluster with the current or any previous root key. If a previous key has sealed the cluster,
/// reseals it under the current key.
pub(crate) fn open_cluster(
    store: Arc<dyn Store>,
    keys: &KeyRing,
    clock: Arc<HsmClock>,
    hash_cost: HashCost,
) -> Result<Cluster, ClusterError> {
    let cluster = Cluster::open_with(store, &keys.roots(), clock, hash_cost)?;
    cluster.reseal(&keys.root)?;
    Ok(cluster)
}

/// Returns the path of the file that exists from `strongroom store accept` until the cluster has skipped the
/// handles of lost objects.
pub(crate) fn accepted_marker(home: &Home, name: &str) -> PathBuf {
    home.clusters().join(format!("{name}.accepted"))
}

/// Returns the path of the file that exists while a restore creates a cluster, until the nodes have started
/// their audit logs. Without this file, the start after a crash would treat the missing logs as deleted.
pub(in crate::manager) fn restoring_marker(home: &Home, name: &str) -> PathBuf {
    home.clusters().join(format!("{name}.restoring"))
}

/// Starts serving a cluster that was opened from its store, even if a crash has interrupted its restore.
pub(in crate::manager) fn start_service(
    home: &Home,
    cluster: Cluster,
    shared_state: &Arc<SharedState>,
    logs: &Arc<Logs>,
    addresses: &Arc<Addresses>,
) -> Result<ClusterService, ServiceError> {
    let name = cluster.name().to_owned();
    let marker = restoring_marker(home, &name);
    let is_restored = marker.exists();

    let delete_logs = false;
    let service = ClusterService::start(home, cluster, is_restored, shared_state, logs, addresses)
        .inspect_err(|_| logs.remove_cluster(&name, delete_logs))?;
    if is_restored {
        // If the marker can't be removed, the next start removes it.
        let _ = files::remove(&marker);
    }
    Ok(service)
}

/// Returns the names of all clusters in the data directory.
pub(crate) fn cluster_names(home: &Home) -> Result<ClusterNames, HomeError> {
    let dir = home.clusters();
    let read_error = |error| HomeError::io("read", &dir, error);

    let mut present = Vec::new();
    let mut missing = Vec::new();
    for entry in fs::read_dir(&dir).map_err(read_error)? {
        let entry = entry.map_err(read_error)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if entry.file_type().map_err(read_error)?.is_dir() {
            present.push(name);
        } else if let Some(name) = name.strip_suffix(".witness") {
            missing.push(name.to_owned());
        }
    }

    missing.retain(|name| !present.contains(name));
    present.sort();
    missing.sort();
    Ok(ClusterNames { present, missing })
}

/// Returns a cluster's directory as the prefix of an error message, or nothing if the error already names one
/// of the cluster's files.
fn path_prefix(path: &Path, error: &ClusterError) -> String {
    match error {
        // Compare bytes rather than path components, so that the store's `.witness` file matches too. That
        // file is beside the directory, and its name starts with the directory's name.
        ClusterError::Store(
            StoreError::Io { file, .. } | StoreError::Damaged { file, .. } | StoreError::Behind { file, .. },
        ) if file.as_os_str().as_encoded_bytes().starts_with(path.as_os_str().as_encoded_bytes()) => {
            String::new()
        }
        _ => format!("{}: ", path.display()),
    }
}
