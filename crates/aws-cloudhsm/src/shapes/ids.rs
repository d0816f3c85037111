//! Identifiers and other texts that must match a pattern of the API's model.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use strongroom_aws::Text;

use crate::constraints;

/// Defines types for texts that match a pattern.
macro_rules! ids {
    ($($(#[$meta:meta])* $name:ident = $constraint:ident,)+) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(String);

        impl $name {
            /// The constraint on the text.
            pub(crate) const TEXT: &'static Text = &constraints::$constraint;

            /// Returns the text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<Self, String> {
                Self::try_from(text.to_owned())
            }
        }

        impl TryFrom<String> for $name {
            type Error = String;

            fn try_from(text: String) -> Result<Self, String> {
                match Self::TEXT.violation(&text) {
                    None => Ok(Self(text)),
                    Some(violation) => Err(format!("{text:?} {violation}")),
                }
            }
        }

        impl From<$name> for String {
            fn from(id: $name) -> Self {
                id.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
                out.write_str(&self.0)
            }
        }
    )+};
}

ids! {
    /// The id of a cluster: `cluster-` and 11 to 16 characters.
    ClusterId = CLUSTER_ID,
    /// The id of an HSM: `hsm-` and 11 to 16 characters.
    HsmId = HSM_ID,
    /// The id of a backup: `backup-` and 11 to 16 characters.
    BackupId = BACKUP_ID,
    /// The ARN or the id of a backup.
    BackupRef = BACKUP_ARN,
    /// The ARN of a backup, a cluster or an HSM.
    ResourceArn = CLOUDHSM_ARN,
    /// The id of a cluster or a backup.
    ResourceId = RESOURCE_ID,
    /// The id of an HSM's network interface.
    EniId = ENI_ID,
    /// The id of a subnet.
    SubnetId = SUBNET_ID,
    /// An availability zone, such as `us-east-1a`.
    AvailabilityZone = EXTERNAL_AZ,
    /// Four numbers that look like an IPv4 address. The numbers can be too large.
    IpAddress = IP_ADDRESS,
    /// A certificate as PEM. Only its characters and its length are checked.
    Cert = CERT,
    /// The key of a tag.
    TagKey = TAG_KEY,
    /// The value of a tag.
    TagValue = TAG_VALUE,
    /// The text of a policy. Only its length is checked.
    ResourcePolicy = RESOURCE_POLICY,
}

impl AvailabilityZone {
    /// Returns its region.
    pub fn region(&self) -> &str {
        &self.0[..self.0.len() - 1]
    }
}

impl BackupRef {
    /// Returns the region and the account if it's an ARN, and the id of the backup.
    pub fn parts(&self) -> (Option<(&str, &str)>, &str) {
        match self.0.split(':').collect::<Vec<_>>()[..] {
            [_, _, _, region, account, resource] => {
                (Some((region, account)), resource.trim_start_matches("backup/"))
            }
            _ => (None, &self.0),
        }
    }
}

impl ResourceArn {
    /// Returns the region, the account, and the id of the resource.
    pub fn parts(&self) -> (&str, &str, &str) {
        let mut fields = self.0.split(':').skip(3);
        let (region, account) = (fields.next().unwrap_or_default(), fields.next().unwrap_or_default());
        let resource = fields.next().unwrap_or_default();
        (region, account, resource.split_once('/').map_or(resource, |(_, id)| id))
    }
}
