//! TLS of one connection, over a socket that the caller keeps.

use std::fmt;
use std::io::{self, IoSlice, Read, Write};
use std::time::{Duration, Instant};

use rustls::{AlertDescription, CertificateError, Connection, Error};
use strongroom_os::socket::Stream;

use crate::certificate::algorithm_name;
use crate::read_ahead::ReadAhead;

/// The TLS state of a connection. Dropping it sends nothing, so a forked child can drop an inherited one.
pub struct Session {
    connection: Connection,
    read_ahead: ReadAhead,
}

/// The reason why a handshake failed.
#[derive(Debug)]
pub enum HandshakeError {
    /// The socket failed, or the time limit passed (`TimedOut`).
    Io(io::Error),
    /// This end rejected the other one. The text completes a sentence that begins with "it".
    Refused(String),
    /// The other end sent an alert. The text completes a sentence that begins with "it".
    RefusedByPeer(String),
}

impl Session {
    pub(crate) const fn new(connection: Connection) -> Self {
        Self { connection, read_ahead: ReadAhead::new() }
    }

    /// Runs the handshake within a time limit.
    ///
    /// # Errors
    ///
    /// [`HandshakeError`]. The connection can't be used then.
    pub fn handshake(&mut self, stream: &Stream, within: Duration) -> Result<(), HandshakeError> {
        let end = Instant::now() + within;
        loop {
            self.send_due(stream).map_err(HandshakeError::Io)?;
            if !self.connection.is_handshaking() {
                return Ok(());
            }
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Err(HandshakeError::Io(io::ErrorKind::TimedOut.into()));
            }
            stream.wait_readable(Some(left)).map_err(HandshakeError::Io)?;
            match self.connection.read_tls(&mut Ready(stream)) {
                Ok(0) => return Err(HandshakeError::Io(io::ErrorKind::UnexpectedEof.into())),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
                Err(error) => return Err(HandshakeError::Io(error)),
            }
            if let Err(error) = self.connection.process_new_packets() {
                // The alert for the other end. It may be gone already.
                let _ = self.send_due(stream);
                return Err(why(&error));
            }
        }
    }

    /// Reads without waiting. Returns `None` if no data has come, and 0 if the other end has closed the session.
    ///
    /// # Errors
    ///
    /// `UnexpectedEof` if the connection ended without that, `InvalidData` for malformed data, `ConnectionAborted` if
    /// the other end sent an alert, and those of the socket.
    pub fn try_read(&mut self, stream: &Stream, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        loop {
            match self.connection.reader().read(buffer) {
                Ok(read) => return Ok(Some(read)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
            match self.connection.read_tls(&mut self.read_ahead.reader(Ready(stream))) {
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                Err(error) => return Err(error),
            }
            if let Err(error) = self.connection.process_new_packets() {
                let _ = self.send_due(stream);
                return Err(match why(&error) {
                    HandshakeError::Io(error) => error,
                    HandshakeError::Refused(why) => io::Error::new(io::ErrorKind::InvalidData, why),
                    HandshakeError::RefusedByPeer(why) => {
                        io::Error::new(io::ErrorKind::ConnectionAborted, why)
                    }
                });
            }
        }
    }

    /// Sends all bytes.
    ///
    /// # Errors
    ///
    /// Those of the socket; `WouldBlock` if its write timeout has passed.
    pub fn write_all(&mut self, stream: &Stream, bytes: &[u8]) -> io::Result<()> {
        self.write_both(stream, bytes, &[])
    }

    /// Sends all bytes of two buffers. The buffers share records and system calls.
    ///
    /// # Errors
    ///
    /// Those of [`Self::write_all`].
    pub fn write_both(&mut self, stream: &Stream, first: &[u8], second: &[u8]) -> io::Result<()> {
        let mut rest = &mut [first, second].map(IoSlice::new)[..];
        while !rest.is_empty() {
            let taken = self.connection.writer().write_vectored(rest)?;
            IoSlice::advance_slices(&mut rest, taken);
            self.send_due(stream)?;
        }
        Ok(())
    }

    /// Closes the session. This end has then handled all that it will of the other end's data, and sends nothing more.
    ///
    /// # Errors
    ///
    /// Those of the socket.
    pub fn close(&mut self, stream: &Stream) -> io::Result<()> {
        self.connection.send_close_notify();
        self.send_due(stream)
    }

    fn send_due(&mut self, stream: &Stream) -> io::Result<()> {
        while self.connection.wants_write() {
            self.connection.write_tls(&mut Ready(stream))?;
        }
        Ok(())
    }
}

/// Omits the data.
impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Io(error) if error.kind() == io::ErrorKind::TimedOut => {
                f.write_str("it was too slow in its TLS handshake")
            }
            Self::Io(error) => write!(f, "it ended the TLS handshake ({error})"),
            Self::Refused(why) | Self::RefusedByPeer(why) => f.write_str(why),
        }
    }
}

impl std::error::Error for HandshakeError {}

/// Reads from a socket without waiting, and writes to it without `SIGPIPE`.
struct Ready<'a>(&'a Stream);

impl Read for Ready<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)?.ok_or_else(|| io::ErrorKind::WouldBlock.into())
    }
}

impl Write for Ready<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn write_vectored(&mut self, parts: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.write_vectored(parts)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Explains an error of TLS to a person.
pub(crate) fn why(error: &Error) -> HandshakeError {
    let refused = |why: &str| HandshakeError::Refused(why.to_owned());
    match error {
        Error::AlertReceived(alert) => HandshakeError::RefusedByPeer(match alert {
            AlertDescription::CertificateRequired => {
                "refused a connection without a client certificate, which the cluster asks for".to_owned()
            }
            AlertDescription::UnknownCA
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateUnknown => {
                "refused the certificate, which doesn't chain to one that it trusts".to_owned()
            }
            AlertDescription::DecryptError | AlertDescription::UnsupportedCertificate => {
                "refused the certificate for its signature algorithm, usage or extensions".to_owned()
            }
            AlertDescription::CertificateExpired => {
                "refused the certificate, which isn't valid now".to_owned()
            }
            AlertDescription::ProtocolVersion => "offers no supported TLS version".to_owned(),
            alert => format!("refused the connection (TLS alert {alert:?})"),
        }),
        Error::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            refused("has a certificate that has expired")
        }
        Error::InvalidCertificate(
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. },
        ) => refused("has a certificate that isn't valid yet"),
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => {
            refused("has a certificate that doesn't chain to one that is trusted")
        }
        Error::InvalidCertificate(
            CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. },
        ) => refused("has a certificate for another purpose (its extended key usage)"),
        Error::InvalidCertificate(CertificateError::UnsupportedSignatureAlgorithmContext {
            signature_algorithm_id,
            ..
        }) => HandshakeError::Refused(format!(
            "has a certificate whose signature algorithm, {}, isn't supported with its issuer's key",
            algorithm_name(signature_algorithm_id)
        )),
        Error::InvalidCertificate(CertificateError::UnhandledCriticalExtension) => {
            refused("has a certificate with an unknown critical extension")
        }
        Error::InvalidCertificate(other) => {
            HandshakeError::Refused(format!("has an invalid certificate ({other:?})"))
        }
        Error::NoCertificatesPresented => refused("presented no certificate"),
        Error::PeerIncompatible(other) => {
            HandshakeError::Refused(format!("offers no supported TLS parameters ({other:?})"))
        }
        Error::InvalidMessage(_) => refused("sent data that isn't TLS"),
        other => HandshakeError::Refused(format!("violates the TLS protocol ({other})")),
    }
}
