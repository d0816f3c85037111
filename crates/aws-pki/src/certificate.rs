//! Decodes X.509 certificates (RFC 5280 section 4.1).

use der::asn1::{BitString, Int, OctetString};
use der::{Any, Decode, Sequence};
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_model::Hash;
use x509_cert::time::Time;

use crate::asn1::{
    AlgorithmIdentifier, BasicConstraints, Extension, Signed, SubjectPublicKeyInfo, find_extension,
    unix_seconds,
};
use crate::names::Name;
use crate::verify::{SignatureError, verify_signature};
use crate::{PkiError, Result, oid};

/// The part of a certificate that its issuer signs (RFC 5280 section 4.1).
#[derive(Debug, Sequence)]
pub(crate) struct TbsCertificate {
    #[asn1(context_specific = "0", default = "Default::default")]
    pub(crate) version: u8,
    pub(crate) serial: Int,
    pub(crate) algorithm: AlgorithmIdentifier,
    pub(crate) issuer: Any,
    pub(crate) period: ValidityPeriod,
    pub(crate) subject: Any,
    pub(crate) key: SubjectPublicKeyInfo,
    #[asn1(context_specific = "1", tag_mode = "IMPLICIT", optional = "true")]
    pub(crate) issuer_id: Option<BitString>,
    #[asn1(context_specific = "2", tag_mode = "IMPLICIT", optional = "true")]
    pub(crate) subject_id: Option<BitString>,
    #[asn1(context_specific = "3", optional = "true")]
    pub(crate) extensions: Option<Vec<Extension>>,
}

#[derive(Debug, Sequence)]
pub(crate) struct ValidityPeriod {
    pub(crate) not_before: Time,
    pub(crate) not_after: Time,
}

/// A decoded certificate. Its signature, validity and extensions haven't been checked.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(crate) der: Vec<u8>,
    pub(crate) content: TbsCertificate,
    pub(crate) subject: Name,
    pub(crate) issuer: Name,
    /// Whether the subject and the issuer are the same name. The certificate need not be self-signed.
    pub(crate) is_self_issued: bool,
    pub(crate) basic_constraints: Option<BasicConstraints>,
    /// The subject key identifier, which becomes the authority key identifier in the certificates and CRLs
    /// that this key signs. If the extension is absent, the identifier is computed from the key.
    pub(crate) key_id: OctetString,
}

impl Certificate {
    pub(crate) fn read(der: Vec<u8>) -> der::Result<Self> {
        let content: TbsCertificate = Signed::from_der(&der)?.content.decode_as()?;
        let subject = Name::read(content.subject.clone())?;
        let issuer = Name::read(content.issuer.clone())?;
        let is_self_issued = subject.comparable() == issuer.comparable();

        let extensions = content.extensions.as_deref().unwrap_or_default();
        let basic_constraints =
            find_extension(extensions, &oid::BASIC_CONSTRAINTS).map(Extension::read).transpose()?;
        let key_id = match find_extension(extensions, &oid::SUBJECT_KEY_ID) {
            Some(extension) => extension.read()?,
            None => OctetString::new(content.key.hash(Hash::Sha1))?,
        };

        Ok(Self { der, content, subject, issuer, is_self_issued, basic_constraints, key_id })
    }

    pub(crate) fn extensions(&self) -> &[Extension] {
        self.content.extensions.as_deref().unwrap_or_default()
    }

    /// Returns the start of the validity period, in seconds since 1970.
    pub(crate) fn not_before(&self) -> i64 {
        unix_seconds(self.content.period.not_before)
    }

    /// Returns the end of the validity period, in seconds since 1970.
    pub(crate) fn not_after(&self) -> i64 {
        unix_seconds(self.content.period.not_after)
    }

    pub(crate) fn path_length(&self) -> Option<u64> {
        self.basic_constraints?.path_length
    }

    /// Returns whether this certificate's issuer name matches the subject of `candidate`.
    pub(crate) fn claims_issuer(&self, candidate: &Self) -> bool {
        self.issuer.comparable() == candidate.subject.comparable()
    }

    pub(crate) fn is_self_signed(&self) -> bool {
        self.is_self_issued && self.check_signature(self).is_ok()
    }

    /// Checks that the key in `signer` has signed this certificate.
    pub(crate) fn check_signature(&self, signer: &Self) -> Result<(), SignatureError> {
        let signed = Signed::from_der(&self.der).map_err(|_| SignatureError::Mismatch)?;

        // A certificate names its signature algorithm twice, and both must agree (RFC 5280 section 4.1.1.2).
        if signed.algorithm != self.content.algorithm {
            return Err(SignatureError::Mismatch);
        }
        verify_signature(&signed, &signer.content.key)
    }
}

/// The fields of a certificate that appear in an audit report.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The subject in the format of RFC 4514: the last RDN first, and uncommon attributes in hexadecimal.
    pub subject: String,
    /// The start of the validity period, in seconds since 1970.
    pub not_before: i64,
    /// The inclusive end of the validity period, in seconds since 1970.
    pub not_after: i64,
}

impl Summary {
    /// Extracts the summary from a certificate that a CA has issued and stored.
    ///
    /// # Errors
    /// Returns [`PkiError::Internal`] if the certificate is corrupt.
    pub fn of(certificate_der: &[u8]) -> Result<Self> {
        Self::decode(certificate_der)
            .map_err(|error| PkiError::Internal(format!("A stored certificate is damaged ({error}).")))
    }

    fn decode(certificate_der: &[u8]) -> der::Result<Self> {
        let TbsCertificate { subject, period, .. } =
            Signed::from_der(certificate_der)?.content.decode_as()?;
        Ok(Self {
            subject: Name::read(subject)?.to_string(),
            not_before: unix_seconds(period.not_before),
            not_after: unix_seconds(period.not_after),
        })
    }
}

/// Encodes a certificate as PEM. As on AWS, the text has no trailing line feed.
pub fn certificate_pem(der: &[u8]) -> String {
    let mut text = to_pem(PemKind::Certificate, der);
    text.truncate(text.trim_end().len());
    text
}
