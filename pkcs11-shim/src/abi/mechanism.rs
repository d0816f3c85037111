//! [`RawMechanism`], a safe wrapper for a `CK_MECHANISM` in the application's memory.

use std::marker::PhantomData;

use cryptoki_sys::{CK_MECHANISM, CK_RSA_PKCS_OAEP_PARAMS};
use strongroom_model::function::{Operation, Stage};
use strongroom_model::{Blob, Error, Function, MechanismType, Result, ReturnCode};

use super::params::message::{Aead, MessageParams};
use super::params::{self, ParamOutputs, ParsedMechanism};
use super::{OutBuffer, ParamBlock, to_usize, widen};

/// A mechanism argument that hasn't been copied or validated yet.
///
/// The mechanism's type and the called function together determine which structure the parameter is. For
/// example, `CKM_AES_GCM` has the *regular* structure `CK_GCM_PARAMS` for `C_EncryptInit`, but takes
/// `CK_GCM_MESSAGE_PARAMS` for `C_WrapKeyAuthenticated`. Each method checks the type and the function, so
/// that it never follows the pointers of a structure that the application didn't pass.
#[derive(Clone, Copy)]
pub(crate) struct RawMechanism<'a> {
    function: Function,
    pointer: *const CK_MECHANISM,
    lifetime: PhantomData<&'a [u8]>,
}

