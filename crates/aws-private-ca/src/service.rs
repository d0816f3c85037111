//! The API as a service of the server: the table of operations.

use serde_json::Value;
use strongroom_aws::{Access, Api, Caller, Exception, Operation, Protocol, Service};
use strongroom_http::Answer;

use crate::access::Call;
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
};

/// Defines the operations by name, method, members of the input, and whether the operation changes anything.
macro_rules! operations {
    ($($name:ident $method:ident $members:ident $changes:literal,)+) => {
        /// All operations of the API, with the members of their inputs.
        pub const OPERATIONS: &[Operation] = &[
            $(Operation { name: stringify!($name), input: model::$members, changes: $changes },)+
        ];

        fn perform(service: &PrivateCa, call: &Call<'_>, protocol: Protocol) -> Result<Vec<u8>, Exception> {
            let written = match call.operation {
                $(stringify!($name) => protocol.write(&service.$method(call, API.read(call.input)?)?),)+
                _ => Err("There is no such operation.".to_owned()),
            };
            written.map_err(errors::internal)
        }
    };
}

operations! {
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

impl Service for PrivateCa {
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
        self.check_current()?;
        caller.region.check_among(&self.config.regions).map_err(errors::validation)?;
        perform(
            self,
            &Call { caller, operation: operation.name, input: &input, now: self.clock.now() },
            protocol,
        )
    }

    fn fetch(&self, request: &strongroom_http::Call<'_>, access: &Access) -> Option<Answer> {
        self.fetch_report(request, access).or_else(|| self.publish(request))
    }
}
