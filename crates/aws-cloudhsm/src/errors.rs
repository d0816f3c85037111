//! Constructors for the seven exceptions of the CloudHSM API. An SDK chooses the class that it raises by the
//! exception's name.

use strongroom_aws::Exception;

use crate::API;

/// Returns the exception for a request that has an invalid member, or isn't allowed in the resource's current
/// state.
pub fn invalid(message: impl Into<String>) -> Exception {
    API.invalid(message)
}

/// Returns the exception for a caller without permission.
pub fn denied(message: impl Into<String>) -> Exception {
    API.denied(message)
}

/// Returns the exception for an internal failure. Its status is 500, so SDKs retry the call.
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

/// Returns the exception for a client error that no other exception describes.
pub fn service(message: impl Into<String>) -> Exception {
    Exception::new(400, "CloudHsmServiceException", message)
}
