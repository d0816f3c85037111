//! Key policies.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_aws::policy::{ConditionKey, Decision, Policy, formatted};
use strongroom_aws::{Caller, Exception, shown};

use crate::access::Facts;
use crate::access::conditions::{Circumstances, Meaning};
use crate::call::ApiCall;
use crate::keys::key_state::StateRule;
use crate::keys::tags::PageOfKey;
use crate::records::{Core, KeyPlace};
use crate::{Kms, errors};

/// The name of every key's only policy.
const NAME: &str = "default";
/// The name of the policy that AWS RAM manages, for keys that it shares.
const RAM: &str = "AWS_RAM";
/// The greatest length of a policy, in bytes.
const MAX_POLICY: usize = 32 * 1024;
/// The greatest number of warnings of each kind about one policy.
const MAX_WARNINGS: usize = 10;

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
        let found = self.managed(call, &input.key_id, StateRule::Any)?;
        check_name(input.policy_name.as_deref())?;
        Ok(json!({"Policy": formatted(&found.key.record.policy), "PolicyName": NAME}))
    }

    pub(crate) fn put_key_policy(
        &self,
        call: &ApiCall<'_>,
        input: PutPolicyInput,
    ) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Any)?;
        if input.policy_name.as_deref() == Some(RAM) {
            return Err(errors::validation("The AWS_RAM policy can only be managed by the RAM service"));
        }
        check_name(input.policy_name.as_deref())?;
        let is_bypassed = input.bypass_policy_lockout_safety_check;
        self.check_policy(call.caller, found.place(), &input.policy, is_bypassed)?;
        self.edit(found.place(), |record| record.policy.clone_from(&input.policy))?;
        Ok(json!({}))
    }

    pub(crate) fn list_key_policies(&self, call: &ApiCall<'_>, input: PageOfKey) -> Result<Value, Exception> {
        let found = self.managed(call, &input.key_id, StateRule::Any)?;
        input.paging.answer(&format!("policies {}", found.arn()), "PolicyNames", 100, |after| {
            after.is_none().then(|| (NAME.to_owned(), json!(NAME))).into_iter()
        })
    }

    /// Checks a new policy of a key that exists, or that has replicas.
    pub(crate) fn check_policy(
        &self,
        caller: &Caller,
        place: &KeyPlace,
        text: &str,
        is_bypassed: bool,
    ) -> Result<(), Exception> {
        let core = crate::keys::lifecycle::core_of(&self.records.read(), &place.id)?;
        self.check_policy_of(caller, place, &core, text, is_bypassed)
    }

    /// Checks the policy of a key. Without the bypass, it must let the caller change it again.
    pub(crate) fn check_policy_of(
        &self,
        caller: &Caller,
        place: &KeyPlace,
        core: &Core,
        text: &str,
        is_bypassed: bool,
    ) -> Result<(), Exception> {
        if text.len() > MAX_POLICY {
            return Err(errors::limit_exceeded(format!(
                "A policy has at most {MAX_POLICY} bytes, and this one has {}.",
                text.len()
            )));
        }

        let malformed = |why| errors::malformed_policy(format!("Policy {why}."));
        let policy = Policy::read(text, &place.region).map_err(malformed)?;
        policy.require_principals().map_err(malformed)?;
        if let Some(violation) = policy.invalid_principal(&place.region) {
            return Err(errors::malformed_policy(format!(
                "Policy contains a statement with one or more invalid principals. {violation}."
            )));
        }
        check_conditions(&policy)?;
        warn_of_no_effect(&policy, place);
        if is_bypassed {
            return Ok(());
        }
        let (now, no_input) = (self.clock.now(), Value::Null);
        let again = Circumstances {
            call: &ApiCall::new(caller, "PutKeyPolicy", &no_input, now),
            action: "PutKeyPolicy",
            state: &self.records.read(),
            place,
            core,
            tags: &BTreeMap::new(),
            facts: &Facts::default(),
            idle_since: &|| now,
        };
        if again.ask(&policy) == Decision::Allowed {
            return Ok(());
        }
        Err(errors::malformed_policy(
            "The new key policy will not allow you to update the key policy in the future. Allow yourself kms:PutKeyPolicy, or set \
             BypassPolicyLockoutSafetyCheck.",
        ))
    }
}

/// Refuses the conditions that AWS KMS refuses in key policies: on tags and aliases of the key, and those
/// that hold for requests without the one name that they are about.
fn check_conditions(policy: &Policy) -> Result<(), Exception> {
    for key in policy.condition_keys() {
        let name = key.name.to_ascii_lowercase();
        let is_about = |prefix: &str| name.starts_with(prefix);
        if is_about("aws:resourcetag/") || is_about("kms:resourcetag/") || name == "kms:resourcealiases" {
            return Err(errors::malformed_policy(format!(
                "These condition keys are not permitted in a key policy: {}. Remove the condition from the statement {}: only IAM policies can \
                 have it.",
                shown(key.name).trim_matches('"'),
                shown(key.statement)
            )));
        }
        if key.is_for_all && (is_about("kms:encryptioncontext:") || is_about("aws:requesttag/")) {
            return Err(errors::malformed_policy(format!(
                "OverlyPermissiveCondition: ForAllValues with the single-valued condition key {} in the statement {} also holds for \
                 requests without it. To fix, remove ForAllValues.",
                shown(key.name),
                shown(key.statement)
            )));
        }
    }
    Ok(())
}

/// Warns of the parts of a policy that AWS accepts, too, but that have no effect.
fn warn_of_no_effect(policy: &Policy, place: &KeyPlace) {
    let arn = place.arn();
    for statement in policy.without_effect().take(MAX_WARNINGS) {
        tracing::warn!(
            "the statement {} in the policy of {arn} has no effect: add Action and Resource",
            shown(statement)
        );
    }
    let violation = |key: ConditionKey<'_>| match Meaning::of(key.name) {
        Meaning::Known => None,
        Meaning::OfServices => Some("only AWS services make calls with it, and they don't call this daemon"),
        Meaning::Unknown => Some("AWS KMS has no such condition key"),
    };
    let violations = policy.condition_keys().filter_map(|key| Some((key, violation(key)?)));
    for (key, violation) in violations.take(MAX_WARNINGS) {
        tracing::warn!(
            "the condition key {} in the statement {} of the policy of {arn} is never set: {violation}",
            shown(key.name),
            shown(key.statement)
        );
    }
}

fn check_name(name: Option<&str>) -> Result<(), Exception> {
    match name {
        None | Some(NAME) => Ok(()),
        Some(_) => {
            Err(errors::not_found("No such policy exists: every key has one, and its name is default."))
        }
    }
}
