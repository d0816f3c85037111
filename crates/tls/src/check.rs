//! Tries certificates as a handshake would, so that a command can refuse those that no handshake would
//! accept.

use std::time::Duration;

use rustls::pki_types::UnixTime;
use webpki::KeyUsage;

use crate::TlsError;
use crate::chain::Anchors;
use crate::session::why;

/// Checks that a node can load a certificate (DER) as a trust anchor.
///
/// # Errors
///
/// [`TlsError::Unusable`].
pub fn check_trust_anchor(anchor: &[u8]) -> Result<(), TlsError> {
    Anchors::new(&[anchor.to_vec()]).map(drop)
}

/// Checks that a client which trusts `anchor` accepts a node with `certificate`. Both are in DER, and `now`
/// is in seconds since 1970.
///
/// # Errors
///
/// [`TlsError::Unusable`], with the reason that the client would give.
pub fn check_node_certificate(certificate: &[u8], anchor: &[u8], now: u64) -> Result<(), TlsError> {
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now));
    let verified =
        Anchors::new(&[anchor.to_vec()])?.verify(&certificate.into(), &[], now, KeyUsage::server_auth());
    verified.map_err(|error| TlsError::Unusable(format!("the node {}", why(&error))))
}
