//! Records that a component has both in memory and in a store, which other daemons may share.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{MappedRwLockReadGuard, RwLock, RwLockReadGuard, RwLockUpgradableReadGuard};

use crate::{Commit, News, Revision, SharedStore, Snapshot, Store, StoreError, Write};

/// How often a change is decided if other daemons are faster.
const ATTEMPTS: usize = 100;
/// How long a change waits for the commit that was faster than its own.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);

/// A component's records in memory.
pub trait RecordSet: Sized {
    /// A change of one record.
    type Entry;
    /// The component's error.
    type Error: From<RecordsError>;

    /// Returns a set without records. It receives all records of the store, and then replaces this one.
    fn emptied(&self) -> Self;

    /// Returns the stored form of a change.
    fn encode(entry: &Self::Entry) -> Write;

    /// Applies a change that this daemon has committed.
    ///
    /// # Errors
    ///
    /// After any error, [`Records`] loads everything again before the next change.
    fn apply(&mut self, entry: Self::Entry) -> Result<(), Self::Error>;

    /// Applies a write that comes from the store.
    ///
    /// # Errors
    ///
    /// As [`Self::apply`].
    fn receive(&mut self, write: Write) -> Result<(), Self::Error>;

    /// Reacts to writes from the store, after all are applied and before other daemons learn that.
    fn caught_up(&self) {}
}

/// Records that a backup takes from memory.
pub trait Exportable: RecordSet {
    /// Returns an entry for each record. Changes wait during this call, so it should only clone references,
    /// and leave the rest to the iterator.
    fn entries(&self) -> impl Iterator<Item = Self::Entry> + use<Self>;
}

/// All records of one revision, as they are stored.
pub struct Export {
    /// The revision.
    pub revision: Revision,
    /// The key and the value of each record, in any order.
    pub records: Box<dyn Iterator<Item = (Vec<u8>, Vec<u8>)>>,
}

impl From<Snapshot> for Export {
    fn from(Snapshot { revision, records }: Snapshot) -> Self {
        Self { revision, records: Box::new(records.into_iter()) }
    }
}

/// Why records can't be read or changed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum RecordsError {
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This version of the program can't read the record with this key.
    #[error("the record {0} can't be read: use the version of strongroom that wrote it, or a later one")]
    Unreadable(String),
    /// Other daemons were faster in every attempt.
    #[error("other machines keep changing the records: retry the call")]
    Contended,
}

impl RecordsError {
    /// Creates the error for the record with a key.
    pub fn unreadable(key: &[u8]) -> Self {
        Self::Unreadable(String::from_utf8_lossy(key).into_owned())
    }
}

/// Records in memory and in a store. A change is in both or in neither.
///
/// This type alone follows other daemons, repeats a change that lost against theirs, and tells them what this daemon has.
pub struct Records<S> {
    store: Arc<dyn Store>,
    /// A change holds the upgradable lock, so changes wait for each other and readers don't wait for the disk.
    memory: RwLock<Memory<S>>,
}

struct Memory<S> {
    set: S,
    revision: Revision,
    /// Whether `set` may lack records, because it isn't loaded yet or a write couldn't be applied.
    must_load: bool,
}

/// One attempt at a change. It dereferences to the records, which nobody else changes meanwhile.
pub struct Attempt<'a, S> {
    store: &'a dyn Store,
    memory: RwLockUpgradableReadGuard<'a, Memory<S>>,
    has_committed: bool,
    /// The revision of another daemon's commit that was faster.
    lost_to: Option<Revision>,
}

impl<S: RecordSet> Records<S> {
    /// Creates records that are loaded by the first change or [`Self::catch_up`].
    pub fn new(store: Arc<dyn Store>, empty: S) -> Self {
        Self { store, memory: RwLock::new(Memory { set: empty, revision: 0, must_load: true }) }
    }

    /// Loads the records of a store, which may be empty.
    ///
    /// # Errors
    ///
    /// As [`Self::catch_up`].
    pub fn open(store: Arc<dyn Store>, empty: S) -> Result<Self, S::Error> {
        let records = Self::new(store, empty);
        records.catch_up()?;
        Ok(records)
    }

