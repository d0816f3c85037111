//! Handles call notifications, and applies the fault plan to the notified calls.
//!
//! While a cluster has a fault plan or its calls are being recorded, the PKCS#11 module sends a
//! *notification* ([`Request::Notify`]) before a call starts. The reply tells the module whether the call
//! proceeds or fails. It also carries the ordinal numbers of the call, its process and its session, by which
//! plans and recordings identify the call.
//!
//! If the fault takes time to apply, the first reply has only those numbers and an ID. The module then sends
//! a second notification, `CallQuery::Rest`, with that ID, and the reply to it has the verdict.

use std::io;
use std::time::{Duration, Instant};

use strongroom_faults::{
    CallNumbers, Forgotten, InterceptedCall, Outcome, Verdict, can_fail, is_module_function,
};
use strongroom_model::{Error, Handle, ReturnCode};
use strongroom_monitor::ListedCall;
use strongroom_node::Connection;
use strongroom_wire::{
    CallContext, CallEvaluation, CallQuery, CallVerdict, Envelope, Numbered, Reply, Request, Response, encode,
};

use super::ConnectionHandler;
use super::failures::{MAX_ID_BYTES, blank_call};
use super::interception::NO_SESSION;
use crate::faults::interceptor::{ClientSession, PendingFault, removal_error};
use crate::faults::plan::RunningPlan;
use crate::statistics::work_of;

/// The maximum length of a key's label in a recording, in bytes. A longer label is omitted instead of
/// truncated, because a plan with the truncated label would match no call.
const MAX_LABEL_BYTES: usize = 1024;
/// The maximum length of a plan's source (normally its file name) in a recording, in characters.
const MAX_SOURCE_CHARS: usize = 4096;

/// A call that a client is about to start, with the context that is needed to decide about it.
struct NotifiedCall<'a> {
    connection: &'a Connection,
    /// The cluster's plan at the time of the notification.
    plan: Option<&'a RunningPlan>,
    call: InterceptedCall<'a>,
    /// The handle of the key or object that the call uses.
    key: Option<Handle>,
    session: ClientSession,
}

/// The daemon's decision about a notified call.
struct Decision {
    verdict: CallVerdict,
    /// The line number, in the plan, of the fault that fired on the call.
    fault_line: Option<usize>,
    numbers: CallNumbers,
}

/// What remains to be done for a call after the immediate actions of its fault have been performed.
struct Effects {
    /// The verdict for the client, unless the call fails.
    verdict: CallVerdict,
    /// The error with which the fault fails the call.
    failure: Option<Error>,
    /// The part of the fault that applies to the call's request.
    pending: PendingFault,
}

