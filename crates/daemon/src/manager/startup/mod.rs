//! Starts the manager: locks the data directory, finishes interrupted work, and opens and serves the
//! clusters. The submodules open individual clusters and stores, during startup or later.

pub(super) mod early_stores;
pub(crate) mod opening;
mod reopen;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use strongroom_crypto::password::HashCost;
use strongroom_daemon_audit::Logs;
use strongroom_daemon_backups::{BackupPolicy, Backups};
use strongroom_daemon_home::{Home, KeyRing, KeySource, ListedFile};
use strongroom_daemon_listener::SharedState;
use strongroom_daemon_machines::{SharedStores, leave_if_requested, own_address};
use strongroom_store::StoreFollower;

use crate::cluster::addresses::{Addresses, Network};
use crate::manager::certificates::authorities::Authorities;
use crate::manager::certificates::expiry::ServiceCertificates;
use crate::manager::confirmed_time::ConfirmedTime;
use crate::manager::faults::clock::HsmClocks;
use crate::manager::faults::disk_space::DiskSpace;
use crate::manager::inventory::local_stores::LocalStores;
use crate::manager::lifecycle::deletion;
use crate::manager::machines::{accept_and_check_histories, finish_moves, open_shared, share_backups};
use crate::manager::registry::Registry;
use crate::manager::slots::SlotUpdate;
use crate::manager::startup::early_stores::EarlyStores;
use crate::manager::startup::opening::{OpenError, Opened, cluster_names, open, start_service};
use crate::manager::unavailable::UnavailableError;
use crate::manager::{ClusterManager, StartError, root_keys};

/// The settings of the daemon that the manager needs at its start.
pub(crate) struct StartOptions {
    pub(crate) backup_policy: BackupPolicy,
    pub(crate) network: Network,
    pub(crate) hash_cost: HashCost,
    pub(crate) key_source: KeySource,
    pub(crate) config_file: PathBuf,
    /// Whether the AWS APIs will be served. If so, their stores are opened in parallel with the clusters.
    pub(crate) serves_aws: bool,
}

/// The components of a manager that is still starting.
///
/// The fields are in the reverse order of their creation. After an error they are dropped in that order, so
/// the stores are closed before the data directory is unlocked.
struct Startup<'a> {
    early_stores: EarlyStores,
    service_certificates: ServiceCertificates,
    backup_follower: Option<StoreFollower>,
    stores: Option<Arc<SharedStores>>,
    /// The clusters that were found, by name, whether or not they can be served.
    opened: Vec<(String, Opened)>,
    clocks: HsmClocks,
    disk_space: Arc<DiskSpace>,
    local_stores: LocalStores,
    backups: Arc<Backups>,
    keys: Arc<KeyRing>,
    lock: File,
    hash_cost: HashCost,
    home: &'a Home,
}

impl ClusterManager {
    /// Locks a data directory, opens its clusters, and serves them.
    ///
    /// # Errors
    ///
    /// See [`StartError`]. A corrupt cluster isn't an error: the other clusters are served, and
    /// [`Self::status`] lists the corrupt one.
    pub fn start(home: &Home) -> Result<Self, StartError> {
        Self::start_with(home, BackupPolicy::default(), Network::default(), HashCost::Secure)
    }

    /// Like [`ClusterManager::start`], with a backup policy, the settings for the nodes' TCP addresses, and
    /// the cost of password hashes in all clusters.
    ///
    /// # Errors
    ///
    /// See [`ClusterManager::start`].
    pub fn start_with(
        home: &Home,
        backup_policy: BackupPolicy,
        network: Network,
        hash_cost: HashCost,
    ) -> Result<Self, StartError> {
        let options = StartOptions {
            backup_policy,
            network,
            hash_cost,
            key_source: KeySource::Files,
            config_file: home.config(),
            serves_aws: false,
        };
        Self::start_configured(home, options)
    }

