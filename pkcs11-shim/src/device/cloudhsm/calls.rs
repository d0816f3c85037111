//! The checks with which AWS CloudHSM's library rejects a call before it contacts an HSM.
//!
//! Most checks depend on a [`Quirk`], a behavior of CloudHSM that users can turn on or off.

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

/// Rejects a function that AWS's library doesn't implement.
pub(super) fn check_function(settings: ProfileSettings, function: Function) -> Result<()> {
    if settings.has(Quirk::MissingFunctions) && !is_supported(function) && !is_required_by_version_3(function)
    {
        return Err(unsupported(function.name()));
    }
    Ok(())
}

/// Rejects `C_SetAttributeValue` for any object except a certificate.
pub(super) fn check_modifiable(class: ObjectClass) -> Result<()> {
    if class == ObjectClass::Certificate { Ok(()) } else { Err(unsupported("C_SetAttributeValue for keys")) }
}

/// Checks the arguments of a call to a function that AWS's library implements.
pub(super) fn check_arguments(settings: ProfileSettings, call: &Call<'_>, target: Target<'_>) -> Result<()> {
    let function = call.function();
    if let Some(mechanism) = call.mechanism() {
        return parameters::check(settings, function, mechanism);
    }

    if function == Function::C_OpenSession {
        return check_open_session(settings, call);
    }

    // AWS's library has no `CKU_SO`. But if a crypto user is logged in, the call proceeds, so that it fails
    // with `CKR_USER_ANOTHER_ALREADY_LOGGED_IN` instead.
    if call.user_type() == Some(CKU_SO) && target.slot.role() != Some(Role::CryptoUser) {
        let message = "the `cloudhsm` profile has no CKU_SO: log in with `strongroom login --role admin`";
        return Err(Error::new(ReturnCode::USER_TYPE_INVALID, message));
    }

    if function.stage() == Stage::Update
        && let Some(session) = target.session
    {
        let operations = lock(&session.operations);
        for operation in function.continues().iter().filter_map(|init| operations.started_by(*init)) {
            check_multi_part(settings, function, operation)?;
        }
    }
    Ok(())
}

fn check_open_session(settings: ProfileSettings, call: &Call<'_>) -> Result<()> {
    // AWS's library rejects both arguments. The switch `Quirk::SessionCallbacks` permits them, whereas most
    // quirks add a restriction.
    if (call.has_callback() || call.has_application_pointer()) && !settings.has(Quirk::SessionCallbacks) {
        let message = "CloudHSM has no callbacks: pApplication and Notify must be NULL";
        return Err(Quirk::SessionCallbacks.refusal(ReturnCode::ARGUMENTS_BAD, message));
    }

    if call.flags() & CKF_RW_SESSION == 0 && settings.has(Quirk::NoReadOnlySessions) {
        let message = "this cluster has read-write sessions only: set CKF_RW_SESSION";
        return Err(Quirk::NoReadOnlySessions.refusal(ReturnCode::FUNCTION_FAILED, message));
    }
    Ok(())
}

/// Rejects multi-part input for a mechanism that CloudHSM supports only in a single part. `CKM_RSA_X_509` is
/// left out on purpose, because AWS's rule doesn't include it.
fn check_multi_part(settings: ProfileSettings, function: Function, operation: OperationInfo) -> Result<()> {
    let quirk = match operation.mechanism {
        M::AES_GCM if !function.is_for_messages() => Quirk::DrawnIv,
        M::ECDSA | M::RSA_PKCS | M::RSA_PKCS_PSS | M::CLOUDHSM_EDDSA if operation.signs_unhashed => {
            Quirk::OnePart
        }
        _ => return Ok(()),
    };

    if settings.has(quirk) {
        let message = format!("{} doesn't support multi-part operations", operation.mechanism);
        return Err(quirk.refusal(ReturnCode::MECHANISM_INVALID, message));
    }
    Ok(())
}

/// Returns whether AWS's library implements a function, according to "Supported PKCS #11 API operations" in
/// the AWS CloudHSM User Guide (<https://github.com/awsdocs/aws-cloudhsm-user-guide>).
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

fn unsupported(feature: &str) -> Error {
    let message = format!("the `cloudhsm` profile doesn't support {feature}");
    Quirk::MissingFunctions.refusal(ReturnCode::FUNCTION_NOT_SUPPORTED, message)
}
