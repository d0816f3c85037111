//! The TLS settings of a cluster.

use std::fmt;
use std::path::PathBuf;

use strongroom_tls::{ClientTls, Pair, TlsError, trust_store};

/// The maximum number of CAs that a client trusts for nodes.
const MAX_TRUSTED_CAS: usize = 64;

/// The loaded certificates for TCP connections. The client reads the files together with the configuration,
/// because the process may lose access to them later.
#[derive(Clone)]
pub struct Tls {
    files: TlsFiles,
    client_tls: ClientTls,
}

/// The paths of the certificates for TCP connections, and the allowed TLS versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate of the customer's CA, which signed the cluster's certificate. The file may contain
    /// several CAs.
    pub ca: PathBuf,
    /// The client's own certificate and its private key, in that order, for nodes that request a certificate.
    pub own: Option<(PathBuf, PathBuf)>,
    /// Whether TLS 1.2 is allowed in addition to TLS 1.3.
    pub tls12: bool,
}

impl Tls {
    /// Reads and validates the certificates and the key.
    ///
    /// # Errors
    ///
    /// Fails if a file is unreadable or invalid, or if `ca` has too many certificates.
    /// The error names the file.
    pub fn load(files: TlsFiles) -> Result<Self, TlsError> {
        let anchors = trust_store(&files.ca)?;
        if anchors.len() > MAX_TRUSTED_CAS {
            let reason = format!(
                "it has more than {MAX_TRUSTED_CAS} certificates, like a system's trust store. A node's \
                 host name isn't checked, so any customer of these CAs could pose as a node: specify only \
                 the cluster's customerCA.crt"
            );
            return Err(TlsError::Invalid { file: files.ca, reason });
        }

        let identity = match &files.own {
            Some((certificate, key)) => Some(Pair::read(certificate, key)?),
            None => None,
        };

        // The client's own certificate has been validated already, so an unusable certificate must be one of
        // the CAs. Name the CA file in the error.
        let client_tls = ClientTls::new(&anchors, identity, files.tls12).map_err(|error| match error {
            TlsError::Unusable(reason) => TlsError::Invalid { file: files.ca.clone(), reason },
            error => error,
        })?;
        Ok(Self { files, client_tls })
    }

    /// Returns the paths of the files.
    pub const fn files(&self) -> &TlsFiles {
        &self.files
    }

    /// Returns the TLS configuration that was built from the files.
    pub const fn ready(&self) -> &ClientTls {
        &self.client_tls
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.files).finish()
    }
}

/// Compares only the paths and settings, because the loaded configuration can't be compared.
impl PartialEq for Tls {
    fn eq(&self, other: &Self) -> bool {
        self.files == other.files
    }
}

impl Eq for Tls {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trust_store_of_a_system_is_refused_for_nodes() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let block = "-----BEGIN CERTIFICATE-----\nMAMCAQc=\n-----END CERTIFICATE-----\n";
        std::fs::write(&file, block.repeat(128)).unwrap();
        let error = Tls::load(TlsFiles { ca: file.path().to_owned(), own: None, tls12: false }).unwrap_err();
        assert!(error.to_string().contains("could pose as a node"), "{error}");
    }
}
