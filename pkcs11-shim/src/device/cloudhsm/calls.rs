//! The calls that AWS's library refuses before it asks an HSM.

use cryptoki_sys::{CKF_RW_SESSION, CKU_SO};
use strongroom_model::function::Stage;
use strongroom_model::{
    Error, Function, MechanismType as M, ObjectClass, ProfileSettings, Quirk, Result, ReturnCode, Role,
};

use super::parameters;
use crate::abi::Call;
use crate::device::{Target, is_required_by_version_3};
use crate::operations::OperationInfo;
use crate::sync::lock;

/// Refuses a function that the library doesn't have.
pub(super) fn check_function(settings: ProfileSettings, function: Function) -> Result<()> {
    if settings.has(Quirk::MissingFunctions) && !is_supported(function) && !is_required_by_version_3(function)
    {
        return Err(unsupported(function.name()));
    }
    Ok(())
}

/// Refuses `C_SetAttributeValue` for anything but a certificate.
pub(super) fn check_change(class: ObjectClass) -> Result<()> {
    if class == ObjectClass::Certificate { Ok(()) } else { Err(unsupported("C_SetAttributeValue for keys")) }
}

/// Checks a call of a function that the library has.
pub(super) fn check_arguments(settings: ProfileSettings, call: &Call<'_>, target: Target<'_>) -> Result<()> {
    let function = call.function();
    if let Some(mechanism) = call.mechanism() {
        return parameters::check(settings, function, mechanism);
    }

    if function == Function::C_OpenSession {
        return check_session(settings, call);
    }

    // The body reports that another user is logged in.
    if call.user_type() == Some(CKU_SO) && target.slot.role() != Some(Role::CryptoUser) {
        let message = "the profile cloudhsm has no CKU_SO: log in with `strongroom login --role admin`";
        return Err(Error::new(ReturnCode::USER_TYPE_INVALID, message));
    }

    if let (Stage::Update, Some(session)) = (function.stage(), target.session) {
        let operations = lock(&session.operations);
        for running in function.continues().iter().filter_map(|init| operations.started_by(*init)) {
            check_part(settings, function, running)?;
        }
    }
    Ok(())
}

fn check_session(settings: ProfileSettings, call: &Call<'_>) -> Result<()> {
    if (call.has_callback() || call.has_callback_argument()) && !settings.has(Quirk::SessionCallbacks) {
        let why = "CloudHSM has no callbacks: pApplication and Notify must be NULL";
        return Err(Quirk::SessionCallbacks.refusal(ReturnCode::ARGUMENTS_BAD, why));
    }

    if call.flags() & CKF_RW_SESSION == 0 && settings.has(Quirk::NoReadOnlySessions) {
        let why = "this cluster has read-write sessions only: set CKF_RW_SESSION";
        return Err(Quirk::NoReadOnlySessions.refusal(ReturnCode::FUNCTION_FAILED, why));
    }
    Ok(())
}

/// Refuses data in parts for a single-part mechanism. AWS's rule doesn't include `CKM_RSA_X_509`.
fn check_part(settings: ProfileSettings, function: Function, running: OperationInfo) -> Result<()> {
    let quirk = match running.mechanism {
        M::AES_GCM if !function.is_for_messages() => Quirk::DrawnIv,
        M::ECDSA | M::RSA_PKCS | M::RSA_PKCS_PSS | M::CLOUDHSM_EDDSA if running.signs_unhashed => {
            Quirk::OnePart
        }
        _ => return Ok(()),
    };

    if settings.has(quirk) {
        let why = format!("{} takes its data in one part", running.mechanism);
        return Err(quirk.refusal(ReturnCode::MECHANISM_INVALID, why));
    }
    Ok(())
}

/// AWS CloudHSM User Guide, "Supported PKCS #11 API operations":
/// <https://github.com/awsdocs/aws-cloudhsm-user-guide>.
#[rustfmt::skip]
const fn is_supported(function: Function) -> bool {
    use Function::*;
    matches!(
        function,
        | C_Initialize | C_Finalize | C_GetInfo | C_GetFunctionList | C_GetSlotList | C_GetSlotInfo
        | C_GetTokenInfo | C_GetMechanismList | C_GetMechanismInfo | C_OpenSession | C_CloseSession
        | C_CloseAllSessions | C_GetSessionInfo | C_Login | C_Logout | C_CreateObject | C_DestroyObject
        | C_GetAttributeValue | C_SetAttributeValue | C_FindObjectsInit | C_FindObjects | C_FindObjectsFinal
        | C_GenerateKey | C_GenerateKeyPair | C_WrapKey | C_UnwrapKey | C_DeriveKey | C_GenerateRandom
        | C_EncryptInit | C_Encrypt | C_EncryptUpdate | C_EncryptFinal | C_DecryptInit | C_Decrypt
        | C_DecryptUpdate | C_DecryptFinal | C_DigestInit | C_Digest | C_DigestUpdate | C_DigestFinal
        | C_SignInit | C_Sign | C_SignUpdate | C_SignFinal | C_VerifyInit | C_Verify | C_VerifyUpdate
        | C_VerifyFinal
    )
}

fn unsupported(what: &str) -> Error {
    let why = format!("the profile cloudhsm doesn't support {what}");
    Quirk::MissingFunctions.refusal(ReturnCode::FUNCTION_NOT_SUPPORTED, why)
}