    /// Like [`ClusterManager::start`], with all settings from the daemon's configuration.
    pub(crate) fn start_configured(home: &Home, options: StartOptions) -> Result<Self, StartError> {
        let mut startup = Startup::new(home, &options.key_source, options.backup_policy, options.hash_cost)?;

        startup.open_shared_clusters()?;
        if options.serves_aws && startup.stores.is_none() {
            startup.early_stores = EarlyStores::open(home);
        }
        startup.open_local_clusters()?;

        let found: Vec<_> = startup.opened.iter().map(|(name, _)| name.clone()).collect();
        let manager = startup.finish(options.network, options.config_file)?;
        manager.reconcile_inventory(&found);
        Ok(manager)
    }

    /// Reconciles the inventory (the list of what the installation must have) with what startup has found,
    /// and logs the unavailable clusters. `found` names all clusters that have a store, even an unusable one.
    fn reconcile_inventory(&self, found: &[String]) {
        self.add_files_to_inventory(&ListedFile::AUTHORITY_FILES);
        for service in self.clusters.all() {
            self.add_cluster_to_inventory(&service);
        }

        self.register_lost_clusters();
        if let Some(stores) = self.stores() {
            self.remove_deleted_clusters(&stores, found);
        }

        self.record_slots(SlotUpdate::RecordOnly);
        for problem in self.clusters.problems().values() {
            problem.log();
        }
    }
}

impl<'a> Startup<'a> {
    /// Locks the data directory, loads the root keys, the backups and the inventory, and finishes interrupted
    /// deletions.
    fn new(
        home: &'a Home,
        key_source: &KeySource,
        backup_policy: BackupPolicy,
        hash_cost: HashCost,
    ) -> Result<Self, StartError> {
        home.prepare()?;
        let lock = home.acquire_lock()?;

        let keys = Arc::new(root_keys::open(home, key_source)?);
        let backups = Arc::new(Backups::open(home, &keys, backup_policy)?);
        let keys = root_keys::recover_lost_ring(home, &keys, &backups).map_or(keys, Arc::new);
        backups.set_keys(&keys);

        deletion::finish_all(home)?;
        backups.load_inventory();

        // Raise the data directory's format version as late as possible, because older versions of Strongroom
        // can't read the directory afterward. It must be raised before the clusters open, though, because
        // opening a cluster writes to its store.
        home.raise_format()?;
        backups.compare_with_inventory();

        Ok(Self {
            early_stores: EarlyStores::default(),
            service_certificates: ServiceCertificates::default(),
            backup_follower: None,
            stores: None,
            opened: Vec::new(),
            clocks: HsmClocks::default(),
            disk_space: Arc::default(),
            local_stores: LocalStores::new(backups.inventory()),
            backups,
            keys,
            lock,
            hash_cost,
            home,
        })
    }

    /// Connects to etcd, if the data directory uses it, and opens the clusters there.
    fn open_shared_clusters(&mut self) -> Result<(), StartError> {
        let home = self.home;
        let keys = &self.keys;
        let inventory = self.backups.inventory();

        // Leave etcd now if the last cluster was moved out of it before this start.
        leave_if_requested(home, keys.first_root())?;
        self.stores = SharedStores::open(home, keys.first_root())?.map(Arc::new);
        let Some(stores) = &self.stores else { return Ok(()) };
        self.service_certificates.add_etcd(stores.settings());
        accept_and_check_histories(home, stores, inventory)?;

        // Publish the key ring, in case a crash has interrupted a rotation before that step. This must happen
        // before opening a cluster reseals it, or other machines couldn't learn of the new keys.
        if keys.changed().is_none() {
            let force = false;
            stores.publish_keys(keys, force)?;
        }
        self.backup_follower = share_backups(&self.backups, stores)?;

        for name in finish_moves(home, stores, keys)? {
            let cluster = open_shared(home, stores, inventory, &name, keys, &self.clocks, self.hash_cost)?;
            self.opened.push((name, cluster));
        }
        Ok(())
    }

    /// Opens the clusters in the data directory.
    fn open_local_clusters(&mut self) -> Result<(), StartError> {
        let Self { home, keys, local_stores, disk_space, clocks, hash_cost, opened, .. } = self;
        let names = cluster_names(home)?;

        for name in names.present {
            let cluster = open(home, &name, keys, local_stores, disk_space, clocks, *hash_cost)?;
            opened.push((name, cluster));
        }
        for name in names.missing {
            let error = OpenError::Lost(home.cluster(&name));
            opened.push((name, Opened::Unavailable(error)));
        }
        Ok(())
    }

