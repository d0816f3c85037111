//! Signatures with data recovery: PKCS#11 3.2, sections 5.13 and 5.15.

use strongroom_model::{Algorithm, Blob, Error, Handle, Result, ReturnCode};
use strongroom_wire::Request;

use super::checked_key::{CheckedKey, Purpose};
use super::stream::bytes;
use super::{ActiveOperation, Nodes, OperationInfo, Progress, Route, size_checks};
use crate::abi::params::ParsedMechanism;
use crate::abi::{InBytes, OutBytes};

/// The creation or verification of a signature that contains the signed data.
#[derive(Clone)]
pub(crate) struct RecoveryOperation {
    checked_key: CheckedKey,
    algorithm: Algorithm,
    /// The signature's length in bytes.
    len: usize,
    /// A signature and its data, for which the buffer was too small.
    recovered: Option<(Blob, Blob)>,
}

impl RecoveryOperation {
    /// `C_SignRecoverInit` and `C_VerifyRecoverInit`.
    ///
    /// # Errors
    ///
    /// As [`CheckedKey::new`].
    pub(crate) fn new(
        nodes: &dyn Nodes,
        purpose: Purpose,
        parsed: ParsedMechanism,
        key: Handle,
    ) -> Result<Self> {
        let algorithm = parsed.spec.algorithm;
        let checked_key = CheckedKey::new(nodes, purpose, parsed, key)?;
        // Only RSA supports this.
        let len = (checked_key.key.size as usize).div_ceil(8);
        Ok(Self { checked_key, algorithm, len, recovered: None })
    }

    /// `C_SignRecover`.
    pub(crate) fn sign(&mut self, nodes: &dyn Nodes, data: InBytes<'_>, out: &OutBytes) -> Result<Progress> {
        self.checked_key.check_login(nodes)?;
        let data = data.bytes()?;
        let CheckedKey { key, mechanism } = &self.checked_key;
        size_checks::check_signed(self.algorithm, &mechanism.params, key, data.len())?;
        if !out.negotiate_len(self.len)? {
            return Ok(Progress::Continues);
        }
        let operation = self.checked_key.operation(Blob::from(data));
        let route = Route::Of(operation.key);
        out.fill(&bytes(nodes.call(route, &Request::SignRecover(operation))?)?)?;
        Ok(Progress::Finished)
    }

    /// `C_VerifyRecover`. A wrong signature is reported before a small buffer.
    pub(crate) fn verify(
        &mut self,
        nodes: &dyn Nodes,
        signature: InBytes<'_>,
        out: &OutBytes,
    ) -> Result<Progress> {
        let signature = signature.bytes()?;
        if signature.len() != self.len {
            return Err(Error::new(
                ReturnCode::SIGNATURE_LEN_RANGE,
                format!("a signature has {} bytes with this key, not {}", self.len, signature.len()),
            ));
        }
        if out.is_length_query()? {
            out.negotiate_len(self.len)?;
            return Ok(Progress::Continues);
        }
        let before = self.recovered.take().filter(|(of, _)| of.as_slice() == signature);
        let recovered = match before {
            Some((_, recovered)) => recovered,
            None => {
                let mechanism = self.checked_key.mechanism.clone();
                let operation = self.checked_key.operation(Blob::from(signature));
                self.checked_key.mechanism = mechanism;
                bytes(nodes.call(Route::Of(operation.key), &Request::VerifyRecover(operation))?)?
            }
        };
        let result = out.fill(&recovered);
        self.recovered = Some((Blob::from(signature), recovered));
        result.map(|()| Progress::Finished)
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
