//! The interface between the server and one API, and the building blocks that the APIs' implementations
//! share.

pub(crate) mod call_counts;
pub(crate) mod hosted;
mod operations;
pub mod paging;
pub mod stored;
pub mod tags;
pub(crate) mod unavailable;
pub(crate) mod worker;

use serde::de::DeserializeOwned;
use serde_json::Value;
use strongroom_http::{HttpRequest, HttpResponse};

use crate::model::validation::validate;
use crate::{Access, CallCounts, Caller, Exception, Member, Protocol, quoted};

/// The input members that can identify the resource that a call uses, in order of precedence.
const RESOURCE_MEMBERS: [&str; 6] =
    ["KeyId", "TargetKeyId", "DestinationKeyId", "AliasName", "CertificateAuthorityArn", "ClusterId"];

/// The names that identify an API and its common exceptions on the wire.
#[derive(Debug)]
pub struct Api {
    /// The name of the API's model, such as `cloudhsmv2`.
    pub name: &'static str,
    /// The part of the `X-Amz-Target` header before the dot.
    pub target: &'static str,
    /// The service name in the scope of a signature.
    pub scope: &'static str,
    /// The namespace of the API's exceptions in CBOR, or `None` if the API supports only JSON.
    pub cbor_namespace: Option<&'static str>,
    /// The name of the exception for a request that violates the model.
    pub invalid: &'static str,
    /// The name of the exception for a caller without permission.
    pub denied: &'static str,
    /// The name of the exception for an internal failure.
    pub internal: &'static str,
    /// The member that holds an exception's message: `message` or `Message`, depending on the model.
    pub message_member: &'static str,
}

impl Api {
    /// Returns the exception for a request that violates the model.
    pub fn invalid(&self, message: impl Into<String>) -> Exception {
        Exception::new(400, self.invalid, message)
    }

    /// Returns the exception for a caller without permission.
    pub fn denied(&self, message: impl Into<String>) -> Exception {
        Exception::new(400, self.denied, message)
    }

    /// Returns the exception for an internal failure. Its status is 500, so SDKs retry the call.
    pub fn internal(&self, message: impl Into<String>) -> Exception {
        Exception::new(500, self.internal, message)
    }

    /// Deserializes a validated input into the operation's input type.
    ///
    /// # Errors
    ///
    /// Returns [`Self::invalid`] if the input doesn't fit the type.
    pub fn read<T: DeserializeOwned>(&self, input: &Value) -> Result<T, Exception> {
        T::deserialize(input).map_err(|error| self.invalid(format!("The request can't be read: {error}.")))
    }
}

/// An operation of an API.
#[derive(Debug, Clone, Copy)]
pub struct Operation {
    /// The operation's name, such as `CreateCluster`.
    pub name: &'static str,
    /// The members of the operation's input.
    pub input: &'static [Member],
    /// Whether the operation creates, changes or deletes something. A retry of such a call isn't executed
    /// again, but gets the response to the first attempt.
    pub changes: bool,
}

impl Operation {
    /// Returns the name of the input member that sets the page size, if the operation is paginated.
    pub fn page_size(&self) -> Option<&'static str> {
        self.input.iter().map(|member| member.name).find(|name| ["Limit", "MaxResults"].contains(name))
    }

    /// Validates an input against the model, and returns the input without unknown members.
    ///
    /// # Errors
    ///
    /// Returns an exception that names each invalid member.
    pub fn check(&self, api: &Api, mut input: Value) -> Result<Value, Exception> {
        validate(self.input, &mut input).map_err(|violations| violations.into_exception(api, self.name))?;
        Ok(input)
    }
}

/// The implementation of an API. The server calls it from several threads, and its methods may block.
pub trait Service: Send + Sync {
    /// Returns the names that identify the API on the wire.
    fn api(&self) -> &'static Api;

    /// Returns all operations of the API.
    fn operations(&self) -> &'static [Operation];

    /// Looks up an operation by name.
    fn operation(&self, name: &str) -> Option<Operation> {
        self.operations().iter().find(|operation| operation.name == name).copied()
    }

    /// Returns the exception for an operation that the API doesn't have.
    fn unknown(&self, name: &str) -> Exception {
        Exception::unknown_operation(format!(
            "The API {} has no operation {}.",
            self.api().name,
            quoted(name)
        ))
    }

    /// Executes an operation with a validated input, and returns the output encoded in `protocol`.
    ///
    /// # Errors
    ///
    /// Returns the exception that the caller receives.
    fn perform(
        &self,
        caller: &Caller,
        operation: Operation,
        input: Value,
        protocol: Protocol,
    ) -> Result<Vec<u8>, Exception>;

    /// Returns the names of the resources that a call uses. A fault plan (a test's list of faults to inject)
    /// can select calls by these names.
    fn resource_names(&self, _caller: &Caller, input: &Value) -> Vec<String> {
        named_resources(input).map(str::to_owned).collect()
    }

    /// Returns the statistics in which the server counts the service's calls, if the service keeps any.
    fn calls(&self) -> Option<&CallCounts> {
        None
    }

    /// Notifies the service of a call that failed before it reached [`Self::perform`].
    fn on_rejected(&self, _caller: &Caller, _operation: Operation, _exception: &Exception) {}

    /// Responds to a request for a file, such as a CRL, or returns `None` if the service has no file at the
    /// request's path. The request isn't authenticated yet, so the service must check it with `access` before
    /// serving a private file.
    fn fetch(&self, _request: &HttpRequest<'_>, _access: &Access) -> Option<HttpResponse> {
        None
    }
}

/// Returns the resource names in an input, as the caller wrote them.
pub(crate) fn named_resources(input: &Value) -> impl Iterator<Item = &str> {
    RESOURCE_MEMBERS.iter().filter_map(|member| input.get(member)?.as_str())
}
