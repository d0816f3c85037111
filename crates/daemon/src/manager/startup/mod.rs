//! The start of a daemon: locks the home directory, finishes interrupted work, and serves the clusters.

pub(super) mod early_stores;
pub(crate) mod opening;
mod reopen;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock};
use strongroom_crypto::password::HashCost;
use strongroom_daemon_audit::Logs;
use strongroom_daemon_backups::{BackupPolicy, Backups};
use strongroom_daemon_home::{Home, KeySource, ListedFile};
use strongroom_daemon_listener::SharedState;
use strongroom_daemon_machines::{SharedStores, leave, own_address};

use crate::cluster::addresses::{Addresses, Network};
use crate::manager::certificates::authorities::Authorities;
use crate::manager::certificates::expiry::ServiceCertificates;
use crate::manager::confirmed_time::ConfirmedTime;
use crate::manager::faults::clock::HsmClocks;
use crate::manager::inventory::local_stores::LocalStores;
use crate::manager::lifecycle::deletion;
use crate::manager::machines::{check_histories, finish_moves, open_shared, share_backups};
use crate::manager::registry::Registry;
use crate::manager::startup::early_stores::EarlyStores;
use crate::manager::startup::opening::{OpenError, Opened, cluster_names, open, start_service};
use crate::manager::unavailable::UnavailableError;
use crate::manager::{ClusterManager, StartError, root_keys};

impl ClusterManager {
    /// Locks a home directory, opens its clusters, and serves them.
    ///
    /// # Errors
    ///
    /// See [`StartError`]. A damaged cluster isn't one: the others are served, and [`Self::status`] lists it.
    pub fn start(home: &Home) -> Result<Self, StartError> {
        Self::start_with(home, BackupPolicy::default(), Network::default(), HashCost::Secure)
    }

    /// Starts as [`ClusterManager::start`] does, with a policy for `run_scheduled_backups`, a configuration of the
    /// nodes' TCP addresses, and the cost of the password hashes of all clusters.
    ///
    /// # Errors
    ///
    /// See [`ClusterManager::start`].
    pub fn start_with(
        home: &Home,
        policy: BackupPolicy,
        network: Network,
        hash_cost: HashCost,
    ) -> Result<Self, StartError> {
        Self::start_configured(home, policy, network, hash_cost, &KeySource::Files, home.config(), false)
    }

