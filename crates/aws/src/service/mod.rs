//! The interface between the server and one API.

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

use crate::model::validation as check;
use crate::server::interceptor::named_resources;
use crate::{Access, CallCounts, Caller, Exception, Member, Protocol, shown};

/// The names of an API.
#[derive(Debug)]
pub struct Api {
    /// The name of its model, such as `cloudhsmv2`.
    pub name: &'static str,
    /// The text before the dot in `X-Amz-Target`.
    pub target: &'static str,
    /// The name in the scope of signatures.
    pub scope: &'static str,
    /// The namespace of its exceptions in CBOR. `None` if the API has only the protocol JSON.
    pub cbor_namespace: Option<&'static str>,
    /// The exception for a request that the model doesn't allow.
    pub invalid: &'static str,
    /// The exception for a caller without permission.
    pub denied: &'static str,
    /// The exception for a failure of Strongroom.
    pub internal: &'static str,
    /// The member with the text of its exceptions, as its model spells it.
    pub message_member: &'static str,
}

impl Api {
    /// Returns the exception for a request that the model doesn't allow.
    pub fn invalid(&self, message: impl Into<String>) -> Exception {
        Exception::new(400, self.invalid, message)
    }

    /// Returns the exception for a caller without permission.
    pub fn denied(&self, message: impl Into<String>) -> Exception {
        Exception::new(400, self.denied, message)
    }

    /// Returns the exception for a failure of Strongroom. Clients retry.
    pub fn internal(&self, message: impl Into<String>) -> Exception {
        Exception::new(500, self.internal, message)
    }

    /// Decodes a checked input.
    ///
    /// # Errors
    ///
    /// The exception for a request that the model doesn't allow.
    pub fn read<T: DeserializeOwned>(&self, input: &Value) -> Result<T, Exception> {
        T::deserialize(input).map_err(|error| self.invalid(format!("The request can't be read: {error}.")))
    }
}

/// An operation of an API.
#[derive(Debug, Clone, Copy)]
pub struct Operation {
    /// Its name.
    pub name: &'static str,
    /// The members of its input.
    pub input: &'static [Member],
    /// Whether it creates, changes or deletes something. The response to a repeated call is that of the first
    /// one.
    pub changes: bool,
}

impl Operation {
    /// Returns the member that limits a page, if the operation returns a list in pages.
    pub fn page_size(&self) -> Option<&'static str> {
        self.input.iter().map(|member| member.name).find(|name| ["Limit", "MaxResults"].contains(name))
    }
}

impl Operation {
    /// Checks a request against the model. Returns it without what the model doesn't know.
    ///
    /// # Errors
    ///
    /// The exception for the caller, which names each wrong member.
    pub fn check(&self, api: &Api, mut request: Value) -> Result<Value, Exception> {
        match check::check(self.input, &mut request) {
            Ok(()) => Ok(request),
            Err(violations) => Err(violations.into_exception(api, self.name)),
        }
    }
}

/// An API. Several threads call it, and it can block.
pub trait Service: Send + Sync {
    /// Returns the names of the API.
    fn api(&self) -> &'static Api;

    /// Returns all operations.
    fn operations(&self) -> &'static [Operation];

    /// Returns the operation with a name.
    fn operation(&self, name: &str) -> Option<Operation> {
        self.operations().iter().find(|operation| operation.name == name).copied()
    }

    /// Returns the exception for an operation that the API doesn't have.
    fn unknown(&self, name: &str) -> Exception {
        Exception::unknown_operation(format!("The API {} has no operation {}.", self.api().name, shown(name)))
    }

    /// Carries out an operation with a checked input, and encodes the result with the protocol.
    ///
    /// # Errors
    ///
    /// The exception for the caller.
    fn perform(
        &self,
        caller: &Caller,
        operation: Operation,
        input: Value,
        protocol: Protocol,
    ) -> Result<Vec<u8>, Exception>;

    /// Returns the names by which a fault plan can select the resources that a call uses.
    fn resource_names(&self, _caller: &Caller, input: &Value) -> Vec<String> {
        named_resources(input).map(str::to_owned).collect()
    }

    /// Returns where the server counts the service's calls, if anybody reads that.
    fn calls(&self) -> Option<&CallCounts> {
        None
    }

    /// Reports a call that failed before [`Self::perform`].
    fn refused(&self, _caller: &Caller, _operation: Operation, _exception: &Exception) {}

    /// Answers a request that isn't a call of an operation, such as one for a CRL; `None` if the service has
    /// nothing at its path. Nobody has checked who sent it.
    fn fetch(&self, _request: &HttpRequest<'_>, _access: &Access) -> Option<HttpResponse> {
        None
    }
}
