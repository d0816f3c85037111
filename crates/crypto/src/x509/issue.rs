//! Creates certificates and certificate requests.

use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;

use ::rsa::signature::Keypair;
use strongroom_model::{Error, Result, ReturnCode};
use x509_cert::builder::profile::BuilderProfile;
use x509_cert::builder::{self, Builder, CertificateBuilder};
use x509_cert::certificate::TbsCertificate;
use x509_cert::der::asn1::{BitString, GeneralizedTime, Ia5StringRef};
use x509_cert::der::{self, Decode, Document, Encode};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{
    AuthorityKeyIdentifier, BasicConstraints, ExtendedKeyUsage, KeyUsage, KeyUsages, SubjectAltName,
    SubjectKeyIdentifier,
};
use x509_cert::ext::{Extension, ToExtension};
use x509_cert::name::Name;
use x509_cert::request::{CertReq, CertReqInfo};
use x509_cert::serial_number::SerialNumber;
use x509_cert::spki::{
    AlgorithmIdentifierOwned, DynSignatureAlgorithmIdentifier, EncodePublicKey, ObjectIdentifier,
    SubjectPublicKeyInfoOwned, SubjectPublicKeyInfoRef,
};
use x509_cert::time::{Time, Validity};

use super::{Certificate, PermittedNames, signature};
use crate::operations::one_shot::{Input, sign};
use crate::{Key, random};

/// The extended key usage `id-kp-serverAuth` (RFC 5280 section 4.2.1.12).
const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");
/// The extended key usage `id-kp-clientAuth` (RFC 5280 section 4.2.1.12).
const CLIENT_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");

/// The purpose of a new certificate, which determines its extensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Usage {
    /// A CA. The number limits how many intermediate CAs may follow it in a chain, and `None` means no limit.
    Authority(Option<u8>),
    /// A CA that may issue certificates only for TLS servers with the permitted names.
    ServerAuthority(PermittedNames),
    /// A TLS server with these DNS names and IP addresses.
    Server(Vec<String>),
    /// A TLS client.
    Client,
    /// Any purpose. The certificate has no extension that restricts its key.
    Any,
}

/// The content of a new certificate.
#[derive(Clone, Debug)]
pub struct CertificateTemplate<'a> {
    /// The subject's distinguished name in the string format of RFC 4514, which lists the last component
    /// first.
    pub subject: &'a str,
    /// The subject's public key as a DER SubjectPublicKeyInfo.
    pub public_key_info: &'a [u8],
    /// The purpose of the certificate.
    pub usage: Usage,
    /// The first second of the validity period, as Unix time.
    pub not_before: u64,
    /// The last second of the validity period, as Unix time.
    pub not_after: u64,
}

/// The key and the certificate with which new certificates are signed.
#[derive(Clone, Copy, Debug)]
pub struct Issuer<'a> {
    /// The issuer's RSA or EC private key.
    pub key: &'a Key,
    /// The issuer's certificate, or `None` to create a self-signed certificate.
    pub certificate: Option<&'a Certificate>,
}

impl Issuer<'_> {
    /// Creates a certificate with a random serial number, and signs it with SHA-256.
    ///
    /// # Errors
    /// `ARGUMENTS_BAD` if the subject is invalid, and `FUNCTION_FAILED` if encoding or signing fails.
    pub fn issue(&self, template: &CertificateTemplate<'_>) -> Result<Certificate> {
        let subject = parse_name(template.subject)?;
        let issuer = match self.certificate {
            Some(certificate) => certificate.parsed().tbs_certificate().subject().clone(),
            None => subject.clone(),
        };
        let profile = Profile { subject, issuer, usage: &template.usage };
        let validity = Validity::new(to_time(template.not_before)?, to_time(template.not_after)?);

        let certificate = self.build(profile, validity, template.public_key_info).map_err(creation_failed)?;
        Certificate::from_der(&certificate.to_der().map_err(creation_failed)?)
    }

    fn build(
        &self,
        profile: Profile<'_>,
        validity: Validity,
        public_key_info: &[u8],
    ) -> builder::Result<x509_cert::Certificate> {
        let public_key = SubjectPublicKeyInfoOwned::from_der(public_key_info)?;
        let mut builder = CertificateBuilder::new(profile, random_serial_number()?, validity, public_key)?;

        let signer = Signer::new(self.key)?;
        let to_be_signed = builder.finalize(&signer)?;
        builder.assemble(signer.sign(&to_be_signed)?, &signer)
    }
}

