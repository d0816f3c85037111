//! Connects Private CA to the API server and the daemon: the table of operations, the steps around every
//! call, and the hooks for background work, backups and status.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use strongroom_aws::hsm::ConnectError;
use strongroom_aws::trail::{CompletedCall, request_parameters};
use strongroom_aws::{
    Access, Api, CallCounts, Caller, Exception, HostedService, KeyMaterial, MaterialVersion, Operation,
    Protocol, Service, ServiceProblem, UnavailableService, Worker, operations, request_id,
};
use strongroom_http::{HttpRequest, HttpResponse};
use strongroom_model::{CA_CLUSTER, ISSUED_CERTIFICATE};
use strongroom_store::{Export, RecordsError, Store};

use crate::access::ApiCall;
use crate::publishing::is_file_request;
use crate::worker::POLL_INTERVAL;
use crate::{PrivateCa, errors, model};

/// The names that identify Private CA on the wire, and the names of its generic exceptions.
pub static API: Api = Api {
    name: "acm-pca",
    target: "ACMPrivateCA",
    scope: "acm-pca",
    cbor_namespace: Some("com.amazonaws.acmpca"),
    invalid: "ValidationException",
    denied: "AccessDeniedException",
    internal: "InternalFailure",
    message_member: "message",
};

/// The response of a successful call.
struct Response {
    /// The response in the protocol of the request.
    body: Vec<u8>,
    /// The response as JSON for the CloudTrail event. It's null for an operation that changes nothing.
    for_trail: Value,
}

// Each row has the operation's name, its method of `PrivateCa`, its input in `model.rs`, and whether it
// changes anything.
operations! {
    fn dispatch(&PrivateCa, (&ApiCall<'_>, Operation, Protocol)) -> Response = invoke;

    BatchCreateCertificateAuthorityReplica create_replica CREATE_REPLICAS true,
    CreateCertificateAuthority create_authority CREATE_AUTHORITY true,
    CreateCertificateAuthorityAssociation create_association ASSOCIATION true,
    CreateCertificateAuthorityAuditReport create_report CREATE_REPORT true,
    CreateCertificateAuthorityReplica create_replica CREATE_REPLICA true,
    CreatePermission create_permission CREATE_PERMISSION true,
    DeleteCertificateAuthority delete_authority DELETE_AUTHORITY true,
    DeleteCertificateAuthorityAssociation delete_association ASSOCIATION true,
    DeletePermission delete_permission DELETE_PERMISSION true,
    DeletePolicy delete_policy ONE_RESOURCE true,
    DescribeCertificateAuthority describe_authority ONE_AUTHORITY false,
    DescribeCertificateAuthorityAuditReport describe_report DESCRIBE_REPORT false,
    GetCertificate get_certificate GET_CERTIFICATE false,
    GetCertificateAuthorityCertificate get_authority_certificate ONE_AUTHORITY false,
    GetCertificateAuthorityCsr get_csr ONE_AUTHORITY false,
    GetPolicy get_policy ONE_RESOURCE false,
    ImportCertificateAuthorityCertificate import_certificate IMPORT true,
    IssueCertificate issue_certificate ISSUE true,
    ListCertificateAuthorities list_authorities LIST_AUTHORITIES false,
    ListCertificateAuthorityAssociations list_associations PAGE_OF_AUTHORITY false,
    ListCertificateAuthorityReplicas list_replicas PAGE_OF_AUTHORITY false,
    ListPermissions list_permissions PAGE_OF_AUTHORITY false,
    ListTags list_tags PAGE_OF_AUTHORITY false,
    PutPolicy put_policy PUT_POLICY true,
    RestoreCertificateAuthority restore_authority ONE_AUTHORITY true,
    RevokeCertificate revoke_certificate REVOKE true,
    TagCertificateAuthority tag_authority TAGGING true,
    UntagCertificateAuthority untag_authority TAGGING true,
    UpdateCertificateAuthority update_authority UPDATE_AUTHORITY true,
}

/// Returns a stand-in for a Private CA that couldn't be started. It fails every call with an error that
/// includes `cause`.
pub fn unavailable(cause: String) -> Arc<dyn Service> {
    Arc::new(UnavailableService::new(&API, OPERATIONS, cause).with_files(is_file_request))
}

impl Service for PrivateCa {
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
        let call = ApiCall { caller, operation: operation.name, input: &input, now: self.clock.now() };
        let outcome = self.execute(&call, operation, protocol);

        self.log_call(caller, operation, &input, outcome.as_ref().map(|response| &response.for_trail));
        outcome.map(|response| response.body)
    }

    fn on_rejected(&self, caller: &Caller, operation: Operation, exception: &Exception) {
        self.log_call(caller, operation, &Value::Null, Err(exception));
    }

    fn fetch(&self, request: &HttpRequest<'_>, access: &Access) -> Option<HttpResponse> {
        self.serve_report(request, access).or_else(|| self.serve_revocation_request(request))
    }
}

impl HostedService for PrivateCa {
    fn store(&self) -> &Arc<dyn Store> {
        self.records.store()
    }

    fn export(&self) -> Result<Export, RecordsError> {
        self.records.export()
    }

    fn catch_up(&self) -> Result<(), RecordsError> {
        self.records.catch_up().map(drop)
    }

    fn worker(&self) -> &Worker {
        &self.worker
    }

    fn work(&self) -> Result<Duration, Exception> {
        self.trail.expire(&*self.clock);
        let did_work = self.clean_up_step()?;
        Ok(if did_work { Duration::ZERO } else { POLL_INTERVAL })
    }

    fn problems(&self) -> Vec<ServiceProblem> {
        Vec::from_iter(self.worker.problem(CA_CLUSTER, "Private CA can't do its background work"))
    }

    /// Returns the validity periods of the certificates of all CAs that are neither disabled nor deleted.
    fn certificate_validities(&self) -> Vec<(String, RangeInclusive<i64>)> {
        let state = self.records.read();
        state
            .authority_records()
            .filter(|record| !record.is_disabled && record.deletion.is_none())
            .filter_map(|record| {
                let chain = state.chain(&record.id, record.import)?;
                Some((record.arn().to_string(), chain.not_before()..=chain.not_after()))
            })
            .collect()
    }

    /// Returns the kind and the name of each CA that isn't deleted, and of each of its unrevoked
    /// certificates. The API gives these resources no user-chosen names, so all names are empty.
    fn resources(&self) -> Vec<(&'static str, String)> {
        let state = self.records.read();

        let mut resources = Vec::new();
        for record in state.authority_records().filter(|record| record.deletion.is_none()) {
            let issued = state.issued(&record.id);
            let unrevoked = issued.certificates.keys().filter(|serial| !issued.revoked.contains(serial));
            resources.extend(unrevoked.map(|_| (ISSUED_CERTIFICATE, String::new())));
            resources.push(("private CA", String::new()));
        }
        resources
    }

    fn key_material(&self) -> Vec<KeyMaterial> {
        let state = self.records.read();
        state
            .authority_records()
            .filter(|record| record.key.is_some() && record.deletion.is_none())
            .map(|record| record.arn().to_string())
            .map(|arn| KeyMaterial {
                label: arn.clone(),
                arn,
                cluster: CA_CLUSTER.to_owned(),
                id: String::new(),
                version: MaterialVersion::Current,
                is_imported: false,
            })
            .collect()
    }

    fn create_cluster(&self) -> Result<(), ConnectError> {
        self.keys.create_cluster()
    }

    fn unused_cluster(&self) -> Option<&'static str> {
        if self.records.read().authorities.is_empty() { Some(CA_CLUSTER) } else { None }
    }
}

