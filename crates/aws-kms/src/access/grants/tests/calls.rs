//! Calls to a KMS without clusters, which has one key.

use std::collections::BTreeSet;

use serde_json::json;
use strongroom_aws::{Protocol, Service};

use super::*;
use crate::Kms;
use crate::access::policies::default_policy;
use crate::records::{KeyRecord, Material};
use crate::state::Entry;
use crate::testing::empty_kms;

/// Returns a KMS with a symmetric key of the owner in two regions, and the key's ARN in the first.
fn kms() -> (Kms, String) {
    let kms = empty_kms();
    let now = Timestamp::from_millis(0);
    let mut properties = properties(KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt);
    properties.materials.push(Material {
        id: "1".to_owned(),
        since: Some(now),
        rotated_by: None,
        import: None,
    });
    let place = KeyPlace::for_caller(&caller(OWNER), &properties.id);
    let record = |place: KeyPlace| {
        Entry::Key(Box::new(KeyRecord {
            policy: default_policy(&place),
            place,
            created: now,
            description: String::new(),
            is_enabled: true,
            tags: BTreeMap::new(),
            deletion: None,
            transient_state: None,
        }))
    };
    let there = KeyPlace { region: "eu-west-1".parse().unwrap(), ..place.clone() };
    let mut entries = Some(vec![Entry::Properties(properties), record(place.clone()), record(there)]);
    kms.change(|_| Ok((entries.take().unwrap_or_default(), ()))).unwrap();
    (kms, place.arn())
}

/// Makes a call. Returns the name of the exception if it fails.
fn ask(kms: &Kms, from: &str, operation: &str, request: Value) -> Result<Value, &'static str> {
    let mut caller = caller(from);
    // Keys are in the region of the call.
    if request.to_string().contains(":eu-west-1:") {
        caller.region = "eu-west-1".parse().unwrap();
    }
    let operation = kms.operation(operation).unwrap();
    let answer = kms.perform(&caller, operation, request, Protocol::Json).map_err(|error| error.name)?;
    Ok(serde_json::from_slice(&answer).unwrap())
}

/// Creates a grant, and returns its id.
fn create(kms: &Kms, key: &str, request: Value) -> String {
    let mut whole = json!({"KeyId": key, "GranteePrincipal": role(OTHER), "Operations": ["Decrypt"]});
    whole.as_object_mut().unwrap().extend(request.as_object().unwrap().clone());
    text(&ask(kms, OWNER, "CreateGrant", whole).unwrap(), "GrantId")
}

fn text(answer: &Value, name: &str) -> String {
    answer[name].as_str().unwrap().to_owned()
}

/// Returns the ids of the grants in all pages of a list.
fn list(kms: &Kms, from: &str, operation: &str, request: &Value) -> Result<BTreeSet<String>, &'static str> {
    let (mut ids, mut request) = (BTreeSet::new(), request.clone());
    loop {
        let page = ask(kms, from, operation, request.clone())?;
        let grants = page["Grants"].as_array().unwrap();
        let limit = request.get("Limit").and_then(Value::as_u64).unwrap_or(50);
        assert!(grants.len() as u64 <= limit, "{page}");
        for grant in grants {
            assert!(ids.insert(text(grant, "GrantId")), "{page} repeats a grant");
        }
        if page["Truncated"] == false {
            return Ok(ids);
        }
        request["Marker"] = page["NextMarker"].clone();
    }
}

#[test]
fn a_repeated_request_with_a_name_makes_one_grant() {
    let (kms, key) = kms();
    let named = json!({"Name": "backup", "Operations": ["Decrypt", "Encrypt"]});
    let first = create(&kms, &key, named.clone());
    assert_eq!(create(&kms, &key, named), first);
    assert_eq!(
        create(&kms, &key, json!({"Name": "backup", "Operations": ["Encrypt", "Decrypt", "Encrypt"]})),
        first
    );
    let others = [
        create(&kms, &key, json!({"Name": "backup"})),
        create(&kms, &key, json!({"Name": "more", "Operations": ["Decrypt", "Encrypt"]})),
        create(&kms, &key, json!({})),
        create(&kms, &key, json!({})),
    ];
    let all = others.into_iter().chain([first]).collect::<BTreeSet<_>>();
    assert_eq!(all.len(), 5);
    assert_eq!(list(&kms, OWNER, "ListGrants", &json!({"KeyId": key})), Ok(all));
}

