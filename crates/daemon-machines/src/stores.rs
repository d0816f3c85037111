//! The stores of an installation in etcd.
//!
//! All keys begin with the prefix of the settings. After it:
//!
//! | key | content |
//! |---|---|
//! | `/g` | identifies the installation |
//! | `/e` | the key ring ([`root_keys`](super::root_keys)) |
//! | `/n/` + name | a cluster exists, or is being created. Its revision tells namesakes apart |
//! | `/d/` + name | the cluster was deleted ([`clusters`](super::clusters)) |
//! | `/s` | the slots and names of all machines ([`layout`](super::layout)) |
//! | `/a/c/` + tag + `/`, `/a/r/` + name + `/` | the beginning of a store's checkpoints |
//! | `/c/` + tag + `/` | the beginning of a cluster's keys |
//! | `/r/` + name + `/` | the beginning of the keys of other records ([`records`](super::records)) |
//! | `/i/`, `/j/`, `/k/` + id | invitations, and the messages between the machines |
//! | `/w/`, `/p/` + daemon | requests for images of backups, and their parts |
//!
//! Names of clusters are encrypted. A tag is the beginning of an encrypted name.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use strongroom_cluster::RecordKeyCipher;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home as home;
use strongroom_daemon_home::Home;
use strongroom_os::files::PRIVATE_FOLDER;
use strongroom_os::process::host_name;
use strongroom_store::StoreError;
use strongroom_store::etcd::{
    AcknowledgedFile, DaemonId, EtcdClient, EtcdParts, EtcdRecord, EtcdStore, KeyCipher, Operation,
    Transaction, TxnResponse,
};

use super::clusters::Creation;
use super::layout::{KnownLayout, LAYOUT};
use super::root_keys::KEY_RING;
use super::{MachinesError, SetupError, settings};

/// The stores of an installation.
pub struct SharedStores {
    pub(super) home: Home,
    settings: StoreSettings,
    client: Arc<dyn EtcdClient>,
    prefix: String,
    pub(super) daemon: DaemonId,
    pub(super) cipher: Arc<RecordKeyCipher>,
    pub(super) invitations: SealingKey,
    pub(super) records: SealingKey,
    /// Held while this machine requests an image.
    pub(super) requesting: Mutex<()>,
    /// The key ring when etcd last answered.
    pub(super) key_ring: Mutex<Option<EtcdRecord>>,
    /// The names of the clusters when etcd last answered.
    pub(super) names: Mutex<Vec<String>>,
    pub(super) layout: Mutex<KnownLayout>,
    /// The creation of each cluster that this daemon has opened.
    pub(super) opened: Mutex<HashMap<String, Creation>>,
    /// The stores of other records that this daemon has opened last, by their names.
    pub(super) opened_records: Mutex<BTreeMap<&'static str, Weak<EtcdStore>>>,
}

/// What other machines have written for this one.
pub struct Messages {
    /// The names of all clusters.
    pub clusters: Vec<String>,
    /// Those of them that were deleted and created again since this daemon opened them.
    pub replaced: Vec<String>,
    /// Machines that want to join.
    pub joining: Vec<EtcdRecord>,
    /// Requests for images of backups.
    pub images: Vec<EtcdRecord>,
}

impl SharedStores {
    /// Connects to etcd, if the home directory says so.
    pub fn open(home: &Home, root: &SealingKey) -> Result<Option<Self>, SetupError> {
        let Some((settings, daemon)) = settings::load(home)? else { return Ok(None) };
        Ok(Some(Self::connect(home, root, settings, daemon)?))
    }

    /// Connects to etcd, and notes that in the home directory.
    pub fn begin(home: &Home, root: &SealingKey, settings: &StoreSettings) -> Result<Self, MachinesError> {
        // The file is written only if etcd can be used.
        let known = settings::load(home)?;
        if let Some((known, _)) = known.filter(|(known, _)| known != settings) {
            return Err(MachinesError::OtherEtcd { home: home.path().to_owned(), etcd: known.etcd });
        }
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
        let prefix = format!("/{}", settings::prefix(&settings)?);
        let stores = Self {
            home: home.clone(),
            settings,
            client,
            prefix,
            daemon,
            cipher: Arc::new(RecordKeyCipher::new(root)),
            invitations: root.derive("invitations"),
            records: root.derive("records in etcd"),
            requesting: Mutex::default(),
            key_ring: Mutex::default(),
            names: Mutex::default(),
            layout: Mutex::default(),
            opened: Mutex::default(),
            opened_records: Mutex::default(),
        };

        let own = root.derive("installation in etcd").to_bytes()[..16].to_vec();
        let key = stores.key("g", &[]);
        let answer = stores.transact(Transaction {
            when: vec![(key.clone(), 0)],
            then: vec![Operation::Put(key.clone(), own.clone())],
            otherwise: vec![Operation::Get(key)],
            ..Transaction::default()
        })?;
        if !answer.succeeded && answer.records.first().is_none_or(|found| found.value != own) {
            return Err(MachinesError::OtherInstallation { etcd: stores.settings.etcd });
        }
        home::make_directory(&home.shared(), PRIVATE_FOLDER)?;
        Ok(stores)
    }

