//! Multi-part operations, which receive their data in several updates.

use strongroom_model::{Blob, Error, Hash, Mechanism, Purposes, Result, ReturnCode};

use crate::Key;
use crate::digest::DigestStream;
use crate::operations::family::Operation;
use crate::operations::one_shot::{self, Input};

/// The default limit on the bytes that a stream buffers for a mechanism that needs all data at once. The
/// mechanism may have a lower limit, as RSA does, which applies when the stream finishes.
pub(crate) const MAX_BUFFERED_LEN: usize = 4096;

/// The operation that a [`Stream`] performs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamKind {
    /// Encryption.
    Encrypt,
    /// Decryption.
    Decrypt,
    /// Creation of a signature or a MAC.
    Sign,
    /// Verification of a signature or a MAC.
    Verify,
}

impl StreamKind {
    const fn purpose(self) -> u64 {
        match self {
            Self::Encrypt => Purposes::ENCRYPT,
            Self::Decrypt => Purposes::DECRYPT,
            Self::Sign => Purposes::SIGN,
            Self::Verify => Purposes::VERIFY,
        }
    }

    /// Returns the code for input whose length this operation doesn't accept.
    pub(crate) const fn len_range_code(self) -> ReturnCode {
        match self {
            Self::Decrypt => ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
            Self::Encrypt | Self::Sign | Self::Verify => ReturnCode::DATA_LEN_RANGE,
        }
    }
}

/// A multi-part operation. The stream keeps its own reference to the key.
///
/// Some mechanisms need all data at once, such as the RSA and ECDSA mechanisms that don't hash their input.
/// For those, the stream buffers the data up to a limit, and processes it when the stream finishes.
pub struct Stream {
    kind: StreamKind,
    state: Box<dyn Multipart>,
}

/// The mechanism-specific state of a [`Stream`].
pub(crate) trait Multipart: Send {
    /// Processes the next part, and returns the output that is ready.
    fn update(&mut self, data: &[u8]) -> Result<Blob>;

    /// Finishes the operation, and returns the remaining output or the signature.
    fn finish(self: Box<Self>) -> Result<Blob>;

    /// Returns how many bytes of input are buffered until the operation finishes.
    fn buffered_len(&self) -> usize {
        0
    }

    /// Finishes the operation by verifying a signature over all parts.
    fn verify(self: Box<Self>, _signature: &[u8]) -> Result<()> {
        Err(not_a_verification())
    }
}

impl Stream {
    /// Starts a multi-part operation, and validates everything that doesn't depend on the data.
    ///
    /// # Errors
    /// The errors of [`crate::encrypt`], [`crate::decrypt`], [`crate::sign`] or [`crate::verify`].
    pub fn open(kind: StreamKind, key: &Key, mechanism: &Mechanism) -> Result<Self> {
        let op = Operation::new(key, mechanism, kind.purpose())?;
        Ok(Self { kind, state: op.family.open_stream(kind, &op)? })
    }

    /// Processes the next part, and returns the output that is ready. Signatures have no output until the
    /// stream finishes.
    ///
    /// # Errors
    /// The errors of the mechanism. After an error, the caller must drop the stream.
    pub fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.state.update(data)
    }

    /// Returns how many bytes of input the stream has buffered, for a mechanism that needs all data at once.
    pub fn held(&self) -> usize {
        self.state.buffered_len()
    }

    /// Finishes the operation, and returns the remaining output or the signature.
    ///
    /// # Errors
    /// The errors of the mechanism, and `ARGUMENTS_BAD` for a verification, which needs [`Self::verify`].
    pub fn finish(self) -> Result<Blob> {
        if self.kind == StreamKind::Verify {
            return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "a verification ends with the signature"));
        }
        self.state.finish()
    }

    /// Finishes a verification by checking `signature` against all parts.
    ///
    /// # Errors
    /// `SIGNATURE_INVALID`, `SIGNATURE_LEN_RANGE`, or `ARGUMENTS_BAD` if the stream isn't a verification.
    pub fn verify(self, signature: &[u8]) -> Result<()> {
        if self.kind != StreamKind::Verify {
            return Err(not_a_verification());
        }
        self.state.verify(signature)
    }
}

/// Starts a signature or a verification that hashes each part as it arrives.
pub(crate) fn hashing(op: &Operation<'_>, hash: Hash) -> Box<dyn Multipart> {
    Box::new(Hashing { digest: DigestStream::open(hash), key: op.key.clone(), mechanism: op.mechanism() })
}

/// Starts an operation that buffers up to `max_len` bytes, and processes them when it finishes.
pub(crate) fn buffered(kind: StreamKind, op: &Operation<'_>, max_len: usize) -> Box<dyn Multipart> {
    Box::new(Buffered { kind, max_len, data: Blob::new(), key: op.key.clone(), mechanism: op.mechanism() })
}

/// Hashes the parts, and passes the digest to the single-part operation.
struct Hashing {
    digest: DigestStream,
    key: Key,
    mechanism: Mechanism,
}

impl Multipart for Hashing {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.digest.update(data);
        Ok(Blob::new())
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        one_shot::sign(&self.key, &self.mechanism, Input::Digest(&self.digest.finish()))
    }

    fn verify(self: Box<Self>, signature: &[u8]) -> Result<()> {
        one_shot::verify(&self.key, &self.mechanism, Input::Digest(&self.digest.finish()), signature)
    }
}

/// Collects the parts, and passes their concatenation to the single-part operation.
struct Buffered {
    kind: StreamKind,
    max_len: usize,
    data: Blob,
    key: Key,
    mechanism: Mechanism,
}

impl Multipart for Buffered {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        if self.data.len() + data.len() > self.max_len {
            let message = format!("the mechanism accepts at most {} bytes", self.max_len);
            return Err(Error::new(self.kind.len_range_code(), message));
        }

        self.data.extend(data);
        Ok(Blob::new())
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        let Self { kind, data, key, mechanism, .. } = &*self;
        match kind {
            StreamKind::Encrypt => one_shot::encrypt(key, mechanism, data),
            StreamKind::Decrypt => one_shot::decrypt(key, mechanism, data),
            // `Stream::finish` rejects a verification, so only `Sign` reaches this arm.
            StreamKind::Sign | StreamKind::Verify => one_shot::sign(key, mechanism, Input::Message(data)),
        }
    }

    fn buffered_len(&self) -> usize {
        self.data.len()
    }

    fn verify(self: Box<Self>, signature: &[u8]) -> Result<()> {
        one_shot::verify(&self.key, &self.mechanism, Input::Message(&self.data), signature)
    }
}

fn not_a_verification() -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, "the running operation isn't a verification")
}
