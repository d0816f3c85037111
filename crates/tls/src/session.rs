//! The TLS session of one connection, over a socket that the caller owns.

use std::fmt;
use std::io::{self, IoSlice, Read, Write};
use std::time::{Duration, Instant};

use rustls::Connection;
use strongroom_os::socket::Stream;

use crate::HandshakeError;
use crate::read_ahead::ReadAhead;

/// The TLS state of a connection. Dropping a session sends nothing, so a forked child can safely drop the
/// sessions that it has inherited.
pub struct Session {
    connection: Connection,
    read_ahead: ReadAhead,
}

impl Session {
    pub(crate) const fn new(connection: Connection) -> Self {
        Self { connection, read_ahead: ReadAhead::new() }
    }

    /// Runs the handshake, which must complete within `timeout`.
    ///
    /// # Errors
    ///
    /// Fails if the socket fails or times out, or if either side rejects the other. The connection is
    /// unusable afterward.
    pub fn handshake(&mut self, stream: &Stream, timeout: Duration) -> Result<(), HandshakeError> {
        let deadline = Instant::now() + timeout;
        loop {
            self.flush(stream).map_err(HandshakeError::Io)?;
            if !self.connection.is_handshaking() {
                return Ok(());
            }

            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Err(HandshakeError::Io(io::ErrorKind::TimedOut.into()));
            }
            stream.wait_readable(Some(remaining)).map_err(HandshakeError::Io)?;

            match self.connection.read_tls(&mut SocketIo(stream)) {
                Ok(0) => return Err(HandshakeError::Io(io::ErrorKind::UnexpectedEof.into())),
                Ok(_) => self.process_records(stream)?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(HandshakeError::Io(error)),
            }
        }
    }

    /// Reads plaintext without blocking. Returns `None` if no data is available, and `Some(0)` if the peer
    /// has closed the session with `close_notify`.
    ///
    /// # Errors
    ///
    /// Returns `UnexpectedEof` if the connection ended without `close_notify`, `InvalidData` for malformed
    /// data, `ConnectionAborted` if the peer sent an alert, and the errors of the socket.
    pub fn try_read(&mut self, stream: &Stream, buffer: &mut [u8]) -> io::Result<Option<usize>> {
        loop {
            match self.connection.reader().read(buffer) {
                Ok(read) => return Ok(Some(read)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }

            // No plaintext is buffered, so fetch more records from the socket.
            match self.connection.read_tls(&mut self.read_ahead.reader(SocketIo(stream))) {
                // This includes the end of the connection, which the next plaintext read reports.
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                Err(error) => return Err(error),
            }
            self.process_records(stream).map_err(HandshakeError::into_io_error)?;
        }
    }

    /// Encrypts and sends all of `bytes`.
    ///
    /// # Errors
    ///
    /// Returns the errors of the socket, including `WouldBlock` if the socket's write timeout expires.
    pub fn write_all(&mut self, stream: &Stream, bytes: &[u8]) -> io::Result<()> {
        self.write_both(stream, bytes, &[])
    }

    /// Encrypts and sends the concatenation of two slices, which share TLS records and system calls.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::write_all`].
    pub fn write_both(&mut self, stream: &Stream, first: &[u8], second: &[u8]) -> io::Result<()> {
        let mut rest = &mut [first, second].map(IoSlice::new)[..];
        while !rest.is_empty() {
            let accepted_len = self.connection.writer().write_vectored(rest)?;
            IoSlice::advance_slices(&mut rest, accepted_len);
            self.flush(stream)?;
        }
        Ok(())
    }

    /// Sends `close_notify`. The peer treats this as a promise that this side will send nothing more, and
    /// won't process any more of the peer's data.
    ///
    /// # Errors
    ///
    /// Returns the errors of the socket.
    pub fn close(&mut self, stream: &Stream) -> io::Result<()> {
        self.connection.send_close_notify();
        self.flush(stream)
    }

    /// Decrypts and processes the records that have been read from the socket.
    fn process_records(&mut self, stream: &Stream) -> Result<(), HandshakeError> {
        if let Err(error) = self.connection.process_new_packets() {
            // Try to send the alert that rustls has queued. Ignore a failure, because the peer may already be
            // gone.
            let _ = self.flush(stream);
            return Err(HandshakeError::from_rustls(&error));
        }
        Ok(())
    }

    /// Sends all records that rustls has queued.
    fn flush(&mut self, stream: &Stream) -> io::Result<()> {
        while self.connection.wants_write() {
            self.connection.write_tls(&mut SocketIo(stream))?;
        }
        Ok(())
    }
}

/// Omits the session's keys and buffered data.
impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

/// Adapts a socket for rustls. Reads don't block, and writes don't raise `SIGPIPE`.
struct SocketIo<'a>(&'a Stream);

impl Read for SocketIo<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)?.ok_or_else(|| io::ErrorKind::WouldBlock.into())
    }
}

impl Write for SocketIo<'_> {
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
