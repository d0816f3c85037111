//! The functions of PKCS#11 3.2.

/// Passes the names of all functions to a macro: in the first brackets those without a slot or session, in the second the others.
#[macro_export]
macro_rules! functions {
    ($macro:ident) => {
        $macro! {
            [
                C_Initialize C_Finalize C_GetInfo C_GetFunctionList C_GetInterfaceList C_GetInterface C_GetSlotList
                C_WaitForSlotEvent C_GetFunctionStatus C_CancelFunction
            ]
            [
                C_GetSlotInfo C_GetTokenInfo C_GetMechanismList C_GetMechanismInfo
                C_InitToken C_InitPIN C_SetPIN
                C_OpenSession C_CloseSession C_CloseAllSessions C_GetSessionInfo C_SessionCancel
                C_GetSessionValidationFlags C_GetOperationState C_SetOperationState C_Login C_LoginUser C_Logout
                C_CreateObject C_CopyObject C_DestroyObject C_GetObjectSize C_GetAttributeValue C_SetAttributeValue
                C_FindObjectsInit C_FindObjects C_FindObjectsFinal
                C_EncryptInit C_Encrypt C_EncryptUpdate C_EncryptFinal
                C_MessageEncryptInit C_EncryptMessage C_EncryptMessageBegin C_EncryptMessageNext C_MessageEncryptFinal
                C_DecryptInit C_Decrypt C_DecryptUpdate C_DecryptFinal
                C_MessageDecryptInit C_DecryptMessage C_DecryptMessageBegin C_DecryptMessageNext C_MessageDecryptFinal
                C_DigestInit C_Digest C_DigestUpdate C_DigestKey C_DigestFinal
                C_SignInit C_Sign C_SignUpdate C_SignFinal C_SignRecoverInit C_SignRecover
                C_MessageSignInit C_SignMessage C_SignMessageBegin C_SignMessageNext C_MessageSignFinal
                C_VerifyInit C_Verify C_VerifyUpdate C_VerifyFinal C_VerifyRecoverInit C_VerifyRecover
                C_VerifySignatureInit C_VerifySignature C_VerifySignatureUpdate C_VerifySignatureFinal
                C_MessageVerifyInit C_VerifyMessage C_VerifyMessageBegin C_VerifyMessageNext C_MessageVerifyFinal
                C_DigestEncryptUpdate C_DecryptDigestUpdate C_SignEncryptUpdate C_DecryptVerifyUpdate
                C_GenerateKey C_GenerateKeyPair C_WrapKey C_UnwrapKey C_WrapKeyAuthenticated C_UnwrapKeyAuthenticated
                C_DeriveKey C_EncapsulateKey C_DecapsulateKey
                C_SeedRandom C_GenerateRandom C_AsyncComplete C_AsyncGetID C_AsyncJoin
            ]
        }
    };
}

/// The functions that create an object.
pub const CREATE_OBJECT_FUNCTIONS: [&str; 9] = [
    "C_CreateObject",
    "C_CopyObject",
    "C_GenerateKey",
    "C_GenerateKeyPair",
    "C_UnwrapKey",
    "C_UnwrapKeyAuthenticated",
    "C_DeriveKey",
    "C_EncapsulateKey",
    "C_DecapsulateKey",
];

/// The functions that name an object without using it as a key. Their code for an unknown handle differs.
pub const OBJECT_FUNCTIONS: [&str; 5] =
    ["C_CopyObject", "C_DestroyObject", "C_GetObjectSize", "C_GetAttributeValue", "C_SetAttributeValue"];
