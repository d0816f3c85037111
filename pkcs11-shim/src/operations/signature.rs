//! Creates and verifies signatures and MACs. The keys are on the cluster's nodes. If the mechanism hashes the
//! data, the module computes the hash, and sends only the digest to a node.

use strongroom_model::{
    Algorithm, Blob, Error, Handle, Hash, KeyType, MechanismSpec, Params, Result, ReturnCode,
};
use strongroom_wire::{Request, StreamKind};

use super::checked_key::CheckedKey;
use super::hasher::Hasher;
use super::stream::{MAX_BUFFERED_LEN, MAX_CHUNK_LEN, Stream, response_bytes};
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route, lengths, size_checks};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes};

/// An active operation that creates or verifies one signature or MAC.
#[derive(Clone)]
pub(crate) struct SignatureOperation {
    /// Whether the operation signs or verifies.
    kind: StreamKind,
    checked_key: CheckedKey,
    node_input: NodeInput,
    /// Whether the mechanism or its parameters specify that the data is hashed before it's signed.
    prehashes: bool,
    algorithm: Algorithm,
    /// The signature's length in bytes, or [`lengths::VARIABLE_LEN`].
    signature_len: usize,
    state: State,
}

/// What the module sends to the node for signing or verification.
#[derive(Clone, Copy)]
enum NodeInput {
    /// The message's digest, which the module computes.
    Digest(Hash),
    /// The application's data, which is short, typically a digest, and must fit in one request.
    ShortData,
    /// The whole message, which is streamed if it's long.
    Message,
}

#[derive(Clone)]
enum State {
    /// The operation has received no data.
    Initial,
    /// The module is hashing the data.
    Hashing(Hasher),
    /// The module is collecting the data for a single request.
    Buffering(Blob),
    /// The data goes to a node as it arrives.
    Streaming(Stream),
    Finished,
}

impl NodeInput {
    /// Chooses the input for a mechanism that computes a signature rather than a MAC.
    fn for_signature(spec: &MechanismSpec) -> Self {
        match (spec.algorithm, spec.hash) {
            // EdDSA hashes the message as part of signing, so the node needs the whole message.
            (Algorithm::Eddsa, _) => Self::Message,
            (_, Some(hash)) => Self::Digest(hash),
            (
                Algorithm::MlDsa
                | Algorithm::HashMlDsa
                | Algorithm::SlhDsa
                | Algorithm::HashSlhDsa
                | Algorithm::Hss
                | Algorithm::Xmss
                | Algorithm::XmssMt,
                None,
            ) => Self::Message,
            (_, None) => Self::ShortData,
        }
    }
}

impl SignatureOperation {
    /// Starts the operation for `C_SignInit` or `C_VerifyInit`.
    ///
    /// # Errors
    ///
    /// Fails if the key can't be used with the mechanism; see [`CheckedKey::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        kind: StreamKind,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let spec = parsed.spec;
        let checked_key = CheckedKey::new(nodes, kind, parsed, key)?;
        let params = &checked_key.mechanism.params;

        let (signature_len, node_input) = match spec.mac_len(params) {
            Some(mac_len) => (mac_len, NodeInput::Message),
            None => {
                (lengths::signature_len(spec.algorithm, &checked_key.key)?, NodeInput::for_signature(spec))
            }
        };
        let prehashes = spec.hash.is_some() || matches!(params, Params::Eddsa { prehash: true, .. });

