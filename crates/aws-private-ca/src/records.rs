//! The stored records. Their JSON is a stored format: add only members with a default.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strongroom_aws::{AccountId, Region, Timestamp, choices};
use strongroom_aws_pki::{AuthorityType, Configuration, RevocationReason, Revoked, Serial};

use crate::arn::AuthorityArn;
use crate::revocation::RevocationConfiguration;

/// How long an idempotency token stands for the same authority or certificate, in seconds.
const TOKEN_LIFE: i64 = 5 * 60;

choices! {
    /// What an authority issues.
    UsageMode {
        /// Any certificate.
        GeneralPurpose = "GENERAL_PURPOSE",
        /// Certificates for at most seven days.
        ShortLived = "SHORT_LIVED_CERTIFICATE",
        /// Certificates for another service of AWS. No authority here has this mode.
        ServiceAffiliated = "SERVICE_AFFILIATED",
    }
    /// The format of an audit report.
    ReportFormat {
        /// A list of objects.
        Json = "JSON",
        /// A table.
        Csv = "CSV",
    }
}

/// An authority.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AuthorityRecord {
    pub(crate) id: String,
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) kind: AuthorityType,
    pub(crate) configuration: Configuration,
    pub(crate) revocation: RevocationConfiguration,
    /// `KeyStorageSecurityStandard`, which has no effect here.
    pub(crate) standard: String,
    pub(crate) usage_mode: UsageMode,
    pub(crate) created: Timestamp,
    /// The time of the latest call that changed its state.
    pub(crate) changed: Timestamp,
    pub(crate) token: Option<String>,
    /// `None` if clusters don't have its algorithm.
    pub(crate) key: Option<PublicKey>,
    /// The number of the [`ImportRecord`] with its certificate.
    pub(crate) import: Option<u32>,
    pub(crate) is_disabled: bool,
    pub(crate) deletion: Option<Deletion>,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) policy: Option<String>,
    pub(crate) permission: Option<Permission>,
    /// The latest audit reports, the oldest first.
    pub(crate) reports: Vec<Report>,
    /// No CRL of it has had a higher number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) crl_number: Option<u64>,
    /// Whether a restore may have lost certificates whose serial numbers have no check digits.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) revokes_any_serial: bool,
}

/// What is public of an authority's key.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PublicKey {
    /// The SubjectPublicKeyInfo, in DER.
    pub(crate) info: Bytes,
    /// The CSR, in PEM.
    pub(crate) csr: String,
}

/// The deletion of an authority.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Deletion {
    RestorableUntil(Timestamp),
    /// Its key and its records are being removed. It doesn't return if the clock moves back.
    Final,
}

/// The permission of AWS Certificate Manager.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Permission {
    pub(crate) created: Timestamp,
    pub(crate) actions: Vec<String>,
}

/// An audit report. Its content follows from the records of certificates.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) id: String,
    pub(crate) bucket: String,
    pub(crate) format: ReportFormat,
    pub(crate) created: Timestamp,
    /// How many certificates the authority had issued then.
    pub(crate) certificates: usize,
    /// How many it had revoked.
    pub(crate) revocations: usize,
}

/// An imported certificate of an authority. Earlier ones stay, as the chains of what the authority has issued
/// with them.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ImportRecord {
    pub(crate) certificate: String,
    pub(crate) chain: Option<String>,
}

/// An issued certificate.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CertificateRecord {
    pub(crate) serial: Serial,
    /// How many certificates the authority had issued before.
    pub(crate) number: usize,
    /// Empty in a placeholder.
    pub(crate) der: Bytes,
    /// In seconds since 1970.
    pub(crate) not_after: i64,
    pub(crate) issued: Timestamp,
    /// The account that ordered it.
    pub(crate) account: AccountId,
    /// The ARN of its template.
    pub(crate) template: String,
    /// The number of the [`ImportRecord`] with its issuer's certificate; `None` if it's self-signed.
    pub(crate) import: Option<u32>,
    pub(crate) token: Option<String>,
    /// The URL of the partition of the CRL that it names.
    pub(crate) partition: Option<String>,
    pub(crate) revocation: Option<Revocation>,
}

/// The revocation of a certificate.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Revocation {
    /// How many certificates the authority had revoked before.
    pub(crate) number: usize,
    pub(crate) time: Timestamp,
    pub(crate) reason: RevocationReason,
}

/// Public bytes, which records and requests have in Base64. A start decodes all certificates, so this
/// doesn't use the slower decoder that takes constant time.
#[derive(Debug, Clone)]
pub(crate) struct Bytes(pub(crate) Vec<u8>);

impl AuthorityRecord {
    pub(crate) fn arn(&self) -> AuthorityArn {
        AuthorityArn { region: self.region.clone(), account: self.account.clone(), id: self.id.clone() }
    }

    /// Returns whether it's deleted, and can't be restored.
    pub(crate) fn is_gone(&self, now: Timestamp) -> bool {
        match self.deletion {
            None => false,
            Some(Deletion::RestorableUntil(end)) => end <= now,
            Some(Deletion::Final) => true,
        }
    }
}

impl CertificateRecord {
    /// Returns whether it only holds the revocation of a certificate whose record a restore has lost. Nobody
    /// knows that certificate's issuer name and partition, so the revocation counts for all.
    pub(crate) const fn is_placeholder(&self) -> bool {
        self.der.0.is_empty()
    }

    /// Returns its entry for a CRL, if it's revoked. Clients may ignore a revocation with a date in the
    /// future, which a wrong clock leaves.
    pub(crate) fn revoked(&self, now: Timestamp) -> Option<Revoked> {
        let Revocation { time, reason, .. } = self.revocation?;
        Some(Revoked { serial: self.serial, time: time.min(now).whole_seconds(), reason })
    }
}

/// Returns whether an idempotency token that was first used at a time is still valid.
pub(crate) fn is_token_valid(used: Timestamp, now: Timestamp) -> bool {
    // A concurrent call can have a later time than this one.
    (used.plus_seconds(-TOKEN_LIFE)..used.plus_seconds(TOKEN_LIFE)).contains(&now)
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(from)?).map(Self).map_err(D::Error::custom)
    }
}
