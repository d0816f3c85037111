//! A daemon's connection to etcd, and the layout of the etcd [`keys`].
//!
//! An *installation* is a group of machines that share their clusters under one key prefix. It has one
//! *store* for each cluster, one for each AWS API, and one for the list of backups.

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
    AcknowledgedFile, DaemonId, EtcdClient, EtcdParts, EtcdRecord, EtcdRevision, EtcdStore, KeyCipher,
    Operation, Transaction, TxnResponse,
};

use super::clusters::OpenedCluster;
use super::layout::CachedLayout;
use super::{MachinesError, SetupError, settings};

/// The revision with which a transaction's condition requires that a key doesn't exist.
pub(super) const ABSENT: EtcdRevision = 0;
const INSTALLATION_ID_LEN: usize = 16;

/// The kinds of keys in etcd, which are part of the stored format.
///
/// Each key consists of `/`, the installation's prefix, `/`, one of these kinds, and a suffix. Cluster names
/// in keys are encrypted. A cluster's *tag* is the start of its encrypted name. A store's *checkpoints* are
/// the keys with which daemons verify that etcd hasn't lost acknowledged changes.
pub(crate) mod keys {
    /// Identifies the installation. No suffix.
    pub(crate) const INSTALLATION_ID: &str = "g";
    /// The key ring, which identifies the current root keys. No suffix.
    pub(crate) const KEY_RING: &str = "e";
    /// The slots and the local clusters of all machines. No suffix.
    pub(crate) const LAYOUT: &str = "s";

    /// Marks a cluster that exists or is being created. The record's revision distinguishes successive
    /// clusters with the same name. Suffix: the cluster's name.
    pub(crate) const CLUSTER_NAMES: &str = "n/";
    /// Marks a cluster that was deleted, or whose loss a user has accepted. Suffix: the cluster's name.
    pub(crate) const CLUSTER_DELETIONS: &str = "d/";
    /// A cluster's store. The suffix starts with the cluster's tag and `/`.
    pub(crate) const CLUSTER_STORES: &str = "c/";
    /// The checkpoints of a cluster's store. The suffix starts with the cluster's tag and `/`.
    pub(crate) const CLUSTER_CHECKPOINTS: &str = "a/c/";

    /// An AWS API's records, or the list of backups. The suffix starts with the store's name and `/`.
    pub(crate) const RECORD_STORES: &str = "r/";
    /// The checkpoints of a store in [`RECORD_STORES`]. The suffix starts with the store's name and `/`.
    pub(crate) const RECORD_CHECKPOINTS: &str = "a/r/";

    /// An invitation's state and its encrypted secret. Suffix: the invitation's ID.
    pub(crate) const INVITATIONS: &str = "i/";
    /// A new machine's request to join. Suffix: the invitation's ID.
    pub(crate) const JOIN_REQUESTS: &str = "j/";
    /// The root keys and other files, encrypted for the new machine. Suffix: the invitation's ID.
    pub(crate) const JOIN_RESPONSES: &str = "k/";

    /// A daemon's request for a part of a backup archive. Suffix: that daemon's ID.
    pub(crate) const ARCHIVE_REQUESTS: &str = "w/";
    /// The requested part of a backup archive. Suffix: the requesting daemon's ID.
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
    /// The prefix of all of the installation's etcd keys.
    prefix: String,
    pub(super) daemon: DaemonId,
    /// Encrypts the cluster names and the record keys that become part of etcd keys.
    pub(super) cipher: Arc<RecordKeyCipher>,
    /// Seals the secrets of invitations.
    pub(super) invitation_key: SealingKey,
    /// Seals the layout, the APIs' records, and the list of backups.
    pub(super) records_key: SealingKey,
    /// Held while this machine fetches an archive, because each daemon has only one etcd key for its
    /// requests.
    pub(super) transfer_lock: Mutex<()>,
    /// The published key ring in etcd's most recent response.
    pub(super) cached_key_ring: Mutex<Option<EtcdRecord>>,
    pub(super) cached_layout: Mutex<CachedLayout>,
    /// The names of the clusters in etcd's most recent response.
    pub(super) cluster_names: Mutex<Vec<String>>,
    /// The clusters that this daemon has opened, by name.
    pub(super) opened_clusters: Mutex<HashMap<String, OpenedCluster>>,
    /// The most recently opened store of each API and of the list of backups, by name.
    pub(super) opened_records: Mutex<BTreeMap<&'static str, Weak<EtcdStore>>>,
}

