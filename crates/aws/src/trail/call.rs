//! Builds the CloudTrail record of a call, with the fields that all services have in common.

use serde_json::{Value, json};

use super::members::response_elements;
use crate::{Api, Caller, Exception, Operation, Timestamp};

/// A finished call, with everything that its CloudTrail record needs.
pub struct CompletedCall<'a> {
    /// The API that was called.
    pub api: &'a Api,
    /// Who made the call.
    pub caller: &'a Caller,
    /// The operation that was called.
    pub operation: Operation,
    /// The time of the call.
    pub now: Timestamp,
    /// The record's `requestParameters`, as [`super::request_parameters`] returns them.
    pub request: Value,
    /// The response or the exception. A response is recorded only if the operation changes something.
    pub outcome: Result<&'a Value, &'a Exception>,
}

impl CompletedCall<'_> {
    /// Builds the call's record. Writing it to the trail is up to the caller.
    pub fn record(self, event_id: &str) -> Value {
        let Self { api, caller, operation, now, request, outcome } = self;
        let response = match outcome {
            Ok(response) if operation.changes => response_elements(response),
            _ => Value::Null,
        };

        let mut record = json!({
            "eventVersion": "1.08",
            "userIdentity": user_identity(caller),
            "eventTime": now.to_text(),
            "eventSource": format!("{}.amazonaws.com", api.scope),
            "eventName": operation.name,
            "awsRegion": caller.region,
            "sourceIPAddress": caller.origin.address,
            "userAgent": caller.origin.agent,
            "requestParameters": null_if_empty(request),
            "responseElements": null_if_empty(response),
            "requestID": caller.request_id,
            "eventID": event_id,
            "readOnly": !operation.changes,
            "eventType": "AwsApiCall",
            "managementEvent": true,
            "recipientAccountId": caller.account,
            "eventCategory": "Management",
        });

        if let Err(exception) = outcome {
            record["errorCode"] = exception.name.into();
            record["errorMessage"] = exception.message.as_str().into();
        }
        record
    }
}

fn user_identity(caller: &Caller) -> Value {
    let (kind, name) = caller.identity.as_ref().map_or(("root", "root"), |identity| identity.parts());
    let identity_type = match kind {
        "user" => "IAMUser",
        "role" => "AssumedRole",
        _ => "Root",
    };

    let mut identity = json!({
        "type": identity_type,
        "principalId": caller.unique_id(),
        "arn": caller.arn(),
        "accountId": caller.account,
        "accessKeyId": caller.origin.access_key,
    });
    if kind == "user" {
        identity["userName"] = name.into();
    }
    identity
}

/// Replaces an empty object with `null`, as CloudTrail does.
fn null_if_empty(value: Value) -> Value {
    if value == json!({}) { Value::Null } else { value }
}
