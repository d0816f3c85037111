//! Encryption and decryption.
//!
//! If the length of the result is known before, the module sends no request until the application's buffer is large
//! enough. The length of decrypted data with padding isn't known before. The module then keeps the result if the
//! buffer is too small, and doesn't decrypt it twice.

use strongroom_model::{Algorithm, Blob, Error, Handle, Result, ReturnCode};
use strongroom_wire::{Destination, LONG, Request, StreamKind};

use super::checked_key::CheckedKey;
use super::generated_iv::IvWriteback;
use super::lengths::{CipherLengths, Direction};
use super::stream::{MAX_CHUNK, Stream, bytes, split};
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes, to_usize};

/// The most bytes that the module collects from several parts. It sends a longer message to a node in parts, or
/// rejects it if the mechanism doesn't support parts.
const HELD: usize = 64 * 1024;

/// The encryption or decryption of a message.
#[derive(Clone)]
pub(crate) struct CipherOperation {
    direction: Direction,
    checked_key: CheckedKey,
    cipher: CipherLengths,
    /// Where to write the initialisation vector if the cluster generates it.
    iv_writeback: Option<IvWriteback>,
    /// True if the cluster accepts the data in one part only.
    single_part: bool,
    state: State,
}

#[derive(Clone)]
enum State {
    Fresh,
    /// Parts without output before the last one.
    Held(Blob),
    /// Parts that were sent to a node, `total` bytes so far.
    Streaming {
        stream: Stream,
        total: u64,
    },
    /// A result for which the buffer was too small. `of` is its input, or `None` for the last of several parts.
    Done {
        of: Option<Blob>,
        result: Blob,
    },
    Finished,
}

