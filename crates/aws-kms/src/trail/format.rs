//! The form of the records. The developer guide has an example for each operation
//! (<https://docs.aws.amazon.com/kms/latest/developerguide/understanding-kms-entries.html>).

use serde_json::{Map, Value, json};
use strongroom_aws::trail::CompletedCall;
use strongroom_aws::{Caller, Timestamp, request_id};

use super::defaults::with_defaults;
use super::{Finished, SYNCHRONIZATION};
use crate::API;
use crate::records::{AliasPlace, KeyPlace};

/// Returns the record of a call.
pub(super) fn of_call(finished: Finished<'_>, id: &str) -> Value {
    let Finished { caller, operation, now, request, notes, outcome } = finished;
    let request = with_defaults(operation.name, request);
    // A replica that a call also changes is in the record of the other region.
    let keys = notes.keys.iter().filter(|place| place.region == caller.region);
    let alias = request["aliasName"].as_str().map(|name| alias(caller, name));
    let mut record = CompletedCall { api: &API, caller, operation, now, request, outcome }.record(id);
    record["resources"] = keys.map(key).chain(alias).collect();
    if let Some(place) = notes.keys.first() {
        record["recipientAccountId"] = json!(place.account);
    }
    if !notes.additional.is_empty() {
        record["additionalEventData"] = Value::Object(notes.additional);
    }
    record
}

/// Returns the record that a call leaves in the region of the replica that it made or changed.
pub(super) fn in_other_region(record: &Value) -> Option<Value> {
    if record.get("errorCode").is_some() {
        return None;
    }
    let request = &record["requestParameters"];
    let mut other = record.clone();
    match record["eventName"].as_str()? {
        "ReplicateKey" => {
            let metadata = &record["responseElements"]["replicaKeyMetadata"];
            let from = |of: &Value, names: &[&str]| -> Map<String, Value> {
                let members =
                    names.iter().filter_map(|name| Some(((*name).to_owned(), of.get(name)?.clone())));
                members.collect()
            };
            let mut parameters =
                from(request, &["policy", "bypassPolicyLockoutSafetyCheck", "description", "tags"]);
            let shared = ["customerMasterKeySpec", "keySpec", "keyUsage", "multiRegion", "origin"];
            parameters.extend(from(metadata, &shared));
            other["eventName"] = "CreateKey".into();
            other["awsRegion"] = request["replicaRegion"].clone();
            other["requestParameters"] = Value::Object(parameters);
            other["responseElements"] = json!({"keyMetadata": metadata});
            other["resources"][0]["ARN"] = metadata["arn"].clone();
        }
        "UpdatePrimaryRegion" => {
            let region = request["primaryRegion"].as_str()?;
            let arn = record["resources"][0]["ARN"].as_str()?;
            let here = format!(":{}:", record["awsRegion"].as_str()?);
            other["requestParameters"]["keyId"] = arn.replacen(&here, &format!(":{region}:"), 1).into();
            other["awsRegion"] = region.into();
            other.as_object_mut()?.remove("resources");
        }
        _ => return None,
    }
    other["userIdentity"]["invokedBy"] = "kms.amazonaws.com".into();
    other["eventID"] = request_id().into();
    Some(other)
}

/// Returns the record of something that KMS did by itself.
pub(super) fn of_kms(place: &KeyPlace, name: &str, now: Timestamp) -> Value {
    let mut record = json!({
        "eventVersion": "1.08",
        "userIdentity": {"accountId": place.account, "invokedBy": "AWS Internal"},
        "eventTime": now.to_text(),
        "eventSource": "kms.amazonaws.com",
        "eventName": name,
        "awsRegion": place.region,
        "sourceIPAddress": "AWS Internal",
        "userAgent": "AWS Internal",
        "requestParameters": null,
        "responseElements": null,
        "eventID": request_id(),
        "readOnly": false,
        "resources": [key(place)],
        "eventType": "AwsServiceEvent",
        "managementEvent": true,
        "recipientAccountId": place.account,
        "eventCategory": "Management",
    });
    if name == SYNCHRONIZATION {
        record["eventType"] = "AwsApiCall".into();
        record["requestID"] = request_id().into();
    } else {
        record["serviceEventDetails"] = json!({"keyId": place.id});
    }
    record
}

fn key(place: &KeyPlace) -> Value {
    json!({"accountId": place.account, "type": "AWS::KMS::Key", "ARN": place.arn()})
}

fn alias(caller: &Caller, name: &str) -> Value {
    let (account, region) = (caller.account.clone(), caller.region.clone());
    let place = AliasPlace { account, region, name: name.to_owned() };
    json!({"accountId": place.account, "type": "AWS::KMS::Alias", "ARN": place.arn()})
}
