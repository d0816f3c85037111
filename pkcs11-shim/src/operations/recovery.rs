//! Signatures with data recovery: PKCS#11 3.2, sections 5.13 and 5.15.

use strongroom_model::{Algorithm, Blob, Error, Handle, Result, ReturnCode};
use strongroom_wire::Request;

use super::checked_key::{Keyed, Purpose};
use super::stream::bytes;
use super::{After, Nodes, Route, Running, Uses, size_checks};
use crate::abi::params::Parsed;
use crate::abi::{In, Out};

/// The creation or verification of a signature that contains the signed data.
#[derive(Clone)]
pub(crate) struct Recovering {
    keyed: Keyed,
    algorithm: Algorithm,
    /// The signature's length in bytes.
    len: usize,
    /// A signature and its data, for which the buffer was too small.
    recovered: Option<(Blob, Blob)>,
}

impl Recovering {
    /// `C_SignRecoverInit` and `C_VerifyRecoverInit`.
    ///
    /// # Errors
    ///
    /// As [`Keyed::new`].
    pub(crate) fn new(nodes: &dyn Nodes, purpose: Purpose, parsed: Parsed, key: Handle) -> Result<Self> {
        let algorithm = parsed.spec.algorithm;
        let keyed = Keyed::new(nodes, purpose, parsed, key)?;
        // Only RSA supports this.
        let len = (keyed.key.size as usize).div_ceil(8);
        Ok(Self { keyed, algorithm, len, recovered: None })
    }

    /// `C_SignRecover`.
    pub(crate) fn sign(&mut self, nodes: &dyn Nodes, data: In<'_>, out: &Out) -> Result<After> {
        self.keyed.check_login(nodes)?;
        let data = data.bytes()?;
        let Keyed { key, mechanism } = &self.keyed;
        size_checks::check_signed(self.algorithm, &mechanism.params, key, data.len())?;
        if !out.size(self.len)? {
            return Ok(After::GoesOn);
        }
        let operation = self.keyed.operation(Blob::from(data));
        let route = Route::Of(operation.key);
        out.fill(&bytes(nodes.call(route, &Request::SignRecover(operation))?)?)?;
        Ok(After::Over)
    }

    /// `C_VerifyRecover`. A wrong signature is reported before a small buffer.
    pub(crate) fn verify(&mut self, nodes: &dyn Nodes, signature: In<'_>, out: &Out) -> Result<After> {
        let signature = signature.bytes()?;
        if signature.len() != self.len {
            return Err(Error::new(
                ReturnCode::SIGNATURE_LEN_RANGE,
                format!("a signature has {} bytes with this key, not {}", self.len, signature.len()),
            ));
        }
        if out.is_query()? {
            out.size(self.len)?;
            return Ok(After::GoesOn);
        }
        let before = self.recovered.take().filter(|(of, _)| of.as_slice() == signature);
        let recovered = match before {
            Some((_, recovered)) => recovered,
            None => {
                let mechanism = self.keyed.mechanism.clone();
                let operation = self.keyed.operation(Blob::from(signature));
                self.keyed.mechanism = mechanism;
                bytes(nodes.call(Route::Of(operation.key), &Request::VerifyRecover(operation))?)?
            }
        };
        let result = out.fill(&recovered);
        self.recovered = Some((Blob::from(signature), recovered));
        result.map(|()| After::Over)
    }
}

impl Running for Recovering {
    fn uses(&self) -> Uses {
        self.keyed.uses()
    }

    fn wants_login(&self) -> Option<Handle> {
        self.keyed.wants_login()
    }
}
