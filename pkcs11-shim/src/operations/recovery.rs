//! Signatures from which the signed data can be recovered (PKCS#11 3.2, sections 5.13 and 5.15).

use strongroom_model::{Algorithm, Blob, Handle, Result};
use strongroom_wire::Request;

use super::checked_key::{CheckedKey, Purpose};
use super::signature::wrong_signature_len;
use super::stream::response_bytes;
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route, lengths, size_checks};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes};

/// An active operation that creates or verifies a signature with data recovery.
#[derive(Clone)]
pub(crate) struct RecoveryOperation {
    checked_key: CheckedKey,
    algorithm: Algorithm,
    /// The signature's length in bytes.
    signature_len: usize,
    /// The result of the last verification, kept so that a retry after `CKR_BUFFER_TOO_SMALL` needs no
    /// request.
    recovered: Option<Recovered>,
}

/// A verified signature, and the data that was recovered from it.
#[derive(Clone)]
struct Recovered {
    signature: Blob,
    data: Blob,
}

impl RecoveryOperation {
    /// Starts the operation for `C_SignRecoverInit` or `C_VerifyRecoverInit`.
    ///
    /// # Errors
    ///
    /// Fails if the key can't be used with the mechanism; see [`CheckedKey::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        purpose: Purpose,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let algorithm = parsed.spec.algorithm;
        let checked_key = CheckedKey::new(nodes, purpose, parsed, key)?;

        // Only RSA supports recovery, so a signature is as long as the modulus.
        let signature_len = lengths::key_len(&checked_key.key);
        Ok(Self { checked_key, algorithm, signature_len, recovered: None })
    }

    /// Implements `C_SignRecover`.
    pub(crate) fn sign(&mut self, nodes: &dyn Nodes, data: InBytes<'_>, out: &OutBytes) -> Result<Progress> {
        self.checked_key.check_login(nodes)?;
        let data = data.bytes()?;
        let CheckedKey { key, mechanism } = &self.checked_key;
        size_checks::check_unhashed_data(self.algorithm, &mechanism.params, key, data.len())?;
        if out.negotiate_len(self.signature_len)?.is_length_query() {
            return Ok(Progress::Continues);
        }

        let operation = self.checked_key.take_operation(Blob::from(data));
        let response = nodes.call(Route::Of(operation.key), &Request::SignRecover(operation))?;
        out.fill(&response_bytes(response)?)?;
        Ok(Progress::Finished)
    }

    /// Implements `C_VerifyRecover`. An invalid signature takes precedence over a buffer that is too small.
    pub(crate) fn verify(
        &mut self,
        nodes: &dyn Nodes,
        signature: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let signature = signature.bytes()?;
        if signature.len() != self.signature_len {
            return Err(wrong_signature_len(self.signature_len, signature.len()));
        }
        if out.is_length_query()? {
            // The recovered data is never longer than the signature, so report that length without a request.
            out.negotiate_len(self.signature_len)?;
            return Ok(Progress::Continues);
        }

        let data = match self.recovered.take() {
            Some(previous) if previous.signature.as_slice() == signature => previous.data,
            _ => self.recover(nodes, signature)?,
        };

        let result = out.fill(&data);
        self.recovered = Some(Recovered { signature: Blob::from(signature), data });
        result.map(|()| Progress::Finished)
    }

    /// Sends the signature to a node for verification, and returns the recovered data.
    fn recover(&self, nodes: &dyn Nodes, signature: &[u8]) -> Result<Blob> {
        // Building the operation consumes the mechanism's parameters. Use a clone, because the application
        // may retry with another signature.
        let operation = self.checked_key.clone().take_operation(Blob::from(signature));
        response_bytes(nodes.call(Route::Of(operation.key), &Request::VerifyRecover(operation))?)
    }
}

impl ActiveOperation for RecoveryOperation {
    fn info(&self) -> OperationInfo {
        self.checked_key.info()
    }

    fn key_needing_login(&self) -> Option<Handle> {
        self.checked_key.key_needing_login()
    }
}
