//! The mechanisms and parameters that AWS's library refuses before it asks an HSM.

use cryptoki_sys::CK_GCM_PARAMS;
use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::{Error, Function, MechanismType as M, ProfileSettings, Quirk, Result, ReturnCode};

use crate::abi::RawMechanism;

/// Checks a mechanism that a function has got.
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID`, `CKR_MECHANISM_PARAM_INVALID`.
pub(super) fn check(
    settings: ProfileSettings,
    function: Function,
    mechanism: RawMechanism<'_>,
) -> Result<()> {
    check_number(settings, mechanism.kind())?;
    if settings.has(Quirk::ExactParameters) {
        check_exact(mechanism)?;
    }

    if matches!(function, Function::C_EncryptInit | Function::C_WrapKey)
        && mechanism.kind() == M::AES_GCM
        && settings.has(Quirk::DrawnIv)
        && mechanism.wrap_params()?.is_none()
    {
        check_iv_buffer(settings, &mechanism.gcm_iv()?)?;
    }
    Ok(())
}

fn check_exact(mechanism: RawMechanism<'_>) -> Result<()> {
    let why = match mechanism.kind() {
        M::AES_GCM | M::CLOUDHSM_AES_GCM if mechanism.parameter_len() != size_of::<CK_GCM_PARAMS>() => {
            "CloudHSM takes only CK_GCM_PARAMS with the member ulIvBits"
        }
        M::RSA_PKCS_OAEP if mechanism.oaep().is_some_and(|oaep| !oaep.pSourceData.is_null()) => {
            "CloudHSM's OAEP has no label: pSourceData must be NULL"
        }
        _ => return Ok(()),
    };
    Err(Quirk::ExactParameters.refusal(ReturnCode::MECHANISM_PARAM_INVALID, why))
}

/// Refuses the standard's number of a mechanism for which AWS has its own.
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID`.
pub(crate) fn check_number(profile_settings: ProfileSettings, kind: M) -> Result<()> {
    let code = ReturnCode::MECHANISM_INVALID;
    let why = |instead: M| format!("CloudHSM doesn't have {kind}: use {instead} ({:#x})", instead.0);
    let has_own_eddsa = profile_settings.has(Quirk::VendorEddsa);
    Err(match kind {
        M::EDDSA if has_own_eddsa => Quirk::VendorEddsa.refusal(code, why(M::CLOUDHSM_EDDSA)),
        M::EC_EDWARDS_KEY_PAIR_GEN if has_own_eddsa => {
            Quirk::VendorEddsa.refusal(code, why(M::EC_KEY_PAIR_GEN))
        }
        M::ML_DSA_KEY_PAIR_GEN => Error::new(code, why(M::CLOUDHSM_ML_DSA_KEY_PAIR_GEN)),
        M::ML_DSA => Error::new(code, why(M::CLOUDHSM_ML_DSA)),
        M::STRONGROOM_ML_DSA_EXTERNAL_MU => Error::new(code, why(M::CLOUDHSM_EXT_MU_ML_DSA)),
        _ => return Ok(()),
    })
}

/// Checks the buffer for the IV that the HSM generates when AES-GCM encrypts or wraps.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID`.
fn check_iv_buffer(profile_settings: ProfileSettings, iv: &[u8]) -> Result<()> {
    let code = ReturnCode::MECHANISM_PARAM_INVALID;
    if iv.len() != GENERATED_IV {
        let why =
            format!("CloudHSM generates the IV: pIv must have {GENERATED_IV} bytes for it, not {}", iv.len());
        return Err(Quirk::DrawnIv.refusal(code, why));
    }
    if profile_settings.has(Quirk::ZeroIv) && iv.iter().any(|byte| *byte != 0) {
        let why = "CloudHSM generates the IV: fill pIv with zeros, and read the IV from there afterward";
        return Err(Quirk::ZeroIv.refusal(code, why));
    }
    Ok(())
}
