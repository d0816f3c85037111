//! The list of condition keys, and their values for calls.

use serde_json::json;
use strongroom_aws::Caller;

use super::*;
use crate::keys::specs::{KeyOrigin, KeySpec, KeyUsage};
use crate::records::{Alias, AliasPlace};

/// The condition keys in AWS's service reference for KMS, and in the developer guide's table of permissions.
/// Those of attestation documents have numbers.
const REFERENCE: &[&str] = &[
    "BypassPolicyLockoutSafetyCheck",
    "CallerAccount",
    "CustomerMasterKeySpec",
    "CustomerMasterKeyUsage",
    "DataKeyPairSpec",
    "EncapsulationAlgorithm",
    "EncryptionAlgorithm",
    "EncryptionContextKeys",
    "ExpirationModel",
    "GrantConstraintSourceArn",
    "GrantConstraintType",
    "GrantIsForAWSResource",
    "GrantOperations",
    "GranteePrincipal",
    "GranteeServicePrincipal",
    "KeyAgreementAlgorithm",
    "KeyOrigin",
    "KeySpec",
    "KeyUsage",
    "MacAlgorithm",
    "MessageType",
    "MultiRegion",
    "MultiRegionKeyType",
    "PolicyName",
    "PrimaryRegion",
    "ReEncryptOnSameKey",
    "ReplicaRegion",
    "RequestAlias",
    "ResourceAliases",
    "RetiringPrincipal",
    "RetiringServicePrincipal",
    "RotationPeriodInDays",
    "ScheduleKeyDeletionPendingWindowInDays",
    "SigningAlgorithm",
    "TrailingDaysWithoutKeyUsage",
    "ValidTo",
    "ViaService",
    "WrappingAlgorithm",
    "WrappingKeySpec",
];

#[test]
fn the_condition_keys_are_those_of_the_service_reference() {
    let mut known: Vec<_> = CONDITION_KEYS.iter().map(|(key, ..)| *key).collect();
    known.dedup();
    assert_eq!(known, REFERENCE);
    for (name, meaning) in [
        ("kms:keyspec", ConditionKeySupport::Supported),
        ("kms:KeySpecs", ConditionKeySupport::Unknown),
        ("kms:ViaService", ConditionKeySupport::ServicesOnly),
        ("kms:EncryptionContext:aws:s3:arn", ConditionKeySupport::Supported),
        ("kms:EncryptionContext", ConditionKeySupport::Unknown),
        ("kms:RecipientAttestation:ImageSha384", ConditionKeySupport::Supported),
        ("kms:RecipientAttestation:ImageSha256", ConditionKeySupport::Unknown),
        ("kms:RecipientAttestation:PCR31", ConditionKeySupport::Supported),
        ("kms:RecipientAttestation:PCR32", ConditionKeySupport::Unknown),
        ("kms:RecipientAttestation:NitroTPMPCR23", ConditionKeySupport::Supported),
        ("kms:RecipientAttestation:NitroTPMPCR24", ConditionKeySupport::Unknown),
        ("aws:SourceArn", ConditionKeySupport::Supported),
    ] {
        assert_eq!(ConditionKeySupport::for_name(name), meaning, "{name}");
    }
}

const ID: &str = "1234abcd-12ab-34cd-56ef-1234567890ab";

/// A call whose values tests ask for.
struct Asked {
    action: &'static str,
    input: Value,
    caller: Caller,
    properties: SharedProperties,
    context: Option<crate::access::EncryptionContext>,
}

impl Asked {
    fn new(action: &'static str, input: Value) -> Self {
        let caller = Caller::new("111111111111".parse().unwrap(), "us-east-1".parse().unwrap(), "");
        let properties = SharedProperties {
            id: ID.to_owned(),
            origin: KeyOrigin::External,
            ..crate::testing::properties(KeySpec::Rsa2048, KeyUsage::SignVerify)
        };
        Self { action, input, caller, properties, context: None }
    }

    fn values(&self, name: &str) -> Vec<String> {
        let now = Timestamp::from_millis(1_795_318_859_000);
        let place = KeyPlace::for_caller(&self.caller, ID);
        let mut state = State::default();
        for (name, target) in [("alias/a", ID), ("alias/b", "another")] {
            let of = AliasPlace {
                account: place.account.clone(),
                region: place.region.clone(),
                name: name.to_owned(),
            };
            state.aliases.insert(of, Alias { target: target.to_owned(), created: now, updated: now });
        }
        let call = ApiCall::new(&self.caller, "Operation", &self.input, now);
        call.record_key(&place);
        let about = PolicyContext {
            call: &call,
            action: self.action,
            state: &state,
            place: &place,
            properties: &self.properties,
            tags: &BTreeMap::from([("Team".to_owned(), "blue".to_owned())]),
            request: &RequestContext { encryption_context: self.context.as_ref(), alias: Some("alias/a") },
            idle_since: &|| now.plus_seconds(-3 * DAY + 1),
        };
        about.values(&name.to_ascii_lowercase()).unwrap_or_default()
    }
}

