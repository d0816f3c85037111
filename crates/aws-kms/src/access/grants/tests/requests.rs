//! What a request for a grant may say.

use serde_json::json;

use super::*;
use crate::access::grants::CreateGrantInput;
use crate::access::grants::rules::{GRANT_OPERATIONS, check_request};

/// Returns the name and the message of the exception for a request, or two empty texts.
fn violation(request: &Value, spec: KeySpec, usage: KeyUsage) -> (&'static str, String) {
    let mut whole = json!({"KeyId": "x", "Operations": ["DescribeKey"]});
    whole.as_object_mut().unwrap().extend(request.as_object().unwrap().clone());
    let input: CreateGrantInput = serde_json::from_value(whole).unwrap();
    check_request(&input, &caller(OWNER).region, &properties(spec, usage))
        .map_or_else(|error| (error.name, error.message), |()| ("", String::new()))
}

/// API reference, `CreateGrant`.
#[test]
fn a_grant_has_one_grantee_and_at_most_one_retirer() {
    let (role, service) = (role(OWNER), "rds.amazonaws.com");
    let source = json!({"SourceArn": "arn:aws:rds:us-east-1:111111111111:db:orders"});
    let for_service = |more: Value| {
        let mut request = json!({"GranteeServicePrincipal": service, "Constraints": source});
        request.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        request
    };
    for (request, part) in [
        (json!({"GranteePrincipal": role}), ""),
        (json!({"GranteePrincipal": OWNER}), ""),
        (json!({}), "either GranteePrincipal"),
        (json!({"GranteePrincipal": role, "GranteeServicePrincipal": service}), "either GranteePrincipal"),
        (json!({"GranteePrincipal": role, "RetiringPrincipal": role}), ""),
        (json!({"GranteePrincipal": role, "RetiringServicePrincipal": service}), ""),
        (
            json!({"GranteePrincipal": role, "RetiringPrincipal": role, "RetiringServicePrincipal": service}),
            "either RetiringPrincipal",
        ),
        (for_service(json!({"RetiringPrincipal": role})), ""),
        (for_service(json!({"RetiringServicePrincipal": service})), ""),
        (for_service(json!({})), "needs the constraint SourceArn"),
        (
            for_service(json!({"RetiringPrincipal": role, "Constraints": {}})),
            "needs the constraint SourceArn",
        ),
    ] {
        let (name, message) = violation(&request, KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt);
        let expected = if part.is_empty() { "" } else { "ValidationException" };
        assert!(name == expected && message.contains(part), "{request}: {name} {message}");
    }
}

#[test]
fn principals_are_accounts_users_roles_and_services() {
    for (name, is_principal) in [
        ("arn:aws:iam::111111111111:user/ann", true),
        ("arn:aws:sts::111111111111:assumed-role/app/session", true),
        // Terraform's own tests create such grants on AWS.
        ("dynamodb.us-west-1.amazonaws.com", true),
        // The key is in us-east-1.
        ("arn:aws-cn:iam::111111111111:user/ann", false),
        ("*", false),
        ("sns.example.com", false),
        ("arn:aws:s3:::bucket.amazonaws.com", false),
        ("role/app.amazonaws.com", false),
        ("arn:aws:iam::111111111111:group/staff", false),
    ] {
        for request in [
            json!({"GranteePrincipal": name}),
            json!({"GranteePrincipal": role(OWNER), "RetiringPrincipal": name}),
        ] {
            let (violation, _) = violation(&request, KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt);
            assert_eq!(violation, if is_principal { "" } else { "InvalidArnException" }, "{request}");
        }
    }
}

