//! Handles one HTTP request: finds its API, authorizes the caller, validates the input, and calls the
//! service.
//!
//! An optional [`Interceptor`] sees each valid call first. It can delay the call, fail it, or alter its
//! response, which is how the daemon injects faults.

use std::borrow::Cow;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;

use serde_json::Value;
use strongroom_http::{Handler, HeaderMap, HttpError, HttpRequest, HttpResponse, MAX_BODY, Reply};
use strongroom_model::UnusualAnswer;

use super::idempotency::{Attempt, ResponseCache};
use super::interceptor::{ApiCall, CallResult, Delivery, Interception, Interceptor, resource_id};
use super::response::{error_response, request_id, success_response};
use super::unsupported;
use crate::protocol::target_service;
use crate::sts::Sts;
use crate::{Access, Caller, Exception, Operation, Protocol, Service};

/// The HTTP handler that checks each call and passes it to its service.
pub(super) struct Dispatcher {
    access: Access,
    responses: Arc<ResponseCache>,
    /// The served APIs. The list must not be empty, because a request for an unknown API gets its error in
    /// the format of the first API.
    services: Vec<Arc<dyn Service>>,
    interceptor: Option<Arc<dyn Interceptor>>,
}

/// A call whose caller is authorized and whose input is valid.
struct AuthorizedCall {
    service: Arc<dyn Service>,
    caller: Caller,
    operation: Operation,
    protocol: Protocol,
    /// The validated input. Executing the call takes the input and leaves `None`.
    input: RefCell<Option<Value>>,
}

impl Handler for Dispatcher {
    fn handle(&self, request: &HttpRequest<'_>) -> Reply {
        if let Some(response) = self.serve_file(request) {
            return Reply::Now(response);
        }
        if let Some(response) = self.reject_unsupported(request.path, request.query, request.headers) {
            return Reply::Now(response);
        }

        self.call(request)
    }

    fn handle_error(&self, path: &str, headers: &HeaderMap, error: HttpError) -> HttpResponse {
        if let Some(response) = self.reject_unsupported(path, None, headers) {
            return response;
        }

        let protocol = Protocol::detect(path, None, headers);
        let api = self.find_service(protocol, path, headers).api();
        let exception = match error {
            HttpError::TooLarge => Exception::new(
                413,
                "RequestEntityTooLargeException",
                format!("A request's body has at most {MAX_BODY} bytes."),
            ),
            HttpError::Incomplete => Exception::serialization("The body ends too early."),
            HttpError::Slow => {
                Exception::new(408, "RequestTimeoutException", "The body took too long to arrive.")
            }
            HttpError::Panicked => api.internal("The AWS API failed. See the daemon's log."),
        };
        error_response(protocol, api, &exception, request_id())
    }
}

impl Dispatcher {
    pub(super) fn new(
        access: Access,
        services: Vec<Arc<dyn Service>>,
        interceptor: Option<Arc<dyn Interceptor>>,
    ) -> Self {
        Self { access, responses: Arc::default(), services, interceptor }
    }

    /// Responds to a request for a service's file, such as a CRL. Returns `None` for any other request.
    fn serve_file(&self, request: &HttpRequest<'_>) -> Option<HttpResponse> {
        // A request with one of these headers is an API call, whatever its path is.
        if ["x-amz-target", "smithy-protocol"].iter().any(|name| request.headers.contains_key(*name)) {
            return None;
        }
        self.services.iter().find_map(|service| service.fetch(request, &self.access))
    }

    /// Returns an error response if the request is for an AWS service that the daemon doesn't implement.
    fn reject_unsupported(
        &self,
        path: &str,
        query: Option<&str>,
        headers: &HeaderMap,
    ) -> Option<HttpResponse> {
        let served: Vec<_> = self.services.iter().map(|service| service.api()).collect();
        unsupported::reject(&served, path, query, headers)
    }