/// Each row has a permission, the request, a condition key, and the values that AWS documents. `None` stands
/// for an absent key.
#[test]
#[expect(clippy::too_many_lines, reason = "a flat table of cases")]
fn requests_give_condition_keys_their_values() {
    let constraints =
        json!({"Constraints": {"EncryptionContextSubset": {"Shop": "north"}, "SourceArn": "arn:x"}});
    // Terraform sends an empty constraint for the one that it doesn't use.
    let equals =
        json!({"Constraints": {"EncryptionContextEquals": {"Job": "1"}, "EncryptionContextSubset": {}}});
    let subset =
        json!({"Constraints": {"EncryptionContextEquals": {}, "EncryptionContextSubset": {"Job": "1"}}});
    let tags = json!({"Tags": [{"TagKey": "Team", "TagValue": "red"}, {"TagKey": "b", "TagValue": ""}]});
    for (action, input, key, values) in [
        ("PutKeyPolicy", json!({}), "kms:BypassPolicyLockoutSafetyCheck", None),
        (
            "PutKeyPolicy",
            json!({"BypassPolicyLockoutSafetyCheck": true}),
            "kms:BypassPolicyLockoutSafetyCheck",
            Some("true"),
        ),
        ("PutKeyPolicy", json!({"PolicyName": "AWS_RAM"}), "kms:PolicyName", Some("AWS_RAM")),
        ("GetKeyPolicy", json!({}), "kms:PolicyName", Some("default")),
        ("ListKeyPolicies", json!({}), "kms:PolicyName", None),
        ("GenerateDataKeyPair", json!({"KeyPairSpec": "RSA_2048"}), "kms:DataKeyPairSpec", Some("RSA_2048")),
        (
            "Encapsulate",
            json!({"EncapsulationAlgorithm": "ML_KEM"}),
            "kms:EncapsulationAlgorithm",
            Some("ML_KEM"),
        ),
        ("Encrypt", json!({}), "kms:EncryptionAlgorithm", Some("SYMMETRIC_DEFAULT")),
        ("GenerateDataKey", json!({}), "kms:EncryptionAlgorithm", Some("SYMMETRIC_DEFAULT")),
        ("Decrypt", json!({"EncryptionAlgorithm": "A"}), "kms:EncryptionAlgorithm", Some("A")),
        ("ReEncryptFrom", json!({"SourceEncryptionAlgorithm": "A"}), "kms:EncryptionAlgorithm", Some("A")),
        ("ReEncryptTo", json!({"DestinationEncryptionAlgorithm": "A"}), "kms:EncryptionAlgorithm", Some("A")),
        ("Sign", json!({}), "kms:EncryptionAlgorithm", None),
        ("ImportKeyMaterial", json!({}), "kms:ExpirationModel", None),
        ("ImportKeyMaterial", json!({"ValidTo": 1_546_257_599.5}), "kms:ValidTo", Some("1546257599")),
        ("CreateGrant", constraints.clone(), "kms:GrantConstraintSourceArn", Some("arn:x")),
        ("CreateGrant", constraints.clone(), "kms:GrantConstraintType", Some("EncryptionContextSubset")),
        ("CreateGrant", equals, "kms:GrantConstraintType", Some("EncryptionContextEquals")),
        ("CreateGrant", subset.clone(), "kms:GrantConstraintType", Some("EncryptionContextSubset")),
        ("CreateGrant", subset, "kms:EncryptionContextKeys", Some("Job")),
        ("CreateGrant", json!({}), "kms:GrantConstraintType", None),
        ("CreateGrant", constraints.clone(), "kms:EncryptionContext:shop", Some("north")),
        ("CreateGrant", constraints.clone(), "kms:EncryptionContextKeys", Some("Shop")),
        ("ListGrants", constraints, "kms:EncryptionContextKeys", None),
        (
            "CreateGrant",
            json!({"Operations": ["Sign", "Verify"]}),
            "kms:GrantOperations",
            Some("Sign Verify"),
        ),
        ("CreateGrant", json!({"GranteePrincipal": "a"}), "kms:GranteePrincipal", Some("a")),
        ("CreateGrant", json!({"GranteeServicePrincipal": "a"}), "kms:GranteeServicePrincipal", Some("a")),
        ("CreateGrant", json!({}), "kms:RetiringPrincipal", None),
        ("CreateGrant", json!({"RetiringPrincipal": "a"}), "kms:RetiringPrincipal", Some("a")),
        ("CreateGrant", json!({"RetiringServicePrincipal": "a"}), "kms:RetiringServicePrincipal", Some("a")),
        ("RevokeGrant", json!({}), "kms:GrantIsForAWSResource", Some("false")),
        ("RetireGrant", json!({}), "kms:GrantIsForAWSResource", None),
        (
            "DeriveSharedSecret",
            json!({"KeyAgreementAlgorithm": "ECDH"}),
            "kms:KeyAgreementAlgorithm",
            Some("ECDH"),
        ),
        ("VerifyMac", json!({"MacAlgorithm": "HMAC_SHA_256"}), "kms:MacAlgorithm", Some("HMAC_SHA_256")),
        ("Sign", json!({}), "kms:MessageType", Some("RAW")),
        ("Verify", json!({"MessageType": "DIGEST"}), "kms:MessageType", Some("DIGEST")),
        ("Sign", json!({"SigningAlgorithm": "ECDSA_SHA_256"}), "kms:SigningAlgorithm", Some("ECDSA_SHA_256")),
        (
            "UpdatePrimaryRegion",
            json!({"PrimaryRegion": "eu-west-1"}),
            "kms:PrimaryRegion",
            Some("eu-west-1"),
        ),
        ("ReplicateKey", json!({"ReplicaRegion": "eu-west-1"}), "kms:ReplicaRegion", Some("eu-west-1")),
        ("EnableKeyRotation", json!({"RotationPeriodInDays": 90}), "kms:RotationPeriodInDays", Some("90")),
        ("EnableKeyRotation", json!({}), "kms:RotationPeriodInDays", Some("365")),
        (
            "ScheduleKeyDeletion",
            json!({"PendingWindowInDays": 7}),
            "kms:ScheduleKeyDeletionPendingWindowInDays",
            Some("7"),
        ),
        ("ScheduleKeyDeletion", json!({}), "kms:ScheduleKeyDeletionPendingWindowInDays", Some("30")),
        ("DisableKey", json!({}), "kms:TrailingDaysWithoutKeyUsage", Some("2")),
        ("EnableKey", json!({}), "kms:TrailingDaysWithoutKeyUsage", None),
        ("GetParametersForImport", json!({"WrappingAlgorithm": "A"}), "kms:WrappingAlgorithm", Some("A")),
        ("GetParametersForImport", json!({"WrappingKeySpec": "A"}), "kms:WrappingKeySpec", Some("A")),
        ("ReEncryptTo", json!({"DestinationKeyId": ID}), "kms:ReEncryptOnSameKey", Some("true")),
        ("ReEncryptFrom", json!({"DestinationKeyId": "alias/a"}), "kms:ReEncryptOnSameKey", Some("true")),
        ("ReEncryptFrom", json!({"DestinationKeyId": "alias/b"}), "kms:ReEncryptOnSameKey", Some("false")),
        ("ReEncryptFrom", json!({"DestinationKeyId": "alias/c"}), "kms:ReEncryptOnSameKey", Some("false")),
        ("TagResource", tags.clone(), "aws:TagKeys", Some("Team b")),
        ("TagResource", tags.clone(), "aws:RequestTag/team", Some("red")),
        ("TagResource", tags.clone(), "aws:RequestTag/other", None),
        ("ReplicateKey", tags, "aws:TagKeys", None),
        ("UntagResource", json!({"TagKeys": ["a"]}), "aws:TagKeys", Some("a")),
        ("Sign", json!({}), "kms:ViaService", None),
        ("Sign", json!({}), "kms:KeySpecs", None),
    ] {
        let found = Asked::new(action, input).values(key).join(" ");
        assert_eq!(found, values.unwrap_or_default(), "{action} {key}");
    }
}

