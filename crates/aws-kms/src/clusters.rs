//! The clusters that KMS uses. The daemon has them.

use strongroom_aws::hsm::LazyHsm;
use strongroom_aws::{AccountId, Region};
use strongroom_client::ClusterConfig;
use strongroom_crypto::x509::Certificate;
use strongroom_model::Blob;

/// The crypto user of KMS, in its own cluster and in those of custom key stores.
pub const KMS_USER: &str = "kmsuser";

/// The clusters of a daemon.
pub trait Clusters: Send + Sync {
    /// Returns KMS's own cluster. Its first use creates it if it doesn't exist, with this password for
    /// [`KMS_USER`].
    fn own(&self, password: Blob) -> LazyHsm;

    /// Returns a customer's cluster, or `None` if the account has no such cluster in the region.
    fn find(&self, account: &AccountId, region: &Region, id: &str) -> Option<CustomerCluster>;
}

/// A customer's cluster.
#[derive(Clone, Debug)]
pub struct CustomerCluster {
    /// Whether it's in the state `ACTIVE`.
    pub is_active: bool,
    /// The availability zones of its active HSMs.
    pub zones: Vec<String>,
    /// The customer's certificate, as PEM.
    pub anchor: Option<String>,
    /// The cluster's certificate, as PEM.
    pub certificate: Option<String>,
    /// How to reach its nodes.
    pub config: ClusterConfig,
    /// Whether it has the crypto user [`KMS_USER`].
    pub has_user: bool,
    /// Whether somebody is logged in as that user.
    pub is_user_logged_in: bool,
}

impl CustomerCluster {
    /// Returns the key in its certificate. Clones share it, also after a renewal.
    pub(crate) fn public_key(&self) -> Option<Vec<u8>> {
        Certificate::from_pem(self.certificate.as_ref()?).ok()?.public_key_info().ok()
    }
}
