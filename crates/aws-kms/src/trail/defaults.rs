//! Fills in default values for omitted request members, because AWS's CloudTrail events show them.

use serde_json::{Map, Value, json};

use crate::keys::specs::SYMMETRIC;

/// Adds the defaults of an operation to the `requestParameters` of its event.
pub(super) fn with_defaults(operation: &str, request: Value) -> Value {
    let Value::Object(mut request) = request else { return request };

    if let Value::Object(defaults) = defaults_for(operation, &request) {
        for (name, value) in defaults {
            request.entry(name).or_insert(value);
        }
    }
    Value::Object(request)
}

fn defaults_for(operation: &str, request: &Map<String, Value>) -> Value {
    match operation {
        "CreateKey" => create_key_defaults(request),
        "Decrypt" | "Encrypt" => json!({"encryptionAlgorithm": SYMMETRIC}),
        "GetKeyPolicy" => json!({"policyName": "default"}),
        "PutKeyPolicy" => json!({"bypassPolicyLockoutSafetyCheck": false, "policyName": "default"}),
        "ReEncrypt" => {
            json!({"destinationEncryptionAlgorithm": SYMMETRIC, "sourceEncryptionAlgorithm": SYMMETRIC})
        }
        "ReplicateKey" => json!({"bypassPolicyLockoutSafetyCheck": false, "description": ""}),
        "Sign" | "Verify" => json!({"messageType": "RAW"}),
        _ => json!({}),
    }
}

fn create_key_defaults(request: &Map<String, Value>) -> Value {
    // `customerMasterKeySpec` is the older name of `keySpec`. A request can use either, and the CloudTrail
    // event shows both.
    let spec = request.get("keySpec").or_else(|| request.get("customerMasterKeySpec"));
    let spec = spec.cloned().unwrap_or_else(|| SYMMETRIC.into());

    let mut defaults = json!({
        "bypassPolicyLockoutSafetyCheck": false,
        "customerMasterKeySpec": spec,
        "description": "",
        "keySpec": spec,
        "multiRegion": false,
        "origin": "AWS_KMS",
        "tags": [],
    });
    // Only symmetric encryption keys have a default usage.
    if spec == SYMMETRIC {
        defaults["keyUsage"] = "ENCRYPT_DECRYPT".into();
    }
    defaults
}
