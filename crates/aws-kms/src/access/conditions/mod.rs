//! The condition keys of AWS KMS, and their values for a request (AWS KMS Developer Guide, "AWS KMS condition
//! keys": <https://docs.aws.amazon.com/kms/latest/developerguide/conditions-kms.html>).

mod global;

use std::collections::BTreeMap;

use base64ct::{Base64, Encoding};
use serde_json::{Map, Value};
use strongroom_aws::policy::{AccessRequest, Decision, Policy};
use strongroom_aws::{DAY, Timestamp};

use super::RequestContext;
use super::identifiers::{KeyIdForms, resolve};
use crate::call::ApiCall;
use crate::crypto::recipient::attested_pcr;
use crate::keys::specs::SYMMETRIC;
use crate::records::{KeyPlace, SharedProperties};
use crate::state::State;
use Source::{Computed, Constant, Member, MemberOr, ServicesOnly};

/// Everything that the conditions of a key policy can test: the request, and the key that it accesses.
pub(super) struct PolicyContext<'a> {
    pub(super) call: &'a ApiCall<'a>,
    /// The permission that the call needs, such as `Encrypt`.
    pub(super) action: &'a str,
    pub(super) state: &'a State,
    /// The account, region and ID of the KMS key.
    pub(super) place: &'a KeyPlace,
    pub(super) properties: &'a SharedProperties,
    pub(super) tags: &'a BTreeMap<String, String>,
    pub(super) request: &'a RequestContext<'a>,
    /// Returns the time since which the key has been unused, as far as KMS knows.
    pub(super) idle_since: &'a dyn Fn() -> Timestamp,
}

/// The values of a condition key, or `None` if the condition key isn't set for the request.
type Values = Option<Vec<String>>;

