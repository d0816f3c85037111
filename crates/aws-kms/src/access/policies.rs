//! The operations on key policies, and the validation of new policies.
//!
//! A key's *place* ([`KeyPlace`]) is the account, region and ID that identify it.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::policy::{Decision, Policy, formatted};
use strongroom_aws::{Caller, Exception, quoted};

use super::RequestContext;
use super::conditions::{ConditionKeySupport, PolicyContext};
use crate::call::ApiCall;
use crate::keys::KeyPageInput;
use crate::keys::key_state::StateRule;
use crate::records::{KeyPlace, SharedProperties};
use crate::{Kms, errors};

/// The name of every key's only policy.
const POLICY_NAME: &str = "default";
/// The name of the policy that AWS Resource Access Manager (RAM) maintains for the keys that it shares.
const RAM_POLICY_NAME: &str = "AWS_RAM";
/// The maximum length of a policy, in bytes.
const MAX_POLICY_LEN: usize = 32 * 1024;
/// The maximum number of warnings of each kind that are logged for one policy.
const MAX_WARNINGS: usize = 10;
const DEFAULT_PAGE_SIZE: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct GetPolicyInput {
    key_id: String,
    policy_name: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct PutPolicyInput {
    key_id: String,
    policy_name: Option<String>,
    policy: String,
    #[serde(default)]
    bypass_policy_lockout_safety_check: bool,
}

impl Kms {
    pub(crate) fn get_key_policy(
        &self,
        call: &ApiCall<'_>,
        input: GetPolicyInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;
        check_policy_name(input.policy_name.as_deref())?;
        Ok(json!({"Policy": formatted(&key.record().policy), "PolicyName": POLICY_NAME}))
    }

    pub(crate) fn put_key_policy(
        &self,
        call: &ApiCall<'_>,
        input: PutPolicyInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;
        if input.policy_name.as_deref() == Some(RAM_POLICY_NAME) {
            return Err(errors::validation("The AWS_RAM policy can only be managed by the RAM service"));
        }
        check_policy_name(input.policy_name.as_deref())?;

        let properties = self.records.read().clone_properties(&key.properties.id)?;
        let bypass_lockout_check = input.bypass_policy_lockout_safety_check;
        self.check_policy(call.caller, key.place(), &properties, &input.policy, bypass_lockout_check)?;

        self.edit_key(key.place(), |record| record.policy.clone_from(&input.policy))?;
        Ok(json!({}))
    }

    pub(crate) fn list_key_policies(
        &self,
        call: &ApiCall<'_>,
        input: KeyPageInput,
    ) -> Result<Value, Exception> {
        let key = self.find_by_id(call, &input.key_id, StateRule::Any)?;

        let list_id = format!("policies {}", key.arn());
        input.paging.respond(&list_id, "PolicyNames", DEFAULT_PAGE_SIZE, |after| {
            // A key has only one policy, so every page after the first is empty.
            let policy =
                if after.is_none() { Some((POLICY_NAME.to_owned(), json!(POLICY_NAME))) } else { None };
            policy.into_iter()
        })
    }

    /// Validates a new policy for the key at `place`, and logs a warning for each part that has no effect.
    /// Unless `bypass_lockout_check` is set, the policy must allow the caller to replace it later.
    pub(crate) fn check_policy(
        &self,
        caller: &Caller,
        place: &KeyPlace,
        properties: &SharedProperties,
        document: &str,
        bypass_lockout_check: bool,
    ) -> Result<(), Exception> {
        let policy = parse_policy(document, place)?;
        warn_of_ineffective_parts(&policy, place);

        if bypass_lockout_check || self.allows_policy_update(&policy, caller, place, properties) {
            return Ok(());
        }
        Err(errors::malformed_policy(
            "The new key policy will not allow you to update the key policy in the future. Allow yourself \
             kms:PutKeyPolicy, or set BypassPolicyLockoutSafetyCheck.",
        ))
    }

    /// Returns whether `policy` would allow the caller to call `PutKeyPolicy` later. The simulated call has
    /// no request members, and its key has no tags.
    fn allows_policy_update(
        &self,
        policy: &Policy,
        caller: &Caller,
        place: &KeyPlace,
        properties: &SharedProperties,
    ) -> bool {
        let now = self.clock.now();
        let later_call = PolicyContext {
            call: &ApiCall::new(caller, "PutKeyPolicy", &Value::Null, now),
            action: "PutKeyPolicy",
            state: &self.records.read(),
            place,
            properties,
            tags: &BTreeMap::new(),
            request: &RequestContext::default(),
            idle_since: &|| now,
        };
        later_call.evaluate(policy) == Decision::Allowed
    }
}

/// Returns the policy of a key that is created without one. It leaves all decisions to the IAM policies of
/// the key's account.
pub(crate) fn default_policy(place: &KeyPlace) -> String {
    let principal = format!("arn:{}:iam::{}:root", place.region.partition(), place.account);
    let policy = json!({
        "Version": "2012-10-17",
        "Id": "key-default-1",
        "Statement": [{
            "Sid": "Enable IAM User Permissions",
            "Effect": "Allow",
            "Principal": {"AWS": principal},
            "Action": "kms:*",
            "Resource": "*",
        }],
    });
    policy.to_string()
}

/// Parses a new key policy, and rejects it wherever AWS KMS would.
fn parse_policy(document: &str, place: &KeyPlace) -> Result<Policy, Exception> {
    if document.len() > MAX_POLICY_LEN {
        return Err(errors::limit_exceeded(format!(
            "A policy has at most {MAX_POLICY_LEN} bytes, and this one has {}.",
            document.len()
        )));
    }

    let policy = Policy::read(document, &place.region).map_err(malformed_policy)?;
    policy.require_principals().map_err(malformed_policy)?;

    if let Some(violation) = policy.invalid_principal(&place.region) {
        return Err(errors::malformed_policy(format!(
            "Policy contains a statement with one or more invalid principals. {violation}."
        )));
    }
    check_conditions(&policy)?;
    Ok(policy)
}

/// Returns a `MalformedPolicyDocumentException` whose message is "Policy", followed by `violation`.
fn malformed_policy(violation: impl Display) -> Exception {
    errors::malformed_policy(format!("Policy {violation}."))
}

/// Rejects the conditions that AWS KMS doesn't allow in key policies:
///
/// - Conditions on the KMS key's own tags and aliases.
/// - `ForAllValues` with a single-valued condition key, because it also matches requests in which that
///   condition key isn't set.
fn check_conditions(policy: &Policy) -> Result<(), Exception> {
    for key in policy.condition_keys() {
        let name = key.name.to_ascii_lowercase();

        let is_iam_only = name.starts_with("aws:resourcetag/")
            || name.starts_with("kms:resourcetag/")
            || name == "kms:resourcealiases";
        if is_iam_only {
            return Err(errors::malformed_policy(format!(
                "These condition keys are not permitted in a key policy: {}. Remove the condition from the \
                 statement {}: only IAM policies can have it.",
                quoted(key.name).trim_matches('"'),
                quoted(key.statement)
            )));
        }

        let is_single_valued =
            name.starts_with("kms:encryptioncontext:") || name.starts_with("aws:requesttag/");
        if key.is_for_all && is_single_valued {
            return Err(errors::malformed_policy(format!(
                "OverlyPermissiveCondition: ForAllValues with the single-valued condition key {} in the \
                 statement {} also holds for requests without it. To fix, remove ForAllValues.",
                quoted(key.name),
                quoted(key.statement)
            )));
        }
    }
    Ok(())
}

/// Logs warnings for the statements and condition keys that have no effect. They aren't errors, because AWS
/// accepts them too.
fn warn_of_ineffective_parts(policy: &Policy, place: &KeyPlace) {
    let arn = place.arn();
    for statement in policy.without_effect().take(MAX_WARNINGS) {
        tracing::warn!(
            "the statement {} in the policy of {arn} has no effect: add Action and Resource",
            quoted(statement)
        );
    }

    let unset_keys = policy.condition_keys().filter_map(|key| Some((key, reason_never_set(key.name)?)));
    for (key, reason) in unset_keys.take(MAX_WARNINGS) {
        tracing::warn!(
            "the condition key {} in the statement {} of the policy of {arn} is never set: {reason}",
            quoted(key.name),
            quoted(key.statement)
        );
    }
}

/// Returns why a condition key is never set, or `None` if it's set for some requests.
fn reason_never_set(condition_key: &str) -> Option<&'static str> {
    match ConditionKeySupport::for_name(condition_key) {
        ConditionKeySupport::Supported => None,
        ConditionKeySupport::ServicesOnly => {
            Some("only AWS services make calls with it, and they don't call this daemon")
        }
        ConditionKeySupport::Unknown => Some("AWS KMS has no such condition key"),
    }
}

fn check_policy_name(name: Option<&str>) -> Result<(), Exception> {
    if name.is_none_or(|name| name == POLICY_NAME) {
        return Ok(());
    }
    Err(errors::not_found("No such policy exists: every key has one, and its name is default."))
}