/// Creates a DER-encoded certificate request for `subject` and the public half of `key`, and signs the
/// request with `key` and SHA-256.
///
/// # Errors
/// The errors of [`Issuer::issue`].
pub fn request(key: &Key, subject: &str) -> Result<Vec<u8>> {
    build_request(key, parse_name(subject)?).map_err(creation_failed)
}

fn build_request(key: &Key, subject: Name) -> builder::Result<Vec<u8>> {
    let signer = Signer::new(key)?;
    let public_key = SubjectPublicKeyInfoOwned::from_der(&signer.public.0)?;
    let info =
        CertReqInfo { version: Default::default(), subject, public_key, attributes: Default::default() };

    let signature = signer.sign(&info.to_der()?)?;
    Ok(CertReq { info, algorithm: signer.algorithm.clone(), signature }.to_der()?)
}

/// Rewrites a distinguished name of RFC 4514 in the form that [`Certificate::subject`] returns, so that the
/// two can be compared. Returns `None` if the name is invalid.
pub fn normalized_name(text: &str) -> Option<String> {
    parse_name(text).ok().map(|name| name.to_string())
}

/// Supplies the names and the extensions (RFC 5280 section 4.2.1) of a new certificate to the certificate
/// builder.
struct Profile<'a> {
    subject: Name,
    issuer: Name,
    usage: &'a Usage,
}

impl Profile<'_> {
    /// Returns the extensions that restrict a certificate to TLS servers or clients, and to certain names.
    fn tls_extensions(&self) -> der::Result<Vec<Extension>> {
        let mut extensions = Vec::new();
        match self.usage {
            Usage::Authority(_) | Usage::Any => {}
            Usage::ServerAuthority(names) => {
                extensions.push(names.extension()?);
                // Restrict the CA to server authentication, unless it's a root. Some verifiers reject a root
                // certificate that has an extended key usage.
                let is_root = self.subject == self.issuer;
                if !is_root {
                    extensions.push(self.extended_key_usage(SERVER_AUTH)?);
                }
            }
            Usage::Server(names) => {
                extensions.push(self.extended_key_usage(SERVER_AUTH)?);
                if !names.is_empty() {
                    let names = names.iter().map(|name| general_name(name)).collect::<der::Result<_>>()?;
                    extensions.push(SubjectAltName(names).to_extension(&self.subject, &[])?);
                }
            }
            Usage::Client => extensions.push(self.extended_key_usage(CLIENT_AUTH)?),
        }
        Ok(extensions)
    }

    fn extended_key_usage(&self, purpose: ObjectIdentifier) -> der::Result<Extension> {
        ExtendedKeyUsage(vec![purpose]).to_extension(&self.subject, &[])
    }
}

impl BuilderProfile for Profile<'_> {
    fn get_issuer(&self, _subject: &Name) -> Name {
        self.issuer.clone()
    }

    fn get_subject(&self) -> Name {
        self.subject.clone()
    }

    fn build_extensions(
        &self,
        subject_key: SubjectPublicKeyInfoRef<'_>,
        issuer_key: SubjectPublicKeyInfoRef<'_>,
        _tbs: &TbsCertificate,
    ) -> builder::Result<Vec<Extension>> {
        let subject_key_id = SubjectKeyIdentifier::try_from(subject_key)?.to_extension(&self.subject, &[])?;
        let (ca, path_len_constraint) = match self.usage {
            Usage::Authority(max_path_len) => (true, *max_path_len),
            Usage::ServerAuthority(_) => (true, None),
            Usage::Server(_) | Usage::Client => (false, None),
            Usage::Any => return Ok(vec![subject_key_id]),
        };
        let key_usages = if ca {
            KeyUsages::KeyCertSign | KeyUsages::CRLSign
        } else {
            KeyUsages::DigitalSignature | KeyUsages::KeyEncipherment
        };

        let mut extensions = vec![
            BasicConstraints { ca, path_len_constraint }.to_extension(&self.subject, &[])?,
            KeyUsage(key_usages).to_extension(&self.subject, &[])?,
            subject_key_id,
            AuthorityKeyIdentifier::try_from(issuer_key)?.to_extension(&self.subject, &[])?,
        ];
        extensions.extend(self.tls_extensions()?);
        Ok(extensions)
    }
}

