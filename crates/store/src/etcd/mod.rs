//! The store in etcd, which the daemons of several machines use at once.
//!
//! - A commit is one transaction. It succeeds only if no other commit came between (`commits.rs`).
//! - A watch reports the commits of other daemons (`state.rs`).
//! - A commit returns when each daemon has it, or can't answer from an older state any more (`settling.rs`). To that end, each
//!   daemon asks etcd every second whether it has everything. If it gets no answer for [`CURRENT_FOR`], its nodes stop answering
//!   (`others.rs`).
//! - A logout waits only for the daemons that may serve its ticket (`guests.rs`).
//! - A daemon notices if etcd was restored from a snapshot, and stops the others (`history.rs`).
//!
//! `docs/guides/several-machines.md` has the limits of etcd that this respects.

mod acknowledged;
mod client;
mod commits;
mod discard;
mod heartbeat;
mod history;
mod keys;
mod large_commits;
mod load;
mod memory_etcd;
mod remote_logins;
mod state;
mod sync;

use std::fmt;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

pub use self::acknowledged::{Acknowledged, AcknowledgedFile, Memo};
pub use self::client::{
    EtcdClient, EtcdError, EtcdEvent, EtcdRecord, EtcdRevision, Operation, Signal, Transaction, TxnResponse,
    Watch, Watcher,
};
pub use self::history::KEPT_CHECKPOINTS;
pub use self::keys::KeyCipher;
use self::keys::Keys;
pub use self::memory_etcd::{EtcdContent, MemoryEtcd, MemoryMemo, PlainKeys};
use self::remote_logins::GuestList;
pub use self::remote_logins::{Guest, ProgramId};
use self::state::State;
use crate::{BatchLimit, Revision, Snapshot, Store, StoreError, Write};

/// How long a daemon may answer from its state after it last asked etcd whether that is current. An election in etcd takes about
/// two seconds.
pub const CURRENT_FOR: Duration = Duration::from_secs(5);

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

/// The part of a store that several daemons use. `load`, `commit` and [`Self::news`] are called by one thread at a time.
pub trait SharedStore: Send + Sync {
    /// Returns the id of this daemon.
    fn daemon(&self) -> DaemonId;

    /// Returns the host name of this machine.
    fn machine(&self) -> &str;

    /// Returns whether [`Self::news`] has something to return.
    fn has_news(&self) -> bool;

    /// Returns what other daemons have committed since the last `load`, `commit` or `news`.
    ///
    /// # Errors
    ///
    /// [`StoreError::Damaged`] if a record has a key that this store didn't write.
    fn news(&self) -> Result<News, StoreError>;

    /// Waits until there is something for [`Self::news`] or [`Self::pulse`] to do, for `limit` at most.
    fn wait(&self, limit: Duration);

    /// Waits until there is news of a revision, for `limit` at most.
    fn wait_for(&self, revision: Revision, limit: Duration);

    /// Records that the nodes of this daemon have all changes up to a revision.
    fn applied(&self, revision: Revision);

    /// Tells the others what this daemon has, and asks etcd whether that is everything, if it's time. `now` does it in any case.
    fn pulse(&self, now: bool);

    /// Compares this machine's clock with those of the others. To be called once, after the first [`Self::pulse`].
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if it differs by minutes.
    fn compare_clocks(&self) -> Result<(), StoreError>;

    /// Returns whether this daemon's state is certainly the committed one. Takes some 50 ns.
    fn is_current(&self) -> bool;

    /// Waits until every other daemon has a revision, or doesn't answer from an older state any more.
    fn settle(&self, revision: Revision);

    /// Makes the logouts of a program wait for this daemon. To be called before it serves a ticket that another daemon has issued.
    ///
    /// # Errors
    ///
    /// [`StoreError::Etcd`] if etcd doesn't answer.
    fn admit(&self, program: ProgramId) -> Result<Guest, StoreError>;

    /// As [`Self::settle`], for a revision with the logout of a program whose ticket `issuer` has issued. It doesn't wait long for
    /// other daemons that haven't admitted the program.
    fn settle_logout(&self, revision: Revision, program: ProgramId, issuer: DaemonId);

    /// Returns the other daemons.
    fn others(&self) -> Vec<OtherDaemon>;

