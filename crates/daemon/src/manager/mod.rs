//! [`ClusterManager`] owns all clusters of a data directory: it opens, creates, deletes and moves them.
//!
//! This file has the manager's state, and the steps that all new clusters share. Each submodule adds the
//! methods for one subject.

pub(crate) mod apis;
pub(crate) mod certificates;
pub(crate) mod confirmed_time;
mod error;
pub(crate) mod faults;
pub(crate) mod inspection;
pub(crate) mod inventory;
pub(crate) mod lifecycle;
pub(crate) mod machines;
pub(crate) mod quarantine;
pub(crate) mod registry;
pub(crate) mod restore_marker;
pub(crate) mod root_keys;
pub(crate) mod slots;
pub(crate) mod startup;
pub(crate) mod unavailable;

use std::fs::File;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use strongroom_client::{ClusterConfig, Config};
use strongroom_cluster::{Archive, Cluster, ClusterError, CreateOptions, RestoreOptions, SystemClock};
use strongroom_crypto::password::HashCost;
use strongroom_daemon_audit::{ChainKey, Logs, OwnerAction};
use strongroom_daemon_backups::{Backups, wiping_stack};
use strongroom_daemon_control::{AuditHead, ClusterStatus, Fault, Part, Status, UnfiredFaults};
use strongroom_daemon_home::{AwsApi, Home, HomeError, KeyRing, check_socket_path, files};
use strongroom_daemon_listener::SharedState;
use strongroom_daemon_machines::SharedStores;
use strongroom_model::{Blob, NodeId, UserName};
use strongroom_monitor::Moment;
use strongroom_store::{SledStore, Store, StoreError, StoreFollower};

use crate::cluster::addresses::Addresses;
use crate::cluster::{ClusterService, ServiceError, fault_command};
use crate::manager::apis::ApiHost;
use crate::manager::certificates::authorities::{Authorities, AuthorityError};
use crate::manager::certificates::expiry::ServiceCertificates;
use crate::manager::confirmed_time::ConfirmedTime;
use crate::manager::faults::clock::HsmClocks;
use crate::manager::faults::disk_space::DiskSpace;
use crate::manager::inventory::local_stores::LocalStores;
use crate::manager::lifecycle::deletion;
use crate::manager::registry::{NameReservation, Registry};
use crate::manager::root_keys::KeyFiles;
use crate::manager::startup::early_stores::EarlyStores;
use crate::manager::startup::opening;

pub use error::{ManagerError, StartError};
pub(crate) use machines::following::FollowerState;

/// How long calls in progress may take to finish when the daemon stops.
const STOP_GRACE: Duration = Duration::from_secs(2);

/// The files and the login that the daemon's configuration refers to. Backups list the files, and the
/// consistency check verifies the login.
#[derive(Default)]
pub(crate) struct ConfiguredResources {
    /// The files that the configuration names, such as certificates.
    pub(crate) files: Vec<PathBuf>,
    /// The cluster, the crypto user and the password of the external key store (XKS) proxy.
    pub(crate) xks_login: Option<(String, UserName, Blob)>,
}

/// The latest error of a periodic backup task.
#[derive(Clone, Debug)]
pub(crate) struct ScheduleError {
    pub(crate) message: String,
    /// When the current series of failures started.
    pub(crate) since: Moment,
    pub(crate) next_attempt: Instant,
}

