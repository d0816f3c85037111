//! The expected records are as in the developer guide's examples
//! (<https://docs.aws.amazon.com/kms/latest/developerguide/understanding-kms-entries.html>).

use serde_json::{Value, json};
use strongroom_aws::trail::request_parameters;
use strongroom_aws::{Caller, Exception, Member, Operation, Timestamp};

use super::FinishedCall;
use super::format::{call_event, replica_event, service_event};
use crate::call::EventDetails;
use crate::model;
use crate::records::KeyPlace;

const KEY: &str = "mrk-1234abcd12ab34cd56ef1234567890ab";

fn arn(region: &str) -> String {
    format!("arn:aws:kms:{region}:111122223333:key/{KEY}")
}

/// Returns the record of a call about [`KEY`].
fn record(
    name: &'static str,
    input: &'static [Member],
    changes: bool,
    request: &Value,
    outcome: Result<&Value, &Exception>,
) -> Value {
    let mut caller = Caller::new("111122223333".parse().unwrap(), "us-west-2".parse().unwrap(), "request");
    caller.identity = Some("user/Alice".to_owned().try_into().unwrap());
    let details = EventDetails { keys: vec![KeyPlace::for_caller(&caller, KEY)], ..EventDetails::default() };
    let request = request_parameters(input, request);
    let now = Timestamp::from_millis(1_605_666_558_000);
    call_event(
        FinishedCall {
            caller: &caller,
            operation: Operation { name, input, changes },
            now,
            request,
            details,
            outcome,
        },
        "event",
    )
}

#[test]
#[expect(clippy::too_many_lines, reason = "a flat table of cases")]
fn records_have_defaults_but_no_secrets() {
    let aes = "SYMMETRIC_DEFAULT";
    let new_key = |spec: &str, usage: Value| {
        let mut all = json!({
            "bypassPolicyLockoutSafetyCheck": false, "customerMasterKeySpec": spec, "description": "", "keySpec": spec,
            "keyUsage": usage, "multiRegion": false, "origin": "AWS_KMS", "tags": [],
        });
        all.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        all
    };
    for (name, input, request, expected) in [
        (
            "Encrypt",
            model::ENCRYPT,
            json!({"KeyId": KEY, "Plaintext": "eA==", "EncryptionContext": {"Shop": "North"}}),
            json!({"keyId": KEY, "encryptionAlgorithm": aes, "encryptionContext": {"Shop": "North"}}),
        ),
        ("Decrypt", model::DECRYPT, json!({"CiphertextBlob": "eA=="}), json!({"encryptionAlgorithm": aes})),
        (
            "Decrypt",
            model::DECRYPT,
            json!({"KeyId": KEY, "EncryptionAlgorithm": "RSAES_OAEP_SHA_256", "GrantTokens": ["token"]}),
            json!({"keyId": KEY, "encryptionAlgorithm": "RSAES_OAEP_SHA_256"}),
        ),
        (
            "ReEncrypt",
            model::RE_ENCRYPT,
            json!({"DestinationKeyId": KEY, "DestinationEncryptionAlgorithm": "RSAES_OAEP_SHA_1"}),
            json!({
                "destinationKeyId": KEY, "destinationEncryptionAlgorithm": "RSAES_OAEP_SHA_1", "sourceEncryptionAlgorithm": aes,
            }),
        ),
        (
            "Sign",
            model::SIGN,
            json!({"KeyId": KEY, "SigningAlgorithm": "ECDSA_SHA_256"}),
            json!({"keyId": KEY, "messageType": "RAW", "signingAlgorithm": "ECDSA_SHA_256"}),
        ),
        ("CreateKey", model::CREATE_KEY, json!({}), new_key(aes, json!("ENCRYPT_DECRYPT"))),
        (
            "CreateKey",
            model::CREATE_KEY,
            json!({"CustomerMasterKeySpec": "RSA_2048"}),
            new_key("RSA_2048", Value::Null),
        ),
        ("CreateKey", model::CREATE_KEY, json!({"KeySpec": "HMAC_256"}), new_key("HMAC_256", Value::Null)),
        ("RetireGrant", model::RETIRE_GRANT, json!({"GrantToken": "token"}), Value::Null),
        (
            "CreateCustomKeyStore",
            model::CREATE_CUSTOM_KEY_STORE,
            json!({
                "CustomKeyStoreName": "Example", "CloudHsmClusterId": "cluster-1a23b4cdefg", "TrustAnchorCertificate": "PEM",
                "KeyStorePassword": "password",
            }),
            json!({"customKeyStoreName": "Example", "clusterId": "cluster-1a23b4cdefg"}),
        ),
        (
            "ImportKeyMaterial",
            model::IMPORT_KEY_MATERIAL,
            json!({"KeyId": KEY, "ValidTo": 1_609_531_200}),
            json!({"keyId": KEY, "validTo": "Jan 1, 2021, 8:00:00 PM"}),
        ),
    ] {
        let record = record(name, input, false, &request, Ok(&json!({"Plaintext": "eA=="})));
        assert_eq!(record["requestParameters"], expected, "{name}");
        assert_eq!(record["responseElements"], Value::Null, "{name}");
    }
}