impl RawMechanism<'_> {
    /// Wraps the mechanism argument of `function`, without reading it. Returns `None` for a null pointer.
    ///
    /// # Safety
    ///
    /// For as long as the result lives, the mechanism, its parameter and the pointers in the parameter must
    /// be valid as PKCS#11 requires for `function`.
    pub(crate) unsafe fn new(function: Function, pointer: *const CK_MECHANISM) -> Option<Self> {
        if pointer.is_null() {
            return None;
        }
        Some(Self { function, pointer, lifetime: PhantomData })
    }

    pub(crate) fn kind(self) -> MechanismType {
        MechanismType(widen(self.read().mechanism))
    }

    pub(crate) fn has_parameter(self) -> bool {
        !self.read().pParameter.is_null()
    }

    pub(crate) fn parameter_len(self) -> usize {
        to_usize(self.read().ulParameterLen)
    }

    /// Validates the mechanism and copies it, with its parameters, out of the application's memory.
    ///
    /// # Errors
    ///
    /// `CKR_MECHANISM_INVALID` for an unknown mechanism, and `CKR_MECHANISM_PARAM_INVALID` for wrong
    /// parameters.
    pub(crate) fn parse(self) -> Result<ParsedMechanism> {
        let verifies =
            matches!(self.function.operation(), Some(Operation::Verify | Operation::VerifyRecover));
        let mechanism = self.read_regular()?;

        // SAFETY: `read_regular` has checked that the function takes the mechanism's regular structure, and
        // `RawMechanism::new` requires that structure and its pointers to be valid.
        unsafe { params::parse(mechanism, verifies) }
    }

    /// Like [`Self::parse`], but also locates the outputs that the parameters point to.
    pub(crate) fn parse_with_outputs(self) -> Result<(ParsedMechanism, ParamOutputs)> {
        let parsed = self.parse()?;
        // SAFETY: `parse` has accepted the parameter, and `RawMechanism::new` requires the outputs in it to
        // be null or writable.
        let outputs = unsafe { ParamOutputs::find(self.read(), &parsed)? };
        Ok((parsed, outputs))
    }

    /// Returns the mechanism's AEAD cipher for a message-based function. Fails for any other mechanism.
    pub(crate) fn aead(self) -> Result<Aead> {
        let kind = self.kind();
        Aead::from_mechanism(kind).ok_or_else(|| {
            Error::new(ReturnCode::MECHANISM_INVALID, format!("{kind} has no per-message parameters"))
        })
    }

    /// Reads the parameters of `C_WrapKeyAuthenticated` or `C_UnwrapKeyAuthenticated`. Fails for any other
    /// function.
    pub(crate) fn message_params(self) -> Result<MessageParams> {
        let is_authenticated_wrap =
            self.function.is_for_messages() && self.function.stage() == Stage::Complete;
        if !is_authenticated_wrap {
            return Err(ReturnCode::MECHANISM_PARAM_INVALID.into());
        }
        MessageParams::read(self.aead()?, self.param_block())
    }

    /// Reads a `CK_GCM_WRAP_PARAMS` or `CK_CCM_WRAP_PARAMS` and its associated data. Returns `None` unless
    /// the function is `C_WrapKey` or `C_UnwrapKey` and the parameter is one of these structures.
    pub(crate) fn wrap_params(self) -> Result<Option<(MessageParams, Blob)>> {
        if matches!(self.function, Function::C_WrapKey | Function::C_UnwrapKey)
            && let Some(aead) = Aead::from_mechanism(self.kind())
        {
            return MessageParams::read_for_wrapping(aead, self.param_block());
        }
        Ok(None)
    }

    /// Copies the parameter structure, if the mechanism is `CKM_RSA_PKCS_OAEP` and has one.
    pub(crate) fn oaep_params(self) -> Option<CK_RSA_PKCS_OAEP_PARAMS> {
        if self.kind() != MechanismType::RSA_PKCS_OAEP || self.read_regular().is_err() {
            return None;
        }
        // SAFETY: The structure has only integers and raw pointers, so any bytes are valid for it.
        unsafe { self.param_block().structure() }
    }

    /// Copies the IV from the parameters of `CKM_AES_GCM`.
    pub(crate) fn gcm_iv(self) -> Result<Blob> {
        // SAFETY: `read_gcm` checks that the parameter is meant as `CK_GCM_PARAMS`, and `RawMechanism::new`
        // requires that structure and its `pIv` to be valid.
        unsafe { params::gcm_iv(self.read_gcm()?) }
    }

    /// Returns the `pIv` of `CKM_AES_GCM` as an output buffer, for an IV that the HSM generates.
    ///
    /// # Safety
    ///
    /// `pIv` must be writable for as long as the result lives. PKCS#11 itself doesn't require that.
    pub(crate) unsafe fn gcm_iv_buffer(self) -> Result<OutBuffer> {
        // SAFETY: `read_gcm` checks that the parameter is meant as `CK_GCM_PARAMS`, `RawMechanism::new`
        // requires that structure to be readable, and the caller guarantees that `pIv` is writable.
        unsafe { params::gcm_iv_buffer(self.read_gcm()?) }
    }

    fn read(self) -> CK_MECHANISM {
        // SAFETY: `RawMechanism::new` rejects a null pointer, and requires any other to be readable.
        unsafe { self.pointer.read_unaligned() }
    }

    /// Reads the mechanism, after checking that it's `CKM_AES_GCM` with its regular `CK_GCM_PARAMS`.
    fn read_gcm(self) -> Result<CK_MECHANISM> {
        if self.kind() != MechanismType::AES_GCM {
            return Err(ReturnCode::MECHANISM_INVALID.into());
        }
        self.read_regular()
    }

    /// Reads the mechanism, after checking that the function takes the mechanism's regular parameter
    /// structure. The message-based cipher functions take other structures, such as `CK_GCM_MESSAGE_PARAMS`.
    fn read_regular(self) -> Result<CK_MECHANISM> {
        let is_signature = matches!(self.function.operation(), Some(Operation::Sign | Operation::Verify));
        if self.function.is_for_messages() && !is_signature {
            return Err(ReturnCode::MECHANISM_PARAM_INVALID.into());
        }
        Ok(self.read())
    }

    fn param_block(self) -> ParamBlock {
        let mechanism = self.read();
        // SAFETY: `RawMechanism::new` requires the parameter and the pointers in it to be valid for the
        // function.
        unsafe { ParamBlock::new(mechanism.pParameter, mechanism.ulParameterLen) }
    }
}