/// Serves the clusters of a data directory until it's stopped or dropped.
pub struct ClusterManager {
    home: Home,
    /// The root keys, which encrypt all clusters and backups.
    keys: RwLock<Arc<KeyRing>>,
    /// Held while the files of the root keys are checked or replaced.
    pub(crate) key_files: Mutex<KeyFiles>,
    pub(crate) authorities: Authorities,
    service_certificates: ServiceCertificates,
    shared_state: Arc<SharedState>,
    logs: Arc<Logs>,
    pub(crate) addresses: Arc<Addresses>,
    pub(crate) clusters: Registry,
    backups: Arc<Backups>,
    /// The thread that follows other machines' changes to the list of backups.
    backup_follower: Mutex<Option<StoreFollower>>,
    disk_space: Arc<DiskSpace>,
    pub(crate) local_stores: LocalStores,
    clocks: HsmClocks,
    /// The faults that never fired, from all plans that have ended.
    unfired: Mutex<UnfiredFaults>,
    /// The file to which AWS calls are appended.
    pub(crate) aws_recording: RwLock<Option<PathBuf>>,
    confirmed_time: ConfirmedTime,
    pub(crate) hash_cost: HashCost,
    /// The stores in etcd, or `None` if the daemon doesn't use etcd.
    stores: RwLock<Option<Arc<SharedStores>>>,
    /// Whether fault plans may be loaded.
    allows_plans: AtomicBool,
    /// Why scheduled backups fail, if they do.
    pub(crate) backup_problem: Mutex<Option<ScheduleError>>,
    /// Why archives can't be uploaded, checked or deleted, if they can't.
    pub(crate) archive_problem: Mutex<Option<ScheduleError>>,
    /// The stores of the AWS APIs that were opened in the background during startup.
    pub(crate) early_stores: EarlyStores,
    apis: OnceLock<Weak<dyn ApiHost>>,
    /// The path of the daemon's configuration file, which may not exist.
    pub(crate) config_file: PathBuf,
    pub(crate) configured: OnceLock<ConfiguredResources>,
    /// Held during backups, restores, repairs and rotations of the root keys (see `recovery`). The threads of
    /// the AWS APIs must never take this lock, because a restore holds it while waiting for them.
    pub(crate) maintenance: Mutex<()>,
    /// The lock on the data directory. Fields are dropped in order, so this lock is released last.
    lock: File,
}

impl ClusterManager {
    /// Creates a new cluster and serves it.
    fn create(&self, options: CreateOptions) -> Result<ClusterStatus, ManagerError> {
        options.check()?;
        let reservation = self.clusters.reserve(&options.name)?;
        let name = &options.name;

        // A new cluster takes over the PKCS#11 slot of a deleted cluster with the same name. Applications may
        // still have that cluster's handles, so the new cluster must skip them. Audit logs and backups reveal
        // such a cluster.
        let is_name_reused = AwsApi::of_cluster(name).is_none()
            && (self.home.audit_of(name).exists() || !self.backups.list(Some(name)).is_empty());

        let last_node = options.first_node + options.nodes - 1;
        let is_restored = false;
        self.create_and_serve(reservation, last_node, is_restored, |store| {
            let cluster =
                Cluster::create(store, &options, &self.keys().root, self.clocks.get(name), self.hash_cost)?;
            if is_name_reused {
                cluster.skip_handles(SystemClock::since_epoch())?;
            }
            Ok(cluster)
        })
    }

