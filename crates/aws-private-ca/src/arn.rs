//! Parses and formats the ARNs of CAs and of their certificates.

use std::fmt;

use strongroom_aws::{AccountId, Exception, Region};
use strongroom_aws_pki::Serial;

use crate::errors;

/// The ARN of a CA: `arn:PARTITION:acm-pca:REGION:ACCOUNT:certificate-authority/ID`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AuthorityArn {
    pub(crate) region: Region,
    pub(crate) account: AccountId,
    /// The CA's ID, which is a UUID.
    pub(crate) id: String,
}

impl AuthorityArn {
    /// Parses `arn`, the value of the request member `member`. The member's name is used only in the error
    /// message.
    pub(crate) fn from_member(member: &str, arn: &str) -> Result<Self, Exception> {
        Self::parse(arn).ok_or_else(|| {
            errors::invalid_arn(format!(
                "{member} isn't the ARN of a CA, such as \
                 arn:aws:acm-pca:REGION:ACCOUNT:certificate-authority/UUID."
            ))
        })
    }

    fn parse(arn: &str) -> Option<Self> {
        let fields: Vec<_> = arn.split(':').collect();
        let ["arn", partition, "acm-pca", region, account, resource] = fields[..] else { return None };

        let region: Region = region.parse().ok()?;
        let id = resource.strip_prefix("certificate-authority/")?;
        if region.partition() != partition || id.contains('/') {
            return None;
        }
        Some(Self { region, account: account.parse().ok()?, id: id.to_owned() })
    }

    /// Returns the ARN of a certificate that this CA has issued.
    pub(crate) fn certificate_arn(&self, serial: Serial) -> String {
        format!("{self}/certificate/{}", serial.to_hex())
    }

    /// Returns the serial number in a certificate's ARN. Fails if the ARN belongs to another CA.
    pub(crate) fn parse_certificate_arn(&self, arn: &str) -> Result<Serial, Exception> {
        let serial = arn.strip_prefix(&format!("{self}/certificate/")).and_then(Serial::read);
        serial.ok_or_else(|| {
            errors::invalid_arn(
                "CertificateArn isn't the ARN of a certificate of this CA: use what IssueCertificate has \
                 returned.",
            )
        })
    }
}

impl fmt::Display for AuthorityArn {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { region, account, id } = self;
        write!(out, "arn:{}:acm-pca:{region}:{account}:certificate-authority/{id}", region.partition())
    }
}
