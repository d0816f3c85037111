//! The ARNs of authorities and certificates.

use std::fmt;

use strongroom_aws::{AccountId, Exception, Region};
use strongroom_aws_pki::Serial;

use crate::errors;

/// The ARN of an authority.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct AuthorityArn {
    pub(crate) region: Region,
    pub(crate) account: AccountId,
    /// A UUID.
    pub(crate) id: String,
}

impl AuthorityArn {
    /// Parses the ARN in a member of a request.
    pub(crate) fn read(member: &str, text: &str) -> Result<Self, Exception> {
        Self::parse(text).ok_or_else(|| {
            errors::invalid_arn(format!(
                "{member} isn't the ARN of a CA, such as arn:aws:acm-pca:REGION:ACCOUNT:certificate-authority/UUID."
            ))
        })
    }

    fn parse(text: &str) -> Option<Self> {
        let ["arn", partition, "acm-pca", region, account, name] = text.split(':').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let region = region.parse().ok().filter(|region: &Region| region.partition() == partition)?;
        let id = name.strip_prefix("certificate-authority/").filter(|id| !id.contains('/'))?;
        Some(Self { region, account: account.parse().ok()?, id: id.to_owned() })
    }

    /// Returns the ARN of one of its certificates.
    pub(crate) fn of_certificate(&self, serial: Serial) -> String {
        format!("{self}/certificate/{}", serial.to_hex())
    }

    /// Returns the serial number in the ARN of one of its certificates.
    pub(crate) fn serial_in(&self, text: &str) -> Result<Serial, Exception> {
        let serial = text.strip_prefix(&format!("{self}/certificate/")).and_then(Serial::read);
        serial.ok_or_else(|| {
            errors::invalid_arn(
                "CertificateArn isn't the ARN of a certificate of this CA: use what IssueCertificate has returned.",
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
