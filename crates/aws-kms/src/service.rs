//! Connects KMS to the API server and the daemon: the table of operations, the steps around every call, and
//! the hooks for background work, backups and status.

use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde_json::Value;
use strongroom_aws::hsm::ConnectError;
use strongroom_aws::trail::request_parameters;
use strongroom_aws::{
    Api, CallCounts, Caller, Exception, HostedService, KeyMaterial, KeyStoreLogin, Operation, Protocol,
    Service, ServiceProblem, UnavailableService, Worker, operations,
};
use strongroom_model::KMS_CLUSTER;
use strongroom_store::{Export, RecordsError, Store};

use crate::access::identifiers::resource_names;
use crate::call::{ApiCall, EventDetails};
use crate::declared::without_material;
use crate::keys::aws_managed::{AWS_ALIAS_PREFIX, is_aws_managed};
use crate::trail::FinishedCall;
use crate::values::wipe;
use crate::worker::{NextScan, POLL_INTERVAL};
use crate::{Kms, LastUse, errors, model};

/// The names that identify KMS on the wire, and the names of its generic exceptions.
pub static API: Api = Api {
    name: "kms",
    target: "TrentService",
    scope: "kms",
    cbor_namespace: None,
    invalid: "ValidationException",
    denied: "AccessDeniedException",
    internal: "KMSInternalException",
    message_member: "message",
};

