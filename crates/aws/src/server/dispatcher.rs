//! Handles one call, from the bytes of the request to those of the response. [`crate::server`] has the
//! sockets.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;

use rand::RngExt;
use serde_json::Value;
use strongroom_http::{HeaderMap, HttpRequest, HttpResponse, Reply};
use strongroom_model::UnusualAnswer;

use crate::auth::access::Access;
use crate::server::idempotency::{Attempt, ResponseCache};
use crate::server::interceptor::{ApiCall, Delivery, Interception, Interceptor, resource};
use crate::server::unsupported as foreign;
use crate::sts::Sts;
use crate::{Api, Caller, Exception, Operation, Protocol, Service};

/// A response.
#[derive(Debug, Clone)]
pub(crate) struct ApiResponse {
    pub(crate) status: u16,
    pub(crate) protocol: Protocol,
    /// The name of the exception, if the call failed.
    pub(crate) error: Option<&'static str>,
    pub(crate) body: Vec<u8>,
}

impl ApiResponse {
    fn into_http(self, id: String) -> HttpResponse {
        if self.error == Some(strongroom_model::AWS_NO_REPLY) {
            return HttpResponse::NONE;
        }
        let mut headers =
            vec![("content-type", self.protocol.content_type().to_owned()), ("x-amzn-requestid", id)];
        if self.protocol == Protocol::Cbor {
            headers.push(("smithy-protocol", "rpc-v2-cbor".to_owned()));
        }
        if let Some(error) = self.error.filter(|_| self.protocol != Protocol::Query) {
            headers.push(("x-amzn-errortype", error.to_owned()));
        }
        HttpResponse { status: self.status, headers, body: self.body }
    }
}

/// Checks calls, and passes them to their API.
pub(crate) struct Front {
    access: Access,
    responses: Arc<ResponseCache>,
    /// At least one.
    services: Vec<Arc<dyn Service>>,
    interceptor: Option<Arc<dyn Interceptor>>,
}

/// A call that its caller may make, and that its API's model allows.
struct AdmittedCall {
    service: Arc<dyn Service>,
    caller: Caller,
    operation: Operation,
    protocol: Protocol,
    /// `None` once the call is performed.
    input: RefCell<Option<Value>>,
}

impl Front {
    pub(crate) fn new(
        access: Access,
        services: Vec<Arc<dyn Service>>,
        interceptor: Option<Arc<dyn Interceptor>>,
    ) -> Self {
        Self { access, responses: Arc::default(), services, interceptor }
    }

    /// Returns the response to a request for a file of a service; `None` if it's a call of an operation.
    pub(crate) fn fetch(&self, request: &HttpRequest<'_>) -> Option<HttpResponse> {
        if ["x-amz-target", "smithy-protocol"].iter().any(|name| request.headers.contains_key(*name)) {
            return None;
        }
        self.services.iter().find_map(|service| service.fetch(request, &self.access))
    }

    /// Returns the refusal of a request for a service that the daemon lacks.
    pub(crate) fn refuse_foreign(
        &self,
        path: &str,
        query: Option<&str>,
        headers: &HeaderMap,
    ) -> Option<HttpResponse> {
        let served: Vec<_> = self.services.iter().map(|service| service.api()).collect();
        foreign::refusal(&served, path, query, headers)
    }

