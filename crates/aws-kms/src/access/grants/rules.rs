//! What a new grant may say.

use std::sync::Arc;

use strongroom_aws::policy::Principal;
use strongroom_aws::{AccountId, Caller, Exception, Region, shown};

use super::CreateGrantInput;
use crate::errors;
use crate::keys::specs::{KeySpec, KeyUsage};
use crate::records::{Core, Grant, GrantConstraints};

/// The operations that a grant can allow.
pub(crate) const OPERATIONS: &[&str] = &[
    "Decrypt",
    "Encrypt",
    "GenerateDataKey",
    "GenerateDataKeyWithoutPlaintext",
    "ReEncryptFrom",
    "ReEncryptTo",
    "Sign",
    "Verify",
    "GetPublicKey",
    "CreateGrant",
    "RetireGrant",
    "DescribeKey",
    "GenerateDataKeyPair",
    "GenerateDataKeyPairWithoutPlaintext",
    "GenerateMac",
    "VerifyMac",
    "DeriveSharedSecret",
    "Encapsulate",
    "Decapsulate",
];

/// The greatest number of pairs in a constraint.
const MAX_PAIRS: usize = 8;
/// The greatest length of a value in a constraint, in characters.
const MAX_VALUE: usize = 384;

/// Checks what a request for a grant says about a key in a region.
pub(super) fn check(input: &CreateGrantInput, region: &Region, core: &Core) -> Result<(), Exception> {
    check_principals(input, region)?;
    check_constraints(&input.constraints, core)?;
    check_operations(&input.operations, core)
}

fn check_principals(input: &CreateGrantInput, region: &Region) -> Result<(), Exception> {
    let is_for_service = input.grantee_service_principal.is_some();
    if input.grantee_principal.is_some() == is_for_service {
        return Err(errors::validation("Give either GranteePrincipal or GranteeServicePrincipal."));
    }
    let has_retirer = match (&input.retiring_principal, &input.retiring_service_principal) {
        (Some(_), Some(_)) => {
            return Err(errors::validation(
                "Give either RetiringPrincipal or RetiringServicePrincipal, not both.",
            ));
        }
        (one, other) => one.is_some() || other.is_some(),
    };
    if is_for_service && (input.constraints.source_arn.is_none() || !has_retirer) {
        return Err(errors::validation(
            "A grant with GranteeServicePrincipal needs the constraint SourceArn, and RetiringPrincipal or RetiringServicePrincipal.",
        ));
    }
    let principals = [&input.grantee_principal, &input.retiring_principal];
    let mut names = principals.into_iter().flatten().filter(|name| !is_service(name));
    names.try_for_each(|name| account_of(name, region).map(drop))
}

/// Returns whether a text is the name of a service, such as `dynamodb.us-west-2.amazonaws.com`.
fn is_service(name: &str) -> bool {
    name.ends_with(".amazonaws.com") && !name.contains([':', '/'])
}

/// Returns the account of a principal that a request names: an account, a user or a role in the partition of
/// a region.
pub(super) fn account_of(name: &str, region: &Region) -> Result<AccountId, Exception> {
    let principal = Principal::read(name, region);
    if let Some(violation) = principal.as_ref().and_then(|principal| principal.violation(region)) {
        return Err(errors::invalid_arn(format!("{violation}.")));
    }
    principal.as_ref().and_then(Principal::account).cloned().ok_or_else(|| {
        errors::invalid_arn(format!("{} isn't the ARN of an account, a user or a role.", shown(name)))
    })
}

fn check_constraints(constraints: &GrantConstraints, core: &Core) -> Result<(), Exception> {
    let pairs = match (&constraints.encryption_context_equals, &constraints.encryption_context_subset) {
        (None, None) => return Ok(()),
        (Some(_), Some(_)) => {
            return Err(errors::validation(
                "More than one constraint supplied: give EncryptionContextEquals or EncryptionContextSubset.",
            ));
        }
        (Some(pairs), None) | (None, Some(pairs)) => pairs,
    };
    if core.spec != KeySpec::SymmetricDefault {
        return Err(errors::validation(
            "Constraints on the encryption context are for symmetric encryption keys only.",
        ));
    }
    if pairs.len() > MAX_PAIRS {
        return Err(errors::validation(format!("A constraint has at most {MAX_PAIRS} pairs.")));
    }
    if pairs.values().any(|value| value.chars().count() > MAX_VALUE) {
        return Err(errors::validation(format!(
            "A value in a constraint has at most {MAX_VALUE} characters."
        )));
    }
    Ok(())
}

fn check_operations(operations: &[String], core: &Core) -> Result<(), Exception> {
    if operations.iter().all(|operation| operation == "CreateGrant") {
        return Err(errors::validation(
            "Grants must not contain only the CreateGrant operation. Add what its grants may allow.",
        ));
    }
    match operations.iter().find(|operation| !supports(core, operation)) {
        None => Ok(()),
        Some(operation) => Err(Exception::new(
            400,
            "ValidationError",
            format!(
                "Keys with key spec {} and key usage {} don't support the operation {operation}.",
                core.spec, core.usage
            ),
        )),
    }
}

/// Returns whether a key supports an operation of [`OPERATIONS`].
fn supports(core: &Core, operation: &str) -> bool {
    let usage = match operation {
        "CreateGrant" | "DescribeKey" | "RetireGrant" => return true,
        "GetPublicKey" => return core.spec.is_asymmetric(),
        "GenerateDataKey"
        | "GenerateDataKeyPair"
        | "GenerateDataKeyPairWithoutPlaintext"
        | "GenerateDataKeyWithoutPlaintext" => return core.spec == KeySpec::SymmetricDefault,
        "Sign" | "Verify" => KeyUsage::SignVerify,
        "GenerateMac" | "VerifyMac" => KeyUsage::GenerateVerifyMac,
        "DeriveSharedSecret" => KeyUsage::KeyAgreement,
        "Encapsulate" | "Decapsulate" => KeyUsage::EncapsulateDecapsulate,
        _ => KeyUsage::EncryptDecrypt,
    };
    core.usage == usage
}

/// Checks that one of the caller's other grants for the key allows the caller to create a grant, and allows
/// as much itself.
pub(super) fn check_passed_on<'a>(
    caller: &Caller,
    mut others: impl Iterator<Item = &'a Arc<Grant>>,
    grant: &Grant,
) -> Result<(), Exception> {
    let covers = |parent: &Arc<Grant>| {
        parent.allows(caller, "CreateGrant", None)
            && grant.operations.iter().all(|name| parent.operations.contains(name))
            && grant.constraints.are_as_strict_as(&parent.constraints)
    };
    if others.any(covers) {
        return Ok(());
    }
    Err(errors::access_denied(
        "The grant that authorizes this call allows less: use only its operations, and constraints as strict as its own.",
    ))
}
