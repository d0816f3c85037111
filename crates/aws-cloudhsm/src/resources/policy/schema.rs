//! The subset of IAM's policy elements that CloudHSM allows.
//!
//! Deserializing into these types rejects `Condition` and the negated elements, such as `NotAction`. Serde's
//! error messages reach the caller and contain the names of these types, so renaming a type changes them.

use serde::Deserialize;
use serde_json::Value;
use strongroom_aws::policy::OneOrMore;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct Policy {
    /// Any version is accepted. The version only affects conditions, which CloudHSM doesn't allow.
    #[serde(default, rename = "Version")]
    _version: Option<String>,
    #[serde(default, rename = "Id")]
    _id: Option<String>,
    pub(super) statement: OneOrMore<Statement>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub(super) struct Statement {
    #[serde(default, rename = "Sid")]
    _sid: Option<String>,
    pub(super) effect: String,
    pub(super) principal: Value,
    pub(super) action: OneOrMore<String>,
    #[serde(default)]
    pub(super) resource: Option<OneOrMore<String>>,
}
