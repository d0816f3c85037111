//! The requirements for a CA certificate in TLS. They apply both to the CAs that issue a cluster's own
//! certificate, and to the CAs whose client certificates a cluster accepts (its trust anchors).

use std::fmt;

use strongroom_model::{Error, KeyType};

use super::Certificate;
use crate::Key;

/// The allowed sizes of a CA's RSA key in bits (AWS CloudHSM User Guide, "Register a trust anchor with
/// CloudHSM CLI":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/cloudhsm_cli-cluster-mtls-register-trust-anchor.html>).
const RSA_BITS: [u32; 3] = [2048, 3072, 4096];
/// The allowed curves of a CA's EC key.
const CURVES: [&str; 3] = ["P-256", "P-384", "P-521"];

/// The reason why a certificate can't be a CA. The message has no subject ("has an RSA key of 1024 bits"), so
/// that the caller can put the certificate's name before it.
#[derive(Debug)]
pub enum AuthorityError {
    /// The certificate's public key can't be parsed.
    InvalidKey(Error),
    /// The certificate has an RSA key with an unsupported number of bits.
    RsaSize(u32),
    /// The certificate has an EC key on an unsupported curve.
    Curve(&'static str),
    /// The certificate's key is neither RSA nor EC.
    KeyType(KeyType),
    /// The certificate has extensions, but no BasicConstraints that mark it as a CA.
    NotAuthority,
    /// The certificate's KeyUsage doesn't allow signing certificates.
    NoCertificateSigning,
    /// The issuer's signature is invalid, or uses a weak algorithm.
    Signature(Error),
}

/// Checks that a certificate is acceptable as a CA. If `issuer` is given, also verifies that the issuer has
/// signed the certificate. For a root CA, the issuer is the certificate itself.
///
/// The validity period isn't checked, so the caller must do that.
///
/// # Errors
///
/// The [`AuthorityError`] of the first requirement that the certificate doesn't meet.
pub fn check_authority(authority: &Certificate, issuer: Option<&Certificate>) -> Result<(), AuthorityError> {
    check_key(authority)?;

    // A certificate without any extensions, such as an X.509 version 1 certificate, has no way to mark itself
    // as a CA. BasicConstraints are therefore required only if there are extensions.
    if authority.has_extensions() && authority.is_authority() != Some(true) {
        return Err(AuthorityError::NotAuthority);
    }
    if !authority.may_sign_certificates() {
        return Err(AuthorityError::NoCertificateSigning);
    }

    if let Some(issuer) = issuer {
        authority.check_signature(issuer).map_err(AuthorityError::Signature)?;
    }
    Ok(())
}

fn check_key(authority: &Certificate) -> Result<(), AuthorityError> {
    let (key_type, key) = authority.public_key().map_err(AuthorityError::InvalidKey)?;
    match key {
        Key::RsaPublic(key) if !RSA_BITS.contains(&key.bits()) => Err(AuthorityError::RsaSize(key.bits())),
        Key::EcPublic(key) if !CURVES.contains(&key.curve().name) => {
            Err(AuthorityError::Curve(key.curve().name))
        }
        Key::RsaPublic(_) | Key::EcPublic(_) => Ok(()),
        _ => Err(AuthorityError::KeyType(key_type)),
    }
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
