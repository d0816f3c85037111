//! Who may do what: policies and grants, with the results that AWS documents.
//!
//! The keys wait for imported key material, so no call needs a cluster.

use serde_json::{Value, json};
use strongroom_aws::{Protocol, Region, Service};

use super::*;
use crate::records::{Grant, GrantConstraints};
use crate::state::Entry;
use crate::testing::{OTHER, OWNER, empty_kms};

/// Makes a call. `who` is an account, or one with a user or a role, such as `111111111111:user/ann`.
fn call(kms: &Kms, who: &str, operation: &str, input: Value) -> Result<Value, Exception> {
    let (account, identity) =
        who.split_once(':').map_or((who, None), |(account, name)| (account, Some(name)));
    let mut caller = Caller::new(account.parse().unwrap(), "us-east-1".parse().unwrap(), "");
    caller.identity = identity.map(|name| name.to_owned().try_into().unwrap());
    let answer = kms.perform(&caller, kms.operation(operation).unwrap(), input, Protocol::Json)?;
    Ok(serde_json::from_slice(&answer).unwrap_or_default())
}

fn policy(statements: &[Value]) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

fn statement(effect: &str, who: &str, action: &str, condition: Value) -> Value {
    json!({"Effect": effect, "Principal": {"AWS": who}, "Action": format!("kms:{action}"), "Resource": "*", "Condition": condition})
}

/// Creates a key that its account can use, as far as `more` doesn't deny it.
fn key(kms: &Kms, more: &[Value]) -> String {
    let own = statement("Allow", OWNER, "*", json!({}));
    let request = json!({"Origin": "EXTERNAL", "Policy": policy(&[&[own], more].concat())});
    let answer = call(kms, OWNER, "CreateKey", request).unwrap();
    answer["KeyMetadata"]["Arn"].as_str().unwrap().to_owned()
}

/// Returns the reason why a call was denied, or nothing if it was allowed.
fn denial(result: Result<Value, Exception>) -> &'static str {
    let Err(error) = result else { return "" };
    let reasons = [
        "with an explicit deny in a resource-based policy",
        "because no resource-based policy allows",
        "because the resource does not exist in this Region",
    ];
    match reasons.into_iter().find(|reason| error.message.contains(reason)) {
        Some(reason) if error.name == "AccessDeniedException" => reason,
        _ => "",
    }
}

const EXPLICIT: &str = "with an explicit deny in a resource-based policy";
const NOBODY: &str = "because no resource-based policy allows";
const FOREIGN: &str = "because the resource does not exist in this Region";

#[test]
fn conditions_decide_as_aws_documents() {
    let kms = empty_kms();
    let no_context = json!({"Null": {"kms:EncryptionContextKeys": "true"}});
    let context = json!({"Null": {"kms:EncryptionContextKeys": false}});
    let stage = json!({"StringEquals": {"kms:EncryptionContext:Stage": "Restricted"}});
    let window = json!({"NumericLessThan": {"kms:ScheduleKeyDeletionPendingWindowInDays": "30"}});
    let encrypt = |context: Value| ("Encrypt", json!({"Plaintext": "eA==", "EncryptionContext": context}));
    let delete = |days: Value| ("ScheduleKeyDeletion", json!({"PendingWindowInDays": days}));
    for (statement, who, (operation, mut input), reason) in [
        (statement("Deny", "*", "Encrypt", no_context.clone()), OWNER, encrypt(json!({})), EXPLICIT),
        (statement("Deny", "*", "Encrypt", no_context), OWNER, encrypt(json!({"a": "b"})), ""),
        (statement("Allow", OTHER, "Encrypt", context.clone()), OTHER, encrypt(json!({})), FOREIGN),
        (statement("Allow", OTHER, "Encrypt", context), OTHER, encrypt(json!({"a": "b"})), ""),
        (
            statement("Deny", "*", "Encrypt", stage.clone()),
            OWNER,
            encrypt(json!({"STAGE": "Restricted"})),
            EXPLICIT,
        ),
        (statement("Deny", "*", "Encrypt", stage), OWNER, encrypt(json!({"Stage": "restricted"})), ""),
        (statement("Deny", "*", "ScheduleKeyDeletion", window.clone()), OWNER, delete(json!(7)), EXPLICIT),
        (statement("Deny", "*", "ScheduleKeyDeletion", window), OWNER, delete(json!(null)), ""),
    ] {
        input["KeyId"] = key(&kms, std::slice::from_ref(&statement)).into();
        assert_eq!(denial(call(&kms, who, operation, input.clone())), reason, "{statement} {input}");
    }
}

