//! Requests for faults from clients that can't use the control socket, such as tests in another container.
//!
//! They have a type of their own, so that such a client can't even express another request, or name another
//! cluster.

use std::io::{self, Read, Write};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use strongroom_model::{NodeId, limits};
use strongroom_tls::Session;
use strongroom_wire::{Frames, Stream, decode};

use super::client::{content, send, version};
use super::message::{MAX_REQUEST, Versioned};
use super::{
    ControlError, ControlRequest, ControlResponse, Fault, FaultPlanCommand, FromResponse, RequestError,
};

/// The version of these messages. It's separate from that of the control socket, because a test kit in one
/// container must keep reaching a later daemon in another.
const VERSION: u16 = 12;
/// The default port for remote faults, just below those of the nodes.
pub const FAULT_PORT: u16 = 2222;
/// How long the handshake and a whole request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the daemon may take. A node that starts reads its store.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// A request about the faults of one cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FaultRequest {
    /// As [`ControlRequest::Fault`].
    Node(NodeId, Fault),
    /// As [`ControlRequest::FaultPlan`].
    Plan(FaultPlanCommand),
}

impl FaultRequest {
    /// Returns the same request for the control socket.
    pub fn for_cluster(self, cluster: String) -> ControlRequest {
        match self {
            Self::Node(node, fault) => ControlRequest::Fault { cluster, node, fault },
            Self::Plan(command) => ControlRequest::FaultPlan { cluster, command },
        }
    }
}

/// Either end of a connection for one [`FaultRequest`].
#[derive(Debug)]
pub struct FaultConnection {
    stream: Stream,
    tls: Option<Session>,
    /// When reading fails. A timeout for each read would let a slow peer stay forever.
    deadline: Instant,
}

impl FaultConnection {
    /// Takes a connected socket, and runs the TLS handshake if there is a session.
    ///
    /// # Errors
    ///
    /// Those of the socket and of the handshake.
    pub fn open(stream: Stream, mut tls: Option<Session>) -> io::Result<Self> {
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        stream.set_write_timeout(Some(REQUEST_TIMEOUT))?;
        if let Some(session) = &mut tls {
            session.handshake(&stream, REQUEST_TIMEOUT).map_err(io::Error::other)?;
        }
        Ok(Self { stream, tls, deadline })
    }

    /// Sends a request for the cluster with this name, or for whichever listens there.
    ///
    /// # Errors
    ///
    /// The outer error is the connection's, and the inner one the daemon's.
    pub fn call<T: FromResponse>(
        mut self,
        cluster: Option<&str>,
        request: &FaultRequest,
    ) -> io::Result<Result<T, ControlError>> {
        send(&mut self, &Versioned { version: VERSION, body: (cluster, request) })?;
        self.deadline = Instant::now() + RESPONSE_TIMEOUT;
        Ok(content(self.receive(limits::MAX_FRAME)?.and_then(|answer| answer)))
    }

    /// Reads a request for a cluster, and sends what `handle` returns.
    ///
    /// # Errors
    ///
    /// Those of the connection, and `InvalidData` for a malformed request.
    pub fn answer(
        mut self,
        cluster: &str,
        handle: impl FnOnce(FaultRequest) -> Result<ControlResponse, RequestError>,
    ) -> io::Result<()> {
        let request = self.receive::<(Option<String>, FaultRequest)>(MAX_REQUEST)?;
        let mut body = request.and_then(|(wanted, request)| match wanted {
            Some(wanted) if wanted != cluster => Err(RequestError::Failed(format!(
                "this port is for the faults of another cluster, {cluster}: set STRONGROOM_FAULT_PORT"
            ))),
            _ => handle(request),
        });

        if let Ok(ControlResponse::Cluster(status)) = &mut body {
            status.cloudhsm_options.quirks = status.cloudhsm_options.quirks.in_32_bits();
        }
        send(&mut self, &Versioned { version: VERSION, body })
    }

    fn receive<T: DeserializeOwned>(&mut self, limit: usize) -> io::Result<Result<T, RequestError>> {
        let mut frames = Frames::new();
        let body = frames.next(self, limit)?.ok_or(io::ErrorKind::UnexpectedEof)?;
        if version(body) != Some(VERSION) {
            return Ok(Err(RequestError::other_version()));
        }
        Ok(Ok(decode::<Versioned<T>>(body)?.body))
    }
}

impl Read for FaultConnection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let left = self.deadline.checked_duration_since(Instant::now()).ok_or(io::ErrorKind::TimedOut)?;
            let Some(session) = &mut self.tls else {
                self.stream.wait_readable(Some(left))?;
                return self.stream.read(buffer);
            };
            match session.try_read(&self.stream, buffer)? {
                Some(read) => return Ok(read),
                None => self.stream.wait_readable(Some(left))?,
            }
        }
    }
}

impl Write for FaultConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            Some(session) => session.write_all(&self.stream, bytes),
            None => self.stream.write_all(bytes),
        }
        .map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