impl PrivateCa {
    /// Runs the operation of a call, and returns its response.
    fn execute(
        &self,
        call: &ApiCall<'_>,
        operation: Operation,
        protocol: Protocol,
    ) -> Result<Response, Exception> {
        self.check_records_are_current()?;
        call.caller
            .region
            .check_among(&self.config.regions)
            .map_err(|error| errors::validation(error.to_string()))?;
        dispatch(self, operation.name, (call, operation, protocol))
    }

    /// Writes the CloudTrail event of a call.
    fn log_call(
        &self,
        caller: &Caller,
        operation: Operation,
        input: &Value,
        outcome: Result<&Value, &Exception>,
    ) {
        let now = self.clock.now();
        let request = request_parameters(operation.input, input);
        let call = CompletedCall { api: &API, caller, operation, now, request, outcome };
        self.trail.write(&call.record(&request_id()));
    }
}

/// Deserializes the request into the input type of an operation's method, calls the method, and serializes
/// its output.
fn invoke<I: DeserializeOwned, O: Serialize>(
    service: &PrivateCa,
    (call, operation, protocol): (&ApiCall<'_>, Operation, Protocol),
    method: fn(&PrivateCa, &ApiCall<'_>, I) -> Result<O, Exception>,
) -> Result<Response, Exception> {
    let output = method(service, call, API.read(call.input)?)?;

    let for_trail =
        if operation.changes { serde_json::to_value(&output).unwrap_or_default() } else { Value::Null };
    Ok(Response {
        body: protocol.write(&output).map_err(|error| errors::internal(error.to_string()))?,
        for_trail,
    })
}