    /// Returns the settings.
    pub const fn settings(&self) -> &StoreSettings {
        &self.settings
    }

    /// Returns the ID of this machine's daemon.
    pub const fn daemon(&self) -> DaemonId {
        self.daemon
    }

    /// Returns what is new on other machines.
    pub fn look(&self) -> Result<Messages, MachinesError> {
        let [names, joining, images] = ["n/", "j/", "w/"].map(|kind| self.key(kind, &[]));
        let key_ring = self.key(KEY_RING, &[]);
        let mut then = [&names, &joining, &images].map(|prefix| Operation::GetAll(prefix.clone())).to_vec();
        then.extend([Operation::Get(key_ring.clone()), Operation::Get(self.key(LAYOUT, &[]))]);
        let answer = self.transact(Transaction { then, ..Transaction::default() })?;
        *self.key_ring.lock() = answer.record(&key_ring).cloned();
        self.note_layout(&answer);

        let name = |record: &EtcdRecord| {
            let name = self.cipher.decrypt(record.key.strip_prefix(&names[..])?)?;
            String::from_utf8(name).ok()
        };
        let mut clusters: Vec<_> = answer.records.iter().filter_map(name).collect();
        clusters.sort();
        self.names.lock().clone_from(&clusters);

        let is_replaced =
            |record: &EtcdRecord| name(record).filter(|name| self.is_replaced(name, record.changed));
        let replaced = answer.records.iter().filter_map(is_replaced).collect();
        let under = |prefix: &[u8]| {
            answer.records.iter().filter(|record| record.key.starts_with(prefix)).cloned().collect()
        };
        Ok(Messages { clusters, replaced, joining: under(&joining), images: under(&images) })
    }

    /// Returns the parts of the store whose keys and checkpoints begin so.
    pub(super) fn parts(&self, prefix: Vec<u8>, checkpoints: Vec<u8>, memo: AcknowledgedFile) -> EtcdParts {
        EtcdParts {
            client: Arc::clone(&self.client),
            prefix,
            checkpoints,
            cipher: Arc::<RecordKeyCipher>::clone(&self.cipher),
            daemon: self.daemon,
            machine: host_name(),
            place: self.place(),
            memo: Box::new(memo),
        }
    }

    /// Returns a key of the installation.
    pub(super) fn key(&self, kind: &str, rest: &[u8]) -> Vec<u8> {
        [self.prefix.as_bytes(), b"/", kind.as_bytes(), rest].concat()
    }

    pub(super) fn transact(&self, transaction: Transaction) -> Result<TxnResponse, StoreError> {
        self.client.transact(&transaction).map_err(|error| StoreError::from(&error))
    }

    /// Returns the time in seconds since 1970.
    pub(super) fn clock(&self) -> u64 {
        self.client.clock()
    }

    /// Identifies the machine and the home directory. The daemon has locked that, so no other has the same.
    fn place(&self) -> Vec<u8> {
        let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default();
        let lock =
            strongroom_os::files::status(&self.home.lock()).map(|lock| lock.identity).unwrap_or_default();
        format!("{} {}:{}", machine.trim(), lock.device, lock.inode).into_bytes()
    }
}

/// Returns the address by which this machine reaches etcd, unless that is on its loopback interface. Other
/// machines can reach the nodes there.
pub fn own_address(settings: &StoreSettings) -> Option<Ipv4Addr> {
    // This sends nothing.
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    socket.connect(settings::member(settings)?).ok()?;
    match socket.local_addr().ok()?.ip() {
        IpAddr::V4(address) if !address.is_loopback() => Some(address),
        _ => None,
    }
}
