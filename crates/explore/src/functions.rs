//! What the functions of PKCS#11 and AWS are good for.

use strongroom_model::function::{Operation, Stage};
use strongroom_model::{AwsService, Function};

/// The AWS calls that end something.
const AWS_CLOSING: [&str; 6] = [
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
    Function::ALL.iter().map(|function| function.name()).chain(AwsService::all_functions())
}

/// Reports whether a function creates an object.
pub(crate) fn creates(name: &str) -> bool {
    has(name, Function::creates)
}

/// Reports whether a function creates, changes or destroys something.
pub(crate) fn changes(name: &str) -> bool {
    has(name, Function::changes)
        || AwsService::of(name).is_some_and(|service| service.changing.contains(&name))
}

/// Reports whether a function that names an object uses it as a key.
pub(crate) fn uses_as_key(name: &str) -> bool {
    !has(name, Function::manages_object)
}

/// Reports whether a function ends something. A program can ignore its errors.
pub(crate) fn closes(name: &str) -> bool {
    has(name, Function::closes) || AWS_CLOSING.contains(&name)
}

/// Returns a function's part in a cryptographic operation or a search.
pub(crate) fn stage(name: &str) -> Stage {
    Function::named(name).map_or(Stage::Complete, Function::stage)
}

/// Reports whether a function takes a part of an operation's data.
pub(crate) fn takes_part(name: &str) -> bool {
    has(name, |function| function.stage() == Stage::Update && function.operation().is_some())
}

/// Returns the result that a function gives, by the name of its single-part function. Some programs change
/// between one part and several after an error.
pub(crate) fn result_of(name: &str) -> Option<&'static str> {
    let Some(function) = Function::named(name) else {
        return AWS_RESULTS.into_iter().find(|result| *result == name);
    };
    if !function.gives_result() {
        return None;
    }

    let simplest = match function.operation() {
        Some(Operation::Sign | Operation::SignRecover) => Function::C_Sign,
        Some(Operation::Verify | Operation::VerifyRecover) => Function::C_Verify,
        Some(Operation::Encrypt) => Function::C_Encrypt,
        Some(Operation::Decrypt) => Function::C_Decrypt,
        Some(Operation::Digest) => Function::C_Digest,
        Some(Operation::Wrap) => Function::C_WrapKey,
        _ => function,
    };
    Some(simplest.name())
}

/// Returns a function's name without its stage: `C_Sign` for `C_SignInit`. The IDs of findings depend on it.
pub(crate) fn operation(name: &str) -> &str {
    let suffix = match stage(name) {
        Stage::Init => "Init",
        Stage::Update => "Update",
        Stage::Final => "Final",
        Stage::Complete | Stage::Single | Stage::Begin => "",
    };
    name.strip_suffix(suffix).unwrap_or(name)
}

/// Reports whether an operation begins with an `Init` function.
pub(crate) fn has_steps(name: &str) -> bool {
    Function::ALL.iter().any(|function| function.stage() == Stage::Init && operation(function.name()) == name)
}

/// Reports whether only the HSM can give a result, because it needs a secret in it. A program can compute the
/// others itself.
pub(crate) fn needs_hsm(result: &str) -> bool {
    use Operation::{Decapsulate, Decrypt, Sign, Unwrap, Wrap};

    has(result, |function| matches!(function.operation(), Some(Sign | Decrypt | Wrap | Unwrap | Decapsulate)))
        || ["kms:Sign", "kms:Decrypt", "acm-pca:IssueCertificate"].contains(&result)
}

/// Returns how soon a function's calls are tried: first those that produce something, then those that look
/// for something.
pub(crate) fn priority(name: &str) -> u8 {
    if result_of(name).is_some() {
        0
    } else if has(name, Function::reads) {
        1
    } else {
        2
    }
}

/// Reports whether a function of PKCS#11 has this name and a property.
pub(crate) fn has(name: &str, property: fn(Function) -> bool) -> bool {
    Function::named(name).is_some_and(property)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_name_calls_of_aws() {
        for name in AWS_CLOSING.into_iter().chain(AWS_RESULTS) {
            assert!(with_aws().any(|known| known == name), "{name}");
        }
    }
}
