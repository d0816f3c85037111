//! Constructors for the exceptions of the Private CA API. Each row of `exceptions!` defines a function that
//! takes the message, and returns the exception with the given name.
//!
//! The exceptions for invalid X.509 structures come from `strongroom_aws_pki::PkiError`.

use strongroom_aws::{Exception, exceptions};

exceptions! {
    access_denied = "AccessDeniedException";
    already_processed = "RequestAlreadyProcessedException";
    in_progress = "RequestInProgressException";
    invalid_args = "InvalidArgsException";
    invalid_arn = "InvalidArnException";
    invalid_next_token = "InvalidNextTokenException";
    invalid_policy = "InvalidPolicyException";
    invalid_request = "InvalidRequestException";
    invalid_state = "InvalidStateException";
    invalid_tag = "InvalidTagException";
    limit_exceeded = "LimitExceededException";
    not_found = "ResourceNotFoundException";
    permission_exists = "PermissionAlreadyExistsException";
    request_failed = "RequestFailedException";
    too_many_tags = "TooManyTagsException";
    validation = "ValidationException";
}

/// Returns the exception for a failure of Strongroom or of the cluster. Its status 500 makes clients retry
/// the request.
pub(crate) fn internal(message: impl Into<String>) -> Exception {
    crate::API.internal(message)
}
