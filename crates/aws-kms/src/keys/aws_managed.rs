//! AWS managed keys, which have the aliases `alias/aws/SERVICE`.
//!
//! They are ordinary keys. Their policy lets the account read them, and lets only their service use them.

use serde_json::{Value, json};
use strongroom_aws::{Caller, Exception, request_id};

use crate::Kms;
use crate::access::alias_in;
use crate::call::ApiCall;
use crate::keys::rotation::ROTATION_DAYS;
use crate::keys::specs::{KeySpec, KeyUsage};
use crate::records::{Alias, AliasPlace, Core, KeyPlace, KeyRecord, Rotation};
use crate::state::{Entry, State};

/// The start of the aliases that no call can create, change or delete.
pub(crate) const AWS_PREFIX: &str = "alias/aws/";

/// The services with a predefined alias, in alphabetical order, and what the key's description says that it
/// protects.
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
    /// Creates the key of a predefined alias, if `name` is one of the caller's that has none yet.
    pub(crate) fn provide_aws_managed_key(&self, call: &ApiCall<'_>, name: &str) -> Result<(), Exception> {
        let named = alias_in(name).and_then(|alias| alias.strip_prefix(AWS_PREFIX));
        let Some((service, data)) = SERVICES.iter().find(|(service, _)| named == Some(service)) else {
            return Ok(());
        };
        let alias = alias_of(call.caller, service);
        let is_own = name == alias.name || name == alias.arn();
        if !is_own || self.records.read().aliases.contains_key(&alias) {
            return Ok(());
        }

        let place = KeyPlace::of(call.caller, &request_id());
        let record = KeyRecord {
            description: format!("Default key that protects my {data} when no other key is defined"),
            ..KeyRecord::new(place.clone(), policy(&place, service).to_string(), call.now)
        };
        let mut core = Core {
            rotation: Some(Rotation::every(ROTATION_DAYS, call.now)),
            ..Core::new(&place, KeySpec::SymmetricDefault, KeyUsage::EncryptDecrypt)
        };
        self.add_material(call, &place, &mut core, &[])?;

        let is_stored = self.change(|state| {
            // Another call may have been faster.
            if state.aliases.contains_key(&alias) {
                return Ok((Vec::new(), false));
            }
            let alias = Entry::Alias(alias.clone(), Alias::new(&place.id, call.now));
            Ok((vec![Entry::Core(core.clone()), Entry::Key(Box::new(record.clone())), alias], true))
        });
        if is_stored != Ok(true) {
            self.forget_material(&place, &core);
        }
        is_stored.map(drop)
    }
}

/// Returns the caller's predefined aliases in alphabetical order, with or without a key.
pub(crate) fn predefined_aliases(caller: &Caller) -> impl Iterator<Item = AliasPlace> {
    SERVICES.iter().map(|(service, _)| alias_of(caller, service))
}

pub(crate) fn is_aws_managed(state: &State, key: &KeyPlace) -> bool {
    let bound = |name: &str| AliasPlace::new(&key.account, &key.region, name);
    let mut aliases = state.aliases.range(bound(AWS_PREFIX)..bound(&format!("{AWS_PREFIX}{}", char::MAX)));
    aliases.any(|(_, alias)| alias.target == key.id)
}

fn alias_of(caller: &Caller, service: &str) -> AliasPlace {
    AliasPlace::new(&caller.account, &caller.region, &format!("{AWS_PREFIX}{service}"))
}

fn policy(KeyPlace { account, region, .. }: &KeyPlace, service: &str) -> Value {
    let endpoint = if service == "ebs" { "ec2" } else { service };
    json!({
        "Version": "2012-10-17",
        "Id": format!("auto-{service}-1"),
        "Statement": [{
            "Sid": format!("Allow access through {service}"),
            "Effect": "Allow",
            "Principal": {"AWS": "*"},
            "Action": ["kms:Encrypt", "kms:Decrypt", "kms:ReEncrypt*", "kms:GenerateDataKey*", "kms:DescribeKey"],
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
