//! What the functions of PKCS#11 and AWS are good for.

use strongroom_model::{AwsService, CREATE_OBJECT_FUNCTIONS, OBJECT_FUNCTIONS};

macro_rules! names {
    ($([$($name:ident)*])*) => { &[$($(stringify!($name),)*)*] };
}

/// All functions of PKCS#11, in the standard's order.
pub(crate) const ALL: &[&str] = strongroom_model::functions!(names);

/// The other functions that change the token.
const CHANGING: [&str; 5] =
    ["C_DestroyObject", "C_SetAttributeValue", "C_InitToken", "C_InitPIN", "C_SetPIN"];
/// The functions that end something. A program can ignore their errors.
const CLOSING: [&str; 13] = [
    "C_CloseSession",
    "C_CloseAllSessions",
    "C_Logout",
    "C_Finalize",
    "C_FindObjectsFinal",
    "C_SessionCancel",
    "C_DestroyObject",
    "kms:ScheduleKeyDeletion",
    "kms:DeleteAlias",
    "kms:RetireGrant",
    "kms:RevokeGrant",
    "acm-pca:DeleteCertificateAuthority",
    "cloudhsm:DeleteCluster",
];
/// The AWS calls whose result a program needs.
const AWS_RESULTS: [&str; 13] = [
    "kms:Decrypt",
    "kms:DeriveSharedSecret",
    "kms:Encrypt",
    "kms:GenerateDataKey",
    "kms:GenerateDataKeyPair",
    "kms:GenerateDataKeyWithoutPlaintext",
    "kms:GenerateMac",
    "kms:GenerateRandom",
    "kms:ReEncrypt",
    "kms:Sign",
    "kms:Verify",
    "kms:VerifyMac",
    "acm-pca:IssueCertificate",
];

/// Returns the functions of PKCS#11, and then those of AWS.
pub(crate) fn with_aws() -> impl Iterator<Item = &'static str> {
    ALL.iter().copied().chain(AwsService::all_functions())
}

/// Reports whether a function creates an object.
pub(crate) fn creates(function: &str) -> bool {
    CREATE_OBJECT_FUNCTIONS.contains(&function)
}

/// Reports whether a function creates, changes or destroys something.
pub(crate) fn changes(function: &str) -> bool {
    creates(function)
        || CHANGING.contains(&function)
        || AwsService::of(function).is_some_and(|service| service.changing.contains(&function))
}

/// Reports whether a function that names an object uses it as a key.
pub(crate) fn uses_as_key(function: &str) -> bool {
    !OBJECT_FUNCTIONS.contains(&function)
}

/// Reports whether a function ends something.
pub(crate) fn closes(function: &str) -> bool {
    CLOSING.contains(&function)
}

/// Returns the result that a function gives, by the name of its one-part function. Some programs change between one part and
/// several after an error.
pub(crate) fn result_of(function: &str) -> Option<&'static str> {
    Some(match function {
        "C_Sign" | "C_SignFinal" | "C_SignRecover" | "C_SignMessage" | "C_SignMessageNext" => "C_Sign",
        "C_Verify" | "C_VerifyFinal" | "C_VerifyRecover" | "C_VerifyMessage" | "C_VerifyMessageNext" => {
            "C_Verify"
        }
        "C_VerifySignature" | "C_VerifySignatureFinal" => "C_Verify",
        "C_Encrypt" | "C_EncryptFinal" | "C_EncryptMessage" | "C_EncryptMessageNext" => "C_Encrypt",
        "C_Decrypt" | "C_DecryptFinal" | "C_DecryptMessage" | "C_DecryptMessageNext" => "C_Decrypt",
        "C_Digest" | "C_DigestFinal" => "C_Digest",
        "C_WrapKey" | "C_WrapKeyAuthenticated" => "C_WrapKey",
        "C_GenerateRandom" => "C_GenerateRandom",
        "C_SetAttributeValue" => "C_SetAttributeValue",
        _ => return CREATE_OBJECT_FUNCTIONS.into_iter().chain(AWS_RESULTS).find(|name| *name == function),
    })
}

/// Returns the operation that a function is a step of, by the name of its one-part function: `C_Sign` for
/// `C_SignInit`.
pub(crate) fn operation(function: &str) -> &str {
    ["Init", "Update", "Final"].iter().find_map(|step| function.strip_suffix(step)).unwrap_or(function)
}

/// Reports whether an operation begins with an `Init` function.
pub(crate) fn has_steps(operation: &str) -> bool {
    ALL.iter().any(|name| name.strip_suffix("Init") == Some(operation))
}

/// Reports whether only the HSM can give a result, because it needs a secret in it. A program can compute the others itself.
pub(crate) fn needs_hsm(result: &str) -> bool {
    [
        "C_Sign",
        "C_Decrypt",
        "C_WrapKey",
        "C_UnwrapKey",
        "C_DecapsulateKey",
        "kms:Sign",
        "kms:Decrypt",
        "acm-pca:IssueCertificate",
    ]
    .contains(&result)
}

/// Returns how soon a function's calls are tried: first those that produce something, then those that look for something.
pub(crate) fn priority(function: &str) -> u8 {
    if result_of(function).is_some() {
        0
    } else if function.starts_with("C_Find") || function.starts_with("C_Get") {
        1
    } else {
        2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_name_functions_of_the_standard() {
        for name in
            [&CREATE_OBJECT_FUNCTIONS[..], &CHANGING, &OBJECT_FUNCTIONS, &CLOSING, &AWS_RESULTS].concat()
        {
            assert!(with_aws().any(|known| known == name), "{name}");
        }
    }
}
