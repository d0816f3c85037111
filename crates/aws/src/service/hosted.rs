//! The interface through which the daemon manages an AWS service that has persistent records.
//!
//! A service that uses keys, such as KMS, normally keeps them in an HSM cluster of its own, and refers to
//! them from its records.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use strongroom_model::Blob;
use strongroom_store::{Export, RecordsError, Store};

use crate::hsm::ConnectError;
use crate::{Exception, Service, ServiceProblem, Worker};

/// A service as the daemon sees it. [`Service`] handles the API's calls; this trait adds access to the
/// service's records, background work and health.
pub trait HostedService: Service {
    /// Returns the store with the service's records.
    fn store(&self) -> &Arc<dyn Store>;

    /// Returns a consistent snapshot of all records, for a backup.
    fn export(&self) -> Result<Export, RecordsError>;

    /// Applies the changes that other machines have made to the records, if the store is in etcd.
    fn catch_up(&self) -> Result<(), RecordsError>;

    /// Returns the handle that wakes and stops the thread in [`Self::run`].
    fn worker(&self) -> &Worker;

    /// Does one round of the scheduled background work, and returns the delay before the next round.
    /// [`Worker::wake`] cuts that delay short.
    fn work(&self) -> Result<Duration, Exception>;

    /// Returns the service's current problems, for `strongroom status` and the console.
    fn problems(&self) -> Vec<ServiceProblem>;

    /// Returns the ARN and the validity period, in seconds since 1970, of each certificate that the service's
    /// clients rely on.
    fn certificate_validities(&self) -> Vec<(String, RangeInclusive<i64>)> {
        Vec::new()
    }

    /// Returns the kind and the name of each resource that isn't being deleted, for `strongroom explore`.
    /// The name is empty unless a user has chosen it, because generated IDs can't be compared across runs.
    fn resources(&self) -> Vec<(&'static str, String)>;

    /// Returns the key material that the records refer to. After a restore, some of this material can be
    /// missing from its cluster.
    fn key_material(&self) -> Vec<KeyMaterial> {
        Vec::new()
    }

    /// Returns the name of the service's own cluster if no record refers to a key in that cluster.
    fn unused_cluster(&self) -> Option<&'static str> {
        None
    }

    /// Creates the service's own cluster, which is otherwise created together with the first key.
    fn create_cluster(&self) -> Result<(), ConnectError> {
        Ok(())
    }

    /// Returns the passwords with which the service logs in to customers' clusters.
    fn key_store_logins(&self) -> Vec<KeyStoreLogin> {
        Vec::new()
    }

    /// Returns the clusters that the service has created for its callers, including deleted clusters. Each
    /// pair is a cluster's name, and whether the cluster has a node.
    fn managed_clusters(&self) -> Vec<(String, bool)> {
        Vec::new()
    }

    /// Updates the records to match the existing nodes, after the records or the clusters were restored.
    /// `closed` lists the clusters that have lost their last HSM since the records were backed up.
    fn follow_restore(&self, _closed: &[String]) -> Result<(), Exception> {
        Ok(())
    }

    /// Does the background work until the worker is stopped.
    fn run(&self) {
        self.worker().run(|| {
            let result = self.work();
            if let Err(error) = &result {
                tracing::error!("the background work of {} failed, and is retried: {error}", self.api().name);
            }
            result
        });
    }
}

/// The credentials with which KMS logs in to the cluster of a connected custom key store.
#[derive(Clone, Debug)]
pub struct KeyStoreLogin {
    /// The ID of the key store.
    pub store: String,
    /// The name of the key store's cluster.
    pub cluster: String,
    /// The name of the crypto user.
    pub user: &'static str,
    /// The password in the key store's record.
    pub password: Blob,
}

/// A secret or private key that a service expects to find in a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyMaterial {
    /// The ARN of the KMS key or the CA that needs the material.
    pub arn: String,
    /// The name of the cluster that should hold the material.
    pub cluster: String,
    /// The `CKA_LABEL` of the key object.
    pub label: String,
    /// The `CKA_ID` of the key object. If the ID is empty, the label identifies the object.
    pub id: String,
    /// Whether the material is the current version of a rotated key.
    pub version: MaterialVersion,
    /// Whether the key's owner imported the material, and can therefore import it again.
    pub is_imported: bool,
}

/// The role of one version of a key's material. Rotating a key adds a version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MaterialVersion {
    /// The material is used to encrypt or sign.
    Current,
    /// The material only decrypts, or is waiting for a rotation to make it current.
    NonCurrent,
    /// The material only decrypts, and the key's owner has since rotated the key on demand.
    RotatedOnDemand,
}
