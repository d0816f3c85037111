//! Connects the CloudHSM API to the server: the API's wire names, and the method for each operation.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::Value;
use strongroom_aws::{
    Api, CallCounts, Caller, Exception, Operation, Protocol, Service, UnavailableService, operations,
};

use crate::resources::ResourceManager;
use crate::{Output, model, respond};

/// The names that identify the CloudHSM API and its common exceptions on the wire.
pub static API: Api = Api {
    name: "cloudhsmv2",
    // AWS's internal name for CloudHSM, which clients send in `X-Amz-Target`.
    target: "BaldrApiService",
    scope: "cloudhsm",
    cbor_namespace: Some("com.amazonaws.cloudhsmv2"),
    invalid: "CloudHsmInvalidRequestException",
    denied: "CloudHsmAccessDeniedException",
    internal: "CloudHsmInternalFailureException",
    message_member: "Message",
};

operations! {
    fn dispatch(&ResourceManager, (&Caller, &str, Value, Protocol)) -> Vec<u8> = invoke;

    // The columns: operation, method, input members in `model`, and whether the operation changes anything.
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

/// Returns a stand-in for the API that fails every call with `cause`. The daemon serves it if the API's
/// records can't be opened.
pub fn unavailable(cause: String) -> Arc<dyn Service> {
    Arc::new(UnavailableService::new(&API, OPERATIONS, cause))
}

impl Service for ResourceManager {
    fn api(&self) -> &'static Api {
        &API
    }

    fn operations(&self) -> &'static [Operation] {
        OPERATIONS
    }

    fn calls(&self) -> Option<&CallCounts> {
        Some(&self.calls)
    }

    fn perform(
        &self,
        caller: &Caller,
        operation: Operation,
        input: Value,
        protocol: Protocol,
    ) -> Result<Vec<u8>, Exception> {
        dispatch(self, operation.name, (caller, operation.name, input, protocol))
    }
}

/// Calls one method of the resource manager, with its input decoded and its output encoded.
fn invoke<I: DeserializeOwned, O: Output>(
    manager: &ResourceManager,
    (caller, operation, input, protocol): (&Caller, &str, Value, Protocol),
    method: fn(&ResourceManager, &Caller, I) -> Result<O, Exception>,
) -> Result<Vec<u8>, Exception> {
    respond(caller, operation, input, protocol, |input| method(manager, caller, input))
}
