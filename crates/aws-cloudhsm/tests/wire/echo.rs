//! The API without resources behind it: it records its inputs, and returns outputs with all members.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::Value;
use strongroom_aws::{Api, Caller, Exception, Operation, Protocol, Service};
use strongroom_aws_cloudhsm::shapes::*;
use strongroom_aws_cloudhsm::{API, OPERATIONS, errors, respond};

/// The recorded calls, and the next answer.
#[derive(Default)]
pub(crate) struct Echo {
    /// The inputs and callers of all calls, in the format of `Debug`.
    pub(crate) asked: Mutex<Vec<(Caller, String)>>,
    /// The error for the next call, if any.
    pub(crate) refuse: Mutex<Option<Exception>>,
    /// The duration of each call.
    pub(crate) slow: Mutex<Duration>,
    /// Whether the next call panics.
    pub(crate) panic: Mutex<bool>,
    /// The number of calls.
    pub(crate) calls: AtomicUsize,
}

impl Echo {
    fn ask(&self, caller: &Caller, input: &dyn std::fmt::Debug) -> Result<(), Exception> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        self.asked.lock().unwrap().push((caller.clone(), format!("{input:?}")));
        let slow = *self.slow.lock().unwrap();
        std::thread::sleep(slow);
        assert!(!std::mem::take(&mut *self.panic.lock().unwrap()), "asked to panic");
        self.refuse.lock().unwrap().take().map_or(Ok(()), Err)
    }

    /// Returns the last call.
    pub(crate) fn last(&self) -> (Caller, String) {
        self.asked.lock().unwrap().last().expect("a call").clone()
    }

    /// The number of calls.
    pub(crate) fn count(&self) -> usize {
        self.calls.load(Ordering::SeqCst)
    }
}

pub(crate) fn id<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().unwrap()
}

pub(crate) fn tags() -> Vec<Tag> {
    vec![Tag { key: id("a"), value: id("b") }, Tag { key: id("Zweck"), value: id("") }]
}

/// Returns a cluster with all members.
pub(crate) fn cluster() -> Cluster {
    Cluster {
        backup_policy: BackupPolicy::Default,
        backup_retention_policy: Some(BackupRetentionPolicy {
            r#type: BackupRetentionType::Days,
            value: RetentionDays::DEFAULT,
        }),
        cluster_id: id("cluster-abcdefg2345"),
        create_timestamp: Some(Timestamp::from_millis(1_795_318_859_000)),
        hsms: vec![hsm()],
        hsm_type: HsmType::Hsm2mMedium,
        hsm_type_rollback_expiration: Some(Timestamp::from_millis(1_795_318_859_250)),
        pre_co_password: Some("PASSWORD".to_owned()),
        security_group: Some("sg-01234567".to_owned()),
        source_backup_id: Some(id("backup-abcdefg2345")),
        state: ClusterState::Active,
        state_message: Some("Ready.".to_owned()),
        subnet_mapping: BTreeMap::from([("us-east-1a".to_owned(), id("subnet-01234567"))]),
        vpc_id: Some("vpc-01234567".to_owned()),
        network_type: Some(NetworkType::Ipv4),
        certificates: Some(Certificates {
            cluster_csr: Some("1".to_owned()),
            hsm_certificate: Some("2".to_owned()),
            aws_hardware_certificate: Some("3".to_owned()),
            manufacturer_hardware_certificate: Some("4".to_owned()),
            cluster_certificate: Some("5".to_owned()),
        }),
        tag_list: tags(),
        mode: Some(ClusterMode::NonFips),
    }
}

/// Returns a cluster with the required members only.
pub(crate) fn bare_cluster() -> Cluster {
    Cluster {
        backup_retention_policy: None,
        create_timestamp: None,
        hsms: Vec::new(),
        hsm_type_rollback_expiration: None,
        pre_co_password: None,
        security_group: None,
        source_backup_id: None,
        state_message: None,
        vpc_id: None,
        network_type: None,
        certificates: None,
        mode: None,
        ..cluster()
    }
}

fn hsm() -> Hsm {
    Hsm {
        availability_zone: Some(id("us-east-1a")),
        cluster_id: Some(id("cluster-abcdefg2345")),
        subnet_id: Some(id("subnet-01234567")),
        eni_id: Some(id("eni-01234567")),
        eni_ip: Some("127.0.1.2".to_owned()),
        eni_ip_v6: Some("::1".to_owned()),
        hsm_id: id("hsm-abcdefg2345"),
        hsm_type: Some(HsmType::Hsm1Medium),
        state: HsmState::CreateInProgress,
        state_message: Some("Soon.".to_owned()),
    }
}

