//! The hook through which the daemon records API calls and injects faults into them.

use std::cell::RefCell;
use std::sync::Arc;

use serde_json::Value;
use strongroom_http::{Delay, HttpRequest};
use strongroom_model::UnusualAnswer;

use super::idempotency::{invocation_id, is_retry};
use crate::service::named_resources;
use crate::{Api, Caller, Exception, Operation, Service};

/// The encoded response body of a successful call, or the exception of a failed call.
pub type CallResult = Result<Vec<u8>, Exception>;

/// A hook that sees every authorized and valid call before the service does.
pub trait Interceptor: Send + Sync {
    /// Decides what happens to one attempt at a call.
    fn intercept(self: Arc<Self>, call: &ApiCall<'_>) -> Box<dyn Interception>;
}

/// The decision of an [`Interceptor`] about one attempt at a call.
pub trait Interception: Send {
    /// Returns the delay before the server calls [`Self::finish`].
    fn delay(&self) -> Option<Delay>;

    /// Produces the attempt's result, usually by calling `perform`, which may be called at most once.
    /// Returning an exception named [`strongroom_model::AWS_NO_REPLY`] closes the connection without a
    /// response.
    fn finish(
        self: Box<Self>,
        call: &ApiCall<'_>,
        perform: &mut dyn FnMut(Delivery) -> CallResult,
    ) -> CallResult;
}

/// What happens to the response of an executed call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The client receives the response, and a retry would get the same response.
    Sent,
    /// The response is lost, and isn't cached. A retry executes the operation again, as on AWS.
    Lost,
    /// The client receives a valid but unusual response, such as a page with fewer items than requested.
    Unusual(UnusualAnswer),
}

/// One attempt at a call, after authorization and validation.
pub struct ApiCall<'a> {
    /// The API that is called.
    pub api: &'static Api,
    /// Who makes the call.
    pub caller: &'a Caller,
    /// The operation that is called.
    pub operation: Operation,
    /// The ID of the key, CA or cluster in the input, or the name of the alias in the input.
    pub resource: Option<String>,
    /// The `SigningAlgorithm` member of the input.
    pub signing_algorithm: Option<String>,
    /// The HTTP request that carries the call.
    pub request: &'a HttpRequest<'a>,
    pub(crate) service: &'a dyn Service,
    /// The validated input, or `None` once the call has been executed.
    pub(crate) input: &'a RefCell<Option<Value>>,
}

impl ApiCall<'_> {
    /// Returns the [`Service::resource_names`] of the call. The list is empty once the call has been
    /// executed.
    pub fn resource_names(&self) -> Vec<String> {
        let input = self.input.borrow();
        input.as_ref().map_or_else(Vec::new, |input| self.service.resource_names(self.caller, input))
    }

    /// Returns the ID that an SDK sends with every attempt of one call.
    pub fn invocation_id(&self) -> Option<&str> {
        invocation_id(self.request.headers)
    }

    /// Returns whether the client has marked the request as a retry.
    pub fn is_retry(&self) -> bool {
        is_retry(self.request.headers)
    }
}

/// Returns the ID or alias name of the first resource in an input. An ARN is reduced to the ID or alias name
/// at its end.
pub(super) fn resource_id(input: &Value) -> Option<String> {
    let name = named_resources(input).next()?;
    // An ARN has the form `arn:PARTITION:SERVICE:REGION:ACCOUNT:RESOURCE`.
    let name = name.strip_prefix("arn:").and_then(|arn| arn.splitn(5, ':').nth(4)).unwrap_or(name);
    Some(name.trim_start_matches("key/").trim_start_matches("certificate-authority/").to_owned())
}
