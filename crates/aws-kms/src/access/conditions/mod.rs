//! The condition keys of AWS KMS, and their values for a call (AWS KMS Developer Guide, "AWS KMS condition
//! keys": <https://docs.aws.amazon.com/kms/latest/developerguide/conditions-kms.html>).

mod global;

use std::collections::BTreeMap;

use base64ct::{Base64, Encoding};
use serde_json::{Map, Value};
use strongroom_aws::Timestamp;
use strongroom_aws::policy::{AccessRequest, Decision, Policy};

use crate::access::Facts;
use crate::access::identifiers::{Names, aliases_of, resolve};
use crate::call::ApiCall;
use crate::crypto::encryption::SYMMETRIC;
use crate::crypto::recipient::measurement;
use crate::records::{Core, KeyPlace};
use crate::state::State;

/// What the conditions of a key's policy can be about: a call, and the key.
pub(crate) struct Circumstances<'a> {
    pub(crate) call: &'a ApiCall<'a>,
    /// The permission that the call needs, such as `Encrypt`.
    pub(crate) action: &'a str,
    pub(crate) state: &'a State,
    pub(crate) place: &'a KeyPlace,
    pub(crate) core: &'a Core,
    pub(crate) tags: &'a BTreeMap<String, String>,
    pub(crate) facts: &'a Facts<'a>,
    /// Returns since when nobody has used the key, as far as KMS knows.
    pub(crate) idle_since: &'a dyn Fn() -> Timestamp,
}

/// The values of a condition key, or `None` if the call has none.
type Values = Option<Vec<String>>;