#[test]
fn each_denial_names_its_cause() {
    let kms = empty_kms();
    let other = statement("Allow", OTHER, "*", json!({}));
    let denied = statement("Deny", OTHER, "DescribeKey", json!({}));
    let (open, closed) = (key(&kms, std::slice::from_ref(&other)), key(&kms, &[other.clone(), denied]));
    let ann = "arn:aws:iam::111111111111:user/ann";
    let policy = policy(&[statement("Allow", ann, "*", json!({}))]);
    let request = json!({"Origin": "EXTERNAL", "Policy": policy});
    let anns = call(&kms, "111111111111:user/ann", "CreateKey", request).unwrap();
    let anns = anns["KeyMetadata"]["Arn"].as_str().unwrap().to_owned();
    for (who, operation, key, reason) in [
        (OTHER, "DescribeKey", &open, ""),
        (OTHER, "DescribeKey", &closed, FOREIGN),
        // Other accounts can't manage a key, whatever its policy allows.
        (OTHER, "DisableKey", &open, FOREIGN),
        ("111111111111:user/bob", "DescribeKey", &anns, NOBODY),
        ("111111111111:user/ann", "DescribeKey", &anns, ""),
        (OWNER, "DescribeKey", &anns, ""),
    ] {
        let result = call(&kms, who, operation, json!({"KeyId": key}));
        assert_eq!(denial(result), reason, "{who} {operation}");
    }
    let missing = open.replace(open.rsplit('/').next().unwrap(), "00000000-0000-0000-0000-000000000000");
    assert_eq!(denial(call(&kms, OTHER, "DescribeKey", json!({"KeyId": missing}))), FOREIGN);
    let error = call(&kms, OWNER, "DescribeKey", json!({"KeyId": missing})).unwrap_err();
    assert_eq!(error.name, "NotFoundException");
}

#[test]
fn a_grant_allows_what_the_policy_leaves_open() {
    let kms = empty_kms();
    let key = key(&kms, &[statement("Deny", OTHER, "GetPublicKey", json!({}))]);
    let ask = |operation: &str| denial(call(&kms, OTHER, operation, json!({"KeyId": key})));
    assert_eq!(ask("DescribeKey"), FOREIGN);
    let region: Region = "us-east-1".parse().unwrap();
    let grant = Grant {
        id: "grant".to_owned(),
        key: KeyPlace::new(&OWNER.parse().unwrap(), &region, key.rsplit('/').next().unwrap()),
        created: Timestamp::now(),
        name: None,
        grantee: Some(OTHER.to_owned()),
        retiring: None,
        grantee_service: None,
        retiring_service: None,
        issuer: OWNER.parse().unwrap(),
        operations: ["DescribeKey", "GetPublicKey"].map(str::to_owned).into(),
        constraints: GrantConstraints::default(),
    };
    kms.change(|_| Ok((vec![Entry::Grant(grant.clone())], ()))).unwrap();
    assert_eq!((ask("DescribeKey"), ask("GetPublicKey"), ask("ListGrants")), ("", FOREIGN, FOREIGN));
}

