//! Builds CloudTrail events in the format of AWS KMS. The developer guide has an example for each operation
//! (<https://docs.aws.amazon.com/kms/latest/developerguide/understanding-kms-entries.html>).

use serde_json::{Map, Value, json};
use strongroom_aws::trail::CompletedCall;
use strongroom_aws::{Timestamp, request_id};

use super::FinishedCall;
use super::defaults::with_defaults;
use crate::API;
use crate::records::{AliasPlace, KeyPlace};

/// The name of the event that reports that a primary key's shared properties were copied to its replicas.
pub(super) const SYNCHRONIZATION_EVENT: &str = "SynchronizeMultiRegionKey";

/// Returns the event of an API call, in the caller's region.
pub(super) fn call_event(call: FinishedCall<'_>, event_id: &str) -> Value {
    let FinishedCall { caller, operation, now, request, details, outcome } = call;
    let request = with_defaults(operation.name, request);

    // A call can also change a replica in another region. Leave that replica out, because `replica_event`
    // reports it in its own region.
    let keys = details.keys.iter().filter(|place| place.region == caller.region);
    let alias = request["aliasName"].as_str().map(|name| AliasPlace::for_caller(caller, name));
    let resources = keys.map(key_resource).chain(alias.iter().map(alias_resource)).collect();

    let mut event = CompletedCall { api: &API, caller, operation, now, request, outcome }.record(event_id);
    event["resources"] = resources;
    if let Some(key) = details.keys.first() {
        event["recipientAccountId"] = json!(key.account);
    }
    if !details.additional_data.is_empty() {
        event["additionalEventData"] = Value::Object(details.additional_data);
    }
    event
}

/// Returns the second event that a successful `ReplicateKey` or `UpdatePrimaryRegion` causes, in the region
/// of the replica. Returns `None` for the event of any other call.
pub(super) fn replica_event(call_event: &Value) -> Option<Value> {
    if call_event.get("errorCode").is_some() {
        return None;
    }

    let mut event = match call_event["eventName"].as_str()? {
        "ReplicateKey" => replica_creation_event(call_event),
        "UpdatePrimaryRegion" => replica_promotion_event(call_event)?,
        _ => return None,
    };
    event["userIdentity"]["invokedBy"] = "kms.amazonaws.com".into();
    event["eventID"] = request_id().into();
    Some(event)
}

/// Converts a `ReplicateKey` event to the `CreateKey` event in the replica's region.
fn replica_creation_event(call_event: &Value) -> Value {
    let request = &call_event["requestParameters"];
    let metadata = &call_event["responseElements"]["replicaKeyMetadata"];

    let mut parameters =
        copy_members(request, &["policy", "bypassPolicyLockoutSafetyCheck", "description", "tags"]);
    let inherited = ["customerMasterKeySpec", "keySpec", "keyUsage", "multiRegion", "origin"];
    parameters.extend(copy_members(metadata, &inherited));

    let mut event = call_event.clone();
    event["eventName"] = "CreateKey".into();
    event["awsRegion"] = request["replicaRegion"].clone();
    event["requestParameters"] = Value::Object(parameters);
    event["responseElements"] = json!({"keyMetadata": metadata});
    event["resources"][0]["ARN"] = metadata["arn"].clone();
    event
}

/// Converts an `UpdatePrimaryRegion` event to its counterpart in the region of the new primary key.
fn replica_promotion_event(call_event: &Value) -> Option<Value> {
    let old_region = call_event["awsRegion"].as_str()?;
    let new_region = call_event["requestParameters"]["primaryRegion"].as_str()?;
    let old_arn = call_event["resources"][0]["ARN"].as_str()?;
    let new_arn = old_arn.replacen(&format!(":{old_region}:"), &format!(":{new_region}:"), 1);

    let mut event = call_event.clone();
    event["requestParameters"]["keyId"] = new_arn.into();
    event["awsRegion"] = new_region.into();
    event.as_object_mut()?.remove("resources");
    Some(event)
}

/// Returns the event for work that KMS has done on a key by itself, such as a scheduled rotation.
pub(super) fn service_event(key: &KeyPlace, event_name: &str, now: Timestamp) -> Value {
    let mut event = json!({
        "eventVersion": "1.08",
        "userIdentity": {"accountId": key.account, "invokedBy": "AWS Internal"},
        "eventTime": now.to_text(),
        "eventSource": "kms.amazonaws.com",
        "eventName": event_name,
        "awsRegion": key.region,
        "sourceIPAddress": "AWS Internal",
        "userAgent": "AWS Internal",
        "requestParameters": null,
        "responseElements": null,
        "eventID": request_id(),
        "readOnly": false,
        "resources": [key_resource(key)],
        "eventType": "AwsServiceEvent",
        "managementEvent": true,
        "recipientAccountId": key.account,
        "eventCategory": "Management",
    });

    // The event for copying a primary key's properties to its replicas has the form of an API call, although
    // there is no caller.
    if event_name == SYNCHRONIZATION_EVENT {
        event["eventType"] = "AwsApiCall".into();
        event["requestID"] = request_id().into();
    } else {
        event["serviceEventDetails"] = json!({"keyId": key.id});
    }
    event
}

/// Copies the named members from a JSON object, and skips the names that the object doesn't have.
fn copy_members(object: &Value, names: &[&str]) -> Map<String, Value> {
    names.iter().filter_map(|&name| Some((name.to_owned(), object.get(name)?.clone()))).collect()
}

fn key_resource(key: &KeyPlace) -> Value {
    json!({"accountId": key.account, "type": "AWS::KMS::Key", "ARN": key.arn()})
}

fn alias_resource(alias: &AliasPlace) -> Value {
    json!({"accountId": alias.account, "type": "AWS::KMS::Alias", "ARN": alias.arn()})
}
