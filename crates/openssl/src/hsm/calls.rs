//! Sends requests. Fault plans and recordings see each one as the call of a PKCS#11 function.

use strongroom_client::process_log::{self, Level};
use strongroom_client::{CallStart, NodeResponse, Scope, SendOptions, trace_file};
use strongroom_model::{self as model, Handle, MechanismType, NodeId, ReturnCode};
use strongroom_wire::{AnnouncedCall, CallRecord, Question, Request, Response};

use super::process::Process;
use crate::failure::{Failure, Result};

/// The description of a request.
#[derive(Clone, Copy)]
pub(super) struct Call {
    pub(super) function: &'static str,
    /// The words that complete "can't" in a message.
    pub(super) action: &'static str,
    pub(super) mechanism: Option<MechanismType>,
    pub(super) key: Option<Handle>,
}

impl Call {
    pub(super) const fn of(function: &'static str, action: &'static str) -> Self {
        Self { function, action, mechanism: None, key: None }
    }
}

impl Process {
    /// Sends the request of a call.
    pub(super) fn send(&self, call: Call, request: &Request) -> Result<Response> {
        let send = || self.client.send(request, SendOptions::default());
        let result =
            self.watched(call, || send().map(|NodeResponse { node, response }| (Some(node), response)));
        result.map_err(|error| Failure::of_request(call.action, &error))
    }

    /// Sends a request that is no call of its own.
    pub(super) fn ask(&self, request: &Request) -> Result<Response> {
        let answer = self.client.send(request, SendOptions::default());
        answer.map(|answer| answer.response).map_err(|error| Failure::of_request("ask the cluster", &error))
    }

    /// Runs a call unless the fault plan makes it fail, and records it. `run` also returns the node that answered.
    pub(super) fn watched<T>(
        &self,
        call: Call,
        run: impl FnOnce() -> model::Result<(Option<NodeId>, T)>,
    ) -> model::Result<T> {
        let Call { function, mechanism, key, .. } = call;
        let client = &self.client;
        client.look_for_daemon();
        let start = CallStart::now();
        let announced = (client.has_plan() || client.wants_records() || trace_file::is_on()).then(|| {
            let call =
                AnnouncedCall { function: function.to_owned(), mechanism, key, question: Question::Verdict };
            client.announce(&call, Scope::Cluster, SendOptions::default())
        });
        let (facts, fault) = announced.map(|announced| (announced.facts, announced.failure)).unzip();
        let result = fault.flatten().map_or_else(run, Err);
        let code = result.as_ref().map_or_else(|error| error.code, |_| ReturnCode::OK);
        process_log::write(Level::Trace, format_args!("{function} -> {code}"));
        if let Some(facts) = facts {
            let node = result.as_ref().ok().and_then(|(node, _)| *node);
            let record = CallRecord { node, mechanism, facts, ..start.record(function, code) };
            trace_file::write(&record);
            if client.wants_records() {
                client.record(record);
            }
        }
        result.map(|(_, value)| value)
    }
}
