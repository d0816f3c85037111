//! Notifies the daemon before each PKCS#11 call, and sends the call's record afterward.
//!
//! The daemon needs notifications while it records calls, and while it has a *fault plan*, which is a list of
//! failures to inject. It responds with a *verdict*, which decides whether the call proceeds or fails. A
//! record may include a *forecast*, which predicts AWS CloudHSM's result for the same call.

use std::sync::atomic::Ordering;
use std::time::Instant;

use strongroom_model::{Error, Function, NodeId, Profile, Result, ReturnCode, UnusualAnswer};
use strongroom_wire::{
    CallContext, CallEvaluation, CallNotification, CallQuery, CallRecord, CallVerdict, Extras, NEXT_PLAN,
    NoForecast, Objection, Request, Response, UnexpectedResponse,
};

use super::failures::{Failure, static_function_name};
use crate::client::Client;
use crate::nodes::selection::Route;
use crate::output::trace_file;
use crate::send::{NodeResponse, ReconnectPolicy, SendOptions};

/// What a call applies to: the whole PKCS#11 module, or one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The module as a whole, as for `C_Initialize`. Such a call doesn't wait for an unreachable cluster.
    Module,
    /// One cluster, through its slot or one of its sessions.
    Cluster,
}

/// The daemon's instructions for a call, in response to the call's notification.
#[derive(Debug, Default)]
pub struct NotificationResult {
    /// The fields of the call's record that only the daemon knows. They are empty if no node responded.
    pub context: CallContext,
    /// The error that the call must return instead of running.
    pub failure: Option<Error>,
    /// Whether a simulated restart has closed the process's sessions before the call.
    pub has_restarted: bool,
    /// A legal but unusual result that the fault plan makes the module return from the call.
    pub answer: Option<UnusualAnswer>,
}

/// The result of the one or two queries that it takes to get a final verdict.
struct QueryOutcome {
    /// The node that responded to the first query, if any did.
    node: Option<NodeId>,
    context: CallContext,
    verdict: Result<CallVerdict>,
}

impl Client {
    /// Notifies the daemon that a call is about to start, and blocks for as long as the fault plan delays the
    /// call. `options` supplies the call's session and route.
    pub fn notify_call(
        &self,
        call: &CallNotification,
        scope: Scope,
        options: SendOptions<'_>,
    ) -> NotificationResult {
        let is_under_plan = self.has_plan() && call.question.asks_for_verdict();
        if is_under_plan {
            self.sync_with_plan(scope);
        }

        // Wait for an unreachable cluster only if the daemon must decide whether to inject a fault. A
        // notification that is only recorded doesn't wait, because the delay would change the program's
        // behavior.
        let reconnect = if is_under_plan && scope == Scope::Cluster {
            ReconnectPolicy::Reconnect
        } else {
            ReconnectPolicy::Probe
        };
        let options = SendOptions { reconnect, ..options };

        let started = Instant::now();
        let QueryOutcome { node, mut context, verdict } = self.query_verdict(call, options);
        let has_restarted = verdict.as_ref().is_ok_and(CallVerdict::is_restart);

        let failure = match verdict {
            // Fail the call as the daemon demands. The exception is a simulated restart, which also arrives
            // as `Fails`, but lets the call proceed.
            Ok(CallVerdict::Fails(error)) if !has_restarted => Some(error),
            // The call proceeds. Return without advancing the round robin, so that the call's request goes to
            // the same node as the notification. The plan may have a fault ready at that node.
            Ok(verdict) => {
                let answer = if let CallVerdict::Answers(answer) = verdict { Some(answer) } else { None };
                return NotificationResult { context, failure: None, has_restarted, answer };
            }
            // A busy node has rejected the notification, which fails the call. The rejection contains no
            // context for the call's record, so fetch the context with a separate query.
            Err(error) if error.code == ReturnCode::FUNCTION_FAILED => {
                if let Ok((_, evaluation)) = self.query(call, CallQuery::Context, options) {
                    context = evaluation.context;
                }
                Some(error)
            }
            // The fault plan may have caused this timeout, so the call fails as if its request had timed out.
            Err(_) if (is_under_plan || context.fault.is_some()) && self.has_timed_out(started) => {
                Some(Error::new(ReturnCode::DEVICE_ERROR, "the node didn't respond in time"))
            }
            // The notification failed for another reason, such as an unreachable node. Let the call proceed,
            // so that the application gets the result of the call's own request.
            Err(_) => None,
        };

        // A failed notification has saved itself as the thread's last failure. Take it in every case, so that
        // it isn't later reported as the failure of a call that proceeds.
        let notification_failure = Failure::take();
        if let Some(error) = &failure {
            let node = node.or(notification_failure.and_then(|failure| failure.node));
            save_injected_failure(call, error.code, node, context.fault);
        }

        // Under a fault plan, requests go to the nodes in turn, but notifications don't use up a turn. The
        // call or its notification has just failed, so move on to the next node explicitly.
        if is_under_plan && options.route.pinned_node().is_none() {
            self.round_robin.advance();
        }
        NotificationResult { context, failure, has_restarted, answer: None }
    }

