//! Manages *shared* clusters, which are stored in etcd so that several machines can serve them together. This
//! file opens them, moves them between etcd and the data directory, and invites machines. `following.rs`
//! follows the changes of the other machines.

pub(super) mod following;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use strongroom_cluster::{Cluster, ClusterError};
use strongroom_crypto::password::HashCost;
use strongroom_daemon_backups::{Backups, OtherMachines};
use strongroom_daemon_control::{ClusterStatus, Invited, StoreSettings};
use strongroom_daemon_home::{Home, HomeError, InventoryFile, KeyRing};
use strongroom_daemon_machines::{
    BACKUPS, MachinesError, SharedStores, accepted_clusters, accepted_marker, leave_at_next_start,
    own_address,
};
use strongroom_model::{is_managed_cluster, is_service_cluster};
use strongroom_store::etcd::DaemonId;
use strongroom_store::{SledStore, Snapshot, Store, StoreError, StoreFollower};

use crate::cluster::{ClusterService, ServiceError};
use crate::manager::faults::clock::HsmClocks;
use crate::manager::lifecycle::deletion;
use crate::manager::startup::opening::{OpenError, Opened, cluster_names, open_cluster};
use crate::manager::{ClusterManager, ManagerError, StartError};

/// Why a cluster can't move to another store.
#[derive(Debug, thiserror::Error)]
pub enum MoveError {
    #[error("another machine has a cluster with this name in etcd")]
    NameTaken,
    #[error("the AWS APIs on other machines use the cluster: run `strongroom down` on those machines first")]
    UsedByOthers,
    /// The files of a removed cluster with this name can't be deleted.
    #[error(transparent)]
    LeftOver(io::Error),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error(transparent)]
    Machines(#[from] MachinesError),
}

/// Applies any pending `strongroom store accept`, with which the user accepts that etcd has lost changes of a
/// cluster. Then checks that etcd still has all other changes that this machine has acknowledged.
pub(super) fn accept_and_check_histories(
    home: &Home,
    stores: &SharedStores,
    inventory: &InventoryFile,
) -> Result<(), MachinesError> {
    for name in accepted_clusters(home) {
        // If etcd is missing changes, mark the cluster as lost. A cluster or a deletion record with this name
        // in etcd may then belong to a different cluster.
        if !stores.has_checkpoint(&name)? {
            inventory.change(|inventory| {
                if let Some(listed) = inventory.clusters.get_mut(&name) {
                    listed.is_lost = listed.is_shared;
                }
            });
        }
        stores.accept_history(&name)?;
    }

    stores.check_histories()
}

/// Opens a cluster in etcd.
pub(crate) fn open_shared(
    home: &Home,
    stores: &SharedStores,
    inventory: &InventoryFile,
    name: &str,
    keys: &KeyRing,
    clocks: &HsmClocks,
    hash_cost: HashCost,
) -> Result<Opened, StartError> {
    let etcd_error = |error| MachinesError::Cluster {
        name: name.to_owned(),
        etcd: stores.settings().etcd.clone(),
        error: Box::new(error),
    };

    let is_new = false;
    let store = stores.store(name, is_new).map_err(|error| etcd_error(ClusterError::Store(error)))?;
    let cluster = match open_cluster(store, keys, clocks.get(name), hash_cost) {
        Err(ClusterError::Empty) => return Ok(Opened::Incomplete),
        // The following errors affect only this cluster, so the other clusters in etcd can still be served.
        Err(
            error @ (ClusterError::Damaged { .. }
            | ClusterError::Store(StoreError::Damaged { .. })
            | ClusterError::OtherRoot
            | ClusterError::StartsExhausted { .. }),
        ) => {
            return Ok(Opened::Unavailable(OpenError::InEtcd(etcd_error(error))));
        }
        cluster => cluster.map_err(etcd_error)?,
    };

    let accepted = accepted_marker(home, name);
    if accepted.exists() {
        // The user has accepted an older state. Skip the handles that the lost changes may have used, so that
        // none is assigned twice.
        cluster.skip_numbers().map_err(etcd_error)?;
        fs::remove_file(&accepted).map_err(|error| HomeError::io("remove", &accepted, error))?;
    }

    // If the inventory lists a lost or local cluster with this name but another serial number, don't serve
    // this cluster in its place. Clusters of the CloudHSM API are exempt, because their names are IDs that
    // are never used twice.
    let info = cluster.info();
    if let Some(listed) = inventory.get().clusters.get(name)
        && (listed.is_lost || !listed.is_shared)
        && listed.serial.as_ref().is_some_and(|serial| *serial != info.serial)
        && !is_managed_cluster(name)
    {
        return Ok(Opened::Unavailable(OpenError::OtherClusterInEtcd));
    }

    tracing::info!(
        "opened cluster {name} in etcd: {} nodes here, {} in all, {} token objects, revision {}",
        cluster.own_nodes().len(),
        cluster.members().len(),
        info.objects,
        info.revision
    );
    Ok(Opened::Cluster(Box::new(cluster)))
}

