//! Single-part and multi-part encryption and decryption. A node of the cluster does the work, either in one
//! request or in a [`Stream`] of requests.
//!
//! If the output's length is known in advance, the module sends no request until the application's buffer is
//! large enough. The length of a padded plaintext isn't known in advance. If the buffer turns out to be too
//! small for such a plaintext, the module keeps the plaintext for the next call, and doesn't decrypt twice.

use strongroom_model::{Algorithm, Blob, Error, Handle, Result, ReturnCode};
use strongroom_wire::{Destination, MIN_LONG_DATA_LEN, Request};

use super::checked_key::CheckedKey;
use super::generated_iv::IvWriteback;
use super::lengths::{CipherLengths, Direction, OutputLen};
use super::stream::{MAX_BUFFERED_LEN, MAX_CHUNK_LEN, Stream, response_bytes, split_data};
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, Negotiation, OutBytes, to_usize};

/// An active encryption or decryption of one message.
#[derive(Clone)]
pub(crate) struct CipherOperation {
    direction: Direction,
    checked_key: CheckedKey,
    lengths: CipherLengths,
    /// The application's buffer for the IV, if the cluster generates the IV.
    iv_writeback: Option<IvWriteback>,
    /// Whether multi-part calls are rejected, as they are if the cluster generates the IV.
    is_single_part_only: bool,
    state: State,
}

#[derive(Clone)]
enum State {
    /// The operation has received no data.
    Initial,
    /// The module is collecting the parts, because the cipher produces no output before the last part.
    Buffering(Blob),
    /// The parts go to a node as they arrive. `input_len` is the number of bytes sent so far.
    Streaming {
        stream: Stream,
        input_len: u64,
    },
    /// The output is complete, but the application hasn't received it yet. `input` is the data of a
    /// single-part call, or `None` for the end of a multi-part operation.
    OutputPending {
        input: Option<Blob>,
        output: Blob,
    },
    Finished,
}

