//! A stand-in for an API whose records don't open.

use serde_json::Value;
use strongroom_http::{HttpRequest, HttpResponse};

use crate::{Access, Api, Caller, Exception, Operation, Protocol, Service, request_id, s3};

/// A service that fails every call with its API's exception for internal errors. Without it, clients would
/// be told that their keys or the operations don't exist.
pub struct Unserved {
    api: &'static Api,
    operations: &'static [Operation],
    is_file: fn(&HttpRequest<'_>) -> bool,
    cause: String,
}

impl Unserved {
    /// Creates the stand-in. `cause` says why the API isn't served, and what to run.
    pub fn new(api: &'static Api, operations: &'static [Operation], cause: String) -> Self {
        Self { api, operations, is_file: |_| false, cause }
    }

    /// Also fails the requests for the API's files, such as CRLs, which `is_file` recognizes.
    #[must_use]
    pub fn with_files(self, is_file: fn(&HttpRequest<'_>) -> bool) -> Self {
        Self { is_file, ..self }
    }

    fn exception(&self, cause: &str) -> Exception {
        let cause = cause.trim_end_matches('.');
        self.api.internal(format!("The daemon can't serve the API {}: {cause}.", self.api.name))
    }
}

impl Service for Unserved {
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
        (self.is_file)(request).then(|| {
            // Anybody can ask for a CRL, and the cause names files of the daemon's machine.
            let may_call = access.admit(request, &s3::API, &request_id()).is_ok();
            s3::refusal(&self.exception(if may_call { &self.cause } else { "`strongroom status` says why" }))
        })
    }
}
