//! The input members of every operation, with the types and limits of the API's published model
//! (<https://github.com/boto/botocore>, botocore/data/cloudhsmv2/2017-04-28/service-2.json).

use strongroom_aws::{Member, Shape, optional, required};

use crate::constraints::{
    BACKUP_ARN, BACKUP_ID, CERT, CLOUDHSM_ARN, CLUSTER_ID, ENI_ID, EXTERNAL_AZ, FILTER_VALUE, HSM_ID,
    IP_ADDRESS, NEXT_TOKEN, REGION, RESOURCE_ID, RESOURCE_POLICY, SUBNET_ID, TAG_KEY, TAG_VALUE,
};
use crate::shapes::{BackupRetentionType, BackupState, ClusterMode, ClusterState, HsmType, NetworkType};

const TAG: Shape =
    Shape::Structure(&[required("Key", Shape::Text(&TAG_KEY)), required("Value", Shape::Text(&TAG_VALUE))]);
const TAG_LIST: Shape = Shape::List(&TAG, 1, 50);
const HSM_TYPE: Shape = Shape::Choice(HsmType::TEXTS);
const RETENTION_POLICY: Shape = Shape::Structure(&[
    required("Type", Shape::Choice(BackupRetentionType::TEXTS)),
    required("Value", Shape::TextOfNumber(7, 379)),
]);
const ANY_FILTER_VALUE: Shape = Shape::Text(&FILTER_VALUE);

pub(crate) static COPY_BACKUP_TO_REGION: &[Member] = &[
    required("DestinationRegion", Shape::Text(&REGION)),
    required("BackupId", Shape::Text(&BACKUP_ID)),
    optional("TagList", TAG_LIST),
];

pub(crate) static CREATE_CLUSTER: &[Member] = &[
    optional("BackupRetentionPolicy", RETENTION_POLICY),
    required("HsmType", HSM_TYPE),
    optional("SourceBackupId", Shape::Text(&BACKUP_ARN)),
    required("SubnetIds", Shape::List(&Shape::Text(&SUBNET_ID), 1, 10)),
    optional("NetworkType", Shape::Choice(NetworkType::TEXTS)),
    optional("TagList", TAG_LIST),
    optional("Mode", Shape::Choice(ClusterMode::TEXTS)),
];

pub(crate) static CREATE_HSM: &[Member] = &[
    required("ClusterId", Shape::Text(&CLUSTER_ID)),
    required("AvailabilityZone", Shape::Text(&EXTERNAL_AZ)),
    optional("IpAddress", Shape::Text(&IP_ADDRESS)),
];

/// The input of `DeleteBackup` and `RestoreBackup`.
pub(crate) static ONE_BACKUP: &[Member] = &[required("BackupId", Shape::Text(&BACKUP_ID))];

pub(crate) static DELETE_CLUSTER: &[Member] = &[required("ClusterId", Shape::Text(&CLUSTER_ID))];

pub(crate) static DELETE_HSM: &[Member] = &[
    required("ClusterId", Shape::Text(&CLUSTER_ID)),
    optional("HsmId", Shape::Text(&HSM_ID)),
    optional("EniId", Shape::Text(&ENI_ID)),
    optional("EniIp", Shape::Text(&IP_ADDRESS)),
];

/// The input of `GetResourcePolicy` and `DeleteResourcePolicy`. The published model makes `ResourceArn`
/// optional, but Strongroom requires it, because a call without an ARN would have no effect.
pub(crate) static ONE_RESOURCE: &[Member] = &[required("ResourceArn", Shape::Text(&CLOUDHSM_ARN))];

pub(crate) static PUT_RESOURCE_POLICY: &[Member] =
    &[required("ResourceArn", Shape::Text(&CLOUDHSM_ARN)), required("Policy", Shape::Text(&RESOURCE_POLICY))];

pub(crate) static DESCRIBE_BACKUPS: &[Member] = &[
    optional("NextToken", Shape::Text(&NEXT_TOKEN)),
    optional("MaxResults", Shape::Number(1, 50)),
    optional(
        "Filters",
        Shape::Filters(&[
            ("backupIds", ANY_FILTER_VALUE),
            ("sourceBackupIds", ANY_FILTER_VALUE),
            ("clusterIds", ANY_FILTER_VALUE),
            ("states", Shape::Choice(BackupState::TEXTS)),
            ("neverExpires", Shape::TextOfBoolean),
        ]),
    ),
    optional("Shared", Shape::Boolean),
    optional("SortAscending", Shape::Boolean),
];

pub(crate) static DESCRIBE_CLUSTERS: &[Member] = &[
    optional(
        "Filters",
        Shape::Filters(&[
            ("clusterIds", ANY_FILTER_VALUE),
            ("vpcIds", ANY_FILTER_VALUE),
            ("states", Shape::Choice(ClusterState::TEXTS)),
        ]),
    ),
    optional("NextToken", Shape::Text(&NEXT_TOKEN)),
    optional("MaxResults", Shape::Number(1, 25)),
];

pub(crate) static INITIALIZE_CLUSTER: &[Member] = &[
    required("ClusterId", Shape::Text(&CLUSTER_ID)),
    required("SignedCert", Shape::Text(&CERT)),
    required("TrustAnchor", Shape::Text(&CERT)),
];

pub(crate) static LIST_TAGS: &[Member] = &[
    required("ResourceId", Shape::Text(&RESOURCE_ID)),
    optional("NextToken", Shape::Text(&NEXT_TOKEN)),
    optional("MaxResults", Shape::Number(1, 100)),
];

pub(crate) static MODIFY_BACKUP_ATTRIBUTES: &[Member] =
    &[required("BackupId", Shape::Text(&BACKUP_ID)), required("NeverExpires", Shape::Boolean)];

pub(crate) static MODIFY_CLUSTER: &[Member] = &[
    optional("HsmType", HSM_TYPE),
    optional("BackupRetentionPolicy", RETENTION_POLICY),
    required("ClusterId", Shape::Text(&CLUSTER_ID)),
];

pub(crate) static TAG_RESOURCE: &[Member] =
    &[required("ResourceId", Shape::Text(&RESOURCE_ID)), required("TagList", TAG_LIST)];

pub(crate) static UNTAG_RESOURCE: &[Member] = &[
    required("ResourceId", Shape::Text(&RESOURCE_ID)),
    required("TagKeyList", Shape::List(&Shape::Text(&TAG_KEY), 1, 50)),
];