    pub(crate) fn start_configured(
        home: &Home,
        policy: BackupPolicy,
        network: Network,
        hash_cost: HashCost,
        key_source: &KeySource,
        config_file: PathBuf,
        serves_aws: bool,
    ) -> Result<Self, StartError> {
        home.prepare()?;
        let lock = home.take()?;
        let keys = Arc::new(root_keys::open(home, key_source)?);
        let backups = Arc::new(Backups::open(home, &keys, policy)?);
        let keys = root_keys::with_lost_ring(home, &keys, &backups).map_or(keys, Arc::new);
        backups.set_keys(&keys);
        let root = keys.first_root();

        deletion::finish_all(home)?;
        backups.load_inventory();
        // As late as possible, since an older version can't read the home directory any more. Each cluster
        // notes its start.
        home.raise_format()?;
        backups.compare_with_inventory();
        let local_stores = LocalStores::new(backups.inventory());

        leave(home, root)?;
        let (disk_space, clocks) = (Arc::default(), HsmClocks::default());
        let mut opened = Vec::new();
        let stores = SharedStores::open(home, root)?.map(Arc::new);
        let mut backup_follower = None;
        let service_certificates = ServiceCertificates::default();
        if let Some(stores) = &stores {
            service_certificates.add_etcd(stores.settings());
            check_histories(home, stores, backups.inventory())?;
            // This finishes a rotation that a crash has interrupted, before any cluster is sealed again.
            if keys.changed().is_none() {
                stores.publish_keys(&keys, false)?;
            }
            backup_follower = share_backups(&backups, stores)?;
            for name in finish_moves(home, stores, &keys)? {
                let cluster =
                    open_shared(home, stores, backups.inventory(), &name, &keys, &clocks, hash_cost)?;
                opened.push((name, cluster));
            }
        }

        let early_stores =
            if serves_aws && stores.is_none() { EarlyStores::open(home) } else { EarlyStores::default() };
        let names = cluster_names(home)?;
        for name in names.present {
            let cluster = open(home, &name, &keys, &local_stores, &disk_space, &clocks, hash_cost)?;
            opened.push((name, cluster));
        }
        opened.extend(names.missing.into_iter().map(|name| {
            let problem = OpenError::Lost(home.cluster(&name));
            (name, Opened::Unavailable(problem))
        }));

        let found: Vec<_> = opened.iter().map(|(name, _)| name.clone()).collect();
        let needs_other_root = opened.iter().any(|(_, cluster)| cluster.needs_other_root());
        let opens_data =
            !needs_other_root && opened.iter().any(|(_, cluster)| matches!(cluster, Opened::Cluster(_)));
        let keys = keys.trusting(home).filter(|_| opens_data).map_or_else(|| Arc::clone(&keys), Arc::new);
        backups.set_keys(&keys);
        root_keys::remember(home, &keys, || needs_other_root || backups.needs_other_keys());

        home.remove_sockets();
        let addresses = Arc::new(Addresses::open(home, network)?);
        if let Some(address) = stores.as_ref().and_then(|stores| own_address(stores.settings())) {
            addresses.set_machine(address);
        }
        let shared_state: Arc<SharedState> = Arc::default();
        shared_state.recorder.publish(home)?;
        let logs = Arc::new(Logs::new(home, root)?);

        let (mut served, mut not_served) = (BTreeMap::new(), BTreeMap::new());
        for (name, cluster) in opened {
            let problem = match cluster {
                Opened::Cluster(cluster) => {
                    match start_service(home, *cluster, &shared_state, &logs, &addresses) {
                        Ok(service) => {
                            served.insert(name, service);
                            continue;
                        }
                        Err(error) => OpenError::Service(error),
                    }
                }
                Opened::Incomplete => continue,
                Opened::Unavailable(problem) => problem,
            };
            not_served.insert(name.clone(), UnavailableError::cluster(name, &problem, &backups));
        }

        let authorities = Authorities::new(home, backups.inventory(), &keys.roots());
        authorities.repair();
        let manager = Self {
            home: home.clone(),
            authorities,
            service_certificates,
            keys: RwLock::new(keys),
            key_files: Mutex::default(),
            shared_state,
            logs,
            addresses,
            clusters: Registry::new(served, not_served),
            confirmed_time: ConfirmedTime::open(home, backups.list(None).last().map(|info| info.created)),
            backups,
            backup_follower: Mutex::new(backup_follower),
            disk_space,
            local_stores,
            clocks,
            aws_recording: RwLock::default(),
            hash_cost,
            stores: RwLock::new(stores),
            unfired: Mutex::default(),
            allows_plans: AtomicBool::new(true),
            backup_problem: Mutex::default(),
            archive_problem: Mutex::default(),
            early_stores,
            apis: OnceLock::new(),
            config_file,
            configured: OnceLock::new(),
            maintenance: Mutex::default(),
            lock,
        };

        manager.take_inventory(&found);
        Ok(manager)
    }

    /// Compares the inventory with the clusters whose stores the start has `found`, in any state.
    fn take_inventory(&self, found: &[String]) {
        self.add_files_to_inventory(&ListedFile::OF_AUTHORITIES);
        for service in self.clusters.all() {
            self.add_cluster_to_inventory(&service);
        }

        self.register_lost_clusters();
        if let Some(stores) = self.stores() {
            self.remove_deleted_clusters(&stores, found);
        }

        self.record_slots(false);
        for problem in self.clusters.problems().values() {
            problem.log();
        }
    }
}
