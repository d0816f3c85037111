//! The API as a service of the server: its names, and the table of operations.

use serde_json::Value;
use strongroom_aws::{Api, Caller, Exception, Operation, Protocol, Service};

use crate::resources::ResourceManager;
use crate::{answer, errors, model};

/// The names of the API.
pub static API: Api = Api {
    name: "cloudhsmv2",
    target: "BaldrApiService",
    scope: "cloudhsm",
    cbor_namespace: Some("com.amazonaws.cloudhsmv2"),
    invalid: "CloudHsmInvalidRequestException",
    denied: "CloudHsmAccessDeniedException",
    internal: "CloudHsmInternalFailureException",
};

/// Defines the operations by name, method, members of the input, and whether the operation changes anything.
macro_rules! operations {
    ($($name:ident $method:ident $members:ident $changes:literal,)+) => {
        /// All operations of the API, with the members of their inputs.
        pub const OPERATIONS: &[Operation] = &[
            $(Operation { name: stringify!($name), input: model::$members, changes: $changes },)+
        ];

        fn perform(
            manager: &ResourceManager,
            caller: &Caller,
            name: &str,
            input: Value,
            protocol: Protocol,
        ) -> Result<Vec<u8>, Exception> {
            match name {
                $(stringify!($name) => answer(caller, name, input, protocol, |input| manager.$method(caller, input)),)+
                _ => Err(errors::internal("There is no such operation.")),
            }
        }
    };
}

operations! {
    CopyBackupToRegion copy_backup_to_region COPY_BACKUP_TO_REGION true,
    CreateCluster create_cluster CREATE_CLUSTER true,
    CreateHsm create_hsm CREATE_HSM true,
    DeleteBackup delete_backup ONE_BACKUP true,
    DeleteCluster delete_cluster DELETE_CLUSTER true,
    DeleteHsm delete_hsm DELETE_HSM true,
    DeleteResourcePolicy delete_resource_policy ONE_RESOURCE true,
    DescribeBackups describe_backups DESCRIBE_BACKUPS false,
    DescribeClusters describe_clusters DESCRIBE_CLUSTERS false,
    GetResourcePolicy get_resource_policy ONE_RESOURCE false,
    InitializeCluster initialize_cluster INITIALIZE_CLUSTER true,
    ListTags list_tags LIST_TAGS false,
    ModifyBackupAttributes modify_backup_attributes MODIFY_BACKUP_ATTRIBUTES true,
    ModifyCluster modify_cluster MODIFY_CLUSTER true,
    PutResourcePolicy put_resource_policy PUT_RESOURCE_POLICY true,
    RestoreBackup restore_backup ONE_BACKUP true,
    TagResource tag_resource TAG_RESOURCE true,
    UntagResource untag_resource UNTAG_RESOURCE true,
}

impl Service for ResourceManager {
    fn api(&self) -> &'static Api {
        &API
    }

    fn operation(&self, name: &str) -> Option<Operation> {
        OPERATIONS.iter().find(|operation| operation.name == name).copied()
    }

    fn perform(
        &self,
        caller: &Caller,
        operation: Operation,
        input: Value,
        protocol: Protocol,
    ) -> Result<Vec<u8>, Exception> {
        perform(self, caller, operation.name, input, protocol)
    }
}
