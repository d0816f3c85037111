//! A store in etcd, which the daemons of several machines use at the same time.
//!
//! - A commit is one etcd transaction, which succeeds only if no other commit came first (`commits.rs`).
//! - An etcd watch delivers the commits of other daemons (`state.rs`).
//! - Every second, each daemon queries etcd for the latest revision. A daemon that has applied that revision
//!   holds a *read lease*: it may serve requests for the duration [`READ_LEASE`] (`heartbeat.rs`).
//! - A commit is acknowledged once every other daemon has applied it, or has lost its read lease (`sync.rs`).
//! - A commit that logs a client out waits only for the daemons that may serve that client
//!   (`remote_logins.rs`).
//! - Each daemon keeps rewriting a key of its own, its *checkpoint*. If the last write is missing, etcd was
//!   restored from a snapshot, and the daemon stops itself and the other daemons (`history.rs`).
//!
//! Two kinds of revision appear here: a [`Revision`] counts the changes to this store, and an
//! [`EtcdRevision`] counts the transactions of the whole etcd cluster. `docs/guides/several-machines.md`
//! lists the limits of etcd that this module respects.

mod acknowledged;
mod client;
mod clock_skew;
mod commits;
mod discard;
mod heartbeat;
mod history;
mod keys;
mod large_commits;
mod load;
#[cfg(any(test, feature = "testing"))]
mod memory_etcd;
mod remote_logins;
mod shared_store;
mod state;
mod sync;
mod takeover;

use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use strongroom_formats::v2::Head;

pub use self::acknowledged::{Acknowledged, AcknowledgedFile, CheckpointMarker};
pub use self::client::{
    EtcdClient, EtcdError, EtcdEvent, EtcdRecord, EtcdRevision, Operation, Signal, Transaction, TxnResponse,
    Watch, Watcher,
};
pub use self::history::MAX_CHECKPOINTS;
pub use self::keys::KeyCipher;
use self::keys::{Keys, decode};
#[cfg(any(test, feature = "testing"))]
pub use self::memory_etcd::{EtcdContent, MemoryEtcd, MemoryMarker, PlainKeys};
use self::remote_logins::RemoteLogins;
pub use self::remote_logins::{ProgramId, RemoteLogin};
pub use self::shared_store::{Commit, Events, OtherDaemon, SharedStore};
use self::state::State;
use crate::{BatchLimit, Revision, Snapshot, Store, StoreError, Write};

/// How long a daemon may serve requests after it has confirmed with etcd that its state is current. The lease
/// is long enough to outlast a leader election in etcd, which takes about two seconds.
pub const READ_LEASE: Duration = Duration::from_secs(5);

/// Identifies a daemon.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DaemonId(pub [u8; 16]);

impl fmt::Display for DaemonId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for DaemonId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The inputs for opening an [`EtcdStore`].
pub struct EtcdParts {
    /// The connection to etcd.
    pub client: Arc<dyn EtcdClient>,
    /// The prefix of all keys of this store. No key of another store may start with it.
    pub prefix: Vec<u8>,
    /// The prefix of the checkpoints' keys. Code that deletes the store must keep the checkpoints, because
    /// they show that the store was deleted on purpose, and not lost by restoring a snapshot.
    pub checkpoints: Vec<u8>,
    /// Encrypts the caller's record keys before they become part of etcd keys.
    pub cipher: Arc<dyn KeyCipher>,
    /// The ID of this daemon.
    pub daemon: DaemonId,
    /// The host name of this machine.
    pub machine: String,
    /// An opaque ID of this machine and data directory, which no two running daemons share. It distinguishes
    /// a restart from a second daemon that runs on a copy of the data directory.
    pub place: Vec<u8>,
    /// The local storage in which this daemon records the last write of its checkpoint.
    pub marker: Box<dyn CheckpointMarker>,
}