    /// Locks the records for reading. A thread that holds the lock must not begin a change.
    pub fn read(&self) -> MappedRwLockReadGuard<'_, S> {
        RwLockReadGuard::map(self.memory.read(), |memory| &memory.set)
    }

    /// Returns the store.
    pub fn store(&self) -> &Arc<dyn Store> {
        &self.store
    }

    /// Returns the number of changes that the records in memory have.
    pub fn revision(&self) -> Revision {
        self.memory.read().revision
    }

    /// Returns the store's part for several daemons; `None` if only this daemon uses it.
    pub fn shared(&self) -> Option<&dyn SharedStore> {
        self.store.shared()
    }

    /// Returns whether this daemon does the work that one has to do for all.
    pub fn leads(&self) -> bool {
        self.shared().is_none_or(SharedStore::leads)
    }

    /// Checks that no other daemon can have changed the records without this one knowing it.
    ///
    /// # Errors
    ///
    /// [`StoreError::Stopped`] if somebody must intervene; [`StoreError::Etcd`] if etcd doesn't answer now.
    pub fn check_current(&self) -> Result<(), StoreError> {
        let Some(shared) = self.shared().filter(|shared| !shared.is_current()) else { return Ok(()) };
        let unreachable = "this machine can't reach it: retry the call, or use another machine";
        Err(shared.stopped().unwrap_or_else(|| StoreError::Etcd(unreachable.to_owned())))
    }

    /// Applies what other daemons have committed. Returns whether there was anything.
    ///
    /// # Errors
    ///
    /// Those of [`Store::load`] and [`RecordSet::receive`].
    pub fn catch_up(&self) -> Result<bool, S::Error> {
        self.begin().catch_up()
    }

    /// Calls `plan` with the newest records, and returns its result when all daemons have what it has committed.
    ///
    /// If another daemon was faster, this drops the result and calls `plan` again. Earlier commits of that attempt stay.
    /// Call this without a lock that [`RecordSet::receive`] or [`RecordSet::caught_up`] needs.
    ///
    /// # Errors
    ///
    /// Those of [`Self::catch_up`], and [`RecordsError::Contended`].
    pub fn change<T>(&self, plan: impl FnMut(&mut Attempt<'_, S>) -> T) -> Result<T, S::Error> {
        let (result, has_committed) = self.attempt(plan)?;
        if has_committed {
            self.settle();
        }
        Ok(result)
    }

    /// Changes records as [`Self::change`] does, by one commit of the entries that `plan` returns with its result.
    ///
    /// # Errors
    ///
    /// Those of [`Self::change`] and [`Attempt::commit`]. A refusal by `plan` is the inner error.
    pub fn change_once<T, E>(
        &self,
        mut plan: impl FnMut(&S) -> Result<(Vec<S::Entry>, T), E>,
    ) -> Result<Result<T, E>, S::Error> {
        self.change(|records| match plan(records) {
            Ok((entries, result)) => records.commit(entries).map(|()| Ok(result)),
            Err(refusal) => Ok(Err(refusal)),
        })?
    }

    /// Changes records as [`Self::change`] does, but doesn't wait for other daemons. The thread of a
    /// [`StoreFollower`](crate::StoreFollower) must use this, because they wait for that thread.
    ///
    /// # Errors
    ///
    /// As [`Self::change`].
    pub fn change_unsettled<T>(&self, plan: impl FnMut(&mut Attempt<'_, S>) -> T) -> Result<T, S::Error> {
        self.attempt(plan).map(|(result, _)| result)
    }

    /// Waits until no other daemon answers from older records than this one has.
    pub fn settle(&self) {
        if let Some(shared) = self.shared() {
            shared.settle(self.revision());
        }
    }

    /// Returns the result of the attempt that didn't lose, and whether any attempt has committed.
    fn attempt<T>(&self, mut plan: impl FnMut(&mut Attempt<'_, S>) -> T) -> Result<(T, bool), S::Error> {
        let mut has_committed = false;
        for _ in 0..ATTEMPTS {
            let mut attempt = self.begin();
            attempt.catch_up()?;
            let result = plan(&mut attempt);
            has_committed |= attempt.has_committed;
            let Some((revision, shared)) = attempt.lost_to.zip(self.shared()) else {
                return Ok((result, has_committed));
            };
            drop(attempt);
            shared.wait_for(revision, CATCH_UP_TIMEOUT);
        }
        Err(RecordsError::Contended.into())
    }

    fn begin(&self) -> Attempt<'_, S> {
        let memory = self.memory.upgradable_read();
        Attempt { store: &*self.store, memory, has_committed: false, lost_to: None }
    }
}

impl<S: Exportable + 'static> Records<S> {
    /// Returns the newest records for a backup. They are encoded one by one, while changes go on.
    ///
    /// # Errors
    ///
    /// As [`Self::catch_up`].
    pub fn export(&self) -> Result<Export, S::Error> {
        let mut attempt = self.begin();
        attempt.catch_up()?;
        let writes = attempt.entries().map(|entry| S::encode(&entry));
        let records = writes.filter_map(|Write { key, value }| Some((key, value?)));
        Ok(Export { revision: attempt.memory.revision, records: Box::new(records) })
    }
}

