//! Streams: multi-part operations whose state is on a node, for data that the module doesn't send in one
//! request.

use strongroom_client::NodeResponse;
use strongroom_model::{Blob, NodeId, Result};
use strongroom_wire::{MIN_LONG_DATA_LEN, Operation, Request, Response, StreamKind, UnexpectedResponse};

use super::{Nodes, Route};

/// The maximum amount of data in one request, in bytes.
pub(super) const MAX_CHUNK_LEN: usize = 4 * 1024 * 1024;
/// The maximum amount of data that the module collects from several parts, in bytes. A longer message is
/// streamed to a node, or is rejected if its mechanism can't be streamed.
pub(super) const MAX_BUFFERED_LEN: usize = 64 * 1024;

/// A multi-part operation on a node. Only that node knows the stream's number, so the stream is lost if the
/// node stops.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stream {
    node: NodeId,
    number: u64,
}

impl Stream {
    /// Opens a stream, and sends `operation.data` followed by `rest`. Returns the stream and its output so
    /// far.
    ///
    /// # Errors
    ///
    /// The errors of the node and of the connection. After an error, the stream no longer exists.
    pub(super) fn open(
        nodes: &dyn Nodes,
        kind: StreamKind,
        mut operation: Operation,
        mut rest: &[u8],
    ) -> Result<(Self, Blob)> {
        // The request that opens the stream carries one piece of data. That is `operation.data` if the caller
        // has buffered earlier input there, and otherwise the first chunk of `rest`.
        let mut long_data: &[u8] = &[];
        if operation.data.is_empty() {
            let (first_chunk, remainder) = rest.split_at(rest.len().min(MAX_CHUNK_LEN));
            (operation.data, long_data) = split_data(first_chunk);
            rest = remainder;
        }

        let route = Route::Of(operation.key);
        let request = Request::Open { kind, operation };
        let NodeResponse { node, response } = nodes.send(route, &request, long_data, None)?;
        let (number, mut output) = response.into_stream()?;

        let stream = Self { node, number };
        if !rest.is_empty() {
            output.extend(&stream.update(nodes, rest)?);
        }
        Ok((stream, output))
    }

    /// Sends more data in chunks, and returns the output for that data.
    ///
    /// # Errors
    ///
    /// The errors of the node and of the connection. After an error, the stream no longer exists.
    pub(super) fn update(self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        let mut output = Blob::new();
        for chunk in data.chunks(MAX_CHUNK_LEN) {
            let (data, long_data) = split_data(chunk);
            let request = Request::Update { stream: self.number, data };
            let reply = nodes.send(Route::Node(self.node), &request, long_data, None)?;

            // The output of the first chunk is moved rather than copied, since most data has only one chunk.
            let chunk_output = response_bytes(reply.response)?;
            if output.is_empty() {
                output = chunk_output;
            } else {
                output.extend(&chunk_output);
            }
        }
        Ok(output)
    }

    /// Closes the stream of a cipher, and returns the rest of the output.
    ///
    /// # Errors
    ///
    /// The errors of the node and of the connection.
    pub(super) fn finish(self, nodes: &dyn Nodes) -> Result<Blob> {
        self.finish_with_signature(nodes, Blob::new())
    }

    /// Closes the stream. A verification checks `signature`, and returns an empty blob. Any other operation
    /// takes an empty `signature`, and returns the new signature or the rest of the output.
    ///
    /// # Errors
    ///
    /// `CKR_SIGNATURE_INVALID` for a wrong `signature`, and the errors of the node and of the connection.
    pub(super) fn finish_with_signature(self, nodes: &dyn Nodes, signature: Blob) -> Result<Blob> {
        response_bytes(
            nodes.call(Route::Node(self.node), &Request::Finish { stream: self.number, signature })?,
        )
    }

    /// Cancels the stream. Errors are ignored, because a node also drops a stream when its session closes.
    pub(super) fn abandon(self, nodes: &dyn Nodes) {
        let _ = nodes.call(Route::Node(self.node), &Request::Abandon { stream: self.number });
    }
}

/// Returns `data` either as a copy to put into the request, or as a slice to send alongside the request. The
/// other value is empty. Only short data is copied, because copying long data takes as long as encrypting it.
pub(super) fn split_data(data: &[u8]) -> (Blob, &[u8]) {
    if data.len() < MIN_LONG_DATA_LEN { (Blob::from(data), &[]) } else { (Blob::new(), data) }
}

/// Returns the bytes in a response. A response that only reports success yields an empty blob.
pub(super) fn response_bytes(response: Response) -> Result<Blob> {
    match response {
        Response::Bytes(data) => Ok(data),
        Response::Done => Ok(Blob::new()),
        _ => Err(UnexpectedResponse.into()),
    }
}
