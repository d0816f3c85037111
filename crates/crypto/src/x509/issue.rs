//! Creates certificates and certificate requests.

use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;

use ::rsa::signature::Keypair;
use strongroom_model::{Error, Result, ReturnCode};
use x509_cert::builder::profile::BuilderProfile;
use x509_cert::builder::{Builder, CertificateBuilder};
use x509_cert::certificate::TbsCertificate;
use x509_cert::der::asn1::{BitString, GeneralizedTime, Ia5StringRef};
use x509_cert::der::{Decode, Document, Encode};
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

/// id-kp-serverAuth and id-kp-clientAuth (RFC 5280 section 4.2.1.12).
const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");
const CLIENT_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");

/// The purpose of a certificate's key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Usage {
    /// Signing certificates. The number limits the CAs between this one and an end certificate; `None` for no limit.
    Authority(Option<u8>),
    /// Signing certificates of TLS servers, but only for these names.
    ServerAuthority(PermittedNames),
    /// A TLS server with these DNS names and IP addresses.
    Server(Vec<String>),
    /// A TLS client.
    Client,
    /// Any purpose: no extension restricts the key.
    Any,
}

/// The content of a new certificate.
#[derive(Clone, Debug)]
pub struct CertificateOrder<'a> {
    /// The subject in the format of RFC 4514, which begins with the last part.
    pub subject: &'a str,
    /// Returns the DER SubjectPublicKeyInfo of its key.
    pub public_key_info: &'a [u8],
    /// The purpose of its key.
    pub usage: Usage,
    /// The first second of its validity, in seconds since 1970.
    pub not_before: u64,
    /// The last second of its validity.
    pub not_after: u64,
}

/// An issuer of certificates.
#[derive(Clone, Copy, Debug)]
pub struct Issuer<'a> {
    /// The private key, RSA or EC.
    pub key: &'a Key,
    /// The issuer's certificate; `None` for a self-signed one.
    pub certificate: Option<&'a Certificate>,
}

impl Issuer<'_> {
    /// Creates a certificate, signed with SHA-256.
    ///
    /// # Errors
    /// `ARGUMENTS_BAD` for an invalid subject, and those of signing.
    pub fn issue(&self, order: &CertificateOrder<'_>) -> Result<Certificate> {
        let subject = name(order.subject)?;
        let issuer = self
            .certificate
            .map_or_else(|| subject.clone(), |by| by.parsed().tbs_certificate().subject().clone());
        let profile = Profile { subject, issuer, usage: &order.usage };
        let validity = Validity::new(time(order.not_before)?, time(order.not_after)?);
        let serial: [u8; 16] = random::bytes();
        let make = || -> x509_cert::builder::Result<_> {
            let key = SubjectPublicKeyInfoOwned::from_der(order.public_key_info)?;
            // The serial number is positive and always has the same length.
            let serial = SerialNumber::new(&[&[0x40 | serial[0] >> 2], &serial[1..]].concat())?;
            let mut builder = CertificateBuilder::new(profile, serial, validity, key)?;
            let signer = Signer::new(self.key)?;
            let signed = builder.finalize(&signer)?;
            builder.assemble(signer.sign(&signed)?, &signer)
        };
        let made = make().map_err(failed)?;
        Certificate::from_der(&made.to_der().map_err(failed)?)
    }
}

/// Creates a certificate request in DER, with a subject and a key, which signs it with SHA-256.
///
/// # Errors
/// As [`Issuer::issue`].
pub fn request(key: &Key, subject: &str) -> Result<Vec<u8>> {
    let subject = name(subject)?;
    let make = || -> x509_cert::builder::Result<_> {
        let signer = Signer::new(key)?;
        let public_key = SubjectPublicKeyInfoOwned::from_der(&signer.public.0)?;
        let info =
            CertReqInfo { version: Default::default(), subject, public_key, attributes: Default::default() };
        let signature = signer.sign(&info.to_der()?)?;
        Ok(CertReq { info, algorithm: signer.algorithm.clone(), signature }.to_der()?)
    };
    make().map_err(failed)
}

/// Returns a name in the format of RFC 4514 as [`Certificate::subject`] would, or `None` if it's invalid.
pub fn normalized_name(text: &str) -> Option<String> {
    name(text).ok().map(|name| name.to_string())
}

