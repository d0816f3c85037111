//! Constructors for the exceptions of the KMS API. Each row of `exceptions!` defines a function that takes
//! the message, and returns the exception with the given name.

use strongroom_aws::{Exception, exceptions};

exceptions! {
    access_denied = "AccessDeniedException";
    already_exists = "AlreadyExistsException";
    cluster_in_use = "CloudHsmClusterInUseException";
    cluster_invalid_configuration = "CloudHsmClusterInvalidConfigurationException";
    cluster_not_active = "CloudHsmClusterNotActiveException";
    cluster_not_found = "CloudHsmClusterNotFoundException";
    cluster_not_related = "CloudHsmClusterNotRelatedException";
    disabled = "DisabledException";
    expired_import_token = "ExpiredImportTokenException";
    incorrect_key = "IncorrectKeyException";
    incorrect_key_material = "IncorrectKeyMaterialException";
    incorrect_trust_anchor = "IncorrectTrustAnchorException";
    invalid_alias_name = "InvalidAliasNameException";
    invalid_arn = "InvalidArnException";
    invalid_ciphertext = "InvalidCiphertextException";
    invalid_grant_token = "InvalidGrantTokenException";
    invalid_import_token = "InvalidImportTokenException";
    invalid_key_usage = "InvalidKeyUsageException";
    invalid_mac = "KMSInvalidMacException";
    invalid_marker = "InvalidMarkerException";
    invalid_signature = "KMSInvalidSignatureException";
    invalid_state = "KMSInvalidStateException";
    limit_exceeded = "LimitExceededException";
    malformed_policy = "MalformedPolicyDocumentException";
    not_authorized = "NotAuthorizedException";
    not_found = "NotFoundException";
    store_has_keys = "CustomKeyStoreHasCMKsException";
    store_invalid_state = "CustomKeyStoreInvalidStateException";
    store_name_in_use = "CustomKeyStoreNameInUseException";
    store_not_found = "CustomKeyStoreNotFoundException";
    tag = "TagException";
    unsupported = "UnsupportedOperationException";
    validation = "ValidationException";
    xks_key_in_use = "XksKeyAlreadyInUseException";
    xks_key_invalid = "XksKeyInvalidConfigurationException";
    xks_key_not_found = "XksKeyNotFoundException";
    xks_endpoint_in_use = "XksProxyUriEndpointInUseException";
    xks_service_in_use = "XksProxyVpcEndpointServiceInUseException";
    xks_uri_in_use = "XksProxyUriInUseException";
}

/// Returns the exception for a failure inside Strongroom. Its status 500 makes clients retry the request.
pub(crate) fn internal(message: impl Into<String>) -> Exception {
    Exception::new(500, "KMSInternalException", message)
}

/// Returns the exception for an unresponsive dependency, such as KMS's own cluster or etcd. Its status 500
/// makes clients retry the request.
pub(crate) fn dependency_timeout(message: impl Into<String>) -> Exception {
    Exception::new(500, "DependencyTimeoutException", message)
}

/// Returns the exception that reports the success of a request with `DryRun`.
pub(crate) fn dry_run() -> Exception {
    Exception::new(
        400,
        "DryRunOperationException",
        "The request would have succeeded, but the DryRun option is set.",
    )
}

pub(crate) fn key_not_found(id_or_arn: &str) -> Exception {
    not_found(format!("Key '{id_or_arn}' does not exist"))
}

/// Returns the exception for a key whose material hasn't been imported, or has been deleted again.
pub(crate) fn pending_import(arn: &str) -> Exception {
    invalid_state(format!("{arn} is pending import."))
}
