//! Signs, verifies, encrypts and decrypts, in one call or in parts.

use strongroom_crypto::{self as crypto, Input, Stream};
use strongroom_model::{AttributeType as A, Error, MechanismType, Result, ReturnCode, UnusualAnswer, ck};
use strongroom_wire::{Operation, Response, StreamKind};

use crate::access::Caller;
use crate::keys::key_access::KeyRole;
use crate::rules::{allowed, ciphertext_overhead};

/// What limits the parts of a multi-part operation.
#[derive(Debug)]
pub(crate) struct PartLimit {
    mechanism: MechanismType,
    /// The most data for one part, in bytes, under the profile that began the operation.
    max_data: Option<usize>,
}

impl Caller<'_> {
    pub(crate) fn sign(
        &self,
        operation: &Operation,
        digested: bool,
        chosen: Option<UnusualAnswer>,
    ) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let key = self
            .authorize(*key, A::SIGN, mechanism, ck::CKF_SIGN, KeyRole::Key)?
            .with_data_len(counted_len(data, digested))?
            .into_key(self)?;
        UnusualAnswer::sign(chosen, mechanism.kind, || crypto::sign(&key, mechanism, input(data, digested)))
            .map(Response::Bytes)
    }

    pub(crate) fn verify(&self, operation: &Operation, digested: bool, signature: &[u8]) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let key = self
            .authorize(*key, A::VERIFY, mechanism, ck::CKF_VERIFY, KeyRole::Key)?
            .with_data_len(counted_len(data, digested))?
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
            .with_data_len(data.len())?
            .into_key(self)?;
        Ok(Response::Bytes(crypto::encrypt_owned(&key, &mechanism, data)?))
    }

    pub(crate) fn decrypt(&self, operation: Operation) -> Result<Response> {
        let Operation { key, mechanism, data } = operation;
        let key = self
            .authorize(key, A::DECRYPT, &mechanism, ck::CKF_DECRYPT, KeyRole::Key)?
            .with_data_len(data.len().saturating_sub(ciphertext_overhead(&mechanism)))?
            .into_key(self)?;
        Ok(Response::Bytes(crypto::decrypt_owned(&key, &mechanism, data)?))
    }

    pub(crate) fn open_stream(&self, kind: StreamKind, operation: &Operation) -> Result<Response> {
        let Operation { key: handle, mechanism, data } = operation;
        let (usage, purpose, crypto_kind) = match kind {
            StreamKind::Encrypt => (A::ENCRYPT, ck::CKF_ENCRYPT, crypto::StreamKind::Encrypt),
            StreamKind::Decrypt => (A::DECRYPT, ck::CKF_DECRYPT, crypto::StreamKind::Decrypt),
            StreamKind::Sign => (A::SIGN, ck::CKF_SIGN, crypto::StreamKind::Sign),
            StreamKind::Verify => (A::VERIFY, ck::CKF_VERIFY, crypto::StreamKind::Verify),
        };
        // Limits count only the data. A ciphertext also has a tag and the like, which can be in any part of it.
        let beside = match kind {
            StreamKind::Decrypt => ciphertext_overhead(mechanism),
            _ => 0,
        };
        let data_len = data.len().saturating_sub(beside);
        let usable =
            self.authorize(*handle, usage, mechanism, purpose, KeyRole::Key)?.with_data_len(data_len)?;
        let limit =
            PartLimit { mechanism: mechanism.kind, max_data: usable.max_data().map(|most| most + beside) };
        let key = usable.into_key(self)?;
        let mut stream = Stream::open(crypto_kind, &key, mechanism)?;
        let output = stream.update(data)?;
        let held = self.node.memory.reserve(stream.held(), self.principal.is_some())?;
        let user = self.crypto_user().cloned();
        let stream =
            self.process_group.start_operation(self.session, kind, user, *handle, (stream, held), limit)?;
        Ok(Response::Streaming { stream, output })
    }

    pub(crate) fn update_stream(&self, number: u64, data: &[u8]) -> Result<Response> {
        let running = self.stream(number)?;
        if running.limit.max_data.is_some_and(|most| data.len() > most) {
            self.process_group.end_operation(number, self.session.instance);
            return Err(Error::new(
                ReturnCode::DATA_LEN_RANGE,
                "the profile doesn't allow so much data in one call",
            ));
        }
        let mut slot = running.stream.lock();
        let (mut stream, mut held) = slot.take().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        let updated = stream.update(data).and_then(|output| {
            held.resize(stream.held(), self.principal.is_some())?;
            Ok(output)
        });
        match updated {
            Ok(output) => {
                *slot = Some((stream, held));
                Ok(Response::Bytes(output))
            }
            Err(error) => {
                self.process_group.end_operation(number, self.session.instance);
                Err(error)
            }
        }
    }

    /// Checks the length of a part by the caller's profile, without touching the operation.
    pub(crate) fn check_part_len(&self, number: u64, len: usize) -> Result<()> {
        if let Some(running) = self.process_group.operation(number, self.session.instance)
            && let Some(allowed) = allowed(self.profile_settings, running.limit.mechanism)
        {
            allowed.check_data(len)?;
        }
        Ok(())
    }

    pub(crate) fn finish_stream(&self, number: u64, signature: &[u8]) -> Result<Response> {
        let running = self.stream(number)?;
        self.process_group.end_operation(number, self.session.instance);
        let (stream, _held) = running.stream.lock().take().ok_or(ReturnCode::OPERATION_NOT_INITIALIZED)?;
        match running.kind {
            StreamKind::Verify => stream.verify(signature).map(|()| Response::Done),
            StreamKind::Encrypt | StreamKind::Decrypt | StreamKind::Sign => {
                stream.finish().map(Response::Bytes)
            }
        }
    }

    pub(crate) fn abandon_stream(&self, number: u64) -> Result<Response> {
        self.process_group.end_operation(number, self.session.instance);
        Ok(Response::Done)
    }

    /// Returns a multi-part operation. Its key must still exist, on enough nodes, and the same user must be logged in.
    fn stream(
        &self,
        number: u64,
    ) -> Result<std::sync::Arc<crate::sessions::process_group::MultiPartOperation>> {
        let running = self.process_group.operation(number, self.session.instance).ok_or_else(|| {
            Error::new(
                ReturnCode::OPERATION_NOT_INITIALIZED,
                "the multi-part operation has ended, or the daemon was restarted: begin it again",
            )
        })?;
        let end = |error| {
            self.process_group.end_operation(number, self.session.instance);
            Err(KeyRole::Key.map_missing_key(error))
        };
        if running.user.as_ref() != self.crypto_user() {
            return end(ReturnCode::KEY_HANDLE_INVALID.into());
        }
        match self.locate(running.key) {
            Ok(located) => self.check_available(running.key, &located)?,
            Err(error) if error.code == ReturnCode::OBJECT_HANDLE_INVALID => return end(error),
            // The node may be connected again before the client gives up.
            Err(error) => return Err(error),
        }
        Ok(running)
    }
}

fn input(data: &[u8], digested: bool) -> Input<'_> {
    if digested { Input::Digest(data) } else { Input::Message(data) }
}

/// Returns the length of the data that limits count. A digest stands for data of any length, so it doesn't count.
fn counted_len(data: &[u8], digested: bool) -> usize {
    if digested { 0 } else { data.len() }
}
