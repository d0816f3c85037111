//! Newtypes for IDs, ARNs and other strings that must satisfy a constraint of the API's model.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use strongroom_aws::{Text, TextError};

use crate::constraints;

/// Defines string newtypes that can only be created from a string that satisfies the named constraint.
macro_rules! ids {
    ($($(#[$meta:meta])* $name:ident = $constraint:ident,)+) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(try_from = "String", into = "String")]
        pub struct $name(String);

        impl $name {
            /// The constraint that every value satisfies.
            pub(crate) const TEXT: &'static Text = &constraints::$constraint;

            /// Returns the value as it appears in requests and responses.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl FromStr for $name {
            type Err = TextError;

            fn from_str(text: &str) -> Result<Self, TextError> {
                Self::try_from(text.to_owned())
            }
        }

        impl TryFrom<String> for $name {
            type Error = TextError;

            fn try_from(text: String) -> Result<Self, TextError> {
                Self::TEXT.check(&text)?;
                Ok(Self(text))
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
    /// The ID of a cluster: `cluster-` and 11 to 16 characters.
    ClusterId = CLUSTER_ID,
    /// The ID of an HSM: `hsm-` and 11 to 16 characters.
    HsmId = HSM_ID,
    /// The ID of a backup: `backup-` and 11 to 16 characters.
    BackupId = BACKUP_ID,
    /// The ARN or the ID of a backup.
    BackupRef = BACKUP_ARN,
    /// The ARN of a backup, a cluster or an HSM.
    ResourceArn = CLOUDHSM_ARN,
    /// The ID of a cluster or a backup.
    ResourceId = RESOURCE_ID,
    /// The ID of an HSM's elastic network interface (ENI).
    EniId = ENI_ID,
    /// The ID of a VPC subnet.
    SubnetId = SUBNET_ID,
    /// An availability zone, such as `us-east-1a`.
    AvailabilityZone = EXTERNAL_AZ,
    /// Four numbers in the form of an IPv4 address. The pattern doesn't limit the numbers to 255.
    IpAddress = IP_ADDRESS,
    /// A certificate in PEM. Only the characters and the length are checked.
    Cert = CERT,
    /// The key of a tag.
    TagKey = TAG_KEY,
    /// The value of a tag.
    TagValue = TAG_VALUE,
    /// The JSON text of a resource policy. Only the length is checked.
    ResourcePolicy = RESOURCE_POLICY,
}

impl AvailabilityZone {
    /// Returns the zone's region, which is the zone's name without its last letter.
    pub fn region(&self) -> &str {
        &self.0[..self.0.len() - 1]
    }
}

/// The variable fields of an ARN, `arn:PARTITION:cloudhsm:REGION:ACCOUNT:TYPE/ID`.
pub(crate) struct ArnParts<'a> {
    pub(crate) region: &'a str,
    pub(crate) account: &'a str,
    pub(crate) id: &'a str,
}

impl<'a> ArnParts<'a> {
    /// Splits an ARN that has already matched its constraint.
    fn split(arn: &'a str) -> Self {
        let mut fields = arn.split(':').skip(3);
        let region = fields.next().unwrap_or_default();
        let account = fields.next().unwrap_or_default();
        let resource = fields.next().unwrap_or_default();

        Self { region, account, id: resource.split_once('/').map_or(resource, |(_, id)| id) }
    }
}

impl BackupRef {
    /// Returns the fields of the ARN, or `None` if the reference is a bare ID.
    pub(crate) fn arn(&self) -> Option<ArnParts<'_>> {
        if self.0.starts_with("arn:") { Some(ArnParts::split(&self.0)) } else { None }
    }

    /// Returns the backup's ID, whichever form the reference has.
    pub(crate) fn id(&self) -> &str {
        self.arn().map_or(&self.0, |arn| arn.id)
    }
}

impl ResourceArn {
    pub(crate) fn parts(&self) -> ArnParts<'_> {
        ArnParts::split(&self.0)
    }
}
