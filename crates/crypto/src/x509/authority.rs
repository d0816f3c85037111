//! The rule for the CAs of TLS: those that certify a cluster, and the trust anchors of its clients.

use std::fmt;

use strongroom_model::{Error, KeyType};

use super::Certificate;
use crate::Key;

/// The sizes of a CA's RSA key, in bits (AWS CloudHSM User Guide, "Register a trust anchor with CloudHSM
/// CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-cluster-mtls-register-trust-anchor.html>).
const RSA_BITS: [u32; 3] = [2048, 3072, 4096];
/// The curves of a CA's EC key.
const CURVES: [&str; 3] = ["P-256", "P-384", "P-521"];

/// Why a certificate can't be a CA. The message continues a sentence that begins with the certificate's name.
#[derive(Debug)]
pub enum AuthorityError {
    /// The key can't be parsed.
    InvalidKey(Error),
    /// The RSA key has this number of bits, which isn't supported.
    RsaSize(u32),
    /// The EC key is on this curve, which isn't supported.
    Curve(&'static str),
    /// The key is neither RSA nor EC.
    KeyType(KeyType),
    /// The certificate has extensions, and they don't mark it as a CA.
    NotAuthority,
    /// Its KeyUsage doesn't allow signing certificates.
    NoCertificateSigning,
    /// Its issuer's key hasn't signed it, or has used a weak algorithm.
    Signature(Error),
}

/// Checks that a certificate can issue others. The signature is checked if there is an `issuer`, which for a
/// root is the certificate itself. The caller checks the validity period.
///
/// # Errors
///
/// [`AuthorityError`].
pub fn check_authority(authority: &Certificate, issuer: Option<&Certificate>) -> Result<(), AuthorityError> {
    match authority.public_key().map_err(AuthorityError::InvalidKey)? {
        (KeyType::Rsa, key) if !RSA_BITS.contains(&key.size()) => {
            return Err(AuthorityError::RsaSize(key.size()));
        }
        (_, Key::EcPublic(key)) if !CURVES.contains(&key.curve().name) => {
            return Err(AuthorityError::Curve(key.curve().name));
        }
        (KeyType::Rsa | KeyType::Ec, _) => {}
        (other, _) => return Err(AuthorityError::KeyType(other)),
    }

    if authority.has_extensions() && authority.is_authority() != Some(true) {
        return Err(AuthorityError::NotAuthority);
    }
    if !authority.may_sign_certificates() {
        return Err(AuthorityError::NoCertificateSigning);
    }

    issuer.map_or(Ok(()), |issuer| authority.check_signature(issuer).map_err(AuthorityError::Signature))
}

impl fmt::Display for AuthorityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const USE_OTHER_KEY: &str =
            "create it again with RSA of 2048, 3072 or 4096 bits, or with EC on P-256, P-384 or P-521";
        match self {
            Self::InvalidKey(error) => write!(f, "has a key that can't be used: {}", error.message),
            Self::RsaSize(bits) => write!(f, "has an RSA key of {bits} bits: {USE_OTHER_KEY}"),
            Self::Curve(name) => write!(f, "has an EC key on the unsupported curve {name}: {USE_OTHER_KEY}"),
            Self::KeyType(key_type) => write!(f, "has a key of type {key_type:?}: {USE_OTHER_KEY}"),
            Self::NotAuthority => {
                f.write_str("has extensions without BasicConstraints CA:TRUE: create it again with that extension")
            }
            Self::NoCertificateSigning => f.write_str(
                "has a KeyUsage without keyCertSign, so it can't sign certificates: create it again with that usage",
            ),
            Self::Signature(error) => f.write_str(&error.message),
        }
    }
}

impl std::error::Error for AuthorityError {}
