//! Checks certificates by the same rules as a handshake, so that a command can reject an unusable certificate
//! before it's installed.

use std::time::Duration;

use rustls::pki_types::UnixTime;
use webpki::KeyUsage;

use crate::HandshakeError;
use crate::TlsError;
use crate::chain::Anchors;

/// Checks that a node can load a certificate (DER) as a trust anchor.
///
/// # Errors
///
/// Returns [`TlsError::Unusable`] if the certificate is malformed.
pub fn check_trust_anchor(anchor: &[u8]) -> Result<(), TlsError> {
    Anchors::new(&[anchor.to_vec()]).map(drop)
}

/// Checks that a node's `certificate` would be accepted by a client that trusts `anchor`. Both are in DER,
/// and `now` is in seconds since the Unix epoch.
///
/// # Errors
///
/// Returns [`TlsError::Unusable`] with the reason that the client would report.
pub fn check_node_certificate(certificate: &[u8], anchor: &[u8], now: u64) -> Result<(), TlsError> {
    let anchors = Anchors::new(&[anchor.to_vec()])?;
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now));

    let intermediates = [];
    anchors
        .verify(&certificate.into(), &intermediates, now, KeyUsage::server_auth())
        .map_err(|error| TlsError::Unusable(format!("the node {}", HandshakeError::from_rustls(&error))))
}