    /// Returns true if a session's call can start without a notification, because no fault plan affects its
    /// function and nothing records it.
    ///
    /// In that case, this also restarts the round robin for a new fault plan, as the notification would have.
    pub fn skip_notification(&self, function: Function) -> bool {
        if !self.watch.ignores(function) || trace_file::is_on() {
            return false;
        }

        self.sync_with_plan(Scope::Cluster);
        true
    }

    /// Checks whether the daemon has a new fault plan. If so, restarts the round robin at the first node, and
    /// makes it switch nodes after every request. A program's calls then reach the same nodes in every run.
    fn sync_with_plan(&self, scope: Scope) {
        // The daemon adds `NEXT_PLAN` to its flags for each new fault plan, so the quotient identifies the
        // current plan.
        let plan = self.watch.flags() / NEXT_PLAN;

        // A new plan resets the round robin to the first node. A call without a slot or session
        // (`Scope::Module`) leaves the plan marked as new, so that the first call on a slot or session resets
        // it again. That call's node then doesn't depend on the application's earlier calls.
        let known_plan = match scope {
            Scope::Module => self.watch.known_plan.load(Ordering::Relaxed),
            Scope::Cluster => self.watch.known_plan.swap(plan, Ordering::Relaxed),
        };

        if known_plan != plan {
            self.round_robin.rewind();
            self.round_robin.set_switches_every_request(true);
        }
    }

    /// Gets the daemon's final verdict on a call. A pending verdict takes a second query to the same node.
    fn query_verdict(&self, call: &CallNotification, options: SendOptions<'_>) -> QueryOutcome {
        let (node, CallEvaluation { verdict, mut context, .. }) =
            match self.query(call, call.question, options) {
                Ok(response) => response,
                Err(error) => {
                    return QueryOutcome { node: None, context: CallContext::default(), verdict: Err(error) };
                }
            };
        let CallVerdict::Waits(number) = verdict else {
            return QueryOutcome { node: Some(node), context, verdict: Ok(verdict) };
        };

        let same_node = SendOptions { route: Route::Node(node), ..options };
        let verdict = match self.query(call, CallQuery::Rest(number), same_node) {
            Ok((_, evaluation)) => {
                context.fault = evaluation.context.fault;
                Ok(evaluation.verdict)
            }
            Err(error) => Err(error),
        };
        QueryOutcome { node: Some(node), context, verdict }
    }

    /// Sends one query about a call, and returns the responding node with its evaluation.
    fn query(
        &self,
        call: &CallNotification,
        question: CallQuery,
        options: SendOptions<'_>,
    ) -> Result<(NodeId, CallEvaluation)> {
        let request = Request::Notify(CallNotification { question, ..call.clone() });
        let NodeResponse { node, response: Response::Verdict(evaluation) } = self.send(&request, options)?
        else {
            return Err(UnexpectedResponse.into());
        };

        // The daemon no longer wants to be notified of calls. Remember that, because a client on another
        // machine can't read it from the daemon's shared memory.
        if !evaluation.is_watched {
            self.watch.set_remote_status(false);
        }
        Ok((node, *evaluation))
    }

