//! The AWS exceptions that a plan can inject, with their HTTP status codes and default messages.

/// An exception that an AWS API can return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AwsException {
    /// The exception's name, such as `ThrottlingException`.
    pub name: &'static str,
    /// The HTTP status code of the response. AWS SDKs retry a call whose status is 500 or higher.
    pub status: u16,
}

/// The details of an AWS call that fails because of a fault. The exception's message is built from them.
#[derive(Clone, Copy, Debug)]
pub struct FailedCall<'a> {
    /// The name of the exception with which the call fails.
    pub exception: &'a str,
    /// The ARN of the caller.
    pub caller: &'a str,
    /// The operation as IAM names it, such as `kms:Encrypt`.
    pub function: &'a str,
    /// The ARN of the call's key or CA. If the ARN is unknown, this is the identifier from the request.
    pub resource: &'a str,
}

impl FailedCall<'_> {
    /// Returns the message that AWS typically sends with the exception, if that message is known. The wording
    /// matters, because applications branch on the text of these messages.
    pub(crate) fn default_message(&self) -> Option<String> {
        let Self { exception, caller, function, resource } = *self;
        let message = match exception {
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
            _ => {
                let (_, message) = FIXED_MESSAGES.iter().find(|(name, _)| *name == exception)?;
                (*message).to_owned()
            }
        };
        Some(message)
    }
}

/// The default messages that don't depend on the call, by exception name. The messages for status 500 come
/// from the APIs' service models, because no recording of such a response is public.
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

/// Builds a slice of [`AwsException`] from lists of exception names, each headed by its HTTP status code.
macro_rules! exceptions {
    ($($status:literal: $($name:ident)*;)*) => {
        &[$($(AwsException { name: stringify!($name), status: $status },)*)*]
    };
}

/// All exceptions that a plan can name in `return`.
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
