//! The records that Private CA stores.
//!
//! Records are stored as JSON, so the names of their fields and variants are a stored format. A new field
//! must have a default, so that older records stay readable.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use strongroom_aws::{AccountId, Region, Timestamp, choices};
use strongroom_aws_pki::{AuthorityType, Configuration, RevocationReason, Revoked, Serial};

use crate::arn::AuthorityArn;
use crate::revocation::RevocationConfiguration;

/// How long a request with the same idempotency token returns the same CA or certificate.
const TOKEN_LIFETIME_SECONDS: i64 = 5 * 60;

choices! {
    /// The kind of certificates that a CA issues.
    UsageMode {
        /// Certificates with any validity period.
        GeneralPurpose = "GENERAL_PURPOSE",
        /// Certificates that are valid for at most seven days.
        ShortLived = "SHORT_LIVED_CERTIFICATE",
        /// Certificates for another AWS service. Strongroom rejects new CAs with this mode.
        ServiceAffiliated = "SERVICE_AFFILIATED",
    }
    /// The format of an audit report.
    ReportFormat {
        /// An array with one object for each certificate.
        Json = "JSON",
        /// Comma-separated values, with one line for each certificate.
        Csv = "CSV",
    }
}

/// The record of a certificate authority (CA).
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct AuthorityRecord {
    pub(crate) id: String,
    pub(crate) account: AccountId,
    pub(crate) region: Region,
    pub(crate) kind: AuthorityType,
    pub(crate) configuration: Configuration,
    pub(crate) revocation: RevocationConfiguration,
    /// The CA's `KeyStorageSecurityStandard`, which is only reported back and has no effect.
    pub(crate) standard: String,
    pub(crate) usage_mode: UsageMode,
    pub(crate) created: Timestamp,
    /// The time of the latest request that changed the CA's status.
    pub(crate) changed: Timestamp,
    /// The idempotency token of the request that created the CA.
    pub(crate) token: Option<String>,
    /// The CA's public key. It's `None` if clusters don't support the CA's key algorithm.
    pub(crate) key: Option<PublicKey>,
    /// The number of the [`ImportRecord`] with the CA's current certificate. It's `None` before the first
    /// import.
    pub(crate) import: Option<u32>,
    pub(crate) is_disabled: bool,
    pub(crate) deletion: Option<Deletion>,
    pub(crate) tags: BTreeMap<String, String>,
    pub(crate) policy: Option<String>,
    pub(crate) permission: Option<Permission>,
    /// The CA's latest audit reports, oldest first.
    pub(crate) reports: Vec<Report>,
    /// An upper bound for the numbers of all CRLs that the CA has published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) crl_number: Option<u64>,
    /// Whether the CA accepts any serial number for revocation. A CA normally recognizes its serial numbers
    /// by their check digits, even if a restore has lost the certificate. This flag is set by the restore of
    /// a backup from before check digits were introduced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) revokes_any_serial: bool,
}

/// The public parts of a CA's key pair.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PublicKey {
    /// The SubjectPublicKeyInfo, in DER.
    pub(crate) info: Bytes,
    /// The certificate signing request, in PEM.
    pub(crate) csr: String,
}

/// The stage of a CA's deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Deletion {
    /// The CA is deleted, but can be restored until this time.
    RestorableUntil(Timestamp),
    /// The worker is removing the CA's key and records. The CA stays deleted even if the clock is set back.
    Final,
}

/// The permission that allows AWS Certificate Manager to renew certificates with a CA.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Permission {
    pub(crate) created: Timestamp,
    pub(crate) actions: Vec<String>,
}

/// The metadata of an audit report. The content isn't stored, but rebuilt from the certificates' records.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) id: String,
    pub(crate) bucket: String,
    pub(crate) format: ReportFormat,
    pub(crate) created: Timestamp,
    /// The number of certificates that the CA had issued when the report was created.
    pub(crate) certificates: usize,
    /// The number of certificates that the CA had revoked when the report was created.
    pub(crate) revocations: usize,
}

