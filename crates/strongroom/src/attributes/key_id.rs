//! Generates values for `CKA_ID`, by which clients match a private key with its public key and certificate.

use strongroom_crypto::digest::digest;
use strongroom_crypto::x509::Certificate;
use strongroom_model::{Blob, Hash};

/// The length of a generated ID in bytes. It's short because an ID only has to distinguish keys, and people
/// type it.
const ID_LEN: usize = 8;

/// Returns a random ID.
pub(crate) fn random() -> Blob {
    strongroom_crypto::random::blob(ID_LEN)
}

/// Derives the ID of a key pair from its DER-encoded SubjectPublicKeyInfo.
pub(crate) fn from_public_key(public_key_info: &[u8]) -> Blob {
    Blob::from(&digest(Hash::Sha256, &[public_key_info])[..ID_LEN])
}

/// Derives the ID of a CA certificate from the certificate's fingerprint. The ID deliberately differs from
/// that of the CA's key, so that no client pairs the certificate with that key.
pub(crate) fn from_certificate(certificate: &Certificate) -> Blob {
    Blob::from(&certificate.fingerprint()[..ID_LEN])
}
