//! Encrypts or decrypts several messages with one key (PKCS#11 3.2, sections 5.9 and 5.11). Each message has
//! its own nonce, associated data and tag.

use strongroom_model::{Algorithm, Blob, Error, Handle, Mechanism, Result, ReturnCode};

use super::checked_key::CheckedKey;
use super::cipher::CipherOperation;
use super::lengths::Direction;
use super::nonces::NonceGenerator;
use super::{
    ActiveOperation, Nodes, OperationInfo, Progress, check_no_current_message, end_message_if_done, terminate,
};
use crate::abi::params::message::{Aead, MessageParams, invalid_params};
use crate::abi::params::{MAX_AAD_LEN, ParsedMechanism};
use crate::abi::{InBytes, OutBytes, ParamBlock, RawMechanism};

/// An active message-based operation that encrypts or decrypts with one key and an AEAD cipher.
#[derive(Clone)]
pub(crate) struct MessageCipher {
    direction: Direction,
    checked_key: CheckedKey,
    algorithm: Algorithm,
    aead: Aead,
    nonces: NonceGenerator,
    /// The multi-part message that is in progress.
    current: Option<PartialMessage>,
}

/// A multi-part message whose last part hasn't arrived yet.
#[derive(Clone)]
struct PartialMessage {
    cipher: CipherOperation,
    /// The tag's length as the application has stated it at the start of the message.
    tag_len: usize,
}

impl MessageCipher {
    /// Starts the operation for `C_MessageEncryptInit` or `C_MessageDecryptInit`. The mechanism's parameters
    /// are ignored, because each message has its own.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID` for a mechanism that isn't an AEAD cipher, and the errors of
    /// [`CheckedKey::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        direction: Direction,
        mechanism: RawMechanism<'_>,
        key: Handle,
    ) -> Result<Self> {
        let aead = mechanism.aead()?;
        let spec = mechanism.kind().spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
        let parsed = ParsedMechanism { mechanism: Mechanism::plain(spec.kind), spec };
        let checked_key = CheckedKey::new(nodes, direction.stream_kind(), parsed, key)?;

        let algorithm = spec.algorithm;
        Ok(Self { direction, checked_key, algorithm, aead, nonces: NonceGenerator::default(), current: None })
    }

    /// Implements `C_EncryptMessage` and `C_DecryptMessage`.
    pub(crate) fn single_part(
        &mut self,
        nodes: &dyn Nodes,
        raw_params: ParamBlock,
        associated: InBytes<'_>,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        check_no_current_message(self.current.as_ref())?;
        let params = MessageParams::read(self.aead, raw_params)?;
        // Check now, so that a length query reports an invalid nonce generator too.
        if self.direction == Direction::Encrypt {
            params.check_generator()?;
        }

        let associated = associated.bytes_at_most(MAX_AAD_LEN)?;
        let data = data.bytes()?;
        if out.negotiate_len(data.len())?.is_length_query() {
            return Ok(Progress::Continues);
        }

        let nonce = self.next_nonce(nodes, &params)?;
        match self.direction {
            Direction::Encrypt => {
                let mut cipher = self.new_cipher(&params, nonce.clone(), associated, data.len() as u64)?;
                let output = cipher.process_message(nodes, data)?;
                params.put_nonce(&nonce)?;
                put_ciphertext_and_tag(&params, &output, out)?;
            }
            Direction::Decrypt => {
                let mut cipher = self.new_cipher(&params, nonce, associated, data.len() as u64)?;
                let input = append_tag(data, &params)?;
                out.fill(&cipher.process_message(nodes, &input).map_err(to_aead_error)?)?;
            }
        }
        Ok(Progress::Continues)
    }

    /// Implements `C_EncryptMessageBegin` and `C_DecryptMessageBegin`.
    pub(crate) fn start_message(
        &mut self,
        nodes: &dyn Nodes,
        raw_params: ParamBlock,
        associated: InBytes<'_>,
    ) -> Result<Progress> {
        check_no_current_message(self.current.as_ref())?;
        let params = MessageParams::read(self.aead, raw_params)?;
        let associated = associated.bytes_at_most(MAX_AAD_LEN)?;

        let nonce = self.next_nonce(nodes, &params)?;
        let cipher = self.new_cipher(&params, nonce.clone(), associated, params.declared_len())?;
        if self.direction == Direction::Encrypt {
            params.put_nonce(&nonce)?;
        }

        self.current = Some(PartialMessage { cipher, tag_len: params.tag_len() });
        Ok(Progress::Continues)
    }

    /// Implements `C_EncryptMessageNext` and `C_DecryptMessageNext`. An error drops only the current message.
    pub(crate) fn update(
        &mut self,
        nodes: &dyn Nodes,
        raw_params: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
        is_last: bool,
    ) -> Result<Progress> {
        let current = self.current.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;

        let result = if !is_last {
            current.cipher.update(nodes, data, out)
        } else if self.direction == Direction::Encrypt {
            current.encrypt_last_part(nodes, self.aead, raw_params, data, out)
        } else {
            current.decrypt_last_part(nodes, self.aead, raw_params, data, out)
        };
        end_message_if_done(&mut self.current, nodes, result)
    }

    /// Implements `C_MessageEncryptFinal` and `C_MessageDecryptFinal`.
    pub(crate) fn finalize(&mut self) -> Result<Progress> {
        check_no_current_message(self.current.as_ref())?;
        Ok(Progress::Finished)
    }

    /// Returns the nonce for a new message. Only encryption can generate a nonce.
    fn next_nonce(&mut self, nodes: &dyn Nodes, params: &MessageParams) -> Result<Blob> {
        match self.direction {
            Direction::Encrypt => self.nonces.next(nodes, params),
            Direction::Decrypt => params.nonce(),
        }
    }

    /// Creates the cipher operation for one message of `len` bytes.
    fn new_cipher(
        &self,
        params: &MessageParams,
        nonce: Blob,
        associated: &[u8],
        len: u64,
    ) -> Result<CipherOperation> {
        let params = params.to_regular_params(nonce, associated, len);
        let mechanism = Mechanism { kind: self.checked_key.mechanism.kind, params };
        let checked_key = CheckedKey { key: self.checked_key.key.clone(), mechanism };
        CipherOperation::with_checked_key(self.direction, checked_key, self.algorithm)
    }
}

