//! Identifies the AWS APIs that the daemon emulates. Each API keeps its resources as records in its own
//! store.

use serde::{Deserialize, Serialize};
use strongroom_model::{CA_CLUSTER, KMS_CLUSTER, is_managed_cluster};

/// An emulated AWS API. The variant names are part of the stored format of `inventory.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum AwsApi {
    /// The AWS CloudHSM API, which manages clusters.
    CloudHsm,
    /// AWS Key Management Service.
    Kms,
    /// AWS Private Certificate Authority.
    PrivateCa,
}

impl AwsApi {
    /// All emulated APIs.
    pub const ALL: [Self; 3] = [Self::CloudHsm, Self::Kms, Self::PrivateCa];

    /// Returns the name under which etcd and backups store the API's records. It's part of the stored format.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CloudHsm => "cloudhsm",
            Self::Kms => "kms",
            Self::PrivateCa => "private-ca",
        }
    }

    /// Returns the name of the cluster in which the API keeps its own keys, if it has such a cluster.
    pub const fn own_cluster(self) -> Option<&'static str> {
        match self {
            Self::CloudHsm => None,
            Self::Kms => Some(KMS_CLUSTER),
            Self::PrivateCa => Some(CA_CLUSTER),
        }
    }

    /// Returns the API's name as it appears in messages.
    pub const fn title(self) -> &'static str {
        match self {
            Self::CloudHsm => "the CloudHSM API",
            Self::Kms => "KMS",
            Self::PrivateCa => "Private CA",
        }
    }

    /// Returns the API that created the cluster with this name, or `None` if a user created the cluster
    /// directly.
    pub fn of_cluster(name: &str) -> Option<Self> {
        match name {
            KMS_CLUSTER => Some(Self::Kms),
            CA_CLUSTER => Some(Self::PrivateCa),
            _ if is_managed_cluster(name) => Some(Self::CloudHsm),
            _ => None,
        }
    }
}