/// The extensions of a certificate (RFC 5280 section 4.2.1).
struct Profile<'a> {
    subject: Name,
    issuer: Name,
    usage: &'a Usage,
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
        own: SubjectPublicKeyInfoRef<'_>,
        issuers: SubjectPublicKeyInfoRef<'_>,
        _tbs: &TbsCertificate,
    ) -> x509_cert::builder::Result<Vec<Extension>> {
        let mut all = Vec::new();
        let (ca, path_len_constraint) = match self.usage {
            Usage::Authority(path) => (true, *path),
            Usage::ServerAuthority(_) => (true, None),
            Usage::Server(_) | Usage::Client => (false, None),
            Usage::Any => {
                return Ok(vec![SubjectKeyIdentifier::try_from(own)?.to_extension(&self.subject, &[])?]);
            }
        };
        let usages = match ca {
            true => KeyUsages::KeyCertSign | KeyUsages::CRLSign,
            false => KeyUsages::DigitalSignature | KeyUsages::KeyEncipherment,
        };

        let mut add = |extension: Extension| all.push(extension);
        add(BasicConstraints { ca, path_len_constraint }.to_extension(&self.subject, &[])?);
        add(KeyUsage(usages).to_extension(&self.subject, &[])?);
        add(SubjectKeyIdentifier::try_from(own)?.to_extension(&self.subject, &[])?);
        add(AuthorityKeyIdentifier::try_from(issuers)?.to_extension(&self.subject, &[])?);

        let purpose = match self.usage {
            Usage::Authority(_) | Usage::Any => return Ok(all),
            Usage::ServerAuthority(names) => {
                add(names.extension()?);
                // Some verifiers refuse a root that has a purpose.
                if self.subject == self.issuer {
                    return Ok(all);
                }
                SERVER_AUTH
            }
            Usage::Server(_) => SERVER_AUTH,
            Usage::Client => CLIENT_AUTH,
        };
        add(ExtendedKeyUsage(vec![purpose]).to_extension(&self.subject, &[])?);

        if let Usage::Server(names) = self.usage
            && !names.is_empty()
        {
            let names = names.iter().map(|name| match name.parse::<IpAddr>() {
                Ok(address) => Ok(GeneralName::from(address)),
                Err(_) => Ok(GeneralName::DnsName(Ia5StringRef::new(name)?.into())),
            });
            let names = names.collect::<x509_cert::der::Result<Vec<_>>>()?;
            add(SubjectAltName(names).to_extension(&self.subject, &[])?);
        }
        Ok(all)
    }
}

/// An AWS-LC key that signs for the certificate builder.
struct Signer<'a> {
    key: &'a Key,
    public: PublicKeyInfo,
    algorithm: AlgorithmIdentifierOwned,
    mechanism: strongroom_model::Mechanism,
}

#[derive(Clone)]
struct PublicKeyInfo(Vec<u8>);

impl<'a> Signer<'a> {
    fn new(key: &'a Key) -> x509_cert::builder::Result<Self> {
        let (algorithm, mechanism) = signature::algorithm_of(key).map_err(signing_failed)?;
        Ok(Self {
            key,
            public: PublicKeyInfo(key.public_key_info().map_err(signing_failed)?),
            algorithm,
            mechanism,
        })
    }

    fn sign(&self, message: &[u8]) -> x509_cert::builder::Result<BitString> {
        let signature = sign(self.key, &self.mechanism, Input::Message(message)).map_err(signing_failed)?;
        let signature = match self.key {
            Key::EcPrivate(_) => signature::to_der(&signature)?,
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

fn name(text: &str) -> Result<Name> {
    let unreadable = |error| Error::new(ReturnCode::ARGUMENTS_BAD, format!("invalid name {text:?}: {error}"));
    Name::from_str(text).map_err(unreadable)
}

fn time(seconds: u64) -> Result<Time> {
    let time = GeneralizedTime::from_unix_duration(Duration::from_secs(seconds)).map_err(failed)?;
    // The builder encodes years before 2050 as RFC 5280 requires.
    Ok(Time::GeneralTime(time))
}

/// Converts an error of AWS-LC. The builder's error type has no variant for its message, so that is only in the log.
fn signing_failed(error: Error) -> x509_cert::builder::Error {
    x509_cert::builder::Error::Signature(::rsa::signature::Error::from_source(error.message))
}

fn failed(error: impl std::fmt::Display) -> Error {
    Error::new(ReturnCode::FUNCTION_FAILED, format!("the certificate can't be created: {error}"))
}