// Each row has the operation's name, its method of `Kms`, its input in `model.rs`, and whether it changes
// anything.
operations! {
    fn dispatch(&Kms, &ApiCall<'_>) -> Value = invoke;

    CancelKeyDeletion cancel_key_deletion ONE_KEY true,
    ConnectCustomKeyStore connect_custom_key_store ONE_STORE true,
    CreateAlias create_alias ALIAS_AND_KEY true,
    CreateCustomKeyStore create_custom_key_store CREATE_CUSTOM_KEY_STORE true,
    CreateGrant create_grant CREATE_GRANT true,
    CreateKey create_key CREATE_KEY true,
    Decapsulate decapsulate DECAPSULATE false,
    Decrypt decrypt DECRYPT false,
    DeleteAlias delete_alias DELETE_ALIAS true,
    DeleteCustomKeyStore delete_custom_key_store ONE_STORE true,
    DeleteImportedKeyMaterial delete_imported_key_material DELETE_IMPORTED true,
    DeriveSharedSecret derive_shared_secret DERIVE_SHARED_SECRET false,
    DescribeCustomKeyStores describe_custom_key_stores DESCRIBE_STORES false,
    DescribeKey describe_key KEY_AND_TOKENS false,
    DisableKey disable_key ONE_KEY true,
    DisableKeyRotation disable_key_rotation ONE_KEY true,
    DisconnectCustomKeyStore disconnect_custom_key_store ONE_STORE true,
    EnableKey enable_key ONE_KEY true,
    EnableKeyRotation enable_key_rotation ENABLE_ROTATION true,
    Encapsulate encapsulate ENCAPSULATE false,
    Encrypt encrypt ENCRYPT false,
    GenerateDataKey generate_data_key GENERATE_DATA_KEY false,
    GenerateDataKeyPair generate_data_key_pair GENERATE_DATA_KEY_PAIR false,
    GenerateDataKeyPairWithoutPlaintext generate_data_key_pair_without_plaintext GENERATE_DATA_KEY_PAIR false,
    GenerateDataKeyWithoutPlaintext generate_data_key_without_plaintext GENERATE_DATA_KEY false,
    GenerateMac generate_mac GENERATE_MAC false,
    GenerateRandom generate_random GENERATE_RANDOM false,
    GetKeyLastUsage get_key_last_usage ONE_KEY false,
    GetKeyPolicy get_key_policy GET_KEY_POLICY false,
    GetKeyRotationStatus get_key_rotation_status ONE_KEY false,
    GetParametersForImport get_parameters_for_import GET_PARAMETERS_FOR_IMPORT false,
    GetPublicKey get_public_key KEY_AND_TOKENS false,
    ImportKeyMaterial import_key_material IMPORT_KEY_MATERIAL true,
    ListAliases list_aliases LIST_ALIASES false,
    ListGrants list_grants LIST_GRANTS false,
    ListKeyPolicies list_key_policies LIST_KEY_POLICIES false,
    ListKeyRotations list_key_rotations LIST_ROTATIONS false,
    ListKeys list_keys LIST_KEYS false,
    ListResourceTags list_resource_tags LIST_RESOURCE_TAGS false,
    ListRetirableGrants list_retirable_grants LIST_RETIRABLE false,
    PutKeyPolicy put_key_policy PUT_KEY_POLICY true,
    ReEncrypt re_encrypt RE_ENCRYPT false,
    ReplicateKey replicate_key REPLICATE_KEY true,
    RetireGrant retire_grant RETIRE_GRANT true,
    RevokeGrant revoke_grant REVOKE_GRANT true,
    RotateKeyOnDemand rotate_key_on_demand ONE_KEY true,
    ScheduleKeyDeletion schedule_key_deletion SCHEDULE_DELETION true,
    Sign sign SIGN false,
    TagResource tag_resource TAG_RESOURCE true,
    UntagResource untag_resource UNTAG_RESOURCE true,
    UpdateAlias update_alias ALIAS_AND_KEY true,
    UpdateCustomKeyStore update_custom_key_store UPDATE_CUSTOM_KEY_STORE true,
    UpdateKeyDescription update_key_description UPDATE_DESCRIPTION true,
    UpdatePrimaryRegion update_primary_region UPDATE_PRIMARY_REGION true,
    Verify verify VERIFY false,
    VerifyMac verify_mac VERIFY_MAC false,
}

/// Returns a stand-in for a KMS that couldn't be started. It fails every call with an error that includes
/// `cause`.
pub fn unavailable(cause: String) -> Arc<dyn Service> {
    Arc::new(UnavailableService::new(&API, OPERATIONS, cause))
}

impl Service for Kms {
    fn api(&self) -> &'static Api {
        &API
    }

    fn operations(&self) -> &'static [Operation] {
        OPERATIONS
    }

    fn resource_names(&self, caller: &Caller, input: &Value) -> Vec<String> {
        resource_names(&self.records.read(), caller, input)
    }

    fn calls(&self) -> Option<&CallCounts> {
        Some(&self.calls)
    }

    fn perform(
        &self,
        caller: &Caller,
        operation: Operation,
        mut input: Value,
        protocol: Protocol,
    ) -> Result<Vec<u8>, Exception> {
        let now = self.clock.now();
        let call = ApiCall::new(caller, operation.name, &input, now);
        // The parameters for the CloudTrail event must be copied before the input is wiped.
        let request = without_material(request_parameters(operation.input, &input));

        let outcome = self.execute(&call);
        let details = call.into_details();
        wipe(&mut input);

        // Collect the keys whose last use must be updated. There can be several: `ReEncrypt` uses two.
        let used_keys = if outcome.is_ok() && counts_as_key_use(operation.name) {
            details.keys.clone()
        } else {
            Vec::new()
        };
        let event_id = self.log_call(FinishedCall {
            caller,
            operation,
            now,
            request,
            details,
            outcome: outcome.as_ref(),
        });
        for place in used_keys {
            let last_use = LastUse {
                operation: operation.name,
                time: now,
                event_id: event_id.clone(),
                request_id: caller.request_id.clone(),
            };
            self.last_uses.lock().insert(place, last_use);
        }

        let mut response = outcome?;
        let body = protocol.write(&response).map_err(|error| errors::internal(error.to_string()));
        wipe(&mut response);
        body
    }

    fn on_rejected(&self, caller: &Caller, operation: Operation, exception: &Exception) {
        self.log_call(FinishedCall {
            caller,
            operation,
            now: self.clock.now(),
            request: Value::Null,
            details: EventDetails::default(),
            outcome: Err(exception),
        });
    }
}

impl HostedService for Kms {
    fn store(&self) -> &Arc<dyn Store> {
        self.records.store()
    }

    fn export(&self) -> Result<Export, RecordsError> {
        self.records.export()
    }