        let algorithm = spec.algorithm;
        Ok(Self { kind, checked_key, node_input, prehashes, algorithm, signature_len, state: State::Initial })
    }

    /// Implements `C_Sign` (PKCS#11 3.2, section 5.13).
    pub(crate) fn sign(&mut self, nodes: &dyn Nodes, data: InBytes<'_>, out: &OutBytes) -> Result<Progress> {
        self.check_no_parts()?;
        self.check_login(nodes)?;
        let data = data.bytes()?;

        // Empty data isn't checked, because some applications query the signature's length without passing
        // data.
        if matches!(self.node_input, NodeInput::ShortData) && !data.is_empty() {
            let CheckedKey { key, mechanism } = &self.checked_key;
            size_checks::check_unhashed_data(self.algorithm, &mechanism.params, key, data.len())?;
        }
        if out.negotiate_len(self.signature_len)?.is_length_query() {
            return Ok(Progress::Continues);
        }

        self.feed(nodes, data, MAX_CHUNK_LEN)?;
        out.fill(&self.finish_signing(nodes)?)?;
        Ok(Progress::Finished)
    }

    /// Implements `C_SignUpdate` and `C_VerifyUpdate`.
    pub(crate) fn update(&mut self, nodes: &dyn Nodes, data: InBytes<'_>) -> Result<Progress> {
        // The ML-DSA and SLH-DSA mechanisms that sign a digest are single-part only (PKCS#11 3.2, sections
        // 6.67 and 6.69).
        if matches!(self.algorithm, Algorithm::MlDsaOfDigest | Algorithm::SlhDsaOfDigest) {
            return Err(Error::new(
                ReturnCode::MECHANISM_INVALID,
                format!("{} doesn't support multi-part operations", self.checked_key.mechanism.kind),
            ));
        }

        self.check_login(nodes)?;
        self.feed(nodes, data.bytes()?, MAX_BUFFERED_LEN)?;
        Ok(Progress::Continues)
    }

    /// Implements `C_SignFinal`.
    pub(crate) fn sign_final(&mut self, nodes: &dyn Nodes, out: &OutBytes) -> Result<Progress> {
        self.check_login(nodes)?;
        if out.negotiate_len(self.signature_len)?.is_length_query() {
            return Ok(Progress::Continues);
        }

        out.fill(&self.finish_signing(nodes)?)?;
        Ok(Progress::Finished)
    }

    /// Implements `C_Verify` (PKCS#11 3.2, section 5.15).
    pub(crate) fn verify(
        &mut self,
        nodes: &dyn Nodes,
        data: InBytes<'_>,
        signature: InBytes<'_>,
    ) -> Result<Progress> {
        self.check_no_parts()?;
        let signature = self.read_signature(signature)?;

        self.feed(nodes, data.bytes()?, MAX_CHUNK_LEN)?;
        self.finish(nodes, signature)?;
        Ok(Progress::Finished)
    }

    /// Implements `C_VerifyFinal`.
    pub(crate) fn verify_final(&mut self, nodes: &dyn Nodes, signature: InBytes<'_>) -> Result<Progress> {
        let signature = self.read_signature(signature)?;
        self.finish(nodes, signature)?;
        Ok(Progress::Finished)
    }

    /// Returns the signature's length in bytes.
    pub(super) fn signature_len(&self) -> usize {
        self.signature_len
    }

    /// Checks the key's `CKU_CONTEXT_SPECIFIC` login, unless opening the stream has already consumed that
    /// login.
    pub(super) fn check_login(&self, nodes: &dyn Nodes) -> Result<()> {
        if matches!(self.state, State::Streaming(_)) {
            return Ok(());
        }
        self.checked_key.check_login(nodes)
    }

    /// Rejects a single-part call after the application has started to pass the message in parts.
    fn check_no_parts(&self) -> Result<()> {
        if matches!(self.state, State::Initial) { Ok(()) } else { Err(ReturnCode::OPERATION_ACTIVE.into()) }
    }

    /// Copies a signature from the application, after checking its length.
    fn read_signature(&self, signature: InBytes<'_>) -> Result<Blob> {
        let signature = signature.bytes()?;
        if !self.is_valid_signature_len(signature.len()) {
            return Err(wrong_signature_len(self.signature_len, signature.len()));
        }
        Ok(Blob::from(signature))
    }

    fn is_valid_signature_len(&self, len: usize) -> bool {
        if self.signature_len == lengths::VARIABLE_LEN {
            return len <= lengths::MAX_SIGNATURE_LEN;
        }

        // If both halves of an ECDSA signature start with zeros, the application may shorten them equally
        // (PKCS#11 3.2, section 6.3.1). Java and other clients do that.
        let is_ecdsa = self.checked_key.key.key_type == Some(KeyType::Ec);
        let is_shortened_ecdsa = is_ecdsa && (1..self.signature_len).contains(&len) && len.is_multiple_of(2);
        len == self.signature_len || is_shortened_ecdsa
    }

    /// Adds a part to the message. Data that the module doesn't hash is buffered up to `max_buffered_len`
    /// bytes, and is streamed to a node beyond that.
    fn feed(&mut self, nodes: &dyn Nodes, data: &[u8], max_buffered_len: usize) -> Result<()> {
        if matches!(self.state, State::Initial) {
            self.state = match self.node_input {
                NodeInput::Digest(hash) => State::Hashing(Hasher::new(hash)),
                NodeInput::ShortData | NodeInput::Message => State::Buffering(Blob::new()),
            };
        }

        match &mut self.state {
            State::Hashing(hasher) => hasher.update(data),
            State::Buffering(buffered) if buffered.is_empty() && data.len() <= max_buffered_len => {
                *buffered = Blob::from(data);
            }
            State::Buffering(buffered) if buffered.len() + data.len() <= max_buffered_len => {
                buffered.extend(data)
            }
            State::Buffering(_) if matches!(self.node_input, NodeInput::ShortData) => {
                return Err(Error::new(
                    ReturnCode::DATA_LEN_RANGE,
                    "the mechanism signs a digest, and this data is too long for one",
                ));
            }
            State::Buffering(buffered) => {
                let operation = self.checked_key.take_operation(std::mem::take(buffered));
                // A signature's stream has no output before its end.
                let (stream, _) = Stream::open(nodes, self.kind, operation, data)?;
                self.state = State::Streaming(stream);
            }
            &mut State::Streaming(stream) => {
                // If the request fails, the state remains `Finished`, because the node has then ended the
                // stream.
                self.state = State::Finished;
                stream.update(nodes, data)?;
                self.state = State::Streaming(stream);
            }
            State::Initial | State::Finished => return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into()),
        }
        Ok(())
    }

    /// Ends the message, and returns its signature.
    fn finish_signing(&mut self, nodes: &dyn Nodes) -> Result<Blob> {
        self.finish(nodes, Blob::new())
    }

    /// Ends the message. When signing, `signature` is empty and the new signature is returned. When
    /// verifying, the node checks `signature` and the result is empty.
    fn finish(&mut self, nodes: &dyn Nodes, signature: Blob) -> Result<Blob> {
        // If the application has passed no data at all, feed an empty part to leave the initial state.
        if matches!(self.state, State::Initial) {
            self.feed(nodes, &[], MAX_BUFFERED_LEN)?;
        }

        let (data, digested) = match std::mem::replace(&mut self.state, State::Finished) {
            State::Hashing(hasher) => (hasher.finish(), true),
            State::Buffering(message) => (message, false),
            State::Streaming(stream) => return stream.finish_with_signature(nodes, signature),
            State::Initial | State::Finished => return Err(ReturnCode::OPERATION_NOT_INITIALIZED.into()),
        };

        let route = Route::Of(self.checked_key.key.handle);
        let operation = self.checked_key.take_operation(data);
        let request = match self.kind {
            StreamKind::Verify => Request::Verify { operation, digested, signature },
            _ => Request::Sign { operation, digested },
        };
        response_bytes(nodes.call(route, &request)?)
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

/// Returns the error for a signature whose length doesn't fit the key.
pub(super) fn wrong_signature_len(expected: usize, actual: usize) -> Error {
    let message = format!("a signature must have {expected} bytes with this key, not {actual}");
    Error::new(ReturnCode::SIGNATURE_LEN_RANGE, message)
}