impl<S: RecordSet> Attempt<'_, S> {
    /// Makes changes by one commit, and applies them.
    ///
    /// # Errors
    ///
    /// Those of [`Store::commit`] and [`RecordSet::apply`].
    pub fn commit(&mut self, entries: Vec<S::Entry>) -> Result<(), S::Error> {
        if entries.is_empty() {
            return Ok(());
        }
        let base = self.memory.revision;
        let committed = match self.lost_to {
            Some(revision) => Err(StoreError::Conflict { base, revision }),
            None => self.store.commit(base, &[entries.iter().map(S::encode).collect()]),
        };
        if let (Err(StoreError::Conflict { revision, .. }), Some(_)) = (&committed, self.store.shared()) {
            self.lost_to = Some(*revision);
        }
        let revision = committed.map_err(RecordsError::Store)?;
        self.has_committed = true;
        self.memory.with_upgraded(|memory| {
            memory.revision = revision;
            let applied = entries.into_iter().try_for_each(|entry| memory.set.apply(entry));
            memory.must_load |= applied.is_err();
            applied
        })?;
        self.note_applied();
        Ok(())
    }

    /// Returns whether another daemon was faster. The attempt's result is then dropped, so its errors aren't worth logging.
    pub const fn has_lost(&self) -> bool {
        self.lost_to.is_some()
    }

    /// Returns the store's part for several daemons; `None` if only this daemon uses it.
    pub fn shared(&self) -> Option<&dyn SharedStore> {
        self.store.shared()
    }

    fn catch_up(&mut self) -> Result<bool, S::Error> {
        let news = if self.memory.must_load {
            Some(Ok(News::Reload))
        } else {
            self.store.shared().filter(|shared| shared.has_news()).map(SharedStore::news)
        };
        let has_news = news.is_some();
        if let Some(news) = news {
            // The store gives each commit once, so what fails from here on is lost.
            let received = match news {
                Ok(News::Commits(commits)) => self.receive(commits),
                Ok(News::Reload) => self.load(),
                Err(error) => Err(RecordsError::Store(error).into()),
            };
            self.memory.with_upgraded(|memory| memory.must_load = received.is_err());
            received?;
            self.memory.set.caught_up();
        }
        self.note_applied();
        Ok(has_news)
    }

    fn receive(&mut self, commits: Vec<Commit>) -> Result<(), S::Error> {
        self.memory.with_upgraded(|memory| {
            for Commit { revision, writes } in commits {
                writes.into_iter().try_for_each(|write| memory.set.receive(write))?;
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
        self.memory.with_upgraded(|memory| (memory.set, memory.revision) = (set, snapshot.revision));
        Ok(())
    }

    fn note_applied(&self) {
        if let Some(shared) = self.store.shared().filter(|_| !self.memory.must_load) {
            shared.applied(self.memory.revision);
        }
    }
}

impl<S> Deref for Attempt<'_, S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.memory.set
    }
}
