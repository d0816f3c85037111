//! Multi-part operations on a node.

use strongroom_client::NodeResponse;
use strongroom_model::{Blob, NodeId, Result};
use strongroom_wire::{LONG, Operation, Request, Response, StreamKind, UnexpectedResponse};

use super::{Nodes, Route};

/// The most data in one message of a stream, in bytes.
pub(super) const MAX_CHUNK: usize = 4 * 1024 * 1024;

/// An operation that a node has begun. Its number is valid on that node only, and the operation ends with the node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stream {
    node: NodeId,
    number: u64,
}

impl Stream {
    /// Begins an operation with its first part, and then sends the rest of the data. Returns the output.
    ///
    /// # Errors
    ///
    /// Those of the node and the connection. The operation has then ended.
    pub(super) fn open(
        nodes: &dyn Nodes,
        kind: StreamKind,
        mut operation: Operation,
        mut rest: &[u8],
    ) -> Result<(Self, Blob)> {
        let route = Route::Of(operation.key);
        let mut long_data: &[u8] = &[];
        if operation.data.is_empty() {
            let (first, more) = rest.split_at(rest.len().min(MAX_CHUNK));
            (operation.data, long_data) = split(first);
            rest = more;
        }
        let request = Request::Open { kind, operation };
        let NodeResponse { node, response } = nodes.send(route, &request, long_data, None)?;
        let (number, mut output) = response.into_stream()?;
        let stream = Self { node, number };
        if !rest.is_empty() {
            output.extend(&stream.update(nodes, rest)?);
        }
        Ok((stream, output))
    }

    /// Sends more data, and returns the output.
    ///
    /// # Errors
    ///
    /// As [`Self::open`].
    pub(super) fn update(self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        let mut output = Blob::new();
        for part in data.chunks(MAX_CHUNK) {
            let (data, long_data) = split(part);
            let request = Request::Update { stream: self.number, data };
            let given = bytes(nodes.send(Route::Node(self.node), &request, long_data, None)?.response)?;
            if output.is_empty() {
                output = given;
            } else {
                output.extend(&given);
            }
        }
        Ok(output)
    }

    /// Ends the operation. Returns the rest of the output or the signature; nothing after a verification.
    ///
    /// # Errors
    ///
    /// As [`Self::open`]; `CKR_SIGNATURE_INVALID` for a wrong `signature`.
    pub(super) fn finish(self, nodes: &dyn Nodes, signature: Blob) -> Result<Blob> {
        bytes(nodes.call(Route::Node(self.node), &Request::Finish { stream: self.number, signature })?)
    }

    /// Cancels the operation. If the node can't be reached, the operation ends with the session.
    pub(super) fn abandon(self, nodes: &dyn Nodes) {
        let _ = nodes.call(Route::Node(self.node), &Request::Abandon { stream: self.number });
    }
}

/// Returns the data for a request, and the data to send with the request from the application's memory: one of both is
/// empty. Copying long data takes as long as encrypting it.
pub(super) fn split(data: &[u8]) -> (Blob, &[u8]) {
    if data.len() < LONG { (Blob::from(data), &[]) } else { (Blob::new(), data) }
}

/// Returns the bytes of an answer; none if the answer only reports success.
pub(super) fn bytes(response: Response) -> Result<Blob> {
    match response {
        Response::Bytes(bytes) => Ok(bytes),
        Response::Done => Ok(Blob::new()),
        _ => Err(UnexpectedResponse.into()),
    }
}