#[test]
fn a_new_policy_must_let_its_caller_change_it_again() {
    let kms = empty_kms();
    let only = |condition: Value| policy(&[statement("Allow", "*", "*", condition)]);
    for (condition, is_accepted) in [
        (json!({"StringEquals": {"kms:CallerAccount": OWNER}}), true),
        (json!({"StringEquals": {"kms:CallerAccount": OTHER}}), false),
        (json!({"ArnLike": {"aws:PrincipalArn": "arn:aws:iam::111111111111:*"}}), true),
        (json!({"StringEquals": {"kms:KeyOrigin": "EXTERNAL"}}), true),
        (json!({"StringEquals": {"kms:PolicyName": "default"}}), true),
        (json!({"Null": {"kms:BypassPolicyLockoutSafetyCheck": true}}), true),
        (json!({"StringEquals": {"kms:ViaService": "s3.us-east-1.amazonaws.com"}}), false),
    ] {
        let request = json!({"Origin": "EXTERNAL", "Policy": only(condition.clone())});
        let result = call(&kms, OWNER, "CreateKey", request);
        assert_eq!(result.is_ok(), is_accepted, "{condition}");
        let key = key(&kms, &[]);
        let request = json!({"KeyId": key, "Policy": only(condition.clone())});
        let result = call(&kms, OWNER, "PutKeyPolicy", request.clone());
        assert_eq!(result.is_ok(), is_accepted, "{condition}");
        if let Err(error) = result {
            assert!(
                error.name == "MalformedPolicyDocumentException" && error.message.contains("in the future")
            );
            let mut request = request;
            request["BypassPolicyLockoutSafetyCheck"] = true.into();
            call(&kms, OWNER, "PutKeyPolicy", request).unwrap();
        }
    }
}

#[test]
fn conditions_that_key_policies_cannot_have_are_refused() {
    let kms = empty_kms();
    let key = key(&kms, &[]);
    let own = statement("Allow", OWNER, "*", json!({}));
    for (condition, why) in [
        (
            json!({"StringEquals": {"aws:ResourceTag/Team": "a"}}),
            "not permitted in a key policy: aws:ResourceTag/Team",
        ),
        (json!({"StringEquals": {"kms:ResourceTag/Team": "a"}}), "not permitted in a key policy"),
        (json!({"StringEquals": {"kms:ResourceAliases": "alias/a"}}), "not permitted in a key policy"),
        (json!({"ForAllValues:StringEquals": {"kms:EncryptionContext:a": "b"}}), "OverlyPermissiveCondition"),
        (json!({"ForAllValues:StringEquals": {"aws:RequestTag/a": "b"}}), "OverlyPermissiveCondition"),
        (json!({"ForAllValues:StringEquals": {"kms:EncryptionContextKeys": "b"}}), ""),
        (json!({"ForAnyValue:StringEquals": {"aws:RequestTag/a": "b"}}), ""),
        (json!({"StringEquals": {"kms:KeySpecs": "RSA_2048"}}), ""),
    ] {
        let policy = policy(&[own.clone(), statement("Deny", "*", "Sign", condition)]);
        let message = match call(&kms, OWNER, "PutKeyPolicy", json!({"KeyId": key, "Policy": policy})) {
            Ok(_) => String::new(),
            Err(error) => error.message,
        };
        assert!(message.contains(why) && message.is_empty() == why.is_empty(), "{why}: {message}");
    }
}

/// AWS IAM User Guide, "AWS JSON policy elements: Principal": each must exist, and accounts of other
/// partitions don't exist here.
#[test]
fn principals_of_other_partitions_are_refused_and_never_match() {
    let kms = empty_kms();
    let own = statement("Allow", OWNER, "*", json!({}));
    let policy_for = |arn: &str| policy(&[own.clone(), statement("Allow", arn, "DescribeKey", json!({}))]);
    let (near, far) = ("arn:aws:iam::222222222222:root", "arn:aws-cn:iam::222222222222:root");
    let key = key(&kms, &[]);
    for is_bypassed in [false, true] {
        for (operation, mut request) in
            [("CreateKey", json!({"Origin": "EXTERNAL"})), ("PutKeyPolicy", json!({"KeyId": key}))]
        {
            request["BypassPolicyLockoutSafetyCheck"] = is_bypassed.into();
            request["Policy"] = policy_for(far).into();
            let error = call(&kms, OWNER, operation, request.clone()).unwrap_err();
            assert_eq!(error.name, "MalformedPolicyDocumentException");
            let sentence = "contains a statement with one or more invalid principals";
            assert!(error.message.contains(sentence) && error.message.contains(far), "{}", error.message);
            request["Policy"] = policy_for(near).into();
            call(&kms, OWNER, operation, request).unwrap();
        }
    }
    assert_eq!(denial(call(&kms, OTHER, "DescribeKey", json!({"KeyId": key}))), "");
    // Earlier versions stored such policies.
    kms.change(|state| {
        let mut record =
            state.keys.values().find(|found| found.record.place.arn() == key).unwrap().record.clone();
        record.policy = policy_for(far);
        Ok((vec![Entry::Key(Box::new(record))], ()))
    })
    .unwrap();
    assert_eq!(denial(call(&kms, OTHER, "DescribeKey", json!({"KeyId": key}))), FOREIGN);
    call(&kms, OWNER, "DescribeKey", json!({"KeyId": key})).unwrap();
}

