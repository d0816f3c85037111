//! The node's side of TLS.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ServerConfig, ServerConnection};
use rustls::sign::SingleCertAndKey;
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::KeyUsage;

use crate::chain::{Anchors, verify_tls12, verify_tls13};
use crate::{Pair, Session, TlsError, provider, versions};

/// A node's policy for client certificates.
#[derive(Clone, Debug, Default)]
pub struct ClientTrust {
    /// The trusted certificates (DER) that a client's certificate must chain to.
    pub anchors: Vec<Vec<u8>>,
    /// Whether the node rejects a client that has no certificate from one of the `anchors`.
    pub enforced: bool,
    /// Signature algorithms for client certificates, in addition to those of *ring*. The daemon supplies
    /// these, because it supports more algorithms than this crate's provider does.
    pub algorithms: &'static [&'static dyn SignatureVerificationAlgorithm],
}

/// A node's TLS configuration: its certificate, and the clients that it accepts.
#[derive(Clone, Debug)]
pub struct ServerTls(Arc<ServerConfig>);

impl ServerTls {
    /// Creates the configuration of a node that presents `identity`, and accepts clients according to
    /// `trust`. `allow_tls12` allows TLS 1.2 in addition to TLS 1.3.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::Unusable`] if a certificate is malformed.
    pub fn new(identity: Pair, trust: &ClientTrust, allow_tls12: bool) -> Result<Self, TlsError> {
        let anchors = Anchors::new(&trust.anchors)?.with_certificate_algorithms(trust.algorithms);
        let verifier = Arc::new(ClientVerifier { anchors, enforced: trust.enforced });

        let mut config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(versions(allow_tls12))
            .map_err(TlsError::unusable)?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity.0)));

        // Disable session resumption, so that the node verifies the client's certificate on every connection.
        // Connections are long-lived, so resumption would save little.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Self(Arc::new(config)))
    }

    /// Returns the underlying rustls configuration, for servers other than nodes.
    pub fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0)
    }

    /// Creates a session for a new connection from a client. The caller then runs [`Session::handshake`].
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::Unusable`] if the operating system provides no random bytes.
    pub fn session(&self) -> Result<Session, TlsError> {
        let connection = ServerConnection::new(Arc::clone(&self.0)).map_err(TlsError::unusable)?;
        Ok(Session::new(connection.into()))
    }
}

/// Applies a [`ClientTrust`] policy during handshakes.
#[derive(Debug)]
struct ClientVerifier {
    anchors: Anchors,
    enforced: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.enforced
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        // Send no hints, so that an unauthenticated client doesn't learn which CAs the cluster trusts. A
        // client then simply sends the certificate that it has.
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // Without enforcement, the node accepts any certificate, including the default certificate that ships
        // with AWS CloudHSM's client.
        if self.enforced {
            self.anchors.verify(certificate, intermediates, now, KeyUsage::client_auth())?;
        }
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12(message, certificate, signed, &self.anchors.handshake_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13(message, certificate, signed, &self.anchors.handshake_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.anchors.handshake_algorithms.supported_schemes()
    }
}
