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
use strongroom_store::{Records, RecordsError, Store};

use crate::errors;
use crate::shapes::Timestamp;
use stored::{Attempt, Resources};
use work::{Retries, Work};

pub use config::{LimitError, ResourceConfig};
pub use data_plane::{DataPlane, DataPlaneError, PlacedNode};
pub use strongroom_aws::{Clock, SystemClock};

/// How often [`ResourceManager::run`] looks for changes in the clusters, such as an activation.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Clusters, HSMs and backups of all accounts and regions.
///
/// Each operation is a method in the file of its subject. Its input has been checked against the API's model, and its change is
/// durable when it returns `Ok`.
pub struct ResourceManager {
    config: ResourceConfig,
    plane: Arc<dyn DataPlane>,
    clock: Arc<dyn Clock>,
    records: Records<Resources>,
    /// Taken after `records`, and never held during a commit.
    progress: Mutex<Progress>,
    /// Held while work is carried out, so that two threads don't make the same node. Taken before `records`.
    worker: Mutex<()>,
    /// Signals new work, and the end. It belongs to `progress`.
    woken: Condvar,
}

/// What this machine is doing and has done, which isn't stored.
#[derive(Default)]
struct Progress {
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

impl ResourceManager {
    /// Reads the records of a store, which may be empty. Work that was interrupted goes on with [`Self::run`].
    ///
    /// # Errors
    ///
    /// [`RecordsError`].
    pub fn open(
        store: Arc<dyn Store>,
        plane: Arc<dyn DataPlane>,
        clock: Arc<dyn Clock>,
        config: ResourceConfig,
    ) -> Result<Self, RecordsError> {
        let records = Records::open(store, Resources::new(&plane))?;
        let known_images = plane.images().into_iter().map(|image| image.id).collect();
        let progress = Mutex::new(Progress { known_images, ..Progress::default() });
        let (worker, woken) = Default::default();
        let manager = Self { config, plane, clock, records, progress, worker, woken };
        manager.adopt_hsms()?;
        Ok(manager)
    }

    /// Brings everything up to date, and makes and removes nodes, until [`Self::close`] is called.
    pub fn run(&self) {
        loop {
            self.reconcile();
            let resources = self.records.read();
            let mut progress = self.progress.lock();
            if progress.is_closed {
                return;
            }
            if self.next_work(&resources, &progress, self.clock.now()).is_none() {
                drop(resources);
                self.woken.wait_for(&mut progress, LOOK_EVERY);
            }
        }
    }

    /// Ends [`Self::run`] after the piece of work that it's at. The rest is done after the next start.
    pub fn close(&self) {
        self.progress.lock().is_closed = true;
        self.woken.notify_all();
    }

    /// Applies what other machines have changed, if the records are in etcd.
    ///
    /// # Errors
    ///
    /// [`RecordsError`].
    pub fn catch_up(&self) -> Result<(), RecordsError> {
        if self.records.catch_up()? {
            // Without the lock, `run` could miss the signal just before it waits.
            let _progress = self.progress.lock();
            self.woken.notify_all();
        }
        Ok(())
    }

    /// Brings the records up to date, and carries out the work that they ask for. Other calls are answered meanwhile.
    pub fn reconcile(&self) {
        let _worker = self.worker.lock();
        while let Some(work) = self.begin_work() {
            let result = self.carry_out(&work);
            let recorded = self.change(|resources, now| {
                self.progress.lock().working_on = None;
                self.finish(resources, &work, result.clone(), now);
                Ok(())
            });
            if recorded.is_err() {
                let mut progress = self.progress.lock();
                progress.working_on = None;
                progress.retries.put_off(work.id(), self.clock.now());
            }
        }
    }

    fn begin_work(&self) -> Option<Work> {
        let begun = self.change(|resources, now| {
            let mut progress = self.progress.lock();
            let work = self.next_work(resources, &progress, now).filter(|_| !progress.is_closed);
            progress.working_on = work.as_ref().map(|work| work.id().to_owned());
            Ok(work)
        });
        // The next round tries again.
        begun.ok().flatten()
    }

    /// Carries out a step of a call as [`Self::change`] does, and wakes [`Self::run`] if there is work.
    fn with<T>(
        &self,
        caller: &Caller,
        mut act: impl FnMut(&mut Attempt<'_>, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        self.config.check_region(&caller.region)?;
        self.change(|resources, now| {
            let result = act(resources, now);
            if self.next_work(resources, &self.progress.lock(), now).is_some() {
                self.woken.notify_all();
            }
            result
        })
    }

    /// Makes the changes that are due, and calls `act`. If another machine was faster, [`Records::change`] repeats both.
    ///
    /// Other calls wait meanwhile, so `act` must not make or remove a node, or copy a backup.
    fn change<T>(
        &self,
        mut act: impl FnMut(&mut Attempt<'_>, Timestamp) -> Result<T, Exception>,
    ) -> Result<T, Exception> {
        let changed = self.records.change(|resources| {
            self.records.check_current().map_err(|error| errors::internal(error.to_string()))?;
            let now = self.clock.now();
            self.advance(resources, now);
            if resources.has_lost() {
                // `act` can change the data plane, so it must not decide by stale records. No caller sees this error.
                return Err(errors::internal("another machine was faster"));
            }
            act(resources, now)
        });
        changed.map_err(|error| errors::internal(error.to_string()))?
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
