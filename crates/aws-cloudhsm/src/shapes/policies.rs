//! The inputs and outputs of the operations on resource policies.

use serde::Deserialize;

use super::{ResourceArn, ResourcePolicy};

/// The input of PutResourcePolicy.
///
/// The published model makes both members optional. Strongroom requires them, because a call that omits one
/// would have no effect.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct PutResourcePolicyInput {
    /// The ARN of the backup to share.
    pub resource_arn: ResourceArn,
    /// The policy, in JSON.
    pub policy: ResourcePolicy,
}

/// The input of GetResourcePolicy.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetResourcePolicyInput {
    /// The ARN of the backup whose policy is requested.
    pub resource_arn: ResourceArn,
}

/// The input of DeleteResourcePolicy.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteResourcePolicyInput {
    /// The ARN of the backup from which the policy is removed.
    pub resource_arn: ResourceArn,
}

/// The output of PutResourcePolicy and DeleteResourcePolicy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyOutput {
    /// The ARN of the backup whose policy was changed.
    pub resource_arn: ResourceArn,
    /// After PutResourcePolicy, the new policy. After DeleteResourcePolicy, the removed policy, if there was
    /// one.
    pub policy: Option<ResourcePolicy>,
}
