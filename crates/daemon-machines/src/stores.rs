//! A daemon's connection to the etcd of its installation, and the [`keys`] that the installation uses there.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use strongroom_cluster::RecordKeyCipher;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home::{Home, make_directory};
use strongroom_os::files::PRIVATE_DIRECTORY;
use strongroom_os::process::host_name;
use strongroom_store::StoreError;
use strongroom_store::etcd::{
    AcknowledgedFile, DaemonId, EtcdClient, EtcdParts, EtcdRecord, EtcdStore, KeyCipher, Operation,
    Transaction, TxnResponse,
};

use super::clusters::Creation;
use super::layout::CachedLayout;
use super::{MachinesError, SetupError, settings};

/// The kinds of keys in etcd, which are part of the stored format.
///
/// Each key consists of `/`, the installation's prefix, `/`, one of these kinds, and a suffix. The names of
/// clusters are encrypted in keys. A cluster's *tag* is the start of its encrypted name.
pub(crate) mod keys {
    /// Identifies the installation. No suffix.
    pub(crate) const INSTALLATION_ID: &str = "g";
    /// The published key ring. No suffix.
    pub(crate) const KEY_RING: &str = "e";
    /// The slots and the local clusters of all machines. No suffix.
    pub(crate) const LAYOUT: &str = "s";

    /// With a cluster's name: the cluster exists, or is being created. The record's revision distinguishes
    /// successive clusters with the same name.
    pub(crate) const CLUSTER_NAMES: &str = "n/";
    /// With a cluster's name: the cluster was deleted, or a user has accepted its loss.
    pub(crate) const CLUSTER_DELETIONS: &str = "d/";
    /// With a cluster's tag and `/`: the prefix of that cluster's store.
    pub(crate) const CLUSTER_STORES: &str = "c/";
    /// With a cluster's tag and `/`: the prefix of the checkpoints of that cluster's store.
    pub(crate) const CLUSTER_CHECKPOINTS: &str = "a/c/";

    /// With a store's name and `/`: the prefix of an AWS API's records, or of the list of backups.
    pub(crate) const RECORD_STORES: &str = "r/";
    /// With a store's name and `/`: the prefix of the checkpoints of a store in [`RECORD_STORES`].
    pub(crate) const RECORD_CHECKPOINTS: &str = "a/r/";

    /// With an invitation's ID: the invitation's state and its sealed secret.
    pub(crate) const INVITATIONS: &str = "i/";
    /// With an invitation's ID: a new machine's request to join.
    pub(crate) const JOIN_REQUESTS: &str = "j/";
    /// With an invitation's ID: the root keys and other files, encrypted for the new machine.
    pub(crate) const JOIN_RESPONSES: &str = "k/";

    /// With a daemon's ID: that daemon's request for a part of a backup archive.
    pub(crate) const ARCHIVE_REQUESTS: &str = "w/";
    /// With a daemon's ID: the part of a backup archive that the daemon has requested.
    pub(crate) const ARCHIVE_PARTS: &str = "p/";

    /// Builds a key from the installation's prefix, a kind, and a suffix.
    pub(crate) fn build(prefix: &str, kind: &str, suffix: &[u8]) -> Vec<u8> {
        [b"/", prefix.as_bytes(), b"/", kind.as_bytes(), suffix].concat()
    }
}

/// A daemon's access to the stores of its installation in etcd.
pub struct SharedStores {
    pub(super) home: Home,
    settings: StoreSettings,
    client: Arc<dyn EtcdClient>,
    /// The installation's prefix of all keys in etcd.
    prefix: String,
    pub(super) daemon: DaemonId,
    /// Encrypts the names of clusters, and the keys of records.
    pub(super) cipher: Arc<RecordKeyCipher>,
    /// Seals the secrets of invitations.
    pub(super) invitation_key: SealingKey,
    /// Seals the layout, the APIs' records, and the list of backups.
    pub(super) records_key: SealingKey,
    /// Held while this machine fetches an archive, because each daemon has only one key for its requests.
    pub(super) transfer_lock: Mutex<()>,
    /// The published key ring in etcd's most recent response.
    pub(super) cached_key_ring: Mutex<Option<EtcdRecord>>,
    pub(super) cached_layout: Mutex<CachedLayout>,
    /// The names of the clusters in etcd's most recent response.
    pub(super) cluster_names: Mutex<Vec<String>>,
    /// The clusters that this daemon has opened, by name.
    pub(super) opened_clusters: Mutex<HashMap<String, Creation>>,
    /// The most recently opened store of each API and of the list of backups, by name.
    pub(super) opened_records: Mutex<BTreeMap<&'static str, Weak<EtcdStore>>>,
}

