//! Announces calls of PKCS#11 functions to a daemon, for its fault plan or a recording, and reports them when
//! they have ended.

use std::sync::atomic::Ordering;
use std::time::Instant;

use strongroom_model::{Error, Function, NodeId, Profile, Result, ReturnCode, UnusualAnswer};
use strongroom_wire::{
    AnnouncedCall, CallFacts, CallQuery, CallRecord, CallVerdict, Extras, Judgement, NEXT_PLAN, NoForecast,
    Objection, Request, Response, UnexpectedResponse,
};

use crate::calls::failures::Failure;
use crate::client::Client;
use crate::nodes::selection::{RUN, Route};
use crate::output::trace_file;
use crate::send::{NodeResponse, Patience, SendOptions};

/// What a call belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The whole module, as `C_Initialize` does. It doesn't wait for a cluster that is down.
    Module,
    /// A slot, or a session.
    Cluster,
}

/// The result of an announcement.
#[derive(Debug, Default)]
pub struct Announced {
    /// What a recording says about the call; nothing if no node answered.
    pub facts: CallFacts,
    /// The error that the function must return.
    pub failure: Option<Error>,
    /// Whether the process has lost its sessions before the call.
    pub has_restarted: bool,
    /// The answer that the module must give.
    pub answer: Option<UnusualAnswer>,
}

