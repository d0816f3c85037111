//! Certificate authorities: two roots for the emulated hardware, and one that acts as the customer's.

use std::fmt;
use std::ops::RangeInclusive;

use strongroom_crypto::x509::{Certificate, CertificateOrder, Issuer, Usage};
use strongroom_crypto::{Key, generate_pair, parse_pkcs8, to_pkcs8};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Mechanism, MechanismType, Result, ReturnCode,
};

/// The validity of the certificates that they sign, in days: ten years, as in AWS's example for customers.
const DAYS: u64 = 3652;
/// The validity of their own certificates, in days.
pub(super) const ROOT_DAYS: u64 = 2 * DAYS;
pub(super) const DAY: u64 = 24 * 3600;
/// How long before its creation a certificate becomes valid, in seconds, because clocks differ.
pub(super) const EARLIER: u64 = 3600;
/// The size of RSA keys, in bits.
const RSA_BITS: u64 = 2048;
/// The OID of secp256r1, as in `CKA_EC_PARAMS`.
const P256: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
/// Part of every name, so that nobody mistakes a certificate for a real one.
pub(super) const ORGANIZATION: &str = "O=Strongroom EMULATOR";

/// The role of an authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthorityKind {
    /// Emulates the AWS root for CloudHSM hardware.
    AwsRoot,
    /// Emulates the hardware manufacturer's root.
    ManufacturerRoot,
    /// Acts as the customer's authority.
    Customer,
}

/// A certificate authority with its key and its self-signed certificate.
pub struct Authority {
    key: Key,
    certificate: Certificate,
}

impl AuthorityKind {
    fn subject(self) -> String {
        let name = match self {
            Self::AwsRoot => "CloudHSM Root-G1 EMULATOR",
            Self::ManufacturerRoot => "HSM manufacturer root EMULATOR",
            Self::Customer => "customer CA of this installation",
        };
        format!("CN=Strongroom {name},OU={},{ORGANIZATION}", super::new_id())
    }

    fn new_key(self) -> Result<Key> {
        match self {
            Self::AwsRoot | Self::ManufacturerRoot => new_rsa_key(),
            Self::Customer => new_ec_key(),
        }
    }
}

impl Authority {
    /// Creates an authority. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// The errors of AWS-LC.
    pub fn make(kind: AuthorityKind, now: u64) -> Result<Self> {
        let key = kind.new_key()?;
        let public_key_info = key.public_key_info()?;
        let order = CertificateOrder {
            subject: &kind.subject(),
            public_key_info: &public_key_info,
            usage: Usage::Authority(None),
            not_before: now.saturating_sub(EARLIER),
            not_after: now + ROOT_DAYS * DAY,
        };
        let certificate = Issuer { key: &key, certificate: None }.issue(&order)?;
        Ok(Self { key, certificate })
    }

    /// Returns the certificate and the private key, unencrypted.
    ///
    /// # Errors
    ///
    /// The errors of AWS-LC.
    pub fn to_bytes(&self) -> Result<Blob> {
        let der = self.certificate.der();
        let mut bytes = Blob::from((der.len() as u32).to_le_bytes());
        bytes.extend(der);
        bytes.extend(&to_pkcs8(&self.key)?);
        Ok(bytes)
    }

    /// Reads the result of [`Self::to_bytes`].
    ///
    /// # Errors
    ///
    /// `ARGUMENTS_BAD` for anything else.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let bad = || {
            Error::new(
                ReturnCode::ARGUMENTS_BAD,
                "the file doesn't contain a CA's certificate and key: restore it from your copy",
            )
        };
        let (len, rest) = bytes.split_first_chunk::<4>().ok_or_else(bad)?;
        let (der, pkcs8) = rest.split_at_checked(u32::from_le_bytes(*len) as usize).ok_or_else(bad)?;
        let certificate = Certificate::from_der(der)?;
        let key = read_key(pkcs8)?;
        if key.public_key_info()? != certificate.public_key_info()? {
            return Err(bad());
        }
        Ok(Self { key, certificate })
    }

    /// Returns its certificate.
    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// Returns a certificate for the AWS APIs as DER, and its new key as PKCS#8. `names` are host names and
    /// IP addresses, and `validity` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// The errors of AWS-LC, and `FUNCTION_FAILED` for a name that isn't ASCII.
    pub fn certify_apis(&self, names: Vec<String>, validity: RangeInclusive<u64>) -> Result<(Vec<u8>, Blob)> {
        let key = new_ec_key()?;
        let issuer = Issuer { key: &self.key, certificate: Some(&self.certificate) };
        let certificate = issuer.issue(&CertificateOrder {
            subject: &format!("CN=Strongroom AWS APIs,{ORGANIZATION}"),
            public_key_info: &key.public_key_info()?,
            usage: Usage::Server(names),
            not_before: *validity.start(),
            not_after: *validity.end(),
        })?;
        Ok((certificate.der().to_vec(), to_pkcs8(&key)?))
    }

    /// Signs a certificate for another authority.
    pub(super) fn certify_authority(&self, key: &Key, subject: &str, now: u64) -> Result<Certificate> {
        self.certify(key, subject, Usage::Authority(Some(0)), now)
    }

    /// Signs a certificate for a cluster's key, and returns it as DER.
    pub(super) fn certify_cluster(&self, key: &Key, serial: &str, now: u64) -> Result<Vec<u8>> {
        let subject = format!("CN=Strongroom cluster {serial},{ORGANIZATION}");
        Ok(self.certify(key, &subject, Usage::Server(Vec::new()), now)?.der().to_vec())
    }

    fn certify(&self, key: &Key, subject: &str, usage: Usage, now: u64) -> Result<Certificate> {
        certify(Issuer { key: &self.key, certificate: Some(&self.certificate) }, key, subject, usage, now)
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authority {}", self.certificate.subject())
    }
}

/// Signs a certificate that is valid for ten years.
pub(super) fn certify(
    issuer: Issuer<'_>,
    key: &Key,
    subject: &str,
    usage: Usage,
    now: u64,
) -> Result<Certificate> {
    let public_key_info = key.public_key_info()?;
    issuer.issue(&CertificateOrder {
        subject,
        public_key_info: &public_key_info,
        usage,
        not_before: now.saturating_sub(EARLIER),
        not_after: now + DAYS * DAY,
    })
}

pub(super) fn read_key(pkcs8: &[u8]) -> Result<Key> {
    parse_pkcs8(pkcs8).map(|(_, _, key)| key)
}

pub(super) fn new_rsa_key() -> Result<Key> {
    let template = Attributes::new().with(AttributeType::MODULUS_BITS, RSA_BITS);
    Ok(generate_pair(&Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN), &template)?.key)
}

pub(super) fn new_ec_key() -> Result<Key> {
    let template = Attributes::new().with(AttributeType::EC_PARAMS, &P256[..]);
    Ok(generate_pair(&Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), &template)?.key)
}