fn backup() -> Backup {
    Backup {
        backup_id: id("backup-abcdefg2345"),
        backup_arn: Some("arn:aws:cloudhsm:us-east-1:123456789012:backup/backup-abcdefg2345".to_owned()),
        backup_state: BackupState::PendingDeletion,
        cluster_id: Some(id("cluster-abcdefg2345")),
        create_timestamp: Some(Timestamp::from_millis(946_684_800_000)),
        copy_timestamp: Some(Timestamp::from_millis(946_684_801_500)),
        never_expires: Some(false),
        source_region: Some(id("eu-west-1")),
        source_backup: Some(id("backup-bcdefga2345")),
        source_cluster: Some(id("cluster-bcdefga2345")),
        delete_timestamp: Some(Timestamp::from_millis(946_684_802_000)),
        tag_list: tags(),
        hsm_type: Some(HsmType::Hsm1Medium),
        mode: Some(ClusterMode::Fips),
    }
}

/// The number of items in each list.
pub(crate) const LISTED: i64 = 7;

/// Returns a page of a list. `item` returns the item with a number, from 1.
fn page<T>(after: Option<Position>, most: Option<u32>, item: fn(i64) -> T) -> Page<T> {
    let first = after.map_or(1, |position| position.created.millis() + 1);
    let last = (first - 1 + i64::from(most.unwrap_or(100))).min(LISTED);
    let next_token = (last < LISTED)
        .then(|| Position { created: Timestamp::from_millis(last), id: format!("item {last}") });
    Page { items: (first..=last).map(item).collect(), next_token }
}

/// Returns the seven exceptions of the model with a message, each with the name and the status that it must
/// have.
pub(crate) fn exceptions(message: &str) -> [(Exception, &'static str, u16); 7] {
    [
        (errors::denied(message), "CloudHsmAccessDeniedException", 400),
        (errors::internal(message), "CloudHsmInternalFailureException", 500),
        (errors::invalid(message), "CloudHsmInvalidRequestException", 400),
        (errors::not_found(message), "CloudHsmResourceNotFoundException", 400),
        (errors::limit(message), "CloudHsmResourceLimitExceededException", 400),
        (errors::service(message), "CloudHsmServiceException", 400),
        (errors::tag(message), "CloudHsmTagException", 400),
    ]
}

impl Service for Echo {
    fn api(&self) -> &'static Api {
        &API
    }

    fn operations(&self) -> &'static [Operation] {
        OPERATIONS
    }

    fn perform(
        &self,
        caller: &Caller,
        operation: Operation,
        input: Value,
        protocol: Protocol,
    ) -> Result<Vec<u8>, Exception> {
        /// Records an input of a type, and answers with the output that a function makes of it.
        macro_rules! echo {
            ($input:ty, $output:expr) => {
                respond(caller, operation.name, input, protocol, |input: $input| {
                    self.ask(caller, &input).map(|()| input).map($output)
                })
            };
        }
        match operation.name {
            "CreateCluster" => echo!(CreateClusterInput, |_| cluster()),
            "DescribeClusters" => echo!(DescribeClustersInput, |input| {
                let item = |number| if number == 1 { cluster() } else { bare_cluster() };
                page(input.next_token, input.max_results, item)
            }),
            "InitializeCluster" => echo!(InitializeClusterInput, |_| InitializeClusterOutput {
                state: ClusterState::InitializeInProgress,
                state_message: Some("Initialising.".to_owned()),
            }),
            "ModifyCluster" => echo!(ModifyClusterInput, |_| cluster()),
            "DeleteCluster" => echo!(DeleteClusterInput, |_| cluster()),
            "CreateHsm" => echo!(CreateHsmInput, |_| hsm()),
            "DeleteHsm" => echo!(DeleteHsmInput, |_| hsm().hsm_id),
            "DescribeBackups" => {
                echo!(DescribeBackupsInput, |input| page(input.next_token, input.max_results, |_| backup()))
            }
            "ModifyBackupAttributes" => echo!(ModifyBackupAttributesInput, |_| backup()),
            "CopyBackupToRegion" => echo!(CopyBackupToRegionInput, |_| DestinationBackup {
                create_timestamp: Some(Timestamp::from_millis(946_684_800_000)),
                source_region: id("us-east-1"),
                source_backup: id("backup-abcdefg2345"),
                source_cluster: id("cluster-abcdefg2345"),
            }),
            "DeleteBackup" => echo!(DeleteBackupInput, |_| backup()),
            "RestoreBackup" => echo!(RestoreBackupInput, |_| backup()),
            "ListTags" => echo!(ListTagsInput, |input| {
                let tag = |number: i64| Tag { key: id(&number.to_string()), value: id("") };
                page(input.next_token, input.max_results, tag)
            }),
            "TagResource" => echo!(TagResourceInput, drop),
            "UntagResource" => echo!(UntagResourceInput, drop),
            "PutResourcePolicy" => echo!(PutResourcePolicyInput, |input| {
                PolicyOutput { resource_arn: input.resource_arn, policy: Some(input.policy) }
            }),
            "GetResourcePolicy" => echo!(GetResourcePolicyInput, |_| None::<ResourcePolicy>),
            "DeleteResourcePolicy" => echo!(DeleteResourcePolicyInput, |input| {
                PolicyOutput { resource_arn: input.resource_arn, policy: Some(id("{}")) }
            }),
            other => panic!("no output for {other}"),
        }
    }
}
