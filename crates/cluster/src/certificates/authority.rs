//! The daemon's own certificate authorities: two roots for the emulated hardware, and one CA that stands in
//! for the CA that an AWS customer would operate.

use std::fmt;
use std::ops::RangeInclusive;

use strongroom_crypto::x509::{Certificate, CertificateTemplate, Issuer, Usage};
use strongroom_crypto::{Key, generate_pair, parse_pkcs8, to_pkcs8};
use strongroom_model::{
    AttributeType, Attributes, Blob, Error, Mechanism, MechanismType, Result, ReturnCode,
};

/// The validity of the certificates that a CA issues: ten years, as in AWS's example for customers.
const VALIDITY_SECONDS: u64 = 3652 * 24 * 3600;
/// The validity of a CA's own certificate.
pub(super) const ROOT_VALIDITY_SECONDS: u64 = 2 * VALIDITY_SECONDS;
/// How long before its creation a certificate becomes valid, to allow for clocks that are behind.
pub(super) const BACKDATE_SECONDS: u64 = 3600;
/// The size of RSA keys, in bits.
const RSA_BITS: u64 = 2048;
/// The DER encoding of the OID of secp256r1, as `CKA_EC_PARAMS` requires it.
const P256_PARAMS: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
/// The organization in every subject, which keeps the certificates from being mistaken for real ones.
pub(super) const ORGANIZATION: &str = "O=Strongroom EMULATOR";

/// The role of a certificate authority.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuthorityKind {
    /// The CA emulates AWS's root for CloudHSM hardware.
    AwsRoot,
    /// The CA emulates the hardware manufacturer's root.
    ManufacturerRoot,
    /// The CA stands in for the customer's own CA, and certifies clusters and the AWS APIs.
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
        format!("CN=Strongroom {name},OU={},{ORGANIZATION}", super::random_id())
    }

    fn new_key(self) -> Result<Key> {
        match self {
            Self::AwsRoot | Self::ManufacturerRoot => new_rsa_key(),
            Self::Customer => new_ec_key(),
        }
    }
}

impl Authority {
    /// Generates the key and the self-signed certificate of a new CA. `now` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// Fails if AWS-LC can't generate the key or sign the certificate.
    pub fn generate(kind: AuthorityKind, now: u64) -> Result<Self> {
        let key = kind.new_key()?;
        let public_key_info = key.public_key_info()?;
        let template = CertificateTemplate {
            subject: &kind.subject(),
            public_key_info: &public_key_info,
            usage: Usage::Authority(None),
            not_before: now.saturating_sub(BACKDATE_SECONDS),
            not_after: now + ROOT_VALIDITY_SECONDS,
        };

        let certificate = Issuer { key: &key, certificate: None }.issue(&template)?;
        Ok(Self { key, certificate })
    }

    /// Serializes the CA as `certificate length (4, little-endian) | certificate in DER | key in PKCS#8`. The
    /// key isn't encrypted.
    ///
    /// # Errors
    ///
    /// Fails if AWS-LC can't encode the key.
    pub fn to_bytes(&self) -> Result<Blob> {
        let der = self.certificate.der();
        let mut bytes = Blob::from((der.len() as u32).to_le_bytes());
        bytes.extend(der);
        bytes.extend(&to_pkcs8(&self.key)?);
        Ok(bytes)
    }

    /// Parses the result of [`Self::to_bytes`].
    ///
    /// # Errors
    ///
    /// Fails if the bytes are malformed, or the key doesn't match the certificate.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let (len, rest) = bytes.split_first_chunk::<4>().ok_or_else(malformed_error)?;
        let (der, pkcs8) =
            rest.split_at_checked(u32::from_le_bytes(*len) as usize).ok_or_else(malformed_error)?;
        let certificate = Certificate::from_der(der)?;
        let key = read_key(pkcs8)?;

        if key.public_key_info()? != certificate.public_key_info()? {
            return Err(malformed_error());
        }
        Ok(Self { key, certificate })
    }

    /// Returns the CA's self-signed certificate.
    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// Generates a key for the AWS APIs' server, and certifies it. Returns the certificate in DER and the key
    /// in PKCS#8. `names` are host names and IP addresses, and `validity` is in seconds since 1970.
    ///
    /// # Errors
    ///
    /// `CKR_FUNCTION_FAILED` for a name that isn't ASCII, or any error of AWS-LC.
    pub fn certify_apis(&self, names: Vec<String>, validity: RangeInclusive<u64>) -> Result<(Vec<u8>, Blob)> {
        let key = new_ec_key()?;
        let certificate = self.issuer().issue(&CertificateTemplate {
            subject: &format!("CN=Strongroom AWS APIs,{ORGANIZATION}"),
            public_key_info: &key.public_key_info()?,
            usage: Usage::Server(names),
            not_before: *validity.start(),
            not_after: *validity.end(),
        })?;
        Ok((certificate.der().to_vec(), to_pkcs8(&key)?))
    }

    /// Issues a certificate for an intermediate CA, which may only certify end entities.
    pub(super) fn certify_authority(&self, key: &Key, subject: &str, now: u64) -> Result<Certificate> {
        let max_path_len = Some(0);
        certify(self.issuer(), key, subject, Usage::Authority(max_path_len), now)
    }

    /// Issues a TLS server certificate without host names for a cluster's key, and returns it in DER.
    pub(super) fn certify_cluster(&self, key: &Key, serial: &str, now: u64) -> Result<Vec<u8>> {
        let subject = format!("CN=Strongroom cluster {serial},{ORGANIZATION}");
        let certificate = certify(self.issuer(), key, &subject, Usage::Server(Vec::new()), now)?;
        Ok(certificate.der().to_vec())
    }

    fn issuer(&self) -> Issuer<'_> {
        Issuer { key: &self.key, certificate: Some(&self.certificate) }
    }
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Authority {}", self.certificate.subject())
    }
}

/// Issues a certificate for `key` that is valid for ten years from `now`.
pub(super) fn certify(
    issuer: Issuer<'_>,
    key: &Key,
    subject: &str,
    usage: Usage,
    now: u64,
) -> Result<Certificate> {
    let public_key_info = key.public_key_info()?;
    issuer.issue(&CertificateTemplate {
        subject,
        public_key_info: &public_key_info,
        usage,
        not_before: now.saturating_sub(BACKDATE_SECONDS),
        not_after: now + VALIDITY_SECONDS,
    })
}

fn malformed_error() -> Error {
    Error::new(
        ReturnCode::ARGUMENTS_BAD,
        "the file doesn't contain a CA's certificate and key: restore it from your copy",
    )
}

/// Parses a private key in PKCS#8.
pub(super) fn read_key(pkcs8: &[u8]) -> Result<Key> {
    parse_pkcs8(pkcs8).map(|(_, _, key)| key)
}

pub(super) fn new_rsa_key() -> Result<Key> {
    let template = Attributes::new().with(AttributeType::MODULUS_BITS, RSA_BITS);
    Ok(generate_pair(&Mechanism::plain(MechanismType::RSA_PKCS_KEY_PAIR_GEN), &template)?.key)
}

pub(super) fn new_ec_key() -> Result<Key> {
    let template = Attributes::new().with(AttributeType::EC_PARAMS, &P256_PARAMS[..]);
    Ok(generate_pair(&Mechanism::plain(MechanismType::EC_KEY_PAIR_GEN), &template)?.key)
}
