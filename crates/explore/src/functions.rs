//! Classifies PKCS#11 functions and AWS operations by name.
//!
//! Recordings and plans identify a function by a string, which can name a PKCS#11 function, an AWS operation,
//! or a function that this version doesn't know. The properties of PKCS#11 functions come from [`Function`].
//!
//! A *product* is something that a program needs from the HSM, such as a signature or a new key. It's named
//! after the function that returns it. Other functions, such as `C_SignInit`, only prepare a product.

use strongroom_model::function::{Operation, Scope, Stage};
use strongroom_model::{AwsService, Function};

/// The AWS operations that delete or revoke a resource.
const AWS_CLEANUP: [&str; 6] = [
    "kms:ScheduleKeyDeletion",
    "kms:DeleteAlias",
    "kms:RetireGrant",
    "kms:RevokeGrant",
    "acm-pca:DeleteCertificateAuthority",
    "cloudhsm:DeleteCluster",
];
/// The AWS operations that return a product.
const AWS_PRODUCING: [&str; 13] = [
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

/// Returns the names of all PKCS#11 functions, followed by the names of all AWS operations.
pub(crate) fn all_names() -> impl Iterator<Item = &'static str> {
    Function::ALL.iter().map(|function| function.name()).chain(AwsService::all_functions())
}

pub(crate) fn creates_object(name: &str) -> bool {
    has_property(name, Function::creates)
}

/// Reports whether a function creates, changes or destroys an object, a PIN or an AWS resource.
pub(crate) fn changes_state(name: &str) -> bool {
    has_property(name, Function::changes)
        || AwsService::of(name).is_some_and(|service| service.changing.contains(&name))
}

/// Reports whether a function uses its object as a key, as opposed to managing it like `C_CopyObject`.
pub(crate) fn uses_as_key(name: &str) -> bool {
    !has_property(name, Function::manages_object)
}

/// Reports whether a function is a cleanup step, such as closing a session. A program may ignore its errors.
pub(crate) fn is_cleanup(name: &str) -> bool {
    has_property(name, Function::closes) || AWS_CLEANUP.contains(&name)
}

/// Returns a function's stage in a multi-step operation, such as `Init` or `Final`.
pub(crate) fn stage(name: &str) -> Stage {
    Function::named(name).map_or(Stage::Complete, Function::stage)
}

/// Reports whether a function passes one part of the data to a multi-part operation, as `C_SignUpdate` does.
pub(crate) fn is_update(name: &str) -> bool {
    has_property(name, |function| function.stage() == Stage::Update && function.operation().is_some())
}

/// Reports whether a function returns the module's function table, as `C_GetFunctionList` does.
pub(crate) fn returns_function_table(name: &str) -> bool {
    has_property(name, |function| {
        function.scope() == Scope::Module && function.is_local() && function.reads()
    })
}

/// Returns a function's product, named after the single-part function: `C_Sign` for `C_SignFinal`. Both forms
/// have the same product, because some programs switch between them after an error.
pub(crate) fn product_of(name: &str) -> Option<&'static str> {
    let Some(function) = Function::named(name) else {
        return AWS_PRODUCING.into_iter().find(|operation| *operation == name);
    };
    if !function.gives_result() {
        return None;
    }

    let single_part = match function.operation() {
        Some(Operation::Sign | Operation::SignRecover) => Function::C_Sign,
        Some(Operation::Verify | Operation::VerifyRecover) => Function::C_Verify,
        Some(Operation::Encrypt) => Function::C_Encrypt,
        Some(Operation::Decrypt) => Function::C_Decrypt,
        Some(Operation::Digest) => Function::C_Digest,
        Some(Operation::Wrap) => Function::C_WrapKey,
        _ => function,
    };
    Some(single_part.name())
}

/// Returns the name of a function's operation, which is its name without the stage: `C_Sign` for
/// `C_SignInit`. Finding IDs are built from this name.
pub(crate) fn operation(name: &str) -> &str {
    let suffix = match stage(name) {
        Stage::Init => "Init",
        Stage::Update => "Update",
        Stage::Final => "Final",
        Stage::Complete | Stage::Single | Stage::Begin => "",
    };
    name.strip_suffix(suffix).unwrap_or(name)
}

/// Reports whether an operation, as [`operation`] names it, starts with an `Init` function.
pub(crate) fn has_init_function(name: &str) -> bool {
    Function::ALL.iter().any(|function| function.stage() == Stage::Init && operation(function.name()) == name)
}

/// Reports whether a product depends on a secret in the HSM. A program can compute other products, such as a
/// digest, in software.
pub(crate) fn needs_hsm(product: &str) -> bool {
    use Operation::{Decapsulate, Decrypt, Sign, Unwrap, Wrap};

    has_property(product, |function| {
        matches!(function.operation(), Some(Sign | Decrypt | Wrap | Unwrap | Decapsulate))
    }) || ["kms:Sign", "kms:Decrypt", "acm-pca:IssueCertificate"].contains(&product)
}

/// Returns a sort key for the order in which faults are tried on functions: first the functions that have a
/// product, then those that only read, then all others.
pub(crate) fn priority(name: &str) -> u8 {
    if product_of(name).is_some() {
        0
    } else if has_property(name, Function::reads) {
        1
    } else {
        2
    }
}

/// Reports whether `name` is a PKCS#11 function that has the property.
fn has_property(name: &str, property: fn(Function) -> bool) -> bool {
    Function::named(name).is_some_and(property)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_name_calls_of_aws() {
        for name in AWS_CLEANUP.into_iter().chain(AWS_PRODUCING) {
            assert!(all_names().any(|known| known == name), "{name}");
        }
    }
}
