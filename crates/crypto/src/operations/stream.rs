//! Operations with a key on data in parts.

use strongroom_model::{Blob, Error, Hash, Mechanism, Purposes, Result, ReturnCode};

use crate::Key;
use crate::digest::DigestStream;
use crate::operations::family::Job;
use crate::operations::one_shot::{self, Input};

/// The default for the most data of a mechanism that needs all of it at once, in bytes. RSA accepts less.
pub(crate) const MAX_GATHERED: usize = 4096;

/// The operation of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamKind {
    /// Encrypts.
    Encrypt,
    /// Decrypts.
    Decrypt,
    /// Signs, or computes a MAC.
    Sign,
    /// Verifies a signature or a MAC.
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
}

/// A running operation. It keeps its own reference to the key.
///
/// Mechanisms that need all data at once, such as RSA and ECDSA without a hash, keep it up to a limit, and process it at the end.
pub struct Stream {
    kind: StreamKind,
    running: Box<dyn Running>,
}

/// The implementation of a [`Stream`].
pub(crate) trait Running: Send {
    /// Processes the next part. Returns the output so far.
    fn update(&mut self, data: &[u8]) -> Result<Blob>;

    /// Returns the rest of the output, or the signature.
    fn finish(self: Box<Self>) -> Result<Blob>;

    /// Returns how many bytes of data are kept until the end.
    fn held(&self) -> usize {
        0
    }

    /// Verifies the signature of all parts.
    fn verify(self: Box<Self>, _signature: &[u8]) -> Result<()> {
        Err(not_a_verification())
    }
}

impl Stream {
    /// Begins an operation. Checks everything that doesn't depend on the data.
    ///
    /// # Errors
    /// As [`crate::encrypt`], [`crate::decrypt`], [`crate::sign`] and [`crate::verify`].
    pub fn open(kind: StreamKind, key: &Key, mechanism: &Mechanism) -> Result<Self> {
        let job = Job::new(key, mechanism, kind.purpose())?;
        Ok(Self { kind, running: job.family.open(kind, &job)? })
    }

    /// Processes the next part. Returns the output so far, which is empty for signatures.
    ///
    /// # Errors
    /// Those of the mechanism; after one the stream must be dropped.
    pub fn update(&mut self, data: &[u8]) -> Result<Blob> {
        self.running.update(data)
    }

    /// Returns how many bytes of data it keeps until its end, for mechanisms that need all of them at once.
    pub fn held(&self) -> usize {
        self.running.held()
    }

    /// Ends the operation. Returns the rest of the output, or the signature.
    ///
    /// # Errors
    /// Those of the mechanism; `ARGUMENTS_BAD` for a stream that verifies.
    pub fn finish(self) -> Result<Blob> {
        if self.kind == StreamKind::Verify {
            return Err(Error::new(ReturnCode::ARGUMENTS_BAD, "a verification ends with the signature"));
        }
        self.running.finish()
    }

    /// Ends a verification.
    ///
    /// # Errors
    /// `SIGNATURE_INVALID`, `SIGNATURE_LEN_RANGE`; `ARGUMENTS_BAD` for a stream that doesn't verify.
    pub fn verify(self, signature: &[u8]) -> Result<()> {
        if self.kind != StreamKind::Verify {
            return Err(not_a_verification());
        }
        self.running.verify(signature)
    }
}

/// Begins an operation on data that is hashed in parts.
pub(crate) fn hashed(job: &Job<'_>, hash: Hash) -> Box<dyn Running> {
    Box::new(Hashed { digest: DigestStream::open(hash), key: job.key.clone(), mechanism: job.mechanism() })
}

/// Begins an operation that processes all data at the end, at most `most` bytes.
pub(crate) fn gathered(kind: StreamKind, job: &Job<'_>, most: usize) -> Box<dyn Running> {
    Box::new(Gathered { kind, most, data: Blob::new(), key: job.key.clone(), mechanism: job.mechanism() })
}

struct Hashed {
    digest: DigestStream,
    key: Key,
    mechanism: Mechanism,
}

impl Running for Hashed {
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

struct Gathered {
    kind: StreamKind,
    most: usize,
    data: Blob,
    key: Key,
    mechanism: Mechanism,
}

impl Running for Gathered {
    fn update(&mut self, data: &[u8]) -> Result<Blob> {
        if self.data.len() + data.len() > self.most {
            let code = match self.kind {
                StreamKind::Decrypt => ReturnCode::ENCRYPTED_DATA_LEN_RANGE,
                _ => ReturnCode::DATA_LEN_RANGE,
            };
            return Err(Error::new(code, format!("the mechanism accepts at most {} bytes", self.most)));
        }
        self.data.extend(data);
        Ok(Blob::new())
    }

    fn finish(self: Box<Self>) -> Result<Blob> {
        let Self { kind, data, key, mechanism, .. } = &*self;
        match kind {
            StreamKind::Encrypt => one_shot::encrypt(key, mechanism, data),
            StreamKind::Decrypt => one_shot::decrypt(key, mechanism, data),
            StreamKind::Sign | StreamKind::Verify => one_shot::sign(key, mechanism, Input::Message(data)),
        }
    }

    fn held(&self) -> usize {
        self.data.len()
    }

    fn verify(self: Box<Self>, signature: &[u8]) -> Result<()> {
        one_shot::verify(&self.key, &self.mechanism, Input::Message(&self.data), signature)
    }
}

fn not_a_verification() -> Error {
    Error::new(ReturnCode::ARGUMENTS_BAD, "the running operation isn't a verification")
}