impl CipherOperation {
    /// Starts the operation for `C_EncryptInit` or `C_DecryptInit`.
    ///
    /// # Errors
    ///
    /// Fails if the key can't be used with the mechanism; see [`CheckedKey::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        direction: Direction,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let algorithm = parsed.spec.algorithm;
        let checked_key = CheckedKey::new(nodes, direction.stream_kind(), parsed, key)?;
        Self::with_checked_key(direction, checked_key, algorithm)
    }

    /// Starts an operation with a key that has already been checked.
    pub(super) fn with_checked_key(
        direction: Direction,
        checked_key: CheckedKey,
        algorithm: Algorithm,
    ) -> Result<Self> {
        let lengths = CipherLengths::new(&checked_key.mechanism, algorithm, &checked_key.key)?;
        let is_single_part_only = lengths.is_single_part_only();
        Ok(Self {
            direction,
            checked_key,
            lengths,
            iv_writeback: None,
            is_single_part_only,
            state: State::Initial,
        })
    }

    /// Sets the buffer for an IV that the cluster generates. With such an IV, the data must come in a single
    /// part.
    pub(super) fn with_iv_writeback(self, iv_writeback: Option<IvWriteback>) -> Self {
        Self { iv_writeback, is_single_part_only: self.is_single_part_only || iv_writeback.is_some(), ..self }
    }

    /// Implements `C_Encrypt` and `C_Decrypt` (PKCS#11 3.2, sections 5.8 and 5.10).
    pub(crate) fn single_part(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let data = data.bytes()?;
        match &self.state {
            State::Initial => {}
            // The application is retrying after `CKR_BUFFER_TOO_SMALL`. With the same data, it receives the
            // pending output. With other data, the operation starts over.
            State::OutputPending { input: Some(previous), .. } => {
                if previous.as_slice() == data {
                    return self.deliver_pending(out);
                }
                self.state = State::Initial;
            }
            _ => return Err(ReturnCode::OPERATION_ACTIVE.into()),
        }

        self.check_login(nodes)?;
        let output_len = self.lengths.single_part_len(self.direction, data.len())?;
        if negotiate_output_len(out, output_len)?.is_length_query() {
            return Ok(Progress::Continues);
        }

        // For long data, the client can write the output directly to the application's buffer.
        let can_skip_copy =
            (MIN_LONG_DATA_LEN..=MAX_CHUNK_LEN).contains(&data.len()) && self.iv_writeback.is_none();
        let output = if can_skip_copy {
            let destination = out.destination(data)?;
            let output = self.send_in_one_request(nodes, Blob::new(), data, destination.as_ref())?;
            if let Some(destination) = destination
                && out.put_len_if_filled(&destination)
            {
                return Ok(Progress::Finished);
            }
            output
        } else {
            self.process_message(nodes, data)?
        };

        if out.capacity()?.is_some_and(|capacity| to_usize(capacity) < output.len()) {
            // Keep the output for a retry. Delivering it now reports its length and `CKR_BUFFER_TOO_SMALL`.
            self.state = State::OutputPending { input: Some(Blob::from(data)), output };
            return self.deliver_pending(out);
        }
        out.fill(&output)?;
        Ok(Progress::Finished)
    }

    /// Encrypts or decrypts a complete message. A message that is too long for one request is streamed.
    pub(super) fn process_message(&mut self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        if data.len() <= MAX_CHUNK_LEN {
            let (data, long_data) = split_data(data);
            return self.send_in_one_request(nodes, data, long_data, None);
        }

        // Opening the stream consumes the mechanism's parameters. Restore them afterward, because the
        // application may retry with other data after `CKR_BUFFER_TOO_SMALL`.
        let mechanism = self.checked_key.mechanism.clone();
        let (stream, mut output) = self.open_stream(nodes, Blob::new(), data)?;
        output.extend(&stream.finish(nodes)?);
        self.checked_key.mechanism = mechanism;
        Ok(output)
    }

    /// Implements `C_EncryptUpdate` and `C_DecryptUpdate`.
    pub(crate) fn update(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        if let Some(output) = self.process_part(nodes, data, out)? {
            out.fill(&output)?;
        }
        Ok(Progress::Continues)
    }

    /// Processes the next part and returns its output, without writing the output to `out`. For a length
    /// query, ignores the part and returns `None`.
    pub(super) fn process_part(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Option<Blob>> {
        let data = data.bytes()?;
        if self.is_single_part_only {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                "the mechanism doesn't support multi-part operations",
            ));
        }

        let input_len = self.total_input_len()?;
        self.check_login(nodes)?;
        if out
            .negotiate_len(self.lengths.update_len(self.direction, input_len, data.len()))?
            .is_length_query()
        {
            return Ok(None);
        }
        self.feed(nodes, data).map(Some)
    }

    /// Implements `C_EncryptFinal` and `C_DecryptFinal`.
    pub(crate) fn finalize(&mut self, nodes: &dyn Nodes, out: &OutBytes) -> Result<Progress> {
        if matches!(self.state, State::OutputPending { input: None, .. }) {
            return self.deliver_pending(out);
        }

        let input_len = self.total_input_len()?;
        self.check_login(nodes)?;
        let output_len = self.lengths.final_len(self.direction, input_len)?;
        if negotiate_output_len(out, output_len)?.is_length_query() {
            return Ok(Progress::Continues);
        }

        let has_nothing_to_do = self.has_no_data() && output_len.max == 0;
        let result = if has_nothing_to_do { Ok(Blob::new()) } else { self.finish(nodes) };
        let output = match result {
            // In a language with a garbage collector, this call may come after the application has destroyed
            // the key. The node's error is ignored if the last step has no output and nothing to check.
            Err(error) if error.code == ReturnCode::KEY_HANDLE_INVALID && self.lengths.ends_without_key() => {
                Blob::new()
            }
            result => result?,
        };

        self.state = State::OutputPending { input: None, output };
        self.deliver_pending(out)
    }

    /// Returns whether the operation hasn't received any data yet.
    pub(super) fn has_no_data(&self) -> bool {
        matches!(self.state, State::Initial)
    }

    /// Returns the maximum length of all remaining output, if the message ends after `len` more bytes.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` or `CKR_ENCRYPTED_DATA_LEN_RANGE` if the message can't end there.
    pub(super) fn remaining_output_len(&self, len: usize) -> Result<usize> {
        let input_len = self.total_input_len()?;
        let update_len = self.lengths.update_len(self.direction, input_len, len);
        let final_len = self.lengths.final_len(self.direction, input_len.saturating_add(len as u64))?;
        Ok(update_len.saturating_add(final_len.max))
    }

    /// Adds a part to the message, and returns the output for that part. The part is buffered if the cipher
    /// has no output before the end, and streamed to a node otherwise.
    pub(super) fn feed(&mut self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        if data.is_empty() {
            return Ok(Blob::new());
        }

        // If a request fails, the state remains `Finished`, because the node has then ended the stream.
        let buffered = match std::mem::replace(&mut self.state, State::Finished) {
            State::Streaming { stream, input_len } => {
                let output = stream.update(nodes, data)?;
                self.state =
                    State::Streaming { stream, input_len: input_len.saturating_add(data.len() as u64) };
                return Ok(output);
            }
            State::Buffering(mut buffered) if buffered.len() + data.len() <= MAX_BUFFERED_LEN => {
                buffered.extend(data);
                self.state = State::Buffering(buffered);
                return Ok(Blob::new());
            }
            // The new data doesn't fit into the buffer. Open a stream below, and send the buffered data
            // first.
            State::Buffering(buffered) => buffered,
            _ if self.lengths.holds_back_all_output(self.direction) && data.len() <= MAX_BUFFERED_LEN => {
                self.state = State::Buffering(Blob::from(data));
                return Ok(Blob::new());
            }
            _ => Blob::new(),
        };

        let input_len = (buffered.len() + data.len()) as u64;
        let (stream, output) = self.open_stream(nodes, buffered, data)?;
        self.state = State::Streaming { stream, input_len };
        Ok(output)
    }

    /// Ends a multi-part message, and returns the rest of the output.
    pub(super) fn finish(&mut self, nodes: &dyn Nodes) -> Result<Blob> {
        match std::mem::replace(&mut self.state, State::Finished) {
            State::Buffering(buffered) => self.send_in_one_request(nodes, buffered, &[], None),
            State::Streaming { stream, .. } => stream.finish(nodes),
            _ => self.send_in_one_request(nodes, Blob::new(), &[], None),
        }
    }

    /// Checks the key's `CKU_CONTEXT_SPECIFIC` login, unless opening the stream has already consumed that
    /// login.
    fn check_login(&self, nodes: &dyn Nodes) -> Result<()> {
        if matches!(self.state, State::Streaming { .. }) {
            return Ok(());
        }
        self.checked_key.check_login(nodes)
    }

    /// Returns the number of bytes in all parts so far. Fails if the operation can't take more parts.
    fn total_input_len(&self) -> Result<u64> {
        match &self.state {
            State::Initial => Ok(0),
            State::Buffering(buffered) => Ok(buffered.len() as u64),
            State::Streaming { input_len, .. } => Ok(*input_len),
            State::OutputPending { .. } | State::Finished => Err(ReturnCode::OPERATION_ACTIVE.into()),
        }
    }

    /// Writes the pending output to the application's buffer, or only its length for a length query.
    fn deliver_pending(&self, out: &OutBytes) -> Result<Progress> {
        let State::OutputPending { output, .. } = &self.state else {
            return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into());
        };

        out.fill(output)?;
        Ok(if out.is_length_query()? { Progress::Continues } else { Progress::Finished })
    }

    /// Encrypts or decrypts a message with one request. The message is either `data`, which goes into the
    /// request, or `long_data`, which is sent without a copy. The other argument is empty.
    fn send_in_one_request(
        &mut self,
        nodes: &dyn Nodes,
        data: Blob,
        long_data: &[u8],
        destination: Option<&Destination<'_>>,
    ) -> Result<Blob> {
        let route = Route::Of(self.checked_key.key.handle);
        let operation = self.checked_key.take_operation(data);
        let request = match self.direction {
            Direction::Encrypt => Request::Encrypt(operation),
            Direction::Decrypt => Request::Decrypt(operation),
        };
        let response = nodes.send(route, &request, long_data, destination).map(|reply| reply.response);

        // Move the parameters back out of the request, because the application may retry with other data
        // after `CKR_BUFFER_TOO_SMALL`.
        if let Request::Encrypt(operation) | Request::Decrypt(operation) = request {
            self.checked_key.mechanism = operation.mechanism;
        }

        let output = response_bytes(response?)?;
        match self.iv_writeback {
            Some(iv_writeback) => iv_writeback.deliver(&output),
            None => Ok(output),
        }
    }

    /// Opens a stream on a node, and sends the buffered data followed by `rest`.
    fn open_stream(&mut self, nodes: &dyn Nodes, buffered: Blob, rest: &[u8]) -> Result<(Stream, Blob)> {
        if self.is_single_part_only || !self.lengths.can_stream() {
            return Err(Error::new(
                self.direction.length_error(),
                "the mechanism doesn't support data that is longer than the key",
            ));
        }

        let operation = self.checked_key.take_operation(buffered);
        Stream::open(nodes, self.direction.stream_kind(), operation, rest)
    }
}

impl ActiveOperation for CipherOperation {
    fn info(&self) -> OperationInfo {
        self.checked_key.info()
    }

    fn key_needing_login(&self) -> Option<Handle> {
        self.checked_key.key_needing_login()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        if let State::Streaming { stream, .. } = std::mem::replace(&mut self.state, State::Finished) {
            stream.abandon(nodes);
        }
    }

    fn survives_fork(&self) -> bool {
        !matches!(self.state, State::Streaming { .. })
    }
}

/// Like [`OutBytes::negotiate_len`], but accepts a buffer of any size if `len` is only an upper bound. The
/// actual output may still fit in that case.
fn negotiate_output_len(out: &OutBytes, len: OutputLen) -> Result<Negotiation> {
    if out.is_length_query()? || len.exact { out.negotiate_len(len.max) } else { Ok(Negotiation::BufferFits) }
}