/// Where the values of a condition key come from.
enum Source {
    /// A member of the request, by its JSON Pointer (RFC 6901).
    Member(&'static str),
    /// The same, with the value for requests without the member.
    MemberOr(&'static str, &'static str),
    Always(&'static str),
    /// The key, the caller, or several members.
    Other(fn(&Circumstances<'_>) -> Values),
    /// Only services of AWS make calls that have it.
    Never,
}

use Source::{Always, Member, MemberOr, Never, Other};

const ALL: &[&str] = &[];
const CREATE_GRANT: &[&str] = &["CreateGrant"];
const DATA_KEYS: &[&str] = &[
    "GenerateDataKey",
    "GenerateDataKeyPair",
    "GenerateDataKeyPairWithoutPlaintext",
    "GenerateDataKeyWithoutPlaintext",
];
const IMPORT: &[&str] = &["ImportKeyMaterial"];
const PAIRS: &[&str] = &["GenerateDataKeyPair", "GenerateDataKeyPairWithoutPlaintext"];
const SIGNATURES: &[&str] = &["Sign", "Verify"];
const WRAPPING: &[&str] = &["GetParametersForImport"];

/// The condition keys without `kms:`, the permissions for which they have values, and where these come from.
/// `CreateKey` isn't in the list, because no key's policy is asked about it.
const KEYS: &[(&str, &[&str], Source)] = &[
    ("BypassPolicyLockoutSafetyCheck", &["PutKeyPolicy"], Member("/BypassPolicyLockoutSafetyCheck")),
    ("CallerAccount", ALL, Other(|about| one(&about.call.caller.account))),
    ("CustomerMasterKeySpec", ALL, Other(|about| one(about.core.spec))),
    ("CustomerMasterKeyUsage", ALL, Other(|about| one(about.core.usage))),
    ("DataKeyPairSpec", PAIRS, Member("/KeyPairSpec")),
    ("EncapsulationAlgorithm", &["Decapsulate", "Encapsulate"], Member("/EncapsulationAlgorithm")),
    ("EncryptionAlgorithm", &["Decrypt", "Encrypt"], MemberOr("/EncryptionAlgorithm", SYMMETRIC)),
    ("EncryptionAlgorithm", &["ReEncryptFrom"], MemberOr("/SourceEncryptionAlgorithm", SYMMETRIC)),
    ("EncryptionAlgorithm", &["ReEncryptTo"], MemberOr("/DestinationEncryptionAlgorithm", SYMMETRIC)),
    ("EncryptionAlgorithm", DATA_KEYS, Always(SYMMETRIC)),
    ("EncryptionContextKeys", ALL, Other(context_keys)),
    ("ExpirationModel", IMPORT, Member("/ExpirationModel")),
    ("GrantConstraintSourceArn", CREATE_GRANT, Member("/Constraints/SourceArn")),
    ("GrantConstraintType", CREATE_GRANT, Other(constraint_type)),
    ("GrantIsForAWSResource", &["CreateGrant", "ListGrants", "RevokeGrant"], Always("false")),
    ("GrantOperations", CREATE_GRANT, Member("/Operations")),
    ("GranteePrincipal", CREATE_GRANT, Member("/GranteePrincipal")),
    ("GranteeServicePrincipal", CREATE_GRANT, Member("/GranteeServicePrincipal")),
    ("KeyAgreementAlgorithm", &["DeriveSharedSecret"], Member("/KeyAgreementAlgorithm")),
    ("KeyOrigin", ALL, Other(|about| one(about.core.origin))),
    ("KeySpec", ALL, Other(|about| one(about.core.spec))),
    ("KeyUsage", ALL, Other(|about| one(about.core.usage))),
    ("MacAlgorithm", &["GenerateMac", "VerifyMac"], Member("/MacAlgorithm")),
    ("MessageType", SIGNATURES, MemberOr("/MessageType", "RAW")),
    ("MultiRegion", ALL, Other(|about| one(about.core.primary.is_some()))),
    ("MultiRegionKeyType", ALL, Other(multi_region_key_type)),
    ("PolicyName", &["GetKeyPolicy", "PutKeyPolicy"], MemberOr("/PolicyName", "default")),
    ("PrimaryRegion", &["UpdatePrimaryRegion"], Member("/PrimaryRegion")),
    ("ReEncryptOnSameKey", &["ReEncryptFrom", "ReEncryptTo"], Other(is_on_same_key)),
    ("ReplicaRegion", &["ReplicateKey"], Member("/ReplicaRegion")),
    ("RequestAlias", ALL, Other(|about| about.facts.alias.and_then(one))),
    ("ResourceAliases", ALL, Other(aliases)),
    ("RetiringPrincipal", CREATE_GRANT, Member("/RetiringPrincipal")),
    ("RetiringServicePrincipal", CREATE_GRANT, Member("/RetiringServicePrincipal")),
    ("RotationPeriodInDays", &["EnableKeyRotation"], MemberOr("/RotationPeriodInDays", "365")),
    (
        "ScheduleKeyDeletionPendingWindowInDays",
        &["ScheduleKeyDeletion"],
        MemberOr("/PendingWindowInDays", "30"),
    ),
    ("SigningAlgorithm", SIGNATURES, Member("/SigningAlgorithm")),
    ("TrailingDaysWithoutKeyUsage", &["DisableKey", "ScheduleKeyDeletion"], Other(idle_days)),
    ("ValidTo", IMPORT, Member("/ValidTo")),
    ("ViaService", ALL, Never),
    ("WrappingAlgorithm", WRAPPING, Member("/WrappingAlgorithm")),
    ("WrappingKeySpec", WRAPPING, Member("/WrappingKeySpec")),
];

/// What follows `kms:` in the keys with a name of the caller's choice, and in those about enclaves.
const CONTEXT: &str = "encryptioncontext:";
const ATTESTATION: &str = "recipientattestation:";

/// The numbers of registers in the attestation documents of enclaves, and in those of NitroTPM.
const REGISTERS: [(&str, u8); 2] = [("pcr", 32), ("nitrotpmpcr", 24)];

/// What a condition key can tell here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// Calls can have it.
    Known,
    /// Only services of AWS make calls that have it.
    OfServices,
    /// AWS KMS doesn't have it.
    Unknown,
}

impl Meaning {
    /// Returns the meaning of a condition key that begins with `kms:`.
    pub(crate) fn of(name: &str) -> Self {
        let name = name.to_ascii_lowercase();
        let Some(name) = name.strip_prefix("kms:") else { return Self::Known };
        if let Some(register) = name.strip_prefix(ATTESTATION) {
            let is_known = register == "imagesha384"
                || REGISTERS.iter().any(|(prefix, count)| {
                    let number = register.strip_prefix(prefix).and_then(|digits| digits.parse::<u8>().ok());
                    number.is_some_and(|number| number < *count)
                });
            return if is_known { Self::Known } else { Self::Unknown };
        }
        match KEYS.iter().find(|(key, ..)| key.eq_ignore_ascii_case(name)) {
            Some((_, _, Never)) => Self::OfServices,
            Some(_) => Self::Known,
            None if name.starts_with(CONTEXT) => Self::Known,
            None => Self::Unknown,
        }
    }
}

impl Circumstances<'_> {
    /// Asks a policy whether it allows the call.
    pub(crate) fn ask(&self, policy: &Policy) -> Decision {
        policy.decide(&AccessRequest {
            caller: self.call.caller,
            action: &format!("kms:{}", self.action),
            resource: &self.place.arn(),
            facts: &|name| self.values(name),
        })
    }

    /// Returns the values of a condition key, whose name is in lower case.
    fn values(&self, name: &str) -> Values {
        let Some(name) = name.strip_prefix("kms:") else { return self.global(name) };
        if let Some(key) = name.strip_prefix(CONTEXT) {
            return named(self.context(), key);
        }
        if let Some(register) = name.strip_prefix(ATTESTATION) {
            let document = self.call.input.pointer("/Recipient/AttestationDocument")?;
            return one(measurement(&Base64::decode_vec(document.as_str()?).ok()?, register)?);
        }
        let has = |(key, actions, _): &&(&str, &[&str], Source)| {
            key.eq_ignore_ascii_case(name) && (actions.is_empty() || actions.contains(&self.action))
        };
        let member = |pointer| self.call.input.pointer(pointer).and_then(texts);
        match &KEYS.iter().find(has)?.2 {
            Member(pointer) => member(pointer),
            MemberOr(pointer, default) => member(pointer).or_else(|| one(default)),
            Always(value) => one(value),
            Other(read) => read(self),
            Never => None,
        }
    }

    /// Returns the encryption context of the call. That of a new grant is in its constraints.
    fn context(&self) -> Vec<(&str, &str)> {
        if let Some(context) = self.facts.context {
            return context.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
        }
        if self.action != "CreateGrant" {
            return Vec::new();
        }
        let pairs = constraint(self).into_iter().flat_map(|(_, pairs)| pairs);
        pairs.filter_map(|(key, value)| Some((key.as_str(), value.as_str()?))).collect()
    }
}

/// The constraints of a grant on the encryption context, and where they are in a request.
const CONSTRAINTS: [(&str, &str); 2] = [
    ("EncryptionContextEquals", "/Constraints/EncryptionContextEquals"),
    ("EncryptionContextSubset", "/Constraints/EncryptionContextSubset"),
];

/// Returns the constraint of a new grant on the encryption context. An empty one is none.
fn constraint<'a>(about: &Circumstances<'a>) -> Option<(&'static str, &'a Map<String, Value>)> {
    let of = |(name, pointer)| Some((name, about.call.input.pointer(pointer)?.as_object()?));
    CONSTRAINTS.into_iter().filter_map(of).find(|(_, pairs)| !pairs.is_empty())
}

fn constraint_type(about: &Circumstances<'_>) -> Values {
    constraint(about).and_then(|(name, _)| one(name))
}

fn context_keys(about: &Circumstances<'_>) -> Values {
    Some(about.context().into_iter().map(|(key, _)| key.to_owned()).collect())
}

fn multi_region_key_type(about: &Circumstances<'_>) -> Values {
    let primary = about.core.primary.as_ref()?;
    one(if *primary == about.place.region { "PRIMARY" } else { "REPLICA" })
}

/// Returns whether `ReEncrypt` decrypts and encrypts with the same key. It finds the one that decrypts first.
fn is_on_same_key(about: &Circumstances<'_>) -> Values {
    let destination = about.call.input.pointer("/DestinationKeyId")?.as_str()?;
    let destination = resolve(about.state, about.call.caller, destination, Names::KeysAndAliases).ok();
    one(destination.is_some() && destination == about.call.first_key())
}

fn aliases(about: &Circumstances<'_>) -> Values {
    Some(aliases_of(about.state, about.place).map(|place| place.name.clone()).collect())
}

fn idle_days(about: &Circumstances<'_>) -> Values {
    const DAY: i64 = 24 * 3600 * 1000;
    one((about.call.now.millis() - (about.idle_since)().millis()).max(0) / DAY)
}

fn one(value: impl ToString) -> Values {
    Some(vec![value.to_string()])
}

/// Returns the values of a member as texts. Times are in whole seconds, which dates and numbers can be
/// compared with.
fn texts(value: &Value) -> Values {
    match value {
        Value::String(text) => one(text),
        Value::Number(number) => one(number.to_string().split('.').next().unwrap_or_default()),
        Value::Bool(is_set) => one(is_set),
        Value::Array(items) => Some(items.iter().filter_map(texts).flatten().collect()),
        Value::Null | Value::Object(_) => None,
    }
}

/// Returns the value of the pair with a name, whose case doesn't matter. Several names can differ only in
/// case.
fn named<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>, name: &str) -> Values {
    let fits = |(key, _): &(&str, &str)| key.to_lowercase() == name.to_lowercase();
    Some(pairs.into_iter().filter(fits).map(|(_, value)| value.to_owned()).collect())
}

#[cfg(test)]
mod tests;