#[test]
fn keys_and_callers_give_condition_keys_their_values() {
    let mut asked = Asked::new("DescribeKey", json!({}));
    asked.caller.origin.address = Some([10, 1, 2, 3].into());
    for (key, values) in [
        ("kms:CallerAccount", "111111111111"),
        ("kms:CustomerMasterKeySpec", "RSA_2048"),
        ("kms:CustomerMasterKeyUsage", "SIGN_VERIFY"),
        ("kms:KeyOrigin", "EXTERNAL"),
        ("kms:KeySpec", "RSA_2048"),
        ("kms:KeyUsage", "SIGN_VERIFY"),
        ("kms:MultiRegion", "false"),
        ("kms:MultiRegionKeyType", ""),
        ("kms:RequestAlias", "alias/a"),
        ("kms:ResourceAliases", "alias/a"),
        ("aws:CurrentTime", "2026-11-22T03:40:59Z"),
        ("aws:EpochTime", "1795318859"),
        ("aws:MultiFactorAuthPresent", ""),
        ("aws:PrincipalAccount", "111111111111"),
        ("aws:PrincipalArn", "arn:aws:iam::111111111111:root"),
        ("aws:PrincipalIsAWSService", "false"),
        ("aws:PrincipalType", "Account"),
        ("aws:RequestedRegion", "us-east-1"),
        ("aws:ResourceAccount", "111111111111"),
        ("aws:ResourceTag/TEAM", "blue"),
        ("aws:SecureTransport", "true"),
        ("aws:SourceArn", ""),
        ("aws:SourceIp", "10.1.2.3"),
        ("aws:UserAgent", ""),
        ("aws:userid", "111111111111"),
        ("aws:username", ""),
        ("aws:ViaAWSService", "false"),
    ] {
        assert_eq!(asked.values(key).join(" "), values, "{key}");
    }
    asked.caller.origin.agent = "boto3".to_owned();
    asked.caller.identity = Some("user/team/ann".to_owned().try_into().unwrap());
    asked.properties.primary = Some("us-east-1".parse().unwrap());
    for (key, values) in [
        ("kms:MultiRegion", "true"),
        ("kms:MultiRegionKeyType", "PRIMARY"),
        ("aws:PrincipalArn", "arn:aws:iam::111111111111:user/team/ann"),
        ("aws:PrincipalType", "User"),
        ("aws:UserAgent", "boto3"),
        ("aws:username", "ann"),
    ] {
        assert_eq!(asked.values(key).join(" "), values, "{key}");
    }
    asked.caller.identity = Some("role/app".to_owned().try_into().unwrap());
    asked.properties.primary = Some("eu-west-1".parse().unwrap());
    for (key, values) in [
        ("kms:MultiRegionKeyType", "REPLICA"),
        ("aws:MultiFactorAuthPresent", "false"),
        ("aws:PrincipalType", "AssumedRole"),
        ("aws:username", ""),
    ] {
        assert_eq!(asked.values(key).join(" "), values, "{key}");
    }
}

