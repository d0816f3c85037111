//! Builds certificate revocation lists (RFC 5280 section 5).

use der::{Any, Encode, Sequence, Tag};
use strongroom_aws::choices;
use x509_cert::ext::pkix::{CrlReason, IssuingDistributionPoint};
use x509_cert::time::Time;

use crate::asn1::{AlgorithmIdentifier, Extension, date, distribution_point};
use crate::extensions::authority_key_id;
use crate::{Issuer, Result, Serial, Unsigned, oid};

/// The encoded value of the version `v2`, which a CRL with extensions must have.
const CRL_VERSION_2: u8 = 1;

choices! {
    /// Why a certificate was revoked.
    RevocationReason {
        /// No reason is given.
        Unspecified = "UNSPECIFIED",
        /// The certificate's private key is compromised.
        KeyCompromise = "KEY_COMPROMISE",
        /// A CA's private key is compromised.
        AuthorityCompromise = "CERTIFICATE_AUTHORITY_COMPROMISE",
        /// The subject's name or affiliation has changed.
        AffiliationChanged = "AFFILIATION_CHANGED",
        /// Another certificate has replaced the certificate.
        Superseded = "SUPERSEDED",
        /// The certificate is no longer needed.
        CessationOfOperation = "CESSATION_OF_OPERATION",
        /// The subject has lost a privilege that the certificate asserts.
        PrivilegeWithdrawn = "PRIVILEGE_WITHDRAWN",
        /// An attribute authority's private key is compromised.
        AttributeAuthorityCompromise = "A_A_COMPROMISE",
    }
}

/// The revocation of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Revoked {
    /// The certificate's serial number.
    pub serial: Serial,
    /// When the certificate was revoked, in seconds since 1970.
    pub time: i64,
    /// Why the certificate was revoked.
    pub reason: RevocationReason,
}

/// The content of a CRL.
#[derive(Debug, Clone, Copy)]
pub struct Crl<'a> {
    /// The CRL number, which must increase with each CRL.
    pub number: u64,
    /// When the CRL becomes valid, in seconds since 1970.
    pub this_update: i64,
    /// When the CRL expires, in seconds since 1970.
    pub next_update: i64,
    /// For a partitioned CRL, which covers only some of the CA's certificates, the distribution point URL in
    /// those certificates. `None` for a complete CRL.
    pub partition_url: Option<&'a str>,
    /// The revoked certificates to list.
    pub revoked: &'a [Revoked],
}

/// The part of a CRL that its issuer signs (RFC 5280 section 5.1).
#[derive(Sequence)]
struct TbsCertList {
    version: u8,
    algorithm: AlgorithmIdentifier,
    issuer: Any,
    this_update: Time,
    next_update: Time,
    entries: Option<Any>,
    #[asn1(context_specific = "0")]
    extensions: Vec<Extension>,
}

#[derive(Sequence)]
struct RevokedCertificate {
    serial: u128,
    time: Time,
    extensions: Option<Any>,
}

impl RevocationReason {
    /// Returns the reason code for a CRL entry, or `None` for `UNSPECIFIED`, which an entry should express by
    /// omitting the code (RFC 5280 section 5.3.1).
    pub(crate) fn code(self) -> Option<CrlReason> {
        match self {
            Self::Unspecified => None,
            Self::KeyCompromise => Some(CrlReason::KeyCompromise),
            Self::AuthorityCompromise => Some(CrlReason::CaCompromise),
            Self::AffiliationChanged => Some(CrlReason::AffiliationChanged),
            Self::Superseded => Some(CrlReason::Superseded),
            Self::CessationOfOperation => Some(CrlReason::CessationOfOperation),
            Self::PrivilegeWithdrawn => Some(CrlReason::PrivilegeWithdrawn),
            Self::AttributeAuthorityCompromise => Some(CrlReason::AaCompromise),
        }
    }
}

impl Issuer<'_> {
    /// Creates a CRL that is ready to be signed.
    ///
    /// # Errors
    /// Returns [`InvalidRequest`](crate::PkiError::InvalidRequest) if the CA has no certificate yet.
    pub fn crl(&self, crl: &Crl<'_>) -> Result<Unsigned> {
        let ca_certificate = self.imported_chain()?.own();
        let mut extensions =
            vec![authority_key_id(ca_certificate)?, Extension::non_critical(oid::CRL_NUMBER, &crl.number)?];
        if let Some(url) = crl.partition_url {
            extensions.push(issuing_distribution_point(url)?);
        }

        let signing = self.configuration.signing_algorithm.signing()?;
        let content = TbsCertList {
            version: CRL_VERSION_2,
            algorithm: signing.identifier.clone(),
            issuer: ca_certificate.subject.encoded.clone(),
            this_update: date(crl.this_update).into(),
            next_update: date(crl.next_update).into(),
            entries: encode_entries(crl.revoked)?,
            extensions,
        };
        Unsigned::new(&content, signing, self.public_key_info)
    }
}

/// Returns the extension that limits a CRL to the certificates whose distribution point is `url`.
fn issuing_distribution_point(url: &str) -> der::Result<Extension> {
    let point = IssuingDistributionPoint {
        distribution_point: Some(distribution_point(url)?),
        only_contains_user_certs: false,
        only_contains_ca_certs: false,
        only_some_reasons: None,
        indirect_crl: false,
        only_contains_attribute_certs: false,
    };
    Extension::critical(oid::ISSUING_DISTRIBUTION_POINT, &point)
}

/// Encodes the list of revoked certificates. Returns `None` for an empty list, which a CRL must omit.
///
/// The entries are encoded here for speed. Given a `Vec` of entries, `der` would compute each entry's length
/// again for every enclosing structure.
fn encode_entries(revoked: &[Revoked]) -> der::Result<Option<Any>> {
    if revoked.is_empty() {
        return Ok(None);
    }

    // Encode each reason's extensions only once. `ALL` is in declaration order, so `reason as usize` indexes
    // this list.
    let extensions_by_reason: Vec<_> =
        RevocationReason::ALL.iter().map(|reason| entry_extensions(*reason)).collect::<der::Result<_>>()?;

    let mut encoded = Vec::new();
    for revocation in revoked {
        let entry = RevokedCertificate {
            serial: revocation.serial.number(),
            time: date(revocation.time).into(),
            extensions: extensions_by_reason[revocation.reason as usize].clone(),
        };
        encoded.extend(entry.to_der()?);
    }
    Any::new(Tag::Sequence, encoded).map(Some)
}

/// Encodes the extensions of a CRL entry, which consist of the reason code if there is one.
fn entry_extensions(reason: RevocationReason) -> der::Result<Option<Any>> {
    let Some(code) = reason.code() else { return Ok(None) };
    Any::encode_from(&vec![Extension::non_critical(oid::CRL_REASON, &code)?]).map(Some)
}
