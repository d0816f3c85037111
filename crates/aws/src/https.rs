//! TLS for the HTTP clients of buckets, of XKS proxies and of the AWS APIs.

use std::path::Path;

use rustls::CertificateError::{NotValidForName, NotValidForNameContext};
use strongroom_os::places::SYSTEM_CA_FILE;
use strongroom_tls::TlsError;
use ureq::tls::{Certificate, RootCerts, TlsConfig, TlsProvider};

/// A file with authorities that can't be used.
#[derive(Debug, thiserror::Error)]
#[error("{member}: {error}")]
pub struct CaFileError {
    /// The member of the configuration that names the file.
    pub member: &'static str,
    /// What is wrong with the file.
    pub error: TlsError,
}

/// A cause of a failed handshake that the user can correct.
#[derive(Clone, Copy, Debug)]
pub enum HandshakeFailure {
    /// The certificate doesn't name the host.
    Name,
    /// The certificate isn't trusted.
    Trust,
    /// The server's answer isn't TLS.
    NoTls,
}

/// Trusts the authorities in a file, or else those that the system trusts. `member` names the file in the
/// configuration.
pub fn tls(ca_file: Option<&Path>, member: &'static str) -> Result<TlsConfig, CaFileError> {
    let roots = match ca_file.or(SYSTEM_CA_FILE.map(Path::new)) {
        None => RootCerts::PlatformVerifier,
        Some(file) => {
            let found = strongroom_tls::trust_store(file).map_err(|error| CaFileError { member, error })?;
            let all: Vec<_> = found.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
            RootCerts::new_with_certs(&all)
        }
    };
    Ok(TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .unversioned_rustls_crypto_provider(strongroom_tls::provider())
        .root_certs(roots)
        .build())
}

/// Returns why a request's handshake failed, or `None` for other errors.
pub fn handshake_failure(error: &ureq::Error) -> Option<HandshakeFailure> {
    let error = match error {
        ureq::Error::Io(error) => error.get_ref()?.downcast_ref::<rustls::Error>()?,
        ureq::Error::Rustls(error) => error,
        _ => return None,
    };
    match error {
        rustls::Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. }) => {
            Some(HandshakeFailure::Name)
        }
        rustls::Error::InvalidCertificate(_) => Some(HandshakeFailure::Trust),
        rustls::Error::InvalidMessage(_) => Some(HandshakeFailure::NoTls),
        _ => None,
    }
}
