//! Encryption and decryption of several messages with one key: PKCS#11 3.2, sections 5.9 and 5.11. Each message has
//! its own nonce, associated data and tag.

use strongroom_model::{Algorithm, Blob, Error, Handle, Mechanism, Result, ReturnCode};

use super::checked_key::CheckedKey;
use super::cipher::{CipherOperation, kind};
use super::lengths::Direction;
use super::nonces::Nonces;
use super::{ActiveOperation, Nodes, OperationInfo, Progress};
use crate::abi::params::message::{Aead, MessageParams, invalid_params};
use crate::abi::params::{MAX_AAD, ParsedMechanism};
use crate::abi::{InBytes, OutBytes, ParamBlock, RawMechanism};

/// The encryption or decryption of several messages with one key.
#[derive(Clone)]
pub(crate) struct MessageCipher {
    direction: Direction,
    checked_key: CheckedKey,
    algorithm: Algorithm,
    aead: Aead,
    nonces: Nonces,
    /// The current message, if it comes in parts.
    current: Option<Current>,
}

/// A message that comes in parts.
#[derive(Clone)]
struct Current {
    ciphering: CipherOperation,
    tag_len: usize,
}

impl MessageCipher {
    /// `C_MessageEncryptInit` and `C_MessageDecryptInit`. Each message has its own parameters, so those of the
    /// mechanism are ignored.
    ///
    /// # Errors
    ///
    /// Those of [`CheckedKey::new`]; `CKR_MECHANISM_INVALID` for a mechanism without parameters for each message.
    pub(crate) fn new(
        nodes: &dyn Nodes,
        direction: Direction,
        mechanism: RawMechanism<'_>,
        key: Handle,
    ) -> Result<Self> {
        let aead = mechanism.aead()?;
        let spec = mechanism.kind().spec().ok_or(ReturnCode::MECHANISM_INVALID)?;
        let parsed = ParsedMechanism { mechanism: Mechanism::plain(spec.kind), spec };
        let checked_key = CheckedKey::new(nodes, kind(direction), parsed, key)?;
        let algorithm = spec.algorithm;
        Ok(Self { direction, checked_key, algorithm, aead, nonces: Nonces::default(), current: None })
    }

    /// `C_EncryptMessage` and `C_DecryptMessage`.
    pub(crate) fn single_part(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        [associated, data]: [InBytes<'_>; 2],
        out: &OutBytes,
    ) -> Result<Progress> {
        self.check_no_message()?;
        let message = MessageParams::read(self.aead, parameter)?;
        if self.direction == Direction::Encrypt {
            message.check_generator()?;
        }
        let (associated, data) = (associated.bytes_at_most(MAX_AAD)?, data.bytes()?);
        if !out.negotiate_len(data.len())? {
            return Ok(Progress::Continues);
        }
        match self.direction {
            Direction::Encrypt => {
                let nonce = self.nonces.next(nodes, &message)?;
                let mut cipher = self.cipher(&message, nonce.clone(), associated, data.len() as u64)?;
                let sealed = cipher.run(nodes, data)?;
                message.put_nonce(&nonce)?;
                seal(&message, &sealed, out)?;
            }
            Direction::Decrypt => {
                let mut cipher = self.cipher(&message, message.nonce()?, associated, data.len() as u64)?;
                let mut sealed = Blob::from(data);
                sealed.extend(&message.tag()?);
                out.fill(&cipher.run(nodes, &sealed).map_err(wrong_tag)?)?;
            }
        }
        Ok(Progress::Continues)
    }

    /// `C_EncryptMessageBegin` and `C_DecryptMessageBegin`.
    pub(crate) fn begin(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        associated: InBytes<'_>,
    ) -> Result<Progress> {
        self.check_no_message()?;
        let message = MessageParams::read(self.aead, parameter)?;
        let associated = associated.bytes_at_most(MAX_AAD)?;
        let nonce = match self.direction {
            Direction::Encrypt => self.nonces.next(nodes, &message)?,
            Direction::Decrypt => message.nonce()?,
        };
        let ciphering = self.cipher(&message, nonce.clone(), associated, message.declared_len())?;
        if self.direction == Direction::Encrypt {
            message.put_nonce(&nonce)?;
        }
        self.current = Some(Current { ciphering, tag_len: message.tag_len() });
        Ok(Progress::Continues)
    }

    /// `C_EncryptMessageNext` and `C_DecryptMessageNext`. An error ends this message only.
    pub(crate) fn next(
        &mut self,
        nodes: &dyn Nodes,
        parameter: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
        last: bool,
    ) -> Result<Progress> {
        let (direction, aead) = (self.direction, self.aead);
        let current = self.current.as_mut().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        let result = match (direction, last) {
            (_, false) => current.ciphering.update(nodes, data, out),
            (Direction::Encrypt, true) => current.seal(nodes, aead, parameter, data, out),
            (Direction::Decrypt, true) => current.open(nodes, aead, parameter, data, out),
        };
        super::end_message(&mut self.current, nodes, result)
    }

    /// `C_MessageEncryptFinal` and `C_MessageDecryptFinal`.
    pub(crate) fn finalize(&mut self) -> Result<Progress> {
        self.check_no_message().map(|()| Progress::Finished)
    }

    fn check_no_message(&self) -> Result<()> {
        match self.current {
            None => Ok(()),
            Some(_) => Err(Error::new(
                ReturnCode::OPERATION_ACTIVE,
                "another message is incomplete; send its last part first",
            )),
        }
    }

    /// Returns the cipher for one message of `len` bytes.
    fn cipher(
        &self,
        message: &MessageParams,
        nonce: Blob,
        associated: &[u8],
        len: u64,
    ) -> Result<CipherOperation> {
        let params = message.to_params(nonce, associated, len);
        let mechanism = Mechanism { kind: self.checked_key.mechanism.kind, params };
        let checked_key = CheckedKey { key: self.checked_key.key.clone(), mechanism };
        CipherOperation::with(self.direction, checked_key, self.algorithm)
    }
}

impl Current {
    /// Encrypts the last part of a message.
    fn seal(
        &mut self,
        nodes: &dyn Nodes,
        aead: Aead,
        parameter: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let message = self.params(aead, parameter)?;
        let data = data.bytes()?;
        if !out.negotiate_len(self.ciphering.size_of_next(data.len(), true)?.saturating_sub(self.tag_len))? {
            return Ok(Progress::Continues);
        }
        let sealed = self.rest(nodes, data)?;
        seal(&message, &sealed, out)?;
        Ok(Progress::Finished)
    }