#[test]
fn records_of_changes_have_the_answer() {
    let request = json!({"KeyId": KEY, "GranteePrincipal": "111122223333", "Operations": ["Encrypt"]});
    let grant = json!({"GrantId": "f020", "GrantToken": "token"});
    let made = record("CreateGrant", model::CREATE_GRANT, true, &request, Ok(&grant));
    assert_eq!(made["responseElements"], json!({"grantId": "f020"}));
    let key = json!({"accountId": "111122223333", "type": "AWS::KMS::Key", "ARN": arn("us-west-2")});
    assert_eq!(made["resources"], json!([key]));
    assert!(made.get("errorCode").is_none() && made["userIdentity"]["userName"] == "Alice", "{made}");

    let alias = json!({"AliasName": "alias/ExampleAlias", "TargetKeyId": KEY});
    let made = record("CreateAlias", model::ALIAS_AND_KEY, true, &alias, Ok(&json!({})));
    let alias = "arn:aws:kms:us-west-2:111122223333:alias/ExampleAlias";
    let alias = json!({"accountId": "111122223333", "type": "AWS::KMS::Alias", "ARN": alias});
    assert_eq!((&made["responseElements"], &made["resources"]), (&Value::Null, &json!([key, alias])));

    for (seconds, text) in [
        (0.0, "Jan 1, 1970, 12:00:00 AM"),
        (1_605_662_958.5, "Nov 18, 2020, 1:29:18 AM"),
        (1_660_132_800.0, "Aug 10, 2022, 12:00:00 PM"),
        (1_660_171_107.0, "Aug 10, 2022, 10:38:27 PM"),
    ] {
        let answer = json!({"KeyMetadata": {"AWSAccountId": "111122223333", "CreationDate": seconds}});
        let made = record("CreateKey", model::CREATE_KEY, true, &json!({}), Ok(&answer));
        let expected = json!({"keyMetadata": {"aWSAccountId": "111122223333", "creationDate": text}});
        assert_eq!(made["responseElements"], expected);
    }
    let error = Exception::new(400, "DisabledException", "why");
    let failed = record("CreateGrant", model::CREATE_GRANT, true, &request, Err(&error));
    assert!(failed["errorCode"] == "DisabledException" && failed["errorMessage"] == "why", "{failed}");
}

#[test]
fn a_change_in_another_region_has_a_record_there() {
    let request = json!({"KeyId": KEY, "PrimaryRegion": "ap-northeast-1"});
    let here = record("UpdatePrimaryRegion", model::UPDATE_PRIMARY_REGION, true, &request, Ok(&json!({})));
    let there = replica_event(&here).unwrap();
    assert_eq!(there["awsRegion"], "ap-northeast-1");
    let parameters = json!({"keyId": arn("ap-northeast-1"), "primaryRegion": "ap-northeast-1"});
    assert_eq!(there["requestParameters"], parameters);
    assert_eq!(
        (&there["requestID"], &there["userIdentity"]["userName"]),
        (&json!("request"), &json!("Alice"))
    );
    assert_eq!(there["userIdentity"]["invokedBy"], "kms.amazonaws.com");
    assert!(there["eventID"] != here["eventID"] && there.get("resources").is_none(), "{there}");

    let request = json!({"KeyId": KEY, "ReplicaRegion": "eu-west-1", "Description": "copy"});
    let metadata = json!({
        "Arn": arn("eu-west-1"), "KeySpec": "SYMMETRIC_DEFAULT", "KeyUsage": "ENCRYPT_DECRYPT", "Origin": "AWS_KMS",
        "MultiRegion": true, "CustomerMasterKeySpec": "SYMMETRIC_DEFAULT",
    });
    let answer = json!({"ReplicaKeyMetadata": metadata, "ReplicaPolicy": "{}"});
    let here = record("ReplicateKey", model::REPLICATE_KEY, true, &request, Ok(&answer));
    let there = replica_event(&here).unwrap();
    assert_eq!((&there["eventName"], &there["awsRegion"]), (&json!("CreateKey"), &json!("eu-west-1")));
    assert_eq!(
        there["requestParameters"],
        json!({
            "bypassPolicyLockoutSafetyCheck": false, "customerMasterKeySpec": "SYMMETRIC_DEFAULT", "description": "copy",
            "keySpec": "SYMMETRIC_DEFAULT", "keyUsage": "ENCRYPT_DECRYPT", "multiRegion": true, "origin": "AWS_KMS",
        })
    );
    assert_eq!(there["responseElements"]["keyMetadata"]["arn"], arn("eu-west-1"));
    assert_eq!(there["resources"][0]["ARN"], arn("eu-west-1"));

    let error = Exception::new(400, "DisabledException", "why");
    let failed = record("ReplicateKey", model::REPLICATE_KEY, true, &request, Err(&error));
    assert_eq!(replica_event(&failed), None);
    let other = record("DisableKey", model::ONE_KEY, true, &json!({"KeyId": KEY}), Ok(&json!({})));
    assert_eq!(replica_event(&other), None);
}

#[test]
fn service_events_are_recorded() {
    let place = KeyPlace::new(&"111122223333".parse().unwrap(), &"us-west-2".parse().unwrap(), KEY);
    let rotation = service_event(&place, "RotateKey", Timestamp::from_millis(0));
    let synchronization = service_event(&place, "SynchronizeMultiRegionKey", Timestamp::from_millis(0));
    assert_eq!(
        (&rotation["eventType"], &rotation["serviceEventDetails"]["keyId"]),
        (&json!("AwsServiceEvent"), &json!(KEY))
    );
    assert!(rotation.get("requestID").is_none());
    assert!(synchronization["eventType"] == "AwsApiCall" && synchronization["requestID"].is_string());
    assert!(synchronization.get("serviceEventDetails").is_none());
}
