//! Reads certificates (RFC 5280 section 4.1).

use der::asn1::{BitString, Int, OctetString};
use der::{Any, Decode, Sequence};
use strongroom_crypto::x509::{PemKind, to_pem};
use strongroom_model::Hash;
use x509_cert::time::Time;

use crate::asn1::{
    AlgorithmIdentifier, BasicConstraints, Extension, Signed, SubjectPublicKeyInfo, find, seconds,
};
use crate::names::Name;
use crate::verify::{self, Unverified};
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

/// A certificate that can be decoded. Nothing else about it is checked.
#[derive(Debug)]
pub(crate) struct Certificate {
    pub(crate) der: Vec<u8>,
    pub(crate) content: TbsCertificate,
    pub(crate) subject: Name,
    pub(crate) issuer: Name,
    /// Whether its subject is its issuer.
    pub(crate) is_self_issued: bool,
    /// Its BasicConstraints.
    pub(crate) basic: Option<BasicConstraints>,
    /// The authority key identifier of what its key signs.
    pub(crate) key_id: OctetString,
}

impl Certificate {
    pub(crate) fn read(der: Vec<u8>) -> der::Result<Self> {
        let content: TbsCertificate = Signed::from_der(&der)?.content.decode_as()?;
        let (subject, issuer) = (Name::read(content.subject.clone())?, Name::read(content.issuer.clone())?);
        let extension = |oid| find(content.extensions.as_deref().unwrap_or_default(), oid);
        let basic = extension(&oid::BASIC_CONSTRAINTS).map(Extension::read).transpose()?;
        let key_id = match extension(&oid::SUBJECT_KEY_ID) {
            Some(extension) => extension.read()?,
            None => OctetString::new(content.key.hash(Hash::Sha1))?,
        };
        let is_self_issued = subject.comparable() == issuer.comparable();
        Ok(Self { der, content, subject, issuer, is_self_issued, basic, key_id })
    }

    pub(crate) fn extensions(&self) -> &[Extension] {
        self.content.extensions.as_deref().unwrap_or_default()
    }

    pub(crate) fn not_before(&self) -> i64 {
        seconds(self.content.period.not_before)
    }

    pub(crate) fn not_after(&self) -> i64 {
        seconds(self.content.period.not_after)
    }

    pub(crate) fn path_length(&self) -> Option<u64> {
        self.basic?.path_length
    }

    /// Returns whether its issuer is the subject of another certificate.
    pub(crate) fn names_as_issuer(&self, other: &Self) -> bool {
        self.issuer.comparable() == other.subject.comparable()
    }

    /// Checks that the key of another certificate has signed it.
    pub(crate) fn check_signature(&self, by: &Self) -> Result<(), Unverified> {
        let signed =
            Signed::from_der(&self.der).ok().filter(|signed| signed.algorithm == self.content.algorithm);
        verify::check(&signed.ok_or(Unverified::Wrong)?, &by.content.key)
    }
}

/// What an audit report says about the content of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Summary {
    /// The subject in the format of RFC 4514: the last part first, and rare attributes in hexadecimal.
    pub subject: String,
    /// The first second of its validity.
    pub not_before: i64,
    /// The last second of its validity.
    pub not_after: i64,
}

impl Summary {
    /// Reads an issued certificate.
    ///
    /// # Errors
    /// `Internal`.
    pub fn of(certificate_der: &[u8]) -> Result<Self> {
        let read = || -> der::Result<Self> {
            let TbsCertificate { subject, period, .. } =
                Signed::from_der(certificate_der)?.content.decode_as()?;
            let subject = Name::read(subject)?.to_string();
            Ok(Self { subject, not_before: seconds(period.not_before), not_after: seconds(period.not_after) })
        };
        read().map_err(|error| PkiError::Internal(format!("A stored certificate is damaged ({error}).")))
    }
}

/// Returns the PEM block of a certificate. As on AWS, it has no line feed at its end.
pub fn certificate_pem(der: &[u8]) -> String {
    let mut text = to_pem(PemKind::Certificate, der);
    text.truncate(text.trim_end().len());
    text
}
