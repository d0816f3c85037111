//! The API as a service of the server: the table of operations, and the record of each call.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use strongroom_aws::trail::{CompletedCall, parameters};
use strongroom_aws::{
    Access, Api, CallCounts, Caller, Exception, HostedService, KeyMaterial, MaterialVersion, Operation,
    Protocol, Service, ServiceTrouble, Unserved, Worker, operations, request_id,
};
use strongroom_http::HttpResponse;
use strongroom_model::CA_CLUSTER;
use strongroom_store::{Export, RecordsError, Store};

use crate::access::ApiCall;
use crate::worker::POLL_INTERVAL;
use crate::{PrivateCa, errors, model};

/// The names of the API.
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

/// The encoded response to a call, and the same for the trail if the operation changes something.
struct Answer {
    body: Vec<u8>,
    recorded: Value,
}

operations! {
    fn dispatch(&PrivateCa, (&ApiCall<'_>, Operation, Protocol)) -> Answer = invoke;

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

/// Returns a stand-in for the API, which fails every call with this cause.
pub fn unserved(cause: String) -> Arc<dyn Service> {
    Arc::new(Unserved::new(&API, OPERATIONS, cause).with_files(crate::publishing::is_for_file))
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
        let outcome = self
            .check_current()
            .and_then(|()| caller.region.check_among(&self.config.regions).map_err(errors::validation))
            .and_then(|()| dispatch(self, operation.name, (&call, operation, protocol)));
        self.record(caller, operation, &input, outcome.as_ref().map(|answer| &answer.recorded));
        outcome.map(|answer| answer.body)
    }

    fn refused(&self, caller: &Caller, operation: Operation, exception: &Exception) {
        self.record(caller, operation, &Value::Null, Err(exception));
    }

    fn fetch(&self, request: &strongroom_http::HttpRequest<'_>, access: &Access) -> Option<HttpResponse> {
        self.fetch_report(request, access).or_else(|| self.publish(request))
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
        Ok(if self.remove_next()? { Duration::ZERO } else { POLL_INTERVAL })
    }

    fn troubles(&self) -> Vec<ServiceTrouble> {
        Vec::from_iter(self.worker.trouble(CA_CLUSTER, "Private CA can't do its background work"))
    }

    /// Returns those of the authorities that are neither disabled nor deleted.
    fn certificate_validities(&self) -> Vec<(String, RangeInclusive<i64>)> {
        let state = self.records.read();
        let records = state.authorities.values().map(|authority| &authority.record);
        let in_use = records.filter(|record| !record.is_disabled && record.deletion.is_none());
        let ends = in_use.filter_map(|record| {
            let chain = state.chain(&record.id, record.import)?;
            Some((record.arn().to_string(), chain.not_before()..=chain.not_after()))
        });
        ends.collect()
    }

    fn resources(&self) -> Vec<(&'static str, String)> {
        let state = self.records.read();
        let mut kinds = Vec::new();
        for (id, _) in state.authorities.iter().filter(|(_, authority)| authority.record.deletion.is_none()) {
            let issued = state.issued(id);
            let valid = issued.certificates.keys().filter(|serial| !issued.revoked.contains(serial));
            kinds.extend(valid.map(|_| strongroom_model::ISSUED_CERTIFICATE).chain(["private CA"]));
        }
        kinds.into_iter().map(|kind| (kind, String::new())).collect()
    }

    fn key_material(&self) -> Vec<KeyMaterial> {
        let state = self.records.read();
        let records = state.authorities.values().map(|authority| &authority.record);
        let in_use = records.filter(|record| record.key.is_some() && record.deletion.is_none());
        let of = |arn: String| KeyMaterial {
            label: arn.clone(),
            arn,
            cluster: CA_CLUSTER.to_owned(),
            id: String::new(),
            version: MaterialVersion::Current,
            is_imported: false,
        };
        in_use.map(|record| of(record.arn().to_string())).collect()
    }

    fn create_cluster(&self) -> Result<(), String> {
        self.keys.create_cluster()
    }

    fn unused_cluster(&self) -> Option<&'static str> {
        self.records.read().authorities.is_empty().then_some(CA_CLUSTER)
    }
}

impl PrivateCa {
    /// Writes the record of a call to the trail.
    fn record(
        &self,
        caller: &Caller,
        operation: Operation,
        input: &Value,
        outcome: Result<&Value, &Exception>,
    ) {
        let now = self.clock.now();
        let request = parameters(operation.input, input);
        self.trail.write(
            &CompletedCall { api: &API, caller, operation, now, request, outcome }.record(&request_id()),
        );
    }
}

fn invoke<I: DeserializeOwned, O: Serialize>(
    service: &PrivateCa,
    (call, operation, protocol): (&ApiCall<'_>, Operation, Protocol),
    method: fn(&PrivateCa, &ApiCall<'_>, I) -> Result<O, Exception>,
) -> Result<Answer, Exception> {
    let output = method(service, call, API.read(call.input)?)?;
    let recorded =
        operation.changes.then(|| serde_json::to_value(&output).ok()).flatten().unwrap_or_default();
    Ok(Answer { body: protocol.write(&output).map_err(errors::internal)?, recorded })
}