impl PartialMessage {
    fn encrypt_last_part(
        &mut self,
        nodes: &dyn Nodes,
        aead: Aead,
        raw_params: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let params = self.read_params(aead, raw_params)?;
        let data = data.bytes()?;
        let len_without_tag = self.cipher.remaining_output_len(data.len())?.saturating_sub(self.tag_len);
        if out.negotiate_len(len_without_tag)?.is_length_query() {
            return Ok(Progress::Continues);
        }

        let output = self.finish(nodes, data)?;
        put_ciphertext_and_tag(&params, &output, out)?;
        Ok(Progress::Finished)
    }

    fn decrypt_last_part(
        &mut self,
        nodes: &dyn Nodes,
        aead: Aead,
        raw_params: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let params = self.read_params(aead, raw_params)?;
        let data = data.bytes()?;
        if out.negotiate_len(self.cipher.remaining_output_len(data.len() + self.tag_len)?)?.is_length_query()
        {
            return Ok(Progress::Continues);
        }

        let input = append_tag(data, &params)?;
        out.fill(&self.finish(nodes, &input).map_err(to_aead_error)?)?;
        Ok(Progress::Finished)
    }

    /// Reads the parameters of the last part. Their tag length must be the one from the start of the message.
    fn read_params(&self, aead: Aead, raw_params: ParamBlock) -> Result<MessageParams> {
        let params = MessageParams::read(aead, raw_params)?;
        if params.tag_len() != self.tag_len {
            return Err(invalid_params("needs the same tag length for all parts of a message"));
        }
        Ok(params)
    }

    /// Processes the last part, and returns the rest of the output.
    fn finish(&mut self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        // If the last part is the only one, it may fit in a single request, without a stream.
        if self.cipher.has_no_data() {
            return self.cipher.process_message(nodes, data);
        }

        let mut output = self.cipher.feed(nodes, data)?;
        output.extend(&self.cipher.finish(nodes)?);
        Ok(output)
    }
}

impl ActiveOperation for MessageCipher {
    fn info(&self) -> OperationInfo {
        self.checked_key.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        terminate(&mut self.current, nodes);
    }

    /// Encryption can't continue in a forked child, because parent and child would use the same nonces.
    fn survives_fork(&self) -> bool {
        let message_survives = self.current.as_ref().is_none_or(|current| current.cipher.survives_fork());
        self.direction == Direction::Decrypt && message_survives
    }
}

impl ActiveOperation for PartialMessage {
    fn info(&self) -> OperationInfo {
        self.cipher.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        self.cipher.abandon(nodes);
    }
}

/// Splits a node's output into the ciphertext and the tag. Writes the ciphertext to `out`, and the tag to the
/// buffer in the message's parameters.
pub(super) fn put_ciphertext_and_tag(params: &MessageParams, output: &[u8], out: &OutBytes) -> Result<()> {
    let ciphertext_len = output.len().checked_sub(params.tag_len()).ok_or(ReturnCode::DEVICE_ERROR)?;
    let (ciphertext, tag) = output.split_at(ciphertext_len);

    params.put_tag(tag)?;
    out.fill(ciphertext)
}

/// Returns a ciphertext followed by the tag from the parameters, which is the form that a node decrypts.
pub(super) fn append_tag(ciphertext: &[u8], params: &MessageParams) -> Result<Blob> {
    let mut input = Blob::from(ciphertext);
    input.extend(&params.tag()?);
    Ok(input)
}

/// Converts a node's error for a wrong tag to `CKR_AEAD_DECRYPT_FAILED`, which the message-based functions
/// return.
fn to_aead_error(error: Error) -> Error {
    match error.code {
        ReturnCode::ENCRYPTED_DATA_INVALID => Error { code: ReturnCode::AEAD_DECRYPT_FAILED, ..error },
        _ => error,
    }
}
