//! A stand-in for an API that can't be served because its stored records can't be opened.

use serde_json::Value;
use strongroom_http::{HttpRequest, HttpResponse};

use crate::{Access, Api, Caller, Exception, Operation, Protocol, Service, request_id, s3};

/// A service that fails every call with the API's exception for internal errors. Without this stand-in,
/// clients would get errors that claim that their keys or the operations don't exist.
pub struct UnavailableService {
    api: &'static Api,
    operations: &'static [Operation],
    is_file_request: fn(&HttpRequest<'_>) -> bool,
    cause: String,
}

impl UnavailableService {
    /// Creates the stand-in. `cause` explains why the API is unavailable, and which command repairs it.
    pub fn new(api: &'static Api, operations: &'static [Operation], cause: String) -> Self {
        Self { api, operations, is_file_request: |_| false, cause }
    }

    /// Makes the stand-in also fail requests for the API's files, such as CRLs. `is_file_request` recognizes
    /// such requests.
    #[must_use]
    pub fn with_files(self, is_file_request: fn(&HttpRequest<'_>) -> bool) -> Self {
        Self { is_file_request, ..self }
    }

    fn exception(&self, cause: &str) -> Exception {
        let cause = cause.trim_end_matches('.');
        self.api.internal(format!("The daemon can't serve the API {}: {cause}.", self.api.name))
    }
}

impl Service for UnavailableService {
    fn api(&self) -> &'static Api {
        self.api
    }

    fn operations(&self) -> &'static [Operation] {
        self.operations
    }

    fn perform(&self, _: &Caller, _: Operation, _: Value, _: Protocol) -> Result<Vec<u8>, Exception> {
        Err(self.exception(&self.cause))
    }

    fn fetch(&self, request: &HttpRequest<'_>, access: &Access) -> Option<HttpResponse> {
        if !(self.is_file_request)(request) {
            return None;
        }

        // Show the cause only to authorized callers. Anyone can request a CRL, and the cause contains paths
        // on the daemon's machine.
        let is_authorized = access.authorize(request, &s3::API, &request_id()).is_ok();
        let cause = if is_authorized { &self.cause } else { "`strongroom status` says why" };
        Some(s3::error_response(&self.exception(cause)))
    }
}
