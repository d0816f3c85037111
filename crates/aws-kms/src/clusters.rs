//! Access to the clusters that hold key material: KMS's own cluster, and the customers' clusters behind
//! CloudHSM key stores.

use std::sync::Arc;

use strongroom_aws::hsm::{Hsm, LazyHsm, is_unreachable};
use strongroom_aws::{AccountId, Exception, Region};
use strongroom_client::ClusterConfig;
use strongroom_crypto::seal::SealingKey;
use strongroom_crypto::x509::Certificate;
use strongroom_model::{Blob, Error, hex};

use crate::access::ResolvedKey;
use crate::records::SharedProperties;
use crate::{Kms, errors};

/// The HSM user that KMS logs in as, both on its own cluster and on the clusters of custom key stores.
pub const KMS_USER: &str = "kmsuser";

/// The number of hexadecimal digits in the passwords that KMS chooses for [`KMS_USER`].
pub(crate) const PASSWORD_LEN: usize = 32;

/// The interface through which KMS reaches the daemon's clusters.
pub trait Clusters: Send + Sync {
    /// Returns a lazy connection to KMS's own cluster. If the cluster doesn't exist, the first use creates
    /// it, with `password` as the password of [`KMS_USER`].
    fn own(&self, password: Blob) -> LazyHsm;

    /// Returns a customer's cluster, or `None` if the account has no such cluster in the region.
    fn find(&self, account: &AccountId, region: &Region, id: &str) -> Option<CustomerCluster>;
}

/// A snapshot of a customer's CloudHSM cluster, with everything that a custom key store needs to know.
#[derive(Clone, Debug)]
pub struct CustomerCluster {
    /// Whether the cluster is in the state `ACTIVE`.
    pub is_active: bool,
    /// The availability zones of the cluster's active HSMs.
    pub zones: Vec<String>,
    /// The CA certificate (trust anchor) with which the customer initialized the cluster, as PEM.
    pub anchor: Option<String>,
    /// The cluster's certificate, as PEM.
    pub certificate: Option<String>,
    /// The client configuration for connecting to the cluster's nodes.
    pub config: ClusterConfig,
    /// Whether the cluster has the crypto user [`KMS_USER`].
    pub has_user: bool,
    /// Whether any client is logged in as [`KMS_USER`].
    pub is_user_logged_in: bool,
}

impl CustomerCluster {
    /// Returns the public key in the cluster's certificate. A cluster that is restored from a backup keeps
    /// this key, even after its certificate is renewed. Equal keys therefore mean a common backup history.
    pub(crate) fn public_key(&self) -> Option<Vec<u8>> {
        let certificate = Certificate::from_pem(self.certificate.as_ref()?).ok()?;
        certificate.public_key_info().ok()
    }
}

impl Kms {
    /// Returns the connection to KMS's own cluster. Creates the cluster when the first key needs it.
    pub(crate) fn own_hsm(&self) -> Result<Arc<Hsm>, Exception> {
        self.own_cluster
            .get()
            .map_err(|error| errors::internal(format!("KMS's own cluster can't be used: {error}.")))
    }

    /// Returns the connection to the cluster that holds a key's material.
    pub(crate) fn hsm_for(&self, properties: &SharedProperties) -> Result<Arc<Hsm>, Exception> {
        match properties.cloudhsm_store() {
            Some(store_id) => self.store_hsm(store_id),
            None => self.own_hsm(),
        }
    }
}

/// Returns the password of [`KMS_USER`] in KMS's own cluster. The password is derived from `sealer`, the key
/// that encrypts KMS's secrets, so it's the same on all machines and after a restore.
pub(crate) fn own_cluster_password(sealer: &SealingKey) -> Blob {
    Blob::from(hex(&sealer.derive("kmsuser").to_bytes()[..PASSWORD_LEN / 2]).into_bytes())
}

/// Logs an error from the cluster that holds the material of `key`, and converts it to an API exception.
pub(crate) fn hsm_exception(key: &ResolvedKey, error: Error) -> Exception {
    let Some(store) = key.properties.cloudhsm_store() else {
        return own_cluster_exception(error);
    };

    tracing::warn!("a call of KMS to the cluster of key store {store} failed: {error}");
    if error.is_missing_object() {
        return errors::invalid_state(format!(
            "The key material of {} isn't in the cluster any more: restore a backup of the cluster that has \
             it.",
            key.arn()
        ));
    }
    errors::invalid_state(
        "KMS cannot communicate with your CloudHSM cluster. Look at its HSMs, and connect the key store \
         again if they are healthy.",
    )
}

/// Logs an error from KMS's own cluster, and converts it to an API exception.
pub(crate) fn own_cluster_exception(error: Error) -> Exception {
    tracing::warn!("a call of KMS to its own cluster failed: {error}");
    if is_unreachable(&error) {
        errors::dependency_timeout("KMS's own HSMs don't respond. Retry the request.")
    } else {
        errors::internal(format!("KMS's own cluster rejected the request: {error}."))
    }
}
