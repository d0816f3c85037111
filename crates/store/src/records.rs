//! Keeps a set of records in memory, consistent with a store that other daemons may also write to. A
//! *component* of the daemon, such as an emulated AWS API, defines the set by implementing [`RecordSet`].

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{MappedRwLockReadGuard, RwLock, RwLockReadGuard, RwLockUpgradableReadGuard};

use crate::{Commit, Events, Revision, SharedStore, Snapshot, Store, StoreError, Write};

/// How many times a change is attempted while it keeps conflicting with commits of other daemons.
const MAX_ATTEMPTS: usize = 100;
/// After a conflict, how long a change waits to receive the other daemon's commit before it is retried.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// The in-memory form of a component's records.
pub trait RecordSet: Sized {
    /// A change to one record.
    type Entry;
    /// The component's error type.
    type Error: From<RecordsError>;

    /// Returns a new, empty set, and leaves `self` unchanged. During a reload, the new set receives all
    /// records of the store, and then replaces `self`.
    fn emptied(&self) -> Self;

    /// Converts a change into the write that stores it.
    fn encode(entry: &Self::Entry) -> Write;

    /// Applies a change that this daemon has committed.
    ///
    /// # Errors
    ///
    /// After any error, [`Records`] reloads all records before the next change.
    fn apply(&mut self, entry: Self::Entry) -> Result<(), Self::Error>;

    /// Applies a write that was read from the store.
    ///
    /// # Errors
    ///
    /// After any error, [`Records`] reloads all records before the next change.
    fn receive(&mut self, write: Write) -> Result<(), Self::Error>;

    /// Called after writes from the store have been applied, and before other daemons learn that this daemon
    /// has applied them.
    fn caught_up(&self) {}
}

/// A record set that a backup can export from memory.
pub trait Exportable: RecordSet {
    /// Returns an entry for each record. This call blocks changes, so it should only clone references, and
    /// leave all other work to the iterator.
    fn entries(&self) -> impl Iterator<Item = Self::Entry> + use<Self>;
}

/// All records at one revision, in their stored form.
pub struct Export {
    /// The revision at which the records were exported.
    pub revision: Revision,
    /// The key and the value of each record, in any order.
    pub records: Box<dyn Iterator<Item = (Vec<u8>, Vec<u8>)>>,
}

impl From<Snapshot> for Export {
    fn from(Snapshot { revision, records }: Snapshot) -> Self {
        Self { revision, records: Box::new(records.into_iter()) }
    }
}

/// An error while reading or changing [`Records`].
#[derive(Clone, Debug, thiserror::Error)]
pub enum RecordsError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This version of the program can't read the record with this key.
    #[error("the record {0} can't be read: use the version of strongroom that wrote it, or a later one")]
    Unreadable(String),
    /// Every attempt conflicted with a commit of another daemon.
    #[error("other machines keep changing the records: retry the call")]
    Contended,
}

impl RecordsError {
    /// Creates the [`Self::Unreadable`] error for the record `key`.
    pub fn unreadable(key: &[u8]) -> Self {
        Self::Unreadable(String::from_utf8_lossy(key).into_owned())
    }
}

/// Records that are held both in memory and in a store. A change is applied to both or to neither.
///
/// If the store is shared, this type also applies other daemons' commits, retries changes that conflict with
/// those commits, and reports to the other daemons which revision this daemon has applied.
pub struct Records<S> {
    store: Arc<dyn Store>,
    /// A change holds the upgradable lock while it commits, and upgrades it only to apply the result. So
    /// changes are serialized, but readers never wait for the disk.
    memory: RwLock<Memory<S>>,
}

struct Memory<S> {
    set: S,
    revision: Revision,
    /// Whether `set` may be incomplete, because it isn't loaded yet or a write couldn't be applied.
    must_load: bool,
}

/// One attempt at a change. It dereferences to the record set, which no other thread can change meanwhile.
pub struct Attempt<'a, S> {
    store: &'a dyn Store,
    memory: RwLockUpgradableReadGuard<'a, Memory<S>>,
    has_committed: bool,
    /// If this attempt has conflicted with another daemon's commit, the revision of that commit.
    conflict: Option<Revision>,
}

impl<S: RecordSet> Records<S> {
    /// Wraps `store` without reading it. The first change or [`Self::catch_up`] loads the records.
    pub fn new(store: Arc<dyn Store>, empty: S) -> Self {
        Self { store, memory: RwLock::new(Memory { set: empty, revision: 0, must_load: true }) }
    }

    /// Loads the records of a store, which may be empty.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::catch_up`].
    pub fn open(store: Arc<dyn Store>, empty: S) -> Result<Self, S::Error> {
        let records = Self::new(store, empty);
        records.catch_up()?;
        Ok(records)
    }