    fn has_timed_out(&self, started: Instant) -> bool {
        self.config.call_timeout().is_some_and(|timeout| started.elapsed() >= timeout)
    }

    /// Returns whether a request only serves a fault plan, a recording or a cache check. Such a request must
    /// not advance the round robin or end the login, because that would affect the application's later calls.
    pub(crate) fn only_observes(&self, request: &Request, extras: Option<&Extras>) -> bool {
        matches!(request, Request::Notify(_) | Request::Ping) || self.only_records(request, extras)
    }

    /// Returns whether a request only serves a recording, a failure report or a check for token removals.
    /// These are a subset of [`Self::only_observes`], and must not invalidate the application's caches
    /// either.
    pub(crate) fn only_records(&self, request: &Request, extras: Option<&Extras>) -> bool {
        match request {
            Request::Notify(call) => call.question == CallQuery::Context || !self.has_plan(),
            Request::Record(_) | Request::ReportFailure(_) | Request::LastRemoval => true,
            _ => extras.is_some_and(|extras| extras.is_dry_run) && self.has_forecasts(),
        }
    }

    /// Sends the record of a finished call to the daemon. Errors are ignored, because recording must never
    /// make a call fail.
    pub fn record(&self, record: CallRecord) {
        let node = record.node;
        let request = Request::Record(Box::new(record));

        // Prefer the node that handled the call, because a connection to that node is already open.
        if let Some(node) = node
            && self.send(&request, SendOptions::probe(Route::Node(node))).is_ok()
        {
            return;
        }
        let _ = self.send(&request, SendOptions::probe(Route::Any));
    }

    /// Returns whether recordings include a forecast of CloudHSM's result. They do unless the cluster has the
    /// `cloudhsm` profile, with which it already behaves like CloudHSM, or its profile isn't known yet.
    pub fn has_forecasts(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.profile != Profile::CloudHsm)
    }

    /// Predicts CloudHSM's response to a request that has succeeded in this cluster.
    ///
    /// # Errors
    ///
    /// Returns the code with which CloudHSM would reject the request, or the reason why there is no
    /// prediction.
    pub fn forecast(&self, request: &Request, options: SendOptions<'_>) -> Result<Response, Objection> {
        match self.dry_run(request, options) {
            Ok(Response::NoForecast(reason)) => Err(Objection::Unknown(reason)),
            Ok(response) => Ok(response),
            Err(error) if error.code == ReturnCode::DEVICE_ERROR => {
                Err(Objection::Unknown(NoForecast::Unanswered))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Makes a node check a request against the rules of the `cloudhsm` profile, without executing it.
    ///
    /// # Errors
    ///
    /// Returns the node's rejection, or `CKR_DEVICE_ERROR` if no node responds on the first attempt.
    pub fn dry_run(&self, request: &Request, options: SendOptions<'_>) -> Result<Response> {
        let library = options.extras.map(|extras| extras.library).unwrap_or_default();
        let extras = Extras { is_dry_run: true, library, ..Extras::default() };
        let options = SendOptions { extras: Some(&extras), reconnect: ReconnectPolicy::TryOnce, ..options };
        Ok(self.send(request, options)?.response)
    }
}

/// Saves the thread's last failure for a call that fails at its notification, before it sends any request.
/// The failure is marked as counted, because the daemon has seen the notification.
fn save_injected_failure(
    call: &CallNotification,
    code: ReturnCode,
    node: Option<NodeId>,
    fault: Option<u64>,
) {
    let failure = Failure {
        mechanism: call.mechanism,
        key: call.key,
        node,
        is_counted: true,
        fault,
        ..Failure::new(static_function_name(&call.function), code)
    };
    failure.save();
}
