//! TLS between clients and nodes.
//!
//! [`ClientTls`] checks a node's certificate, [`ServerTls`] a client's. A [`Session`] encrypts one connection over a
//! [`strongroom_os::socket::Stream`] that the caller keeps. It uses TLS 1.3, and TLS 1.2 if the configuration allows it.
//!
//! Applications load this code through the PKCS#11 module. So it starts no threads and has no exit handlers, and
//! dropping a session sends nothing.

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
pub use error::TlsError;
pub use keys::{Pair, certificates, trust_store};
pub use rustls::pki_types;
pub use server::{ClientTrust, ServerTls};
pub use session::{HandshakeError, Session};

use std::sync::Arc;

use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;

/// Returns the cryptographic algorithms for TLS. They are *ring*'s: AWS-LC's random number generator registers an
/// exit handler in every application that loads the module, and calls after that handler hang. *ring* has no
/// post-quantum key exchange.
#[expect(deprecated, reason = "the provider that replaces this one is AWS-LC's")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Returns the allowed versions of TLS.
const fn versions(tls12: bool) -> &'static [&'static SupportedProtocolVersion] {
    static ONE: [&SupportedProtocolVersion; 1] = [&rustls::version::TLS13];
    static BOTH: [&SupportedProtocolVersion; 2] = [&rustls::version::TLS13, &rustls::version::TLS12];
    if tls12 { &BOTH } else { &ONE }
}
