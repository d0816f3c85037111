//! Opening the clusters in the home directory at the daemon's start. One that is damaged doesn't keep the
//! others from being served.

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
    /// It can be served.
    Cluster(Box<Cluster>),
    /// Its creation was interrupted, or another machine is creating it.
    Incomplete,
    /// It can't be served.
    Unavailable(OpenError),
}

/// Why a cluster can't be served, while others can.
#[derive(Debug, thiserror::Error)]
pub(crate) enum OpenError {
    #[error(
        "its name was {former} when it was created: rename {} and its .witness file back, and restart the daemon",
        path.display()
    )]
    Renamed { former: String, path: PathBuf },
    #[error(
        "{path} is missing, or a restore of it was interrupted. If you have moved it, stop the daemon, and restore the \
         directory and {path}.witness",
        path = .0.display()
    )]
    Lost(PathBuf),
    #[error(
        "etcd has neither the cluster nor a record of its deletion, so etcd was probably restored from a snapshot \
         that lacks the cluster"
    )]
    LostInEtcd,
    #[error(
        "etcd has another cluster of that name than the one that was served last, which nobody has deleted"
    )]
    OtherClusterInEtcd,
    #[error("{} holds another cluster of that name than the one that was served last", .0.display())]
    OtherCluster(PathBuf),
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

impl Opened {
    pub(crate) const fn needs_other_root(&self) -> bool {
        matches!(self, Self::Unavailable(OpenError::Unreadable { error: ClusterError::OtherRoot, .. }))
    }
}

/// The names of the clusters in the home directory.
pub(crate) struct Names {
    /// Those that have a directory.
    pub(crate) present: Vec<String>,
    /// Those whose directory is missing, while their commit marker is there.
    pub(crate) missing: Vec<String>,
}

/// Opens a cluster. Fails if another process has its store.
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
    // A crash may have come before these changes were listed.
    let may_be_other = accepted_marker(home, name).exists() || restoring_marker(home, name).exists();
    let listed_serial = if may_be_other { None } else { local_stores.listed_serial(name) };

    let opened = open_store(&path, name, local_stores)
        .map(|store| disk_space.limit(Arc::new(store), &path))
        .map_err(ClusterError::from)
        .and_then(|store| open_cluster(store, keys, clocks.get(name), hash_cost))
        .and_then(|cluster| {
            let accepted = accepted_marker(home, name);
            if accepted.exists() {
                // The store may also have lost what an earlier `store accept` has skipped.
                for _ in 0..SledStore::times_accepted(&path).max(1) {
                    cluster.skip_numbers()?;
                }
                // If the file stays, the next start only skips more numbers.
                let _ = files::remove(&accepted);
            }
            Ok(cluster)
        });
    match opened {
        Ok(cluster) if cluster.name() == name => {
            if listed_serial.is_some_and(|listed| listed != cluster.info().serial) {
                local_stores.unwatch(&Part::Cluster(name.to_owned()));
                return Ok(Opened::Unavailable(OpenError::OtherCluster(path)));
            }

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
        Ok(cluster) => {
            Ok(Opened::Unavailable(OpenError::Renamed { former: cluster.name().to_owned(), path }))
        }
        Err(ClusterError::Empty) => {
            tracing::warn!(
                "cluster {name} isn't served, because the command that creates or restores it was interrupted: repeat it"
            );
            Ok(Opened::Incomplete)
        }
        Err(error @ ClusterError::Store(StoreError::Locked { .. })) => {
            Err(NotServedError { name: name.to_owned(), path, problem: Box::new(error.into()) }.into())
        }
        Err(error) => Ok(Opened::Unavailable(OpenError::Unreadable { path, error })),
    }
}

fn open_store(path: &Path, name: &str, local_stores: &LocalStores) -> Result<SledStore, StoreError> {
    let store = SledStore::open(path)?;
    // The inventory reports a listed cluster with an empty store as lost, which has better advice.
    if store.watch().revision() > 0 {
        local_stores.check_and_watch(Part::Cluster(name.to_owned()), &store)?;
    }
    Ok(store)
}

/// Opens a cluster under any root key of the installation, and finishes a rotation that it has missed.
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

/// Returns the file that exists after `store accept`, until the cluster has skipped the handles of lost objects.
pub(crate) fn accepted_marker(home: &Home, name: &str) -> PathBuf {
    home.clusters().join(format!("{name}.accepted"))
}

/// Returns the file that exists while a restore creates a cluster, until its nodes have begun their audit
/// logs. Without it, the start after a crash would take the missing logs for deleted.
pub(in crate::manager) fn restoring_marker(home: &Home, name: &str) -> PathBuf {
    home.clusters().join(format!("{name}.restoring"))
}

/// Serves a cluster that was opened from its store, also if a crash has cut its restore short.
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

    let service = ClusterService::start(home, cluster, is_restored, shared_state, logs, addresses)
        .inspect_err(|_| logs.forget(&name, false))?;
    if is_restored {
        // Otherwise the next start removes it.
        let _ = files::remove(&marker);
    }
    Ok(service)
}

/// Returns the names of all clusters in the home directory.
pub(crate) fn cluster_names(home: &Home) -> Result<Names, HomeError> {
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

/// Returns a cluster's directory as the beginning of a message, unless the error names one of the cluster's
/// files.
fn place(path: &Path, error: &ClusterError) -> String {
    match error {
        // The commit marker is beside the directory, so this compares bytes and not components.
        ClusterError::Store(
            StoreError::Io { file, .. } | StoreError::Damaged { file, .. } | StoreError::Behind { file, .. },
        ) if file.as_os_str().as_encoded_bytes().starts_with(path.as_os_str().as_encoded_bytes()) => {
            String::new()
        }
        _ => format!("{}: ", path.display()),
    }
}
