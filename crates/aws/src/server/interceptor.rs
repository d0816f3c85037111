//! Lets the daemon record calls and make them fail.

use std::cell::RefCell;
use std::sync::Arc;

use serde_json::Value;
use strongroom_http::{Delay, HttpRequest};
use strongroom_model::UnusualAnswer;

use crate::server::idempotency::{invocation_id, is_repeated};
use crate::{Api, Caller, Exception, Operation, Service};

/// The members that name the resource of a call. The first that a request has counts.
const RESOURCES: [&str; 6] =
    ["KeyId", "TargetKeyId", "DestinationKeyId", "AliasName", "CertificateAuthorityArn", "ClusterId"];

/// The body of a response, or an exception.
pub type CallResult = Result<Vec<u8>, Exception>;

/// Stands between the server and the services.
pub trait Interceptor: Send + Sync {
    /// Decides what happens to an attempt.
    fn intercept(self: Arc<Self>, call: &ApiCall<'_>) -> Box<dyn Interception>;
}

/// What an [`Interceptor`] has decided about an attempt.
pub trait Interception: Send {
    /// Returns how long the attempt waits before [`Self::finish`].
    fn delay(&self) -> Option<Delay>;

    /// Answers the attempt, usually with the result of `perform`. An exception with the name
    /// [`strongroom_model::AWS_NO_REPLY`] closes the connection.
    fn finish(
        self: Box<Self>,
        call: &ApiCall<'_>,
        perform: &mut dyn FnMut(Delivery) -> CallResult,
    ) -> CallResult;
}

/// Whether a response reaches its client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It does. A retry would get the same response.
    Sent,
    /// It's lost. A retry is carried out again, as on AWS.
    Lost,
    /// It does, and is this answer.
    Unusual(UnusualAnswer),
}

/// An attempt at a call that the API's model allows.
pub struct ApiCall<'a> {
    /// Its API.
    pub api: &'static Api,
    /// Who makes it.
    pub caller: &'a Caller,
    /// Its operation.
    pub operation: Operation,
    /// The ID of the key, CA or cluster that it names, or the name of the alias.
    pub resource: Option<String>,
    /// The `SigningAlgorithm` that it names.
    pub signing_algorithm: Option<String>,
    /// Its request.
    pub request: &'a HttpRequest<'a>,
    pub(crate) service: &'a dyn Service,
    /// `None` once the call is performed.
    pub(crate) input: &'a RefCell<Option<Value>>,
}

impl ApiCall<'_> {
    /// Looks up [`Service::resource_names`], before the call is performed.
    pub fn resource_names(&self) -> Vec<String> {
        let input = self.input.borrow();
        input.as_ref().map_or_else(Vec::new, |input| self.service.resource_names(self.caller, input))
    }

    /// Returns the ID that an SDK gives to all attempts of one call.
    pub fn invocation_id(&self) -> Option<&str> {
        invocation_id(self.request.headers)
    }

    /// Reports whether the client says that this is a retry.
    pub fn is_retry(&self) -> bool {
        is_repeated(self.request.headers)
    }
}

/// Returns the resources that an input names, as it spells them.
pub(crate) fn named_resources(input: &Value) -> impl Iterator<Item = &str> {
    RESOURCES.iter().filter_map(|member| input.get(member)?.as_str())
}

/// Returns the resource that an input names, without the rest of its ARN.
pub(crate) fn resource(input: &Value) -> Option<String> {
    let name = named_resources(input).next()?;
    let name = name.strip_prefix("arn:").and_then(|arn| arn.splitn(5, ':').nth(4)).unwrap_or(name);
    Some(name.trim_start_matches("key/").trim_start_matches("certificate-authority/").to_owned())
}
