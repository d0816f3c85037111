//! Parses the parameters of ML-DSA and SLH-DSA signatures (PKCS#11 3.2, section 6.67.1).

use cryptoki_sys::{
    CK_HASH_SIGN_ADDITIONAL_CONTEXT, CK_HEDGE_TYPE, CK_SIGN_ADDITIONAL_CONTEXT, CKH_DETERMINISTIC_REQUIRED,
    CKH_HEDGE_PREFERRED, CKH_HEDGE_REQUIRED,
};
use strongroom_model::algorithm_sizes::MAX_CONTEXT;
use strongroom_model::{Hedge, Params, Result, SignContext};

use super::{Parameter, copy_bytes};

/// In these methods, `self` is the mechanism's raw parameter. The text that they pass to `invalid` completes
/// the error message "the mechanism ...".
impl Parameter {
    /// Reads `CK_SIGN_ADDITIONAL_CONTEXT`, which the application may omit.
    ///
    /// # Safety
    ///
    /// The parameter and its `pContext` must each be null or readable for their length.
    pub(super) unsafe fn sign_context(self) -> Result<Params> {
        if self.len == 0 {
            return Ok(Params::None);
        }

        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_SIGN_ADDITIONAL_CONTEXT = unsafe { self.structure()? };
        let hedge = self.hedge(ck.hedgeVariant)?;

        // SAFETY: The caller guarantees that `pContext` is null or readable for `ulContextLen` bytes.
        let context = unsafe { copy_bytes(ck.pContext, ck.ulContextLen, MAX_CONTEXT)? };
        Ok(Params::Context(SignContext { hedge, context, hash: None }))
    }

    /// Reads `CK_HASH_SIGN_ADDITIONAL_CONTEXT`, which also specifies the hash function that the application
    /// has applied to the message.
    ///
    /// # Safety
    ///
    /// The parameter and its `pContext` must each be null or readable for their length.
    pub(super) unsafe fn hash_sign_context(self) -> Result<Params> {
        // SAFETY: The caller guarantees that the parameter is null or readable for its length.
        let ck: CK_HASH_SIGN_ADDITIONAL_CONTEXT = unsafe { self.structure()? };
        let hedge = self.hedge(ck.hedgeVariant)?;
        let hash = self.hash(ck.hash)?;

        // SAFETY: The caller guarantees that `pContext` is null or readable for `ulContextLen` bytes.
        let context = unsafe { copy_bytes(ck.pContext, ck.ulContextLen, MAX_CONTEXT)? };
        Ok(Params::Context(SignContext { hedge, context, hash: Some(hash) }))
    }

    fn hedge(self, hedge: CK_HEDGE_TYPE) -> Result<Hedge> {
        match hedge {
            CKH_HEDGE_PREFERRED => Ok(Hedge::Preferred),
            CKH_HEDGE_REQUIRED => Ok(Hedge::Required),
            CKH_DETERMINISTIC_REQUIRED => Ok(Hedge::Deterministic),
            // Hedging only affects signing, so the standard says to ignore the field when verifying.
            _ if self.verifies => Ok(Hedge::Preferred),
            _ => Err(self.invalid("takes a hedgeVariant of 0 to 2")),
        }
    }
}
