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

/// The clients that a node accepts.
#[derive(Clone, Debug, Default)]
pub struct ClientTrust {
    /// The trusted certificates (DER) that a client's certificate must chain to.
    pub anchors: Vec<Vec<u8>>,
    /// True if the node rejects a client without such a certificate.
    pub enforced: bool,
    /// Algorithms for the signatures of those certificates, besides *ring*'s. The daemon has more than the
    /// libraries.
    pub algorithms: &'static [&'static dyn SignatureVerificationAlgorithm],
}

/// The settings of a node: its certificate, and the clients that it accepts.
#[derive(Clone, Debug)]
pub struct ServerTls(Arc<ServerConfig>);

impl ServerTls {
    /// Creates settings for a node with the certificate `own` that accepts the clients in `trust`. `tls12` also
    /// allows TLS 1.2.
    ///
    /// # Errors
    ///
    /// [`TlsError::Unusable`] for a malformed certificate.
    pub fn new(own: Pair, trust: &ClientTrust, tls12: bool) -> Result<Self, TlsError> {
        let anchors = Anchors::new(&trust.anchors)?.with_algorithms(trust.algorithms);
        let verifier = Arc::new(ClientVerifier { anchors, enforced: trust.enforced });
        let mut config = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(versions(tls12))
            .map_err(|error| TlsError::Unusable(error.to_string()))?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(own.0)));
        // Connections last long, so resumption would save little. Without it the node checks the client's certificate
        // each time.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Self(Arc::new(config)))
    }

    /// Returns the settings for a server that isn't a node.
    pub fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.0)
    }

    /// Begins a session with a client.
    ///
    /// # Errors
    ///
    /// [`TlsError::Unusable`] if the operating system provides no random bytes.
    pub fn session(&self) -> Result<Session, TlsError> {
        ServerConnection::new(Arc::clone(&self.0))
            .map(|connection| Session::new(connection.into()))
            .map_err(|error| TlsError::Unusable(error.to_string()))
    }
}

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
        // Without hints, a client sends the certificate that it has, and an unauthenticated client doesn't learn
        // which CAs the cluster trusts.
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        // Otherwise any certificate is accepted, also the one that comes with each client of AWS CloudHSM.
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
        verify_tls12(message, certificate, signed, &self.anchors.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13(message, certificate, signed, &self.anchors.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.anchors.algorithms.supported_schemes()
    }
}
