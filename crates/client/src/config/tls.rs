//! The TLS settings of a cluster, and the paths in a configuration.

use std::fmt;
use std::path::{Path, PathBuf};

use strongroom_tls::{ClientTls, Pair, TlsError, trust_store};

/// The most CAs that a client trusts for nodes.
const MAX_ANCHORS: usize = 64;

/// The certificates for connections over TCP. The client reads the files together with the configuration,
/// since the process may lose access to them later.
#[derive(Clone)]
pub struct Tls {
    files: TlsFiles,
    ready: ClientTls,
}

/// The files with the certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate of the customer's CA, which signed the cluster's certificate. The file may have
    /// several.
    pub ca: PathBuf,
    /// The client's own certificate and its private key, for nodes that ask for a certificate.
    pub own: Option<(PathBuf, PathBuf)>,
    /// True if TLS 1.2 is allowed, too.
    pub tls12: bool,
}

impl Tls {
    /// Reads the files.
    ///
    /// # Errors
    ///
    /// [`TlsError`], which names the file.
    pub fn load(files: TlsFiles) -> Result<Self, TlsError> {
        let anchors = trust_store(&files.ca)?;
        if anchors.len() > MAX_ANCHORS {
            let reason = format!(
                "it has more than {MAX_ANCHORS} certificates, like a system's trust store. A node's host name isn't \
                 checked, so any customer of these CAs could pose as a node: name only the cluster's customerCA.crt"
            );
            return Err(TlsError::Invalid { file: files.ca, reason });
        }
        let own = match &files.own {
            Some((certificate, key)) => Some(Pair::read(certificate, key)?),
            None => None,
        };
        let ready = ClientTls::new(&anchors, own, files.tls12).map_err(|error| match error {
            TlsError::Unusable(reason) => TlsError::Invalid { file: files.ca.clone(), reason },
            error => error,
        })?;
        Ok(Self { files, ready })
    }

    /// Returns the paths of the files.
    pub const fn files(&self) -> &TlsFiles {
        &self.files
    }

    /// Returns what the files contain, ready for connections.
    pub const fn ready(&self) -> &ClientTls {
        &self.ready
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.files).finish()
    }
}

impl PartialEq for Tls {
    fn eq(&self, other: &Self) -> bool {
        self.files == other.files
    }
}

impl Eq for Tls {}

/// Resolves a path in a configuration. A relative path begins at the configuration's directory, since each
/// application has another working directory.
pub(super) fn resolve(folder: Option<&Path>, path: &Path) -> Result<PathBuf, String> {
    match folder {
        _ if path.is_absolute() => Ok(path.to_owned()),
        Some(folder) if !path.as_os_str().is_empty() => Ok(folder.join(path)),
        _ => Err(format!("the path {path:?} must begin with /")),
    }
}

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
