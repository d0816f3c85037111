//! The stores of an installation in etcd.
//!
//! All keys begin with the prefix of the settings. After it:
//!
//! | key | content |
//! |---|---|
//! | `/g` | identifies the installation |
//! | `/e` | the key ring ([`root_keys`](super::root_keys)) |
//! | `/n/` + name | a cluster exists, or is being created. Its revision tells namesakes apart |
//! | `/c/` + tag + `/` | the beginning of a cluster's keys |
//! | `/r/` + name + `/` | the beginning of the keys of other records ([`records`](super::records)) |
//! | `/i/`, `/j/`, `/k/` + id | invitations, and the messages between the machines |
//! | `/w/`, `/p/` + daemon | requests for images of backups, and their parts |
//!
//! Names of clusters are encrypted. A tag is the beginning of an encrypted name.

use std::collections::HashMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_cluster::RecordKeyCipher;
use strongroom_crypto::seal::SealingKey;
use strongroom_daemon_control::StoreSettings;
use strongroom_daemon_home as home;
use strongroom_daemon_home::Home;
use strongroom_os::files::PRIVATE_FOLDER;
use strongroom_os::process::host_name;
use strongroom_store::etcd::{
    AcknowledgedFile, DaemonId, EtcdClient, EtcdParts, EtcdRecord, EtcdRevision, EtcdStore, KeyCipher, Memo,
    Operation, Transaction, TxnResponse,
};
use strongroom_store::{Store, StoreError};

use super::root_keys::KEY_RING;
use super::{MachinesError, SetupError, settings};

/// The length of a tag.
const TAG: usize = 25;

/// The stores of an installation.
pub struct SharedStores {
    pub(super) home: Home,
    settings: StoreSettings,
    client: Arc<dyn EtcdClient>,
    prefix: String,
    pub(super) daemon: DaemonId,
    cipher: Arc<RecordKeyCipher>,
    pub(super) invitations: SealingKey,
    pub(super) records: SealingKey,
    /// Held while this machine requests an image.
    pub(super) requesting: Mutex<()>,
    /// The key ring when etcd last answered.
    pub(super) key_ring: Mutex<Option<EtcdRecord>>,
    /// When each cluster that this daemon has opened was created.
    opened: Mutex<HashMap<String, EtcdRevision>>,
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
            opened: Mutex::default(),
        };
        let own = root.derive("installation in etcd").to_bytes()[..16].to_vec();
        let key = stores.key("g", &[]);
        let answer = stores.transact(Transaction {
            when: vec![(key.clone(), 0)],
            then: vec![Operation::Put(key.clone(), own.clone())],
            otherwise: vec![Operation::Get(key)],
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

    /// Returns what is new on other machines.
    pub fn look(&self) -> Result<Messages, MachinesError> {
        let [names, joining, images] = ["n/", "j/", "w/"].map(|kind| self.key(kind, &[]));
        let key_ring = self.key(KEY_RING, &[]);
        let mut then = [&names, &joining, &images].map(|prefix| Operation::GetAll(prefix.clone())).to_vec();
        then.push(Operation::Get(key_ring.clone()));
        let answer = self.transact(Transaction { then, ..Transaction::default() })?;
        *self.key_ring.lock() = answer.records.iter().find(|record| record.key == key_ring).cloned();
        let name = |record: &EtcdRecord| {
            let name = self.cipher.decrypt(record.key.strip_prefix(&names[..])?)?;
            String::from_utf8(name).ok()
        };
        let mut clusters: Vec<_> = answer.records.iter().filter_map(name).collect();
        clusters.sort();
        let is_replaced = |record: &EtcdRecord| {
            name(record)
                .filter(|name| self.opened.lock().get(name).is_some_and(|created| *created < record.changed))
        };
        let replaced = answer.records.iter().filter_map(is_replaced).collect();
        let under = |prefix: &[u8]| {
            answer.records.iter().filter(|record| record.key.starts_with(prefix)).cloned().collect()
        };
        Ok(Messages { clusters, replaced, joining: under(&joining), images: under(&images) })
    }

    /// Opens the store of a cluster. `is_new` also adds its name.
    pub fn store(&self, name: &str, is_new: bool) -> Result<Arc<dyn Store>, StoreError> {
        let key = self.key("n/", &self.cipher.encrypt(name.as_bytes()));
        let put = is_new.then(|| Operation::Put(key.clone(), vec![1]));
        let transaction = Transaction {
            when: vec![(key.clone(), 0)],
            then: put.into_iter().chain([Operation::Get(key.clone())]).collect(),
            otherwise: vec![Operation::Get(key)],
        };
        let answer = self.client.transact(&transaction).map_err(|error| StoreError::from(&error))?;
        if let Some(created) = answer.records.first().map(|record| record.changed) {
            // What this daemon acknowledged before the creation was of a deleted cluster with the same name.
            let mut memo = self.memo(name);
            if memo.read()?.is_some_and(|last| last.cluster == answer.cluster && last.etcd < created) {
                memo.write(None)?;
            }
            self.opened.lock().insert(name.to_owned(), created);
        }
        Ok(Arc::new(self.store_of(name)?))
    }

    /// Opens the store of a cluster that etcd has.
    pub fn store_of(&self, name: &str) -> Result<EtcdStore, StoreError> {
        self.open_at(self.cluster_prefix(&self.cipher.encrypt(name.as_bytes())), self.memo(name))
    }

    /// Opens the store whose keys begin so.
    pub(super) fn open_at(&self, prefix: Vec<u8>, memo: AcknowledgedFile) -> Result<EtcdStore, StoreError> {
        EtcdStore::open(EtcdParts {
            client: Arc::clone(&self.client),
            prefix,
            cipher: Arc::<RecordKeyCipher>::clone(&self.cipher),
            daemon: self.daemon,
            machine: host_name(),
            place: self.place(),
            memo: Box::new(memo),
        })
    }

    /// Deletes a cluster with all of its records.
    pub fn remove(&self, name: &str) -> Result<(), MachinesError> {
        let name_key = self.cipher.encrypt(name.as_bytes());
        let then = vec![
            Operation::DeleteAll(self.cluster_prefix(&name_key)),
            Operation::Delete(self.key("n/", &name_key)),
        ];
        self.transact(Transaction { then, ..Transaction::default() })?;
        self.opened.lock().remove(name);
        Ok(self.memo(name).write(None)?)
    }

    /// Forgets what this daemon has acknowledged of a cluster that was removed.
    pub fn forget(&self, name: &str) {
        self.opened.lock().remove(name);
        if let Err(error) = self.memo(name).write(None) {
            tracing::warn!("{error}");
        }
    }

    fn memo(&self, name: &str) -> AcknowledgedFile {
        AcknowledgedFile::new(&self.home.shared_commit_marker(name))
    }

    fn cluster_prefix(&self, name_key: &[u8]) -> Vec<u8> {
        [self.key("c/", &name_key[..TAG]), b"/".to_vec()].concat()
    }

    /// Returns a key of the installation.
    pub(super) fn key(&self, kind: &str, rest: &[u8]) -> Vec<u8> {
        [self.prefix.as_bytes(), b"/", kind.as_bytes(), rest].concat()
    }

    pub(super) fn transact(&self, transaction: Transaction) -> Result<TxnResponse, MachinesError> {
        self.client.transact(&transaction).map_err(|error| StoreError::from(&error).into())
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
