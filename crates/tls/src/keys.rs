//! Reads certificates and keys from files in PEM or DER.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use strongroom_model::Blob;
use strongroom_text::objects;

use crate::certificate::Certificate;
use crate::{TlsError, provider};

/// The maximum size of a file with a certificate chain or a key.
const MAX_FILE_MIB: u64 = 1;
/// The maximum size of a trust store. It's generous, because some systems store a text dump next to each
/// certificate.
const MAX_TRUST_STORE_MIB: u64 = 16;
/// The maximum number of certificates in a chain.
const MAX_CHAIN_LEN: usize = 64;

/// The PEM labels of private keys.
const KEY_LABELS: [&str; 3] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];
/// The PEM labels of certificates. OpenSSL's `TRUSTED CERTIFICATE` is left out on purpose, because a block
/// with that label can also mark a CA as distrusted.
const CERTIFICATE_LABELS: [&str; 2] = ["CERTIFICATE", "X509 CERTIFICATE"];

/// Reads a certificate chain. Returns at least one certificate, in DER.
///
/// # Errors
///
/// Fails if the file is unreadable, or has no certificates or too many. The error names the file.
pub fn certificates(file: &Path) -> Result<Vec<Vec<u8>>, TlsError> {
    let chain = read_certificates(file, MAX_FILE_MIB)?;
    if chain.len() > MAX_CHAIN_LEN {
        return Err(TlsError::invalid(file, format_args!("it has more than {MAX_CHAIN_LEN} certificates")));
    }
    Ok(chain)
}

/// Reads a trust store, which may be as large as a system's CA bundle. Returns at least one certificate, in
/// DER.
///
/// # Errors
///
/// Fails if the file is unreadable or has no certificates. The error names the file.
pub fn trust_store(file: &Path) -> Result<Vec<Vec<u8>>, TlsError> {
    read_certificates(file, MAX_TRUST_STORE_MIB)
}

/// A certificate with its chain and its private key.
#[derive(Clone)]
pub struct Pair(pub(crate) Arc<CertifiedKey>);

impl Pair {
    /// Reads a certificate and its private key from files. Any intermediate certificates must follow the
    /// certificate in its file. The key must not have a passphrase.
    ///
    /// # Errors
    ///
    /// Fails if a file is unreadable or invalid, or if the key doesn't match the certificate. The error names
    /// the file.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let chain = certificates(certificate)?;
        let private_key = read_private_key(key)?;
        Self::from_parts(chain, private_key).map_err(|error| TlsError::invalid(key, error))
    }

    /// Creates a pair from a chain in DER, which starts with the end-entity certificate, and a PKCS#8 key.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::Unusable`] if the key is unsupported or doesn't match the certificate, or if the
    /// certificate is missing or malformed.
    pub fn new(chain: Vec<Vec<u8>>, key: &[u8]) -> Result<Self, TlsError> {
        let key = PrivateKeyDer::Pkcs8(key.to_vec().into());
        Self::from_parts(chain, key).map_err(TlsError::unusable)
    }

    fn from_parts(chain: Vec<Vec<u8>>, key: PrivateKeyDer<'static>) -> Result<Self, PairError> {
        let signer = provider().key_provider.load_private_key(key).map_err(|_| PairError::UnsupportedKey)?;

        // Compare the keys with this crate's parser, because the check in rustls needs a version 3
        // certificate.
        let end_entity = chain.first().ok_or(PairError::NoCertificate)?;
        let end_entity = Certificate::parse(end_entity).ok_or(PairError::MalformedCertificate)?;
        if let Some(public_key) = signer.public_key()
            && public_key.as_ref() != end_entity.public_key_info
        {
            return Err(PairError::KeyMismatch);
        }

        let chain = chain.into_iter().map(CertificateDer::from).collect();
        Ok(Self(Arc::new(CertifiedKey::new(chain, signer))))
    }
}

/// Omits the private key.
impl fmt::Debug for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pair").finish_non_exhaustive()
    }
}

/// The reason why a chain and a key don't form a [`Pair`].
#[derive(Debug)]
enum PairError {
    UnsupportedKey,
    NoCertificate,
    MalformedCertificate,
    KeyMismatch,
}

impl fmt::Display for PairError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::UnsupportedKey => {
                "the key isn't supported for TLS; use RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519"
            }
            Self::NoCertificate => "there is no certificate for the key",
            Self::MalformedCertificate => "the certificate is malformed",
            Self::KeyMismatch => "the key doesn't belong to the certificate",
        })
    }
}

/// Reads the first unencrypted private key from a file.
fn read_private_key(file: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let content = read_file(file, MAX_FILE_MIB)?;
    let keys = objects(&content, |block| KEY_LABELS.contains(&block.label()) && !block.is_encrypted())
        .map_err(|error| TlsError::invalid(file, format_args!("it {error}")))?;

    let Some(key) = keys.first().and_then(|der| PrivateKeyDer::try_from(der.as_slice()).ok()) else {
        let reason = format!(
            "it contains no unencrypted private key; `openssl pkey -in {} -out new.key` saves the key \
             without its passphrase",
            strongroom_os::terminal::quoted_path(file)
        );
        return Err(TlsError::invalid(file, reason));
    };
    Ok(key.clone_key())
}

fn read_certificates(file: &Path, limit_mib: u64) -> Result<Vec<Vec<u8>>, TlsError> {
    let content = read_file(file, limit_mib)?;
    let certificates = objects(&content, |block| CERTIFICATE_LABELS.contains(&block.label()))
        .map_err(|error| TlsError::invalid(file, format_args!("it {error}")))?;

    if certificates.is_empty() {
        return Err(TlsError::invalid(file, "it has no certificate in PEM (-----BEGIN CERTIFICATE-----)"));
    }
    Ok(certificates.iter().map(|der| der.to_vec()).collect())
}

/// Reads a file of at most `limit_mib` MiB into memory that is wiped when it's dropped.
fn read_file(file: &Path, limit_mib: u64) -> Result<Blob, TlsError> {
    strongroom_os::files::read_regular(file, limit_mib)
        .map(Blob::from)
        .map_err(|error| TlsError::Unreadable { file: file.to_owned(), reason: error.to_string() })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::certificate::tests::CA;

    #[test]
    fn limits_of_a_chain_do_not_apply_to_a_trust_store() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (comment, why) in [(10, "more than 64"), (8000, "more than 1 MiB")] {
            fs::write(&file, format!("# {}\n{CA}", "x".repeat(comment)).repeat(150)).unwrap();
            assert_eq!(trust_store(file.path()).unwrap().len(), 150);
            assert!(certificates(file.path()).unwrap_err().to_string().contains(why));
        }
    }
}