    /// Opens a new store, lets `create` build a cluster in it, and serves the cluster. If the cluster can't
    /// be served, removes it again. `last_node` is the cluster's highest node number.
    fn create_and_serve(
        &self,
        reservation: NameReservation<'_>,
        last_node: u16,
        is_restored: bool,
        create: impl FnOnce(Arc<dyn Store>) -> Result<Cluster, ClusterError>,
    ) -> Result<ClusterStatus, ManagerError> {
        let name = reservation.name();
        self.check_sealing()?;

        // Reset the clock, because a plan may have shifted it for an earlier cluster with this name.
        let is_default = false;
        self.clocks.set_offset(name, is_default, 0);
        self.end_plans_that_affect(name);

        let stores = self.stores();
        // The node with the highest number has the longest socket path.
        check_socket_path(&self.home.socket(name, NodeId(last_node)))?;
        deletion::finish_removal(&self.home, name).map_err(|error| ManagerError::LeftOver {
            name: name.to_owned(),
            path: self.home.cluster(name),
            error,
        })?;

        let had_files = self.home.cluster(name).exists();
        let had_logs = self.home.audit_of(name).exists();
        let is_new = true;
        let store = match &stores {
            Some(stores) => stores.store(name, is_new),
            None => self.new_store(name),
        };
        let cluster = match create(store?) {
            Ok(cluster) => cluster,
            Err(ClusterError::Exists) => return Err(ManagerError::Exists),
            Err(error) => {
                // The error may have occurred after the cluster was written, so remove the new store. Don't
                // remove files that existed before, or a store in etcd, which another machine may have
                // written.
                if !had_files && stores.is_none() {
                    self.remove_failed_cluster(name, last_node, had_logs);
                }
                return Err(error.into());
            }
        };

        let service = ClusterService::start(
            &self.home,
            cluster,
            is_restored,
            &self.shared_state,
            &self.logs,
            &self.addresses,
        );
        let service = service.inspect_err(|_| self.remove_failed_cluster(name, last_node, had_logs))?;

        let status = service.status();
        tracing::info!("created cluster {name}: {} nodes, profile {}", status.nodes.len(), status.profile);
        self.add_cluster_to_inventory(&service);
        reservation.register(service);
        Ok(status)
    }

    /// Opens a store in the data directory for a cluster that is being created, restored or moved there.
    fn new_store(&self, name: &str) -> Result<Arc<dyn Store>, StoreError> {
        let path = self.home.cluster(name);
        let store = SledStore::open(&path)?;
        self.local_stores.watch_new(Part::Cluster(name.to_owned()), &store);
        Ok(self.disk_space.wrap_store(Arc::new(store), &path))
    }

    /// Restores the cluster at `index` of an archive into a new store, and serves it.
    pub(crate) fn restore_and_serve(
        &self,
        reservation: NameReservation<'_>,
        archive: &mut Archive,
        index: usize,
        options: &RestoreOptions,
    ) -> Result<ClusterStatus, ManagerError> {
        let clock = self.clocks.get(&options.name);
        let marker = opening::restoring_marker(&self.home, &options.name);
        files::replace(&marker, b"", files::PRIVATE)
            .map_err(|error| HomeError::io("write", &marker, error))?;

        let is_restored = true;
        let served = self.create_and_serve(reservation, options.last_node(), is_restored, |store| {
            wiping_stack(|| {
                Cluster::restore(store, archive, index, options, &self.keys().root, clock, self.hash_cost)
            })
        });

        // If the marker can't be removed, the next start removes it.
        let _ = files::remove(&marker);
        served
    }

    /// Returns the name of the cluster that commands use without `--cluster`: the first cluster in
    /// `client.toml`, or else in the inventory's copy of that list.
    pub(crate) fn default_cluster(&self) -> String {
        let configured = self.configured_clusters().next().map(|cluster| cluster.name);
        configured
            .or_else(|| self.inventory().get().slots.into_iter().next())
            .unwrap_or_else(|| "default".to_owned())
    }

    /// Returns the clusters in `client.toml`, or none if the file can't be read.
    pub(crate) fn configured_clusters(&self) -> impl Iterator<Item = ClusterConfig> {
        Config::from_file(&self.home.client_config()).into_iter().flat_map(|config| config.clusters)
    }

    /// Injects a fault into a node, or clears one. Returns the cluster's new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`] if the cluster or the node doesn't exist, a value is out of range, or the node can't
    /// start.
    pub fn fault(&self, cluster: &str, node: NodeId, fault: Fault) -> Result<ClusterStatus, ManagerError> {
        self.cause_fault(cluster, node, fault, &format!("The daemon's owner ran {}", fault_command(fault)))
    }

