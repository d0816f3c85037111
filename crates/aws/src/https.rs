//! TLS settings for the HTTP clients that connect to S3 buckets, external key store (XKS) proxies and the AWS
//! APIs.

use std::path::Path;

use rustls::CertificateError::{NotValidForName, NotValidForNameContext};
use strongroom_os::places::SYSTEM_CA_FILE;
use strongroom_tls::TlsError;
use ureq::tls::{Certificate, RootCerts, TlsConfig, TlsProvider};

/// A file of CA certificates that can't be loaded.
#[derive(Debug, thiserror::Error)]
#[error("{member}: {error}")]
pub struct CaFileError {
    /// The name of the setting that specifies the file.
    pub member: &'static str,
    /// What is wrong with the file.
    pub error: TlsError,
}

/// A cause of a failed TLS handshake that the user can correct.
#[derive(Clone, Copy, Debug)]
pub enum HandshakeFailure {
    /// The server's certificate isn't valid for the host name.
    Name,
    /// The server's certificate isn't trusted.
    Trust,
    /// The server's response isn't a TLS message.
    NoTls,
}

/// Returns a TLS configuration that trusts the CAs in `ca_file`, or by default the CAs that the system
/// trusts. `setting` is the name of the setting that specifies `ca_file`, for error messages.
pub fn tls(ca_file: Option<&Path>, setting: &'static str) -> Result<TlsConfig, CaFileError> {
    let roots = match ca_file.or(SYSTEM_CA_FILE.map(Path::new)) {
        None => RootCerts::PlatformVerifier,
        Some(file) => {
            let trusted =
                strongroom_tls::trust_store(file).map_err(|error| CaFileError { member: setting, error })?;
            let certificates: Vec<_> =
                trusted.iter().map(|der| Certificate::from_der(der).to_owned()).collect();
            RootCerts::new_with_certs(&certificates)
        }
    };

    Ok(TlsConfig::builder()
        .provider(TlsProvider::Rustls)
        .unversioned_rustls_crypto_provider(strongroom_tls::provider())
        .root_certs(roots)
        .build())
}

/// Returns why a request's TLS handshake failed, or `None` if the error has another cause.
pub fn handshake_failure(error: &ureq::Error) -> Option<HandshakeFailure> {
    // A TLS error arrives either directly or wrapped in an I/O error.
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