#[test]
fn a_grant_has_one_constraint_on_the_context() {
    let pairs = |count: usize| (0..count).map(|n| (n.to_string(), json!("x"))).collect::<Value>();
    let (equals, subset) = ("EncryptionContextEquals", "EncryptionContextSubset");
    for (constraints, part) in [
        (json!({equals: pairs(8)}), ""),
        (json!({subset: pairs(8)}), ""),
        (json!({equals: pairs(9)}), "at most 8"),
        (json!({subset: pairs(9)}), "at most 8"),
        (json!({equals: {"a": "é".repeat(384)}}), ""),
        (json!({equals: {"a": "é".repeat(385)}}), "at most 384"),
        (json!({equals: {"a": "1"}, subset: {"a": "1"}}), "More than one constraint"),
        // Terraform sends both, and an empty one for that which isn't used.
        (json!({equals: {"a": "1"}, subset: {}}), ""),
        (json!({equals: {}, subset: {"a": "1"}}), ""),
        (json!({equals: {}, subset: {}}), ""),
    ] {
        let request = json!({"GranteePrincipal": role(OWNER), "Constraints": constraints});
        let (name, message) = violation(&request, KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt);
        let expected = if part.is_empty() { "" } else { "ValidationException" };
        assert!(name == expected && message.contains(part), "{request}: {name} {message}");
        // Other keys have no encryption context.
        let (_, message) = violation(&request, KeySpec::Rsa2048, KeyUsage::EncryptDecrypt);
        let is_empty = constraints == json!({equals: {}, subset: {}});
        assert_eq!(message.is_empty(), is_empty, "{request}: {message}");
    }
    let source = json!({"SourceArn": "arn:aws:rds:us-east-1:111111111111:db:orders"});
    let request = json!({"GranteePrincipal": role(OWNER), "Constraints": source});
    assert_eq!(violation(&request, KeySpec::Rsa2048, KeyUsage::SignVerify).0, "");
}

/// Developer guide, "Grant operations" and "Key type reference".
#[test]
fn a_grant_has_operations_that_the_key_supports() {
    let (spec, usage) = (KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt);
    let own: [(KeySpec, KeyUsage, &[&str]); 7] = [
        (
            spec,
            usage,
            &[
                "Decrypt",
                "Encrypt",
                "GenerateDataKey",
                "GenerateDataKeyWithoutPlaintext",
                "ReEncryptFrom",
                "ReEncryptTo",
                "GenerateDataKeyPair",
                "GenerateDataKeyPairWithoutPlaintext",
            ],
        ),
        (KeySpec::Rsa2048, usage, &["Decrypt", "Encrypt", "ReEncryptFrom", "ReEncryptTo", "GetPublicKey"]),
        (KeySpec::Rsa2048, KeyUsage::SignVerify, &["Sign", "Verify", "GetPublicKey"]),
        (KeySpec::MlDsa44, KeyUsage::SignVerify, &["Sign", "Verify", "GetPublicKey"]),
        (KeySpec::Hmac256, KeyUsage::GenerateVerifyMac, &["GenerateMac", "VerifyMac"]),
        (KeySpec::P256, KeyUsage::KeyAgreement, &["GetPublicKey", "DeriveSharedSecret"]),
        (
            KeySpec::MlKem512,
            KeyUsage::EncapsulateDecapsulate,
            &["GetPublicKey", "Encapsulate", "Decapsulate"],
        ),
    ];
    for (spec, usage, own) in own {
        for operation in GRANT_OPERATIONS {
            let request = json!({"GranteePrincipal": role(OWNER), "Operations": ["DescribeKey", operation]});
            let is_for_all = ["CreateGrant", "RetireGrant", "DescribeKey"].contains(operation);
            let expected = if is_for_all || own.contains(operation) { "" } else { "ValidationError" };
            assert_eq!(violation(&request, spec, usage).0, expected, "{spec} {usage} {operation}");
        }
    }
    for (operations, expected) in [
        (&["CreateGrant"][..], "ValidationException"),
        (&["CreateGrant", "CreateGrant"], "ValidationException"),
        (&["CreateGrant", "Decrypt"], ""),
        (&["RetireGrant"], ""),
    ] {
        let request = json!({"GranteePrincipal": role(OWNER), "Operations": operations});
        assert_eq!(violation(&request, spec, usage).0, expected, "{operations:?}");
    }
}