#[test]
fn a_dry_run_changes_nothing() {
    let (kms, key) = kms();
    let request =
        json!({"KeyId": key, "GranteePrincipal": role(OTHER), "Operations": ["Decrypt"], "Name": "a"});
    let mut dry = request.clone();
    dry["DryRun"] = true.into();
    let lists_nothing = || list(&kms, OWNER, "ListGrants", &json!({"KeyId": key})).unwrap().is_empty();
    assert_eq!(ask(&kms, OWNER, "CreateGrant", dry.clone()), Err("DryRunOperationException"));
    assert!(lists_nothing());
    let id = create(&kms, &key, json!({"Name": "a"}));
    assert_eq!(ask(&kms, OWNER, "CreateGrant", dry), Err("DryRunOperationException"));
    for operation in ["RetireGrant", "RevokeGrant"] {
        let request = json!({"KeyId": key, "GrantId": id, "DryRun": true});
        assert_eq!(ask(&kms, OWNER, operation, request), Err("DryRunOperationException"));
        let unknown = json!({"KeyId": key, "GrantId": "0", "DryRun": true});
        assert_eq!(ask(&kms, OWNER, operation, unknown), Err("NotFoundException"));
    }
    assert!(!lists_nothing());
    assert_eq!(ask(&kms, OWNER, "RevokeGrant", json!({"KeyId": key, "GrantId": id})), Ok(json!({})));
    assert!(lists_nothing());
}

#[test]
fn list_grants_applies_filters() {
    let (kms, key) = kms();
    let mine = create(&kms, &key, json!({"GranteePrincipal": OWNER, "Name": "mine"}));
    let theirs: BTreeSet<_> = (0..5).map(|_| create(&kms, &key, json!({}))).collect();
    let filtered = |more: Value| {
        let mut request = json!({"KeyId": key, "Limit": 2});
        request.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        list(&kms, OWNER, "ListGrants", &request)
    };
    let mine = BTreeSet::from([mine]);
    assert_eq!(filtered(json!({})), Ok(&theirs | &mine));
    assert_eq!(filtered(json!({"GranteePrincipal": role(OTHER)})), Ok(theirs.clone()));
    assert_eq!(filtered(json!({"GranteePrincipal": format!("arn:aws:iam::{OWNER}:root")})), Ok(mine.clone()));
    assert_eq!(filtered(json!({"GrantId": mine.first()})), Ok(mine.clone()));
    assert_eq!(
        filtered(json!({"GrantId": mine.first(), "GranteePrincipal": role(OTHER)})),
        Ok(BTreeSet::new())
    );
    assert_eq!(filtered(json!({"GrantId": "0"})), Err("NotFoundException"));
    // Only services of AWS can use this filter.
    let service = json!({"GranteeServicePrincipal": "rds.amazonaws.com"});
    assert_eq!(filtered(service), Err("AccessDeniedException"));
    let both = json!({"GranteeServicePrincipal": "rds.amazonaws.com", "GranteePrincipal": role(OTHER)});
    assert_eq!(filtered(both), Err("ValidationException"));
    let answer = ask(&kms, OWNER, "ListGrants", json!({"KeyId": key, "GrantId": mine.first()})).unwrap();
    assert_eq!(answer["Grants"].as_array().map(Vec::len), Some(1));
    let entry = &answer["Grants"][0];
    for (name, value) in [
        ("KeyId", json!(key)),
        ("Name", json!("mine")),
        ("GranteePrincipal", json!(OWNER)),
        ("IssuingAccount", json!(format!("arn:aws:iam::{OWNER}:root"))),
        ("Operations", json!(["Decrypt"])),
        ("Constraints", Value::Null),
        ("RetiringPrincipal", Value::Null),
    ] {
        assert_eq!(entry[name], value, "{name}");
    }
}

/// API reference, `ListRetirableGrants`.
#[test]
fn retirable_grants_can_be_of_other_accounts_keys() {
    let (kms, key) = kms();
    let retired_by = |key: &str, principal: &str| create(&kms, key, json!({"RetiringPrincipal": principal}));
    let by_role: BTreeSet<_> = (0..3).map(|_| retired_by(&key, &role(OTHER))).collect();
    let by_account = BTreeSet::from([retired_by(&key, &format!("arn:aws:iam::{OTHER}:root"))]);
    retired_by(&key, &role(OWNER));
    create(&kms, &key, json!({}));
    // This one is in another region.
    retired_by(&key.replace("us-east-1", "eu-west-1"), &role(OTHER));
    let retirable = |from: &str, principal: &str| {
        list(&kms, from, "ListRetirableGrants", &json!({"RetiringPrincipal": principal, "Limit": 2}))
    };
    assert_eq!(retirable(OTHER, &role(OTHER)), Ok(by_role));
    assert_eq!(retirable(OTHER, OTHER), Ok(by_account));
    assert_eq!(retirable(OWNER, &role(OTHER)), Err("AccessDeniedException"));
    assert_eq!(retirable(OWNER, "nobody"), Err("InvalidArnException"));
    assert_eq!(retirable(OWNER, &role(OWNER).replace("arn:aws:", "arn:aws-cn:")), Err("InvalidArnException"));
    for (request, expected) in [
        (json!({}), "ValidationException"),
        (json!({"RetiringServicePrincipal": "rds.amazonaws.com"}), "AccessDeniedException"),
        (
            json!({"RetiringServicePrincipal": "rds.amazonaws.com", "RetiringPrincipal": role(OWNER)}),
            "ValidationException",
        ),
    ] {
        assert_eq!(list(&kms, OWNER, "ListRetirableGrants", &request), Err(expected), "{request}");
    }
}