    /// Decrypts the last part of a message.
    fn open(
        &mut self,
        nodes: &dyn Nodes,
        aead: Aead,
        parameter: ParamBlock,
        data: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let message = self.params(aead, parameter)?;
        let data = data.bytes()?;
        if !out.negotiate_len(self.ciphering.size_of_next(data.len() + self.tag_len, true)?)? {
            return Ok(Progress::Continues);
        }
        let mut sealed = Blob::from(data);
        sealed.extend(&message.tag()?);
        out.fill(&self.rest(nodes, &sealed).map_err(wrong_tag)?)?;
        Ok(Progress::Finished)
    }

    fn params(&self, aead: Aead, parameter: ParamBlock) -> Result<MessageParams> {
        let message = MessageParams::read(aead, parameter)?;
        if message.tag_len() == self.tag_len {
            Ok(message)
        } else {
            Err(invalid_params("needs the same tag length for all parts of a message"))
        }
    }

    /// Processes the last part and returns the rest of the output.
    fn rest(&mut self, nodes: &dyn Nodes, data: &[u8]) -> Result<Blob> {
        if self.ciphering.is_fresh() {
            return self.ciphering.run(nodes, data);
        }
        let mut result = self.ciphering.feed(nodes, data)?;
        result.extend(&self.ciphering.finish(nodes)?);
        Ok(result)
    }
}

impl ActiveOperation for MessageCipher {
    fn info(&self) -> OperationInfo {
        self.checked_key.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        if let Some(mut current) = self.current.take() {
            current.ciphering.abandon(nodes);
        }
    }

    /// Encryption can't continue in a forked child: both processes would use the same nonces.
    fn survives_fork(&self) -> bool {
        let rest_survives = self.current.as_ref().is_none_or(|current| current.ciphering.survives_fork());
        self.direction == Direction::Decrypt && rest_survives
    }
}

impl ActiveOperation for Current {
    fn info(&self) -> OperationInfo {
        self.ciphering.info()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        self.ciphering.abandon(nodes);
    }
}

/// Writes a ciphertext, and the tag after it.
pub(super) fn seal(message: &MessageParams, sealed: &[u8], out: &OutBytes) -> Result<()> {
    let (ciphertext, tag) = sealed
        .split_at_checked(sealed.len().wrapping_sub(message.tag_len()))
        .ok_or(ReturnCode::DEVICE_ERROR)?;
    message.put_tag(tag)?;
    out.fill(ciphertext)
}

/// Converts the error for a wrong tag: the functions for messages have their own code.
fn wrong_tag(error: Error) -> Error {
    match error.code {
        ReturnCode::ENCRYPTED_DATA_INVALID => Error { code: ReturnCode::AEAD_DECRYPT_FAILED, ..error },
        _ => error,
    }
}
