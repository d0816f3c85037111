//! Answers requests of a node that has faults, a fault plan or a limited capacity.

use std::time::{Duration, Instant};

use strongroom_faults::{Break, Load, Turn};
use strongroom_model::{AttributeType, Error, KeyType, ReturnCode};
use strongroom_node::Connection;
use strongroom_wire::{Envelope, FailureReport, Numbered, Readiness, Reply, Request, Response, Work, encode};

use super::timeline::Asked;
use super::{Conversation, Ended, busy};
use crate::faults::interceptor::removal_error;
use crate::faults::node::{InjectedFaults, RequestFault};

/// What the application gets if an answer is lost, unless the module can repeat the request.
const LOST: ReturnCode = ReturnCode::DEVICE_ERROR;

impl Conversation<'_> {
    /// Answers a request. Returns false if the client gave up while the node hung.
    pub(super) fn answer_intercepted(
        &mut self,
        connection: &mut Connection,
        mut request: Numbered<Envelope>,
        injected: InjectedFaults,
    ) -> Result<bool, Ended> {
        let cluster = &*self.interceptor.cluster;
        let announced = cluster.take_announced((self.instance, request.message.session));
        // What a fault plan delays is a part of the call, too.
        let now = Instant::now();
        let mut asked =
            Asked::new(connection, &request.message, Some(now.checked_sub(announced.delay).unwrap_or(now)));
        asked.fault = announced.line;

        if injected.hangs {
            cluster.count_fault("hang");
        }
        let has_hung = self.interceptor.faults.hang(|| self.guard.is_closed());
        let is_only_watched = injected == InjectedFaults { is_watched: true, ..InjectedFaults::default() };
        let may_be_late = has_hung || !is_only_watched || announced.line.is_some();
        // After a timeout the client may have done something else, which this request must not undo. The
        // check takes a system call.
        if may_be_late && self.channel.has_given_up() {
            if injected.hangs {
                self.note_lost();
                self.count(self.ended(connection, asked, Some(&self.cut_off())));
            }
            return Ok(false);
        }

        let request_fault = match announced.point {
            Some(Break::Before) => RequestFault::LostBefore,
            Some(Break::After) => RequestFault::LostAfter,
            None => {
                let fault = injected.request_fault();
                match fault {
                    RequestFault::None => {}
                    RequestFault::Busy => cluster.count_fault("rate"),
                    RequestFault::LostBefore | RequestFault::LostAfter => cluster.count_fault("drop"),
                }
                fault
            }
        };
        let lost = |when| {
            Error::new(LOST, format!("a fault broke the connection {when} the node carried out the call"))
        };
        let refusal = match request_fault {
            RequestFault::LostBefore => {
                self.count(self.ended(connection, asked, Some(&lost("before"))));
                return Err(Ended::Broken);
            }
            RequestFault::Busy => Some(busy(self.node)),
            RequestFault::None | RequestFault::LostAfter => {
                self.token_removed(&request.message).or_else(|| self.wait_for_hsm(connection, &mut request))
            }
        };

        let if_lost = (request_fault == RequestFault::LostAfter).then(|| asked.clone());
        let done = match refusal {
            Some(refusal) => {
                let done = self.ended(connection, asked, refusal.result.as_ref().err());
                encode(&Numbered { number: request.number, message: refusal }, &mut self.out)?;
                Some(done)
            }
            None => {
                connection.choose_signatures(announced.signature);
                let done = self.answer(connection, request, Some(asked));
                connection.choose_signatures(None);
                done?
            }
        };
        if let Some(asked) = if_lost {
            self.count(self.ended(connection, asked, Some(&lost("after"))));
            self.discard();
            return Err(Ended::Broken);
        }

        match injected.delay_ms {
            0 => done.into_iter().for_each(|done| self.count(done)),
            _ => {
                cluster.count_fault("delay");
                self.delayed.extend(done);
            }
        }
        Ok(true)
    }

    /// Returns the error of a call whose connection ended while a fault made the call wait.
    pub(super) fn cut_off(&self) -> Error {
        if self.guard.is_closed() {
            return Error::new(LOST, "the node stopped before it answered");
        }
        Error::new(LOST, "the client gave up before the node answered")
    }

    /// Counts the requests whose answers a fault has delayed until now.
    pub(super) fn count_delayed(&mut self) {
        for done in std::mem::take(&mut self.delayed) {
            self.count(done);
        }
    }

    /// Answers a request that only observes the application
    /// ([`is_observers`](crate::listener::faults::interceptor::is_observers)), without the node's faults.
    /// Returns false if the client gave up while a fault plan delayed the call.
    pub(super) fn answer_observer(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<bool, Ended> {
        let mut failure = None;
        match &request.message.request {
            Request::Announce(_) => {
                self.answer_announcement(connection, request)?;
                self.send()?;
                return Ok(!self.channel.has_given_up());
            }
            Request::LastRemoval => {
                self.answer_last_removal(connection, request)?;
                self.send()?;
                return Ok(true);
            }
            Request::ReportFailure(report) => failure = Some(FailureReport::clone(report)),
            Request::Record(record) => {
                failure = record.refusal();
                if failure.is_none() {
                    self.common.recorder.add(&self.interceptor.cluster.name, record);
                }
            }
            _ => {}
        }
        self.answer(connection, request, None)?;
        // Only now the connection knows the user, if the request has brought the ticket.
        if let Some(report) = failure {
            self.list_report(connection, report);
        }
        self.send()?;
        Ok(true)
    }

    fn answer_last_removal(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<(), Ended> {
        let cluster = &self.interceptor.cluster;
        let removal = cluster.token.last_removal();
        cluster.clients.note_asked_for_removal(self.instance, self.protocol, removal.now);

        // The node must see the request, because a ticket can come with it.
        let mut reply = connection.handle(request.message);
        reply.result = reply.result.map(|_| Response::LastRemoval(removal));
        if self.channel.is_remote() {
            self.prepare_for_remote(&mut reply);
        }
        Ok(encode(&Numbered { number: request.number, message: reply }, &mut self.out)?)
    }

    /// Returns the refusal of a request if the token isn't in its slot, or was removed after the request's
    /// session began. A module that uses TCP learns of an earlier removal only from this refusal.
    fn token_removed(&self, envelope: &Envelope) -> Option<Reply> {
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

    /// Waits until the HSM has done its earlier work, if its capacity is limited. Returns an answer if too
    /// much waits.
    fn wait_for_hsm(&self, connection: &Connection, request: &mut Numbered<Envelope>) -> Option<Reply> {
        let capacity = (*self.interceptor.cluster.capacity.read())?;
        let request = &mut request.message.request;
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
        let now = self.interceptor.began.elapsed();
        match self.interceptor.queue.enter(now, cost, capacity.patience(), Duration::ZERO) {
            Turn::After(wait) => {
                std::thread::sleep(wait);
                None
            }
            Turn::Never => Some(busy(self.node)),
        }
    }

    pub(super) fn reply(&self, result: Result<Response, Error>) -> Reply {
        Reply {
            revision: self.node.revision(),
            epoch: 0,
            detached: false,
            readiness: Readiness::Ready,
            result,
        }
    }
}

/// Returns the type of the key that a request generates, and its size in bits.
fn generated_key(request: &Request) -> Option<(KeyType, u64)> {
    match request {
        Request::GeneratePair { mechanism, public, .. } => {
            let bits = public.ulong(AttributeType::MODULUS_BITS).unwrap_or(256);
            Some((mechanism.kind.spec()?.key_type?, bits))
        }
        _ => Some((KeyType::Aes, 256)),
    }
}