    fn catch_up(&self) -> Result<(), RecordsError> {
        self.records.catch_up()?;
        // If another machine has changed a key store, the worker may have to connect or disconnect it.
        if self.records.read().take_stores_changed() {
            self.worker.wake();
        }
        Ok(())
    }

    fn worker(&self) -> &Worker {
        &self.worker
    }

    fn work(&self) -> Result<Duration, Exception> {
        self.trail.expire(&*self.clock);

        match self.run_background_tasks() {
            // A change to a key can enable further tasks, so the worker continues without a delay.
            Ok(has_changed_keys) => Ok(if has_changed_keys { Duration::ZERO } else { POLL_INTERVAL }),
            Err(error) => {
                // Force a new scan, which finds the tasks that the error has left undone.
                *self.next_scan.lock() = NextScan::default();
                Err(error)
            }
        }
    }

    fn problems(&self) -> Vec<ServiceProblem> {
        let worker_problem = self.worker.problem(KMS_CLUSTER, "KMS can't do its background work");
        worker_problem.into_iter().chain(self.records.read().failed_stores()).collect()
    }

    fn resources(&self) -> Vec<(&'static str, String)> {
        let state = self.records.read();

        // `strongroom explore` uses this list to find resources that a tested program has leaked. AWS managed
        // keys and their aliases are left out, because no program can delete them.
        let aliases = state.aliases.keys().filter(|alias| !alias.name.starts_with(AWS_ALIAS_PREFIX));
        let mut resources: Vec<_> = aliases.map(|alias| ("KMS alias", alias.name.clone())).collect();

        for (place, key) in &state.keys {
            if key.record.deletion.is_some() || is_aws_managed(&state, place) {
                continue;
            }
            resources.push(("KMS key", key.record.description.clone()));
            for grant in state.grants_of(place) {
                resources.push(("KMS grant", grant.name.clone().unwrap_or_default()));
            }
        }
        resources
    }

    fn key_material(&self) -> Vec<KeyMaterial> {
        self.records.read().key_material()
    }

    fn key_store_logins(&self) -> Vec<KeyStoreLogin> {
        self.store_logins()
    }

    fn create_cluster(&self) -> Result<(), ConnectError> {
        self.own_cluster.get().map(drop)
    }

    fn unused_cluster(&self) -> Option<&'static str> {
        let state = self.records.read();
        if state.properties_by_id.is_empty() && state.wrapping_keys.is_empty() {
            Some(KMS_CLUSTER)
        } else {
            None
        }
    }
}

impl Kms {
    /// Runs the operation of a call, and returns its response.
    fn execute(&self, call: &ApiCall<'_>) -> Result<Value, Exception> {
        self.check_records_are_current()?;
        self.check_region(&call.caller.region)?;
        let mut response = dispatch(self, call.operation, call)?;

        // A dry run performs the whole operation, to find every error, and its response is discarded here. An
        // operation that changes records ends a dry run itself before it commits, and never gets here.
        if call.input["DryRun"] == true {
            wipe(&mut response);
            return Err(errors::dry_run());
        }
        Ok(response)
    }
}

/// Returns whether `GetKeyLastUsage` reports an operation as a use of its key.
fn counts_as_key_use(operation: &str) -> bool {
    matches!(
        operation,
        "Decapsulate"
            | "Decrypt"
            | "DeriveSharedSecret"
            | "Encapsulate"
            | "Encrypt"
            | "GenerateDataKey"
            | "GenerateDataKeyPair"
            | "GenerateDataKeyPairWithoutPlaintext"
            | "GenerateDataKeyWithoutPlaintext"
            | "GenerateMac"
            | "ReEncrypt"
            | "Sign"
            | "Verify"
            | "VerifyMac"
    )
}

/// Deserializes the request into the input type of an operation's method, and calls the method.
fn invoke<I: DeserializeOwned>(
    kms: &Kms,
    call: &ApiCall<'_>,
    method: fn(&Kms, &ApiCall<'_>, I) -> Result<Value, Exception>,
) -> Result<Value, Exception> {
    method(kms, call, API.read(call.input)?)
}
