//! Parsed X.509 certificates.

use std::fmt;

use strongroom_model::{
    AttributeType as A, Attributes, Error, Hash, KeyType, ObjectClass, Result, ReturnCode, ck,
};
use x509_cert::der::{Decode, Encode, Reader, SliceReader};
use x509_cert::ext::pkix::{BasicConstraints, KeyUsage};

use super::signature;
use super::{PemKind, from_pem, to_pem};
use crate::{Key, digest, from_public_key_info};

/// The longest certificate in bytes.
pub const MAX_CERTIFICATE: usize = 16 * 1024;

/// A certificate. Its error messages continue a sentence that begins with the name of the certificate: "isn't a certificate".
#[derive(Clone)]
pub struct Certificate {
    der: Vec<u8>,
    /// The signed part, with its original bytes.
    signed: Vec<u8>,
    parsed: x509_cert::Certificate,
}

impl Certificate {
    /// Reads a certificate in DER.
    ///
    /// # Errors
    /// `ARGUMENTS_BAD`.
    pub fn from_der(der: &[u8]) -> Result<Self> {
        if der.len() > MAX_CERTIFICATE {
            return Err(refused(format!(
                "has {} bytes, and a certificate no more than {MAX_CERTIFICATE}",
                der.len()
            )));
        }
        let malformed = |error: x509_cert::der::Error| {
            refused(format!("isn't a valid X.509 certificate ({error}): use the original file"))
        };
        let parsed = x509_cert::Certificate::from_der(der).map_err(malformed)?;
        if parsed.signature_algorithm() != parsed.tbs_certificate().signature() {
            return Err(refused("names two algorithms for its signature".to_owned()));
        }
        let mut reader = SliceReader::new(der).map_err(malformed)?;
        let read = |reader: &mut SliceReader<'_>| -> x509_cert::der::Result<Vec<u8>> {
            let signed = reader.tlv_bytes()?.to_vec();
            reader.tlv_bytes()?;
            reader.tlv_bytes()?;
            Ok(signed)
        };
        let signed = reader.sequence(read).map_err(malformed)?;
        let certificate = Self { der: der.to_vec(), signed, parsed };
        // Malformed extensions are refused here, so that reading them later can't fail.
        certificate.constraints()?;
        certificate.usage()?;
        Ok(certificate)
    }

    /// Reads a certificate from a PEM text with one block.
    ///
    /// # Errors
    /// `ARGUMENTS_BAD`.
    pub fn from_pem(text: &str) -> Result<Self> {
        Self::from_der(&from_pem(PemKind::Certificate, text)?)
    }

    /// Returns the DER encoding.
    pub fn der(&self) -> &[u8] {
        &self.der
    }

    /// Returns the PEM text.
    pub fn to_pem(&self) -> String {
        to_pem(PemKind::Certificate, &self.der)
    }

    /// Returns the subject in the format of RFC 4514.
    pub fn subject(&self) -> String {
        self.parsed.tbs_certificate().subject().to_string()
    }

    /// Returns the issuer in the format of RFC 4514.
    pub fn issuer(&self) -> String {
        self.parsed.tbs_certificate().issuer().to_string()
    }

    /// Returns whether another certificate's subject is exactly its issuer.
    pub fn names_as_issuer(&self, other: &Self) -> bool {
        self.parsed.tbs_certificate().issuer() == other.parsed.tbs_certificate().subject()
    }

    /// Returns the first second of its validity, in seconds since 1970.
    pub fn not_before(&self) -> u64 {
        self.parsed.tbs_certificate().validity().not_before.to_unix_duration().as_secs()
    }

    /// Returns the last second of its validity.
    pub fn not_after(&self) -> u64 {
        self.parsed.tbs_certificate().validity().not_after.to_unix_duration().as_secs()
    }

    /// Describes its validity: "valid from ... to ...".
    pub fn validity(&self) -> String {
        let validity = self.parsed.tbs_certificate().validity();
        format!("valid from {} to {}", validity.not_before, validity.not_after)
    }

    /// Returns the DER SubjectPublicKeyInfo of its key.
    ///
    /// # Errors
    /// `FUNCTION_FAILED`, which never happens for a parsed certificate.
    pub fn public_key_info(&self) -> Result<Vec<u8>> {
        self.parsed.tbs_certificate().subject_public_key_info().to_der().map_err(|error| {
            Error::new(ReturnCode::FUNCTION_FAILED, format!("has a key that can't be encoded: {error}"))
        })
    }

    /// Returns the type of its key and the parsed key.
    ///
    /// # Errors
    /// Those of [`from_public_key_info`].
    pub fn public_key(&self) -> Result<(KeyType, Key)> {
        let (key_type, attributes) = from_public_key_info(&self.public_key_info()?)?;
        let key = Key::from_attributes(ObjectClass::PublicKey, key_type, &attributes)?;
        Ok((key_type, key))
    }

    /// Returns the attributes of its PKCS#11 object. Java builds chains by subject and issuer, and NSS finds
    /// a certificate by issuer and serial number.
    pub fn attributes(&self) -> Attributes {
        const ENCODABLE: &str = "a part of a parsed certificate can be encoded";
        let signed = self.parsed.tbs_certificate();

        Attributes::new()
            .with(A::CLASS, ObjectClass::Certificate.to_ck())
            .with(A::CERTIFICATE_TYPE, ck::CKC_X_509)
            .with(A::VALUE, self.der())
            .with(A::SUBJECT, signed.subject().to_der().expect(ENCODABLE))
            .with(A::ISSUER, signed.issuer().to_der().expect(ENCODABLE))
            .with(A::SERIAL_NUMBER, signed.serial_number().to_der().expect(ENCODABLE))
    }

    /// Returns whether it has extensions.
    pub fn has_extensions(&self) -> bool {
        self.parsed.tbs_certificate().extensions().is_some_and(|extensions| !extensions.is_empty())
    }

    /// Returns whether its BasicConstraints mark it as a CA; `None` without them.
    pub fn is_authority(&self) -> Option<bool> {
        self.constraints().ok().flatten().map(|constraints| constraints.ca)
    }

    /// Returns whether its key can sign certificates. Without a KeyUsage it can.
    pub fn may_sign_certificates(&self) -> bool {
        self.usage().ok().flatten().is_none_or(|usage| usage.key_cert_sign())
    }

    /// Returns the SHA-256 of its DER encoding.
    pub fn fingerprint(&self) -> [u8; 32] {
        let mut fingerprint = [0; 32];
        fingerprint.copy_from_slice(&digest::digest(Hash::Sha256, &[&self.der]));
        fingerprint
    }

    /// Checks that another certificate's key has signed it.
    ///
    /// # Errors
    /// `MECHANISM_INVALID` for a weak or unknown algorithm, `SIGNATURE_INVALID`, and those of the key.
    pub fn check_signature(&self, by: &Self) -> Result<()> {
        let signature = self.parsed.signature().as_bytes().unwrap_or_default();
        signature::check(&by.public_key_info()?, self.parsed.signature_algorithm(), &self.signed, signature)
    }

    pub(super) fn parsed(&self) -> &x509_cert::Certificate {
        &self.parsed
    }

    fn constraints(&self) -> Result<Option<BasicConstraints>> {
        let found = self.parsed.tbs_certificate().get_extension::<BasicConstraints>();
        let unreadable = |error| refused(format!("has BasicConstraints that can't be read: {error}"));
        Ok(found.map_err(unreadable)?.map(|(_, constraints)| constraints))
    }

    fn usage(&self) -> Result<Option<KeyUsage>> {
        let found = self.parsed.tbs_certificate().get_extension::<KeyUsage>();
        let unreadable = |error| refused(format!("has a KeyUsage that can't be read: {error}"));
        Ok(found.map_err(unreadable)?.map(|(_, usage)| usage))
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

fn refused(why: String) -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, why)
}
