//! The defaults of requests, as records have them.

use serde_json::{Value, json};

use crate::crypto::encryption::SYMMETRIC;

/// Adds what KMS assumes for absent members of a request, as far as AWS's records have it.
pub(super) fn with_defaults(operation: &str, request: Value) -> Value {
    let Value::Object(mut request) = request else { return request };
    let defaults = match operation {
        "CreateKey" => {
            let spec = request.get("keySpec").or_else(|| request.get("customerMasterKeySpec"));
            let spec = spec.cloned().unwrap_or_else(|| SYMMETRIC.into());
            // Requests for other keys must have it.
            let usage = (spec == SYMMETRIC).then_some("ENCRYPT_DECRYPT");
            json!({
                "bypassPolicyLockoutSafetyCheck": false,
                "customerMasterKeySpec": spec,
                "description": "",
                "keySpec": spec,
                "keyUsage": usage,
                "multiRegion": false,
                "origin": "AWS_KMS",
                "tags": [],
            })
        }
        "Decrypt" | "Encrypt" => json!({"encryptionAlgorithm": SYMMETRIC}),
        "GetKeyPolicy" => json!({"policyName": "default"}),
        "PutKeyPolicy" => json!({"bypassPolicyLockoutSafetyCheck": false, "policyName": "default"}),
        "ReEncrypt" => {
            json!({"destinationEncryptionAlgorithm": SYMMETRIC, "sourceEncryptionAlgorithm": SYMMETRIC})
        }
        "ReplicateKey" => json!({"bypassPolicyLockoutSafetyCheck": false, "description": ""}),
        "Sign" | "Verify" => json!({"messageType": "RAW"}),
        _ => json!({}),
    };
    if let Value::Object(defaults) = defaults {
        for (name, value) in defaults.into_iter().filter(|(_, value)| !value.is_null()) {
            request.entry(name).or_insert(value);
        }
    }
    Value::Object(request)
}