    /// Handles an API call. Blocks until the operation returns, unless the interceptor delays the call, in
    /// which case the reply is deferred.
    fn call(&self, request: &HttpRequest<'_>) -> Reply {
        let request_id = request_id();
        let protocol = Protocol::detect(request.path, request.query, request.headers);
        let service = self.find_service(protocol, request.path, request.headers);
        let call = match self.authorize_and_validate(&service, request, protocol, &request_id) {
            Ok(call) => call,
            Err(exception) => {
                let response = count_and_respond(&*service, request, protocol, request_id, Err(exception));
                return Reply::Now(response);
            }
        };

        let interception =
            self.interceptor.clone().map(|interceptor| interceptor.intercept(&call.describe(request)));
        let delay = interception.as_ref().and_then(|interception| interception.delay());

        let responses = Arc::clone(&self.responses);
        let finish = move |request: &HttpRequest<'_>| {
            let result = call.finish(request, interception, &responses);
            count_and_respond(&*service, request, protocol, request_id, result)
        };
        match delay {
            Some(delay) => Reply::Deferred(delay, Box::new(finish)),
            None => Reply::Now(finish(request)),
        }
    }

    /// Returns the service that a request is for, or the first service if the request's target is unknown.
    fn find_service(&self, protocol: Protocol, path: &str, headers: &HeaderMap) -> Arc<dyn Service> {
        // STS is the only API that uses the query protocol.
        if protocol == Protocol::Query {
            return Arc::new(Sts);
        }

        let target = target_service(path, headers);
        let named = self.services.iter().find(|service| target == Some(service.api().target));
        Arc::clone(named.unwrap_or(&self.services[0]))
    }

    /// Authorizes the caller, and then decodes and validates the input. The service is notified if the input
    /// violates the model.
    fn authorize_and_validate(
        &self,
        service: &Arc<dyn Service>,
        request: &HttpRequest<'_>,
        protocol: Protocol,
        request_id: &str,
    ) -> Result<AuthorizedCall, Exception> {
        let api = service.api();
        let caller = self.access.authorize(request, api, request_id)?;

        let name = protocol.operation_name(request, api)?;
        let operation = service.operation(&name).ok_or_else(|| service.unknown(&name))?;

        let input = protocol.read_input(request.body, operation.input)?;
        let input = match operation.check(api, input) {
            Ok(input) => RefCell::new(Some(input)),
            Err(exception) => {
                service.on_rejected(&caller, operation, &exception);
                return Err(exception);
            }
        };

        Ok(AuthorizedCall { service: Arc::clone(service), caller, operation, protocol, input })
    }
}

impl AuthorizedCall {
    /// Describes the call to the interceptor.
    fn describe<'a>(&'a self, request: &'a HttpRequest<'a>) -> ApiCall<'a> {
        let input = self.input.borrow();
        let input = input.as_ref().expect("the call isn't performed yet");

        ApiCall {
            api: self.service.api(),
            caller: &self.caller,
            operation: self.operation,
            resource: resource_id(input),
            signing_algorithm: input["SigningAlgorithm"].as_str().map(str::to_owned),
            request,
            service: &*self.service,
            input: &self.input,
        }
    }

    /// Executes the call, or lets the interception decide whether to execute it.
    fn finish(
        self,
        request: &HttpRequest<'_>,
        interception: Option<Box<dyn Interception>>,
        responses: &ResponseCache,
    ) -> CallResult {
        let result = match interception {
            Some(interception) => interception
                .finish(&self.describe(request), &mut |delivery| self.execute(request, delivery, responses)),
            None => self.execute(request, Delivery::Sent, responses),
        };

        // If the interception failed the call without executing it, the service hasn't seen the call. Notify
        // the service, so that it can record the failure.
        let was_executed = self.input.take().is_none();
        if !was_executed && let Err(exception) = &result {
            self.service.on_rejected(&self.caller, self.operation, exception);
        }
        result
    }

    /// Executes the operation, unless the request is a retry whose response is cached.
    fn execute(
        &self,
        request: &HttpRequest<'_>,
        delivery: Delivery,
        responses: &ResponseCache,
    ) -> CallResult {
        let is_cacheable = self.operation.changes && delivery == Delivery::Sent;
        let attempt =
            if is_cacheable { Attempt::new(request, &self.caller, self.operation.name) } else { None };

        let mut input = self.input.take().expect("an attempt is carried out once");
        let mut caller = Cow::Borrowed(&self.caller);
        if let Delivery::Unusual(unusual) = delivery {
            // A test has asked for a valid but rare response. For a short page, set the page size to 1. Pass
            // any other choice, such as a signature with a leading zero, on to the service.
            match self.operation.page_size() {
                Some(member) if matches!(unusual, UnusualAnswer::ShortPage) => input[member] = 1.into(),
                _ => caller.to_mut().chosen_signature = Some(unusual),
            }
        }

        responses.execute_once(attempt, || self.call_service(&caller, input))
    }

    fn call_service(&self, caller: &Caller, input: Value) -> CallResult {
        let result = self.service.perform(caller, self.operation, input, self.protocol);

        tracing::info!(
            request_id = caller.request_id,
            operation = self.operation.name,
            account = %caller.account,
            region = %caller.region,
            error = result.as_ref().err().map(|error| error.name),
            "call"
        );
        result
    }
}

/// Adds a finished call to the service's statistics, and returns the call's HTTP response.
fn count_and_respond(
    service: &dyn Service,
    request: &HttpRequest<'_>,
    protocol: Protocol,
    request_id: String,
    result: CallResult,
) -> HttpResponse {
    if let Some(calls) = service.calls() {
        let name = protocol.operation_name(request, service.api()).ok();
        let operation = name.and_then(|name| service.operation(&name));
        let name = operation.map_or("unknown", |operation| operation.name);
        calls.add(name, result.as_ref().err(), request.peer, Instant::now());
    }

    match result {
        Ok(body) => success_response(protocol, body, request_id),
        Err(exception) => error_response(protocol, service.api(), &exception, request_id),
    }
}
