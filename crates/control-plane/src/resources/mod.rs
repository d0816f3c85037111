//! The clusters, HSMs and backups of all accounts and regions, as the AWS API shows them.
//!
//! [`ResourceManager`] answers the API's operations. Most change only records in a store, by one commit, and return. A
//! background thread ([`ResourceManager::run`]) then has a [`DataPlane`] make and remove nodes. A state that ends by itself is
//! stored with the time of its end, so it also ends after a restart.

mod backups;
mod clusters;
mod config;
mod copies;
mod creation;
mod data_plane;
mod hsms;
mod machines;
mod names;
mod network;
mod pages;
mod policies;
mod policy;
mod reconcile;
mod records;
mod resource_store;
mod stored;
mod tags;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod views;
mod work;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use strongroom_aws::{Caller, Exception};
use strongroom_store::{Store, StoreError, check_current, settle, wait_for_other};

use crate::errors;
use crate::shapes::Timestamp;
use resource_store::ResourceStore;
use work::{Retries, Work};

pub use config::{LimitError, ResourceConfig};
pub use data_plane::{BackupTrigger, DataPlane, DataPlaneError, Image, Kind, Origin, PlacedNode};
pub use strongroom_aws::{Clock, SystemClock};

/// How often [`ResourceManager::run`] looks for changes in the clusters, such as an activation.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often a call is tried if other machines are faster.
const ATTEMPTS: usize = 100;

/// Clusters, HSMs and backups of all accounts and regions.
///
/// Each operation is a method in the file of its subject. Its input has been checked against the API's model, and its change is
/// durable when it returns `Ok`.
pub struct ResourceManager {
    config: ResourceConfig,
    plane: Arc<dyn DataPlane>,
    clock: Arc<dyn Clock>,
    store: Arc<dyn Store>,
    state: Mutex<State>,
    /// Held while work is carried out, so that two threads don't make the same node. Taken before `state`.
    worker: Mutex<()>,
    /// Signals new work, and the end.
    woken: Condvar,
}

/// The state that one call at a time reads and changes. No thread locks it while it makes or removes a node, or
/// copies a backup.
struct State {
    resource_store: ResourceStore,
    retries: Retries,
    /// The id of the HSM or cluster that is worked on.
    working_on: Option<String>,
    /// When expired backups were last looked for.
    swept: Option<Timestamp>,
    /// The ids of the clusters for which a backup is being copied.
    seeding: BTreeSet<String>,
    /// The ids of the images that have the tags they are to have.
    known_images: BTreeSet<String>,
    is_closed: bool,
}

/// Why [`ResourceManager::open`] failed.
#[derive(Debug, thiserror::Error)]
pub enum ResourceError {
    /// The store can't be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This version of the program can't read a record.
    #[error("the record {0} can't be read: use the version of strongroom that wrote it, or a later one")]
    Record(String),
}

impl ResourceManager {
    /// Reads the records of a store, which may be empty. Work that was interrupted goes on with [`Self::run`].
    ///
    /// # Errors
    ///
    /// [`ResourceError`].
    pub fn open(
        store: Arc<dyn Store>,
        plane: Arc<dyn DataPlane>,
        clock: Arc<dyn Clock>,
        config: ResourceConfig,
    ) -> Result<Self, ResourceError> {
        let mut resource_store = ResourceStore::open(Arc::clone(&store))?;
        resource_store.adopt_hsms()?;
        let governed: Vec<_> = resource_store.clusters.keys().cloned().collect();
        plane.govern(&governed);
        let state = State {
            resource_store,
            retries: Retries::default(),
            working_on: None,
            swept: None,
            seeding: BTreeSet::new(),
            known_images: plane.images().into_iter().map(|image| image.id).collect(),
            is_closed: false,
        };
        let (worker, woken) = Default::default();
        Ok(Self { config, plane, clock, store, state: Mutex::new(state), worker, woken })
    }

