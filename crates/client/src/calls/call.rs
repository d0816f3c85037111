//! Shows the work of the libraries for OpenSSL and Java to fault plans and recordings, as calls of PKCS#11
//! functions.

use strongroom_model::{Function, Handle, MechanismType, NodeId, Result, ReturnCode};
use strongroom_wire::{
    AnnouncedCall, Argument, CallQuery, CallRecord, NoForecast, Objection, Request, Response,
};

use crate::calls::call_start::CallStart;
use crate::calls::failures::Failure;
use crate::calls::notification::Scope;
use crate::client::Client;
use crate::nodes::selection::Route;
use crate::output::process_log::{self, Level};
use crate::output::trace_file;
use crate::send::{NodeResponse, SendOptions};

/// The call of a PKCS#11 function that some work stands for.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The function's name.
    pub function: &'a str,
    /// The mechanism.
    pub mechanism: Option<MechanismType>,
    /// The key.
    pub key: Option<Handle>,
}

impl<'a> Call<'a> {
    /// Returns a call without a mechanism and a key.
    pub const fn of(function: &'a str) -> Self {
        Self { function, mechanism: None, key: None }
    }
}

impl Client {
    /// Sends the one request of a call. It chooses the session in `options`.
    ///
    /// # Errors
    ///
    /// The fault plan's, and those of [`Self::send`].
    pub fn send_call(&self, call: Call<'_>, request: &Request, options: SendOptions<'_>) -> Result<Response> {
        let send = |session| {
            let NodeResponse { node, response } = self.send(request, SendOptions { session, ..options })?;
            Ok((Some(node), response))
        };
        self.run(call, send, |node| {
            self.forecast(request, SendOptions { route: Route::Node(node), ..options }).err()
        })
    }

    /// Runs a call unless the fault plan makes it fail, and records it. `run` gets the session for its
    /// requests, and also returns the node that answered.
    ///
    /// # Errors
    ///
    /// The fault plan's, and that of `run`.
    pub fn watched<T>(
        &self,
        call: Call<'_>,
        run: impl FnOnce(u64) -> Result<(Option<NodeId>, T)>,
    ) -> Result<T> {
        self.run(call, run, |_| None)
    }

    /// As [`Self::watched`]. `forecast` asks the node that has carried out the call.
    fn run<T>(
        &self,
        call: Call<'_>,
        run: impl FnOnce(u64) -> Result<(Option<NodeId>, T)>,
        forecast: impl FnOnce(NodeId) -> Option<Objection>,
    ) -> Result<T> {
        let Call { function, mechanism, key } = call;
        self.look_for_daemon();
        let has_plan = self.has_plan() && !self.skip_announcement(function);
        let is_recorded = self.wants_records() || trace_file::is_on();
        // The daemon keeps a fault for the next request of the session, and another thread mustn't take it.
        let session = if has_plan { strongroom_os::thread::id().into() } else { 0 };
        let announced = (is_recorded || has_plan).then(|| {
            let call =
                AnnouncedCall { function: function.to_owned(), mechanism, key, question: CallQuery::Verdict };
            let options =
                SendOptions { route: Route::of_all(key.as_slice()), session, ..SendOptions::default() };
            (CallStart::now(), self.announce(&call, Scope::Cluster, options))
        });
        let fault = announced.as_ref().and_then(|(_, announced)| announced.failure.clone());
        let result = fault.map_or_else(|| run(session), Err);
        if let Err(error) = &result {
            let function = Function::named(function).map_or("", Function::name);
            let request = Failure::take().unwrap_or(Failure::new(function, error.code));
            let fault = announced.as_ref().and_then(|(_, announced)| announced.facts.fault);
            Failure {
                function,
                mechanism: mechanism.or(request.mechanism),
                key: key.or(request.key),
                fault,
                ..request
            }
            .note();
        }

        let code = result.as_ref().map_or_else(|error| error.code, |_| ReturnCode::OK);
        process_log::write(Level::Trace, format_args!("{function} -> {code}"));
        if let Some((start, announced)) = announced.filter(|_| is_recorded) {
            let node = result.as_ref().ok().and_then(|(node, _)| *node);
            // The call's time doesn't include the rehearsal.
            let ended = start.record(function, code);
            let arguments = [
                mechanism.map(|mechanism| ("mechanism".to_owned(), Argument::Text(mechanism.to_string()))),
                key.map(|key| ("key".to_owned(), Argument::Number(key.0))),
            ];
            let mut record = CallRecord {
                arguments: arguments.into_iter().flatten().collect(),
                node,
                mechanism,
                facts: announced.facts,
                ..ended
            };
            if self.has_forecasts() {
                let failed = Some(Objection::Unknown(NoForecast::Failed));
                record = record.with_forecast(if result.is_ok() { node.and_then(forecast) } else { failed });
            }
            trace_file::write(&record);
            if self.wants_records() {
                self.record(record);
            }
        }
        result.map(|(_, value)| value)
    }
}
