//! Parses X.509 certificates, and provides the fields that Strongroom needs.

use std::fmt;

use strongroom_model::{
    AttributeType as A, Attributes, Error, Hash, KeyType, ObjectClass, Result, ReturnCode, ck,
};
use x509_cert::der::{self, Decode, Encode, Reader, SliceReader};
use x509_cert::ext::pkix::{BasicConstraints, KeyUsage};

use super::signature;
use super::{PemKind, from_pem, to_pem};
use crate::{Key, digest, from_public_key_info};

/// The maximum length of a DER-encoded certificate in bytes.
pub const MAX_CERTIFICATE_LEN: usize = 16 * 1024;

/// A parsed X.509 certificate.
///
/// The error messages of this type have no subject ("has a KeyUsage that can't be read"), so that the caller
/// can put the certificate's name before them.
#[derive(Clone)]
pub struct Certificate {
    der: Vec<u8>,
    /// The TBSCertificate in its original encoding, which is what the signature covers.
    signed_bytes: Vec<u8>,
    parsed: x509_cert::Certificate,
}

impl Certificate {
    /// Parses a DER-encoded certificate.
    ///
    /// # Errors
    /// `ARGUMENTS_BAD` if the certificate is malformed or longer than [`MAX_CERTIFICATE_LEN`].
    pub fn from_der(der: &[u8]) -> Result<Self> {
        if der.len() > MAX_CERTIFICATE_LEN {
            return Err(invalid(format!(
                "has {} bytes, but a certificate can have at most {MAX_CERTIFICATE_LEN}",
                der.len()
            )));
        }

        let parsed = x509_cert::Certificate::from_der(der).map_err(malformed)?;
        if parsed.signature_algorithm() != parsed.tbs_certificate().signature() {
            return Err(invalid("specifies two different signature algorithms"));
        }
        let signed_bytes = extract_signed_bytes(der).map_err(malformed)?;

        // Both extensions are parsed once here, only to reject malformed ones. `is_authority` and
        // `may_sign_certificates` can then ignore parsing errors.
        let certificate = Self { der: der.to_vec(), signed_bytes, parsed };
        certificate.basic_constraints()?;
        certificate.key_usage()?;
        Ok(certificate)
    }

    /// Parses PEM text that contains exactly one certificate.
    ///
    /// # Errors
    /// `ARGUMENTS_BAD` if the text or the certificate is malformed.
    pub fn from_pem(text: &str) -> Result<Self> {
        Self::from_der(&from_pem(PemKind::Certificate, text)?)
    }

    /// Returns the DER encoding from which the certificate was parsed.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Returns the certificate as a PEM block.
    pub fn to_pem(&self) -> String {
        to_pem(PemKind::Certificate, &self.der)
    }

    /// Returns the subject's distinguished name in the string format of RFC 4514.
    pub fn subject(&self) -> String {
        self.parsed.tbs_certificate().subject().to_string()
    }

    /// Returns the issuer's distinguished name in the string format of RFC 4514.
    pub fn issuer(&self) -> String {
        self.parsed.tbs_certificate().issuer().to_string()
    }

    /// Returns whether this certificate's issuer name equals the subject name of `other`. The signature isn't
    /// checked.
    pub fn claims_issuer(&self, other: &Self) -> bool {
        self.parsed.tbs_certificate().issuer() == other.parsed.tbs_certificate().subject()
    }

    /// Returns the first second of the validity period, as Unix time.
    pub fn not_before(&self) -> u64 {
        self.parsed.tbs_certificate().validity().not_before.to_unix_duration().as_secs()
    }

    /// Returns the last second of the validity period, as Unix time.
    pub fn not_after(&self) -> u64 {
        self.parsed.tbs_certificate().validity().not_after.to_unix_duration().as_secs()
    }

    /// Describes the validity period for a message, as "valid from ... to ...".
    pub fn validity(&self) -> String {
        let validity = self.parsed.tbs_certificate().validity();
        format!("valid from {} to {}", validity.not_before, validity.not_after)
    }

    /// Returns the certificate's public key as a DER SubjectPublicKeyInfo.
    ///
    /// # Errors
    /// `FUNCTION_FAILED` if the key can't be encoded, which never happens for a parsed certificate.
    pub fn public_key_info(&self) -> Result<Vec<u8>> {
        self.parsed.tbs_certificate().subject_public_key_info().to_der().map_err(|error| {
            Error::new(ReturnCode::FUNCTION_FAILED, format!("has a key that can't be encoded: {error}"))
        })
    }

