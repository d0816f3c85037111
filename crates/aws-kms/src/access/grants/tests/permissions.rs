//! What a grant allows.

use serde_json::json;

use super::*;
use crate::access::grants::permission::is_same_principal;

#[test]
fn a_grant_allows_its_operations_to_its_grantee() {
    let app = &format!("{OTHER} role/app");
    for (grantee, operations, from, action, is_allowed) in [
        (&role(OTHER)[..], &["Encrypt"][..], &app[..], "Encrypt", true),
        (&role(OTHER), &["Encrypt"], app, "Decrypt", false),
        (&role(OTHER), &["Encrypt", "Decrypt"], app, "Decrypt", true),
        (&role(OTHER), &["Encrypt"], &format!("{OTHER} role/more"), "Encrypt", false),
        (&role(OTHER), &["Encrypt"], &format!("{OWNER} role/app"), "Encrypt", false),
        // A caller without a name has all rights of its account.
        (&role(OTHER), &["Encrypt"], OTHER, "Encrypt", true),
        (&format!("arn:aws:iam::{OTHER}:root"), &["Encrypt"], app, "Encrypt", true),
        ("dynamodb.us-west-2.amazonaws.com", &["Encrypt"], app, "Encrypt", false),
        // Earlier versions accepted ARNs of other partitions.
        (&role(OTHER).replace("arn:aws:", "arn:aws-cn:"), &["Encrypt"], app, "Encrypt", false),
    ] {
        let grant = grant(&json!({"GranteePrincipal": grantee, "Operations": operations}));
        let found = grant.allows(&caller(from), action, None);
        assert_eq!(found, is_allowed, "{grantee} {operations:?} {from} {action}");
    }
    let service = json!({"GranteeServicePrincipal": "rds.amazonaws.com", "Operations": ["Encrypt"]});
    assert!(!grant(&service).allows(&caller(OWNER), "Encrypt", None));
}

/// API reference, `GrantConstraints`.
#[test]
fn constraints_limit_what_a_grant_allows() {
    let source = "arn:aws:rds:us-east-1:111111111111:db:orders";
    let (equals, subset) = ("EncryptionContextEquals", "EncryptionContextSubset");
    let north = &[("shop", "north")][..];
    let more = &[("shop", "north"), ("job", "1")][..];
    for (constraints, action, pairs, is_allowed) in [
        (json!({equals: {"shop": "north"}}), "Decrypt", north, true),
        (json!({equals: {"shop": "north"}}), "Decrypt", more, false),
        (json!({equals: {"shop": "north"}}), "Decrypt", &[], false),
        (json!({equals: {"shop": "north"}}), "Decrypt", &[("shop", "North")], false),
        (json!({subset: {"shop": "north"}}), "Decrypt", north, true),
        (json!({subset: {"shop": "north"}}), "Decrypt", more, true),
        (json!({subset: {"shop": "north"}}), "Decrypt", &[("shop", "south"), ("job", "1")], false),
        (json!({subset: {"shop": "north"}}), "Decrypt", &[], false),
        // An empty constraint is none.
        (json!({equals: {}}), "Decrypt", north, true),
        (json!({equals: {}, subset: {"shop": "north"}}), "Decrypt", more, true),
        // These operations have no encryption context.
        (json!({equals: {"shop": "north"}}), "DescribeKey", &[], true),
        (json!({equals: {"shop": "north"}}), "RetireGrant", &[], true),
        (json!({equals: {"shop": "north"}}), "CreateGrant", &[], true),
        // The caller isn't a service that works for this resource.
        (json!({"SourceArn": source}), "Decrypt", &[], false),
        (json!({"SourceArn": source}), "DescribeKey", &[], false),
        (json!({"SourceArn": source}), "CreateGrant", &[], false),
        (json!({"SourceArn": source}), "RetireGrant", &[], true),
        (json!({"SourceArn": source, subset: {"shop": "north"}}), "Decrypt", north, false),
    ] {
        let operations = ["CreateGrant", "Decrypt", "DescribeKey", "RetireGrant"];
        let request =
            json!({"GranteePrincipal": role(OTHER), "Operations": operations, "Constraints": constraints});
        let found = grant(&request).allows(&caller(OTHER), action, Some(&context(pairs)));
        assert_eq!(found, is_allowed, "{constraints} {action} {pairs:?}");
    }
    let request = json!({"GranteePrincipal": role(OTHER), "Operations": ["Sign"], "Constraints": {}});
    assert!(grant(&request).allows(&caller(OTHER), "Sign", None));
}

