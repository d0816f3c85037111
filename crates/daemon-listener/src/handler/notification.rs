//! Answers the announcement of a call: numbers the call, and does what the fault plan says about it.

use std::time::{Duration, Instant};

use strongroom_faults::{Forgotten, InterceptedCall, Outcome, Verdict, can_fail, is_of_module};
use strongroom_model::{Error, Handle, ReturnCode};
use strongroom_monitor::ListedCall;
use strongroom_node::Connection;
use strongroom_wire::{
    AnnouncedCall, CallFacts, CallQuery, CallVerdict, Envelope, Judgement, Numbered, Reply, Request,
    Response, encode,
};

use super::failures::{MAX_ID_BYTES, named};
use super::{Conversation, Ended, busy};
use crate::faults::interceptor::{Announced, removal_error};
use crate::faults::plan::RunningPlan;
use crate::statistics::work_of;

/// The longest label in a recording, in bytes. A longer one is left out, since a plan with a part of it would
/// meet no call.
const MAX_LABEL: usize = 1024;
/// The most characters of a plan's source in a recording.
const MAX_SOURCE: usize = 4096;

impl Conversation<'_> {
    /// Answers an announcement.
    pub(super) fn answer_announcement(
        &mut self,
        connection: &mut Connection,
        request: Numbered<Envelope>,
    ) -> Result<(), Ended> {
        let Numbered { number, message: envelope } = request;
        let session = envelope.session;
        let Request::Announce(announced) = envelope.request.clone() else { return Ok(()) };

        let mut reply = connection.handle(envelope);
        if let Ok(Response::CallNames { user, key }) = &reply.result {
            let (key, key_names) = names_of_key(connection, announced.key, key.clone());
            let idle = match announced.question {
                CallQuery::VerdictAfterIdle(ms) => Some(Duration::from_millis(ms)),
                _ => None,
            };
            let call = InterceptedCall {
                function: &announced.function,
                mechanism: announced.mechanism,
                user: user.as_ref().map(|user| user.as_str()),
                key: key.as_deref(),
                key_names: &key_names,
                node: self.node.id(),
                process: self.instance.0,
                session,
                idle,
            };

            let answer = match self.judge(connection, &call, &announced) {
                Some(judgement) => self.reply(Ok(Response::Verdict(Box::new(judgement)))),
                None => busy(self.node),
            };
            reply = Reply { detached: reply.detached, ..answer };
        }

        Ok(encode(&Numbered { number, message: reply }, &mut self.out)?)
    }

    /// Answers a question about a call. Returns `None` if the node is busy.
    fn judge(
        &self,
        connection: &Connection,
        call: &InterceptedCall<'_>,
        announced: &AnnouncedCall,
    ) -> Option<Judgement> {
        let cluster = &self.interceptor.cluster;
        let plan = cluster.plan.read().clone();
        let plan = plan.as_deref();
        let session = (self.instance, call.session);

        let (numbers, line, verdict) = match announced.question {
            CallQuery::Verdict | CallQuery::VerdictAfterIdle(_) if can_fail(call.function) => {
                let outcome = cluster.with_judge(plan, |judge, now| judge.decide(call, now));
                if let (Verdict::Busy, Some(line)) = (&outcome.verdict, outcome.line) {
                    cluster.note_throttled(session, line);
                    if self.removed_token(call).is_none() {
                        self.note_happened(plan, &outcome);
                        let error = busy(self.node).result.err()?;
                        let listed = listed(call, announced.key, Some(line));
                        self.count_failure(connection, call.session, listed, &error, Duration::ZERO);
                        return None;
                    }
                }

                let (numbers, throttled) = (outcome.numbers, cluster.take_throttled(session));
                // The answer may come too late, or be lost with the node.
                let is_lengthy = waits(&outcome) || matches!(outcome.verdict, Verdict::Event(_));
                let (line, verdict) = match is_lengthy.then(|| cluster.keep_waiting(self.instance, &outcome))
                {
                    Some(Some(number)) => (outcome.line, CallVerdict::Waits(number)),
                    _ => self.carry_out(connection, plan, call, announced.key, outcome),
                };
                (numbers, line.or(throttled), verdict)
            }
            CallQuery::Verdict | CallQuery::VerdictAfterIdle(_) | CallQuery::Facts => {
                let outcome = cluster.with_judge(plan, |judge, now| judge.look_up(call, now));
                if let Verdict::Answer(answer) = outcome.verdict
                    && let Some(verdict) = CallVerdict::answers(answer, self.protocol)
                {
                    (outcome.numbers, outcome.line, verdict)
                } else {
                    (outcome.numbers, cluster.take_throttled(session), CallVerdict::Begins)
                }
            }
            CallQuery::Rest(number) => {
                let (line, verdict) = match cluster.take_waiting(self.instance, number) {
                    Some(outcome) => self.carry_out(connection, plan, call, announced.key, outcome),
                    None => (None, CallVerdict::Begins),
                };
                (Default::default(), line, verdict)
            }
        };

        let facts = CallFacts {
            nth: numbers.nth,
            process: numbers.process,
            session: numbers.session,
            key: call.key.filter(|label| label.len() <= MAX_LABEL).map(str::to_owned),
            fault: line.map(|line| line as u64),
            plan: plan.map(|plan| plan.source.chars().take(MAX_SOURCE).collect()),
        };
        Some(Judgement { verdict, facts, is_watched: plan.is_some() || self.common.recorder.is_on() })
    }

    /// Does what a plan has decided about a call. Returns the line of the fault that has happened, and how
    /// the call goes on.
    fn carry_out(
        &self,
        connection: &Connection,
        plan: Option<&RunningPlan>,
        call: &InterceptedCall<'_>,
        key: Option<Handle>,
        outcome: Outcome,
    ) -> (Option<usize>, CallVerdict) {
        let Some(plan) = plan else { return (None, CallVerdict::Begins) };
        // The plan notes its events itself.
        if !matches!(outcome.verdict, Verdict::Event(_)) {
            self.note_happened(Some(plan), &outcome);
        }

        let begun = waits(&outcome).then(Instant::now);
        let has_gone = || self.guard.is_closed() || self.channel.has_given_up();
        if !outcome.delay.is_zero() {
            plan.delay(outcome.delay, has_gone);
        }

        let (mut line, mut point, mut failure) = (outcome.line, None, None);
        let mut verdict = CallVerdict::Begins;
        let mut signature = None;
        match outcome.verdict {
            Verdict::GoOn | Verdict::Busy | Verdict::Throw(_) => {}
            // Its request loses the connection.
            Verdict::Drop(at) => point = Some(at),
            Verdict::Fail(error) => failure = Some(error),
            Verdict::Hang(limit) => plan.delay(limit, has_gone),
            Verdict::Forget(Forgotten::SessionKeys) => self.node.lose_session_state(),
            Verdict::Forget(what) => {
                // It fails if nobody is logged in.
                let _ = connection.end_login();
                if what == Forgotten::Sessions {
                    verdict = CallVerdict::restarted();
                }
            }
            Verdict::Event(due) if plan.cause(&due) => {}
            Verdict::Event(_) => line = None,
            Verdict::Answer(answer) if answer.is_signature() => signature = Some(answer),
            Verdict::Answer(answer) => match CallVerdict::answers(answer, self.protocol) {
                Some(answers) => verdict = answers,
                None => line = None,
            },
        }

        // The plan may have removed the token just now.
        let failure = self.removed_token(call).or(failure);
        let delay = begun.map_or(Duration::ZERO, |begun| begun.elapsed());
        let mut counted = failure.clone();
        if counted.is_none() && self.channel.has_given_up() {
            counted = Some(self.cut_off());
        }

        // A call that goes on is counted with its request.
        match counted {
            Some(error) => {
                self.count_failure(connection, call.session, listed(call, key, line), &error, delay)
            }
            // These send no request, and that of a later call must not get their fault.
            None if matches!(call.function, "C_Initialize" | "C_GetInfo") => {}
            None => self
                .interceptor
                .cluster
                .announce((self.instance, call.session), Announced { point, delay, line, signature }),
        }
        (line, failure.map_or(verdict, CallVerdict::Fails))
    }

    /// Returns the error of a call that needs the token, if that isn't in its slot.
    fn removed_token(&self, call: &InterceptedCall<'_>) -> Option<Error> {
        if !self.interceptor.cluster.token.is_removed() || is_of_module(call.function) {
            return None;
        }
        let code = if call.session == 0 { ReturnCode::TOKEN_NOT_PRESENT } else { ReturnCode::DEVICE_REMOVED };
        Some(removal_error(code))
    }

    fn note_happened(&self, plan: Option<&RunningPlan>, outcome: &Outcome) {
        if let Some(fault) = plan.and_then(|plan| plan.fired(outcome)) {
            self.interceptor.cluster.note_happened(fault);
        }
    }

    /// Counts a call that fails at its announcement, and so sends no request.
    fn count_failure(
        &self,
        connection: &Connection,
        session: u64,
        call: ListedCall,
        error: &Error,
        delay: Duration,
    ) {
        self.guard.count_request();
        self.interceptor.statistics.count(work_of(&call.function), error.code, delay);
        self.list_failure(connection, call, error, Some(delay));
        self.interceptor.cluster.announce((self.instance, session), Announced::default());
    }
}

/// Returns the name of a call's key for a recording, and all names by which a plan can match the key.
fn names_of_key(
    connection: &Connection,
    handle: Option<Handle>,
    label: Option<String>,
) -> (Option<String>, Vec<String>) {
    // The client gets the name, so it must be allowed to see the key.
    let object = handle.and_then(|handle| connection.named_object(handle));
    let id = object.filter(|object| connection.sees(object)).and_then(|object| object.id_name(MAX_ID_BYTES));
    let all = label.iter().chain(&id).cloned().collect();

    if label.as_ref().is_none_or(String::is_empty) && id.is_some() {
        return (id, all);
    }
    (label, all)
}

/// Returns a call as the timeline lists it.
fn listed(call: &InterceptedCall<'_>, handle: Option<Handle>, fault: Option<usize>) -> ListedCall {
    ListedCall { handle, fault, mechanism: call.mechanism, ..named(call.function, Some(call.node)) }
}

fn waits(outcome: &Outcome) -> bool {
    !outcome.delay.is_zero() || matches!(outcome.verdict, Verdict::Hang(_))
}
