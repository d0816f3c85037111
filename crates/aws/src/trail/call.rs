//! The members that the records of all calls have.

use serde_json::{Value, json};

use super::members::recorded;
use crate::{Api, Caller, Exception, Operation, Timestamp};

/// A call that has ended.
pub struct CompletedCall<'a> {
    /// Its API.
    pub api: &'a Api,
    /// Who made it.
    pub caller: &'a Caller,
    /// Its operation.
    pub operation: Operation,
    /// Its time.
    pub now: Timestamp,
    /// `requestParameters`, from [`super::parameters`].
    pub request: Value,
    /// The response, which is recorded only if the operation changes something.
    pub outcome: Result<&'a Value, &'a Exception>,
}

impl CompletedCall<'_> {
    /// Returns its record, with this `eventID`.
    pub fn record(self, id: &str) -> Value {
        let Self { api, caller, operation, now, request, outcome } = self;
        let response = outcome.ok().filter(|_| operation.changes).map_or(Value::Null, recorded);
        let mut record = json!({
            "eventVersion": "1.08",
            "userIdentity": identity(caller),
            "eventTime": now.to_text(),
            "eventSource": format!("{}.amazonaws.com", api.scope),
            "eventName": operation.name,
            "awsRegion": caller.region,
            "sourceIPAddress": caller.origin.address,
            "userAgent": caller.origin.agent,
            "requestParameters": filled(request),
            "responseElements": filled(response),
            "requestID": caller.request_id,
            "eventID": id,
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

fn identity(caller: &Caller) -> Value {
    let arn = caller.arn();
    let (kind, name) = caller.identity.as_ref().map_or(("root", "root"), |identity| identity.parts());
    let mut identity = json!({
        "type": match kind { "user" => "IAMUser", "role" => "AssumedRole", _ => "Root" },
        "principalId": caller.unique_id(),
        "arn": arn,
        "accountId": caller.account,
        "accessKeyId": caller.origin.access_key,
    });
    if kind == "user" {
        identity["userName"] = name.into();
    }
    identity
}

/// Records have `null` for a structure without members.
fn filled(value: Value) -> Value {
    if value == json!({}) { Value::Null } else { value }
}