#[test]
fn retire_grant_accepts_token_or_ids() {
    let (kms, key) = kms();
    let app = format!("{OTHER} role/app");
    let request = json!({
        "KeyId": key, "GranteePrincipal": role(OWNER), "RetiringPrincipal": role(OTHER), "Operations": ["Decrypt"],
    });
    let made = || ask(&kms, OWNER, "CreateGrant", request.clone()).unwrap();
    let by_token = |from: &str, grant: &Value| {
        ask(&kms, from, "RetireGrant", json!({"GrantToken": grant["GrantToken"]}))
    };
    let (one, other) = (made(), made());
    assert_eq!(by_token(&app, &one), Ok(json!({})));
    assert_eq!(by_token(&app, &one), Err("NotFoundException"));
    // A grant that allows RetireGrant is about itself only.
    create(&kms, &key, json!({"GranteePrincipal": "333333333333", "Operations": ["RetireGrant"]}));
    assert_eq!(by_token("333333333333", &other), Err("AccessDeniedException"));
    assert_eq!(by_token(&format!("{OTHER} user/ann"), &other), Err("AccessDeniedException"));
    let by_id = json!({"KeyId": key, "GrantId": other["GrantId"]});
    assert_eq!(ask(&kms, &app, "RetireGrant", by_id.clone()), Ok(json!({})));
    let mut missing = by_id;
    missing["KeyId"] = key.replace("1234abcd", "00000000").into();
    assert_eq!(ask(&kms, &app, "RetireGrant", missing.clone()), Err("AccessDeniedException"));
    assert_eq!(ask(&kms, OWNER, "RetireGrant", missing), Err("NotFoundException"));
    for request in [
        json!({}),
        json!({"KeyId": key}),
        json!({"GrantId": other["GrantId"]}),
        json!({"KeyId": key, "GrantId": other["GrantId"], "GrantToken": other["GrantToken"]}),
    ] {
        assert_eq!(ask(&kms, OWNER, "RetireGrant", request.clone()), Err("ValidationException"), "{request}");
    }
    for token in ["x", "AAAA"] {
        let request = json!({"GrantToken": token});
        assert_eq!(ask(&kms, OWNER, "RetireGrant", request), Err("InvalidGrantTokenException"));
        let request = json!({
            "KeyId": key, "GranteePrincipal": role(OTHER), "Operations": ["Decrypt"], "GrantTokens": [token],
        });
        assert_eq!(ask(&kms, OTHER, "CreateGrant", request.clone()), Err("AccessDeniedException"));
        assert!(ask(&kms, OWNER, "CreateGrant", request).is_ok());
    }
}

/// Developer guide, "Granting CreateGrant permission".
#[test]
fn a_grantee_passes_on_what_one_of_its_grants_allows() {
    let (kms, key) = kms();
    let by_other = |operations: &[&str], constraints: Value| {
        let request = json!({
            "KeyId": key, "GranteePrincipal": role(OTHER), "Operations": operations, "Constraints": constraints,
        });
        ask(&kms, OTHER, "CreateGrant", request).map(drop)
    };
    let (none, north) = (json!({}), json!({"EncryptionContextSubset": {"shop": "north"}}));
    assert_eq!(by_other(&["Decrypt"], none.clone()), Err("AccessDeniedException"));
    create(&kms, &key, json!({"Operations": ["CreateGrant", "Decrypt"]}));
    create(&kms, &key, json!({"Operations": ["CreateGrant", "Encrypt"], "Constraints": north}));
    create(&kms, &key, json!({"Operations": ["GenerateDataKey"]}));
    for (operations, constraints, expected) in [
        (&["Decrypt"][..], &none, Ok(())),
        (&["CreateGrant", "Decrypt"], &north, Ok(())),
        (&["Encrypt"], &north, Ok(())),
        (&["Encrypt"], &none, Err("AccessDeniedException")),
        (&["Decrypt", "Encrypt"], &north, Err("AccessDeniedException")),
        (&["GenerateDataKey"], &none, Err("AccessDeniedException")),
    ] {
        assert_eq!(by_other(operations, constraints.clone()), expected, "{operations:?} {constraints}");
    }
    // Whom the key's policy allows it isn't limited.
    create(&kms, &key, json!({"Operations": ["GenerateDataKey"]}));
}

#[test]
fn a_key_has_at_most_50_000_grants() {
    let (kms, key) = kms();
    let id = create(&kms, &key, json!({"Name": "first"}));
    let first = kms.records.read().grants.values().next().unwrap()[&id].as_ref().clone();
    let more = (0..49_998).map(|number| Entry::Grant(Grant { id: format!("{number:064}"), ..first.clone() }));
    let mut more = Some(more.collect());
    kms.change(|_| Ok((more.take().unwrap_or_default(), ()))).unwrap();
    create(&kms, &key, json!({"Name": "last"}));
    let request =
        json!({"KeyId": key, "GranteePrincipal": role(OTHER), "Operations": ["Decrypt"], "Name": "one more"});
    assert_eq!(ask(&kms, OWNER, "CreateGrant", request), Err("LimitExceededException"));
    // This one exists.
    create(&kms, &key, json!({"Name": "last"}));
}
