//! Tests of the table of operations.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_aws::{Protocol, Service as _};

use super::*;
use crate::{API, OPERATIONS};

fn perform(world: &World, name: &str, input: Value) -> Value {
    let operation = world.manager.operation(name).unwrap();
    let input = operation.check(&API, input).unwrap();
    let body = world.resources().perform(&ann(), operation, input, Protocol::Json).unwrap();
    serde_json::from_slice(&body).unwrap()
}

#[test]
fn each_operation_reaches_its_method_and_answers_with_its_members() {
    let world = World::new();
    let mut called = BTreeSet::new();
    let mut call = |name: &'static str, input: Value, members: &[&str]| {
        called.insert(name);
        let answer = perform(&world, name, input);
        let found: BTreeSet<_> = answer.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(found, members.iter().copied().collect(), "{name}");
        answer
    };
    let new = json!({"HsmType": "hsm1.medium", "SubnetIds": ["subnet-01234567"]});
    let id = call("CreateCluster", new, &["Cluster"])["Cluster"]["ClusterId"].take();
    let hsm = call("CreateHsm", json!({"ClusterId": id, "AvailabilityZone": "us-east-1a"}), &["Hsm"]);
    let signed = json!({"ClusterId": id, "SignedCert": "signed", "TrustAnchor": "anchor"});
    call("InitializeCluster", signed, &["State", "StateMessage"]);
    world.plane.activate(id.as_str().unwrap());
    let retention = json!({"Type": "DAYS", "Value": "7"});
    call("ModifyCluster", json!({"ClusterId": id, "BackupRetentionPolicy": retention}), &["Cluster"]);
    call("DescribeClusters", json!({}), &["Clusters"]);

    let tags = json!([{"Key": "a", "Value": ""}, {"Key": "b", "Value": ""}, {"Key": "c", "Value": ""}]);
    call("TagResource", json!({"ResourceId": id, "TagList": tags}), &[]);
    call("UntagResource", json!({"ResourceId": id, "TagKeyList": ["b"]}), &[]);
    let first = call("ListTags", json!({"ResourceId": id, "MaxResults": 1}), &["NextToken", "TagList"]);
    let rest = call("ListTags", json!({"ResourceId": id, "NextToken": first["NextToken"]}), &["TagList"]);
    assert_eq!(rest["TagList"], json!([tags[2]]));

    let backup = call("DescribeBackups", json!({}), &["Backups"])["Backups"][0].take();
    let (backup, arn) = (&backup["BackupId"], &backup["BackupArn"]);
    call("ModifyBackupAttributes", json!({"BackupId": backup, "NeverExpires": true}), &["Backup"]);
    let copy = json!({"BackupId": backup, "DestinationRegion": "eu-west-1"});
    call("CopyBackupToRegion", copy, &["DestinationBackup"]);
    let policy = r#"{"Statement":{"Effect":"Allow","Principal":"*","Action":"*"}}"#;
    call("PutResourcePolicy", json!({"ResourceArn": arn, "Policy": policy}), &["Policy", "ResourceArn"]);
    call("GetResourcePolicy", json!({"ResourceArn": arn}), &["Policy"]);
    call("DeleteResourcePolicy", json!({"ResourceArn": arn}), &["Policy", "ResourceArn"]);
    call("GetResourcePolicy", json!({"ResourceArn": arn}), &["Policy"]);
    call("DeleteBackup", json!({"BackupId": backup}), &["Backup"]);
    call("RestoreBackup", json!({"BackupId": backup}), &["Backup"]);

    call("DeleteHsm", json!({"ClusterId": id, "HsmId": hsm["Hsm"]["HsmId"]}), &["HsmId"]);
    call("DeleteCluster", json!({"ClusterId": id}), &["Cluster"]);
    assert_eq!(called, OPERATIONS.iter().map(|operation| operation.name).collect());
}

#[test]
fn describe_clusters_returns_pages_of_25_by_default() {
    let world = World::with(ResourceConfig {
        clusters_per_account: 26,
        allow_hsm1: true,
        ..ResourceConfig::default()
    });
    let call = |name, input| perform(&world, name, input);
    for _ in 0..26 {
        call("CreateCluster", json!({"HsmType": "hsm1.medium", "SubnetIds": ["subnet-01234567"]}));
    }
    let first = call("DescribeClusters", json!({}));
    assert_eq!(first["Clusters"].as_array().unwrap().len(), 25);
    let rest = call("DescribeClusters", json!({"NextToken": first["NextToken"]}));
    assert_eq!(rest["Clusters"].as_array().unwrap().len(), 1);
}