/// The result of [`SharedStores::poll`]: the clusters in etcd, and the machines' pending requests.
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
    /// Connects to etcd with a data directory's settings. Returns `None` if the data directory doesn't use
    /// etcd.
    pub fn open(home: &Home, root_key: &SealingKey) -> Result<Option<Self>, SetupError> {
        let Some((settings, daemon)) = settings::load(home)? else { return Ok(None) };
        Ok(Some(Self::connect(home, root_key, settings, daemon)?))
    }

    /// Connects to etcd with new settings, and saves them in the data directory. Fails if the data directory
    /// already has different settings.
    pub fn set_up(
        home: &Home,
        root_key: &SealingKey,
        settings: &StoreSettings,
    ) -> Result<Self, MachinesError> {
        if let Some((existing, _)) = settings::load(home)?
            && existing != *settings
        {
            return Err(MachinesError::OtherEtcd { home: home.path().to_owned(), etcd: existing.etcd });
        }

        // Connect before saving, so that settings that don't work aren't saved. The daemon's ID is assigned
        // by saving, so a placeholder is used until then.
        let placeholder_id = DaemonId([0; 16]);
        let mut stores = Self::connect(home, root_key, settings.clone(), placeholder_id)?;
        stores.daemon = settings::save(settings, home)?;
        Ok(stores)
    }

    fn connect(
        home: &Home,
        root_key: &SealingKey,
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
            cipher: Arc::new(RecordKeyCipher::new(root_key)),
            invitation_key: root_key.derive("invitations"),
            records_key: root_key.derive("records in etcd"),
            transfer_lock: Mutex::default(),
            cached_key_ring: Mutex::default(),
            cached_layout: Mutex::default(),
            cluster_names: Mutex::default(),
            opened_clusters: Mutex::default(),
            opened_records: Mutex::default(),
        };

        stores.claim_prefix(root_key)?;
        make_directory(&home.shared(), PRIVATE_DIRECTORY)?;
        Ok(stores)
    }

    /// Marks the key prefix as this installation's, or fails if it belongs to another installation.
    fn claim_prefix(&self, root_key: &SealingKey) -> Result<(), MachinesError> {
        let installation_id =
            root_key.derive("installation in etcd").to_bytes()[..INSTALLATION_ID_LEN].to_vec();
        let key = self.key(keys::INSTALLATION_ID, &[]);
        let response = self.transact(Transaction {
            when: vec![(key.clone(), ABSENT)],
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

    /// Returns the cluster name in an etcd key of the kind [`keys::CLUSTER_NAMES`], or `None` for any other
    /// key.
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

    /// Deletes every etcd key under the installation's prefix.
    pub(super) fn delete_all_data(&self) -> Result<(), StoreError> {
        let installation_prefix = self.key("", &[]);
        self.execute(vec![Operation::DeleteAll(installation_prefix)])?;
        Ok(())
    }

    /// Reads a single record.
    pub(super) fn get(&self, key: Vec<u8>) -> Result<Option<EtcdRecord>, StoreError> {
        Ok(self.execute(vec![Operation::Get(key)])?.records.pop())
    }

    /// Returns the current time in seconds since 1970.
    pub(super) fn now(&self) -> u64 {
        self.client.unix_time()
    }

    /// Identifies this machine and this data directory, by the machine's ID and the inode of the lock file.
    /// The daemon holds that lock, so no other running daemon has the same identity.
    fn home_identity(&self) -> Vec<u8> {
        let machine_id = fs::read_to_string("/etc/machine-id").unwrap_or_default();
        let lock =
            strongroom_os::files::status(&self.home.lock()).map(|lock| lock.identity).unwrap_or_default();
        format!("{} {}:{}", machine_id.trim(), lock.device, lock.inode).into_bytes()
    }
}

/// Returns the local IP address through which this machine reaches etcd, and at which other machines can
/// therefore reach its nodes. Returns `None` if that is a loopback address, or if etcd has no IPv4 route.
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
