//! The exceptions with which a plan can fail an AWS call.

/// An exception of an AWS API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AwsException {
    /// Its name, such as `ThrottlingException`.
    pub name: &'static str,
    /// The status of its HTTP response. SDKs retry from 500 on.
    pub status: u16,
}

/// An AWS call that a fault fails.
#[derive(Clone, Copy, Debug)]
pub struct FailedCall<'a> {
    /// The name of its exception.
    pub exception: &'a str,
    /// The caller's ARN.
    pub caller: &'a str,
    /// Its function, such as `kms:Encrypt`.
    pub function: &'a str,
    /// The ARN of its key or CA, or else what it names.
    pub resource: &'a str,
}

impl FailedCall<'_> {
    /// Returns what AWS usually says with the exception, if that's known. Programs choose their branch by
    /// these words.
    pub(crate) fn usual_message(&self) -> Option<String> {
        let Self { exception, caller, function, resource } = *self;
        Some(match exception {
            "AccessDeniedException" | "CloudHsmAccessDeniedException" => {
                format!("User: {caller} is not authorized to perform: {function} on resource: {resource}")
            }
            "DisabledException" => format!("{resource} is disabled."),
            "KMSInvalidStateException" => format!("{resource} is pending deletion."),
            "NotFoundException" => format!("Key '{resource}' does not exist"),
            "RequestInProgressException" if function == "acm-pca:GetCertificate" => {
                format!("The request to issue certificate {resource} is still in progress. Try again later.")
            }
            "InvalidStateException" => format!(
                "The certificate authority {resource} is not in the correct state to have issued \
                 certificates."
            ),
            "ThrottlingException" if function.starts_with("kms:") => {
                "You have exceeded the rate at which you may call KMS. Reduce the frequency of your calls."
                    .to_owned()
            }
            _ => FIXED_MESSAGES.iter().find(|(name, _)| *name == exception)?.1.to_owned(),
        })
    }
}

/// The usual messages that say nothing about the call. Those of status 500 are from the APIs' models, because
/// no recording of them is public.
const FIXED_MESSAGES: &[(&str, &str)] = &[
    (
        "CloudHsmInternalFailureException",
        "The request was rejected because of an AWS CloudHSM internal failure.",
    ),
    ("DependencyTimeoutException", "The system timed out while trying to fulfill the request."),
    ("DryRunOperationException", "The request would have succeeded, but the DryRun option is set."),
    ("ExpiredTokenException", "The security token included in the request is expired"),
    (
        "IncorrectKeyException",
        "The key ID in the request does not identify a CMK that can perform this operation.",
    ),
    ("KMSInternalException", "The request was rejected because an internal exception occurred."),
    ("KeyUnavailableException", "The request was rejected because the specified KMS key was not available."),
    ("MalformedPolicyDocumentException", "Policy contains a statement with one or more invalid principals."),
    ("ThrottlingException", "Rate exceeded"),
    ("UnrecognizedClientException", "The security token included in the request is invalid."),
];

macro_rules! exceptions {
    ($($status:literal: $($name:ident)*;)*) => {
        &[$($(AwsException { name: stringify!($name), status: $status },)*)*]
    };
}

pub(crate) static EXCEPTIONS: &[AwsException] = exceptions! {
    400:
        AccessDeniedException AlreadyExistsException CertificateMismatchException
        CloudHsmAccessDeniedException CloudHsmClusterInUseException
        CloudHsmClusterInvalidConfigurationException CloudHsmClusterNotActiveException
        CloudHsmClusterNotFoundException CloudHsmClusterNotRelatedException CloudHsmInvalidRequestException
        CloudHsmResourceLimitExceededException CloudHsmResourceNotFoundException CloudHsmServiceException
        CloudHsmTagException ConcurrentModificationException ConflictException
        CustomKeyStoreHasCMKsException CustomKeyStoreInvalidStateException CustomKeyStoreNameInUseException
        CustomKeyStoreNotFoundException DisabledException DryRunOperationException
        ExpiredImportTokenException ExpiredTokenException IncorrectKeyException
        IncorrectKeyMaterialException IncorrectTrustAnchorException InvalidAliasNameException
        InvalidArgsException InvalidArnException InvalidCiphertextException InvalidGrantIdException
        InvalidGrantTokenException InvalidImportTokenException InvalidKeyUsageException
        InvalidMarkerException InvalidNextTokenException InvalidPolicyException InvalidRequestException
        InvalidSignatureException InvalidStateException InvalidTagException KMSInvalidMacException
        KMSInvalidSignatureException KMSInvalidStateException LimitExceededException
        LockoutPreventedException MalformedCSRException MalformedCertificateException
        MalformedPolicyDocumentException NotAuthorizedException NotFoundException
        PermissionAlreadyExistsException
        RequestAlreadyProcessedException RequestFailedException RequestInProgressException
        ResourceInUseException ResourceNotFoundException TagException ThrottlingException TooManyTagsException
        UnrecognizedClientException UnsupportedOperationException ValidationException
        XksKeyAlreadyInUseException XksKeyInvalidConfigurationException XksKeyNotFoundException
        XksProxyIncorrectAuthenticationCredentialException XksProxyInvalidConfigurationException
        XksProxyInvalidResponseException XksProxyUriEndpointInUseException XksProxyUriInUseException
        XksProxyUriUnreachableException XksProxyVpcEndpointServiceInUseException
        XksProxyVpcEndpointServiceInvalidConfigurationException XksProxyVpcEndpointServiceNotFoundException;
    500:
        CloudHsmInternalFailureException DependencyTimeoutException InternalFailure KMSInternalException
        KeyUnavailableException;
    503:
        ServiceUnavailable;
};
