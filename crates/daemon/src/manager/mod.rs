//! All clusters of a home directory: opens, creates, deletes and moves them.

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
use strongroom_cluster::{Cluster, ClusterError, CreateOptions, Image, RestoreOptions, SystemClock};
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

/// How long calls may take when the daemon stops.
const GRACE: Duration = Duration::from_secs(2);

/// What the daemon's configuration relies on besides the home directory.
#[derive(Default)]
pub(crate) struct ConfiguredResources {
    /// The files that it names, such as certificates.
    pub(crate) files: Vec<PathBuf>,
    /// The cluster, the crypto user and the password of the XKS proxy.
    pub(crate) xks_login: Option<(String, UserName, Blob)>,
}

/// Why scheduled backups fail.
#[derive(Clone, Debug)]
pub(crate) struct ScheduleError {
    pub(crate) message: String,
    pub(crate) since: Moment,
    pub(crate) next_attempt: Instant,
}

/// Serves the clusters of a home directory until it's stopped or dropped.
pub struct ClusterManager {
    home: Home,
    keys: RwLock<Arc<KeyRing>>,
    pub(crate) key_files: Mutex<KeyFiles>,
    pub(crate) authorities: Authorities,
    service_certificates: ServiceCertificates,
    shared_state: Arc<SharedState>,
    logs: Arc<Logs>,
    pub(crate) addresses: Arc<Addresses>,
    pub(crate) clusters: Registry,
    backups: Arc<Backups>,
    /// The thread that follows the list of backups of all machines.
    backup_follower: Mutex<Option<StoreFollower>>,
    disk_space: Arc<DiskSpace>,
    pub(crate) local_stores: LocalStores,
    clocks: HsmClocks,
    /// The faults of ended plans that never fired.
    unfired: Mutex<UnfiredFaults>,
    /// The file to which AWS calls are appended.
    pub(crate) aws_recording: RwLock<Option<PathBuf>>,
    confirmed_time: ConfirmedTime,
    pub(crate) hash_cost: HashCost,
    /// The stores in etcd, if new clusters are there.
    stores: RwLock<Option<Arc<SharedStores>>>,
    /// Whether fault plans may be loaded.
    allows_plans: AtomicBool,
    /// Why scheduled backups fail, if they do.
    pub(crate) backup_problem: Mutex<Option<ScheduleError>>,
    /// Why images can't be uploaded, checked or deleted, if they can't.
    pub(crate) archive_problem: Mutex<Option<ScheduleError>>,
    pub(crate) early_stores: EarlyStores,
    apis: OnceLock<Weak<dyn ApiHost>>,
    /// The file that the daemon reads its configuration from, if it exists.
    pub(crate) config_file: PathBuf,
    pub(crate) configured: OnceLock<ConfiguredResources>,
    /// The lock of the layer `recovery`. The threads of the AWS APIs never take it, because a restore waits
    /// for them.
    pub(crate) maintenance: Mutex<()>,
    // Fields are dropped in order, so the lock is released last.
    lock: File,
}

impl ClusterManager {
    /// Creates a new cluster and serves it.
    fn create(&self, options: CreateOptions) -> Result<ClusterStatus, ManagerError> {
        options.check()?;
        let reservation = self.clusters.reserve(&options.name)?;
        let name = &options.name;
        // It gets the slot of a deleted cluster, whose applications may still have handles.
        let has_namesake = AwsApi::of_cluster(name).is_none()
            && (self.home.audit_of(name).exists() || !self.backups.list(Some(name)).is_empty());
        self.create_and_serve(reservation, options.first_node + options.nodes - 1, false, |store| {
            let cluster =
                Cluster::create(store, &options, &self.keys().root, self.clocks.get(name), self.hash_cost)?;
            if has_namesake {
                cluster.skip_handles(SystemClock::since_epoch())?;
            }
            Ok(cluster)
        })
    }

