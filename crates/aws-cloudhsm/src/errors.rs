//! The seven exceptions of the API's model. Clients generate their exception classes from the names.

use strongroom_aws::Exception;

use crate::API;

/// Returns the exception for a request with a wrong member, or one that the resource's state doesn't allow.
pub fn invalid(message: impl Into<String>) -> Exception {
    API.invalid(message)
}

/// Returns the exception for a caller without permission.
pub fn denied(message: impl Into<String>) -> Exception {
    API.denied(message)
}

/// Returns the exception for a failure of Strongroom. Clients retry.
pub fn internal(message: impl Into<String>) -> Exception {
    API.internal(message)
}

/// Returns the exception for a cluster, an HSM or a backup that doesn't exist.
pub fn not_found(message: impl Into<String>) -> Exception {
    Exception::new(400, "CloudHsmResourceNotFoundException", message)
}

/// Returns the exception for a resource that has reached a limit.
pub fn limit(message: impl Into<String>) -> Exception {
    Exception::new(400, "CloudHsmResourceLimitExceededException", message)
}

/// Returns the exception for invalid tags.
pub fn tag(message: impl Into<String>) -> Exception {
    Exception::new(400, "CloudHsmTagException", message)
}

/// Returns the exception for other mistakes of the caller.
pub fn service(message: impl Into<String>) -> Exception {
    Exception::new(400, "CloudHsmServiceException", message)
}