    /// Decides from the opened clusters whether the root keys are right, and if so saves the key ring.
    /// Returns the ring to use.
    fn verify_and_save_keys(&self) -> Arc<KeyRing> {
        let needs_other_root = self.opened.iter().any(|(_, cluster)| cluster.needs_other_root());
        let has_decrypted_clusters =
            !needs_other_root && self.opened.iter().any(|(_, cluster)| matches!(cluster, Opened::Cluster(_)));

        // If `root.key` differs from the recorded key, trust it only if it has decrypted the clusters.
        let keys = match self.keys.trusting(self.home) {
            Some(trusted) if has_decrypted_clusters => Arc::new(trusted),
            _ => Arc::clone(&self.keys),
        };

        self.backups.set_keys(&keys);
        root_keys::save_key_ids(self.home, &keys, || needs_other_root || self.backups.needs_other_keys());
        keys
    }

    /// Starts the nodes of the opened clusters, and assembles the manager.
    fn finish(self, network: Network, config_file: PathBuf) -> Result<ClusterManager, StartError> {
        let home = self.home;
        let keys = self.verify_and_save_keys();

        home.remove_sockets();
        let addresses = Arc::new(Addresses::open(home, network)?);
        if let Some(address) = self.stores.as_ref().and_then(|stores| own_address(stores.settings())) {
            addresses.set_machine_ip(address);
        }

        let shared_state: Arc<SharedState> = Arc::default();
        shared_state.recorder.publish(home)?;
        let logs = Arc::new(Logs::new(home, self.keys.first_root())?);
        let backups = self.backups;
        let clusters = serve_clusters(home, self.opened, &shared_state, &logs, &addresses, &backups);

        let authorities = Authorities::new(home, backups.inventory(), &keys.roots());
        authorities.repair();

        Ok(ClusterManager {
            home: home.clone(),
            authorities,
            service_certificates: self.service_certificates,
            keys: RwLock::new(keys),
            key_files: Mutex::default(),
            shared_state,
            logs,
            addresses,
            clusters,
            confirmed_time: ConfirmedTime::open(home, backups.list(None).last().map(|info| info.created)),
            backups,
            backup_follower: Mutex::new(self.backup_follower),
            disk_space: self.disk_space,
            local_stores: self.local_stores,
            clocks: self.clocks,
            aws_recording: RwLock::default(),
            hash_cost: self.hash_cost,
            stores: RwLock::new(self.stores),
            unfired: Mutex::default(),
            allows_plans: AtomicBool::new(true),
            backup_problem: Mutex::default(),
            archive_problem: Mutex::default(),
            early_stores: self.early_stores,
            apis: OnceLock::new(),
            config_file,
            configured: OnceLock::new(),
            maintenance: Mutex::default(),
            lock: self.lock,
        })
    }
}

/// Starts the listeners of each opened cluster. A cluster that can't be served is registered as unavailable.
fn serve_clusters(
    home: &Home,
    opened: Vec<(String, Opened)>,
    shared_state: &Arc<SharedState>,
    logs: &Arc<Logs>,
    addresses: &Arc<Addresses>,
    backups: &Arc<Backups>,
) -> Registry {
    let mut served = BTreeMap::new();
    let mut unavailable = BTreeMap::new();

    for (name, cluster) in opened {
        let started = match cluster {
            Opened::Cluster(cluster) => {
                start_service(home, *cluster, shared_state, logs, addresses).map_err(OpenError::Service)
            }
            Opened::Incomplete => continue,
            Opened::Unavailable(error) => Err(error),
        };

        match started {
            Ok(service) => {
                served.insert(name, service);
            }
            Err(error) => {
                unavailable.insert(name.clone(), UnavailableError::cluster(name, &error, backups));
            }
        }
    }
    Registry::new(served, unavailable)
}
