//! Handles the requests that don't go straight to the node.
//!
//! An *intercepted* request is subject to the node's injected faults, the cluster's fault plan or a capacity
//! limit. An *observer* request is one that a client library sends for its own purposes, such as to notify
//! the daemon that a call is about to start (see `notification.rs`).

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

/// The session number of a request that belongs to no session.
pub(super) const NO_SESSION: u64 = 0;

/// The assumed size, in bits, of a generated key that has no modulus. It's used to estimate the cost.
const DEFAULT_KEY_BITS: u64 = 256;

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

        // Drop the request if its client has timed out. The client may have moved on to other calls, which a
        // late execution must not undo. The check costs a system call, so it's skipped if no fault can have
        // delayed the request.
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

        // The code below consumes the summary. Keep a copy if the reply will be dropped, because the call
        // must then be recorded as a broken connection and not with the node's result.
        let summary_if_dropped = if fault == RequestFault::DropAfter { Some(summary.clone()) } else { None };
        let call = if let Some(rejection) = rejection {
            let call = self.complete_call(connection, summary, rejection.result.as_ref().err());
            encode(&Numbered { number: request.number, message: rejection }, &mut self.out)?;
            Some(call)
        } else {
            // A fault can make the node return a valid but rare kind of signature. Enable that for this
            // request only.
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

        // A delayed call is recorded only when its reply is sent, so that its duration includes the delay.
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

        // Count only the node's random faults for the metrics. A fault of the plan was already counted when
        // the client announced the call with `Request::Notify`.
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

    /// Returns the error to record for a call that lost its connection while it was blocked by a fault.
    pub(super) fn abandoned_error(&self) -> Error {
        if self.guard.is_closed() {
            return Error::new(LOST_REPLY_CODE, "the node stopped before it responded");
        }
        Error::new(LOST_REPLY_CODE, "the client stopped waiting before the node responded")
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

        // Use `send_replies` instead of `flush`, which would apply the node's injected delay. Faults don't
        // apply to the requests that a client library sends for its own purposes.
        self.send_replies()?;

        if is_notification && self.channel.has_given_up() {
            return Ok(ControlFlow::Break(()));
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Passes an observer request to the node, and stores the call record or failure report that it may
    /// carry.
    fn execute_and_record_reports(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<(), ConnectionError> {
        let failure = match &request.message.request {
            Request::ReportFailure(report) => Some(FailureReport::clone(report)),
            Request::Record(record) => {
                // Older modules have no `ReportFailure`, and report a call that they have rejected as a
                // special record. Such a record is treated as a failure report, and stays out of the
                // recording.
                let failure = record.refusal();
                if failure.is_none() {
                    self.shared.recorder.add(&self.interceptor.cluster.name, record);
                }
                failure
            }
            _ => None,
        };

        // Execute the request before recording the report. The request may carry a ticket (the proof of a
        // login), so the connection knows its user only afterward.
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

        // The node must still handle the request, which may carry a login ticket. Only its response is
        // replaced.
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
        let has_lost_session = envelope.session != NO_SESSION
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
            // The capacity model covers only cryptographic operations.
            Work::Records | Work::Password | Work::Objects => return None,
        };
        let (key_type, bits) = match load {
            Load::Generate => generated_key(request)?,
            _ => connection.key_of(request)?,
        };
        let cost = capacity.cost(load, key_type, bits);

        let now = self.interceptor.queue_epoch.elapsed();
        // Allow no burst of requests after a pause, because an HSM can't make up for time in which it was
        // idle.
        let burst = Duration::ZERO;
        match self.interceptor.queue.try_enqueue(now, cost, capacity.max_queue_wait(), burst) {
            QueueDecision::Accepted(wait) => {
                std::thread::sleep(wait);
                None
            }
            QueueDecision::Rejected => Some(self.busy_reply()),
        }
    }
}

/// Returns the type and the size in bits of the key that a request generates, for estimating the request's
/// cost. Every secret key is treated as an AES key.
fn generated_key(request: &Request) -> Option<(KeyType, u64)> {
    match request {
        Request::GeneratePair { mechanism, public, .. } => {
            let bits = public.ulong(AttributeType::MODULUS_BITS).unwrap_or(DEFAULT_KEY_BITS);
            Some((mechanism.kind.spec()?.key_type?, bits))
        }
        _ => Some((KeyType::Aes, DEFAULT_KEY_BITS)),
    }
}
