//! AWS managed keys, which have aliases of the form `alias/aws/SERVICE`.
//!
//! `DescribeKey` creates such a key when it's first called with the alias. The key is stored like any other.
//! Its policy lets the account read its metadata, and lets only its AWS service use it.

use serde_json::{Value, json};
use strongroom_aws::{Caller, Exception, request_id};

use super::rotation::DEFAULT_ROTATION_DAYS;
use super::specs::{KeySpec, KeyUsage};
use crate::Kms;
use crate::access::identifiers::alias_in;
use crate::call::ApiCall;
use crate::records::{Alias, AliasPlace, KeyPlace, KeyRecord, Rotation, SharedProperties};
use crate::state::{Entry, State};

/// The prefix of the aliases of AWS managed keys. Callers can't create, update or delete these aliases.
pub(crate) const AWS_ALIAS_PREFIX: &str = "alias/aws/";

/// The services that have a predefined alias. The second string names the protected data in the key's
/// description. `ListAliases` relies on the alphabetical order.
const SERVICES: &[(&str, &str)] = &[
    ("acm", "ACM private keys"),
    ("backup", "Backup data"),
    ("codeartifact", "CodeArtifact data"),
    ("codecommit", "CodeCommit data"),
    ("dms", "DMS replication instance volumes"),
    ("dynamodb", "DynamoDB data"),
    ("ebs", "EBS volumes"),
    ("elasticfilesystem", "EFS data"),
    ("es", "Elasticsearch data"),
    ("fsx", "FSx resources"),
    ("glue", "Glue data"),
    ("kafka", "Kafka data"),
    ("kinesis", "Kinesis data"),
    ("kinesisvideo", "Kinesis Video Streams data"),
    ("lambda", "Lambda functions"),
    ("rds", "RDS database volumes"),
    ("redshift", "Redshift data"),
    ("s3", "S3 objects"),
    ("secretsmanager", "Secrets Manager data"),
    ("sns", "SNS data"),
    ("sqs", "SQS messages"),
    ("ssm", "SSM parameters"),
    ("xray", "X-Ray data"),
];

impl Kms {
    /// Creates an AWS managed key if `key_id` is a predefined alias in the caller's account and region, and
    /// the alias has no key yet.
    pub(super) fn ensure_aws_managed_key(&self, call: &ApiCall<'_>, key_id: &str) -> Result<(), Exception> {
        let requested = alias_in(key_id).and_then(|alias| alias.strip_prefix(AWS_ALIAS_PREFIX));
        let Some((service, data)) = SERVICES.iter().find(|(service, _)| requested == Some(service)) else {
            return Ok(());
        };
        let alias = service_alias(call.caller, service);
        let is_callers_alias = key_id == alias.name || key_id == alias.arn();
        if !is_callers_alias || self.records.read().aliases.contains_key(&alias) {
            return Ok(());
        }

        let uuid = request_id();
        let place = KeyPlace::for_caller(call.caller, &uuid);
        let record = KeyRecord {
            description: format!("Default key that protects my {data} when no other key is defined"),
            ..KeyRecord::new(place.clone(), service_policy(&place, service).to_string(), call.now)
        };
        let mut properties = SharedProperties {
            rotation: Some(Rotation::every(DEFAULT_ROTATION_DAYS, call.now)),
            ..SharedProperties::new(&place, KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt)
        };
        let supplied_material = &[];
        self.create_material(call, &place, &mut properties, supplied_material)?;

        let is_stored = self.change(|state| {
            // A concurrent call may have created the key while this call generated its material. In that
            // case, commit nothing, and delete the redundant material below.
            if state.aliases.contains_key(&alias) {
                return Ok((Vec::new(), false));
            }
            let alias = Entry::Alias(alias.clone(), Alias::new(&place.id, call.now));
            let entries =
                vec![Entry::Properties(properties.clone()), Entry::Key(Box::new(record.clone())), alias];
            Ok((entries, true))
        });
        if is_stored != Ok(true) {
            self.delete_material(&place, &properties);
        }
        is_stored.map(drop)
    }
}

/// Returns the caller's predefined aliases in alphabetical order, whether or not their keys exist.
pub(super) fn predefined_aliases(caller: &Caller) -> impl Iterator<Item = AliasPlace> {
    SERVICES.iter().map(|(service, _)| service_alias(caller, service))
}

/// Returns whether one of the aliases `alias/aws/…` points to a key.
pub(crate) fn is_aws_managed(state: &State, key: &KeyPlace) -> bool {
    let start = AliasPlace::new(&key.account, &key.region, AWS_ALIAS_PREFIX);
    let end = AliasPlace::new(&key.account, &key.region, &format!("{AWS_ALIAS_PREFIX}{}", char::MAX));
    state.aliases.range(start..end).any(|(_, alias)| alias.target == key.id)
}

fn service_alias(caller: &Caller, service: &str) -> AliasPlace {
    AliasPlace::for_caller(caller, &format!("{AWS_ALIAS_PREFIX}{service}"))
}

/// Returns the key policy of a service's AWS managed key.
fn service_policy(place: &KeyPlace, service: &str) -> Value {
    let KeyPlace { account, region, .. } = place;
    // EBS is part of the EC2 API, so its requests come through that endpoint.
    let endpoint = if service == "ebs" { "ec2" } else { service };

    json!({
        "Version": "2012-10-17",
        "Id": format!("auto-{service}-1"),
        "Statement": [{
            "Sid": format!("Allow access through {service}"),
            "Effect": "Allow",
            "Principal": {"AWS": "*"},
            "Action": [
                "kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:GenerateDataKey*", "kms:DescribeKey",
            ],
            "Resource": "*",
            "Condition": {"StringEquals": {
                "kms:CallerAccount": account,
                "kms:ViaService": format!("{endpoint}.{region}.amazonaws.com"),
            }},
        }, {
            "Sid": "Allow direct access to key metadata to the account",
            "Effect": "Allow",
            "Principal": {"AWS": format!("arn:{}:iam::{account}:root", region.partition())},
            "Action": ["kms:Describe*", "kms:Get*", "kms:List*"],
            "Resource": "*",
        }],
    })
}