    /// Handles a call. Blocks until the operation has returned, unless the interceptor delays it.
    pub(crate) fn call(&self, request: &HttpRequest<'_>) -> Reply {
        let request_id = request_id();
        let protocol = Protocol::of(request.path, request.query, request.headers);
        let service = self.service(protocol, request.path, request.headers);
        let call = match self.admit(&service, request, protocol, &request_id) {
            Ok(call) => call,
            Err(exception) => {
                return Reply::Now(respond(&*service, request, protocol, request_id, Err(exception)));
            }
        };

        let interception =
            self.interceptor.clone().map(|interceptor| interceptor.intercept(&call.view(request)));
        let delay = interception.as_ref().and_then(|interception| interception.delay());
        let responses = Arc::clone(&self.responses);
        let finish = move |request: &HttpRequest<'_>| {
            let outcome = call.finish(request, interception, &responses);
            respond(&*service, request, protocol, request_id, outcome)
        };
        match delay {
            Some(delay) => Reply::Deferred(delay, Box::new(finish)),
            None => Reply::Now(finish(request)),
        }
    }

    /// Returns the API that a request is for, or the first one if there is no such API.
    pub(crate) fn service(&self, protocol: Protocol, path: &str, headers: &HeaderMap) -> Arc<dyn Service> {
        if protocol == Protocol::Query {
            return Arc::new(Sts);
        }
        let target = target(path, headers);
        let named = self.services.iter().find(|service| target == Some(service.api().target));
        Arc::clone(named.unwrap_or(&self.services[0]))
    }

    fn admit(
        &self,
        service: &Arc<dyn Service>,
        request: &HttpRequest<'_>,
        protocol: Protocol,
        request_id: &str,
    ) -> Result<AdmittedCall, Exception> {
        let api = service.api();
        let caller = self.access.admit(request, api, request_id)?;
        let name = protocol.operation(request, api)?;
        let operation = service.operation(&name).ok_or_else(|| service.unknown(&name))?;
        let input = operation
            .check(api, protocol.read_input(request.body, operation.input)?)
            .inspect_err(|exception| service.refused(&caller, operation, exception))?;
        Ok(AdmittedCall {
            service: Arc::clone(service),
            caller,
            operation,
            protocol,
            input: RefCell::new(Some(input)),
        })
    }
}

impl AdmittedCall {
    /// Describes the call for the interceptor.
    fn view<'a>(&'a self, request: &'a HttpRequest<'a>) -> ApiCall<'a> {
        let input = self.input.borrow();
        let input = input.as_ref().expect("the call isn't performed yet");
        ApiCall {
            api: self.service.api(),
            caller: &self.caller,
            operation: self.operation,
            resource: resource(input),
            signing_algorithm: input["SigningAlgorithm"].as_str().map(str::to_owned),
            request,
            service: &*self.service,
            input: &self.input,
        }
    }

    fn finish(
        self,
        request: &HttpRequest<'_>,
        interception: Option<Box<dyn Interception>>,
        responses: &ResponseCache,
    ) -> Result<ApiResponse, Exception> {
        let Self { ref service, ref caller, ref input, operation, protocol } = self;
        let mut perform_once = |delivery| {
            let is_stored = operation.changes && delivery == Delivery::Sent;
            let attempt = is_stored.then(|| Attempt::of(request, caller, operation.name)).flatten();
            let mut input = input.take().expect("an attempt is carried out once");

            let mut caller = Cow::Borrowed(caller);
            match (delivery, operation.page_size()) {
                (Delivery::Unusual(UnusualAnswer::ShortPage), Some(member)) => input[member] = 1.into(),
                (Delivery::Unusual(answer), _) => caller.to_mut().chosen_signature = Some(answer),
                (Delivery::Sent | Delivery::Lost, _) => {}
            }
            Ok(responses.once(attempt, || perform(&**service, operation, &caller, input, protocol))?.body)
        };

        let result = match interception {
            Some(interception) => interception.finish(&self.view(request), &mut perform_once),
            None => perform_once(Delivery::Sent),
        };
        if let (Err(exception), Some(_)) = (&result, input.take()) {
            service.refused(caller, operation, exception);
        }
        Ok(ApiResponse { status: 200, protocol, error: None, body: result? })
    }
}

/// Counts a call, and returns its response.
fn respond(
    service: &dyn Service,
    request: &HttpRequest<'_>,
    protocol: Protocol,
    request_id: String,
    outcome: Result<ApiResponse, Exception>,
) -> HttpResponse {
    if let Some(calls) = service.calls() {
        let known = protocol.operation(request, service.api()).ok().and_then(|name| service.operation(&name));
        let operation = known.map_or("unknown", |operation| operation.name);
        calls.add(operation, outcome.as_ref().err(), request.peer, Instant::now());
    }

    match outcome {
        Ok(response) => response.into_http(request_id),
        Err(exception) => refused(protocol, service.api(), &exception, request_id),
    }
}

/// Returns the name of the service that a call in JSON or CBOR is for.
pub(crate) fn target<'a>(path: &'a str, headers: &'a HeaderMap) -> Option<&'a str> {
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
pub(crate) fn refused(
    protocol: Protocol,
    api: &Api,
    exception: &Exception,
    request_id: String,
) -> HttpResponse {
    tracing::info!(request_id, error = exception.name, message = exception.message, "call refused");
    let body = protocol.error(api, exception, &request_id);
    ApiResponse { status: exception.status, protocol, error: Some(exception.name), body }
        .into_http(request_id)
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