impl Client {
    /// Announces a call, and waits as long as the daemon's fault plan says. `options` has its session and its
    /// route.
    pub fn announce(&self, call: &AnnouncedCall, scope: Scope, options: SendOptions<'_>) -> Announced {
        let meets_plan = self.has_plan() && call.question.asks_for_verdict();
        if meets_plan {
            self.follow_plan(scope);
        }
        // A recording must not make a call wait.
        let patience =
            if meets_plan && scope == Scope::Cluster { Patience::Reconnect } else { Patience::Probe };
        let options = SendOptions { patience, ..options };
        let begun = Instant::now();
        let mut facts = CallFacts::default();
        let mut judged_by = None;
        let verdict = self.ask(call, call.question, options).and_then(|(node, judgement)| {
            judged_by = Some(node);
            facts = judgement.facts;
            let CallVerdict::Waits(number) = judgement.verdict else { return Ok(judgement.verdict) };
            let (_, rest) =
                self.ask(call, CallQuery::Rest(number), SendOptions { route: Route::Node(node), ..options })?;
            facts.fault = rest.facts.fault;
            Ok(rest.verdict)
        });
        let is_judged = meets_plan || facts.fault.is_some();
        let is_late = || self.config.call_timeout().is_some_and(|limit| begun.elapsed() >= limit);
        let has_restarted = verdict.as_ref().is_ok_and(CallVerdict::is_restart);
        let failure = match verdict {
            Ok(CallVerdict::Fails(error)) if !has_restarted => Some(error),
            // The request of the call goes to the same node, since the plan may have a fault for that one.
            Ok(verdict) => {
                let answer = if let CallVerdict::Answers(answer) = verdict { Some(answer) } else { None };
                return Announced { facts, failure: None, has_restarted, answer };
            }
            // A node that is busy says no more than that.
            Err(error) if error.code == ReturnCode::FUNCTION_FAILED => {
                facts =
                    self.ask(call, CallQuery::Facts, options).map_or(facts, |(_, judgement)| judgement.facts);
                Some(error)
            }
            Err(_) if is_judged && is_late() => {
                Some(Error::new(ReturnCode::DEVICE_ERROR, "the node didn't answer in time"))
            }
            // The node has gone. The call meets that, too.
            Err(_) => None,
        };

        // If the call goes on, the failure of its announcement explains nothing.
        let node = judged_by.or(Failure::take().and_then(|request| request.node));
        if let Some(error) = &failure {
            let AnnouncedCall { mechanism, key, .. } = *call;
            let failure =
                Failure::new(Function::named(&call.function).map_or("", Function::name), error.code);
            Failure { mechanism, key, node, is_counted: true, fault: facts.fault, ..failure }.note();
        }

        if meets_plan && options.route.only().is_none() {
            // The node has had its turn.
            self.turn.0.fetch_add(self.step.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        Announced { facts, failure, has_restarted, answer: None }
    }

    /// Lets a call of a session begin without an announcement, if no plan can affect its function and
    /// nobody records it. Returns false if the caller must decide about an announcement as usual.
    pub fn skip_announcement(&self, function: &str) -> bool {
        if !self.watch.ignores(function) || trace_file::is_on() {
            return false;
        }

        self.follow_plan(Scope::Cluster);
        true
    }

    /// Makes calls go to the nodes in turn after a new plan, beginning with the first, so that the same calls
    /// always meet the same nodes.
    fn follow_plan(&self, scope: Scope) {
        let plan = self.watch.flags() / NEXT_PLAN;
        let known = match scope {
            // The turns begin with the first call of a slot or session, whatever the application calls before
            // it.
            Scope::Module => self.watch.plan.load(Ordering::Relaxed),
            Scope::Cluster => self.watch.plan.swap(plan, Ordering::Relaxed),
        };
        if known != plan {
            self.turn.0.store(0, Ordering::Relaxed);
            self.step.store(RUN, Ordering::Relaxed);
        }
    }

    fn ask(
        &self,
        call: &AnnouncedCall,
        question: CallQuery,
        options: SendOptions<'_>,
    ) -> Result<(NodeId, Judgement)> {
        match self.send(&Request::Announce(AnnouncedCall { question, ..call.clone() }), options)? {
            NodeResponse { node, response: Response::Verdict(judgement) } => {
                if !judgement.is_watched {
                    self.watch.tell(false);
                }
                Ok((node, *judgement))
            }
            _ => Err(UnexpectedResponse.into()),
        }
    }

    /// Reports whether a request serves a plan, a recording or a cache. It must not change what later calls
    /// meet.
    pub(crate) fn only_observes(&self, request: &Request, extras: Option<&Extras>) -> bool {
        matches!(request, Request::Announce(_) | Request::Ping) || self.only_records(request, extras)
    }

    /// Reports whether the client sends a request only for a recording, a report or a check for removals.
    pub(crate) fn only_records(&self, request: &Request, extras: Option<&Extras>) -> bool {
        match request {
            Request::Announce(call) => call.question == CallQuery::Facts || !self.has_plan(),
            Request::Record(_) | Request::ReportFailure(_) | Request::LastRemoval => true,
            _ => extras.is_some_and(|extras| extras.is_rehearsal) && self.has_forecasts(),
        }
    }

    /// Reports a call that has ended. Recording must not make calls fail, so errors don't matter.
    pub fn record(&self, record: CallRecord) {
        let node = record.node;
        let request = Request::Record(Box::new(record));
        let send = |route| {
            self.send(&request, SendOptions { route, patience: Patience::Probe, ..SendOptions::default() })
        };
        // There is a connection to the node that has answered the call.
        if node.is_none_or(|node| send(Route::Node(node)).is_err()) {
            let _ = send(Route::Any);
        }
    }

    /// Reports whether recordings forecast CloudHSM's answers, which they do under the other profiles.
    pub fn has_forecasts(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.profile != Profile::CloudHsm)
    }

    /// Asks a node what CloudHSM would answer to a request that has succeeded here.
    ///
    /// # Errors
    ///
    /// Its refusal, or why that isn't known.
    pub fn forecast(&self, request: &Request, options: SendOptions<'_>) -> Result<Response, Objection> {
        match self.rehearse(request, options) {
            Ok(Response::NoForecast(reason)) => Err(Objection::Unknown(reason)),
            Ok(response) => Ok(response),
            Err(error) if error.code == ReturnCode::DEVICE_ERROR => {
                Err(Objection::Unknown(NoForecast::Unanswered))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Has a node check a request by the rules of the profile `cloudhsm`, without carrying it out.
    ///
    /// # Errors
    ///
    /// The refusal, or `CKR_DEVICE_ERROR` if no node answers at once.
    pub fn rehearse(&self, request: &Request, options: SendOptions<'_>) -> Result<Response> {
        let library = options.extras.map(|extras| extras.library).unwrap_or_default();
        let extras = Extras { is_rehearsal: true, library, ..Extras::default() };
        let options = SendOptions { extras: Some(&extras), patience: Patience::TryOnce, ..options };
        Ok(self.send(request, options)?.response)
    }
}
