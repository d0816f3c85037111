//! Handles the requests that don't go straight to the node: those that meet an injected fault, a fault plan
//! or a capacity limit, and those that only observe the application.

use std::io;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use strongroom_faults::{DropPoint, Load, QueueDecision};
use strongroom_model::{AttributeType, Error, KeyType, ReturnCode};
use strongroom_node::Connection;
use strongroom_wire::{Envelope, FailureReport, Numbered, Reply, Request, Response, Work, encode};

use super::timeline::RequestSummary;
use super::{ConnectionError, ConnectionHandler};
use crate::faults::interceptor::{PendingFault, removal_error};
use crate::faults::node::{InjectedFaults, RequestFault};

/// The return code that an application gets when a reply is lost and the module can't retry the request.
const LOST_REPLY_CODE: ReturnCode = ReturnCode::DEVICE_ERROR;

impl ConnectionHandler<'_> {
    /// Handles a request on a node that has injected faults, a fault plan or a capacity limit.
    ///
    /// Returns `Break` if the client gave up before the node could execute the request.
    pub(super) fn handle_intercepted_request(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
        injected: InjectedFaults,
    ) -> Result<ControlFlow<()>, ConnectionError> {
        let cluster = &*self.interceptor.cluster;
        let pending = cluster.take_pending_fault((self.instance, request.message.session));

        // The call's measured duration includes the delay that the plan applied at the call's notification.
        let now = Instant::now();
        let started = now.checked_sub(pending.delay).unwrap_or(now);
        let mut summary = RequestSummary::new(connection, &request.message, Some(started));
        summary.fault_line = pending.line;

        if injected.hangs {
            cluster.count_fault("hang");
        }
        let has_hung = self.interceptor.faults.hang(|| self.guard.is_closed());

        // A client that has timed out may have moved on to other calls, which this request must not undo.
        // Checking for that costs a system call, so the check is skipped if no fault can have caused a delay.
        let may_be_late = has_hung || injected.has_fault() || pending.line.is_some();
        if may_be_late && self.channel.has_given_up() {
            if injected.hangs {
                self.record_lost_node();
                self.record_call(self.complete_call(connection, summary, Some(&self.abandoned_error())));
            }
            return Ok(ControlFlow::Break(()));
        }

        self.execute_with_faults(connection, request, summary, injected, pending)?;
        Ok(ControlFlow::Continue(()))
    }

    /// Executes or rejects a request as its faults require, and records the call.
    fn execute_with_faults(
        &mut self,
        connection: &mut Connection,
        mut request: Numbered<Envelope>,
        summary: RequestSummary,
        injected: InjectedFaults,
        pending: PendingFault,
    ) -> Result<(), ConnectionError> {
        let fault = self.choose_request_fault(injected, pending.drop_point);
        let rejection = match fault {
            RequestFault::DropBefore => return Err(self.drop_connection(connection, summary, "before")),
            RequestFault::Busy => Some(self.busy_reply()),
            RequestFault::None | RequestFault::DropAfter => self
                .removed_token_reply(&request.message)
                .or_else(|| self.wait_for_capacity(connection, &mut request.message.request)),
        };

        // Completing the call consumes the summary, but a dropped reply is recorded with another error.
        let summary_if_dropped = if fault == RequestFault::DropAfter { Some(summary.clone()) } else { None };
        let call = if let Some(rejection) = rejection {
            let call = self.complete_call(connection, summary, rejection.result.as_ref().err());
            encode(&Numbered { number: request.number, message: rejection }, &mut self.out)?;
            Some(call)
        } else {
            connection.choose_signatures(pending.signature);
            let result = self.execute(connection, request, Some(summary));
            connection.choose_signatures(None);
            result?
        };

        if let Some(summary) = summary_if_dropped {
            let error = self.drop_connection(connection, summary, "after");
            self.discard_replies();
            return Err(error);
        }

        if injected.delay_ms > 0 {
            self.interceptor.cluster.count_fault("delay");
            self.delayed_calls.extend(call);
        } else if let Some(call) = call {
            self.record_call(call);
        }
        Ok(())
    }

    /// Chooses the fault for one request. A `drop` from the fault plan takes precedence over the node's
    /// random faults.
    fn choose_request_fault(
        &self,
        injected: InjectedFaults,
        planned_drop: Option<DropPoint>,
    ) -> RequestFault {
        match planned_drop {
            Some(DropPoint::Before) => return RequestFault::DropBefore,
            Some(DropPoint::After) => return RequestFault::DropAfter,
            None => {}
        }

        let cluster = &self.interceptor.cluster;
        let fault = injected.request_fault();
        match fault {
            RequestFault::None => {}
            RequestFault::Busy => cluster.count_fault("rate"),
            RequestFault::DropBefore | RequestFault::DropAfter => cluster.count_fault("drop"),
        }
        fault
    }

    /// Records a call whose connection a fault breaks, and returns the error that closes the connection.
    /// `when` is "before" or "after", relative to the execution of the request.
    fn drop_connection(
        &self,
        connection: &Connection,
        summary: RequestSummary,
        when: &str,
    ) -> ConnectionError {
        let message = format!("a fault broke the connection {when} the node carried out the call");
        let error = Error::new(LOST_REPLY_CODE, message);
        self.record_call(self.complete_call(connection, summary, Some(&error)));
        ConnectionError::InjectedFault
    }

    /// Returns the error to record for a call whose connection ended while a fault was blocking the call.
    pub(super) fn abandoned_error(&self) -> Error {
        if self.guard.is_closed() {
            return Error::new(LOST_REPLY_CODE, "the node stopped before it answered");
        }
        Error::new(LOST_REPLY_CODE, "the client gave up before the node answered")
    }

    /// Handles a request that only observes the application, as defined by
    /// [`is_observer_request`](crate::faults::interceptor::is_observer_request). The node's injected faults
    /// don't apply to such a request.
    ///
    /// Returns `Break` if the client gave up while the fault plan delayed a notified call.
    pub(super) fn handle_observer_request(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<ControlFlow<()>, ConnectionError> {
        let is_notification = matches!(request.message.request, Request::Notify(_));
        match request.message.request {
            Request::Notify(_) => self.handle_notification(connection, request)?,
            Request::LastRemoval => self.handle_removal_query(connection, request)?,
            _ => self.execute_and_record_reports(connection, request)?,
        }
        self.send_replies()?;

        if is_notification && self.channel.has_given_up() {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Has the node execute an observer request, and stores any call record or failure report in the request.
    fn execute_and_record_reports(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<(), ConnectionError> {
        let failure = match &request.message.request {
            Request::ReportFailure(report) => Some(FailureReport::clone(report)),
            Request::Record(record) => {
                // Older modules report a call that they have rejected as a special kind of record.
                let failure = record.refusal();
                if failure.is_none() {
                    self.shared.recorder.add(&self.interceptor.cluster.name, record);
                }
                failure
            }
            _ => None,
        };

        // The request may carry the login ticket, so the connection knows its user only after the execution.
        self.execute(connection, request, None)?;
        if let Some(report) = failure {
            self.record_failure_report(connection, report);
        }
        Ok(())
    }

    /// Responds to [`Request::LastRemoval`] with the time at which a fault last removed the token.
    fn handle_removal_query(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> io::Result<()> {
        let cluster = &self.interceptor.cluster;
        let removal = cluster.token.last_removal();
        cluster.clients.record_removal_query(self.instance, self.protocol, removal.now);

        // The node must still see the request, because the request may carry a login ticket.
        let mut reply = connection.handle(request.message);
        reply.result = reply.result.map(|_| Response::LastRemoval(removal));
        if self.channel.is_remote() {
            self.adapt_for_remote_client(&mut reply);
        }

        encode(&Numbered { number: request.number, message: reply }, &mut self.out)
    }

    /// Returns the error reply for a request if the token is out of its slot, or was removed after the
    /// request's session was opened. A module that connects over TCP learns of a past removal only from this
    /// reply.
    fn removed_token_reply(&self, envelope: &Envelope) -> Option<Reply> {
        let cluster = &self.interceptor.cluster;
        let has_lost_session = envelope.session != 0
            && cluster.clients.has_missed_removal(self.instance, self.protocol, cluster.token.removed_at());
        if !cluster.token.is_removed() && !has_lost_session {
            return None;
        }

        let code = match envelope.request {
            Request::Info | Request::Mechanisms => ReturnCode::TOKEN_NOT_PRESENT,
            _ => ReturnCode::DEVICE_REMOVED,
        };
        Some(self.reply(Err(removal_error(code))))
    }

    /// Simulates the limited capacity of a real HSM by sleeping until earlier requests would have finished.
    ///
    /// Returns a "busy" reply if the queue is too long, and `None` if the request may be executed.
    fn wait_for_capacity(&self, connection: &Connection, request: &mut Request) -> Option<Reply> {
        let capacity = (*self.interceptor.cluster.capacity.read())?;

        let load = match request.properties().work {
            Work::Sign | Work::Decrypt | Work::Derive | Work::FirstPart => Load::Private,
            Work::Verify | Work::Encrypt | Work::Wrap | Work::Encapsulate => Load::Public,
            Work::GenerateKey | Work::GenerateKeyPair => Load::Generate,
            Work::Records | Work::Password | Work::Objects => return None,
        };
        let (key_type, bits) = match load {
            Load::Generate => generated_key(request)?,
            _ => connection.key_of(request)?,
        };
        let cost = capacity.cost(load, key_type, bits);

        let now = self.interceptor.queue_epoch.elapsed();
        match self.interceptor.queue.try_enqueue(now, cost, capacity.max_queue_wait(), Duration::ZERO) {
            QueueDecision::Accepted(wait) => {
                std::thread::sleep(wait);
                None
            }
            QueueDecision::Rejected => Some(self.busy_reply()),
        }
    }
}

/// Returns the type and the size in bits of the key that a request generates, for estimating the request's
/// cost. Every secret key is treated as AES-256, and every key pair without a modulus as 256 bits long.
fn generated_key(request: &Request) -> Option<(KeyType, u64)> {
    match request {
        Request::GeneratePair { mechanism, public, .. } => {
            let bits = public.ulong(AttributeType::MODULUS_BITS).unwrap_or(256);
            Some((mechanism.kind.spec()?.key_type?, bits))
        }
        _ => Some((KeyType::Aes, 256)),
    }
}
