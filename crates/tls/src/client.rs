//! The client's side of TLS.

use std::net::IpAddr;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ClientConfig, ClientConnection, Resumption};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::SingleCertAndKey;
use rustls::{DigitallySignedStruct, Error, SignatureScheme};
use webpki::KeyUsage;

use crate::chain::{Anchors, verify_tls12, verify_tls13};
use crate::{Pair, Session, TlsError, provider, versions};

/// A client's TLS configuration: the CAs that it trusts, and its own certificate.
///
/// A node's certificate must chain to the customer's CA and be currently valid. The client doesn't check the
/// host name, because all nodes of a cluster share one certificate regardless of their addresses (AWS
/// CloudHSM User Guide, "Initialize the cluster in AWS CloudHSM":
/// <https://docs.aws.amazon.com/cloudhsm/latest/userguide/initialize-cluster.html>).
#[derive(Clone, Debug)]
pub struct ClientTls(Arc<ClientConfig>);

impl ClientTls {
    /// Creates a configuration that trusts the certificates in `anchors` (DER). The client presents
    /// `identity` to nodes that request a certificate. `allow_tls12` allows TLS 1.2 in addition to TLS 1.3.
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::Unusable`] if a certificate is malformed.
    pub fn new(anchors: &[Vec<u8>], identity: Option<Pair>, allow_tls12: bool) -> Result<Self, TlsError> {
        let builder = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(versions(allow_tls12))
            .map_err(TlsError::unusable)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(NodeVerifier { anchors: Anchors::new(anchors)? }));

        let mut config = match identity {
            Some(Pair(key)) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
            None => builder.with_no_client_auth(),
        };

        // Disable resumption, which nodes don't support, and SNI, because a node has only one certificate.
        config.resumption = Resumption::disabled();
        config.enable_sni = false;
        Ok(Self(Arc::new(config)))
    }

    /// Creates a session for a new connection to a node. The caller then runs [`Session::handshake`].
    ///
    /// # Errors
    ///
    /// Returns [`TlsError::Unusable`] if the operating system provides no random bytes.
    pub fn session(&self, node: IpAddr) -> Result<Session, TlsError> {
        let name = ServerName::IpAddress(node.into());
        let connection = ClientConnection::new(Arc::clone(&self.0), name).map_err(TlsError::unusable)?;
        Ok(Session::new(connection.into()))
    }
}

/// Verifies a node's certificate chain, without checking the host name.
#[derive(Debug)]
struct NodeVerifier {
    anchors: Anchors,
}

impl ServerCertVerifier for NodeVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.anchors.verify(certificate, intermediates, now, KeyUsage::server_auth())?;
        Ok(ServerCertVerified::assertion())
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
