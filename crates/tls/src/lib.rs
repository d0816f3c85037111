//! TLS between clients and nodes.
//!
//! [`ClientTls`] verifies a node's certificate, and [`ServerTls`] verifies a client's. A [`Session`] encrypts
//! one connection over a [`strongroom_os::socket::Stream`] that the caller owns. Sessions use TLS 1.3, or TLS
//! 1.2 if the configuration allows it.
//!
//! This code runs inside applications that load the PKCS#11 module. It therefore starts no threads and
//! registers no exit handlers, and dropping a session sends nothing.

#![forbid(unsafe_code)]

mod certificate;
mod chain;
mod check;
mod client;
mod error;
mod keys;
mod read_ahead;
mod server;
mod session;

pub use check::{check_node_certificate, check_trust_anchor};
pub use client::ClientTls;
pub use error::{HandshakeError, TlsError};
pub use keys::{Pair, certificates, trust_store};
pub use rustls::pki_types;
pub use server::{ClientTrust, ServerTls};
pub use session::Session;

use std::sync::Arc;

use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;

/// Returns the cryptographic provider for TLS, which is based on *ring*.
///
/// The PKCS#11 module must register no exit handler, because an application may still call the module after
/// that handler has run, and the call would hang. That rules out the default provider of rustls, whose random
/// number generator registers such a handler. The price is that *ring* has no post-quantum key exchange.
#[expect(deprecated, reason = "the provider that replaces this one is AWS-LC's")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Returns the allowed TLS versions: always 1.3, and optionally 1.2.
const fn versions(allow_tls12: bool) -> &'static [&'static SupportedProtocolVersion] {
    static TLS13_ONLY: [&SupportedProtocolVersion; 1] = [&rustls::version::TLS13];
    static WITH_TLS12: [&SupportedProtocolVersion; 2] = [&rustls::version::TLS13, &rustls::version::TLS12];

    if allow_tls12 { &WITH_TLS12 } else { &TLS13_ONLY }
}