/// The clusters in etcd, and the pending requests of machines, at one moment.
pub struct Messages {
    /// The sorted names of all clusters in etcd.
    pub clusters: Vec<String>,
    /// The names of the clusters that were deleted and created again since this daemon opened them.
    pub replaced: Vec<String>,
    /// The requests of machines that want to join the installation.
    pub join_requests: Vec<EtcdRecord>,
    /// The requests for parts of backup archives.
    pub archive_requests: Vec<EtcdRecord>,
}

impl SharedStores {
    /// Connects to etcd with a home directory's settings. Returns `None` if the home directory doesn't use
    /// etcd.
    pub fn open(home: &Home, root: &SealingKey) -> Result<Option<Self>, SetupError> {
        let Some((settings, daemon)) = settings::load(home)? else { return Ok(None) };
        Ok(Some(Self::connect(home, root, settings, daemon)?))
    }

    /// Connects to etcd with new settings, and saves them in the home directory. Fails if the home directory
    /// already has different settings.
    pub fn set_up(home: &Home, root: &SealingKey, settings: &StoreSettings) -> Result<Self, MachinesError> {
        if let Some((existing, _)) = settings::load(home)?
            && existing != *settings
        {
            return Err(MachinesError::OtherEtcd { home: home.path().to_owned(), etcd: existing.etcd });
        }

        // The settings are saved only if they work. Saving assigns the daemon's ID, so connect with a
        // placeholder.
        let mut stores = Self::connect(home, root, settings.clone(), DaemonId([0; 16]))?;
        stores.daemon = settings::save(settings, home)?;
        Ok(stores)
    }

    fn connect(
        home: &Home,
        root: &SealingKey,
        settings: StoreSettings,
        daemon: DaemonId,
    ) -> Result<Self, MachinesError> {
        let client = settings::connect(&settings)?;
        let prefix = settings::key_prefix(&settings)?;
        let stores = Self {
            home: home.clone(),
            settings,
            client,
            prefix,
            daemon,
            cipher: Arc::new(RecordKeyCipher::new(root)),
            invitation_key: root.derive("invitations"),
            records_key: root.derive("records in etcd"),
            transfer_lock: Mutex::default(),
            cached_key_ring: Mutex::default(),
            cached_layout: Mutex::default(),
            cluster_names: Mutex::default(),
            opened_clusters: Mutex::default(),
            opened_records: Mutex::default(),
        };

        stores.claim_prefix(root)?;
        make_directory(&home.shared(), PRIVATE_DIRECTORY)?;
        Ok(stores)
    }

    /// Marks the key prefix as this installation's, or fails if it belongs to another installation.
    fn claim_prefix(&self, root: &SealingKey) -> Result<(), MachinesError> {
        let installation_id = root.derive("installation in etcd").to_bytes()[..16].to_vec();
        let key = self.key(keys::INSTALLATION_ID, &[]);
        let response = self.transact(Transaction {
            when: vec![(key.clone(), 0)],
            then: vec![Operation::Put(key.clone(), installation_id.clone())],
            otherwise: vec![Operation::Get(key)],
            ..Transaction::default()
        })?;

        let is_own = response.succeeded
            || response.records.first().is_some_and(|record| record.value == installation_id);
        if !is_own {
            return Err(MachinesError::OtherInstallation { etcd: self.settings.etcd.clone() });
        }
        Ok(())
    }

    /// Returns the settings with which this daemon connects to etcd.
    pub const fn settings(&self) -> &StoreSettings {
        &self.settings
    }

    /// Returns the ID of this machine's daemon.
    pub const fn daemon(&self) -> DaemonId {
        self.daemon
    }