impl CipherOperation {
    /// `C_EncryptInit` and `C_DecryptInit`.
    ///
    /// # Errors
    ///
    /// As [`CheckedKey::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        direction: Direction,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let algorithm = parsed.spec.algorithm;
        Self::with(direction, CheckedKey::new(nodes, kind(direction), parsed, key)?, algorithm)
    }

    /// Creates the operation with a checked key.
    pub(super) fn with(direction: Direction, checked_key: CheckedKey, algorithm: Algorithm) -> Result<Self> {
        let cipher = CipherLengths::new(&checked_key.mechanism, algorithm, &checked_key.key)?;
        let single_part = cipher.is_single_part();
        Ok(Self { direction, checked_key, cipher, iv_writeback: None, single_part, state: State::Fresh })
    }

    /// Sets where a generated IV goes. With one, the data must come in one part.
    pub(super) fn writing_iv_to(self, iv_writeback: Option<IvWriteback>) -> Self {
        Self { iv_writeback, single_part: self.single_part || iv_writeback.is_some(), ..self }
    }

    /// `C_Encrypt` and `C_Decrypt`: PKCS#11 3.2, sections 5.8 and 5.10.
    pub(crate) fn single_part(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let data = data.bytes()?;
        match &self.state {
            State::Fresh => {}
            State::Done { of: Some(before), .. } if before.as_slice() == data => return self.deliver(out),
            State::Done { of: Some(_), .. } => self.state = State::Fresh,
            _ => return Err(ReturnCode::OPERATION_ACTIVE.into()),
        }
        self.check_login(nodes)?;
        let size = self.cipher.single_part_len(self.direction, data.len())?;
        if (out.is_length_query()? || size.exact) && !out.negotiate_len(size.max)? {
            return Ok(Progress::Continues);
        }
        let result = if (LONG..=MAX_CHUNK).contains(&data.len()) && self.iv_writeback.is_none() {
            let destination = out.destination(data)?;
            let result = self.one_shot(nodes, Blob::new(), data, destination.as_ref())?;
            if destination.is_some_and(|destination| out.accept(&destination)) {
                return Ok(Progress::Finished);
            }
            result
        } else {
            self.run(nodes, data)?
        };
        if out.capacity()?.is_some_and(|room| to_usize(room) < result.len()) {
            self.state = State::Done { of: Some(Blob::from(data)), result };
            return self.deliver(out);
        }
        out.fill(&result)?;
        Ok(Progress::Finished)
    }

    /// Encrypts or decrypts a complete message.
    pub(super) fn run(&mut self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        if data.len() <= MAX_CHUNK {
            let (data, long_data) = split(data);
            return self.one_shot(nodes, data, long_data, None);
        }
        let mechanism = self.checked_key.mechanism.clone();
        let (stream, mut result) = self.open(nodes, Blob::new(), data)?;
        result.extend(&stream.finish(nodes, Blob::new())?);
        self.checked_key.mechanism = mechanism;
        Ok(result)
    }

    /// `C_EncryptUpdate` and `C_DecryptUpdate`.
    pub(crate) fn update(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        if let Some(result) = self.next(nodes, data, out)? {
            out.fill(&result)?;
        }
        Ok(Progress::Continues)
    }

    /// Returns the output for the next part. Returns `None` if the application asks only for the length, and ignores
    /// the part then.
    pub(super) fn next(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Option<Blob>> {
        let data = data.bytes()?;
        if self.single_part {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                "the mechanism doesn't support multi-part operations",
            ));
        }
        let total = self.total()?;
        self.check_login(nodes)?;
        if !out.negotiate_len(self.cipher.update_len(self.direction, total, data.len()))? {
            return Ok(None);
        }
        self.feed(nodes, data).map(Some)
    }

    /// As [`CheckedKey::check_login`]. A node that gets the message in parts has used the login already.
    fn check_login(&self, nodes: &dyn Nodes) -> Result<()> {
        if matches!(self.state, State::Streaming { .. }) {
            Ok(())
        } else {
            self.checked_key.check_login(nodes)
        }
    }

    /// Returns the number of bytes so far.
    fn total(&self) -> Result<u64> {
        match &self.state {
            State::Fresh => Ok(0),
            State::Held(held) => Ok(held.len() as u64),
            State::Streaming { total, .. } => Ok(*total),
            State::Done { .. } | State::Finished => Err(ReturnCode::OPERATION_ACTIVE.into()),
        }
    }

    /// Reports whether there was no data yet.
    pub(super) fn is_fresh(&self) -> bool {
        matches!(self.state, State::Fresh)
    }

    /// Returns the length of the output for the next `len` bytes. With `last`, includes the output at the end of the
    /// message.
    ///
    /// # Errors
    ///
    /// `CKR_DATA_LEN_RANGE` or `CKR_ENCRYPTED_DATA_LEN_RANGE` if the message can't end there.
    pub(super) fn size_of_next(&self, len: usize, last: bool) -> Result<usize> {
        let total = self.total()?;
        let part = self.cipher.update_len(self.direction, total, len);
        let end = if last {
            self.cipher.final_len(self.direction, total.saturating_add(len as u64))?.max
        } else {
            0
        };
        Ok(part.saturating_add(end))
    }

    /// Ends the message and returns the rest of the output.
    pub(super) fn finish(&mut self, nodes: &dyn Nodes) -> Result<Blob> {
        match std::mem::replace(&mut self.state, State::Finished) {
            State::Held(held) => self.one_shot(nodes, held, &[], None),
            State::Streaming { stream, .. } => stream.finish(nodes, Blob::new()),
            _ => self.one_shot(nodes, Blob::new(), &[], None),
        }
    }

    /// `C_EncryptFinal` and `C_DecryptFinal`.
    pub(crate) fn finalize(&mut self, nodes: &dyn Nodes, out: &OutBytes) -> Result<Progress> {
        if matches!(self.state, State::Done { of: None, .. }) {
            return self.deliver(out);
        }
        let total = self.total()?;
        self.check_login(nodes)?;
        let size = self.cipher.final_len(self.direction, total)?;
        if (out.is_length_query()? || size.exact) && !out.negotiate_len(size.max)? {
            return Ok(Progress::Continues);
        }

        let result = if self.is_fresh() && size.max == 0 { Ok(Blob::new()) } else { self.finish(nodes) };
        let result = match result {
            // A garbage collector can end an operation after the application has destroyed the key.
            Err(error) if error.code == ReturnCode::KEY_HANDLE_INVALID && self.cipher.ends_without_key() => {
                Blob::new()
            }
            other => other?,
        };
        self.state = State::Done { of: None, result };
        self.deliver(out)
    }

    /// Returns a result that was kept.
    fn deliver(&mut self, out: &OutBytes) -> Result<Progress> {
        let State::Done { result, .. } = &self.state else {
            return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into());
        };
        out.fill(result)?;
        Ok(if out.is_length_query()? { Progress::Continues } else { Progress::Finished })
    }

    /// Encrypts or decrypts a message with one request. Keeps the mechanism: if the buffer is too small, the
    /// application may come back with another message.
    fn one_shot(
        &mut self,
        nodes: &dyn Nodes,
        data: Blob,
        long_data: &[u8],
        destination: Option<&Destination<'_>>,
    ) -> Result<Blob> {
        let route = Route::Of(self.checked_key.key.handle);
        let operation = self.checked_key.operation(data);
        let request = match self.direction {
            Direction::Encrypt => Request::Encrypt(operation),
            Direction::Decrypt => Request::Decrypt(operation),
        };
        let response = nodes.send(route, &request, long_data, destination).map(|answer| answer.response);
        if let Request::Encrypt(operation) | Request::Decrypt(operation) = request {
            self.checked_key.mechanism = operation.mechanism;
        }
        let result = bytes(response?)?;
        match self.iv_writeback {
            Some(iv_writeback) => iv_writeback.deliver(&result),
            None => Ok(result),
        }
    }

    /// Processes a part and returns its output.
    pub(super) fn feed(&mut self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        if data.is_empty() {
            return Ok(Blob::new());
        }
        let held = match std::mem::replace(&mut self.state, State::Finished) {
            State::Streaming { stream, total } => {
                let result = stream.update(nodes, data)?;
                self.state = State::Streaming { stream, total: total.saturating_add(data.len() as u64) };
                return Ok(result);
            }
            State::Held(mut held) if held.len() + data.len() <= HELD => {
                held.extend(data);
                self.state = State::Held(held);
                return Ok(Blob::new());
            }
            State::Held(held) => held,
            _ if self.cipher.holds_back(self.direction) && data.len() <= HELD => {
                self.state = State::Held(Blob::from(data));
                return Ok(Blob::new());
            }
            _ => Blob::new(),
        };
        let total = (held.len() + data.len()) as u64;
        let (stream, result) = self.open(nodes, held, data)?;
        self.state = State::Streaming { stream, total };
        Ok(result)
    }

    /// Begins a multi-part operation on a node with the collected data and the rest.
    fn open(&mut self, nodes: &dyn Nodes, held: Blob, rest: &[u8]) -> Result<(Stream, Blob)> {
        if self.single_part || !self.cipher.streams() {
            return Err(Error::new(
                self.direction.length_error(),
                "the mechanism doesn't support data that is longer than the key",
            ));
        }
        let operation = self.checked_key.operation(held);
        Stream::open(nodes, kind(self.direction), operation, rest)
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

/// Returns the kind of the multi-part operation.
pub(super) fn kind(direction: Direction) -> StreamKind {
    match direction {
        Direction::Encrypt => StreamKind::Encrypt,
        Direction::Decrypt => StreamKind::Decrypt,
    }
}
