//! Tests of grants. The expected results are those of AWS's documents: the API reference, and "Grants in AWS
//! KMS" in the developer guide (<https://docs.aws.amazon.com/kms/latest/developerguide/grants.html>).

mod calls;
mod permissions;
mod requests;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use strongroom_aws::{Caller, Timestamp};

use crate::keys::specs::{KeySpec, KeyUsage};
use crate::records::{Grant, KeyPlace};
use crate::testing::{OTHER, OWNER, properties};

/// Returns a caller from a text such as `111111111111 user/ann`. Without a name, it has all rights of its
/// account.
fn caller(text: &str) -> Caller {
    let (account, name) = text.split_once(' ').unwrap_or((text, ""));
    let mut caller = Caller::new(account.parse().unwrap(), "us-east-1".parse().unwrap(), "request");
    caller.identity = (!name.is_empty()).then(|| name.to_owned().try_into().unwrap());
    caller
}

fn role(account: &str) -> String {
    format!("arn:aws:iam::{account}:role/app")
}

/// Returns a grant for the owner's key with some members of a request.
fn grant(request: &Value) -> Grant {
    let text = |name: &str| request[name].as_str().map(str::to_owned);
    let place = KeyPlace::for_caller(
        &caller(OWNER),
        &properties(KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt).id,
    );
    Grant {
        id: "0".repeat(64),
        key: place,
        created: Timestamp::from_millis(0),
        name: None,
        grantee: text("GranteePrincipal"),
        retiring: text("RetiringPrincipal"),
        grantee_service: text("GranteeServicePrincipal"),
        retiring_service: text("RetiringServicePrincipal"),
        issuer: text("issuer").unwrap_or_else(|| OWNER.to_owned()).parse().unwrap(),
        operations: serde_json::from_value(request["Operations"].clone()).unwrap(),
        constraints: serde_json::from_value(request.get("Constraints").cloned().unwrap_or(json!({})))
            .unwrap(),
    }
}

fn context(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}
