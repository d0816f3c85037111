//! Signs, verifies, encrypts and decrypts, either in one call or as a multi-part operation. The protocol
//! calls a multi-part operation a *stream*.

use std::sync::Arc;

use parking_lot::Mutex;
use strongroom_crypto::{self as crypto, Input, Stream};
use strongroom_model::{AttributeType as A, Error, Result, ReturnCode, UnusualAnswer, ck};
use strongroom_wire::{Operation, Response, StreamKind};

use super::key_access::KeyRole;
use crate::access::Caller;
use crate::rules::{allowed, ciphertext_overhead};
use crate::sessions::process_group::MultiPartOperation;

impl Caller<'_> {
    /// Signs the operation's data. `digested` is `true` if the client has already hashed the data.
    ///
    /// For tests, the daemon can request an `unusual` signature: one that is valid but rare, such as an ECDSA
    /// signature with a leading zero in `r`.
    pub(crate) fn sign(
        &self,
        operation: &Operation,
        digested: bool,
        unusual: Option<UnusualAnswer>,
    ) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let key = self
            .authorize(*key, A::SIGN, mechanism, ck::CKF_SIGN, KeyRole::Key)?
            .check_data_len(counted_len(data, digested))?
            .into_key(self)?;

        let signature = UnusualAnswer::sign(unusual, mechanism.kind, || {
            crypto::sign(&key, mechanism, input(data, digested))
        })?;
        Ok(Response::Bytes(signature))
    }

    /// Verifies a signature of the operation's data. `digested` is `true` if the client has already hashed
    /// the data.
    pub(crate) fn verify(&self, operation: &Operation, digested: bool, signature: &[u8]) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let key = self
            .authorize(*key, A::VERIFY, mechanism, ck::CKF_VERIFY, KeyRole::Key)?
            .check_data_len(counted_len(data, digested))?
            .into_key(self)?;

        crypto::verify(&key, mechanism, input(data, digested), signature)?;
        Ok(Response::Done)
    }

    pub(crate) fn sign_recover(&self, operation: &Operation) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let purpose = ck::CKF_SIGN_RECOVER;
        let key = self.authorize(*key, A::SIGN_RECOVER, mechanism, purpose, KeyRole::Key)?.into_key(self)?;
        Ok(Response::Bytes(crypto::sign_recover(&key, mechanism, data)?))
    }

    pub(crate) fn verify_recover(&self, operation: &Operation) -> Result<Response> {
        let Operation { key, mechanism, data: signature } = operation;
        let purpose = ck::CKF_VERIFY_RECOVER;
        let key =
            self.authorize(*key, A::VERIFY_RECOVER, mechanism, purpose, KeyRole::Key)?.into_key(self)?;
        Ok(Response::Bytes(crypto::verify_recover(&key, mechanism, signature)?))
    }

    pub(crate) fn encrypt(&self, operation: Operation) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let key = self
            .authorize(key, A::ENCRYPT, &mechanism, ck::CKF_ENCRYPT, KeyRole::Key)?
            .check_data_len(data.len())?
            .into_key(self)?;
        Ok(Response::Bytes(crypto::encrypt_owned(&key, &mechanism, data)?))
    }

    pub(crate) fn decrypt(&self, operation: Operation) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let key = self
            .authorize(key, A::DECRYPT, &mechanism, ck::CKF_DECRYPT, KeyRole::Key)?
            .check_data_len(data.len().saturating_sub(ciphertext_overhead(&mechanism)))?
            .into_key(self)?;
        Ok(Response::Bytes(crypto::decrypt_owned(&key, &mechanism, data)?))
    }

    /// Starts a multi-part operation, and processes its first part.
    pub(crate) fn open_stream(&self, kind: StreamKind, operation: &Operation) -> Result<Response> {
        let Operation { key: handle, mechanism, data } = operation;
        let (usage, purpose, crypto_kind) = match kind {
            StreamKind::Encrypt => (A::ENCRYPT, ck::CKF_ENCRYPT, crypto::StreamKind::Encrypt),
            StreamKind::Decrypt => (A::DECRYPT, ck::CKF_DECRYPT, crypto::StreamKind::Decrypt),
            StreamKind::Sign => (A::SIGN, ck::CKF_SIGN, crypto::StreamKind::Sign),
            StreamKind::Verify => (A::VERIFY, ck::CKF_VERIFY, crypto::StreamKind::Verify),
        };

        // The profile limits the length of the plaintext. A ciphertext is longer by its tag and IV, which can
        // be in any part, so each part of a decryption may exceed the limit by that overhead.
        let overhead = if kind == StreamKind::Decrypt { ciphertext_overhead(mechanism) } else { 0 };
        let authorized = self
            .authorize(*handle, usage, mechanism, purpose, KeyRole::Key)?
            .check_data_len(data.len().saturating_sub(overhead))?;
        let max_part_len = authorized.max_data_len().map(|max| max + overhead);
        let key = authorized.into_key(self)?;

        let mut stream = Stream::open(crypto_kind, &key, mechanism)?;
        let output = stream.update(data)?;
        // The data that the operation buffers counts toward the node's memory limit.
        let reservation = self.node.memory.reserve(stream.held(), self.principal.is_some())?;

        let id = self.process_group.start_operation(MultiPartOperation {
            owner: self.session,
            kind,
            user: self.crypto_user().cloned(),
            key: *handle,
            mechanism: mechanism.kind,
            max_part_len,
            stream: Mutex::new(Some((stream, reservation))),
        })?;
        Ok(Response::Streaming { stream: id, output })
    }

    /// Processes the next part of a multi-part operation. A part that can't be processed ends the operation.
    pub(crate) fn update_stream(&self, id: u64, data: &[u8]) -> Result<Response> {
        let operation = self.resume_operation(id)?;
        if operation.max_part_len.is_some_and(|max| data.len() > max) {
            self.end_operation(id);
            return Err(Error::new(
                ReturnCode::DATA_LEN_RANGE,
                "the profile doesn't allow this much data in one call",
            ));
        }

        let mut state = operation.stream.lock();
        let (mut stream, mut reservation) = state.take().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        let result = stream.update(data).and_then(|output| {
            reservation.resize(stream.held(), self.principal.is_some())?;
            Ok(Response::Bytes(output))
        });

        if result.is_ok() {
            *state = Some((stream, reservation));
        } else {
            self.end_operation(id);
        }
        result
    }

    /// Checks the length of a part against the caller's profile, without changing the operation. A dry run,
    /// which must have no effect, calls this method instead of [`Self::update_stream`].
    pub(crate) fn check_part_len(&self, id: u64, len: usize) -> Result<()> {
        if let Some(operation) = self.process_group.operation(id, self.session.instance)
            && let Some(allowed) = allowed(self.profile_settings, operation.mechanism)
        {
            allowed.check_data_len(len)?;
        }
        Ok(())
    }

    /// Ends a multi-part operation, and returns its final output. Only a verification uses `signature`.
    pub(crate) fn finish_stream(&self, id: u64, signature: &[u8]) -> Result<Response> {
        let operation = self.resume_operation(id)?;
        self.end_operation(id);

        let (stream, _reservation) =
            operation.stream.lock().take().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        match operation.kind {
            StreamKind::Verify => stream.verify(signature).map(|()| Response::Done),
            StreamKind::Encrypt | StreamKind::Decrypt | StreamKind::Sign => {
                stream.finish().map(Response::Bytes)
            }
        }
    }

    /// Ends a multi-part operation without a result. An unknown ID isn't an error.
    pub(crate) fn abandon_stream(&self, id: u64) -> Result<Response> {
        self.end_operation(id);
        Ok(Response::Done)
    }

    /// Returns a multi-part operation that the caller may continue. The same user must still be logged in,
    /// and the key must still exist on enough nodes.
    fn resume_operation(&self, id: u64) -> Result<Arc<MultiPartOperation>> {
        let Some(operation) = self.process_group.operation(id, self.session.instance) else {
            return Err(Error::new(
                ReturnCode::OPERATION_NOT_INITIALIZED,
                "the multi-part operation has ended, or the daemon was restarted: begin it again",
            ));
        };

        // After a change of the login, the caller may no longer have access to the key.
        if operation.user.as_ref() != self.crypto_user() {
            self.end_operation(id);
            return Err(ReturnCode::KEY_HANDLE_INVALID.into());
        }

        match self.locate(operation.key) {
            Ok(located) => self.check_available(operation.key, &located)?,
            Err(error) if error.code == ReturnCode::OBJECT_HANDLE_INVALID => {
                self.end_operation(id);
                return Err(KeyRole::Key.map_missing_key(error));
            }
            // The node is disconnected. The operation isn't ended, because the node may reconnect while the
            // client retries.
            Err(error) => return Err(error),
        }
        Ok(operation)
    }

    fn end_operation(&self, id: u64) {
        self.process_group.end_operation(id, self.session.instance);
    }
}

fn input(data: &[u8], digested: bool) -> Input<'_> {
    if digested { Input::Digest(data) } else { Input::Message(data) }
}

/// Returns the length that counts toward the profile's limit on the data of one call. The limit doesn't apply
/// to data that the client has already hashed, so a digest counts as 0 bytes.
fn counted_len(data: &[u8], digested: bool) -> usize {
    if digested { 0 } else { data.len() }
}