    /// Locks the records for reading. A thread that holds this lock must not start a change.
    pub fn read(&self) -> MappedRwLockReadGuard<'_, S> {
        RwLockReadGuard::map(self.memory.read(), |memory| &memory.set)
    }

    /// Returns the underlying store.
    pub fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// Returns the revision of the records in memory.
    pub fn revision(&self) -> Revision {
        self.memory.read().revision
    }

    /// Returns the interface for coordinating with other daemons, or `None` if the store isn't shared.
    pub fn shared(&self) -> Option<&dyn SharedStore> {
        self.store.shared()
    }

    /// Returns whether this daemon is the leader, which runs the tasks that only one daemon should run.
    pub fn leads(&self) -> bool {
        self.shared().is_none_or(SharedStore::leads)
    }

    /// Checks that the records in memory include every commit that another daemon has acknowledged.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if an operator must intervene, or [`StoreError::Etcd`] if etcd is unreachable.
    pub fn check_current(&self) -> Result<(), StoreError> {
        let Some(shared) = self.shared() else { return Ok(()) };
        if shared.is_current() {
            return Ok(());
        }

        let unreachable = "this machine can't reach it: retry the call, or use another machine";
        Err(shared.stopped().unwrap_or_else(|| StoreError::Etcd(unreachable.to_owned())))
    }

    /// Applies the commits of other daemons, and loads the store if necessary. Returns whether there was
    /// anything to apply or load.
    ///
    /// # Errors
    ///
    /// Any error of [`Store::load`] or [`RecordSet::receive`].
    pub fn catch_up(&self) -> Result<bool, S::Error> {
        self.start_attempt().catch_up()
    }

    /// Calls `plan`, which inspects the latest records and may commit changes. Then waits until all daemons
    /// have applied those changes, and returns the result of `plan`.
    ///
    /// If a commit conflicts with another daemon's, the result is dropped and `plan` is called again. Earlier
    /// commits of the dropped attempt stay in effect. The caller must not hold a lock that
    /// [`RecordSet::receive`] or [`RecordSet::caught_up`] needs.
    ///
    /// # Errors
    ///
    /// Any error of [`Self::catch_up`], or [`RecordsError::Contended`].
    pub fn change<T>(&self, plan: impl FnMut(&mut Attempt<'_, S>) -> T) -> Result<T, S::Error> {
        let (result, has_committed) = self.run_with_retries(plan)?;
        if has_committed {
            self.sync();
        }
        Ok(result)
    }

    /// Like [`Self::change`], but `plan` only returns the entries, which are then written in a single commit.
    ///
    /// # Errors
    ///
    /// Any error of [`Self::change`] or [`Attempt::commit`]. An error of `plan` is returned as the inner
    /// error.
    pub fn change_once<T, E>(
        &self,
        mut plan: impl FnMut(&S) -> Result<(Vec<S::Entry>, T), E>,
    ) -> Result<Result<T, E>, S::Error> {
        self.change(|records| match plan(records) {
            Ok((entries, result)) => records.commit(entries).map(|()| Ok(result)),
            Err(error) => Ok(Err(error)),
        })?
    }

    /// Like [`Self::change`], but doesn't wait for other daemons. The thread of a
    /// [`StoreFollower`](crate::StoreFollower) must use this method. Other daemons wait for that thread, so
    /// two such threads could otherwise wait for each other.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::change`].
    pub fn change_unsynced<T>(&self, plan: impl FnMut(&mut Attempt<'_, S>) -> T) -> Result<T, S::Error> {
        self.run_with_retries(plan).map(|(result, _)| result)
    }

    /// Waits until no other daemon can serve records that are older than this daemon's.
    pub fn sync(&self) {
        if let Some(shared) = self.shared() {
            shared.sync(self.revision());
        }
    }

    /// Calls `plan` until an attempt ends without a conflict. Returns the result of that attempt, and whether
    /// any of the attempts has committed.
    fn run_with_retries<T>(
        &self,
        mut plan: impl FnMut(&mut Attempt<'_, S>) -> T,
    ) -> Result<(T, bool), S::Error> {
        let mut has_committed = false;
        for _ in 0..MAX_ATTEMPTS {
            let mut attempt = self.start_attempt();
            attempt.catch_up()?;
            let result = plan(&mut attempt);
            has_committed |= attempt.has_committed;

            let Some((revision, shared)) = attempt.conflict.zip(self.shared()) else {
                return Ok((result, has_committed));
            };

            // Release the lock, and wait for the conflicting commit to arrive. The next attempt applies it.
            drop(attempt);
            shared.wait_for(revision, CATCH_UP_TIMEOUT);
        }
        Err(RecordsError::Contended.into())
    }

    fn start_attempt(&self) -> Attempt<'_, S> {
        let memory = self.memory.upgradable_read();
        Attempt { store: &*self.store, memory, has_committed: false, conflict: None }
    }
}

impl<S: Exportable + 'static> Records<S> {
    /// Returns the latest records for a backup. The iterator encodes them lazily, so it doesn't block
    /// changes.
    ///
    /// # Errors
    ///
    /// The same as for [`Self::catch_up`].
    pub fn export(&self) -> Result<Export, S::Error> {
        let mut attempt = self.start_attempt();
        attempt.catch_up()?;

        let writes = attempt.entries().map(|entry| S::encode(&entry));
        let records = writes.filter_map(|Write { key, value }| Some((key, value?)));
        Ok(Export { revision: attempt.memory.revision, records: Box::new(records) })
    }
}