/// Adapts a [`Key`] to the traits that the certificate builder requires of a signer.
struct Signer<'a> {
    key: &'a Key,
    public: PublicKeyInfo,
    algorithm: AlgorithmIdentifierOwned,
    mechanism: strongroom_model::Mechanism,
}

/// A DER SubjectPublicKeyInfo, which the certificate builder treats as the signer's verifying key.
#[derive(Clone)]
struct PublicKeyInfo(Vec<u8>);

impl<'a> Signer<'a> {
    fn new(key: &'a Key) -> builder::Result<Self> {
        let (algorithm, mechanism) = signature::signing_algorithm(key).map_err(signing_failed)?;
        Ok(Self {
            key,
            public: PublicKeyInfo(key.public_key_info().map_err(signing_failed)?),
            algorithm,
            mechanism,
        })
    }

    fn sign(&self, message: &[u8]) -> builder::Result<BitString> {
        let signature = sign(self.key, &self.mechanism, Input::Message(message)).map_err(signing_failed)?;
        let signature = match self.key {
            Key::EcPrivate(_) => signature::encode_ecdsa(&signature)?,
            _ => signature.to_vec(),
        };
        Ok(BitString::from_bytes(&signature)?)
    }
}

impl Keypair for Signer<'_> {
    type VerifyingKey = PublicKeyInfo;

    fn verifying_key(&self) -> PublicKeyInfo {
        self.public.clone()
    }
}

impl EncodePublicKey for PublicKeyInfo {
    fn to_public_key_der(&self) -> x509_cert::spki::Result<Document> {
        Ok(Document::try_from(self.0.as_slice())?)
    }
}

impl DynSignatureAlgorithmIdentifier for Signer<'_> {
    fn signature_algorithm_identifier(&self) -> x509_cert::spki::Result<AlgorithmIdentifierOwned> {
        Ok(self.algorithm.clone())
    }
}

fn parse_name(text: &str) -> Result<Name> {
    Name::from_str(text)
        .map_err(|error| Error::new(ReturnCode::ARGUMENTS_BAD, format!("invalid name {text:?}: {error}")))
}

/// Converts a server's name to an IP address if it parses as one, and otherwise to a DNS name.
fn general_name(name: &str) -> der::Result<GeneralName> {
    match name.parse::<IpAddr>() {
        Ok(address) => Ok(GeneralName::from(address)),
        Err(_) => Ok(GeneralName::DnsName(Ia5StringRef::new(name)?.into())),
    }
}

fn random_serial_number() -> der::Result<SerialNumber> {
    let mut bytes: [u8; 16] = random::bytes();
    // The two highest bits are set to 01. The 0 keeps the DER INTEGER positive without an extra byte, and the
    // 1 prevents leading zeros, so every serial number is encoded in 16 bytes.
    bytes[0] = 0x40 | bytes[0] >> 2;
    SerialNumber::new(&bytes)
}

fn to_time(unix_seconds: u64) -> Result<Time> {
    let time =
        GeneralizedTime::from_unix_duration(Duration::from_secs(unix_seconds)).map_err(creation_failed)?;
    // RFC 5280 requires UTCTime for a time before 2050, but the builder does that conversion itself.
    Ok(Time::GeneralTime(time))
}

/// Converts an error of the signing key. The builder's error type has no variant for a message, so the
/// message becomes the source of a signature error.
fn signing_failed(error: Error) -> builder::Error {
    builder::Error::Signature(::rsa::signature::Error::from_source(error.message))
}

fn creation_failed(error: impl std::fmt::Display) -> Error {
    Error::new(ReturnCode::FUNCTION_FAILED, format!("the certificate can't be created: {error}"))
}
