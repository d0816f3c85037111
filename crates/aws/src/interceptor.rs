//! Lets the daemon record calls and make them fail.

use serde_json::Value;
use strongroom_http::HttpRequest;
use strongroom_model::UnusualAnswer;

use crate::idempotency::{invocation_id, is_repeated};
use crate::{Api, Exception, Operation};

/// The members that name the resource of a call. The first that a request has counts.
const RESOURCES: [&str; 6] =
    ["KeyId", "TargetKeyId", "DestinationKeyId", "AliasName", "CertificateAuthorityArn", "ClusterId"];

/// The body of a response, or an exception.
pub type CallResult = Result<Vec<u8>, Exception>;

/// Stands between the server and the services.
pub trait Interceptor: Send + Sync {
    /// Answers an attempt, usually with the result of `perform`. An exception with the name
    /// [`strongroom_model::AWS_NO_REPLY`] closes the connection.
    fn intercept(&self, call: &ApiCall<'_>, perform: &mut dyn FnMut(Delivery) -> CallResult) -> CallResult;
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
    /// Its operation.
    pub operation: Operation,
    /// The ID of the key, CA or cluster that it names, or the name of the alias.
    pub resource: Option<String>,
    /// The `SigningAlgorithm` that it names.
    pub signing_algorithm: Option<String>,
    /// Looks up [`Service::resource_names`](crate::Service::resource_names), before the call is performed.
    pub resource_names: &'a dyn Fn() -> Vec<String>,
    /// Its request.
    pub request: &'a HttpRequest<'a>,
}

impl ApiCall<'_> {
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
