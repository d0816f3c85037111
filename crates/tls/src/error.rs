//! The errors for unusable certificates and keys, and for failed handshakes.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use rustls::{AlertDescription, CertificateError};

use crate::certificate::algorithm_name;

/// The reason why certificates or keys can't be used.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsError {
    /// A file can't be read.
    Unreadable {
        /// The path of the file.
        file: PathBuf,
        /// The operating system's error message.
        reason: String,
    },
    /// A file has the wrong content.
    Invalid {
        /// The path of the file.
        file: PathBuf,
        /// What is wrong with the content, and how to correct it.
        reason: String,
    },
    /// A certificate or key that didn't come from a file can't be used.
    Unusable(String),
}

impl TlsError {
    pub(crate) fn invalid(file: &Path, reason: impl fmt::Display) -> Self {
        Self::Invalid { file: file.to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn unusable(reason: impl fmt::Display) -> Self {
        Self::Unusable(reason.to_string())
    }
}

impl fmt::Display for TlsError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable { file, reason } => write!(f, "{} can't be read: {reason}", file.display()),
            Self::Invalid { file, reason } => write!(f, "{}: {reason}", file.display()),
            Self::Unusable(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for TlsError {}

/// The reason why a handshake failed.
///
/// The strings describe the peer but have no subject, as in "has a certificate that has expired". The caller
/// supplies a subject such as "the node".
#[derive(Debug)]
pub enum HandshakeError {
    /// The socket failed, or the handshake timed out (`TimedOut`).
    Io(io::Error),
    /// This side rejected the peer.
    Rejected(String),
    /// The peer rejected this side with a TLS alert.
    RejectedByPeer(String),
}

impl HandshakeError {
    /// Translates a rustls error into an explanation for users.
    pub(crate) fn from_rustls(error: &rustls::Error) -> Self {
        use rustls::Error;

        let reason = match error {
            Error::AlertReceived(alert) => return Self::RejectedByPeer(describe_alert(*alert)),
            Error::InvalidCertificate(error) => describe_certificate_error(error),
            Error::NoCertificatesPresented => "presented no certificate".to_owned(),
            Error::PeerIncompatible(detail) => format!("offers no supported TLS parameters ({detail:?})"),
            Error::InvalidMessage(_) => "sent data that isn't TLS".to_owned(),
            error => format!("violates the TLS protocol ({error})"),
        };
        Self::Rejected(reason)
    }

    /// Converts this error to an I/O error. That is for reads, which can fail in the same ways as the
    /// handshake.
    pub(crate) fn into_io_error(self) -> io::Error {
        match self {
            Self::Io(error) => error,
            Self::Rejected(reason) => io::Error::new(io::ErrorKind::InvalidData, reason),
            Self::RejectedByPeer(reason) => io::Error::new(io::ErrorKind::ConnectionAborted, reason),
        }
    }
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) if error.kind() == io::ErrorKind::TimedOut => {
                f.write_str("it was too slow in its TLS handshake")
            }
            Self::Io(error) => write!(f, "it ended the TLS handshake ({error})"),
            Self::Rejected(reason) | Self::RejectedByPeer(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for HandshakeError {}

/// Describes why the peer sent this alert, as a phrase without a subject (see [`HandshakeError`]).
fn describe_alert(alert: AlertDescription) -> String {
    use AlertDescription as Alert;

    let description = match alert {
        Alert::CertificateRequired => {
            "refused a connection without a client certificate, which the cluster requires"
        }
        Alert::UnknownCA | Alert::BadCertificate | Alert::CertificateUnknown => {
            "rejected the certificate, which doesn't chain to a certificate that it trusts"
        }
        Alert::DecryptError | Alert::UnsupportedCertificate => {
            "rejected the certificate because of its signature algorithm, usage or extensions"
        }
        Alert::CertificateExpired => "rejected the certificate, which has expired or isn't valid yet",
        Alert::ProtocolVersion => "offers no supported TLS version",
        alert => return format!("refused the connection (TLS alert {alert:?})"),
    };
    description.to_owned()
}

/// Describes what is wrong with the peer's certificate, as a phrase without a subject.
fn describe_certificate_error(error: &CertificateError) -> String {
    use CertificateError as Error;

    let description = match error {
        Error::Expired | Error::ExpiredContext { .. } => "has a certificate that has expired",
        Error::NotValidYet | Error::NotValidYetContext { .. } => "has a certificate that isn't valid yet",
        Error::UnknownIssuer => "has a certificate that doesn't chain to a trusted certificate",
        Error::InvalidPurpose | Error::InvalidPurposeContext { .. } => {
            "has a certificate for another purpose (its extended key usage)"
        }
        Error::UnhandledCriticalExtension => "has a certificate with an unknown critical extension",
        Error::UnsupportedSignatureAlgorithmContext { signature_algorithm_id, .. } => {
            return format!(
                "has a certificate whose signature algorithm, {}, isn't supported with its issuer's key",
                algorithm_name(signature_algorithm_id)
            );
        }
        error => return format!("has an invalid certificate ({error:?})"),
    };
    description.to_owned()
}