/// Finishes or rolls back each interrupted move that has left a cluster both in etcd and in the data
/// directory. Returns the names of the clusters to serve from etcd.
pub(super) fn finish_moves(
    home: &Home,
    stores: &SharedStores,
    keys: &KeyRing,
) -> Result<Vec<String>, StartError> {
    let mut shared = stores.poll()?.clusters;
    for name in &cluster_names(home)?.present {
        if shared.contains(name) && finish_move(home, stores, keys, name)? == Location::Home {
            shared.retain(|other| other != name);
        }
    }
    Ok(shared)
}

/// Where a cluster is served from.
#[derive(PartialEq, Eq)]
enum Location {
    Home,
    Etcd,
}

/// Decides from where to serve a cluster that is both in etcd and in the data directory. If an interrupted
/// move has left the two copies, deletes the copy that isn't served.
fn finish_move(
    home: &Home,
    stores: &SharedStores,
    keys: &KeyRing,
    name: &str,
) -> Result<Location, StartError> {
    let is_new = false;
    let store = stores.store(name, is_new).map_err(MachinesError::Store)?;
    let snapshot = store.load().map_err(MachinesError::Store)?;

    // If the local store can't be read, keep both copies. The error is reported later, when that store is
    // opened to be served.
    let Ok(local) = SledStore::open(&home.cluster(name)).and_then(|local| local.load()) else {
        return Ok(Location::Home);
    };
    if !Cluster::is_left_over(&snapshot, &local, &keys.roots()) {
        tracing::warn!(
            "another machine has also created a cluster {name}: this machine keeps serving its own cluster"
        );
        return Ok(Location::Home);
    }

    // Both copies are left from an interrupted move. Keep the one in etcd only if the move had reached its
    // last step, which the marker file shows, and has written the whole cluster.
    let marker = move_marker(home, name);
    let location = if marker.exists() && Cluster::is_complete(&snapshot) {
        deletion::mark(home, name)
            .and_then(|()| deletion::remove(home, name))
            .map_err(|error| HomeError::io("remove", &home.cluster(name), error))?;
        Location::Etcd
    } else {
        tracing::warn!(
            "the move of cluster {name} was interrupted: the cluster is still in {}",
            home.path().display()
        );
        drop(store);
        stores.remove(name)?;
        Location::Home
    };

    // Ignore an error, because the marker exists only if the move had reached its last step.
    let _ = fs::remove_file(marker);
    Ok(location)
}

/// Returns the path of the file that exists during the last step of a move to etcd.
fn move_marker(home: &Home, name: &str) -> PathBuf {
    home.clusters().join(format!("{name}.moved"))
}

/// Shares the list of backups with the other machines. Returns the thread that follows their changes to the
/// list.
pub(super) fn share_backups(
    backups: &Arc<Backups>,
    stores: &Arc<SharedStores>,
) -> Result<Option<StoreFollower>, MachinesError> {
    let mut store = stores.records(BACKUPS)?;
    if matches!(store.load(), Err(StoreError::Damaged { .. })) {
        drop(store);
        // Replace the corrupt list with an empty one. Nothing is lost, because each machine has the whole
        // list, and adds the missing entries again.
        if let Some(corrupt) = stores.damaged_records(BACKUPS)? {
            tracing::warn!("the list of backups in etcd is damaged, so the daemon is rewriting it");
            corrupt.replace(Snapshot::default())?;
        }
        store = stores.records(BACKUPS)?;
    }

    backups
        .share(Arc::clone(&store), Arc::<SharedStores>::clone(stores))
        .map_err(|error| MachinesError::Backups(Box::new(error)))?;
    let followed = Arc::clone(backups);
    StoreFollower::start(&store, move || followed.catch_up()).map_err(MachinesError::Follower)
}

impl ClusterManager {
    /// Stores all new clusters in etcd, where other machines can serve them.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if etcd can't be used, or the data directory uses a different etcd. Nothing is
    /// changed in that case.
    pub fn use_etcd(&self, settings: &StoreSettings) -> Result<(), ManagerError> {
        let mut stores = self.stores.write();
        if stores.as_ref().is_some_and(|stores| stores.settings() == settings) {
            return Ok(());
        }
        let connected = SharedStores::set_up(&self.home, self.keys().first_root(), settings)?;

        if let Some(address) = own_address(settings) {
            self.addresses.set_machine_ip(address);
        }
        self.service_certificates.add_etcd(settings);
        let force = false;
        connected.publish_keys(&self.keys(), force)?;

        let connected = Arc::new(connected);
        *self.backup_follower.lock() = share_backups(&self.backups, &connected)?;
        *stores = Some(connected);
        Ok(())
    }