impl<S: RecordSet> Attempt<'_, S> {
    /// Writes `entries` to the store in one commit, and applies them in memory.
    ///
    /// # Errors
    ///
    /// Any error of [`Store::commit`] or [`RecordSet::apply`].
    pub fn commit(&mut self, entries: Vec<S::Entry>) -> Result<(), S::Error> {
        if entries.is_empty() {
            return Ok(());
        }

        let revision = self.write_to_store(&entries).map_err(RecordsError::Store)?;
        self.has_committed = true;

        self.memory.with_upgraded(|memory| {
            memory.revision = revision;
            let result = entries.into_iter().try_for_each(|entry| memory.set.apply(entry));
            memory.must_load |= result.is_err();
            result
        })?;
        self.report_applied();
        Ok(())
    }

    /// Returns whether this attempt has conflicted with another daemon's commit. The attempt's result will
    /// then be dropped, so its errors aren't worth logging.
    pub const fn has_lost(&self) -> bool {
        self.conflict.is_some()
    }

    /// Returns the interface for coordinating with other daemons, or `None` if the store isn't shared.
    pub fn shared(&self) -> Option<&dyn SharedStore> {
        self.store.shared()
    }

    /// Commits `entries` to the store. After one conflict, all further commits of this attempt fail too.
    fn write_to_store(&mut self, entries: &[S::Entry]) -> Result<Revision, StoreError> {
        let base = self.memory.revision;
        if let Some(revision) = self.conflict {
            return Err(StoreError::Conflict { base, revision });
        }

        let result = self.store.commit(base, &[entries.iter().map(S::encode).collect()]);
        if let Err(StoreError::Conflict { revision, .. }) = result
            && self.store.shared().is_some()
        {
            self.conflict = Some(revision);
        }
        result
    }

    /// Brings the records in memory up to date. Returns whether there was anything to apply or load.
    fn catch_up(&mut self) -> Result<bool, S::Error> {
        let events = if self.memory.must_load {
            Ok(Events::Reload)
        } else if let Some(shared) = self.store.shared()
            && shared.has_events()
        {
            shared.take_events()
        } else {
            self.report_applied();
            return Ok(false);
        };

        let result = match events {
            Ok(Events::Commits(commits)) => self.receive(commits),
            Ok(Events::Reload) => self.load(),
            Err(error) => Err(RecordsError::Store(error).into()),
        };

        // After a failure, reload everything next time, because the store returns each commit only once.
        self.memory.with_upgraded(|memory| memory.must_load = result.is_err());
        result?;

        self.memory.set.caught_up();
        self.report_applied();
        Ok(true)
    }

    fn receive(&mut self, commits: Vec<Commit>) -> Result<(), S::Error> {
        self.memory.with_upgraded(|memory| {
            for Commit { revision, writes } in commits {
                for write in writes {
                    memory.set.receive(write)?;
                }
                memory.revision = revision;
            }
            Ok(())
        })
    }

    fn load(&mut self) -> Result<(), S::Error> {
        let snapshot = self.store.load().map_err(RecordsError::Store)?;
        let mut set = self.memory.set.emptied();
        for (key, value) in snapshot.records {
            set.receive(Write { key, value: Some(value) })?;
        }

        self.memory.with_upgraded(|memory| {
            memory.set = set;
            memory.revision = snapshot.revision;
        });
        Ok(())
    }

    /// Reports the applied revision to a shared store, unless the records in memory are incomplete.
    fn report_applied(&self) {
        if let Some(shared) = self.store.shared()
            && !self.memory.must_load
        {
            shared.set_applied(self.memory.revision);
        }
    }
}

impl<S> Deref for Attempt<'_, S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.memory.set
    }
}