    /// Reads the list of clusters and the pending requests from etcd, in one transaction. Also refreshes the
    /// cached key ring, layout and cluster names.
    pub fn poll(&self) -> Result<Messages, MachinesError> {
        let names_prefix = self.key(keys::CLUSTER_NAMES, &[]);
        let join_requests_prefix = self.key(keys::JOIN_REQUESTS, &[]);
        let archive_requests_prefix = self.key(keys::ARCHIVE_REQUESTS, &[]);
        let key_ring_key = self.key(keys::KEY_RING, &[]);
        let response = self.execute(vec![
            Operation::GetAll(names_prefix.clone()),
            Operation::GetAll(join_requests_prefix.clone()),
            Operation::GetAll(archive_requests_prefix.clone()),
            Operation::Get(key_ring_key.clone()),
            Operation::Get(self.key(keys::LAYOUT, &[])),
        ])?;

        *self.cached_key_ring.lock() = response.record(&key_ring_key).cloned();
        self.cache_layout(&response);

        let mut clusters = Vec::new();
        let mut replaced = Vec::new();
        for record in &response.records {
            let Some(name) = self.decrypt_name(&record.key, &names_prefix) else { continue };
            if self.is_replaced(&name, record.mod_revision) {
                replaced.push(name.clone());
            }
            clusters.push(name);
        }
        clusters.sort();
        self.cluster_names.lock().clone_from(&clusters);

        Ok(Messages {
            clusters,
            replaced,
            join_requests: records_with_prefix(&response, &join_requests_prefix),
            archive_requests: records_with_prefix(&response, &archive_requests_prefix),
        })
    }

    /// Returns the cluster name in the key of a name record, or `None` for any other key.
    fn decrypt_name(&self, key: &[u8], names_prefix: &[u8]) -> Option<String> {
        let name = self.cipher.decrypt(key.strip_prefix(names_prefix)?)?;
        String::from_utf8(name).ok()
    }

    /// Returns the arguments for opening a store, given the prefixes of its keys and of its checkpoints.
    pub(super) fn store_parts(
        &self,
        prefix: Vec<u8>,
        checkpoints: Vec<u8>,
        commit_marker: AcknowledgedFile,
    ) -> EtcdParts {
        EtcdParts {
            client: Arc::clone(&self.client),
            prefix,
            checkpoints,
            cipher: Arc::<RecordKeyCipher>::clone(&self.cipher),
            daemon: self.daemon,
            machine: host_name(),
            place: self.home_identity(),
            marker: Box::new(commit_marker),
        }
    }

    /// Builds one of this installation's keys from a kind in [`keys`] and a suffix.
    pub(super) fn key(&self, kind: &str, suffix: &[u8]) -> Vec<u8> {
        keys::build(&self.prefix, kind, suffix)
    }

    pub(super) fn transact(&self, transaction: Transaction) -> Result<TxnResponse, StoreError> {
        self.client.transact(&transaction).map_err(|error| StoreError::from(&error))
    }

    /// Executes operations atomically, in a transaction without conditions.
    pub(super) fn execute(&self, operations: Vec<Operation>) -> Result<TxnResponse, StoreError> {
        self.transact(unconditional(operations))
    }

    /// Reads a single record.
    pub(super) fn get(&self, key: Vec<u8>) -> Result<Option<EtcdRecord>, StoreError> {
        Ok(self.execute(vec![Operation::Get(key)])?.records.pop())
    }

    /// Returns the current time in seconds since 1970.
    pub(super) fn now(&self) -> u64 {
        self.client.unix_time()
    }

    /// Identifies this machine and this home directory, by the machine's ID and the inode of the lock file.
    /// The daemon holds that lock, so no other running daemon has the same identity.
    fn home_identity(&self) -> Vec<u8> {
        let machine_id = fs::read_to_string("/etc/machine-id").unwrap_or_default();
        let lock =
            strongroom_os::files::status(&self.home.lock()).map(|lock| lock.identity).unwrap_or_default();
        format!("{} {}:{}", machine_id.trim(), lock.device, lock.inode).into_bytes()
    }
}

/// Returns the local IP address through which this machine reaches etcd, and at which other machines can
/// therefore reach its nodes. Returns `None` if that is a loopback address.
pub fn own_address(settings: &StoreSettings) -> Option<Ipv4Addr> {
    // Connecting a UDP socket sends no packet. It only makes the system choose a route and a local address.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect(settings::first_member(settings)?).ok()?;

    match socket.local_addr().ok()?.ip() {
        IpAddr::V4(address) if !address.is_loopback() => Some(address),
        _ => None,
    }
}

/// Builds a transaction without conditions.
pub(super) fn unconditional(operations: Vec<Operation>) -> Transaction {
    Transaction { then: operations, ..Transaction::default() }
}

fn records_with_prefix(response: &TxnResponse, prefix: &[u8]) -> Vec<EtcdRecord> {
    response.records.iter().filter(|record| record.key.starts_with(prefix)).cloned().collect()
}