impl ConnectionHandler<'_> {
    /// Evaluates a call notification, and appends the reply to the unsent replies.
    pub(super) fn handle_notification(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> io::Result<()> {
        let Numbered { number, message: envelope } = request;
        let session = envelope.session;
        let Request::Notify(notification) = envelope.request.clone() else { return Ok(()) };

        // The node looks up the names of the user and the key, which the plan's conditions refer to. If that
        // fails, the client gets the node's reply.
        let node_reply = connection.handle(envelope);
        let Ok(Response::CallNames { user, key }) = &node_reply.result else {
            return encode(&Numbered { number, message: node_reply }, &mut self.out);
        };

        let (key_name, key_names) = key_names(connection, notification.key, key.clone());
        let idle = match notification.question {
            CallQuery::VerdictAfterIdle(ms) => Some(Duration::from_millis(ms)),
            _ => None,
        };
        let call = InterceptedCall {
            function: &notification.function,
            mechanism: notification.mechanism,
            user: user.as_ref().map(|user| user.as_str()),
            key: key_name.as_deref(),
            key_names: &key_names,
            node: self.node.id(),
            process: self.instance.0,
            session,
            idle,
        };

        let plan = self.interceptor.cluster.plan.read().clone();
        let notified = NotifiedCall {
            connection,
            plan: plan.as_deref(),
            call,
            key: notification.key,
            session: (self.instance, session),
        };
        let reply = match self.evaluate(&notified, notification.question) {
            Some(evaluation) => self.reply(Ok(Response::Verdict(Box::new(evaluation)))),
            None => self.busy_reply(),
        };

        // `detached` tells the client that the node has rejected its login ticket, so it must be passed on.
        let reply = Reply { detached: node_reply.detached, ..reply };
        encode(&Numbered { number, message: reply }, &mut self.out)
    }

    /// Responds to a client's query about a call. Returns `None` if a `rate` fault makes the node busy.
    fn evaluate(&self, notified: &NotifiedCall<'_>, query: CallQuery) -> Option<CallEvaluation> {
        let NotifiedCall { plan, call, .. } = notified;
        let Decision { verdict, fault_line, numbers } = match query {
            CallQuery::Verdict | CallQuery::VerdictAfterIdle(_) if can_fail(call.function) => {
                self.decide_counted_call(notified)?
            }
            CallQuery::Verdict | CallQuery::VerdictAfterIdle(_) | CallQuery::Context => {
                self.decide_uncounted_call(notified)
            }
            CallQuery::Rest(id) => self.resume_deferred_call(notified, id),
        };

        let context = CallContext {
            nth: numbers.nth,
            process: numbers.process,
            session: numbers.session,
            key: call.key.filter(|label| label.len() <= MAX_LABEL_BYTES).map(str::to_owned),
            fault: fault_line.map(|line| line as u64),
            plan: plan.map(|plan| plan.source.chars().take(MAX_SOURCE_CHARS).collect()),
        };
        Some(CallEvaluation { verdict, context, is_watched: plan.is_some() || self.shared.recorder.is_on() })
    }

    /// Counts a call in the plan, and applies the fault that fires on the call. Returns `None` if a `rate`
    /// fault rejects the call as busy.
    fn decide_counted_call(&self, notified: &NotifiedCall<'_>) -> Option<Decision> {
        let cluster = &self.interceptor.cluster;
        let outcome =
            cluster.with_evaluator(notified.plan, |evaluator, now| evaluator.decide(&notified.call, now));

        if outcome.verdict == Verdict::Busy
            && let Some(line) = outcome.line
        {
            cluster.record_throttled(notified.session, line);
            // Reject the call as busy only while the token is present. If the token has been removed,
            // `apply_outcome` below fails the call with that error instead.
            if self.removed_token_error(&notified.call).is_none() {
                self.record_fired_fault(notified.plan, &outcome);
                self.record_failed_call(notified, Some(line), &self.busy_error(), Duration::ZERO);
                return None;
            }
        }

        // If a `rate` fault has rejected an earlier attempt at this call, a recording should show that fault.
        let throttled_line = cluster.take_throttled(notified.session);

        // The client needs the ordinal numbers that identify its call (`outcome.numbers`). A delayed reply
        // may arrive after the client has timed out, and an event may stop this node before it replies. So in
        // those cases, send the numbers now, and apply the fault when the client sends `CallQuery::Rest`.
        let is_deferred = blocks_call(&outcome) || matches!(outcome.verdict, Verdict::Event(_));
        let decision = if is_deferred && let Some(id) = cluster.defer_outcome(self.instance, &outcome) {
            Decision { verdict: CallVerdict::Waits(id), fault_line: outcome.line, numbers: outcome.numbers }
        } else {
            self.apply_outcome(notified, outcome)
        };
        Some(Decision { fault_line: decision.fault_line.or(throttled_line), ..decision })
    }

    /// Decides about a call that the plan doesn't count, such as a query for an output length. The only fault
    /// that can apply to such a call is an unusual answer, which is a correct but rare result.
    fn decide_uncounted_call(&self, notified: &NotifiedCall<'_>) -> Decision {
        let cluster = &self.interceptor.cluster;
        let outcome = cluster
            .with_evaluator(notified.plan, |evaluator, now| evaluator.decide_uncounted(&notified.call, now));
        let numbers = outcome.numbers;

        if let Verdict::Answer(answer) = outcome.verdict
            && let Some(verdict) = CallVerdict::answers(answer, self.protocol)
        {
            return Decision { verdict, fault_line: outcome.line, numbers };
        }
        Decision {
            verdict: CallVerdict::Begins,
            fault_line: cluster.take_throttled(notified.session),
            numbers,
        }
    }

    /// Applies the outcome that was deferred under `id`, unless its plan has ended in the meantime.
    fn resume_deferred_call(&self, notified: &NotifiedCall<'_>, id: u64) -> Decision {
        // The reply that deferred the outcome has already told the client the call's ordinal numbers.
        let numbers = CallNumbers::default();
        match self.interceptor.cluster.take_deferred_outcome(self.instance, id) {
            Some(outcome) => Decision { numbers, ..self.apply_outcome(notified, outcome) },
            None => Decision { verdict: CallVerdict::Begins, fault_line: None, numbers },
        }
    }

    /// Performs what the plan has decided for a call: first the delay, and then the fault's action.
    fn apply_outcome(&self, notified: &NotifiedCall<'_>, outcome: Outcome) -> Decision {
        let numbers = outcome.numbers;
        let Some(plan) = notified.plan else {
            return Decision { verdict: CallVerdict::Begins, fault_line: None, numbers };
        };

        // A fault that starts an event, such as stopping a node, isn't recorded here, because the event may
        // fail to start. The plan's event handler records the fault once the event has started.
        if !matches!(outcome.verdict, Verdict::Event(_)) {
            self.record_fired_fault(Some(plan), &outcome);
        }

        let blocked_since = if blocks_call(&outcome) { Some(Instant::now()) } else { None };
        if !outcome.delay.is_zero() {
            plan.delay(outcome.delay, || self.is_abandoned());
        }
        let Effects { verdict, failure, mut pending } = self.perform_action(notified, plan, outcome);

        // The token is checked after the action, because the action may have removed it.
        let failure = self.removed_token_error(&notified.call).or(failure);
        pending.delay = blocked_since.map_or(Duration::ZERO, |since| since.elapsed());

        if let Some(error) = &failure {
            self.record_failed_call(notified, pending.line, error, pending.delay);
        } else if self.channel.has_given_up() {
            self.record_failed_call(notified, pending.line, &self.abandoned_error(), pending.delay);
        } else if sends_request(notified.call.function) {
            // The call proceeds. When its request arrives, the rest of the fault is applied and the call is
            // recorded.
            self.interceptor.cluster.set_pending_fault(notified.session, pending);
        }

        Decision { verdict: failure.map_or(verdict, CallVerdict::Fails), fault_line: pending.line, numbers }
    }

    /// Performs the part of a fault's action that happens before the call starts, and returns the rest.
    fn perform_action(&self, notified: &NotifiedCall<'_>, plan: &RunningPlan, outcome: Outcome) -> Effects {
        let pending = PendingFault { line: outcome.line, ..PendingFault::default() };
        let mut effects = Effects { verdict: CallVerdict::Begins, failure: None, pending };

        match outcome.verdict {
            // `Busy` gets here only if the token is removed, and `Throw` applies only to AWS calls.
            Verdict::Proceed | Verdict::Busy | Verdict::Throw(_) => {}
            Verdict::Drop(point) => effects.pending.drop_point = Some(point),
            Verdict::Fail(error) => effects.failure = Some(error),
            Verdict::Hang(timeout) => plan.delay(timeout, || self.is_abandoned()),
            Verdict::Forget(Forgotten::SessionKeys) => self.node.lose_session_state(),
            Verdict::Forget(forgotten) => {
                // `end_login` fails only if no user is logged in, and then there is no login to end.
                let _ = notified.connection.end_login();
                if forgotten == Forgotten::Sessions {
                    effects.verdict = CallVerdict::restarted();
                }
            }
            Verdict::Event(event) => {
                // If the event can't be started, the fault hasn't fired, so don't record its line with the
                // call.
                let has_fired = plan.start_event(&event);
                if !has_fired {
                    effects.pending.line = None;
                }
            }
            Verdict::Answer(answer) if answer.is_signature() => effects.pending.signature = Some(answer),
            Verdict::Answer(answer) => match CallVerdict::answers(answer, self.protocol) {
                Some(verdict) => effects.verdict = verdict,
                // The client's protocol version can't express this answer, so the call proceeds without a
                // fault.
                None => effects.pending.line = None,
            },
        }
        effects
    }

    /// Returns whether a blocked call can stop waiting, because the node is stopping or the client has given
    /// up.
    fn is_abandoned(&self) -> bool {
        self.guard.is_closed() || self.channel.has_given_up()
    }

    /// Returns the error for a call that needs the token while a fault has removed the token from its slot.
    fn removed_token_error(&self, call: &InterceptedCall<'_>) -> Option<Error> {
        if !self.interceptor.cluster.token.is_removed() || is_module_function(call.function) {
            return None;
        }

        let code = if call.session == NO_SESSION {
            ReturnCode::TOKEN_NOT_PRESENT
        } else {
            ReturnCode::DEVICE_REMOVED
        };
        Some(removal_error(code))
    }

    fn record_fired_fault(&self, plan: Option<&RunningPlan>, outcome: &Outcome) {
        if let Some(fault) = plan.and_then(|plan| plan.fired(outcome)) {
            self.interceptor.cluster.record_fired(fault);
        }
    }

    /// Adds a call that fails at its notification to the statistics and the timeline. Such a call sends no
    /// request, so it wouldn't be recorded anywhere else.
    fn record_failed_call(
        &self,
        notified: &NotifiedCall<'_>,
        fault_line: Option<usize>,
        error: &Error,
        delay: Duration,
    ) {
        let call = ListedCall {
            handle: notified.key,
            fault: fault_line,
            mechanism: notified.call.mechanism,
            ..blank_call(notified.call.function, Some(notified.call.node))
        };

        self.guard.count_request();
        self.interceptor.statistics.count(work_of(&call.function), error.code, delay);
        self.add_failure_to_timeline(notified.connection, call, error, Some(delay));

        // Clear any fault that an earlier call left pending, so that it can't hit the session's next request.
        self.interceptor.cluster.set_pending_fault(notified.session, PendingFault::default());
    }
}

/// Returns the name under which a recording shows a call's key, and all names by which a plan can match the
/// key. A recording shows the label, or the ID if the key has no label.
fn key_names(
    connection: &Connection,
    handle: Option<Handle>,
    label: Option<String>,
) -> (Option<String>, Vec<String>) {
    // The name is sent to the client, so the ID is used only if the client is allowed to see the key.
    let object = handle.and_then(|handle| connection.named_object(handle));
    let id = object.filter(|object| connection.sees(object)).and_then(|object| object.id_name(MAX_ID_BYTES));
    let all_names = label.iter().chain(&id).cloned().collect();

    if label.as_ref().is_none_or(String::is_empty) && id.is_some() {
        return (id, all_names);
    }
    (label, all_names)
}

/// Returns whether an outcome makes its call wait, through a delay or a hang.
fn blocks_call(outcome: &Outcome) -> bool {
    !outcome.delay.is_zero() || matches!(outcome.verdict, Verdict::Hang(_))
}

/// Returns false for the functions that send no request after their notification. A pending fault for such a
/// function would wrongly hit the request of a later call.
fn sends_request(function: &str) -> bool {
    !matches!(function, "C_Initialize" | "C_GetInfo")
}