/// The source of a condition key's values.
enum Source {
    /// The member of the request at this JSON Pointer (RFC 6901).
    Member(&'static str),
    /// The member of the request at this JSON Pointer, or a default value if the member is absent.
    MemberOr(&'static str, &'static str),
    /// The same value for every request.
    Constant(&'static str),
    /// A function of the KMS key, the caller, or several members of the request.
    Computed(fn(&PolicyContext<'_>) -> Values),
    /// No value. AWS sets the condition key only for requests from its services, which don't call this KMS.
    ServicesOnly,
}

/// In [`CONDITION_KEYS`], an empty list of actions stands for all actions.
const ALL_ACTIONS: &[&str] = &[];
const CREATE_GRANT: &[&str] = &["CreateGrant"];
const DATA_KEYS: &[&str] = &[
    "GenerateDataKey",
    "GenerateDataKeyPair",
    "GenerateDataKeyPairWithoutPlaintext",
    "GenerateDataKeyWithoutPlaintext",
];
const IMPORT: &[&str] = &["ImportKeyMaterial"];
const KEY_PAIRS: &[&str] = &["GenerateDataKeyPair", "GenerateDataKeyPairWithoutPlaintext"];
const SIGNATURES: &[&str] = &["Sign", "Verify"];
const WRAPPING: &[&str] = &["GetParametersForImport"];

/// Each row has a condition key without its prefix `kms:`, the actions for which it's set, and the source of
/// its values. No row lists `CreateKey`, because no key policy is evaluated for that action.
const CONDITION_KEYS: &[(&str, &[&str], Source)] = &[
    ("BypassPolicyLockoutSafetyCheck", &["PutKeyPolicy"], Member("/BypassPolicyLockoutSafetyCheck")),
    ("CallerAccount", ALL_ACTIONS, Computed(|context| single_value(&context.call.caller.account))),
    ("CustomerMasterKeySpec", ALL_ACTIONS, Computed(|context| single_value(context.properties.spec))),
    ("CustomerMasterKeyUsage", ALL_ACTIONS, Computed(|context| single_value(context.properties.usage))),
    ("DataKeyPairSpec", KEY_PAIRS, Member("/KeyPairSpec")),
    ("EncapsulationAlgorithm", &["Decapsulate", "Encapsulate"], Member("/EncapsulationAlgorithm")),
    ("EncryptionAlgorithm", &["Decrypt", "Encrypt"], MemberOr("/EncryptionAlgorithm", SYMMETRIC)),
    ("EncryptionAlgorithm", &["ReEncryptFrom"], MemberOr("/SourceEncryptionAlgorithm", SYMMETRIC)),
    ("EncryptionAlgorithm", &["ReEncryptTo"], MemberOr("/DestinationEncryptionAlgorithm", SYMMETRIC)),
    ("EncryptionAlgorithm", DATA_KEYS, Constant(SYMMETRIC)),
    ("EncryptionContextKeys", ALL_ACTIONS, Computed(encryption_context_keys)),
    ("ExpirationModel", IMPORT, Member("/ExpirationModel")),
    ("GrantConstraintSourceArn", CREATE_GRANT, Member("/Constraints/SourceArn")),
    ("GrantConstraintType", CREATE_GRANT, Computed(grant_constraint_type)),
    ("GrantIsForAWSResource", &["CreateGrant", "ListGrants", "RevokeGrant"], Constant("false")),
    ("GrantOperations", CREATE_GRANT, Member("/Operations")),
    ("GranteePrincipal", CREATE_GRANT, Member("/GranteePrincipal")),
    ("GranteeServicePrincipal", CREATE_GRANT, Member("/GranteeServicePrincipal")),
    ("KeyAgreementAlgorithm", &["DeriveSharedSecret"], Member("/KeyAgreementAlgorithm")),
    ("KeyOrigin", ALL_ACTIONS, Computed(|context| single_value(context.properties.origin))),
    ("KeySpec", ALL_ACTIONS, Computed(|context| single_value(context.properties.spec))),
    ("KeyUsage", ALL_ACTIONS, Computed(|context| single_value(context.properties.usage))),
    ("MacAlgorithm", &["GenerateMac", "VerifyMac"], Member("/MacAlgorithm")),
    ("MessageType", SIGNATURES, MemberOr("/MessageType", "RAW")),
    ("MultiRegion", ALL_ACTIONS, Computed(|context| single_value(context.properties.primary.is_some()))),
    ("MultiRegionKeyType", ALL_ACTIONS, Computed(multi_region_key_type)),
    ("PolicyName", &["GetKeyPolicy", "PutKeyPolicy"], MemberOr("/PolicyName", "default")),
    ("PrimaryRegion", &["UpdatePrimaryRegion"], Member("/PrimaryRegion")),
    ("ReEncryptOnSameKey", &["ReEncryptFrom", "ReEncryptTo"], Computed(re_encrypt_on_same_key)),
    ("ReplicaRegion", &["ReplicateKey"], Member("/ReplicaRegion")),
    ("RequestAlias", ALL_ACTIONS, Computed(|context| context.request.alias.and_then(single_value))),
    ("ResourceAliases", ALL_ACTIONS, Computed(resource_aliases)),
    ("RetiringPrincipal", CREATE_GRANT, Member("/RetiringPrincipal")),
    ("RetiringServicePrincipal", CREATE_GRANT, Member("/RetiringServicePrincipal")),
    ("RotationPeriodInDays", &["EnableKeyRotation"], MemberOr("/RotationPeriodInDays", "365")),
    (
        "ScheduleKeyDeletionPendingWindowInDays",
        &["ScheduleKeyDeletion"],
        MemberOr("/PendingWindowInDays", "30"),
    ),
    ("SigningAlgorithm", SIGNATURES, Member("/SigningAlgorithm")),
    ("TrailingDaysWithoutKeyUsage", &["DisableKey", "ScheduleKeyDeletion"], Computed(idle_days)),
    ("ValidTo", IMPORT, Member("/ValidTo")),
    ("ViaService", ALL_ACTIONS, ServicesOnly),
    ("WrappingAlgorithm", WRAPPING, Member("/WrappingAlgorithm")),
    ("WrappingKeySpec", WRAPPING, Member("/WrappingKeySpec")),
];

/// The prefix, after `kms:`, of the condition keys that test one pair of the encryption context.
const ENCRYPTION_CONTEXT_PREFIX: &str = "encryptioncontext:";
/// The prefix, after `kms:`, of the condition keys that test the recipient's attestation document.
const ATTESTATION_PREFIX: &str = "recipientattestation:";

/// The banks of platform configuration registers (PCRs) in attestation documents, for Nitro Enclaves and for
/// NitroTPM: the prefix of a register's name in a condition key, and the number of registers in the bank.
const PCR_BANKS: [(&str, u8); 2] = [("pcr", 32), ("nitrotpmpcr", 24)];

/// The types of grant constraint on the encryption context, and their JSON Pointers in `CreateGrant`.
const GRANT_CONSTRAINTS: [(&str, &str); 2] = [
    ("EncryptionContextEquals", "/Constraints/EncryptionContextEquals"),
    ("EncryptionContextSubset", "/Constraints/EncryptionContextSubset"),
];

/// Whether a condition key is ever set for requests to this KMS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConditionKeySupport {
    /// The condition key is set for some requests.
    Supported,
    /// The condition key is set only for requests from AWS services.
    ServicesOnly,
    /// AWS KMS doesn't define the condition key.
    Unknown,
}

impl ConditionKeySupport {
    /// Classifies a condition key. Keys without the prefix `kms:` aren't checked, and count as supported.
    pub(super) fn for_name(name: &str) -> Self {
        let name = name.to_ascii_lowercase();
        let Some(name) = name.strip_prefix("kms:") else { return Self::Supported };

        if let Some(register) = name.strip_prefix(ATTESTATION_PREFIX) {
            return if is_known_register(register) { Self::Supported } else { Self::Unknown };
        }

        match CONDITION_KEYS.iter().find(|(key, ..)| key.eq_ignore_ascii_case(name)) {
            Some((_, _, ServicesOnly)) => Self::ServicesOnly,
            Some(_) => Self::Supported,
            None if name.starts_with(ENCRYPTION_CONTEXT_PREFIX) => Self::Supported,
            None => Self::Unknown,
        }
    }
}

/// Returns whether `name` is a PCR, such as `pcr8`, or `imagesha384`, which is another name for PCR 0.
fn is_known_register(name: &str) -> bool {
    name == "imagesha384"
        || PCR_BANKS.iter().any(|(prefix, count)| {
            let index = name.strip_prefix(prefix).and_then(|digits| digits.parse::<u8>().ok());
            index.is_some_and(|index| index < *count)
        })
}

impl PolicyContext<'_> {
    /// Returns the decision of `policy` on the request.
    pub(super) fn evaluate(&self, policy: &Policy) -> Decision {
        policy.decide(&AccessRequest {
            caller: self.call.caller,
            action: &format!("kms:{}", self.action),
            resource: &self.place.arn(),
            context: &|name| self.values(name),
        })
    }

    /// Returns the values of a condition key. `name` must be in lower case.
    fn values(&self, name: &str) -> Values {
        let Some(name) = name.strip_prefix("kms:") else { return self.global_values(name) };

        if let Some(context_key) = name.strip_prefix(ENCRYPTION_CONTEXT_PREFIX) {
            return values_by_name(self.encryption_context(), context_key);
        }
        if let Some(register) = name.strip_prefix(ATTESTATION_PREFIX) {
            let encoded = self.call.input.pointer("/Recipient/AttestationDocument")?.as_str()?;
            let document = Base64::decode_vec(encoded).ok()?;
            return single_value(attested_pcr(&document, register)?);
        }

        let (_, _, source) = CONDITION_KEYS.iter().find(|(key, actions, _)| {
            key.eq_ignore_ascii_case(name) && (actions.is_empty() || actions.contains(&self.action))
        })?;
        match source {
            Member(pointer) => self.member_values(pointer),
            MemberOr(pointer, default) => self.member_values(pointer).or_else(|| single_value(default)),
            Constant(value) => single_value(value),
            Computed(compute) => compute(self),
            ServicesOnly => None,
        }
    }

    fn member_values(&self, pointer: &str) -> Values {
        self.call.input.pointer(pointer).and_then(json_values)
    }

    /// Returns the pairs of the request's encryption context. For `CreateGrant`, these are the pairs in the
    /// new grant's constraint.
    fn encryption_context(&self) -> Vec<(&str, &str)> {
        if let Some(pairs) = self.request.encryption_context {
            return pairs.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        }

        if self.action == "CreateGrant"
            && let Some((_, pairs)) = self.grant_constraint()
        {
            return pairs.iter().filter_map(|(key, value)| Some((key.as_str(), value.as_str()?))).collect();
        }
        Vec::new()
    }

    /// Returns the type and the pairs of a new grant's constraint on the encryption context. A constraint
    /// without pairs counts as absent.
    fn grant_constraint(&self) -> Option<(&'static str, &Map<String, Value>)> {
        GRANT_CONSTRAINTS
            .into_iter()
            .filter_map(|(kind, pointer)| Some((kind, self.call.input.pointer(pointer)?.as_object()?)))
            .find(|(_, pairs)| !pairs.is_empty())
    }
}

fn grant_constraint_type(context: &PolicyContext<'_>) -> Values {
    let (kind, _) = context.grant_constraint()?;
    single_value(kind)
}

fn encryption_context_keys(context: &PolicyContext<'_>) -> Values {
    Some(context.encryption_context().into_iter().map(|(key, _)| key.to_owned()).collect())
}

fn multi_region_key_type(context: &PolicyContext<'_>) -> Values {
    let primary_region = context.properties.primary.as_ref()?;
    single_value(if *primary_region == context.place.region { "PRIMARY" } else { "REPLICA" })
}

/// Computes whether `ReEncrypt` decrypts and encrypts with the same key. The operation looks up its source
/// key before its destination key, so the call's first key is the source.
fn re_encrypt_on_same_key(context: &PolicyContext<'_>) -> Values {
    let destination_id = context.call.input.pointer("/DestinationKeyId")?.as_str()?;
    let destination = resolve(context.state, context.call.caller, destination_id, KeyIdForms::IdOrAlias).ok();
    single_value(destination.is_some() && destination == context.call.first_key())
}

fn resource_aliases(context: &PolicyContext<'_>) -> Values {
    Some(context.state.aliases_of(context.place).map(|alias| alias.name.clone()).collect())
}

fn idle_days(context: &PolicyContext<'_>) -> Values {
    let idle_millis = context.call.now.millis() - (context.idle_since)().millis();
    single_value(idle_millis.max(0) / (DAY * 1000))
}

fn single_value(value: impl ToString) -> Values {
    Some(vec![value.to_string()])
}

/// Converts a member of a request to the values of a condition key. Numbers are truncated, so that a
/// timestamp becomes whole seconds, which both date and numeric operators can compare.
fn json_values(value: &Value) -> Values {
    match value {
        Value::String(text) => single_value(text),
        Value::Number(number) => single_value(number.to_string().split('.').next().unwrap_or_default()),
        Value::Bool(is_set) => single_value(is_set),
        Value::Array(items) => Some(items.iter().filter_map(json_values).flatten().collect()),
        Value::Null | Value::Object(_) => None,
    }
}

/// Returns the values of all pairs whose key equals `name`, ignoring case. Several pairs match if their keys
/// differ only in case.
fn values_by_name<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>, name: &str) -> Values {
    let matching = pairs.into_iter().filter(|(key, _)| key.to_lowercase() == name.to_lowercase());
    Some(matching.map(|(_, value)| value.to_owned()).collect())
}

#[cfg(test)]
mod tests;