    /// Creates a cluster in a new store by `create`, and serves it.
    fn create_and_serve(
        &self,
        reservation: NameReservation<'_>,
        last_node: u16,
        is_restored: bool,
        create: impl FnOnce(Arc<dyn Store>) -> Result<Cluster, ClusterError>,
    ) -> Result<ClusterStatus, ManagerError> {
        let name = reservation.name();
        self.check_sealing()?;
        // A plan may have moved the clock of a former cluster with this name.
        self.clocks.move_by(name, false, 0);
        self.protect_new_cluster(name);

        let stores = self.stores();
        check_socket_path(&self.home.socket(name, NodeId(last_node)))?;
        deletion::finish_removal(&self.home, name).map_err(|error| ManagerError::LeftOver {
            name: name.to_owned(),
            path: self.home.cluster(name),
            error,
        })?;

        let (was_there, had_logs) = (self.home.cluster(name).exists(), self.home.audit_of(name).exists());
        let store = match &stores {
            Some(stores) => stores.store(name, true),
            None => self.new_store(name),
        };
        let cluster = create(store?).map_err(|error| match error {
            ClusterError::Exists => ManagerError::Exists,
            error => {
                // The error may have come after the cluster was written. In etcd, another machine may have
                // written it.
                if !was_there && stores.is_none() {
                    self.remove_failed_cluster(name, last_node, had_logs);
                }
                error.into()
            }
        })?;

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

    /// Opens the store in the home directory for a cluster that is created, restored or moved there.
    fn new_store(&self, name: &str) -> Result<Arc<dyn Store>, StoreError> {
        let path = self.home.cluster(name);
        let store = SledStore::open(&path)?;
        self.local_stores.replace(Part::Cluster(name.to_owned()), &store);
        Ok(self.disk_space.limit(Arc::new(store), &path))
    }

    /// Creates the cluster at `index` of an image in a new store, and serves it.
    pub(crate) fn restore_and_serve(
        &self,
        reservation: NameReservation<'_>,
        image: &mut Image,
        index: usize,
        options: &RestoreOptions,
    ) -> Result<ClusterStatus, ManagerError> {
        let clock = self.clocks.get(&options.name);
        let marker = opening::restoring_marker(&self.home, &options.name);
        files::replace(&marker, b"", files::PRIVATE)
            .map_err(|error| HomeError::io("write", &marker, error))?;

        let served = self.create_and_serve(reservation, options.last_node(), true, |store| {
            wiping_stack(|| {
                Cluster::restore(store, image, index, options, &self.keys().root, clock, self.hash_cost)
            })
        });

        // Otherwise the next start removes it.
        let _ = files::remove(&marker);
        served
    }

    /// Returns the name of the cluster that commands use without `--cluster`.
    pub(crate) fn default_cluster(&self) -> String {
        let configured = self.configured_clusters().next().map(|cluster| cluster.name);
        configured
            .or_else(|| self.inventory().get().slots.into_iter().next())
            .unwrap_or_else(|| "default".to_owned())
    }

    /// Returns the clusters of `client.toml`; none if it can't be read.
    pub(crate) fn configured_clusters(&self) -> impl Iterator<Item = ClusterConfig> {
        Config::from_file(&self.home.client_config()).into_iter().flat_map(|config| config.clusters)
    }

    /// Injects a fault into a node, or ends one. Returns the cluster's new status.
    ///
    /// # Errors
    ///
    /// [`ManagerError`]. Then nothing has changed.
    pub fn fault(&self, cluster: &str, node: NodeId, fault: Fault) -> Result<ClusterStatus, ManagerError> {
        self.cause_fault(cluster, node, fault, &format!("The daemon's owner ran {}", fault_command(fault)))
    }

    /// Does the same as [`Self::fault`]. `cause` says who wants it, for the console.
    pub(crate) fn cause_fault(
        &self,
        cluster: &str,
        node: NodeId,
        fault: Fault,
        cause: &str,
    ) -> Result<ClusterStatus, ManagerError> {
        self.with_cluster(cluster, |service| {
            service.fault(node, fault, cause)?;
            self.audit(cluster, &OwnerAction::InjectFault(format!("{cause}: {fault:?} for node {}", node.0)));
            // The other faults count for each call that meets them.
            match fault {
                Fault::Stop => service.interceptor().count_fault("stop"),
                Fault::Cut => service.interceptor().count_fault("disconnect"),
                _ => {}
            }
            Ok(service.status())
        })
    }

    /// Returns the root keys of the home directory.
    pub(crate) fn keys(&self) -> Arc<KeyRing> {
        Arc::clone(&self.keys.read())
    }

    /// Calls `act` with a cluster.
    pub(crate) fn with_cluster<T>(
        &self,
        cluster: &str,
        act: impl FnOnce(&ClusterService) -> Result<T, ServiceError>,
    ) -> Result<T, ManagerError> {
        Ok(act(&*self.clusters.get(cluster)?)?)
    }

    /// Returns whether the home directory is still there, and still this daemon's.
    pub(crate) fn has_home(&self) -> bool {
        self.home.is_still(&self.lock)
    }

    /// Returns whether the daemon hashes passwords at the lowest cost.
    pub(crate) fn has_fast_password_hashes(&self) -> bool {
        self.hash_cost == HashCost::Fast
    }

    /// Returns whether a backup is being made or restored, or the root keys are changing.
    pub(crate) fn is_in_maintenance(&self) -> bool {
        self.maintenance.is_locked()
    }

    /// Returns why a CA of the home directory can't be used.
    pub(crate) fn authority_error(&self) -> Option<AuthorityError> {
        self.authorities.damage()
    }

    /// Returns the audit logs.
    pub(crate) fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Records an action of the daemon's owner. A full disk must not stop a rescue, so the record may wait.
    pub(crate) fn audit(&self, cluster: &str, action: &OwnerAction) {
        if let Err(error) = self.logs.record_owner(cluster, action) {
            tracing::warn!("the audit log of cluster {cluster} gets a record later: {error}");
        }
    }

    /// Returns the key that checks the audit logs.
    pub(crate) fn audit_key(&self) -> ChainKey {
        ChainKey::of(self.keys().first_root())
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

    /// Stops accepting calls, waits up to two seconds for those that were accepted, and closes the stores.
    pub fn stop(&self) {
        let clusters = self.clusters.close();
        clusters.iter().for_each(|service| service.stop());
        let deadline = Instant::now() + GRACE;
        let left: usize = clusters.iter().map(|service| service.wait(deadline)).sum();
        if left > 0 {
            tracing::warn!("{left} connections were still busy after {} s and were closed", GRACE.as_secs());
        }
        // Other machines needn't wait for this one any more.
        drop(self.backup_follower.lock().take());
        self.logs.settle();
        self.update_inventory();
    }
}

impl Drop for ClusterManager {
    fn drop(&mut self) {
        self.stop();
    }
}
