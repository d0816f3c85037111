//! Validates the principals, constraints and operations of a new grant.

use strongroom_aws::policy::Principal;
use strongroom_aws::{AccountId, Caller, Exception, Region, quoted};

use super::CreateGrantInput;
use crate::errors;
use crate::keys::specs::{KeySpec, KeyUsage};
use crate::records::{Grant, GrantConstraints, SharedProperties};

/// The operations that a grant can allow.
pub(crate) const GRANT_OPERATIONS: &[&str] = &[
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

/// The maximum number of encryption context pairs in a constraint.
const MAX_CONSTRAINT_PAIRS: usize = 8;
/// The maximum length of a value in a constraint, in characters.
const MAX_CONSTRAINT_VALUE_LEN: usize = 384;

/// Validates a `CreateGrant` request for a key in `region`.
pub(super) fn check_request(
    input: &CreateGrantInput,
    region: &Region,
    properties: &SharedProperties,
) -> Result<(), Exception> {
    check_principals(input, region)?;
    check_constraints(&input.constraints, properties)?;
    check_operations(&input.operations, properties)
}

fn check_principals(input: &CreateGrantInput, region: &Region) -> Result<(), Exception> {
    let is_for_service = input.grantee_service_principal.is_some();
    if input.grantee_principal.is_some() == is_for_service {
        return Err(errors::validation("Give either GranteePrincipal or GranteeServicePrincipal."));
    }
    if input.retiring_principal.is_some() && input.retiring_service_principal.is_some() {
        return Err(errors::validation(
            "Give either RetiringPrincipal or RetiringServicePrincipal, not both.",
        ));
    }

    let has_retiring_principal =
        input.retiring_principal.is_some() || input.retiring_service_principal.is_some();
    if is_for_service && (input.constraints.source_arn.is_none() || !has_retiring_principal) {
        return Err(errors::validation(
            "A grant with GranteeServicePrincipal needs the constraint SourceArn, and RetiringPrincipal or \
             RetiringServicePrincipal.",
        ));
    }

    for name in [&input.grantee_principal, &input.retiring_principal].into_iter().flatten() {
        // A service has no account. For any other principal, `principal_account` validates the name.
        if !is_service_name(name) {
            principal_account(name, region)?;
        }
    }
    Ok(())
}

/// Returns whether `name` is the name of an AWS service, such as `dynamodb.us-west-2.amazonaws.com`.
fn is_service_name(name: &str) -> bool {
    name.ends_with(".amazonaws.com") && !name.contains([':', '/'])
}

/// Returns the account of a principal. Fails unless `name` is an account, a user or a role in the partition
/// of `region`.
pub(super) fn principal_account(name: &str, region: &Region) -> Result<AccountId, Exception> {
    let principal = Principal::read(name, region);
    if let Some(violation) = principal.as_ref().and_then(|principal| principal.violation(region)) {
        return Err(errors::invalid_arn(format!("{violation}.")));
    }

    principal.as_ref().and_then(Principal::account).cloned().ok_or_else(|| {
        errors::invalid_arn(format!("{} isn't the ARN of an account, a user or a role.", quoted(name)))
    })
}

fn check_constraints(constraints: &GrantConstraints, properties: &SharedProperties) -> Result<(), Exception> {
    let pairs = match (&constraints.encryption_context_equals, &constraints.encryption_context_subset) {
        (None, None) => return Ok(()),
        (Some(pairs), None) | (None, Some(pairs)) => pairs,
        (Some(_), Some(_)) => {
            return Err(errors::validation(
                "More than one constraint supplied: give EncryptionContextEquals or EncryptionContextSubset.",
            ));
        }
    };

    if properties.spec != KeySpec::SymmetricDefault {
        return Err(errors::validation(
            "Constraints on the encryption context are for symmetric encryption keys only.",
        ));
    }

    if pairs.len() > MAX_CONSTRAINT_PAIRS {
        return Err(errors::validation(format!("A constraint has at most {MAX_CONSTRAINT_PAIRS} pairs.")));
    }
    if pairs.values().any(|value| value.chars().count() > MAX_CONSTRAINT_VALUE_LEN) {
        return Err(errors::validation(format!(
            "A value in a constraint has at most {MAX_CONSTRAINT_VALUE_LEN} characters."
        )));
    }
    Ok(())
}

fn check_operations(operations: &[String], properties: &SharedProperties) -> Result<(), Exception> {
    if operations.iter().all(|operation| operation == "CreateGrant") {
        return Err(errors::validation(
            "Grants must not contain only the CreateGrant operation. Add what its grants may allow.",
        ));
    }

    if let Some(operation) = operations.iter().find(|operation| !key_supports(properties, operation)) {
        let message = format!(
            "Keys with key spec {} and key usage {} don't support the operation {operation}.",
            properties.spec, properties.usage
        );
        // This exception is deliberately `ValidationError`, not the usual `ValidationException`.
        return Err(Exception::new(400, "ValidationError", message));
    }
    Ok(())
}

/// Returns whether a key supports `operation`, which must be one of [`GRANT_OPERATIONS`].
fn key_supports(properties: &SharedProperties, operation: &str) -> bool {
    match operation {
        "CreateGrant" | "DescribeKey" | "RetireGrant" => true,
        "GetPublicKey" => properties.spec.is_asymmetric(),
        "GenerateDataKey"
        | "GenerateDataKeyPair"
        | "GenerateDataKeyPairWithoutPlaintext"
        | "GenerateDataKeyWithoutPlaintext" => properties.spec == KeySpec::SymmetricDefault,
        "Sign" | "Verify" => properties.usage == KeyUsage::SignVerify,
        "GenerateMac" | "VerifyMac" => properties.usage == KeyUsage::GenerateVerifyMac,
        "DeriveSharedSecret" => properties.usage == KeyUsage::KeyAgreement,
        "Encapsulate" | "Decapsulate" => properties.usage == KeyUsage::EncapsulateDecapsulate,
        _ => properties.usage == KeyUsage::EncryptDecrypt,
    }
}

/// Checks that one of the `existing` grants is a parent of `new`. A parent allows the caller to create
/// grants, and also allows everything that `new` allows.
pub(super) fn check_delegation<'a>(
    caller: &Caller,
    mut existing: impl Iterator<Item = &'a Grant>,
    new: &Grant,
) -> Result<(), Exception> {
    let has_parent = existing.any(|parent| {
        parent.allows(caller, "CreateGrant", None)
            && new.operations.iter().all(|operation| parent.operations.contains(operation))
            && new.constraints.are_as_strict_as(&parent.constraints)
    });
    if has_parent {
        return Ok(());
    }

    Err(errors::access_denied(
        "The grant that authorizes this call allows less: use only its operations, and constraints as strict \
         as its own.",
    ))
}