    /// Returns the stores in etcd, or `None` if the daemon doesn't use etcd.
    pub(crate) fn stores(&self) -> Option<Arc<SharedStores>> {
        self.stores.read().clone()
    }

    pub(crate) fn uses_etcd(&self) -> bool {
        self.stores.read().is_some()
    }

    fn require_stores(&self) -> Result<Arc<SharedStores>, ManagerError> {
        self.stores().ok_or(ManagerError::NoEtcd)
    }

    /// Creates an invitation for another machine.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if the clusters aren't in etcd, or etcd doesn't respond.
    pub fn invite(&self) -> Result<Invited, ManagerError> {
        if self.home.has_aws_records() {
            return Err(ManagerError::RecordsNotShared(self.home.path().to_owned()));
        }
        self.check_sealing()?;

        // Create the CAs if they don't exist yet, because the new machine receives them too.
        self.authorities.customer()?;
        self.authorities.hardware()?;
        Ok(self.require_stores()?.invite()?)
    }

    /// Moves a cluster to etcd, or back into the data directory, while its nodes keep serving. Returns the
    /// cluster's new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if either store can't be used, or other machines still need the cluster in etcd. The
    /// cluster remains in its current store in that case.
    pub fn move_store(&self, name: &str, to_etcd: bool) -> Result<ClusterStatus, ManagerError> {
        let service = self.clusters.get(name)?;
        if service.cluster().is_shared() == to_etcd {
            return Ok(service.status());
        }

        let stores = self.require_stores()?;
        let moved =
            if to_etcd { self.move_to_etcd(&service, &stores) } else { self.move_to_home(&service, &stores) };
        // Update the inventory even after an error, because a late step may have failed after the cluster has
        // moved.
        self.add_cluster_to_inventory(&service);
        moved.map_err(|error| ManagerError::NotMoved(name.to_owned(), Box::new(error)))?;

        tracing::info!("moved cluster {name} to {}", if to_etcd { "etcd" } else { "the data directory" });
        Ok(service.status())
    }

    fn move_to_etcd(&self, service: &ClusterService, stores: &SharedStores) -> Result<(), MoveError> {
        let name = service.cluster().name();
        let marker = move_marker(&self.home, name);
        let is_new = true;
        let store = stores.store(name, is_new)?;

        let moved = service.cluster().move_to(store, &self.keys().roots(), || fs::write(&marker, ""));
        if let Err(error) = moved {
            // Leave the incomplete copy in etcd, because the next move replaces it, or the next start deletes
            // it. Only the marker must go.
            let _ = fs::remove_file(&marker);
            return Err(match error {
                ClusterError::Exists => MoveError::NameTaken,
                error => error.into(),
            });
        }

        let removed = deletion::mark(&self.home, name).and_then(|()| deletion::remove(&self.home, name));
        if let Err(error) = removed.and_then(|()| fs::remove_file(&marker)) {
            tracing::warn!(
                "the remaining local files of cluster {name} will be deleted at the next start: {error}"
            );
        }

        // Clients on other machines need TCP addresses to reach the nodes.
        Ok(service.listen()?)
    }

    fn move_to_home(&self, service: &ClusterService, stores: &SharedStores) -> Result<(), MoveError> {
        let name = service.cluster().name();
        if (is_managed_cluster(name) || is_service_cluster(name)) && service.cluster().has_other_machines() {
            return Err(MoveError::UsedByOthers);
        }

        deletion::finish_removal(&self.home, name).map_err(MoveError::LeftOver)?;
        let store = self.new_store(name)?;
        service.cluster().move_to(store, &self.keys().roots(), || Ok(()))?;
        stores.remove(name)?;

        // Once etcd has no clusters, the daemon can stop using it.
        let is_last = stores.poll().is_ok_and(|found| found.clusters.is_empty());
        if is_last && let Err(problem) = leave_at_next_start(&self.home) {
            tracing::warn!("this daemon still needs etcd: {problem}");
        }
        Ok(())
    }

    /// Moves the clusters of the AWS APIs to etcd, where the APIs of other machines use them too.
    pub(crate) fn share_managed(&self) -> Result<(), StartError> {
        for service in self.clusters.all() {
            let name = service.cluster().name();
            if !service.cluster().is_shared() && (is_managed_cluster(name) || is_service_cluster(name)) {
                self.move_store(name, true).map_err(|error| StartError::NotShared(Box::new(error)))?;
            }
        }
        Ok(())
    }

    /// Returns the other machines that are running or have nodes. A machine that is gone still counts until
    /// its nodes are removed.
    pub(crate) fn other_machines(&self, stores: &SharedStores) -> BTreeSet<DaemonId> {
        let mut machines = stores.running();
        for service in self.clusters.all() {
            machines.extend(service.cluster().other_nodes().iter().map(|node| node.daemon));
        }
        machines
    }
}
