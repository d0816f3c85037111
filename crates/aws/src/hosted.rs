//! The interface between the daemon and a service that keeps records.

use std::sync::Arc;
use std::time::Duration;

use strongroom_store::{RecordsError, Snapshot, Store};

use crate::{Exception, Service, ServiceTrouble, Worker};

/// All that the daemon knows of a service. [`Service`] has its calls; this adds its records, its background
/// work, and what can be wrong with it.
pub trait HostedService: Service {
    /// Returns the store with the service's records.
    fn store(&self) -> &Arc<dyn Store>;

    /// Returns all records as of one revision, for a backup.
    fn snapshot(&self) -> Result<Snapshot, RecordsError>;

    /// Applies what other machines have changed in the store, if it's in etcd.
    fn catch_up(&self) -> Result<(), RecordsError>;

    /// Returns the signal for the thread that calls [`Self::run`].
    fn worker(&self) -> &Worker;

    /// Does the background work that is due. Returns how long to pause, unless the worker is woken.
    fn work(&self) -> Result<Duration, Exception>;

    /// Returns what is wrong with the service now, for `strongroom status` and the console.
    fn troubles(&self) -> Vec<ServiceTrouble>;

    /// Returns the certificates that the service's clients rely on: the ARN of each, and its last valid
    /// second.
    fn certificate_expiries(&self) -> Vec<(String, i64)> {
        Vec::new()
    }

    /// Does the background work until the worker is stopped.
    fn run(&self) {
        self.worker().run(|| {
            self.work().inspect_err(|error| {
                tracing::error!("the background work of {} failed, and is retried: {error}", self.api().name);
            })
        });
    }
}
