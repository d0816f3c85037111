//! The protocol with which remote clients inject faults. It serves clients that can't reach the control
//! socket, such as tests in another container.
//!
//! A connection carries one request and its response, each as a [`Versioned`] message. The request's body is
//! the name of the cluster that the client expects, if any, and a [`FaultRequest`].
//!
//! Because remote requests have their own type, a remote client can't express any other control request. It
//! also can't address any cluster other than the one whose port it has connected to.

use std::io::{self, Read, Write};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strongroom_model::{NodeId, limits};
use strongroom_tls::Session;
use strongroom_wire::{Frames, Stream, decode};

use super::client::{ControlError, extract_content};
use super::codec::{MAX_REQUEST_LEN, Versioned, peek_version, send};
use super::fault_plan::FaultPlanCommand;
use super::message::{ControlRequest, ControlResponse, Fault, RequestError};
use super::response::FromResponse;

/// The version of the protocol for remote faults. It's independent of the control protocol's version, because
/// a test kit in one container must keep working with a newer daemon in another container.
const VERSION: u16 = 12;
/// The default TCP port for remote faults, which is just below the nodes' ports.
pub const FAULT_PORT: u16 = 2222;
/// The total time allowed for the TLS handshake and the transfer of the request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client waits for the daemon's response. Starting a node can be slow, because the node reads its
/// whole store.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// A remote client's request about the faults of one cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FaultRequest {
    /// Injects a fault into a node or ends a fault, like [`ControlRequest::Fault`].
    Node(NodeId, Fault),
    /// Loads, clears or queries the fault plan, like [`ControlRequest::FaultPlan`].
    Plan(FaultPlanCommand),
}

impl FaultRequest {
    /// Converts the request to the equivalent request for the control socket.
    pub fn for_cluster(self, cluster: String) -> ControlRequest {
        match self {
            Self::Node(node, fault) => ControlRequest::Fault { cluster, node, fault },
            Self::Plan(command) => ControlRequest::FaultPlan { cluster, command },
        }
    }
}

/// The client's or the daemon's end of a connection that carries one [`FaultRequest`] and its response.
#[derive(Debug)]
pub struct FaultConnection {
    stream: Stream,
    tls: Option<Session>,
    /// The time after which all reads fail. A separate timeout for each read would let a peer that trickles
    /// bytes hold the connection open forever.
    deadline: Instant,
}

impl FaultConnection {
    /// Wraps a connected socket. If `tls` is given, performs the TLS handshake first.
    ///
    /// # Errors
    ///
    /// Fails if the socket's timeout can't be set, or the handshake fails.
    pub fn open(stream: Stream, mut tls: Option<Session>) -> io::Result<Self> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        stream.set_write_timeout(Some(REQUEST_TIMEOUT))?;

        if let Some(session) = &mut tls {
            session.handshake(&stream, REQUEST_TIMEOUT).map_err(io::Error::other)?;
        }
        Ok(Self { stream, tls, deadline })
    }

    /// Sends a request as the client, and returns the content of the daemon's response.
    ///
    /// If `cluster` is given, the daemon rejects the request unless the port belongs to that cluster.
    ///
    /// # Errors
    ///
    /// The outer error is a failure of the connection. The inner error is the daemon's rejection of the
    /// request.
    pub fn call<T: FromResponse>(
        mut self,
        cluster: Option<&str>,
        request: &FaultRequest,
    ) -> io::Result<Result<T, ControlError>> {
        send(&mut self, &Versioned { version: VERSION, body: (cluster, request) })?;

        self.deadline = Instant::now() + RESPONSE_TIMEOUT;
        let response =
            self.receive(limits::MAX_FRAME)?.unwrap_or_else(|| Err(RequestError::version_mismatch()));
        Ok(extract_content(response))
    }

    /// Serves the connection as the daemon: reads one request for `cluster`, and sends the result of
    /// `handle`.
    ///
    /// # Errors
    ///
    /// Fails if the connection fails, and with `InvalidData` if the request is malformed.
    pub fn answer(
        mut self,
        cluster: &str,
        handle: impl FnOnce(FaultRequest) -> Result<ControlResponse, RequestError>,
    ) -> io::Result<()> {
        let mut response = match self.receive::<(Option<String>, FaultRequest)>(MAX_REQUEST_LEN)? {
            None => Err(RequestError::version_mismatch()),
            Some((Some(requested), _)) if requested != cluster => Err(RequestError::Failed(format!(
                "this port is for the faults of another cluster, {cluster}: set STRONGROOM_FAULT_PORT"
            ))),
            Some((_, request)) => handle(request),
        };

        // Released clients decode the set of quirks (optional CloudHSM behaviors) as 32 bits, so remove the
        // quirks that don't fit.
        if let Ok(ControlResponse::Cluster(status)) = &mut response {
            status.cloudhsm_options.quirks = status.cloudhsm_options.quirks.in_32_bits();
        }

        send(&mut self, &Versioned { version: VERSION, body: response })
    }

    /// Reads one message of at most `max_len` bytes. Returns `None` if the peer uses another protocol
    /// version.
    fn receive<T: DeserializeOwned>(&mut self, max_len: usize) -> io::Result<Option<T>> {
        let mut frames = Frames::new();
        let message = frames.next(self, max_len)?.ok_or(io::ErrorKind::UnexpectedEof)?;

        if peek_version(message) != Some(VERSION) {
            return Ok(None);
        }
        Ok(Some(decode::<Versioned<T>>(message)?.body))
    }
}

impl Read for FaultConnection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let remaining =
                self.deadline.checked_duration_since(Instant::now()).ok_or(io::ErrorKind::TimedOut)?;
            let Some(session) = &mut self.tls else {
                self.stream.wait_readable(Some(remaining))?;
                return self.stream.read(buffer);
            };

            match session.try_read(&self.stream, buffer)? {
                Some(len) => return Ok(len),
                None => self.stream.wait_readable(Some(remaining))?,
            }
        }
    }
}

impl Write for FaultConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(session) => session.write_all(&self.stream, bytes)?,
            None => self.stream.write_all(bytes)?,
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
