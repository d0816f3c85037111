//! The exceptions of the API, apart from those about X.509.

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

/// The error for a failure of Strongroom, or of the cluster. Clients repeat the call.
pub(crate) fn internal(message: impl Into<String>) -> Exception {
    crate::API.internal(message)
}