/// Developer guide, "Retiring and revoking grants".
#[test]
fn the_grant_says_who_can_retire_it() {
    let third = "333333333333";
    let (app, ann) = (format!("{OTHER} role/app"), format!("{OTHER} user/ann"));
    for (request, from, can_retire) in [
        (json!({"RetiringPrincipal": role(OTHER), "Operations": ["Encrypt"]}), &app[..], true),
        (json!({"RetiringPrincipal": role(OTHER), "Operations": ["Encrypt"]}), &ann, false),
        (
            json!({"RetiringPrincipal": format!("arn:aws:iam::{OTHER}:root"), "Operations": ["Encrypt"]}),
            &ann,
            true,
        ),
        (json!({"GranteePrincipal": role(OTHER), "Operations": ["Encrypt"]}), &app, false),
        (json!({"GranteePrincipal": role(OTHER), "Operations": ["Encrypt", "RetireGrant"]}), &app, true),
        (json!({"GranteePrincipal": role(OTHER), "Operations": ["Encrypt", "RetireGrant"]}), &ann, false),
        // The accounts of the key, and of who created the grant.
        (json!({"Operations": ["Encrypt"]}), OWNER, true),
        (json!({"Operations": ["Encrypt"], "issuer": third}), OWNER, true),
        (json!({"Operations": ["Encrypt"], "issuer": third}), third, true),
        (json!({"Operations": ["Encrypt"], "issuer": third}), OTHER, false),
    ] {
        assert_eq!(grant(&request).can_be_retired_by(&caller(from)), can_retire, "{request} {from}");
    }
}

/// Developer guide, "Granting CreateGrant permission".
#[test]
fn constraints_can_only_become_stricter() {
    let (equals, subset) = ("EncryptionContextEquals", "EncryptionContextSubset");
    for (parent, child, is_as_strict) in [
        (json!({}), json!({}), true),
        (json!({}), json!({subset: {"a": "1"}}), true),
        (json!({subset: {"a": "1"}}), json!({}), false),
        (json!({subset: {"a": "1"}}), json!({subset: {"a": "1"}}), true),
        (json!({subset: {"a": "1"}}), json!({subset: {"a": "1", "b": "2"}}), true),
        (json!({subset: {"a": "1", "b": "2"}}), json!({subset: {"a": "1"}}), false),
        (json!({subset: {"a": "1"}}), json!({subset: {"a": "2"}}), false),
        (json!({subset: {"a": "1"}}), json!({equals: {"a": "1"}}), true),
        (json!({subset: {"a": "1"}}), json!({equals: {"b": "1"}}), false),
        (json!({equals: {"a": "1"}}), json!({equals: {"a": "1"}}), true),
        (json!({equals: {"a": "1"}}), json!({equals: {"a": "1", "b": "2"}}), false),
        (json!({equals: {"a": "1"}}), json!({subset: {"a": "1"}}), false),
        (json!({equals: {"a": "1"}}), json!({}), false),
    ] {
        let constraints =
            |of: &Value| grant(&json!({"Operations": ["Decrypt"], "Constraints": of})).constraints;
        let found = constraints(&child).are_as_strict_as(&constraints(&parent));
        assert_eq!(found, is_as_strict, "{child} below {parent}");
    }
}

#[test]
fn the_number_of_an_account_is_its_root() {
    let root = format!("arn:aws:iam::{OWNER}:root");
    for (one, other, is_same) in [
        (OWNER, &root[..], true),
        (&root, OWNER, true),
        (OWNER, OTHER, false),
        (&role(OWNER), &role(OWNER), true),
        (&role(OWNER), &role(OTHER), false),
        (&role(OWNER), OWNER, false),
        (&root.replace("arn:aws:", "arn:aws-cn:"), OWNER, false),
        ("rds.amazonaws.com", "rds.amazonaws.com", true),
        ("rds.amazonaws.com", "s3.amazonaws.com", false),
    ] {
        assert_eq!(is_same_principal(one, other, &caller(OWNER).region), is_same, "{one} {other}");
    }
}
