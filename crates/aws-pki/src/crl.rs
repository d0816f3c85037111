//! Certificate revocation lists (RFC 5280 section 5).

use der::{Any, Encode, Sequence, Tag};
use strongroom_aws::choices;
use x509_cert::ext::pkix::{CrlReason, IssuingDistributionPoint};
use x509_cert::time::Time;

use crate::asn1::{AlgorithmIdentifier, Extension, date, distribution_point};
use crate::extensions::authority_key_id;
use crate::{Issuer, Result, Serial, Unsigned, oid};

choices! {
    /// The reason of a revocation.
    RevocationReason {
        /// None is given.
        Unspecified = "UNSPECIFIED",
        /// Others know the certificate's key.
        KeyCompromise = "KEY_COMPROMISE",
        /// Others know an authority's key.
        AuthorityCompromise = "CERTIFICATE_AUTHORITY_COMPROMISE",
        /// The subject has changed.
        AffiliationChanged = "AFFILIATION_CHANGED",
        /// Another certificate replaces it.
        Superseded = "SUPERSEDED",
        /// Nobody needs it any more.
        CessationOfOperation = "CESSATION_OF_OPERATION",
        /// The subject has lost a right.
        PrivilegeWithdrawn = "PRIVILEGE_WITHDRAWN",
        /// Others know an attribute authority's key.
        AttributeAuthorityCompromise = "A_A_COMPROMISE",
    }
}

/// The revocation of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Revoked {
    /// The certificate's serial number.
    pub serial: Serial,
    /// When it was revoked.
    pub time: i64,
    /// Why it was revoked.
    pub reason: RevocationReason,
}

/// The content of a CRL.
#[derive(Debug, Clone, Copy)]
pub struct Crl<'a> {
    /// Its number, which must grow with each CRL.
    pub number: u64,
    /// The start of its validity.
    pub this_update: i64,
    /// The end of its validity.
    pub next_update: i64,
    /// The URL in the certificates of its partition; `None` for a complete CRL.
    pub partition_url: Option<&'a str>,
    /// Its entries.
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
    /// Returns `None` for `UNSPECIFIED`, which has no code in a CRL (RFC 5280 section 5.3.1).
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
    /// Creates a CRL.
    ///
    /// # Errors
    /// `InvalidRequest` if the authority has no certificate.
    pub fn crl(&self, crl: &Crl<'_>) -> Result<Unsigned> {
        let own = self.imported()?.own();
        let mut extensions =
            vec![authority_key_id(own)?, Extension::new(oid::CRL_NUMBER, false, &crl.number)?];
        if let Some(url) = crl.partition_url {
            let point = IssuingDistributionPoint {
                distribution_point: Some(distribution_point(url)?),
                only_contains_user_certs: false,
                only_contains_ca_certs: false,
                only_some_reasons: None,
                indirect_crl: false,
                only_contains_attribute_certs: false,
            };
            extensions.push(Extension::new(oid::ISSUING_POINT, true, &point)?);
        }
        let signing = self.configuration.signing_algorithm.signing()?;
        let content = TbsCertList {
            version: 1,
            algorithm: signing.identifier.clone(),
            issuer: own.subject.encoded.clone(),
            this_update: date(crl.this_update).into(),
            next_update: date(crl.next_update).into(),
            entries: (!crl.revoked.is_empty()).then(|| entries(crl.revoked)).transpose()?,
            extensions,
        };
        Unsigned::new(&content, signing, self.public_key_info)
    }
}

/// Encodes each entry once. In a list, `der` would measure each again for every structure around it.
fn entries(revoked: &[Revoked]) -> der::Result<Any> {
    let reason = |code: CrlReason| Any::encode_from(&vec![Extension::new(oid::REASON, false, &code)?]);
    let reasons = RevocationReason::ALL.iter().map(|known| known.code().map(reason).transpose());
    let reasons = reasons.collect::<der::Result<Vec<_>>>()?;
    let mut all = Vec::new();
    for one in revoked {
        let extensions = reasons[one.reason as usize].clone();
        all.extend(
            RevokedCertificate { serial: one.serial.number(), time: date(one.time).into(), extensions }
                .to_der()?,
        );
    }
    Any::new(Tag::Sequence, all)
}
