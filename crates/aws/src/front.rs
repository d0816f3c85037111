//! Handles one call, from the bytes of the request to those of the response. [`crate::server`] has the
//! sockets.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;

use rand::RngExt;
use serde_json::Value;
use strongroom_http::{HeaderMap, HttpRequest};
use strongroom_model::UnusualAnswer;

use crate::access::Access;
use crate::idempotency::{Attempt, ResponseCache};
use crate::interceptor::{ApiCall, Delivery, Interceptor, resource};
use crate::sts::Sts;
use crate::{Api, Caller, Exception, Operation, Protocol, Service, s3};

/// A response.
#[derive(Debug, Clone)]
pub(crate) struct ApiResponse {
    pub(crate) status: u16,
    pub(crate) protocol: Protocol,
    /// The name of the exception, if the call failed.
    pub(crate) error: Option<&'static str>,
    pub(crate) body: Vec<u8>,
}

/// Checks calls, and passes them to their API.
pub(crate) struct Front {
    access: Access,
    responses: ResponseCache,
    /// At least one.
    services: Vec<Arc<dyn Service>>,
    interceptor: Option<Arc<dyn Interceptor>>,
}

impl Front {
    pub(crate) fn new(
        access: Access,
        services: Vec<Arc<dyn Service>>,
        interceptor: Option<Arc<dyn Interceptor>>,
    ) -> Self {
        Self { access, responses: ResponseCache::default(), services, interceptor }
    }

    /// Returns the response to a request for a file of a service; `None` if it's a call of an operation.
    pub(crate) fn fetch(&self, request: &HttpRequest<'_>) -> Option<strongroom_http::HttpResponse> {
        if ["x-amz-target", "smithy-protocol"].iter().any(|name| request.headers.contains_key(*name)) {
            return None;
        }
        self.services
            .iter()
            .find_map(|service| service.fetch(request, &self.access))
            .or_else(|| s3::refuse_other(request))
    }

    /// Handles a call. Blocks until the operation has returned.
    pub(crate) fn handle(&self, request: &HttpRequest<'_>, request_id: &str) -> ApiResponse {
        let protocol = Protocol::of(request.path, request.query, request.headers);
        let service = self.service(protocol, request.path, request.headers);
        let outcome = self.attempt(service, request, protocol, request_id);
        if let Some(calls) = service.calls() {
            let known =
                protocol.operation(request, service.api()).ok().and_then(|name| service.operation(&name));
            let operation = known.map_or("unknown", |operation| operation.name);
            calls.add(operation, outcome.as_ref().err(), request.peer, Instant::now());
        }
        outcome.unwrap_or_else(|exception| {
            tracing::info!(request_id, error = exception.name, message = exception.message, "call refused");
            refused(protocol, service.api(), &exception, request_id)
        })
    }

    /// Returns the API that a request is for, or the first one if there is no such API.
    pub(crate) fn service(&self, protocol: Protocol, path: &str, headers: &HeaderMap) -> &dyn Service {
        if protocol == Protocol::Query {
            return &Sts;
        }
        let target = target(path, headers);
        let named = self.services.iter().find(|service| target == Some(service.api().target));
        named.unwrap_or(&self.services[0]).as_ref()
    }

    fn attempt(
        &self,
        service: &dyn Service,
        request: &HttpRequest<'_>,
        protocol: Protocol,
        request_id: &str,
    ) -> Result<ApiResponse, Exception> {
        let api = service.api();
        if target(request.path, request.headers).is_some_and(|target| target != api.target) {
            let served: Vec<_> = self.services.iter().map(|service| service.api().scope).collect();
            return Err(Exception::unknown_operation(format!(
                "The call is for a service that Strongroom lacks. This endpoint serves {} and sts.",
                served.join(", ")
            )));
        }

        let caller = self.access.admit(request, api, request_id)?;
        let name = protocol.operation(request, api)?;
        let operation = service.operation(&name).ok_or_else(|| service.unknown(&name))?;
        let input = operation
            .check(api, protocol.read_input(request.body, operation.input)?)
            .inspect_err(|exception| service.refused(&caller, operation, exception))?;
        let resource = resource(&input);
        let signing_algorithm = input.get("SigningAlgorithm").and_then(Value::as_str).map(str::to_owned);
        let input = RefCell::new(Some(input));
        let resource_names =
            &|| input.borrow().as_ref().map_or_else(Vec::new, |input| service.resource_names(&caller, input));
        let call = ApiCall { api, operation, resource, signing_algorithm, resource_names, request };
        let mut perform_once = |delivery| {
            let is_stored = operation.changes && delivery == Delivery::Sent;
            let attempt = is_stored.then(|| Attempt::of(request, &caller, operation.name)).flatten();
            let mut input = input.take().expect("an attempt is carried out once");

            let mut caller = Cow::Borrowed(&caller);
            match (delivery, operation.page_size()) {
                (Delivery::Unusual(UnusualAnswer::ShortPage), Some(member)) => input[member] = 1.into(),
                (Delivery::Unusual(answer), _) => caller.to_mut().chosen_signature = Some(answer),
                (Delivery::Sent | Delivery::Lost, _) => {}
            }
            Ok(self.responses.once(attempt, || perform(service, operation, &caller, input, protocol))?.body)
        };
        let result = match &self.interceptor {
            Some(interceptor) => interceptor.intercept(&call, &mut perform_once),
            None => perform_once(Delivery::Sent),
        };
        if let (Err(exception), Some(_)) = (&result, input.take()) {
            service.refused(&caller, operation, exception);
        }
        Ok(ApiResponse { status: 200, protocol, error: None, body: result? })
    }
}

/// Returns the name of the service that a call in JSON or CBOR is for.
fn target<'a>(path: &'a str, headers: &'a HeaderMap) -> Option<&'a str> {
    let header = headers.get("x-amz-target").and_then(|target| target.to_str().ok()?.split('.').next());
    path.strip_prefix("/service/").and_then(|rest| rest.split('/').next()).or(header)
}

fn perform(
    service: &dyn Service,
    operation: Operation,
    caller: &Caller,
    input: Value,
    protocol: Protocol,
) -> Result<ApiResponse, Exception> {
    let outcome = service.perform(caller, operation, input, protocol);
    tracing::info!(
        request_id = caller.request_id,
        operation = operation.name,
        account = %caller.account,
        region = %caller.region,
        error = outcome.as_ref().err().map(|error| error.name),
        "call"
    );
    let body = outcome?;
    Ok(ApiResponse { status: 200, protocol, error: None, body })
}

/// Returns the response for a call that failed.
pub(crate) fn refused(protocol: Protocol, api: &Api, exception: &Exception, request_id: &str) -> ApiResponse {
    let body = protocol.error(api, exception, request_id);
    ApiResponse { status: exception.status, protocol, error: Some(exception.name), body }
}

/// Generates a request id, a random UUID.
pub fn request_id() -> String {
    uuid(rand::rng().random())
}

/// Returns the UUID of version 4 that has these bits, apart from the six that name its version and variant.
pub fn uuid(bits: u128) -> String {
    let uuid = (bits & !(0xf << 76) & !(0x3 << 62)) | (0x4 << 76) | (0x2 << 62);
    let hex = format!("{uuid:032x}");
    format!("{}-{}-{}-{}-{}", &hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..])
}
