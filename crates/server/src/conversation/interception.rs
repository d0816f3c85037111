//! Answers requests of a node that has faults, a fault plan or a limited capacity, or whose requests are counted.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use strongroom_faults::{Break, Call, Forgotten, Load, Outcome, Turn, Verdict};
use strongroom_model::{AttributeType, Error, KeyType, ReturnCode};
use strongroom_node::Connection;
use strongroom_wire::{CallVerdict, Envelope, Numbered, Readiness, Reply, Request, Response, Work, encode};

use super::{Conversation, Ended, busy};
use crate::fault_plans::RunningPlan;
use crate::faults::{InjectedFaults, RequestFault};
use crate::interceptor::Announced;
use crate::statistics::work_of;

/// What the application gets if an answer is lost, unless the module can repeat the request.
const LOST: ReturnCode = ReturnCode::DEVICE_ERROR;

/// A request that was carried out, and whose answer a fault delays.
#[derive(Debug)]
pub(super) struct Delayed {
    work: Work,
    code: ReturnCode,
    begun: Instant,
}

impl Conversation<'_> {
    /// Answers a request. Returns false if the client gave up while the node hung.
    pub(super) fn answer_intercepted(
        &mut self,
        connection: &mut Connection,
        mut request: Numbered<Envelope>,
        injected: InjectedFaults,
    ) -> Result<bool, Ended> {
        let announced = self.interceptor.cluster.take_announced((self.instance, request.message.session));
        // What a fault plan delays is a part of the call, too.
        let now = Instant::now();
        let begun = now.checked_sub(announced.delay).unwrap_or(now);
        let work = request.message.request.properties().work;
        self.interceptor.faults.hang(|| self.guard.is_closed());
        // After a timeout the client may have done something else, which this request must not undo.
        if self.channel.has_given_up() {
            if injected.hangs {
                self.interceptor.statistics.count(work, LOST, begun.elapsed());
            }
            return Ok(false);
        }
        let request_fault = match announced.point {
            Some(Break::Before) => RequestFault::LostBefore,
            Some(Break::After) => RequestFault::LostAfter,
            None => injected.request_fault(),
        };
        let refusal = match request_fault {
            RequestFault::LostBefore => {
                self.interceptor.statistics.count(work, LOST, begun.elapsed());
                return Err(Ended::Broken);
            }
            RequestFault::Busy => Some(busy(self.node)),
            RequestFault::None | RequestFault::LostAfter => self
                .token_removed(&request.message.request)
                .or_else(|| self.wait_for_hsm(connection, &mut request)),
        };
        let code = match refusal {
            Some(refusal) => {
                let code = refusal.result.as_ref().err().map_or(ReturnCode::OK, |error| error.code);
                encode(&Numbered { number: request.number, message: refusal }, &mut self.out)?;
                code
            }
            None => self.answer(connection, request)?,
        };
        if request_fault == RequestFault::LostAfter {
            self.interceptor.statistics.count(work, LOST, begun.elapsed());
            self.discard();
            return Err(Ended::Broken);
        }
        match injected.delay_ms {
            0 => self.interceptor.statistics.count(work, code, begun.elapsed()),
            _ => self.delayed.push(Delayed { work, code, begun }),
        }
        Ok(true)
    }

    /// Counts the requests whose answers a fault has delayed until now.
    pub(super) fn count_delayed(&mut self) {
        for Delayed { work, code, begun } in self.delayed.drain(..) {
            self.interceptor.statistics.count(work, code, begun.elapsed());
        }
    }

    /// Answers a request that only observes the application ([`is_observers`](crate::interceptor::is_observers)), without the node's
    /// faults. Returns false if the client gave up while a fault plan delayed the call.
    pub(super) fn answer_observer(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<bool, Ended> {
        match &request.message.request {
            Request::Announce(_) => {
                self.answer_announcement(connection, request)?;
                self.send()?;
                return Ok(!self.channel.has_given_up());
            }
            Request::Record(record) => self.recorder.add(&self.interceptor.cluster.name, record),
            _ => {}
        }
        self.answer(connection, request)?;
        self.send()?;
        Ok(true)
    }

    /// Returns the answer of a token that isn't in its slot.
    fn token_removed(&self, request: &Request) -> Option<Reply> {
        if !self.interceptor.cluster.is_removed.load(Ordering::Relaxed) {
            return None;
        }
        let code = match request {
            Request::Info | Request::Mechanisms => ReturnCode::TOKEN_NOT_PRESENT,
            _ => ReturnCode::DEVICE_REMOVED,
        };
        Some(self.reply(Err(Error::new(code, "the token was removed from its slot (fault plan)"))))
    }

    /// Waits until the HSM has done its earlier work, if its capacity is limited. Returns an answer if too much waits.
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

    /// Answers an announced call by what the fault plan says about it.
    fn answer_announcement(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<(), Ended> {
        let begun = Instant::now();
        let Numbered { number, message: envelope } = request;
        let session = (self.instance, envelope.session);
        let Request::Announce(call) = envelope.request.clone() else { return Ok(()) };
        let mut reply = connection.handle(envelope);
        let plan = self.interceptor.cluster.plan.read().clone();
        if let Ok(Response::CallNames { user, key }) = &reply.result
            && (plan.is_some() || self.recorder.is_on())
        {
            let judged = Call {
                function: &call.function,
                mechanism: call.mechanism,
                user: user.as_ref().map(|user| user.as_str()),
                key: key.as_deref(),
                node: self.node.id(),
                process: session.0.0,
                session: session.1,
            };
            let (mut point, mut waits) = (None, false);
            reply = match plan {
                Some(plan) => {
                    let outcome = plan.judge.decide(&judged, plan.now());
                    waits = !outcome.delay.is_zero() || matches!(outcome.verdict, Verdict::Hang(_));
                    if let Verdict::Drop(at) = outcome.verdict {
                        point = Some(at);
                    }
                    self.carry_out(connection, &plan, outcome)
                }
                None => self.reply(Ok(Response::Verdict(CallVerdict::Begins))),
            };
            // The plan may have done that just now.
            if self.interceptor.cluster.is_removed.load(Ordering::Relaxed) {
                let code = match session.1 {
                    0 => ReturnCode::TOKEN_NOT_PRESENT,
                    _ => ReturnCode::DEVICE_REMOVED,
                };
                let error = Error::new(code, "the token was removed from its slot (fault plan)");
                reply = self.reply(Ok(Response::Verdict(CallVerdict::Fails(error))));
            }
            let delay = if waits { begun.elapsed() } else { Duration::ZERO };
            let failure = match &reply.result {
                Ok(Response::Verdict(CallVerdict::Fails(error))) | Err(error) => Some(error.code),
                Ok(_) => self.channel.has_given_up().then_some(LOST),
            };
            // A call that goes on is counted with its request. One that fails here sends none.
            let announced = match failure {
                Some(code) => {
                    self.guard.count_request();
                    self.interceptor.statistics.count(work_of(&call.function), code, delay);
                    Announced::default()
                }
                None => Announced { point, delay },
            };
            self.interceptor.cluster.announce(session, announced);
        }
        Ok(encode(&Numbered { number, message: reply }, &mut self.out)?)
    }

    /// Does what a plan says about a call, and returns the answer to its announcement.
    fn carry_out(&self, connection: &Connection, plan: &Arc<RunningPlan>, outcome: Outcome) -> Reply {
        let has_gone = || self.guard.is_closed() || self.channel.has_given_up();
        if !outcome.delay.is_zero() {
            plan.delay(outcome.delay, has_gone);
        }
        match outcome.verdict {
            // Its request loses the connection.
            Verdict::GoOn | Verdict::Drop(_) => {}
            Verdict::Fail(error) => return self.reply(Ok(Response::Verdict(CallVerdict::Fails(error)))),
            Verdict::Busy => return busy(self.node),
            Verdict::Hang(limit) => plan.delay(limit, has_gone),
            Verdict::Forget(Forgotten::SessionKeys) => self.node.lose_session_state(),
            Verdict::Forget(_) => {
                // It fails if nobody is logged in.
                let _ = connection.end_login();
            }
            Verdict::Event(due) => plan.cause(&due),
        }
        self.reply(Ok(Response::Verdict(CallVerdict::Begins)))
    }

    fn reply(&self, result: Result<Response, Error>) -> Reply {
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
