//! A `CK_MECHANISM` in the application's memory.

use std::marker::PhantomData;

use cryptoki_sys::{CK_MECHANISM, CK_RSA_PKCS_OAEP_PARAMS};
use strongroom_model::function::{Operation, Stage};
use strongroom_model::{Blob, Error, Function, MechanismType, Result, ReturnCode};

use super::params::message::{Aead, MessageParams};
use super::params::{self, ParamOutputs, ParsedMechanism};
use super::{OutBuffer, ParamBlock, to_usize, widen};

/// A mechanism that is still the application's. Its type and the function decide which structure its
/// parameter is, and no method follows the pointers of another one.
#[derive(Clone, Copy)]
pub(crate) struct RawMechanism<'a> {
    function: Function,
    pointer: *const CK_MECHANISM,
    life: PhantomData<&'a [u8]>,
}

impl RawMechanism<'_> {
    /// Wraps a function's argument, without reading it. Returns `None` for a null pointer.
    ///
    /// # Safety
    ///
    /// The mechanism, its parameter and the pointers in that are valid as PKCS#11 requires for this function,
    /// as long as the result lives.
    pub(crate) unsafe fn new(function: Function, pointer: *const CK_MECHANISM) -> Option<Self> {
        (!pointer.is_null()).then_some(Self { function, pointer, life: PhantomData })
    }

    pub(crate) fn kind(self) -> MechanismType {
        MechanismType(widen(self.ck().mechanism))
    }

    pub(crate) fn has_parameter(self) -> bool {
        !self.ck().pParameter.is_null()
    }

    pub(crate) fn parameter_len(self) -> usize {
        to_usize(self.ck().ulParameterLen)
    }

    /// Copies the mechanism with its parameters.
    ///
    /// # Errors
    ///
    /// Those of [`params::parse`].
    pub(crate) fn parse(self) -> Result<ParsedMechanism> {
        let verifies =
            matches!(self.function.operation(), Some(Operation::Verify | Operation::VerifyRecover));
        // SAFETY: the constructor's caller guarantees the usual structure.
        unsafe { params::parse(self.usual()?, verifies) }
    }

    /// As [`Self::parse`], and finds the outputs in the parameters.
    pub(crate) fn parse_with_outputs(self) -> Result<(ParsedMechanism, ParamOutputs)> {
        let parsed = self.parse()?;
        // SAFETY: `parse` has accepted the structure.
        let outputs = unsafe { ParamOutputs::find(self.ck(), &parsed)? };
        Ok((parsed, outputs))
    }

    /// Returns the cipher, for a function that has parameters for each message.
    pub(crate) fn aead(self) -> Result<Aead> {
        let kind = self.kind();
        Aead::from_mechanism(kind).ok_or_else(|| {
            Error::new(ReturnCode::MECHANISM_INVALID, format!("{kind} has no parameters for each message"))
        })
    }

    /// Reads the parameters of `C_WrapKeyAuthenticated` or `C_UnwrapKeyAuthenticated`.
    pub(crate) fn message_params(self) -> Result<MessageParams> {
        if !self.function.is_for_messages() || self.function.stage() != Stage::Complete {
            return Err(ReturnCode::MECHANISM_PARAM_INVALID.into());
        }
        MessageParams::read(self.aead()?, self.block())
    }

    /// Reads `CK_GCM_WRAP_PARAMS` or `CK_CCM_WRAP_PARAMS` with its associated data, if the mechanism has one.
    pub(crate) fn wrap_params(self) -> Result<Option<(MessageParams, Blob)>> {
        match (self.function, Aead::from_mechanism(self.kind())) {
            (Function::C_WrapKey | Function::C_UnwrapKey, Some(aead)) => {
                MessageParams::read_for_wrapping(aead, self.block())
            }
            _ => Ok(None),
        }
    }

    /// Copies the structure of `CKM_RSA_PKCS_OAEP`.
    pub(crate) fn oaep(self) -> Option<CK_RSA_PKCS_OAEP_PARAMS> {
        if self.kind() != MechanismType::RSA_PKCS_OAEP || self.usual().is_err() {
            return None;
        }
        // SAFETY: it has only integers and pointers.
        unsafe { self.block().structure() }
    }

    /// Copies the IV of `CKM_AES_GCM`.
    pub(crate) fn gcm_iv(self) -> Result<Blob> {
        // SAFETY: the constructor's caller guarantees `CK_GCM_PARAMS`.
        unsafe { params::gcm_iv(self.gcm()?) }
    }

    /// Returns the buffer for the IV of `CKM_AES_GCM`.
    ///
    /// # Safety
    ///
    /// It can be written to as long as the result lives, which PKCS#11 doesn't require.
    pub(crate) unsafe fn gcm_iv_buffer(self) -> Result<OutBuffer> {
        // SAFETY: as in `gcm_iv`, and guaranteed by the caller.
        unsafe { params::gcm_iv_buffer(self.gcm()?) }
    }

    fn ck(self) -> CK_MECHANISM {
        // SAFETY: it isn't null, and the constructor's caller guarantees the rest.
        unsafe { self.pointer.read_unaligned() }
    }

    fn gcm(self) -> Result<CK_MECHANISM> {
        if self.kind() != MechanismType::AES_GCM {
            return Err(ReturnCode::MECHANISM_INVALID.into());
        }
        self.usual()
    }

    /// Returns the mechanism if the function takes its usual structure. Message-based ciphers don't.
    fn usual(self) -> Result<CK_MECHANISM> {
        let is_cipher = !matches!(self.function.operation(), Some(Operation::Sign | Operation::Verify));
        if self.function.is_for_messages() && is_cipher {
            return Err(ReturnCode::MECHANISM_PARAM_INVALID.into());
        }
        Ok(self.ck())
    }

    fn block(self) -> ParamBlock {
        // SAFETY: guaranteed by the constructor's caller.
        unsafe { ParamBlock::new(self.ck().pParameter, self.ck().ulParameterLen) }
    }
}
