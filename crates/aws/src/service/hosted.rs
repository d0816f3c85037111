//! The interface between the daemon and a service that keeps records.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use strongroom_model::Blob;
use strongroom_store::{Export, RecordsError, Store};

use crate::{Exception, Service, ServiceTrouble, Worker};

/// All that the daemon knows of a service. [`Service`] has its calls; this adds its records, its background
/// work, and what can be wrong with it.
pub trait HostedService: Service {
    /// Returns the store with the service's records.
    fn store(&self) -> &Arc<dyn Store>;

    /// Returns all records as of one revision, for a backup.
    fn export(&self) -> Result<Export, RecordsError>;

    /// Applies what other machines have changed in the store, if it's in etcd.
    fn catch_up(&self) -> Result<(), RecordsError>;

    /// Returns the signal for the thread that calls [`Self::run`].
    fn worker(&self) -> &Worker;

    /// Does the background work that is due. Returns how long to pause, unless the worker is woken.
    fn work(&self) -> Result<Duration, Exception>;

    /// Returns what is wrong with the service now, for `strongroom status` and the console.
    fn troubles(&self) -> Vec<ServiceTrouble>;

    /// Returns the certificates that the service's clients rely on: the ARN of each, and the seconds in which
    /// it's valid.
    fn certificate_validities(&self) -> Vec<(String, RangeInclusive<i64>)> {
        Vec::new()
    }

    /// Returns the kind and the name of each resource that isn't being deleted, for `strongroom explore`.
    /// Generated IDs differ from run to run, so a resource without a chosen name has an empty one.
    fn resources(&self) -> Vec<(&'static str, String)>;

    /// Returns the key material that the records rely on. After a restore, a cluster can lack some.
    fn key_material(&self) -> Vec<KeyMaterial> {
        Vec::new()
    }

    /// Returns the name of the service's own cluster if no record names anything in it.
    fn unused_cluster(&self) -> Option<&'static str> {
        None
    }

    /// Creates the service's own cluster, as its first key would.
    fn create_cluster(&self) -> Result<(), String> {
        Ok(())
    }

    /// Returns the passwords with which the service logs in to customers' clusters.
    fn key_store_logins(&self) -> Vec<KeyStoreLogin> {
        Vec::new()
    }

    /// Returns the clusters that the records know, also deleted ones, and whether each has an HSM with a
    /// node.
    fn managed_clusters(&self) -> Vec<(String, bool)> {
        Vec::new()
    }

    /// Makes the records describe the nodes that exist, after a restore of either. `closed` are clusters that
    /// have lost their last HSM since the records were backed up.
    fn follow_restore(&self, _closed: &[String]) -> Result<(), Exception> {
        Ok(())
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

/// The login of a connected key store.
#[derive(Clone, Debug)]
pub struct KeyStoreLogin {
    /// The ID of the key store.
    pub store: String,
    /// The name of its cluster.
    pub cluster: String,
    /// The crypto user.
    pub user: &'static str,
    /// The password that the record has.
    pub password: Blob,
}

/// A secret or private key that a service expects in a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyMaterial {
    /// The ARN of the KMS key or the authority that needs it.
    pub arn: String,
    /// The name of the cluster.
    pub cluster: String,
    /// `CKA_LABEL`.
    pub label: String,
    /// `CKA_ID`. If it's empty, the label identifies the key.
    pub id: String,
    /// Its place among the key's rotations.
    pub version: MaterialVersion,
    /// Whether the key's owner has imported it, and so can import it again.
    pub is_imported: bool,
}

/// The place of key material among a key's rotations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MaterialVersion {
    /// It encrypts or signs.
    Current,
    /// It only decrypts, or waits for a rotation.
    NonCurrent,
    /// It only decrypts, and the key's owner has rotated the key on demand since.
    RotatedOnDemand,
}