/// A certificate that has been imported for a CA, and the chain above it, both in PEM.
///
/// A CA's imports are numbered from 0. An import is kept after a renewal, because it remains the chain of the
/// certificates that the CA has issued under it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ImportRecord {
    pub(crate) certificate: String,
    pub(crate) chain: Option<String>,
}

/// The record of a certificate that a CA has issued.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CertificateRecord {
    pub(crate) serial: Serial,
    /// The number of certificates that the CA had issued before this one.
    pub(crate) number: usize,
    /// The certificate. It's empty in a [placeholder](Self::is_placeholder).
    pub(crate) der: Bytes,
    /// The end of the certificate's validity, in seconds since 1970.
    pub(crate) not_after: i64,
    pub(crate) issued: Timestamp,
    /// The account that requested the certificate.
    pub(crate) account: AccountId,
    /// The ARN of the certificate's template.
    pub(crate) template: String,
    /// The import number of the CA certificate that issued this certificate. It's `None` if the certificate
    /// is self-signed.
    pub(crate) import: Option<u32>,
    /// The idempotency token of the request.
    pub(crate) token: Option<String>,
    /// The URL of the CRL partition that the certificate names as its distribution point, if any.
    pub(crate) partition: Option<String>,
    pub(crate) revocation: Option<Revocation>,
}

/// The revocation of a certificate.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Revocation {
    /// The number of certificates that the CA had revoked before this one.
    pub(crate) number: usize,
    pub(crate) time: Timestamp,
    pub(crate) reason: RevocationReason,
}

/// Bytes that aren't secret, which records and requests encode in Base64.
///
/// The daemon decodes every certificate when it starts, so this type uses a fast decoder instead of the
/// slower constant-time one.
#[derive(Debug, Clone)]
pub(crate) struct Bytes(pub(crate) Vec<u8>);

impl AuthorityRecord {
    pub(crate) fn arn(&self) -> AuthorityArn {
        AuthorityArn { region: self.region.clone(), account: self.account.clone(), id: self.id.clone() }
    }

    /// Returns whether the CA is deleted, and can no longer be restored.
    pub(crate) fn is_permanently_deleted(&self, now: Timestamp) -> bool {
        match self.deletion {
            None => false,
            Some(Deletion::RestorableUntil(end)) => end <= now,
            Some(Deletion::Final) => true,
        }
    }
}

impl CertificateRecord {
    /// Returns whether this record only holds the revocation of a certificate whose real record was lost in a
    /// restore. The issuer name and the CRL partition of that certificate are unknown, so the revocation
    /// applies under every issuer name and in every partition.
    pub(crate) const fn is_placeholder(&self) -> bool {
        self.der.0.is_empty()
    }

    /// Returns the entry for a CRL or an OCSP response, if the certificate is revoked.
    ///
    /// The entry's time is never after `now`. A clock that was ahead can leave a revocation with a future
    /// date, and clients may ignore such a revocation.
    pub(crate) fn revocation_entry(&self, now: Timestamp) -> Option<Revoked> {
        let Revocation { time, reason, .. } = self.revocation?;
        Some(Revoked { serial: self.serial, time: time.min(now).whole_seconds(), reason })
    }
}

/// Returns whether an idempotency token that was first used at `first_use` is still valid.
pub(crate) fn is_token_valid(first_use: Timestamp, now: Timestamp) -> bool {
    // `now` can precede `first_use`: a concurrent request with the same token may have read the clock later
    // than this one, but committed first. The range therefore extends in both directions.
    (first_use.plus_seconds(-TOKEN_LIFETIME_SECONDS)..first_use.plus_seconds(TOKEN_LIFETIME_SECONDS))
        .contains(&now)
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&BASE64_STANDARD.encode(&self.0))
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        BASE64_STANDARD.decode(String::deserialize(deserializer)?).map(Self).map_err(D::Error::custom)
    }
}
