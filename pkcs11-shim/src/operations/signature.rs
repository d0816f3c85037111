//! Signatures and MACs. If the mechanism hashes the data, the module does that, and sends only the digest to a node.

use strongroom_model::{Algorithm, Blob, Error, Handle, Hash, KeyType, Params, Result, ReturnCode};
use strongroom_wire::{Request, StreamKind};

use super::checked_key::CheckedKey;
use super::hasher::Hasher;
use super::stream::{MAX_CHUNK, Stream, bytes};
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route, lengths, size_checks};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes};

/// The most bytes that the module collects from several parts. It sends a longer message to a node in parts, or
/// rejects it if the mechanism doesn't support parts.
const HELD: usize = 64 * 1024;

/// The creation or verification of a signature or MAC.
#[derive(Clone)]
pub(crate) struct SignatureOperation {
    kind: StreamKind,
    checked_key: CheckedKey,
    takes: Takes,
    /// True if the mechanism or its parameters hash the data before it's signed.
    prehashes: bool,
    algorithm: Algorithm,
    /// The signature's length in bytes.
    len: usize,
    state: State,
}

/// The data that the node gets.
#[derive(Clone, Copy)]
enum Takes {
    /// The message's digest.
    Digest(Hash),
    /// The application's digest, in one request.
    Whole,
    /// The complete message, in parts if it's long.
    Parts,
}

#[derive(Clone)]
enum State {
    Fresh,
    Hashing(Hasher),
    Held(Blob),
    Streaming(Stream),
    Finished,
}