    /// Brings everything up to date, and makes and removes nodes, until [`Self::close`] is called.
    pub fn run(&self) {
        loop {
            self.reconcile();
            let mut state = self.state.lock();
            if state.is_closed {
                return;
            }
            if self.next_work(&state, self.clock.now()).is_none() {
                self.woken.wait_for(&mut state, LOOK_EVERY);
            }
        }
    }

    /// Ends [`Self::run`] after the piece of work that it's at. The rest is done after the next start.
    pub fn close(&self) {
        self.state.lock().is_closed = true;
        self.woken.notify_all();
    }

    /// Applies what other machines have changed, if the records are in etcd.
    ///
    /// # Errors
    ///
    /// [`ResourceError`].
    pub fn catch_up(&self) -> Result<(), ResourceError> {
        if self.apply_news(&mut self.state.lock())? {
            self.woken.notify_all();
        }
        Ok(())
    }

    /// Brings the records up to date, and carries out the work that they ask for. Other calls are answered meanwhile.
    pub fn reconcile(&self) {
        let _worker = self.worker.lock();
        while let Some(work) = self.begin_work() {
            let result = self.carry_out(&work);
            let recorded = self.up_to_date(|state, now| {
                state.working_on = None;
                self.finish(state, &work, result.clone(), now);
                Ok(())
            });
            if recorded.is_err() {
                let mut state = self.state.lock();
                state.working_on = None;
                state.retries.put_off(work.id(), self.clock.now());
            }
        }
    }

    fn begin_work(&self) -> Option<Work> {
        let begun = self.up_to_date(|state, now| {
            let work = self.next_work(state, now).filter(|_| !state.is_closed);
            state.working_on = work.as_ref().map(|work| work.id().to_owned());
            Ok(work)
        });
        // The next round tries again.
        begun.ok().flatten()
    }

    /// Calls `act` with records that are up to date.
    fn with<T>(
        &self,
        caller: &Caller,
        mut act: impl FnMut(&mut State, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        self.config.check_region(&caller.region)?;
        self.up_to_date(|state, now| {
            let result = act(state, now);
            if self.next_work(state, now).is_some() {
                self.woken.notify_all();
            }
            result
        })
    }

    /// Calls `act` with records that are up to date. If another machine changes them at the same time, this calls it again.
    fn up_to_date<T>(
        &self,
        mut act: impl FnMut(&mut State, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        for _ in 0..ATTEMPTS {
            let mut state = self.state.lock();
            self.apply_news(&mut state).map_err(|error| errors::internal(error.to_string()))?;
            check_current(&*self.store).map_err(|error| errors::internal(error.to_string()))?;
            let before = state.resource_store.revision();
            let now = self.clock.now();
            self.advance(&mut state, now);
            let conflict = state.resource_store.take_conflict();
            let result = if conflict.is_none() { Some(act(&mut state, now)) } else { None };
            let conflict = conflict.or_else(|| state.resource_store.take_conflict());
            let revision = state.resource_store.revision();
            drop(state);
            match (result, conflict) {
                (Some(result), None) => {
                    if revision != before {
                        settle(&*self.store, revision);
                    }
                    return result;
                }
                (_, other) => wait_for_other(&*self.store, other.unwrap_or(revision)),
            }
        }
        Err(errors::internal("other machines change the records all the time: repeat the call"))
    }

    /// Applies what other machines have changed. Returns whether there was anything.
    fn apply_news(&self, state: &mut State) -> Result<bool, ResourceError> {
        let has_changed = state.resource_store.catch_up()?;
        if has_changed {
            let governed: Vec<_> = state.resource_store.clusters.keys().cloned().collect();
            self.plane.govern(&governed);
        }
        Ok(has_changed)
    }

    /// Returns the end of a state that begins at `begin`.
    fn end_of(&self, begin: Timestamp) -> Timestamp {
        begin.plus_seconds(i64::from(self.config.transition_delay_seconds))
    }
}

impl From<DataPlaneError> for Exception {
    fn from(error: DataPlaneError) -> Self {
        match error {
            DataPlaneError::Refused(message) => errors::invalid(message),
            DataPlaneError::Failed(message) => {
                tracing::error!("a call of the AWS API failed: {message}");
                errors::internal(message)
            }
        }
    }
}
