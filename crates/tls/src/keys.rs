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

/// The largest file with a chain or a key.
const MAX_FILE_MIB: u64 = 1;
/// The largest trust store. Some systems print each certificate as text, too.
const MAX_TRUST_STORE_MIB: u64 = 16;
/// The most certificates in a chain.
const MAX_CHAIN: usize = 64;

/// Reads a chain of certificates. Returns at least one, in DER.
///
/// # Errors
///
/// [`TlsError`], which names the file.
pub fn certificates(file: &Path) -> Result<Vec<Vec<u8>>, TlsError> {
    let chain = read_certificates(file, MAX_FILE_MIB)?;
    if chain.len() > MAX_CHAIN {
        let why = format!("it has more than {MAX_CHAIN} certificates");
        return Err(TlsError::Invalid { file: file.to_owned(), why });
    }
    Ok(chain)
}

/// Reads trusted certificates, which can be all those of a system. Returns at least one, in DER.
///
/// # Errors
///
/// [`TlsError`], which names the file.
pub fn trust_store(file: &Path) -> Result<Vec<Vec<u8>>, TlsError> {
    read_certificates(file, MAX_TRUST_STORE_MIB)
}

/// A certificate with its chain and its private key.
#[derive(Clone)]
pub struct Pair(pub(crate) Arc<CertifiedKey>);

impl Pair {
    /// Reads a certificate and its private key from files. Intermediate certificates follow the certificate. The
    /// key has no passphrase.
    ///
    /// # Errors
    ///
    /// [`TlsError`], which names the file.
    pub fn read(certificate: &Path, key: &Path) -> Result<Self, TlsError> {
        let chain = certificates(certificate)?;
        let invalid = |why: String| TlsError::Invalid { file: key.to_owned(), why };
        let is_key = |label: &str| ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"].contains(&label);
        let found =
            objects(&read(key, MAX_FILE_MIB)?, |block| is_key(block.label()) && !block.is_encrypted())
                .map_err(|why| invalid(format!("it {why}")))?;
        let parsed = found.first().and_then(|der| PrivateKeyDer::try_from(der.as_slice()).ok());
        let parsed = parsed.ok_or_else(|| {
            invalid(format!(
                "it has no private key without a passphrase; `openssl pkey -in {} -out new.key` saves one without it",
                strongroom_os::terminal::quoted_path(key)
            ))
        })?;
        let key = parsed.clone_key();
        Self::of(chain, key).map_err(invalid)
    }

    /// Creates a pair from a chain in DER, which begins with the certificate itself, and the private key as PKCS#8.
    ///
    /// # Errors
    ///
    /// [`TlsError::Unusable`].
    pub fn new(chain: Vec<Vec<u8>>, key: &[u8]) -> Result<Self, TlsError> {
        let key = PrivateKeyDer::Pkcs8(key.to_vec().into());
        Self::of(chain, key).map_err(TlsError::Unusable)
    }

    fn of(chain: Vec<Vec<u8>>, key: PrivateKeyDer<'static>) -> Result<Self, String> {
        let signer = provider().key_provider.load_private_key(key).map_err(|_| {
            "the key isn't supported for TLS; use RSA with 2048 to 4096 bits, P-256, P-384 or Ed25519"
                .to_owned()
        })?;
        let first = chain.first().ok_or_else(|| "there is no certificate for the key".to_owned())?;
        let certified = Certificate::read(first).ok_or_else(|| "the certificate is malformed".to_owned())?;
        if let Some(public) = signer.public_key()
            && public.as_ref() != certified.public_key_info
        {
            return Err("the key doesn't belong to the certificate".to_owned());
        }
        let chain = chain.into_iter().map(CertificateDer::from).collect();
        Ok(Self(Arc::new(CertifiedKey::new(chain, signer))))
    }
}

/// Omits the key.
impl fmt::Debug for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pair").finish_non_exhaustive()
    }
}

fn read_certificates(file: &Path, limit_mib: u64) -> Result<Vec<Vec<u8>>, TlsError> {
    let invalid = |why: String| TlsError::Invalid { file: file.to_owned(), why };
    // OpenSSL's `TRUSTED CERTIFICATE` is left out, because such a block can also say that a CA is distrusted.
    let found = objects(&read(file, limit_mib)?, |block| {
        ["CERTIFICATE", "X509 CERTIFICATE"].contains(&block.label())
    })
    .map_err(|why| invalid(format!("it {why}")))?;
    if found.is_empty() {
        return Err(invalid("it has no certificate in PEM (-----BEGIN CERTIFICATE-----)".to_owned()));
    }
    Ok(found.iter().map(|der| der.to_vec()).collect())
}

/// Reads a small file into memory that is wiped.
fn read(file: &Path, limit_mib: u64) -> Result<Blob, TlsError> {
    let content = strongroom_os::files::read_regular(file, limit_mib);
    content
        .map(Blob::from)
        .map_err(|error| TlsError::Unreadable { file: file.to_owned(), why: error.to_string() })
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