    /// Returns whether this daemon does the work that one has to do for all. For a moment, two daemons can think so.
    fn leads(&self) -> bool {
        self.others().iter().all(|other| !other.is_reachable || other.id > self.daemon())
    }

    /// Sets the state of this daemon's nodes, for [`OtherDaemon::nodes`].
    fn set_nodes(&self, nodes: Vec<u8>);

    /// Leaves the cluster, so that nobody waits for this daemon. It no longer answers.
    fn leave(&self);

    /// Returns why this daemon must not go on until somebody intervenes.
    fn stopped(&self) -> Option<StoreError>;
}

/// What other daemons have committed.
#[derive(Debug)]
pub enum News {
    /// Their commits, in order.
    Commits(Vec<Commit>),
    /// Some commits are no longer known, so the caller must load everything.
    Reload,
}

/// A commit of another daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The revision after it.
    pub revision: Revision,
    /// The last write of each record.
    pub writes: Vec<Write>,
}

/// Another daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OtherDaemon {
    /// Its id.
    pub id: DaemonId,
    /// Whether it answers etcd.
    pub is_reachable: bool,
    /// What it set with [`SharedStore::set_nodes`].
    pub nodes: Vec<u8>,
}

/// The parts of a new [`EtcdStore`].
pub struct EtcdParts {
    /// The connection.
    pub client: Arc<dyn EtcdClient>,
    /// The beginning of all keys. No other cluster has one that begins so.
    pub prefix: Vec<u8>,
    /// The beginning of the checkpoints' keys. Whoever deletes the store must keep these, because they tell
    /// a deletion from a restored snapshot.
    pub checkpoints: Vec<u8>,
    /// Encrypts the keys of records.
    pub cipher: Arc<dyn KeyCipher>,
    /// This daemon.
    pub daemon: DaemonId,
    /// The host name of this machine.
    pub machine: String,
    /// The machine and the home directory. While a process has the same place, no other process has.
    pub place: Vec<u8>,
    /// Where the last acknowledged revision is noted.
    pub memo: Box<dyn Memo>,
}

/// A store in etcd.
pub struct EtcdStore {
    client: Arc<dyn EtcdClient>,
    cipher: Arc<dyn KeyCipher>,
    keys: Arc<Keys>,
    daemon: DaemonId,
    machine: String,
    place: Vec<u8>,
    /// Distinguishes this start of the daemon from others.
    start: [u8; 16],
    /// The name of this start's checkpoint, and its key.
    start_id: NonZeroU64,
    checkpoint: Vec<u8>,
    state: Arc<State>,
    guests: GuestList,
    watch: Mutex<Option<Watch>>,
    memo: Mutex<Box<dyn Memo>>,
    /// Locked while one thread commits or loads, because the steps of both rely on each other.
    turn: Mutex<()>,
}

impl EtcdStore {
    /// Opens a store. If another daemon with the same id may run, this waits for some seconds to see whether it does.
    ///
    /// # Errors
    ///
    /// [`StoreError::Etcd`] if etcd doesn't answer, [`StoreError::Stopped`] if another daemon with this id runs, or if etcd doesn't
    /// have what this daemon has acknowledged.
    pub fn open(parts: EtcdParts) -> Result<Self, StoreError> {
        let store = Self::new(parts);
        store.take_over()?;
        Ok(store)
    }

    fn new(parts: EtcdParts) -> Self {
        let EtcdParts { client, prefix, checkpoints, cipher, daemon, machine, place, memo } = parts;
        let keys = Arc::new(Keys::new(&prefix, &checkpoints, daemon));
        let start_id = rand::random();
        Self {
            client,
            cipher,
            state: Arc::new(State::new(Arc::clone(&keys), daemon)),
            checkpoint: keys.checkpoint(start_id),
            keys,
            daemon,
            machine,
            place,
            start: rand::random(),
            start_id,
            guests: GuestList::default(),
            watch: Mutex::default(),
            memo: Mutex::new(memo),
            turn: Mutex::default(),
        }
    }

    fn transact(&self, transaction: Transaction) -> Result<TxnResponse, StoreError> {
        self.client.transact(&transaction).map_err(|error| Self::unreachable(&error))
    }

    fn unreachable(error: &EtcdError) -> StoreError {
        error.into()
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
        let _turn = self.turn.lock();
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
        commits::BATCH
    }
}
