//! Decides whether a connection has TLS, and does its handshake.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use rustls::ServerConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The first byte of a TLS handshake (RFC 8446 section 5.1). No HTTP request begins with it.
const HANDSHAKE: u8 = 22;

/// Whether a server speaks HTTP, HTTPS or both.
#[derive(Clone)]
pub enum Tls {
    /// Only HTTP.
    Off,
    /// Only HTTPS.
    Required(Arc<ServerConfig>),
    /// Both at one port. The client chooses.
    Optional(Arc<dyn CertificateSource>),
}

/// A source of certificates that change while the server runs.
pub trait CertificateSource: Send + Sync {
    /// Returns the settings for a connection to the address `local`, or `None` to close it. All connections
    /// wait meanwhile.
    fn config(&self, local: IpAddr) -> Option<Arc<ServerConfig>>;
}

/// A connection that is ready for its first request.
pub(crate) enum Accepted {
    Plain(TcpStream),
    Encrypted(Box<TlsStream<TcpStream>>),
}

impl Tls {
    /// Does the handshake, if there is one. The caller limits its time, and rustls the size of its messages.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<Accepted> {
        let config = match self {
            Self::Off => return Ok(Accepted::Plain(stream)),
            Self::Required(config) => Arc::clone(config),
            Self::Optional(source) => {
                let mut first = [0];
                stream.peek(&mut first).await?;
                if first != [HANDSHAKE] {
                    return Ok(Accepted::Plain(stream));
                }
                let local = stream.local_addr()?.ip().to_canonical();
                source.config(local).ok_or_else(|| io::Error::other("the server has no certificate"))?
            }
        };
        Ok(Accepted::Encrypted(Box::new(TlsAcceptor::from(config).accept(stream).await?)))
    }
}