    /// Parses the certificate's public key, and returns the key with its type.
    ///
    /// # Errors
    /// The errors of [`from_public_key_info`].
    pub fn public_key(&self) -> Result<(KeyType, Key)> {
        let (key_type, attributes) = from_public_key_info(&self.public_key_info()?)?;
        let key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes)?;
        Ok((key_type, key))
    }

    /// Returns the attributes of a PKCS#11 object for the certificate.
    ///
    /// The subject, the issuer and the serial number are included for clients that search by them. Java
    /// builds chains by subject and issuer, and NSS finds a certificate by issuer and serial number.
    pub fn attributes(&self) -> Attributes {
        const ENCODABLE: &str = "a part of a parsed certificate can be encoded";
        let tbs = self.parsed.tbs_certificate();

        Attributes::new()
            .with(A::CLASS, ObjectClass::Certificate.to_ck())
            .with(A::CERTIFICATE_TYPE, ck::CKC_X_509)
            .with(A::VALUE, self.der())
            .with(A::SUBJECT, tbs.subject().to_der().expect(ENCODABLE))
            .with(A::ISSUER, tbs.issuer().to_der().expect(ENCODABLE))
            .with(A::SERIAL_NUMBER, tbs.serial_number().to_der().expect(ENCODABLE))
    }

    /// Returns whether the certificate has any X.509 v3 extension.
    pub fn has_extensions(&self) -> bool {
        self.parsed.tbs_certificate().extensions().is_some_and(|extensions| !extensions.is_empty())
    }

    /// Returns whether the BasicConstraints extension marks the certificate as a CA, or `None` if that
    /// extension is missing.
    pub fn is_authority(&self) -> Option<bool> {
        self.basic_constraints().ok().flatten().map(|constraints| constraints.ca)
    }

    /// Returns whether the KeyUsage extension allows signing certificates. A certificate without that
    /// extension has no restriction.
    pub fn may_sign_certificates(&self) -> bool {
        self.key_usage().ok().flatten().is_none_or(|usage| usage.key_cert_sign())
    }

    /// Returns the SHA-256 of the certificate's DER encoding.
    pub fn fingerprint(&self) -> [u8; 32] {
        let mut fingerprint = [0; 32];
        fingerprint.copy_from_slice(&digest::digest(Hash::Sha256, &[&self.der]));
        fingerprint
    }

    /// Verifies this certificate's signature with the public key of `issuer`.
    ///
    /// # Errors
    /// `MECHANISM_INVALID` for a weak or unknown algorithm, `SIGNATURE_INVALID`, and the errors of
    /// [`Self::public_key`] for the issuer's key.
    pub fn check_signature(&self, issuer: &Self) -> Result<()> {
        // A BIT STRING that isn't a whole number of bytes becomes an empty signature, which fails to verify.
        let signature = self.parsed.signature().as_bytes().unwrap_or_default();
        signature::verify_for_tls(
            &issuer.public_key_info()?,
            self.parsed.signature_algorithm(),
            &self.signed_bytes,
            signature,
        )
    }

    pub(super) fn parsed(&self) -> &x509_cert::Certificate {
        &self.parsed
    }

    fn basic_constraints(&self) -> Result<Option<BasicConstraints>> {
        match self.parsed.tbs_certificate().get_extension::<BasicConstraints>() {
            Ok(extension) => Ok(extension.map(|(_critical, constraints)| constraints)),
            Err(error) => Err(invalid(format!("has BasicConstraints that can't be read: {error}"))),
        }
    }

    fn key_usage(&self) -> Result<Option<KeyUsage>> {
        match self.parsed.tbs_certificate().get_extension::<KeyUsage>() {
            Ok(extension) => Ok(extension.map(|(_critical, usage)| usage)),
            Err(error) => Err(invalid(format!("has a KeyUsage that can't be read: {error}"))),
        }
    }
}

impl fmt::Debug for Certificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Certificate of {} by {}", self.subject(), self.issuer())
    }
}

impl PartialEq for Certificate {
    fn eq(&self, other: &Self) -> bool {
        self.der == other.der
    }
}

impl Eq for Certificate {}

/// Returns the original bytes of a certificate's TBSCertificate, which is the first of its three fields.
fn extract_signed_bytes(certificate: &[u8]) -> der::Result<Vec<u8>> {
    SliceReader::new(certificate)?.sequence(|reader| {
        let signed = reader.tlv_bytes()?.to_vec();
        let _algorithm = reader.tlv_bytes()?;
        let _signature = reader.tlv_bytes()?;
        Ok(signed)
    })
}

fn invalid(problem: impl Into<String>) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, problem)
}

fn malformed(error: der::Error) -> Error {
    invalid(format!("isn't a valid X.509 certificate ({error}): use the original file"))
}