    /// Like [`Self::fault`], with a `cause`: the sentence with which the console reports who requested the
    /// fault.
    pub(crate) fn cause_fault(
        &self,
        cluster: &str,
        node: NodeId,
        fault: Fault,
        cause: &str,
    ) -> Result<ClusterStatus, ManagerError> {
        self.with_cluster(cluster, |service| {
            service.apply_fault(node, fault, cause)?;
            self.audit(cluster, &OwnerAction::InjectFault(format!("{cause}: {fault:?} for node {}", node.0)));

            // Count only these two faults here. Others, such as delays, are counted each time they hit a
            // call.
            match fault {
                Fault::Stop => service.interceptor().count_fault("stop"),
                Fault::Cut => service.interceptor().count_fault("disconnect"),
                _ => {}
            }
            Ok(service.status())
        })
    }

    /// Returns the root keys of the data directory.
    pub(crate) fn keys(&self) -> Arc<KeyRing> {
        Arc::clone(&self.keys.read())
    }

    /// Looks up a served cluster, and calls `act` with it.
    pub(crate) fn with_cluster<T>(
        &self,
        cluster: &str,
        act: impl FnOnce(&ClusterService) -> Result<T, ServiceError>,
    ) -> Result<T, ManagerError> {
        let service = self.clusters.get(cluster)?;
        Ok(act(&service)?)
    }

    /// Returns whether the data directory still exists, and is still the one that this daemon has locked.
    pub(crate) fn has_home(&self) -> bool {
        self.home.is_same_as_locked(&self.lock)
    }

    /// Returns whether the daemon hashes passwords at the lowest cost.
    pub(crate) fn has_fast_password_hashes(&self) -> bool {
        self.hash_cost == HashCost::Fast
    }

    /// Returns whether a backup, a restore, a repair or a rotation of the root keys is in progress.
    pub(crate) fn is_in_maintenance(&self) -> bool {
        self.maintenance.is_locked()
    }

    /// Returns why a CA of the data directory can't be used.
    pub(crate) fn authority_error(&self) -> Option<AuthorityError> {
        self.authorities.first_error()
    }

    /// Returns the audit logs.
    pub(crate) fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Records an action of the daemon's owner in a cluster's audit logs. A failure isn't returned, because a
    /// full disk must not block a recovery. The logs write the record later in that case.
    pub(crate) fn audit(&self, cluster: &str, action: &OwnerAction) {
        if let Err(error) = self.logs.record_owner(cluster, action) {
            tracing::warn!("a record will be added to the audit log of cluster {cluster} later: {error}");
        }
    }

    /// Returns the key that verifies the audit logs.
    pub(crate) fn audit_key(&self) -> ChainKey {
        ChainKey::derive(self.keys().first_root())
    }

    /// Returns the last record of each audit log.
    pub fn audit_heads(&self) -> Vec<AuditHead> {
        self.logs.heads()
    }

    /// Returns the daemon's status.
    pub fn status(&self) -> Status {
        Status {
            pid: std::process::id(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            home: self.home.path().to_owned(),
            clusters: self.clusters.all().iter().map(|service| service.status()).collect(),
            aws: None,
            etcd: self.stores().map(|stores| stores.settings().etcd.clone()),
            unserved: self.clusters.unavailable_clusters(),
        }
    }

    /// Stops accepting calls, waits up to two seconds for the calls in progress, and closes the stores.
    pub fn stop(&self) {
        let clusters = self.clusters.close();
        for service in &clusters {
            service.stop();
        }

        let deadline = Instant::now() + STOP_GRACE;
        let busy: usize = clusters.iter().map(|service| service.wait(deadline)).sum();
        if busy > 0 {
            tracing::warn!(
                "{busy} connections were still busy after {} s and were closed",
                STOP_GRACE.as_secs()
            );
        }

        // Stop following the list of backups, so that other machines no longer wait for this machine.
        drop(self.backup_follower.lock().take());
        self.logs.sync();
        self.update_inventory();
    }
}

impl Drop for ClusterManager {
    fn drop(&mut self) {
        self.stop();
    }
}