impl SignatureOperation {
    /// `C_SignInit` and `C_VerifyInit`.
    ///
    /// # Errors
    ///
    /// As [`CheckedKey::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        kind: StreamKind,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let spec = parsed.spec;
        let checked_key = CheckedKey::new(nodes, kind, parsed, key)?;
        let mac = spec.mac_len(&checked_key.mechanism.params);
        let len = match mac {
            Some(len) => len,
            None => lengths::signature(spec.algorithm, &checked_key.key)?,
        };
        let takes = match (spec.algorithm, spec.hash) {
            _ if mac.is_some() => Takes::Parts,
            (Algorithm::Eddsa, _) => Takes::Parts,
            (_, Some(hash)) => Takes::Digest(hash),
            (
                Algorithm::MlDsa
                | Algorithm::HashMlDsa
                | Algorithm::SlhDsa
                | Algorithm::HashSlhDsa
                | Algorithm::Hss
                | Algorithm::Xmss
                | Algorithm::XmssMt,
                None,
            ) => Takes::Parts,
            (_, None) => Takes::Whole,
        };
        let prehashes = spec.hash.is_some()
            || matches!(checked_key.mechanism.params, Params::Eddsa { prehash: true, .. });
        Ok(Self { kind, checked_key, takes, prehashes, algorithm: spec.algorithm, len, state: State::Fresh })
    }

    /// `C_Sign`: PKCS#11 3.2, section 5.13.
    pub(crate) fn sign(&mut self, nodes: &dyn Nodes, data: InBytes<'_>, out: &OutBytes) -> Result<Progress> {
        self.check_fresh()?;
        self.check_login(nodes)?;
        let data = data.bytes()?;
        // Some applications ask for the length without data.
        if matches!(self.takes, Takes::Whole) && !data.is_empty() {
            let CheckedKey { key, mechanism } = &self.checked_key;
            size_checks::check_signed(self.algorithm, &mechanism.params, key, data.len())?;
        }
        if !out.negotiate_len(self.len)? {
            return Ok(Progress::Continues);
        }
        self.feed(nodes, data, MAX_CHUNK)?;
        out.fill(&self.finish(nodes, Blob::new())?)?;
        Ok(Progress::Finished)
    }

    /// `C_SignUpdate` and `C_VerifyUpdate`.
    pub(crate) fn update(&mut self, nodes: &dyn Nodes, data: InBytes<'_>) -> Result<Progress> {
        // PKCS#11 3.2, sections 6.67 and 6.69.
        if matches!(self.algorithm, Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest) {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("{} takes its data in one part", self.checked_key.mechanism.kind),
            ));
        }
        self.check_login(nodes)?;
        self.feed(nodes, data.bytes()?, HELD)?;
        Ok(Progress::Continues)
    }

    /// `C_SignFinal`.
    pub(crate) fn sign_final(&mut self, nodes: &dyn Nodes, out: &OutBytes) -> Result<Progress> {
        self.check_login(nodes)?;
        if !out.negotiate_len(self.len)? {
            return Ok(Progress::Continues);
        }
        out.fill(&self.finish(nodes, Blob::new())?)?;
        Ok(Progress::Finished)
    }

    /// `C_Verify`: PKCS#11 3.2, section 5.15.
    pub(crate) fn verify(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        signature: InBytes<'_>,
    ) -> Result<Progress> {
        self.check_fresh()?;
        let signature = self.checked(signature)?;
        self.feed(nodes, data.bytes()?, MAX_CHUNK)?;
        self.finish(nodes, signature)?;
        Ok(Progress::Finished)
    }

    /// `C_VerifyFinal`.
    pub(crate) fn verify_final(&mut self, nodes: &dyn Nodes, signature: InBytes<'_>) -> Result<Progress> {
        let signature = self.checked(signature)?;
        self.finish(nodes, signature)?;
        Ok(Progress::Finished)
    }

    /// Returns the signature's length in bytes.
    pub(super) fn signature_len(&self) -> usize {
        self.len
    }

    /// As [`CheckedKey::check_login`]. A node that gets the message in parts has used the login already.
    pub(super) fn check_login(&self, nodes: &dyn Nodes) -> Result<()> {
        if matches!(self.state, State::Streaming(_)) { Ok(()) } else { self.checked_key.check_login(nodes) }
    }

    /// Rejects a message in one part if another has begun in several.
    fn check_fresh(&self) -> Result<()> {
        if matches!(self.state, State::Fresh) { Ok(()) } else { Err(ReturnCode::OPERATION_ACTIVE.into()) }
    }

    /// Reads a signature and checks its length.
    fn checked(&self, signature: InBytes<'_>) -> Result<Blob> {
        let signature = signature.bytes()?;
        // Java and others omit leading zeros that both halves of an ECDSA signature have. That's still a valid
        // signature (PKCS#11 3.2, section 6.3.1).
        let in_halves = self.checked_key.key.key_type == Some(KeyType::Ec);
        let may_be_shorter = in_halves && !signature.is_empty() && signature.len() % 2 == 0;
        let may_be_any = self.len == lengths::ANY && signature.len() <= lengths::MAX_SIGNATURE;
        if may_be_any || signature.len() == self.len || (may_be_shorter && signature.len() < self.len) {
            Ok(Blob::from(signature))
        } else {
            Err(Error::new(
                ReturnCode::SIGNATURE_LEN_RANGE,
                format!("a signature has {} bytes with this key, not {}", self.len, signature.len()),
            ))
        }
    }

    /// Processes a part of the message. Collects at most `held` bytes in the module.
    fn feed(&mut self, nodes: &dyn Nodes, data: &[u8], held: usize) -> Result<()> {
        if matches!(self.state, State::Fresh) {
            self.state = match self.takes {
                Takes::Digest(hash) => State::Hashing(Hasher::new(hash)),
                Takes::Whole | Takes::Parts => State::Held(Blob::new()),
            };
        }
        match &mut self.state {
            State::Hashing(hasher) => hasher.update(data),
            State::Held(before) if before.is_empty() && data.len() <= held => *before = Blob::from(data),
            State::Held(before) if before.len() + data.len() <= held => before.extend(data),
            State::Held(before) => {
                if matches!(self.takes, Takes::Whole) {
                    return Err(Error::new(
                        ReturnCode::DATA_LEN_RANGE,
                        "the mechanism signs a digest, and this data is too long for one",
                    ));
                }
                let operation = self.checked_key.operation(std::mem::take(before));
                let (stream, _) = Stream::open(nodes, self.kind, operation, data)?;
                self.state = State::Streaming(stream);
            }
            State::Streaming(stream) => {
                let stream = *stream;
                self.state = State::Finished;
                stream.update(nodes, data)?;
                self.state = State::Streaming(stream);
            }
            State::Fresh | State::Finished => return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into()),
        }
        Ok(())
    }

    /// Creates the signature, or verifies `signature`.
    fn finish(&mut self, nodes: &dyn Nodes, signature: Blob) -> Result<Blob> {
        if matches!(self.state, State::Fresh) {
            self.feed(nodes, &[], HELD)?;
        }
        let (data, digested) = match std::mem::replace(&mut self.state, State::Finished) {
            State::Hashing(hasher) => (hasher.finish(), true),
            State::Held(message) => (message, false),
            State::Streaming(stream) => return stream.finish(nodes, signature),
            State::Fresh | State::Finished => return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into()),
        };
        let route = Route::Of(self.checked_key.key.handle);
        let operation = self.checked_key.operation(data);
        let request = match self.kind {
            StreamKind::Verify => Request::Verify { operation, digested, signature },
            _ => Request::Sign { operation, digested },
        };
        bytes(nodes.call(route, &request)?)
    }
}

impl ActiveOperation for SignatureOperation {
    fn info(&self) -> OperationInfo {
        OperationInfo { signs_unhashed: !self.prehashes, ..self.checked_key.info() }
    }

    fn key_needing_login(&self) -> Option<Handle> {
        self.checked_key.key_needing_login()
    }

    fn abandon(&mut self, nodes: &dyn Nodes) {
        if let State::Streaming(stream) = std::mem::replace(&mut self.state, State::Finished) {
            stream.abandon(nodes);
        }
    }

    fn survives_fork(&self) -> bool {
        !matches!(self.state, State::Streaming(_))
    }
}