#[test]
fn names_in_the_encryption_context_ignore_case() {
    let mut asked = Asked::new("Encrypt", json!({}));
    assert_eq!(asked.values("kms:EncryptionContextKeys"), Vec::<String>::new());
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    asked.context = Some([pair("Stage", "a"), pair("aws:s3:ARN", "b")].into());
    assert_eq!(asked.values("kms:EncryptionContextKeys"), ["Stage", "aws:s3:ARN"]);
    assert_eq!(asked.values("kms:EncryptionContext:STAGE"), ["a"]);
    assert_eq!(asked.values("kms:EncryptionContext:aws:s3:arn"), ["b"]);
    assert_eq!(asked.values("kms:EncryptionContext:sta"), Vec::<String>::new());
}

/// The registers of an attestation document are those of an enclave or of a NitroTPM.
#[test]
fn attestation_documents_give_the_registers() {
    use ciborium::cbor;
    let document = |registers: &str| {
        let mut content = Vec::new();
        let payload = cbor!({registers => {0 => ciborium::Value::Bytes(vec![0xAB; 2]), 8 => ciborium::Value::Bytes(vec![1])}});
        ciborium::into_writer(&payload.unwrap(), &mut content).unwrap();
        let signed = cbor!([0, {}, ciborium::Value::Bytes(content), 0]).unwrap();
        let mut document = Vec::new();
        ciborium::into_writer(&signed, &mut document).unwrap();
        let recipient = json!({"Recipient": {"AttestationDocument": Base64::encode_string(&document)}});
        Asked::new("Decrypt", recipient)
    };
    let (enclave, tpm) = (document("pcrs"), document("nitrotpm_pcrs"));
    for (name, of_enclave, of_tpm) in [
        ("ImageSha384", "abab", ""),
        ("PCR0", "abab", ""),
        ("PCR8", "01", ""),
        ("PCR1", "", ""),
        ("NitroTPMPCR8", "", "01"),
    ] {
        let key = format!("kms:RecipientAttestation:{name}");
        assert_eq!(
            (enclave.values(&key).concat(), tpm.values(&key).concat()),
            (of_enclave.into(), of_tpm.into()),
            "{name}"
        );
    }
    assert!(Asked::new("Decrypt", json!({})).values("kms:RecipientAttestation:PCR0").is_empty());
}
