//! Loads the certificates and the private key for a TLS connection to etcd.

use std::path::{Path, PathBuf};

use etcd_client::{Certificate, Identity, TlsOptions};
use pem_rfc7468::LineEnding;
use strongroom_text::{Block, blocks, is_der};

/// The maximum size of a file with certificates or a key, in MiB.
const MAX_FILE_MIB: u64 = 16;
/// The PEM label of a certificate (RFC 7468).
const CERTIFICATE: &str = "CERTIFICATE";
/// The PEM label of a private key (RFC 7468).
const PRIVATE_KEY: &str = "PRIVATE KEY";

/// The paths of the files that configure TLS for the connection to etcd.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The file with the CA certificates that etcd's members are verified against. `None` disables TLS.
    pub ca: Option<PathBuf>,
    /// The paths of the client's certificate and of its private key, in that order. They are needed if etcd
    /// requires client authentication.
    pub own: Option<(PathBuf, PathBuf)>,
}

/// The reason why [`TlsFiles`] can't be used.
#[derive(Clone, Debug, thiserror::Error)]
pub enum TlsError {
    /// A client certificate is configured, but TLS is disabled because no CA is configured.
    #[error("a certificate for etcd needs TLS: also specify etcd's CA certificate")]
    MissingCa,
    /// A file can't be read.
    #[error("{} can't be read: {reason}", file.display())]
    Unreadable {
        /// The file's path.
        file: PathBuf,
        /// The operating system's error message.
        reason: String,
    },
    /// A file is neither valid PEM nor valid DER.
    #[error("{} {reason}", file.display())]
    Malformed {
        /// The file's path.
        file: PathBuf,
        /// The decoder's error message, which continues a sentence that starts with the path.
        reason: String,
    },
    /// A file contains an encrypted private key.
    #[error(
        "{} is protected by a passphrase: create an unencrypted copy with `openssl pkey -in FILE -out NEW`",
        file.display()
    )]
    Encrypted {
        /// The file's path.
        file: PathBuf,
    },
    /// A PEM file has no block of the required kind.
    #[error("{} has no {}", file.display(), label.to_lowercase())]
    MissingBlock {
        /// The file's path.
        file: PathBuf,
        /// The PEM label of the required block.
        label: &'static str,
    },
}

impl TlsFiles {
    /// Reads the files, or returns `None` if TLS is disabled.
    pub(crate) fn read(&self) -> Result<Option<TlsOptions>, TlsError> {
        let Some(ca) = &self.ca else {
            return if self.own.is_some() { Err(TlsError::MissingCa) } else { Ok(None) };
        };

        let mut options = TlsOptions::new().ca_certificate(Certificate::from_pem(read_pem(ca, CERTIFICATE)?));
        if let Some((certificate, key)) = &self.own {
            let identity =
                Identity::from_pem(read_pem(certificate, CERTIFICATE)?, read_pem(key, PRIVATE_KEY)?);
            options = options.identity(identity);
        }
        Ok(Some(options))
    }
}

/// Reads a file in DER or PEM, and returns its content as normalized PEM. A PEM file may use any of the text
/// encodings that editors commonly write.
///
/// From a PEM file, only the blocks whose label ends with `label` are kept, so `PRIVATE KEY` also selects
/// `EC PRIVATE KEY`. A DER file becomes one block with `label`.
fn read_pem(file: &Path, label: &'static str) -> Result<String, TlsError> {
    let bytes = strongroom_os::files::read_at_most(file, MAX_FILE_MIB)
        .map_err(|error| TlsError::Unreadable { file: file.to_owned(), reason: error.to_string() })?;
    if is_der(&bytes) {
        return encode_pem(file, label, &bytes);
    }

    let text = strongroom_text::decode_pem(&bytes).map_err(|error| malformed(file, error))?;
    let selected: Vec<_> = blocks(&text).into_iter().filter(|block| block.label().ends_with(label)).collect();
    if selected.iter().any(Block::is_encrypted) {
        return Err(TlsError::Encrypted { file: file.to_owned() });
    }
    if selected.is_empty() {
        return Err(TlsError::MissingBlock { file: file.to_owned(), label });
    }

    selected
        .iter()
        .map(|block| {
            let der = block.der().map_err(|error| malformed(file, error))?;
            encode_pem(file, block.label(), &der)
        })
        .collect()
}

/// Encodes one PEM block. `file` is only used in the error.
fn encode_pem(file: &Path, label: &str, der: &[u8]) -> Result<String, TlsError> {
    pem_rfc7468::encode_string(label, LineEnding::LF, der).map_err(|error| malformed(file, error))
}

fn malformed(file: &Path, error: impl ToString) -> TlsError {
    TlsError::Malformed { file: file.to_owned(), reason: error.to_string() }
}