/// A [`Store`] in etcd, which several daemons can share.
pub struct EtcdStore {
    client: Arc<dyn EtcdClient>,
    cipher: Arc<dyn KeyCipher>,
    keys: Arc<Keys>,
    daemon: DaemonId,
    machine: String,
    place: Vec<u8>,
    /// A random ID that is new each time the daemon opens the store.
    start_id: [u8; 16],
    /// The random ID in the key of this daemon's current checkpoint.
    checkpoint_id: NonZeroU64,
    /// The etcd key of that checkpoint.
    checkpoint_key: Vec<u8>,
    state: Arc<State>,
    remote_logins: RemoteLogins,
    watch: Mutex<Option<Watch>>,
    marker: Mutex<Box<dyn CheckpointMarker>>,
    /// Serializes commits and loads, because each takes several steps that must not interleave.
    operation_lock: Mutex<()>,
}

impl EtcdStore {
    /// Opens a store. If another daemon with the same ID may be running, this waits for several seconds to
    /// see whether that daemon is alive.
    ///
    /// # Errors
    ///
    /// [`StoreError::Etcd`] if etcd doesn't respond. [`StoreError::Stopped`] if another daemon with this ID
    /// is running, or if etcd is missing changes that this daemon has acknowledged.
    pub fn open(parts: EtcdParts) -> Result<Self, StoreError> {
        let store = Self::new(parts);
        store.take_over()?;
        Ok(store)
    }

    fn new(parts: EtcdParts) -> Self {
        let EtcdParts { client, prefix, checkpoints, cipher, daemon, machine, place, marker } = parts;
        let keys = Arc::new(Keys::new(&prefix, &checkpoints, daemon));
        let checkpoint_id = rand::random();

        Self {
            client,
            cipher,
            state: Arc::new(State::new(Arc::clone(&keys), daemon)),
            checkpoint_key: keys.checkpoint(checkpoint_id),
            keys,
            daemon,
            machine,
            place,
            start_id: rand::random(),
            checkpoint_id,
            remote_logins: RemoteLogins::default(),
            watch: Mutex::default(),
            marker: Mutex::new(marker),
            operation_lock: Mutex::default(),
        }
    }

    fn transact(&self, transaction: Transaction) -> Result<TxnResponse, StoreError> {
        Ok(self.client.transact(&transaction)?)
    }

    /// Returns the store's revision according to `response`, which must have read the head record. Returns 0
    /// if that record doesn't exist, because the store has no commit yet.
    fn head_revision(&self, response: &TxnResponse) -> Result<Revision, StoreError> {
        let Some(record) = response.record(&self.keys.head) else { return Ok(0) };
        Ok(decode::<Head>(&record.value)?.revision)
    }

    /// Waits until `state` changes, or until `timeout` has passed. `seen_count` is the [`Signal::count`] from
    /// before the caller inspected the state, so a change since then ends the wait immediately.
    fn wait_for_signal(&self, seen_count: u64, timeout: Duration) {
        self.client.wait_for_signal(&self.state.signal, seen_count, timeout);
    }

    /// Sleeps for `delay`, but wakes up early if `state` changes.
    fn sleep(&self, delay: Duration) {
        self.wait_for_signal(self.state.signal.count(), delay);
    }
}

/// Returns the error for an operation whose transactions kept conflicting with those of other daemons.
fn contention_error() -> StoreError {
    StoreError::Etcd("other daemons keep it busy; nothing was changed".to_owned())
}

impl From<EtcdError> for StoreError {
    fn from(error: EtcdError) -> Self {
        Self::from(&error)
    }
}

impl From<&EtcdError> for StoreError {
    fn from(error: &EtcdError) -> Self {
        match error {
            EtcdError::Full => Self::EtcdFull,
            error => Self::Etcd(error.to_string()),
        }
    }
}

impl Store for EtcdStore {
    fn load(&self) -> Result<Snapshot, StoreError> {
        let _guard = self.operation_lock.lock();
        self.load_all()
    }

    fn commit(&self, base: Revision, changes: &[Vec<Write>]) -> Result<Revision, StoreError> {
        self.commit_changes(base, changes, base + changes.len() as u64)
    }

    fn copy(&self, base: Revision, writes: Vec<Write>, revision: Revision) -> Result<(), StoreError> {
        self.commit_changes(base, &[writes], revision).map(drop)
    }

    fn shared(&self) -> Option<&dyn SharedStore> {
        Some(self)
    }

    fn batch_limit(&self) -> BatchLimit {
        commits::TRANSACTION_LIMIT
    }
}
