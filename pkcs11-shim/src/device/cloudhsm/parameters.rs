//! The checks with which AWS CloudHSM's library rejects a mechanism or its parameters before it contacts an
//! HSM. Most checks depend on a [`Quirk`], a behavior of CloudHSM that users can turn on or off.

use cryptoki_sys::CK_GCM_PARAMS;
use strongroom_model::algorithm_sizes::GENERATED_IV;
use strongroom_model::{Error, Function, MechanismType as M, ProfileSettings, Quirk, Result, ReturnCode};

use crate::abi::RawMechanism;

/// Checks the mechanism argument of a call to `function`.
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID` for a mechanism that CloudHSM doesn't have, and `CKR_MECHANISM_PARAM_INVALID` for
/// parameters that it doesn't accept.
pub(super) fn check(
    settings: ProfileSettings,
    function: Function,
    mechanism: RawMechanism<'_>,
) -> Result<()> {
    check_mechanism_type(settings, mechanism.kind())?;
    if settings.has(Quirk::ExactParameters) {
        check_exact_parameters(mechanism)?;
    }

    // If the switch `Quirk::DrawnIv` is on, the HSM generates the IV, so the `pIv` of `CK_GCM_PARAMS` is an
    // output buffer. `CK_GCM_WRAP_PARAMS` has its own fields for generating an IV, and is exempt.
    if matches!(function, Function::C_EncryptInit | Function::C_WrapKey)
        && mechanism.kind() == M::AES_GCM
        && settings.has(Quirk::DrawnIv)
        && mechanism.wrap_params()?.is_none()
    {
        check_iv_buffer(settings, &mechanism.gcm_iv()?)?;
    }
    Ok(())
}

/// Rejects forms of parameters that the standard allows, but CloudHSM doesn't.
fn check_exact_parameters(mechanism: RawMechanism<'_>) -> Result<()> {
    let message = match mechanism.kind() {
        M::AES_GCM | M::CLOUDHSM_AES_GCM if mechanism.parameter_len() != size_of::<CK_GCM_PARAMS>() => {
            "CloudHSM takes only CK_GCM_PARAMS with the member ulIvBits"
        }
        M::RSA_PKCS_OAEP if mechanism.oaep_params().is_some_and(|oaep| !oaep.pSourceData.is_null()) => {
            "CloudHSM's OAEP has no label: pSourceData must be NULL"
        }
        _ => return Ok(()),
    };
    Err(Quirk::ExactParameters.refusal(ReturnCode::MECHANISM_PARAM_INVALID, message))
}

/// Rejects a standard mechanism for which CloudHSM has a replacement with another number.
///
/// # Errors
///
/// `CKR_MECHANISM_INVALID`, with a message that names the replacement.
pub(crate) fn check_mechanism_type(settings: ProfileSettings, kind: M) -> Result<()> {
    // A quirk is a switch for one behavior of CloudHSM. If the rejection has a quirk, the user can turn it
    // off to allow the standard mechanism. With `None`, the mechanism is always rejected.
    let (replacement, quirk) = match kind {
        M::EDDSA => (M::CLOUDHSM_EDDSA, Some(Quirk::VendorEddsa)),
        M::EC_EDWARDS_KEY_PAIR_GEN => (M::EC_KEY_PAIR_GEN, Some(Quirk::VendorEddsa)),
        M::ML_DSA_KEY_PAIR_GEN => (M::CLOUDHSM_ML_DSA_KEY_PAIR_GEN, None),
        M::ML_DSA => (M::CLOUDHSM_ML_DSA, None),
        M::STRONGROOM_ML_DSA_EXTERNAL_MU => (M::CLOUDHSM_EXT_MU_ML_DSA, None),
        _ => return Ok(()),
    };
    if quirk.is_some_and(|quirk| !settings.has(quirk)) {
        return Ok(());
    }

    let message = format!("CloudHSM doesn't support {kind}: use {replacement} ({:#x})", replacement.0);
    match quirk {
        Some(quirk) => Err(quirk.refusal(ReturnCode::MECHANISM_INVALID, message)),
        None => Err(Error::new(ReturnCode::MECHANISM_INVALID, message)),
    }
}

/// Checks the application's buffer for the IV, which the HSM generates when AES-GCM encrypts or wraps.
///
/// # Errors
///
/// `CKR_MECHANISM_PARAM_INVALID` if the buffer has the wrong length, or must be zeroed and isn't.
fn check_iv_buffer(settings: ProfileSettings, iv: &[u8]) -> Result<()> {
    let code = ReturnCode::MECHANISM_PARAM_INVALID;
    if iv.len() != GENERATED_IV {
        let message =
            format!("CloudHSM generates the IV: pIv must have {GENERATED_IV} bytes for it, not {}", iv.len());
        return Err(Quirk::DrawnIv.refusal(code, message));
    }

    if settings.has(Quirk::ZeroIv) && iv.iter().any(|byte| *byte != 0) {
        let message = "CloudHSM generates the IV: fill pIv with zeros, and read the IV from there afterward";
        return Err(Quirk::ZeroIv.refusal(code, message));
    }
    Ok(())
}
