//! Detects whether a new connection uses TLS, and performs the handshake if it does.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use rustls::ServerConfig;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The first byte of a TLS handshake record (RFC 8446 section 5.1). No HTTP request starts with this byte.
const HANDSHAKE_RECORD_TYPE: u8 = 22;

/// Whether a server speaks HTTP, HTTPS or both.
#[derive(Clone)]
pub enum Tls {
    /// The server speaks only plain HTTP.
    Off,
    /// The server speaks only HTTPS, with this configuration.
    Required(Arc<ServerConfig>),
    /// The server speaks both on the same port, and detects the protocol from the client's first byte.
    Optional(Arc<dyn CertificateSource>),
}

/// A provider of TLS configurations whose certificates can change while the server runs.
pub trait CertificateSource: Send + Sync {
    /// Returns the TLS configuration for a connection to the server's address `local`, or `None` to close
    /// that connection. The method runs on the server's I/O thread and blocks all connections, so it must be
    /// fast.
    fn config(&self, local: IpAddr) -> Option<Arc<ServerConfig>>;
}

/// A connection that is ready for its first request.
pub(crate) enum Accepted {
    Plain(TcpStream),
    Encrypted(Box<TlsStream<TcpStream>>),
}

impl Tls {
    /// Performs the TLS handshake if the connection uses TLS. rustls limits the size of the handshake's
    /// messages but not its duration, so the caller must apply a timeout.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<Accepted> {
        let config = match self {
            Self::Off => return Ok(Accepted::Plain(stream)),
            Self::Required(config) => Arc::clone(config),
            Self::Optional(source) => {
                let mut first_byte = [0];
                stream.peek(&mut first_byte).await?;
                if first_byte != [HANDSHAKE_RECORD_TYPE] {
                    return Ok(Accepted::Plain(stream));
                }

                // A dual-stack socket reports an IPv4 address in its IPv6-mapped form, which is undone here.
                let local = stream.local_addr()?.ip().to_canonical();
                source.config(local).ok_or_else(|| io::Error::other("the server has no certificate"))?
            }
        };

        let stream = TlsAcceptor::from(config).accept(stream).await?;
        Ok(Accepted::Encrypted(Box::new(stream)))
    }
}