#[test]
fn a_policy_has_at_most_32_kilobytes() {
    let kms = empty_kms();
    let key = key(&kms, &[]);
    let own = policy(&[statement("Allow", OWNER, "*", json!({}))]);
    for (len, name) in [(32_768, ""), (32_769, "LimitExceededException")] {
        let policy = format!("{own:len$}");
        let result = call(&kms, OWNER, "PutKeyPolicy", json!({"KeyId": key, "Policy": policy}));
        assert_eq!(result.err().map_or("", |error| error.name), name, "{len}");
    }
}

#[test]
fn put_key_policy_refuses_aws_ram() {
    let kms = empty_kms();
    let key = key(&kms, &[]);
    let request = |name: &str| json!({"KeyId": key, "PolicyName": name, "Policy": policy(&[statement("Allow", OWNER, "*", json!({}))])});
    let error = call(&kms, OWNER, "PutKeyPolicy", request("AWS_RAM")).unwrap_err();
    assert_eq!(
        (error.name, error.message.as_str()),
        ("ValidationException", "The AWS_RAM policy can only be managed by the RAM service")
    );
    call(&kms, OWNER, "PutKeyPolicy", request("default")).unwrap();
    let names = call(&kms, OWNER, "ListKeyPolicies", json!({"KeyId": key})).unwrap();
    assert_eq!(names["PolicyNames"], json!(["default"]));
    let error =
        call(&kms, OWNER, "GetKeyPolicy", json!({"KeyId": key, "PolicyName": "AWS_RAM"})).unwrap_err();
    assert_eq!(error.name, "NotFoundException");
}

#[test]
fn a_policy_can_deny_calls_by_an_alias() {
    let kms = empty_kms();
    let by_alias = json!({"StringEquals": {"kms:RequestAlias": "alias/a"}});
    let key = key(&kms, &[statement("Deny", "*", "DescribeKey", by_alias)]);
    call(&kms, OWNER, "CreateAlias", json!({"AliasName": "alias/a", "TargetKeyId": key})).unwrap();
    for (name, reason) in [("alias/a", EXPLICIT), (&key, "")] {
        assert_eq!(denial(call(&kms, OWNER, "DescribeKey", json!({"KeyId": name}))), reason, "{name}");
    }
}

#[test]
fn a_key_in_the_wrong_state_is_named() {
    let kms = empty_kms();
    let key = key(&kms, &[]);
    let error = call(&kms, OWNER, "Encrypt", json!({"KeyId": key, "Plaintext": "eA=="})).unwrap_err();
    assert!(error.name == "KMSInvalidStateException" && error.message.contains(&key), "{}", error.message);
}

#[test]
fn alias_is_parsed_from_key_id() {
    for (name, alias) in [
        ("alias/a", Some("alias/a")),
        ("alias/my-alias/a", Some("alias/my-alias/a")),
        ("arn:aws:kms:us-east-1:111111111111:alias/my-alias/a", Some("alias/my-alias/a")),
        ("arn:aws:kms:us-east-1:111111111111:key/alias/a", None),
        ("1234abcd-12ab-34cd-56ef-1234567890ab", None),
    ] {
        assert_eq!(alias_in(name), alias, "{name}");
    }
}
